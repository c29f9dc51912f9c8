//! Applies ClusterNetworkPolicies to a pod that reaches itself through a Service.
//!
//! OVN skips the egress ACLs for such a packet, and replaces its source. Both ends are one local pod, so the planner decides
//! both directions itself, and renders only the denied ports.

use std::collections::BTreeSet;

use model::{Family, ObjectKey, Prefix};

use super::{Applied, Planner};
use crate::decision::{Connection, Match, compare, filters_hairpin};
use crate::pod::Pod;
use crate::policy::{PortMatch, Protocol};
use crate::ranking::Subjects;
use crate::rows::{self, Acl, Direction, PortGroup, Verdict};
use crate::tiers::Rank;

/// Starts the name of a pod's implicit policy.
const PREFIX: &str = "Hairpin:";
const DIRECTIONS: [Direction; 2] = [Direction::Egress, Direction::Ingress];

impl Planner {
    /// The empty namespace stands for all.
    pub(super) fn invalidate_hairpins(&mut self, namespace: &str) {
        let pods = self
            .ports
            .keys()
            .filter(|pod| namespace.is_empty() || pod.namespace == namespace);
        self.hairpins.extend(pods.cloned());
    }

    pub(super) fn stale_hairpins(&mut self) -> Vec<ObjectKey> {
        let is_used = self
            .ranking
            .candidates("")
            .any(|(key, _)| filters_hairpin(key));
        let pods = std::mem::take(&mut self.hairpins).into_iter();
        let keys = pods.map(|pod| ObjectKey::new(pod.namespace, format!("{PREFIX}{}", pod.name)));
        keys.filter(|key| is_used || self.applied.contains_key(key))
            .collect()
    }

    /// `None` if this is another kind of policy, or nothing is denied.
    pub(super) fn apply_hairpin(&mut self, key: &ObjectKey) -> Option<Applied> {
        let pod = ObjectKey::new(key.namespace.as_str(), key.name.strip_prefix(PREFIX)?);
        let (ports, pod) = (self.ports.get(&pod)?, self.index.pod(&pod)?);
        let name = rows::name(&format!("policy={key}"));
        let mut acls = BTreeSet::new();
        for (address, protocol) in pod
            .addresses
            .iter()
            .flat_map(|ip| Protocol::ALL.map(|protocol| (*ip, protocol)))
        {
            let (ip, field) = (Family::of(address).ovn_protocol(), protocol.ovn_name());
            for (first, last) in self.denied_ports(pod, Prefix::host(address), protocol) {
                let ports = match (first, last) {
                    (0, u16::MAX) => field.to_owned(),
                    _ => format!("{first} <= {field}.dst <= {last}"),
                };
                acls.insert(Acl {
                    direction: Direction::Ingress,
                    verdict: Verdict::Ranked(Rank::HAIRPIN),
                    matches: format!(
                        "outport == @{name} && flags.loopback == 1 && {ip} && {ports}"
                    ),
                });
            }
        }
        acls.first()?;
        let group = PortGroup {
            policy: key.clone(),
            network: pod.network.clone(),
            ports: ports.keys().copied().collect(),
            acls,
        };
        self.groups.insert(name.clone(), group);
        Some(Applied {
            groups: vec![name],
            ..Applied::default()
        })
    }

    /// Inclusive ranges.
    fn denied_ports(&self, pod: &Pod, peer: Prefix, protocol: Protocol) -> Vec<(u16, u16)> {
        let connection = |direction, port| Connection {
            pod: &pod.key,
            network: &pod.network,
            direction,
            peer,
            protocol,
            port,
        };
        let edges = BTreeSet::from_iter(
            DIRECTIONS
                .into_iter()
                .flat_map(|direction| self.edges(pod, &connection(direction, 0))),
        );
        let lasts = edges.iter().skip(1).map(|next| next - 1).chain([u16::MAX]);
        let is_denied = |port| {
            let mut decisions = DIRECTIONS
                .into_iter()
                .filter_map(|direction| self.decide_admin(&connection(direction, port)));
            decisions.any(|decision| decision.denies_hairpin())
        };
        edges
            .iter()
            .copied()
            .zip(lasts)
            .filter(|(first, _)| is_denied(*first))
            .collect()
    }

