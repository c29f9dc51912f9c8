//! Starts the Services component, and tells it about the other nodes and the namespaces that have policies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use agent_core::Context;
use agent_egress::EgressIps;
use agent_policy::Policies;
use agent_services::Underlay;
use daemon::Daemon;
use model::gateway::GatewayMode;
use tokio::sync::watch;

use crate::PlannedReceiver;
use crate::host_rules::publish_open_forwarding;
use crate::sources::Sources;

/// How often the caches are read. No callback reports that a CRD has turned out to be absent.
const POLL: Duration = Duration::from_secs(1);

pub(super) fn start(
    daemon: &mut Daemon,
    context: &Context,
    sources: &Sources,
    planned: &PlannedReceiver,
    policies: Option<Policies>,
    egress: Option<EgressIps>,
) -> anyhow::Result<()> {
    let options = agent_services::Options {
        ovs_rundir: sources.settings.ovs_rundir.clone(),
        bridge: sources.settings.gateway.interface.clone(),
    };
    let node = crate::service_state::start(daemon, sources, planned.clone());
    let restricted = move || {
        if egress.as_ref().is_some_and(EgressIps::may_exist) {
            return None;
        }
        policies
            .as_ref()
            .map_or_else(|| Some(BTreeSet::new()), Policies::namespaces)
    };
    let (sender, underlay) = watch::channel(None);
    let is_migrating = sources.settings.hosts.migrate;
    let is_local = sources.settings.gateway.mode == GatewayMode::Local;
    let (rules, is_open) = watch::channel((!is_local).then_some(false));
    if is_local {
        daemon.spawn_source("forward rules", publish_open_forwarding(rules));
    }
    daemon.spawn_source(
        "underlay",
        publish(planned.clone(), sender, restricted, is_migrating, is_open),
    );
    let mut inputs = agent_services::Inputs::new(options);
    (inputs.node, inputs.underlay) = (node, underlay);
    let (load_balancers, host) = agent_services::run(context, inputs)?;
    daemon.spawn_source("load balancers", load_balancers);
    daemon.spawn_source("node ports", host);
    daemon.spawn_source(
        "published host ports",
        agent_services::publish_host_ports(context.clone()),
    );
    Ok(())
}

/// The last known nodes stay in place while a plan has none.
async fn publish(
    mut planned: PlannedReceiver,
    sender: watch::Sender<Option<Arc<Underlay>>>,
    restricted: impl Fn() -> Option<BTreeSet<String>>,
    is_migrating: bool,
    mut is_open: watch::Receiver<Option<bool>>,
) {
    drop(is_open.wait_for(Option::is_some).await);
    while !matches!(
        tokio::time::timeout(POLL, planned.changed()).await,
        Ok(Err(_))
    ) {
        let next = planned
            .borrow()
            .as_deref()
            .and_then(|plan| plan.underlay.clone());
        let mut next = next.or_else(|| sender.borrow().clone());
        if let Some(underlay) = &mut next {
            let underlay = Arc::make_mut(underlay);
            (underlay.restricted, underlay.is_migrating) = (restricted(), is_migrating);
            underlay.host_chooses = *is_open.borrow() == Some(true);
        }
        if next != *sender.borrow() {
            sender.send_replace(next);
        }
    }
}
