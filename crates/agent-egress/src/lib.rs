//! The node-agent's component for EgressIP, EgressService and EgressQoS: one loop steers the node's pods, one hosts its addresses,
//! and one deletes the connections of pods that no longer use them.
//!
//! Without such objects, they remove what is left, close their database sessions and watch nothing else.
//! Not here: decisions (`plan-egress`).

mod admission;
mod announce;
mod claiming;
mod compat;
mod devices;
mod error;
mod hosting;
mod inputs;
mod north;
mod optional;
mod pods;
mod removal;
mod senders;
mod steering;
mod survey;
mod sweeping;
mod switch;

use std::sync::Arc;

use agent_core::Context;
use agent_core::readiness::Check;
use kube_edge::Installed;
use ovsdb::ClientConfig;
use plan_egress::Site;
use tokio::sync::watch;

pub use admission::{AdmitError, EgressIps};
pub use compat::*;
pub use removal::remove;

/// What the component starts with.
#[non_exhaustive]
pub struct Inputs<'a> {
    /// The Southbound database.
    pub south: ClientConfig,
    /// The node's networks.
    pub site: watch::Receiver<Option<Arc<Site>>>,
    /// The installed CRDs. Without them, only EgressQoS is on.
    pub definitions: Option<&'a Installed>,
}

impl Inputs<'_> {
    /// Only EgressQoS is on.
    #[must_use]
    pub const fn new(south: ClientConfig, site: watch::Receiver<Option<Arc<Site>>>) -> Self {
        Self {
            south,
            site,
            definitions: None,
        }
    }
}

/// Returns the handle for admitting pods, and the task, which never ends.
pub fn run(
    context: Context,
    inputs: Inputs<'_>,
) -> (EgressIps, impl Future<Output = ()> + Send + use<>) {
    let south = inputs.south;
    let inputs = inputs::Inputs::watch(&context.kube, inputs.site, inputs.definitions);
    let (progress, receiver) = watch::channel(admission::Progress::default());
    let handle = EgressIps {
        inputs: inputs.clone(),
        progress: receiver,
    };
    let [steers, hosts] =
        ["egress-ip", "egress-node"].map(|name| Check::new(name, &context.readiness));
    let task = async move {
        tokio::join!(
            steering::run(&context, south, inputs.clone(), progress, steers),
            sweeping::run(&context, inputs.clone()),
            hosting::run(&context, inputs, hosts)
        );
    };
    (handle, task)
}
