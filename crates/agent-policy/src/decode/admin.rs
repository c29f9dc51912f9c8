//! Decodes ClusterNetworkPolicies, AdminNetworkPolicies, BaselineAdminNetworkPolicies and EgressFirewalls.
//!
//! The input is untyped, because the installed CRDs may have fields that this version does not know.
//! Invariant: a rule that cannot be enforced matches nothing if it allows, and otherwise denies all peers.

mod fields;
mod ports;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use model::ObjectKey;
use plan_policy::dns::{Pattern, RuleNames, Wildcard};
use plan_policy::logging::Logging;
use plan_policy::{Action, AdminPolicy, AdminRule, Peers, PodPeer, Rule, Scope, Selector, Tier};

use self::fields::{Decoded, Field};

const MAX_PRIORITY: u16 = 1000;
const MAX_RULES: usize = 8000;
/// A run of rules with the same action needs one ACL priority, and a firewall has about 1,040.
const MAX_RUNS: usize = 1000;
const MAX_ENTRIES: usize = 200_000;
/// Each can put the addresses of all nodes into an ACL.
const MAX_NODE_SELECTORS: usize = 100;
/// Each has up to four address sets.
const MAX_NAMES: usize = 1000;
const MAX_PROBLEMS: usize = 10;

/// The kinds of administrator policies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// ClusterNetworkPolicy.
    Cluster,
    /// AdminNetworkPolicy.
    Admin,
    /// BaselineAdminNetworkPolicy.
    Baseline,
    /// EgressFirewall.
    Firewall,
}

impl Kind {
    /// Every kind.
    pub const ALL: [Self; 4] = [Self::Cluster, Self::Admin, Self::Baseline, Self::Firewall];

    /// Its group, version and names.
    #[must_use]
    pub fn resource(self) -> ApiResource {
        const GROUP: &str = "policy.networking.k8s.io";
        let (group, version, kind) = match self {
            Self::Cluster => (GROUP, "v1alpha2", "ClusterNetworkPolicy"),
            Self::Admin => (GROUP, "v1alpha1", "AdminNetworkPolicy"),
            Self::Baseline => (GROUP, "v1alpha1", "BaselineAdminNetworkPolicy"),
            Self::Firewall => ("k8s.ovn.org", "v1", "EgressFirewall"),
        };
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
    }

    /// An object's key in the planner. No NetworkPolicy has a colon in its name.
    #[must_use]
    pub fn key(self, object: &ObjectKey) -> ObjectKey {
        let name = format!("{}:{}", self.resource().kind, object.name);
        ObjectKey::new(object.namespace.as_str(), name)
    }

    fn actions(self) -> &'static [(&'static str, Action)] {
        use Action::{Accept, Deny, Pass};
        match self {
            Self::Cluster => &[("Accept", Accept), ("Deny", Deny), ("Pass", Pass)],
            Self::Admin => &[("Allow", Accept), ("Deny", Deny), ("Pass", Pass)],
            Self::Baseline | Self::Firewall => &[("Allow", Accept), ("Deny", Deny)],
        }
    }

    /// The names of a rule's fields for the action and the ports.
    fn rule_fields(self) -> (&'static str, &'static str) {
        match self {
            Self::Cluster => ("action", "protocols"),
            Self::Admin | Self::Baseline => ("action", "ports"),
            Self::Firewall => ("type", "ports"),
        }
    }
}

/// What the node-agent keeps of an object.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Watched {
    pub(crate) policy: Arc<AdminPolicy>,
    pub(crate) logging: Logging,
    pub(crate) names: RuleNames,
}

pub(crate) fn watched(kind: Kind, object: &DynamicObject) -> Watched {
    let (policy, names) = decode_with_names(kind, object);
    Watched {
        policy: Arc::new(policy),
        names,
        logging: super::logging::valid(&kind.resource().kind, object),
    }
}

/// The policy as it is enforced if the addresses of its DNS names are unknown.
#[must_use]
pub fn decode(kind: Kind, object: &DynamicObject) -> AdminPolicy {
    decode_with_names(kind, object).0
}

