//! The node-agent's pod component: it serves the CNI plugin, and assigns the pods' addresses and ports.
//!
//! In: requests on a Unix socket. Out: logical switch ports, Open vSwitch ports and the Pod's annotation.
//! Invariant: an address is in use from the creation of its logical switch port until that port is deleted. The port is
//! created first and deleted last, so the process can be killed at any point.
//! Not here: anything inside a pod's network namespace (`noverlay-cni`).

mod addresses;
mod allocator;
mod api;
mod attach;
mod audit;
mod bandwidth;
mod compat;
mod database;
mod detach;
mod devices;
mod failures;
mod host_clients;
mod isolation;
mod layer2;
mod layer2_sync;
mod layout;
mod listed;
mod locks;
mod macs;
mod metrics;
mod node;
mod north;
mod plugin;
mod port;
mod qos;
mod server;
mod sweep;
mod switch;
#[cfg(test)]
mod testing;

use std::path::PathBuf;
use std::sync::Arc;

use agent_core::Context;
use agent_core::readiness::Check;
use agent_policy::Policies;

pub use crate::compat::*;
pub use crate::devices::Devices;
use crate::node::Node;

/// The component's own settings.
pub struct Options {
    /// `[pod-network] cni-socket`.
    pub socket: PathBuf,
    /// `[ovs] rundir`.
    pub ovs_rundir: PathBuf,
    /// The NetworkPolicy component, if it is enabled.
    pub policies: Option<Policies>,
}

/// Why the component cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The socket cannot be created.
    #[error("cannot listen on [pod-network] cni-socket = {path:?}")]
    Listen {
        /// The socket's path.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The kernel refused the subscription.
    #[error(transparent)]
    Links(#[from] netlink::watch::WatchError),
    /// The metrics are already registered.
    #[error("cannot register metrics")]
    Metrics(#[from] prometheus::Error),
}

/// What the component starts with.
#[non_exhaustive]
pub struct Inputs {
    /// Its settings.
    pub options: Options,
    /// If set, new pods wait for their EgressIPs.
    pub egress: Option<agent_egress::EgressIps>,
    /// If set, new pods wait for the fabric guard.
    pub guarded: Option<agent_policy::fabric::Guarded>,
    /// If set, new pods wait for it.
    pub clearance: Option<tokio::sync::watch::Receiver<Clearance>>,
    /// If set, it receives the pods' devices.
    pub devices: Option<tokio::sync::watch::Sender<Option<Devices>>>,
}

impl Inputs {
    /// Pods wait only for their policies.
    #[must_use]
    pub const fn new(options: Options) -> Self {
        Self {
            options,
            egress: None,
            guarded: None,
            clearance: None,
            devices: None,
        }
    }
}

/// The bytes that encryption adds to a pod's packets, or why no new pod may start.
pub type Clearance = Result<u32, String>;

/// Creates the socket, and returns the task that serves it. The caller must run the task, which never ends.
///
/// # Errors
/// If the socket or the subscription to link events cannot be created.
pub fn run(
    context: &Context,
    inputs: Inputs,
) -> Result<impl Future<Output = ()> + Send + use<>, StartError> {
    let path = inputs.options.socket.clone();
    let listener = server::listen(&path).map_err(|source| StartError::Listen { path, source })?;
    let links = netlink::PodLinkWatcher::open()?;
    let check = Check::new("pods", &context.readiness);
    let (mut node, writers) = Node::new(context, inputs.options)?;
    node.egress = inputs.egress;
    (node.guarded, node.clearance) = (inputs.guarded, inputs.clearance);
    let node = Arc::new(node);
    let serve = server::serve(Arc::clone(&node), listener);
    let (faults, gauge) = (node.faults.clone(), node.metrics.failing.clone());
    let report = failures::report(node.failures.subscribe(), faults, gauge);
    let layer2 = layer2_sync::run(Arc::clone(&node), context.readiness.clone());
    let host_clients = host_clients::run(Arc::clone(&node));
    let audit = audit::run(Arc::clone(&node), context);
    let devices = devices::publish(Arc::clone(&node), inputs.devices);
    let sweep = sweep::run(node, links, check);
    Ok(async move {
        tokio::join!(
            writers,
            serve,
            sweep,
            report,
            layer2,
            host_clients,
            audit,
            devices
        );
    })
}
