//! What a node holds of ours beside OVN-Kubernetes, which made the routers and switches of its networks: rows, rules and a table
//! of the packet filter that lead pods' packets past the tunnels.
//! In: the node's share of a network. Out: rows of OVN_Northbound, rules and routes, sets and chains.
//! Invariant: everything is added, nothing of others is changed; what steers packets into the host is the last to come and the
//! first to go. Not here: which peers have a usable route (the import fills the set), what stands of OVN-Kubernetes' own.
//!
//! ```text
//!  pod -- node switch -- cluster router --policy 1010: to a routed pod subnet--> management port
//!                             |                                                     | untracked on the port (ACLs 1200)
//!                             '-- everything else: as OVN-Kubernetes has it         v
//!                                                                host: rules 2898 to 2901 --BGP's routes--> the wire
//!  from the wire: host --rule 2900--> management port --> pod
//! ```
//! Default network, and layer-3 networks of users, whose VRF OVN-Kubernetes made; both gateway modes. Forms: chosen so that OVN-Kubernetes leaves them alone over gateway syncs and restarts.

pub mod check;
mod conflicts;
pub mod direct;
pub mod discovery;
pub mod external;
pub mod feedback;
mod holds;
pub mod host;
mod host_obstacles;
mod intent;
pub mod migrated;
mod network_state;
mod networks;
pub mod no_tunnel;
pub mod node_ports;
pub mod node_state;
pub mod north;
mod observed;
mod overlays;
mod ownership;
mod plan;
pub mod preflight;
pub mod prerequisites;
pub mod probe_policies;
mod publish;
pub mod recovery;
mod reply;
pub mod requests;
pub mod running_config;
pub mod selection;
pub mod signs;
pub mod silent_peers;
mod state;
pub mod status;
pub mod steps;
mod tagged;
pub mod timers;
pub mod tunneled;
mod uninstall;
pub mod withdrawal;

pub use self::networks::{Asked, Wish, networks, taken};
pub use self::observed::{Northbound, Observed, ObservedNetwork, OwnNode};
pub use self::overlays::{Overlay, Overlays, overlays};
pub use self::ownership::LEFT;
pub(crate) use self::plan::plan_steps;
pub use self::plan::{Routed, Steps, Translations};
pub use self::publish::Ready;
pub use self::state::{Event, Output, State};
pub use crate::compat::adopt::*;
