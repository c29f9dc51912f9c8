//! Plans one Kubernetes Service on one node: OVN load balancers, and the host's entries for its external frontends.
//!
//! A plan depends only on the Service, its EndpointSlices, the node's networks, [`Cluster`] and [`Claims`], so its cost does not depend on
//! the number of Services. Nothing here performs I/O.
//!
//! ```text
//!  pod                  -> node switch: load balancer
//!  host, to a ClusterIP -> external bridge -> gateway router: load balancer
//!  uplink, shared mode  -> external bridge: flow -> gateway router: load balancer
//!  external, local mode -> nftables: DNAT to an endpoint, if the Service is simple enough
//!  anything else        -> nftables: DNAT to the ClusterIP -> as from the host
//! ```

mod affinity;
mod aliases;
mod backends;
mod balancers;
mod claims;
mod cluster;
mod compat;
mod context;
mod frontends;
mod host;
pub mod host_ports;
mod input;
pub mod limits;
mod node_ports;
mod other_networks;
mod plan;
mod port_mappings;
mod sources;

pub use backends::{keep_positions, select_backends_in_zone};
pub use balancers::{IDLE_TIMEOUT, LoadBalancer, Placement, Role};
pub use claims::Claims;
pub use cluster::Cluster;
pub use compat::*;
pub use context::Inputs;
pub use frontends::Frontend;
pub use host::{Exposure, HealthCheck, HostPlan};
pub use input::{
    DEFAULT_AFFINITY, Endpoint, Hints, Port, Protocol, Service, Slice, SlicePort, TrafficPolicy,
};
pub use node_ports::{NodePort, NodePorts, UNRESTRICTED_PORTS, is_fabric_port};
pub use other_networks::OtherNetworks;
pub use plan::{OnHost, Plan, Request, ServicePlan, plan_service};
pub use sources::PodFilter;
