//! One model for ClusterNetworkPolicy, AdminNetworkPolicy, BaselineAdminNetworkPolicy and EgressFirewall.
//!
//! Unlike those of a NetworkPolicy, these rules are ordered: the first match in a tier decides.

use std::net::IpAddr;

use crate::policy::{PodPeer, Rule};
use crate::selector::{Labels, Selector};

/// A policy with ordered rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminPolicy {
    /// When the rules are evaluated.
    pub tier: Tier,
    /// Lower numbers come first in the tier. The policy's key breaks a tie.
    pub priority: u16,
    /// The pods that the rules apply to.
    pub subject: PodPeer,
    /// The ingress rules, at their indexes in the object.
    pub ingress: Vec<AdminRule>,
    /// The egress rules, at their indexes in the object.
    pub egress: Vec<AdminRule>,
    /// Why some rules were replaced by stricter ones.
    pub problems: Vec<String>,
}

impl AdminPolicy {
    pub(crate) fn rules(&self) -> impl Iterator<Item = &AdminRule> {
        self.ingress.iter().chain(&self.egress)
    }

    /// The number of ACL priorities that it needs. Consecutive rules with the same action share one.
    pub(crate) fn levels(&self) -> usize {
        let runs = |rules: &[AdminRule]| rules.chunk_by(|a, b| a.action == b.action).count();
        runs(&self.ingress).max(runs(&self.egress))
    }
}

/// The groups of policies, in the order of evaluation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Sees only destinations outside the pod's network. The other tiers can still deny what it accepts.
    Firewall,
    /// Overrides NetworkPolicies.
    Admin,
    /// Applies unless a NetworkPolicy isolates the pod.
    Baseline,
}

/// What a rule does with a matching connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Allows it.
    Accept,
    /// Drops it.
    Deny,
    /// Skips the rest of the tier.
    Pass,
}

/// A rule of an [`AdminPolicy`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminRule {
    /// The action.
    pub action: Action,
    /// The peers and ports.
    pub traffic: Rule,
    /// Further peers: the addresses of the nodes that these select.
    pub nodes: Vec<Selector>,
}

/// A node as a possible peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The labels.
    pub labels: Labels,
    /// The IP addresses in its status.
    pub addresses: Vec<IpAddr>,
}
