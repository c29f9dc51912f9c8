//! The ACLs of rules with DNS names.

use super::{Renderer, product};
use crate::admin::Action;
use crate::dns::{Age, Group, Target, resolver_set, set_name};
use crate::policy::Rule;
use crate::ranking::Resolved;
use crate::rows::{Acl, Direction, Verdict};
use crate::tiers::Rank;

impl Renderer<'_> {
    /// Each set has its own ACL, because OVN ignores an ACL while any of its sets is missing.
    pub(super) fn dns_acls(&mut self, rule: &Resolved, action: Action) -> Vec<Acl> {
        if rule.names.is_empty() {
            return Vec::new();
        }
        let (direction, verdict, denies) = (
            Direction::Egress,
            Verdict::Ranked(rule.rank),
            action == Action::Deny,
        );
        let anywhere = Rule {
            peers: None,
            ports: rule.traffic.ports.clone(),
        };
        let mut ports = self.rule(direction, &anywhere);
        if denies {
            ports.extend(self.fragments(direction, &anywhere));
        }
        let (mut current, mut established) = (Vec::new(), Vec::new());
        for pattern in &rule.names {
            let target = Target {
                policy: self.key.clone(),
                pattern: pattern.clone(),
                denies,
            };
            let id = target.id(self.group);
            for family in self.families() {
                let term = |age| {
                    format!(
                        "{}.dst == ${}",
                        family.ovn_protocol(),
                        set_name(&id, age, family)
                    )
                };
                current.push(term(Age::Current));
                established.extend(
                    (!denies).then(|| term(Age::Any) + " && ct.est && ct_mark.blocked == 0"),
                );
            }
            self.targets.insert(id, target);
        }
        let mut acls = self.forged_answers();
        acls.extend(
            product(&established, &ports)
                .iter()
                .map(|term| self.acl(direction, verdict, term)),
        );
        for term in product(&current, &ports) {
            let acl = self.acl(direction, verdict, &term);
            acls.extend(self.logger.apply(acl, action, Some(rule.index)));
        }
        acls
    }

    pub(crate) fn into_dns_group(self) -> Group {
        let subnets = self
            .ranking
            .subnets
            .get(self.network)
            .filter(|_| !self.network.is_default());
        Group {
            ports: self
                .members
                .iter()
                .map(|member| member.port.name.clone())
                .collect(),
            untrusted: subnets.cloned().unwrap_or_default(),
            targets: self.targets,
        }
    }

    /// OVN passes the replies to a pod's queries before it evaluates ACLs. Anything else from a resolver's port is forged.
    fn forged_answers(&self) -> Vec<Acl> {
        let sources = self
            .families()
            .into_iter()
            .map(|family| format!("{}.src == ${}", family.ovn_protocol(), resolver_set(family)));
        let terms = product(
            &Vec::from_iter(sources),
            &["udp.src == 53", "tcp.src == 53"].map(str::to_owned),
        );
        terms
            .iter()
            .map(|term| {
                self.acl(
                    Direction::Ingress,
                    Verdict::Ranked(Rank::FORGED_ANSWER),
                    term,
                )
            })
            .collect()
    }
}
