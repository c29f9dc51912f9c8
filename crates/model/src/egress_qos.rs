//! The rules of an EgressQoS.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::selector::Labels;
use crate::{LabelSelector, Prefix};

/// The most rules of one object.
pub const MAX_RULES: u16 = 1000;

/// Sets the DSCP of some pods' packets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rule {
    /// From 0 to 63.
    pub dscp: u8,
    /// `None` for any destination.
    pub destination: Option<Prefix>,
    /// The pods of the namespace.
    pub pods: LabelSelector,
}

/// One namespace's object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EgressQos {
    /// The valid rules, by their index.
    pub rules: BTreeMap<u16, Rule>,
    /// Why the others are ignored.
    pub problems: Vec<String>,
}

impl EgressQos {
    /// The index and DSCP of the first rule that matches.
    #[must_use]
    pub fn decide(&self, pod: &Labels, to: IpAddr) -> Option<(u16, u8)> {
        let mut selecting = self.rules.iter().filter(|(_, rule)| rule.pods.matches(pod));
        selecting.find_map(|(index, rule)| {
            rule.destination
                .is_none_or(|cidr| cidr.contains_ip(to))
                .then_some((*index, rule.dscp))
        })
    }
}
