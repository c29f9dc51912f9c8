//! DNS names in egress rules, and the address sets that stand for them.
//!
//! Each name has its own sets in each port group, so only the lookups of a policy's own pods fill them.
//! Not here: the sets' addresses, which the node-agent learns.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use model::{Family, ObjectKey, Prefix};

use crate::rows;

/// The prefix of the sets' names. It extends [`crate::NAME_PREFIX`], so a node-agent without DNS names deletes them.
pub const SET_PREFIX: &str = "noverlay_np_dns_";

/// How many labels a leading `*` stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Wildcard {
    /// Exactly one, as in an EgressFirewall.
    OneLabel,
    /// One or more, as in a ClusterNetworkPolicy.
    AnyLabels,
}

/// A name in a rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pattern {
    domain: String,
    wildcard: Option<Wildcard>,
}

impl Pattern {
    /// `None` unless `text` is a DNS name, with an optional `*.` in front.
    #[must_use]
    pub fn parse(text: &str, wildcard: Wildcard) -> Option<Self> {
        let below = text.strip_prefix("*.");
        Some(Self {
            domain: normalize(below.unwrap_or(text))?,
            wildcard: below.map(|_| wildcard),
        })
    }

    /// The name, unless it has a wildcard.
    #[must_use]
    pub fn exact(&self) -> Option<&str> {
        self.wildcard.is_none().then_some(&self.domain)
    }

    /// The name, or what follows its wildcard.
    #[must_use]
    pub fn domain(&self) -> &str {
        &self.domain
    }

    /// A text that another pattern matches only if it matches all names of this one.
    #[must_use]
    pub fn general_name(&self) -> String {
        let labels = match self.wildcard {
            None => "",
            Some(Wildcard::OneLabel) => "*.",
            Some(Wildcard::AnyLabels) => "*.*.",
        };
        format!("{labels}{}", self.domain)
    }

    /// `name` must be in lowercase and without the final dot, as from [`normalize`].
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        let Some(wildcard) = self.wildcard else {
            return name == self.domain;
        };
        let labels = name
            .strip_suffix(&self.domain)
            .and_then(|rest| rest.strip_suffix('.'));
        labels.is_some_and(|labels| wildcard == Wildcard::AnyLabels || !labels.contains('.'))
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.wildcard.map_or("", |_| "*."), self.domain)
    }
}

/// A valid host name in lowercase, without the final dot.
#[must_use]
pub fn normalize(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label
                .bytes()
                .all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c))
    };
    (name.len() <= 253 && name.split('.').all(is_label)).then(|| name.to_ascii_lowercase())
}

/// The names of a policy's egress rules, by the rule's index.
pub type RuleNames = BTreeMap<usize, Vec<Pattern>>;

/// Which of a name's addresses a set has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Age {
    /// Those that have not expired.
    Current,
    /// Also the expired ones, which keep their established connections.
    Any,
}

/// A name as one port group uses it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Target {
    /// The policy.
    pub policy: ObjectKey,
    /// The name.
    pub pattern: Pattern,
    /// Whether its rules deny.
    pub denies: bool,
}

impl Target {
    pub(crate) fn id(&self, group: &str) -> String {
        rows::name(&format!("{group} {} {}", self.pattern, self.denies)).replacen(
            rows::NAME_PREFIX,
            SET_PREFIX,
            1,
        )
    }
}

/// The name of one of a target's sets.
#[must_use]
pub fn set_name(id: &str, age: Age, family: Family) -> String {
    format!(
        "{id}_{}{}",
        family.ovn_protocol(),
        if age == Age::Any { "_any" } else { "" }
    )
}

/// The name of the set with the trusted resolvers.
#[must_use]
pub fn resolver_set(family: Family) -> String {
    format!("{SET_PREFIX}resolvers_{}", family.ovn_protocol())
}

/// The names of one port group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Group {
    /// The logical switch ports whose lookups count.
    pub ports: BTreeSet<String>,
    /// The subnets of a user-defined network. Its owner chose them, so a resolver's address in them proves nothing.
    pub untrusted: Vec<Prefix>,
    /// The names, by the ID for [`set_name`].
    pub targets: BTreeMap<String, Target>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_stands_for_whole_labels() {
        let names = [
            "a.example",
            "x.a.example",
            "y.x.a.example",
            "xa.example",
            "a.example.x",
        ];
        let matches = |text, wildcard| {
            names.map(|name| u8::from(Pattern::parse(text, wildcard).unwrap().matches(name)))
        };
        assert_eq!(matches("A.Example.", Wildcard::AnyLabels), [1, 0, 0, 0, 0]);
        assert_eq!(matches("*.a.example", Wildcard::OneLabel), [0, 1, 0, 0, 0]);
        assert_eq!(matches("*.a.example", Wildcard::AnyLabels), [0, 1, 1, 0, 0]);
        for text in [
            "",
            "*",
            "*.",
            "a..b",
            "a.*.b",
            "*a.b",
            "https://a.b",
            &"a".repeat(64),
        ] {
            assert_eq!(Pattern::parse(text, Wildcard::OneLabel), None, "{text}");
        }
    }
}
