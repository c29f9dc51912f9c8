//! Released items that have a successor. No product code calls them.

use std::sync::Arc;

use agent_core::Context;
use ovsdb::ClientConfig;
use tokio::sync::watch;

use crate::{Inputs, Policies, Unbuilt, run};

/// Starts the component with the default [`Inputs`].
///
/// # Errors
/// If the metrics are already registered.
#[deprecated(note = "use `run`")]
pub fn start(
    context: &Context,
) -> Result<(Policies, impl Future<Output = ()> + Send + use<>), prometheus::Error> {
    run(context, Inputs::default())
}

/// Also sets [`Inputs::south`].
///
/// # Errors
/// If the metrics are already registered.
#[deprecated(note = "use `run`")]
pub fn start_with_southbound(
    context: &Context,
    south: Option<ClientConfig>,
) -> Result<(Policies, impl Future<Output = ()> + Send + use<>), prometheus::Error> {
    run(
        context,
        Inputs {
            south,
            ..Inputs::default()
        },
    )
}

/// Also sets [`Inputs::unbuilt`].
///
/// # Errors
/// If the metrics are already registered.
#[deprecated(note = "use `run`")]
pub fn start_with_unbuilt(
    context: &Context,
    south: Option<ClientConfig>,
    unbuilt: watch::Receiver<Option<Arc<Unbuilt>>>,
) -> Result<(Policies, impl Future<Output = ()> + Send + use<>), prometheus::Error> {
    let mut inputs = Inputs::default();
    (inputs.south, inputs.unbuilt) = (south, unbuilt);
    run(context, inputs)
}

pub(crate) mod pod {
    use std::sync::Arc;

    use k8s_openapi::api::core::v1::Pod;

    use crate::decode::pod::decode;

    /// Decodes a complete Pod. `None` if it uses the host's network, has completed or exceeds a size limit.
    #[must_use]
    #[deprecated(note = "use `for_planner`")]
    pub fn from_object(pod: &Pod) -> Option<Arc<plan_policy::Pod>> {
        let pod = serde_json::from_slice(&serde_json::to_vec(pod).ok()?).ok()?;
        decode(&pod, None).ok()?
    }
}
