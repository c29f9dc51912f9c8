//! Released items that have a successor. No product code calls them.

use std::sync::Arc;

use agent_core::Context;
use kube_edge::Installed;
use ovsdb::ClientConfig;
use plan_egress::Site;
use tokio::sync::watch;

use crate::{EgressIps, Inputs, run};

/// Starts the component with these [`Inputs`].
#[deprecated(note = "use `run`")]
pub fn start(
    context: Context,
    south: ClientConfig,
    site: watch::Receiver<Option<Arc<Site>>>,
    definitions: Option<&Installed>,
) -> (EgressIps, impl Future<Output = ()> + Send + use<>) {
    run(
        context,
        Inputs {
            definitions,
            ..Inputs::new(south, site)
        },
    )
}
