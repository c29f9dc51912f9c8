//! Publishes the EgressIP component's input, with the addresses at which this node reaches the API server.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use agent_core::resync::Resync;
use plan_egress::Site;
use tokio::sync::watch;

use crate::PlannedReceiver;
use crate::service_state::{RESOLVE, update_api_frontends};

/// The last known site stays in place while a plan has none.
pub(super) async fn publish(
    mut planned: PlannedReceiver,
    kubeconfig: Option<PathBuf>,
    sender: watch::Sender<Option<Arc<Site>>>,
) {
    let (mut resolve, mut frontends) = (Resync::every(RESOLVE), BTreeSet::new());
    update_api_frontends(kubeconfig.as_deref(), &mut frontends).await;
    loop {
        let site = planned
            .borrow_and_update()
            .as_ref()
            .and_then(|plan| plan.egress.as_deref().cloned());
        let site =
            site.map(|site| Arc::new(site.with_api_servers(frontends.iter().map(SocketAddr::ip))));
        if site.is_some() && site != *sender.borrow() {
            sender.send_replace(site);
        }
        tokio::select! {
            Ok(()) = planned.changed() => {}
            () = resolve.due() => update_api_frontends(kubeconfig.as_deref(), &mut frontends).await,
        }
    }
}
