//! The node-agent's component for NetworkPolicies, administrator policies and EgressFirewalls.
//!
//! In: policies of all kinds, Pods, Namespaces, Nodes and the pods' switch ports. Out: port groups, ACLs and address sets; events.
//! Invariant: nothing is written before the policies, namespaces and local pods are listed, and each pass is one transaction.
//! Not here: what the rows contain (`plan-policy`).

mod admission;
mod compat;
mod controller;
pub mod decode;
mod dns;
pub mod fabric;
mod inputs;
mod north;
mod removal;
mod report;
mod subnets;

use std::sync::Arc;

use agent_core::Context;
use agent_core::readiness::Check;
use ovsdb::ClientConfig;
use tokio::sync::watch;

pub use admission::{AdmitError, Policies};
pub use compat::*;
pub use dns::LocalResolvers;
pub use north::meter::{LOG_METER, SHARED_LOG_METER};
pub use plan_policy::logging::METER_PREFIX;
pub use removal::remove_rows;
pub use subnets::{Subnets, Unbuilt};

/// The reason of a Node's event about policy log records that the rate limit dropped.
pub const RECORDS_DROPPED: &str = "PolicyLogRecordsDropped";

/// What the component starts with.
#[non_exhaustive]
pub struct Inputs {
    /// If set, admissions also verify ovn-northd's acknowledgment in the Southbound database.
    pub south: Option<ClientConfig>,
    /// The subnets of the networks that [`Context::networks`] lacks. Their pods keep running across a restart of the agent.
    /// Nothing is written while it holds `None`.
    pub unbuilt: watch::Receiver<Option<Arc<Unbuilt>>>,
    /// See [`plan_policy::Planner::with_mesh_sources`].
    pub mesh_sources: Vec<std::net::IpAddr>,
}

impl Default for Inputs {
    fn default() -> Self {
        Self {
            south: None,
            mesh_sources: Vec::new(),
            unbuilt: watch::channel(Some(Arc::default())).1,
        }
    }
}

/// Starts the watches. Returns the handle for admitting pods, and the loop, which the caller must run and which never ends.
///
/// # Errors
/// If the metrics are already registered.
pub fn run(
    context: &Context,
    inputs: Inputs,
) -> Result<(Policies, impl Future<Output = ()> + Send + use<>), prometheus::Error> {
    let (requests, receiver) = tokio::sync::mpsc::unbounded_channel();
    let subnets = subnets::Known::new(inputs.unbuilt);
    let controller = controller::Controller::new(
        context,
        inputs.south,
        inputs.mesh_sources,
        subnets,
        receiver,
    )?;
    let existing = controller.inputs.admin.existing.clone();
    let check = Check::new("network-policy", &context.readiness);
    let address_reuse = controller.inputs.address_reuse.clone();
    let dns = dns::run(
        context.clone(),
        controller.client.clone(),
        Arc::clone(&controller.dns),
    );
    Ok((
        Policies {
            requests,
            existing,
            address_reuse,
            dns: Arc::clone(&controller.dns),
            log_rate: Arc::clone(&controller.log_rate),
        },
        async move {
            // In a task of its own, DNS answers do not wait for a long plan.
            let mut tasks = tokio::task::JoinSet::new();
            tasks.spawn(dns);
            tokio::select! {
                () = controller.run(check) => {}
                _ = tasks.join_all() => {}
            }
        },
    ))
}
