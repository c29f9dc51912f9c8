//! Flows between the uplink and the bypass router. Without them, the gateway router receives pod-to-pod traffic.

use model::bypass::patch_port;
use model::ovs::Flow;

use super::{BridgeInput, output, words};
use crate::snapshot::{NodeView, Snapshot};

pub(crate) fn patch(snapshot: &Snapshot) -> Option<u32> {
    let ports = &snapshot.machine.ports.as_ref()?.ports;
    let (_, view) = snapshot.here().find(|(_, view)| view.has_bypass())?;
    let name = patch_port(&view.node.gateway.bridge);
    ports.iter().find(|port| port.name == name)?.ofport
}

pub(super) fn flows(input: &BridgeInput, patch: u32) -> Vec<Flow> {
    let BridgeInput { uplink, mac, .. } = input;
    // The cluster router's policy has already checked the source address.
    let outbound = format!("in_port={patch},dl_src={mac}");
    let mut flows = inbound(input, Some(patch));
    flows.push(Flow::new(0, 104, outbound, output(*uplink)));
    flows
}

/// An incomplete table only adds flows, so it must redirect those of a removed bypass router.
pub(super) fn overwritten(snapshot: &Snapshot, input: &BridgeInput) -> Vec<Flow> {
    let has_services = snapshot
        .node
        .as_ref()
        .is_some_and(NodeView::has_load_balancers);
    if has_services && !input.exit().is_host() {
        inbound(input, None)
    } else {
        Vec::new()
    }
}

fn inbound(input: &BridgeInput, bypass: Option<u32>) -> Vec<Flow> {
    let BridgeInput { uplink, mac, .. } = input;
    let mut flows = Vec::new();
    for network in input.networks.iter().filter(|n| n.network_id == 0) {
        for own in &network.pod_subnets {
            let (ip, source, destination) = words(own.family());
            let pods = network
                .advertised
                .iter()
                .filter(|all| all.family() == own.family());
            flows.extend(pods.map(|all| {
                let inbound = format!(
                    "{ip},in_port={uplink},dl_dst={mac},{source}={all},{destination}={own}"
                );
                Flow::new(0, 301, inbound, output(bypass.unwrap_or(network.patch)))
            }));
        }
    }
    flows
}
