//! Compares the pods that the kubelet runs with the ports that this node has created.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ::api::reports::host::{ADDRESSES, MACS, PODS, abridged};
use agent_core::faults::report;
use agent_core::{Context, attached};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube_edge::Cache;
use model::{ObjectKey, Prefix};

use crate::macs;
use crate::node::Node;
use crate::port::Port;

/// A pod's status lags behind its sandbox, so a difference must last from one pass to the next.
const PERIOD: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    NotAttached,
    OutsideSubnet,
    MacChanged,
}

type Differences = BTreeSet<(Fault, String)>;

pub(crate) fn run(node: Arc<Node>, context: &Context) -> impl Future<Output = ()> + use<> {
    let local = format!("spec.nodeName={}", context.node);
    let pods = kube_edge::watch(
        Api::all(context.kube.clone()),
        Some(&local),
        addresses,
        |_| {},
    );
    async move {
        let mut previous: Option<Differences> = None;
        let mut checked = macs::Checked::default();
        loop {
            let mut current = differences(&node, &pods);
            if let Some(current) = &mut current {
                let changed = checked.changed(&started(&node, &pods)).await;
                current.extend(changed.into_iter().map(|pod| (Fault::MacChanged, pod)));
            }
            if let (Some(previous), Some(current)) = (&previous, &current) {
                publish(&node, &(previous & current));
            }
            previous = current;
            tokio::time::sleep(PERIOD).await;
        }
    }
}

/// A pod loses its port before its address if it terminates, or if its sandbox ends, as in a reboot.
fn addresses(pod: &Pod) -> Vec<IpAddr> {
    let mut conditions = pod
        .status
        .iter()
        .flat_map(|status| status.conditions.iter().flatten());
    let lacks_sandbox =
        conditions.any(|c| c.type_ == "PodReadyToStartContainers" && c.status == "False");
    if lacks_sandbox || pod.metadata.deletion_timestamp.is_some() {
        return Vec::new();
    }
    attached::reported_addresses(pod)
}

/// `None` while an input is missing.
fn differences(node: &Node, pods: &Cache<Vec<IpAddr>>) -> Option<Differences> {
    let (networks, switch) = (node.networks().ok()?, node.switch.now().ok()?);
    let ports = Vec::from_iter(switch.ports.values().map(|row| &row.port));
    let mut found = Differences::new();
    for port in &ports {
        let network = networks.built.get(&port.network);
        found.extend(network.and_then(|network| outside(port, &network.subnets)));
    }
    pods.with(|all| {
        found.extend(
            all.iter()
                .filter_map(|(key, pod)| unattached(key, &pod.value, &ports)),
        );
    });
    pods.ready().then_some(found)
}

/// The ports of the pods that have an address.
fn started(node: &Node, pods: &Cache<Vec<IpAddr>>) -> Vec<Port> {
    let Ok(switch) = node.switch.now() else {
        return Vec::new();
    };
    let ports = switch.ports.values().map(|row| &row.port);
    pods.with(|all| {
        ports
            .filter(|port| {
                all.get(&port.pod.key)
                    .is_some_and(|pod| !pod.value.is_empty())
            })
            .cloned()
            .collect()
    })
}

fn unattached(pod: &ObjectKey, addresses: &[IpAddr], ports: &[&Port]) -> Option<(Fault, String)> {
    let own = || {
        ports
            .iter()
            .filter(|port| port.pod.key == *pod)
            .flat_map(|port| port.ips())
    };
    let foreign = addresses.iter().find(|ip| own().all(|own| own != **ip))?;
    Some((Fault::NotAttached, format!("{pod} ({foreign})")))
}

fn outside(port: &Port, subnets: &[Prefix]) -> Option<(Fault, String)> {
    let stale = port
        .ips()
        .find(|ip| !subnets.iter().any(|subnet| subnet.contains_ip(*ip)))?;
    Some((Fault::OutsideSubnet, format!("{} ({stale})", port.pod.key)))
}

fn publish(node: &Node, lasting: &Differences) {
    for (fault, check, text) in [
        (
            Fault::NotAttached,
            PODS,
            "noverlay has not attached these pods, so it neither routes their traffic nor enforces their policies",
        ),
        (
            Fault::OutsideSubnet,
            ADDRESSES,
            "these pods have addresses outside the node's subnets",
        ),
        (
            Fault::MacChanged,
            MACS,
            "another plugin has changed the MAC address of these pods, so their packets are dropped",
        ),
    ] {
        let pods = lasting.iter().filter(|(of, _)| *of == fault);
        let pods = Vec::from_iter(pods.map(|(_, pod)| pod.clone()));
        let message = (!pods.is_empty()).then(|| format!("{text}: {}", abridged(&pods)));
        report(&node.faults, check, message);
    }
}
