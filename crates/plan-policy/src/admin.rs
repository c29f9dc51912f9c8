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

    /// The number of ACL priorities that it needs.
    pub(crate) fn levels(&self, is_logged: bool) -> usize {
        runs(&self.ingress, is_logged)
            .count()
            .max(runs(&self.egress, is_logged).count())
    }
}

/// The consecutive rules that share an ACL priority. OVN logs any match among those, so logged rules do not share if they fit.
pub(crate) fn runs(rules: &[AdminRule], is_logged: bool) -> impl Iterator<Item = &[AdminRule]> {
    const MAX_SEPARATE: usize = 1000;
    let may_share = !is_logged || rules.len() > MAX_SEPARATE;
    rules.chunk_by(move |a, b| may_share && a.action == b.action)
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
