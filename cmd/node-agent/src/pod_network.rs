//! Starts the components that `[pod-network]` enables, and publishes the node's networks to them.

mod egress_site;
mod host_ports;
mod host_tables;
mod mesh;
mod services;

use std::collections::BTreeMap;
use std::sync::Arc;

use agent_core::Context;
use agent_policy::fabric::Guarded;
use daemon::Daemon;
use model::NetworkName;
use model::network::Topology;
use plan_node::{NetworkView, Snapshot};
use pod_network::{Networks, NodeNetwork};
use tokio::sync::watch;

use crate::sources::Sources;
use crate::{PlannedReceiver, databases};

/// What new pods wait for: the fabric guard, and encryption.
type Gates = (
    Option<Guarded>,
    Option<watch::Receiver<agent_pods::Clearance>>,
);

/// Starts the enabled components.
pub(crate) fn start(
    daemon: &mut Daemon,
    kube: &kube::Client,
    sources: &Sources,
    planned: &PlannedReceiver,
    watches: &crate::networks::Networks,
    gates: Gates,
) -> anyhow::Result<()> {
    let enabled = &sources.settings.pod_network;
    if !sources.is_beside() {
        remove_disabled(sources)?;
    }
    let devices = crate::connection_cache::start(daemon, &sources.settings)?;
    if !enabled.is_enabled() {
        return Ok(());
    }
    let (sender, networks) = watch::channel(None);
    daemon.spawn_source(
        "pod networks",
        publish(planned.clone(), sender, |plan| plan.networks.clone()),
    );
    let context = Context {
        node: sources.node.clone(),
        kube: kube.clone(),
        networks,
        north: databases::north(&sources.settings, &sources.node)?,
        switch: databases::switch(&sources.settings)?,
        registry: daemon.registry.clone(),
        readiness: daemon.readiness.clone(),
        transactions: sources.metrics.transactions.clone(),
    };
    let probe_sources = sources.settings.hosts.probe_sources();
    if !probe_sources.is_empty() {
        daemon.spawn_source("mesh probes", mesh::run(&context, probe_sources));
    }
    let policies = if enabled.network_policy {
        Some(start_policies(daemon, &context, sources, planned)?)
    } else {
        None
    };
    let egress = if enabled.cni {
        let (sender, site) = watch::channel(None);
        let sites =
            egress_site::publish(planned.clone(), sources.settings.kubeconfig.clone(), sender);
        daemon.spawn_source("egress networks", sites);
        Some(start_pods(
            daemon,
            &context,
            &sources.settings,
            (policies.clone(), gates),
            devices,
            (site, &watches.installed),
        )?)
    } else {
        None
    };
    if enabled.services {
        services::start(daemon, &context, sources, planned, policies, egress)?;
    }
    Ok(())
}

fn start_policies(
    daemon: &mut Daemon,
    context: &Context,
    sources: &Sources,
    planned: &PlannedReceiver,
) -> anyhow::Result<agent_policy::Policies> {
    let mut inputs = agent_policy::Inputs::default();
    inputs.south = Some(databases::south(&sources.settings)?);
    let (sender, unbuilt) = watch::channel(None);
    inputs.unbuilt = unbuilt;
    inputs.mesh_sources = sources.settings.hosts.probe_sources();
    let subnets = publish(planned.clone(), sender, |plan| plan.unbuilt_subnets.clone());
    daemon.spawn_source("unbuilt networks", subnets);
    let (policies, task) = agent_policy::run(context, inputs)?;
    policies.set_log_rate(sources.settings.acl_log_rate);
    let resolvers = sources.settings.resolvers.clone();
    policies.set_resolvers(resolvers.services, resolvers.addresses);
    daemon.spawn_source("network policies", task);
    let reuse = publish(planned.clone(), policies.address_reuse(), |plan| {
        Some(plan.has_address_reuse)
    });
    daemon.spawn_source("address reuse", reuse);
    if let Some(directory) = crate::appctl::run_directory(&sources.settings.ovn_north.address) {
        let bridges = host::BridgeControl::new(sources.settings.ovs_rundir.clone());
        daemon.spawn_source(
            "policy logs",
            crate::policy_logs::Counter::new(context, directory, bridges)?.run(),
        );
    }
    Ok(policies)
}

