//! Translates NetworkPolicies and administrator policies into OVN port groups, ACLs and address sets for one node.
//!
//! In: policies, pods, namespaces and the node's switch ports, one change at a time. Out: the desired rows, and the names
//! of those that changed.
//! Invariant: after any sequence of changes, the rows equal those of a new [`Planner`] with the same inputs, unless a
//! namespace or the node exceeds its budget.
//! Not here: decoding objects and writing rows (`agent-policy`).
//!
//! ```text
//!   policy that selects local ports --> one port group per network, which holds all of the policy's ACLs
//!                                         1001 allow   rules, kubelet probes, hairpin, neighbor discovery
//!                                         1000 drop    all other IP traffic in each isolated direction
//!   peer selector of such a policy  --> one address set per network and family, shared by equal selectors
//!   rule with such a selector       --> optionally, one port group for the equal rules of several policies
//! ```
//!
//! `tiers.rs` has the order of all ACLs.

mod admin;
mod budget;
pub mod cidr;
mod compat;
mod decision;
pub mod dns;
pub mod fabric;
mod hosts;
pub mod logging;
mod matches;
mod peers;
mod planner;
mod pod;
mod pods;
mod policy;
mod ranking;
mod render;
mod rows;
mod selector;
mod shared;
mod tiers;

pub use admin::{Action, AdminPolicy, AdminRule, Node, Tier};
pub use decision::{AdminDecision, Connection, Decision};
pub use planner::{Changes, Planner};
pub use pod::{NamedPort, Pod, PortId, SwitchPort};
pub use policy::{Peers, PodPeer, Policy, PolicyPort, PortMatch, Protocol, Rule};
pub use rows::{Acl, AddressSet, Direction, NAME_PREFIX, PortGroup, Verdict, sets_in};
pub use selector::{Labels, Scope, Selector};
pub use shared::SharedRule;
pub use tiers::Rank;
