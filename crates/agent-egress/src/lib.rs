//! The node-agent's component for EgressIP, EgressService and EgressQoS: one loop steers the node's pods, one hosts its addresses,
//! and one deletes the connections of pods that no longer use them.
//!
//! Without such objects, they remove what is left, close their database sessions and watch nothing else.
//! Not here: decisions (`plan-egress`).

mod admission;
mod announce;
mod claiming;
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
pub use removal::remove;

/// Returns the handle for admitting pods, and the task, which never ends. Without `definitions`, only EgressQoS is on.
pub fn start(
    context: Context,
    south: ClientConfig,
    site: watch::Receiver<Option<Arc<Site>>>,
    definitions: Option<&Installed>,
) -> (EgressIps, impl Future<Output = ()> + Send + use<>) {
    let inputs = inputs::Inputs::watch(&context.kube, site, definitions);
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
