//! Recognizes the pods that their node-agent reports as outside the pod network.

use std::net::IpAddr;

use api::reports::host::{ADDRESSES, Check, MACS, MIGRATION, PODS};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use model::{Cause, NetworkName};

use crate::snapshot::Snapshot;

/// The cause and its evidence. A report names only its first pods, so the pod's own fields also count.
pub(super) fn fault(
    snapshot: &Snapshot,
    pod: &Pod,
    network: &NetworkName,
    addresses: &[IpAddr],
) -> Option<(Cause, String)> {
    let node = pod.spec.as_ref()?.node_name.as_deref()?;
    let report = snapshot
        .node_routes
        .iter()
        .find(|report| report.name_any() == node)?
        .status
        .as_ref()?;
    let failed = |(kind, _): Check| {
        report
            .conditions
            .iter()
            .find(|condition| condition.type_ == kind)
    };
    let name = format!("{}/{}", pod.namespace()?, pod.name_any());
    let is_named = |message: &str| message.contains(&format!(" {name} ("));
    let is_annotated = pod.annotations().contains_key("k8s.ovn.org/pod-networks");
    if failed(PODS).is_some_and(|condition| is_named(&condition.message) || !is_annotated) {
        let cause = failed(MIGRATION).map_or(PODS.1, |_| MIGRATION.1);
        return Some((
            cause,
            format!(
                "noverlay has not attached pod {name} on {node}, so it neither routes its traffic nor enforces its policies"
            ),
        ));
    }
    if failed(MACS).is_some_and(|condition| is_named(&condition.message)) {
        return Some((
            MACS.1,
            format!(
                "another plugin has changed the MAC address of pod {name}, so its packets are dropped"
            ),
        ));
    }
    failed(ADDRESSES)?;
    let object = api::decode_node(
        snapshot
            .nodes
            .iter()
            .find(|object| object.name_any() == node)?,
    );
    let subnets = object.subnets.known()?.get(network)?;
    let stale = addresses
        .iter()
        .find(|ip| !subnets.iter().any(|subnet| subnet.contains_ip(**ip)))?;
    Some((
        ADDRESSES.1,
        format!("pod {name} has {stale}, which is outside the subnets of {node}"),
    ))
}