    /// The ports at which the verdict can change. There are none unless a rule has the pod as its own peer.
    fn edges(&self, pod: &Pod, connection: &Connection<'_>) -> Vec<u16> {
        let mut edges = Vec::new();
        for (key, policy) in self.ranking.candidates(&pod.key.namespace) {
            let Some(is_certain) = self.index.is_subject(&policy.subject, &pod.key) else {
                continue;
            };
            let subjects = Subjects {
                network: &pod.network,
                is_certain,
            };
            for rule in self
                .ranking
                .resolve(key, policy, connection.direction, subjects)
            {
                if matches!(compare(&self.index, &rule.traffic, connection), Match::None) {
                    continue;
                }
                edges.push(0);
                for port in rule
                    .traffic
                    .ports
                    .iter()
                    .filter(|port| port.protocol == connection.protocol)
                {
                    match &port.port {
                        PortMatch::Any => {}
                        PortMatch::Range(first, last) => {
                            edges.extend([*first, last.wrapping_add(1)])
                        }
                        PortMatch::Named(name) => edges.extend(
                            pod.port_numbers(port.protocol, name)
                                .flat_map(|n| [n, n.wrapping_add(1)]),
                        ),
                    }
                }
            }
        }
        edges
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        Action, AdminPolicy, AdminRule, Labels, PodPeer, PolicyPort, Rule, SwitchPort, Tier,
    };

    #[test]
    fn only_a_cluster_network_policy_denies_and_earlier_rules_win() {
        let key = ObjectKey::new("a", "web");
        let network = model::NetworkName::default_network();
        let mut planner = Planner::default();
        planner.set_has_tiers(true);
        let port = SwitchPort {
            name: "a_web".to_owned(),
            network: network.clone(),
            families: [Family::V4].into(),
        };
        planner.set_port(&key, [1; 16], Some(port));
        let addresses = [[10, 0, 0, 3].into()].into();
        planner.set_pod(
            &key,
            Some(Arc::new(Pod {
                key: key.clone(),
                labels: Labels::default(),
                network,
                addresses,
                attached_at: 0,
                ports: [].into(),
            })),
        );
        let rule = |action, first, last| {
            let ports = vec![PolicyPort {
                protocol: Protocol::Tcp,
                port: PortMatch::Range(first, last),
            }];
            AdminRule {
                action,
                traffic: Rule { peers: None, ports },
                nodes: Vec::new(),
            }
        };
        let egress = vec![rule(Action::Accept, 80, 80), rule(Action::Deny, 70, 90)];
        let policy = Arc::new(AdminPolicy {
            tier: Tier::Admin,
            priority: 1,
            subject: PodPeer::any(),
            ingress: Vec::new(),
            egress,
            problems: Vec::new(),
        });
        for (name, expected) in [
            (
                "ClusterNetworkPolicy:p",
                vec!["70 <= tcp.dst <= 79", "81 <= tcp.dst <= 90"],
            ),
            ("AdminNetworkPolicy:p", vec![]),
        ] {
            planner.set_admin_policy(&ObjectKey::new("", name), Some(Arc::clone(&policy)));
            planner.plan();
            let acls = planner.port_groups().values().flat_map(|group| &group.acls);
            let acls = acls.filter(|acl| acl.verdict == Verdict::Ranked(Rank::HAIRPIN));
            assert_eq!(
                Vec::from_iter(acls.filter_map(|acl| acl.matches.rsplit(" && ").next())),
                expected
            );
            planner.set_admin_policy(&ObjectKey::new("", name), None);
        }
    }
}
