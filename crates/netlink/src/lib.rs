//! The kernel over netlink: dumps, a subscription that says only what changed, and our few writes.
//! In: the network namespace of the process. Out: model values; changed links, addresses, rules and routes of ours.
//! Invariant: a dump that did not end well is an error, never an empty list; events that do not tell all say so.
//! Not here: what a route means (`rib`, planners), Open vSwitch.

mod compat;
pub mod conntrack;
pub mod decisions;
pub mod devices;
pub mod dump;
pub mod egress;
pub mod evpn;
mod facts;
pub mod filter;
pub mod forwarding;
mod kernel;
pub mod loopback;
mod message;
pub mod neighbor;
pub mod originated;
pub mod packet_log;
mod pod_links;
pub mod probe;
pub mod steering;
pub mod watch;
pub mod wireguard;
pub mod write;

pub use dump::DumpError;
pub use filter::FilterWatcher;
pub use pod_links::{PodLinkWatcher, is_pod_device};
pub use watch::{Change, Watcher};
pub use write::{WriteError, Written};