/// The policy, and the DNS names of its rules.
#[must_use]
pub fn decode_with_names(kind: Kind, object: &DynamicObject) -> (AdminPolicy, RuleNames) {
    let spec = Field::spec(&object.data);
    let mut decoder = Decoder {
        kind,
        problems: Vec::new(),
        names: RuleNames::new(),
    };
    let (tier, priority) = decoder.position(&spec);
    let subject = match kind {
        Kind::Firewall => all_pods(Scope::Named(object.namespace().unwrap_or_default())),
        Kind::Cluster | Kind::Admin | Kind::Baseline => decoder.subject(&spec.get("subject")),
    };
    let is_uncertain = !decoder.problems.is_empty();
    let mut ingress = decoder.rules(&spec.get("ingress"), "from");
    let mut egress = decoder.rules(&spec.get("egress"), "to");
    for rule in ingress
        .iter_mut()
        .chain(&mut egress)
        .filter(|_| is_uncertain)
    {
        match rule.action {
            Action::Accept => *rule = closed(Action::Accept),
            Action::Deny | Action::Pass => rule.action = Action::Deny,
        }
    }
    decoder
        .names
        .retain(|_, names| !is_uncertain && !names.is_empty());
    let policy = AdminPolicy {
        tier,
        priority,
        subject,
        ingress,
        egress,
        problems: decoder.problems,
    };
    (policy, decoder.names)
}

fn all_pods(scope: Scope) -> PodPeer {
    PodPeer {
        scope,
        selector: Selector::default(),
    }
}

/// Replaces a rule that cannot be enforced.
fn closed(action: Action) -> AdminRule {
    let (action, peers) = match action {
        Action::Accept => (Action::Accept, Some(Peers::default())),
        Action::Deny | Action::Pass => (Action::Deny, None),
    };
    let (ports, nodes) = (Vec::new(), Vec::new());
    AdminRule {
        action,
        traffic: Rule { peers, ports },
        nodes,
    }
}

struct Decoder {
    kind: Kind,
    problems: Vec<String>,
    names: RuleNames,
}

impl Decoder {
    /// Records an error with its effect.
    fn check<T>(&mut self, result: Decoded<T>, effect: &str) -> Option<T> {
        if let Err(problem) = &result
            && self.problems.len() < MAX_PROBLEMS
        {
            let problem = model::text::abridged(problem, 400);
            self.problems.push(format!("{problem}; {effect}"));
        }
        result.ok()
    }

    fn position(&mut self, spec: &Field<'_>) -> (Tier, u16) {
        const EFFECT: &str = "the policy comes first and allows nothing";
        let tier = match self.kind {
            Kind::Firewall => return (Tier::Firewall, 0),
            // It has no priority, and follows the baseline's ClusterNetworkPolicies.
            Kind::Baseline => return (Tier::Baseline, MAX_PRIORITY + 1),
            Kind::Admin => Ok(Tier::Admin),
            Kind::Cluster => spec
                .get("tier")
                .one_of(&[("Admin", Tier::Admin), ("Baseline", Tier::Baseline)]),
        };
        let tier = self.check(tier, EFFECT).unwrap_or(Tier::Admin);
        let priority = self.check(spec.get("priority").number(0, MAX_PRIORITY), EFFECT);
        (tier, priority.unwrap_or_default())
    }

