//! Starts the fabric guard, and tells it the nodes' addresses after each plan.
//!
//! In adopt mode, the guard exists while any node routes pods, because a drained node's peers still trust its address.
//! It also stays while OVN-Kubernetes rebuilds its database, when no node may route for a while.

use std::sync::Arc;

use agent_policy::fabric::{Guarded, Wanted};
use daemon::Daemon;
use kube_edge::Cache;
use model::ObjectKey;
use tokio::sync::watch;

use crate::planned::{NodeEntry, Planned};
use crate::sources::Sources;
use crate::world::World;
use crate::{PlannedReceiver, databases};

/// The reasons of a network that waits for OVN-Kubernetes' rows, and was neither rolled back nor refused.
const REBUILDING: [&str; 5] = [
    plan_node::NOT_LOOKED_AT,
    "NotThere",
    "NoVrfDevice",
    "NoRoutesOverTunnels",
    "NotSteered",
];

/// Returns what new pods wait for in build mode.
pub(crate) fn start(
    daemon: &mut Daemon,
    kube: &kube::Client,
    sources: &Sources,
    planned: &PlannedReceiver,
    world: &World,
    leave: bool,
) -> anyhow::Result<Option<Guarded>> {
    let context = agent_core::Context {
        node: sources.node.clone(),
        kube: kube.clone(),
        networks: watch::channel(None).1,
        north: databases::north(&sources.settings, &sources.node)?,
        switch: databases::switch(&sources.settings)?,
        registry: daemon.registry.clone(),
        readiness: daemon.readiness.clone(),
        transactions: sources.metrics.transactions.clone(),
    };
    let is_required = !sources.is_beside();
    let initial = if leave {
        Wanted::Off
    } else if is_required {
        Wanted::Pending
    } else {
        Wanted::Unknown
    };
    let (sender, receiver) = watch::channel(initial);
    let (installed, namespace) = (
        world.networks.installed.clone(),
        &sources.settings.managed.frr_namespace,
    );
    let (guarded, guard) =
        agent_policy::fabric::start(context, installed, namespace, is_required, receiver);
    let (sources, nodes, mut planned) = (sources.clone(), world.nodes.clone(), planned.clone());
    let publish = async move {
        while !leave && planned.changed().await.is_ok() {
            let plan = planned.borrow().clone();
            let was_on = matches!(*sender.borrow(), Wanted::On(_));
            let next = plan.map_or(Wanted::Unknown, |plan| {
                wanted(&sources, &nodes, &plan, was_on)
            });
            if next != Wanted::Unknown && next != *sender.borrow() {
                sender.send_replace(next);
            }
        }
    };
    daemon.spawn_source("fabric guard", async move {
        tokio::join!(guard, publish);
    });
    Ok(is_required.then_some(guarded))
}

fn wanted(sources: &Sources, nodes: &Cache<NodeEntry>, planned: &Planned, was_on: bool) -> Wanted {
    let Some(own) = nodes.get(&ObjectKey::new("", sources.node.as_str())) else {
        return Wanted::Unknown;
    };
    if sources.is_beside() {
        let has_rows = planned.plan.north.values().any(|rows| !rows.is_empty());
        let is_routed = nodes.with(|all| {
            all.values()
                .any(|entry| !entry.value.node.underlay_ready.is_empty())
        });
        let is_resuming = was_on
            && planned
                .unbuilt
                .values()
                .any(|why| REBUILDING.contains(&why.reason));
        let is_needed = has_rows || is_routed || is_resuming;
        if own.value.uninstall || !is_needed && planned.plan.is_complete() {
            return Wanted::Off;
        } else if !is_needed {
            return Wanted::Unknown;
        }
    }
    let masquerade = [
        &*sources.settings.gateway.masquerade_subnets,
        &own.value.node.discovered.masquerade_subnets,
    ]
    .concat();
    let local = Arc::new(agent_policy::decode::local_addresses(
        &masquerade,
        [].into(),
    ));
    Wanted::On(nodes.with(|all| {
        all.values()
            .map(|entry| Arc::clone(&entry.value.addresses))
            .chain([local])
            .collect()
    }))
}
