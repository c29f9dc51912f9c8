//! The fabric guard in `why --port`.
//! In: a snapshot, and a pod's destination after load balancing. Out: a check, if the guard drops the connection.

use agent_policy::decode;
use kube::ResourceExt;
use plan_policy::Connection;
use plan_policy::fabric::{EXEMPT_LABEL, Fabric};

use super::flow::Check;
use super::{admin_policies, doubts};
use crate::snapshot::Snapshot;

/// `None` in adopt mode while no node routes pods.
pub(super) fn load(snapshot: &Snapshot) -> Option<Fabric> {
    let mut decoded = snapshot.nodes.iter().map(api::decode_node);
    if !doubts::is_build_mode(snapshot) && decoded.all(|node| node.underlay_ready.is_empty()) {
        return None;
    }
    let mut nodes = Vec::from_iter(snapshot.nodes.iter().map(decode::node_addresses));
    nodes.push(admin_policies::local_addresses(snapshot));
    let objects = snapshot
        .frr_configurations
        .iter()
        .flat_map(serde_json::to_value);
    let mut peers = Vec::from_iter(objects.flat_map(|object| decode::peers::decode(&object)));
    for state in &snapshot.frr_states {
        peers.extend(decode::peers::from_annotations(state.annotations()));
    }
    Some(Fabric::new(&Vec::from_iter(&nodes), &peers))
}

pub(super) fn check(
    snapshot: &Snapshot,
    fabric: &Fabric,
    connection: &Connection<'_>,
    name: &'static str,
) -> Option<Check> {
    let Connection {
        pod,
        network,
        peer,
        protocol,
        port,
        ..
    } = *connection;
    let namespace = &pod.namespace;
    let is_exempt = snapshot.namespaces.iter().any(|object| {
        object.name_any() == *namespace
            && object
                .labels()
                .get(EXEMPT_LABEL)
                .is_some_and(|value| value == "true")
    });
    (!is_exempt && fabric.drops(network, peer, protocol, port)).then(|| {
        let evidence = format!("{} is a node or a BGP peer, and pods cannot reach their BGP, BFD or tunnel ports", peer.network());
        let fix = format!("If the pod is a trusted BGP speaker, run: kubectl label namespace {namespace} {EXEMPT_LABEL}=true");
        Check::denied(name, "FabricPortDenied", evidence, fix)
    })
}