    /// A typo in one term must not extend the policy to the whole cluster.
    fn subject(&mut self, subject: &Field<'_>) -> PodPeer {
        const EFFECT: &str = "only readable terms limit the subject, and the policy allows nothing";
        let choice = self.check(subject.choice(&["namespaces", "pods"]), EFFECT);
        if let Some(("pods", pods)) = &choice {
            let known = pods.only(&["namespaceSelector", "podSelector"]);
            self.check(known, "the policy allows nothing");
        }
        let mut selector = |field: Field<'_>| {
            self.check(field.selector(), EFFECT)
                .unwrap_or_else(|| field.readable_terms())
        };
        match choice {
            None => all_pods(Scope::Matching(Selector::default())),
            Some(("namespaces", field)) => all_pods(Scope::selected_by(selector(field))),
            Some((_, pods)) => PodPeer {
                scope: Scope::selected_by(selector(pods.get("namespaceSelector"))),
                selector: selector(pods.get("podSelector")),
            },
        }
    }

    fn rules(&mut self, list: &Field<'_>, peers: &str) -> Vec<AdminRule> {
        let mut rules: Vec<AdminRule> = Vec::new();
        let (mut runs, mut entries, mut nodes, mut domains) = (0, 0, 0, 0);
        let result = list.items().and_then(|items| {
            for item in items {
                let (rule, names) = self.rule(&item, peers);
                domains += names.len();
                runs += usize::from(rules.last().is_none_or(|last| last.action != rule.action));
                entries += rule.traffic.entries();
                nodes += rule.nodes.len();
                item.within(rules.len() + 1, MAX_RULES, "rules")?;
                item.within(runs, MAX_RUNS, "changes of action")?;
                item.within(entries, MAX_ENTRIES, "peers and ports")?;
                item.within(nodes, MAX_NODE_SELECTORS, "node selectors")?;
                item.within(domains, MAX_NAMES, "DNS names")?;
                self.names.insert(rules.len(), names);
                rules.push(rule);
            }
            Ok(())
        });
        if self
            .check(result, "all remaining traffic is denied")
            .is_none()
        {
            rules.push(closed(Action::Deny));
        }
        rules
    }

    fn rule(&mut self, rule: &Field<'_>, peers: &str) -> (AdminRule, Vec<Pattern>) {
        const DENIES: &str = "the rule denies all peers";
        let (action_field, ports_field) = self.kind.rule_fields();
        let action = rule.get(action_field).one_of(self.kind.actions());
        let Some(action) = self.check(action, DENIES) else {
            return (closed(Action::Deny), Vec::new());
        };
        let port = match self.kind {
            Kind::Cluster => ports::cluster,
            Kind::Admin | Kind::Baseline => ports::admin,
            Kind::Firewall => ports::firewall,
        };
        let mut fallback = closed(action);
        let known = rule.only(&["name", action_field, ports_field, peers]);
        let decoded = known.and_then(|()| {
            let items = rule.get(ports_field).items()?;
            let ports = items
                .iter()
                .map(port)
                .collect::<Decoded<Vec<_>>>()?
                .concat();
            // The policy API requires a rule with an unknown peer to deny all ports too.
            if self.kind == Kind::Firewall {
                fallback.traffic.ports.clone_from(&ports);
            }
            let (peers, nodes, names) = self.peers(&rule.get(peers), peers == "to", action)?;
            let peers = (names.is_empty() || action == Action::Accept).then_some(peers);
            Ok((
                AdminRule {
                    action,
                    traffic: Rule { peers, ports },
                    nodes,
                },
                names,
            ))
        });
        let effect = match action {
            Action::Accept => "the rule allows nothing",
            Action::Deny | Action::Pass => DENIES,
        };
        self.check(decoded, effect)
            .unwrap_or((fallback, Vec::new()))
    }

    /// The second list has the node selectors.
    fn peers(
        &self,
        field: &Field<'_>,
        is_egress: bool,
        action: Action,
    ) -> Decoded<(Peers, Vec<Selector>, Vec<Pattern>)> {
        let (items, supported): (_, &[&str]) = match (self.kind, is_egress) {
            (Kind::Firewall, _) => (
                vec![field.clone()],
                &["cidrSelector", "nodeSelector", "dnsName"],
            ),
            (_, true) if action == Action::Accept => (
                field.some_items()?,
                &["namespaces", "pods", "nodes", "networks", "domainNames"],
            ),
            (_, true) => (
                field.some_items()?,
                &["namespaces", "pods", "nodes", "networks"],
            ),
            (_, false) => (field.some_items()?, &["namespaces", "pods"]),
        };
        let (mut peers, mut nodes, mut names) = (Peers::default(), Vec::new(), Vec::new());
        for item in items {
            let (name, peer) = item.choice(supported)?;
            match name {
                "namespaces" => peers
                    .pods
                    .push(all_pods(Scope::selected_by(peer.selector()?))),
                "pods" => {
                    peer.only(&["namespaceSelector", "podSelector"])?;
                    peers.pods.push(PodPeer {
                        scope: Scope::selected_by(peer.get("namespaceSelector").selector()?),
                        selector: peer.get("podSelector").selector()?,
                    });
                }
                "networks" => {
                    for network in peer.some_items()? {
                        peers.blocks.push(network.prefix()?);
                    }
                }
                "domainNames" => {
                    for domain in peer.some_items()? {
                        names.push(domain.dns_name(Wildcard::AnyLabels)?);
                    }
                }
                "dnsName" => names.push(peer.dns_name(Wildcard::OneLabel)?),
                "cidrSelector" => peers.blocks.push(peer.prefix()?),
                _ => nodes.push(peer.selector()?),
            }
        }
        Ok((peers, nodes, names))
    }
}