fn start_pods(
    daemon: &mut Daemon,
    context: &Context,
    settings: &settings::Settings,
    (policies, gates): (Option<agent_policy::Policies>, Gates),
    devices: Option<watch::Sender<Option<agent_pods::Devices>>>,
    (site, definitions): (
        watch::Receiver<Option<Arc<plan_egress::Site>>>,
        &kube_edge::Installed,
    ),
) -> anyhow::Result<agent_egress::EgressIps> {
    let mut inputs = agent_egress::Inputs::new(databases::south(settings)?, site);
    inputs.definitions = settings.features.egress_ip.then_some(definitions);
    let (egress, task) = agent_egress::run(context.clone(), inputs);
    daemon.spawn_source("egress addresses", task);
    let options = agent_pods::Options {
        socket: settings.pod_network.cni_socket.clone(),
        ovs_rundir: settings.ovs_rundir.clone(),
        policies,
    };
    let mut inputs = agent_pods::Inputs::new(options);
    (inputs.guarded, inputs.clearance) = gates;
    (inputs.egress, inputs.devices) = (Some(egress.clone()), devices);
    daemon.spawn_source("pods", agent_pods::run(context, inputs)?);
    daemon.spawn_source(
        "host ports",
        host_ports::run(context, settings.pod_network.services),
    );
    Ok(egress)
}

/// Removes the rows and rules of the components that are off.
fn remove_disabled(sources: &Sources) -> anyhow::Result<()> {
    let enabled = &sources.settings.pod_network;
    let north = || databases::north(&sources.settings, &sources.node);
    let transactions = &sources.metrics.transactions;
    if !enabled.network_policy {
        tokio::spawn(agent_policy::remove_rows(north()?, transactions.clone()));
    }
    if !enabled.cni {
        let switch = databases::switch(&sources.settings)?;
        tokio::spawn(agent_egress::remove(north()?, switch, transactions.clone()));
    }
    let has_mesh = !sources.settings.hosts.probe_sources().is_empty();
    tokio::spawn(host_tables::remove(enabled.cni, enabled.services, has_mesh));
    if !enabled.services {
        tokio::spawn(agent_services::remove(north()?, transactions.clone()));
    }
    Ok(())
}

/// Forwards a part of each plan. The last known value stays in place while a plan has none.
pub(crate) async fn publish<T: PartialEq>(
    mut planned: PlannedReceiver,
    sender: watch::Sender<Option<T>>,
    part: fn(&crate::planned::Planned) -> Option<T>,
) {
    while planned.changed().await.is_ok() {
        let next = planned.borrow().as_deref().and_then(part);
        if next.is_some() && next != *sender.borrow() {
            sender.send_replace(next);
        }
    }
}

/// The networks of a snapshot, or `None` until the node is known. `primary` maps namespaces to user-defined networks.
pub(crate) fn networks(
    snapshot: &Snapshot,
    primary: BTreeMap<String, NetworkName>,
) -> Option<Networks> {
    let node = snapshot.node.as_ref().filter(|_| !snapshot.unlisted)?;
    let built = snapshot.here();
    Some(Networks {
        node: node.name.clone(),
        chassis: node.gateway.chassis.clone(),
        gateway_mode: node.mode,
        bridge_addresses: node.gateway.addresses.clone(),
        host_addresses: node.host_addresses.iter().copied().collect(),
        masquerade_subnets: node.masquerade_subnets.clone(),
        service_cidrs: node.service_cidrs.clone(),
        built: built
            .map(|(name, view)| (name.clone(), node_network(view)))
            .collect(),
        primary,
    })
}

/// The subnets of the networks that [`networks`] leaves out, or `None` until all networks have been read.
pub(crate) fn unbuilt_subnets(snapshot: &Snapshot) -> Option<agent_policy::Unbuilt> {
    let declared = snapshot.unknown().filter_map(|(name, share)| {
        let (network, machine) = (share.network.as_ref()?, &snapshot.machine);
        // Some problems end the planning before the node's subnets are read.
        let own = if !share.host_subnets.is_empty() {
            share.host_subnets.clone()
        } else if network.topology == Topology::Layer2 {
            network.prefixes().collect()
        } else {
            let claims = machine.claims.get(name).into_iter();
            let claims = claims.flat_map(|claims| claims.owners.pairs());
            let own = claims.filter(|(_, node)| **node == machine.name);
            own.map(|(subnet, _)| *subnet).collect()
        };
        let subnets = agent_policy::Subnets::of(network, own);
        Some((name.clone(), subnets))
    });
    (!snapshot.awaits_lists()).then(|| declared.collect())
}

fn node_network(view: NetworkView<'_>) -> NodeNetwork {
    NodeNetwork {
        network: view.share.network.clone(),
        switch: view.switch(),
        gateway_router: view.gateway_router(),
        management_port: view.name().management_lsp(&view.node.name),
        subnets: view.share.host_subnets.clone(),
        gateways: view.subnet_gateways(),
        management: view.management(),
        join: view.gateway_join(),
        mtu: view.share.mtu,
    }
}
