//! The desired Northbound rows and their names.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::{NetworkName, ObjectKey};
use sha2::{Digest, Sha256};

use crate::admin::Action;
use crate::pod::PortId;
use crate::tiers::{self, Rank};

/// The prefix of the names of all port groups and address sets.
pub const NAME_PREFIX: &str = "noverlay_np_";

/// A row name for an identity. Users choose identities, so the hash must resist deliberate collisions.
pub(crate) fn name(identity: &str) -> String {
    let digest = Sha256::digest(identity.as_bytes());
    let hex: String = digest.iter().take(12).map(|b| format!("{b:02x}")).collect();
    format!("{NAME_PREFIX}{hex}")
}

/// The names of the address sets in a match.
pub fn sets_in(matches: &str) -> impl Iterator<Item = &str> {
    let words = matches.split([' ', ',', '{', '}']);
    words.filter_map(|word| word.strip_prefix('$'))
}

/// The local ports that one policy selects on one network, with the policy's ACLs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortGroup {
    /// The policy. The name is empty for the group that isolates the ports of unknown pods.
    pub policy: ObjectKey,
    /// The network.
    pub network: NetworkName,
    /// The ports.
    pub ports: BTreeSet<PortId>,
    /// The ACLs.
    pub acls: BTreeSet<Acl>,
}

/// The addresses of the pods that a peer selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressSet {
    /// The selector as text, for operators.
    pub description: String,
    /// The addresses, all of one family.
    pub addresses: BTreeSet<IpAddr>,
}

/// An ACL.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// The direction.
    pub direction: Direction,
    /// The action and priority.
    pub verdict: Verdict,
    /// The `match` column.
    pub matches: String,
}

impl Acl {
    /// An ACL for the packets of a port group's members that match `term`.
    pub(crate) fn of_group(
        group: &str,
        direction: Direction,
        verdict: Verdict,
        term: &str,
    ) -> Self {
        let field = match direction {
            Direction::Ingress => "outport",
            Direction::Egress => "inport",
        };
        Self {
            direction,
            verdict,
            matches: format!("{field} == @{group} && {term}"),
        }
    }
}

/// A direction, as seen from the selected pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// `to-lport`.
    Ingress,
    /// `from-lport`, applied after load balancing so that it sees the endpoint of a Service.
    Egress,
}

/// What an ACL does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Allows the connection, with its replies and ICMP errors.
    Allow,
    /// Drops the packet unless an ACL of any policy allows it.
    Drop,
    /// Any other action and position.
    Ranked(Rank),
}

impl Verdict {
    /// The `action` column.
    #[must_use]
    pub fn action(self) -> &'static str {
        match self {
            Self::Allow => "allow-related",
            Self::Drop => "drop",
            Self::Ranked(rank) => match rank.action {
                Action::Accept => "allow-related",
                Action::Deny => "drop",
                Action::Pass if rank.tier == tiers::LAST_TIER => "allow-related",
                Action::Pass => "pass",
            },
        }
    }

    /// The `tier` column, if the schema has it.
    #[must_use]
    pub fn tier(self) -> i64 {
        match self {
            Self::Allow | Self::Drop => tiers::NETWORK_POLICY_TIER.into(),
            Self::Ranked(rank) => rank.tier.into(),
        }
    }

    /// The `priority` column.
    #[must_use]
    pub fn priority(self) -> i64 {
        match self {
            Self::Allow => tiers::NETWORK_POLICY_ALLOW.into(),
            Self::Drop => tiers::NETWORK_POLICY_DROP.into(),
            Self::Ranked(rank) => rank.priority.into(),
        }
    }
}
