//! The node-agent's Services component, which replaces kube-proxy.
//!
//! A change to a Service or an EndpointSlice plans and writes only that Service. Nothing is written until the caches are filled,
//! and only differences are written after that. The decisions are in `plan-services`.
//!
//! ```text
//!  Services, EndpointSlices, pods --> caches --> controller --> north: Load_Balancer rows and groups, ACLs, meters
//!                                                    |--> ingress:  bridge flows and nftables elements
//!                                                    |--> health:   healthCheckNodePort and port 10256
//!                                                    |--> stale:    conntrack entries that predate a UDP VIP
//!                                                    '--> problems: events and log lines
//! ```

mod acls;
mod affinity;
mod caches;
mod choices;
mod compat;
mod controller;
pub mod decode;
mod deferred;
mod filter;
mod first_use;
mod groups;
mod health;
mod host_port_guard;
mod host_ports;
mod ingress;
mod localhost;
mod management_port;
mod meters;
mod metrics;
mod node;
mod node_ports;
mod north;
mod object;
mod problems;
mod remove;
mod row_ids;
mod stale;
mod unrestricted;
mod used;

use std::path::PathBuf;
use std::sync::Arc;

use agent_core::Context;
use agent_core::readiness::Check;
use host::BridgeControl;
use model::ovs::INTEGRATION_BRIDGE;
pub use plan_services::Cluster;

pub use crate::compat::*;
use crate::controller::Controller;
pub use crate::host_ports::publish_host_ports;
use crate::ingress::Ingress;
use crate::metrics::Metrics;
pub use crate::node::{NodeReceiver, NodeState, Underlay, UnderlayReceiver};
pub use crate::object::{ServiceObject, ServiceStatus};
pub use crate::remove::remove;

/// Where the component finds Open vSwitch.
#[derive(Debug, Clone)]
pub struct Options {
    /// The directory with the bridges' management sockets.
    pub ovs_rundir: PathBuf,
    /// The external bridge.
    pub bridge: String,
}

/// A future that can be spawned.
pub trait Task: Future<Output = ()> + Send + 'static {}

impl<F: Future<Output = ()> + Send + 'static> Task for F {}

/// What the component starts with.
#[non_exhaustive]
pub struct Inputs {
    /// Its settings.
    pub options: Options,
    /// The node's state.
    pub node: NodeReceiver,
    /// The other nodes, whose node ports it balances.
    pub underlay: UnderlayReceiver,
}

impl Inputs {
    /// A healthy node without a zone or known peers.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self {
            options,
            node: tokio::sync::watch::channel(Some(Arc::default())).1,
            underlay: tokio::sync::watch::channel(Some(Arc::default())).1,
        }
    }
}

/// Starts the watches, and returns two tasks that never end: one writes the load balancers, and one does everything else.
///
/// # Errors
/// If the metrics cannot be registered.
pub fn run(
    context: &Context,
    inputs: Inputs,
) -> Result<(impl Task + use<>, impl Task + use<>), prometheus::Error> {
    let (options, node) = (inputs.options, inputs.node);
    let metrics = Metrics::new(&context.registry)?;
    let socket = options
        .ovs_rundir
        .join(format!("{INTEGRATION_BRIDGE}.mgmt"));
    let control = BridgeControl::new(options.ovs_rundir);
    let (ingress, writer) = Ingress::new(control.clone(), options.bridge, metrics.clone());
    let problems = problems::Problems::new(context);
    let north = context.connect_north(controller::monitor());
    let (new_vips, flusher) = stale::flusher(north.clone(), socket.clone());
    let (first_use, holder) = first_use::start(north.clone(), socket);
    let (sender, expired) = tokio::sync::mpsc::unbounded_channel();
    let affinity = affinity::watch(north.clone(), control, sender);
    let proxy = health::Proxy::new(&context.readiness, &node);
    let controller = Controller::new(
        context,
        (north, node),
        (ingress, problems, new_vips, first_use),
        metrics,
    );
    let services = Check::new("services", &context.readiness);
    let node_ports = Check::new("node-ports", &context.readiness);
    let host = async move {
        tokio::join!(
            writer.run(node_ports),
            flusher,
            holder,
            affinity,
            proxy.serve()
        );
    };
    Ok((controller.run(services, inputs.underlay, expired), host))
}
