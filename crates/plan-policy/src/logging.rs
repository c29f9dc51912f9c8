//! Which ACLs log their verdicts, and the names that identify their rules in the log.
//!
//! Invariant: the ACLs of a logged rule match exactly the packets that its unlogged ACL would.

use std::collections::BTreeMap;

use model::ObjectKey;

use crate::admin::Action;
use crate::rows::{self, Acl, Direction};

/// The start of the meters' names.
pub const METER_PREFIX: &str = "noverlay_np_log";

/// OVN's limit for the name of an ACL.
const LONGEST: usize = 63;
const NETWORK_POLICY: &str = "NetworkPolicy";
const FIREWALL: &str = "EgressFirewall";
const KINDS: [(&str, &str); 5] = [
    (NETWORK_POLICY, "NP"),
    (FIREWALL, "EF"),
    ("ClusterNetworkPolicy", "CNP"),
    ("AdminNetworkPolicy", "ANP"),
    ("BaselineAdminNetworkPolicy", "BANP"),
];

/// The severity of each action that is logged.
pub type Logging = BTreeMap<Action, &'static str>;

/// How one ACL logs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Log {
    /// The `name` column.
    pub name: String,
    /// The `severity` column.
    pub severity: &'static str,
    /// Whether it shares one rate limit with other ACLs. A denying ACL does not, because its meter also counts its packets.
    pub is_shared: bool,
    /// The `meter` column. A namespace or a cluster-scoped policy has one meter for denials, and one for the rest.
    pub meter: String,
}

/// The logged ACLs of a policy.
pub type Logs = BTreeMap<Acl, Log>;

/// Collects the [`Logs`] of one policy.
pub(crate) struct Logger<'a> {
    policy: &'a ObjectKey,
    logging: Option<&'a Logging>,
    pub(crate) logs: Logs,
}

impl<'a> Logger<'a> {
    pub(crate) fn new(policy: &'a ObjectKey, logging: Option<&'a Logging>) -> Self {
        Self {
            policy,
            logging,
            logs: Logs::new(),
        }
    }

    /// The ACLs that replace `acl`. `rule` is `None` for a NetworkPolicy's isolation.
    pub(crate) fn apply(&mut self, acl: Acl, action: Action, rule: Option<usize>) -> Vec<Acl> {
        let Some(&severity) = self.logging.and_then(|all| all.get(&action)) else {
            return vec![acl];
        };
        let log = Log {
            name: name(self.policy, acl.direction, rule),
            severity,
            is_shared: action != Action::Deny,
            meter: meter(self.policy, action),
        };
        if action == Action::Deny {
            self.logs.entry(acl.clone()).or_insert(log);
            return vec![acl];
        }
        // Otherwise one busy connection would exhaust the rate limit. `ct.new` and its negation both exclude untracked packets.
        let [old, new] = [0, 1].map(|bit| Acl {
            matches: format!("{} && ct_state[0] == {bit}", acl.matches),
            ..acl
        });
        self.logs.entry(new.clone()).or_insert(log);
        vec![old, new]
    }
}

fn meter(policy: &ObjectKey, action: Action) -> String {
    let owner = if policy.namespace.is_empty() {
        &policy.name
    } else {
        &policy.namespace
    };
    let kind = if action == Action::Deny {
        "deny"
    } else {
        "allow"
    };
    let hash = rows::name(owner);
    format!(
        "{METER_PREFIX}_{kind}_{}",
        hash.trim_start_matches(rows::NAME_PREFIX)
    )
}

fn kind_and_name(policy: &ObjectKey) -> (&str, &str) {
    policy
        .name
        .split_once(':')
        .unwrap_or((NETWORK_POLICY, &policy.name))
}

fn stem(policy: &ObjectKey) -> String {
    let ((kind, name), namespace) = (kind_and_name(policy), &policy.namespace);
    let prefix = KINDS
        .iter()
        .find(|known| known.0 == kind)
        .map_or(kind, |known| known.1);
    match kind {
        NETWORK_POLICY => format!("{prefix}:{namespace}:{name}"),
        FIREWALL => format!("{prefix}:{namespace}"),
        _ => format!("{prefix}:{name}"),
    }
}

fn shortened(stem: &str) -> String {
    let hash = rows::name(stem);
    format!(
        "{stem:.36}~{:.12}",
        hash.trim_start_matches(rows::NAME_PREFIX)
    )
}

/// The name of a rule's ACLs, such as `NP:shop:web:Ingress:0`. A hash replaces the end of a long policy name.
#[must_use]
pub fn name(policy: &ObjectKey, direction: Direction, rule: Option<usize>) -> String {
    let mut suffix = if kind_and_name(policy).0 == FIREWALL {
        String::new()
    } else {
        format!(":{direction:?}")
    };
    suffix.extend(rule.map(|index| format!(":{index}")));
    let stem = stem(policy);
    if stem.len() + suffix.len() > LONGEST {
        shortened(&stem) + &suffix
    } else {
        stem + &suffix
    }
}

/// The rule behind an ACL's name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    /// The policy's kind.
    pub kind: &'static str,
    /// The policy. The name is empty for the isolation of a pod that its node does not know.
    pub policy: ObjectKey,
    /// The rule's direction.
    pub direction: Direction,
    /// The rule's index, or `None` for a NetworkPolicy's isolation.
    pub rule: Option<usize>,
}

/// Reverses [`name`]. It restores the long names of the policies that it was collected from.
#[derive(Debug, Default)]
pub struct Names(BTreeMap<String, String>);

impl FromIterator<ObjectKey> for Names {
    fn from_iter<T: IntoIterator<Item = ObjectKey>>(policies: T) -> Self {
        let stems = policies.into_iter().map(|policy| stem(&policy));
        Self(stems.map(|stem| (shortened(&stem), stem)).collect())
    }
}

impl Names {
    /// `None` if no policy's ACL has such a name.
    #[must_use]
    pub fn origin(&self, name: &str) -> Option<Origin> {
        let prefix = name.split(':').next()?;
        let &(kind, _) = KINDS.iter().find(|known| known.1 == prefix)?;
        let (rest, last) = name.rsplit_once(':')?;
        let rule = last.parse().ok();
        let rest = if rule.is_some() { rest } else { name };
        let (stem, direction) = match rest.rsplit_once(':')? {
            _ if kind == FIREWALL => (rest, Direction::Egress),
            (stem, "Ingress") => (stem, Direction::Ingress),
            (stem, "Egress") => (stem, Direction::Egress),
            _ => return None,
        };
        let (_, object) = self
            .0
            .get(stem)
            .map_or(stem, String::as_str)
            .split_once(':')?;
        let (namespace, name) = match kind {
            FIREWALL => (object, "default"),
            _ => object.split_once(':').unwrap_or(("", object)),
        };
        Some(Origin {
            kind,
            policy: ObjectKey::new(namespace, name),
            direction,
            rule,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_fit_and_lead_back_to_their_rules() {
        let long = "a".repeat(63);
        let keys = [
            ("shop", "7"),
            ("shop", ""),
            ("shop", "EgressFirewall:default"),
            ("", "AdminNetworkPolicy:all"),
            (&long, "first"),
            (&long, "second"),
            (&long, "EgressFirewall:default"),
        ]
        .map(|(namespace, name)| ObjectKey::new(namespace, name));
        let names = Names::from_iter(keys.clone());
        for key in &keys {
            let (kind, own) = kind_and_name(key);
            for rule in [Some(19_999), (kind != NETWORK_POLICY).then_some(0)] {
                let name = name(key, Direction::Egress, rule);
                let origin = names.origin(&name).unwrap();
                assert!(name.len() <= LONGEST);
                assert_eq!(
                    (origin.kind, origin.policy, origin.rule),
                    (kind, ObjectKey::new(&*key.namespace, own), rule)
                );
            }
        }
        assert_eq!(
            name(&keys[0], Direction::Ingress, Some(2)),
            "NP:shop:7:Ingress:2"
        );
        assert_eq!(name(&keys[2], Direction::Egress, Some(2)), "EF:shop:2");
        assert_eq!(names.origin("<unnamed>"), None);
    }
}
