//! What EVPN networks need from the routers.

use std::collections::BTreeSet;

use frr::{NeighborConfig, NodeConfig, RouterConfig};
use model::address::ClusterSubnet;
use model::evpn::OVERHEAD;
use plan_cluster::Cluster;

use crate::status::escape;

/// Whether the node offers the EVPN family to this neighbor.
pub(super) fn is_active(
    config: &NodeConfig,
    router: &RouterConfig,
    neighbor: &NeighborConfig,
) -> bool {
    let line = format!("neighbor {} activate", neighbor.peer.as_str());
    let blocks = config
        .raw
        .iter()
        .flat_map(|raw| raw.config.split("address-family"));
    matches!(router.vrf.as_str(), "" | "default")
        && blocks
            .filter(|block| block.starts_with(" l2vpn evpn"))
            .any(|block| block.contains(&line))
}

/// One filter entry covers the VTEP addresses of all present and future nodes.
pub(super) fn vtep_ranges(world: &Cluster) -> impl Iterator<Item = ClusterSubnet> {
    world
        .evpn_networks()
        .into_values()
        .flat_map(|evpn| evpn.cidrs)
        .map(|cidr| ClusterSubnet { cidr, host_len: 32 })
}

/// The settings of the VTEPs outside the cluster, with `start` before each line.
/// `nodes` has the AS numbers of their BGP instances.
pub(super) fn describe(world: &Cluster, nodes: &[u32], start: &str) -> String {
    // FRR derives a route target from the lower 16 bits of the AS number.
    let numbers = BTreeSet::from_iter(nodes.iter().map(|asn| asn & 0xffff));
    let mut out = String::new();
    for (name, evpn) in world.evpn_networks() {
        let mut lines = vec![format!("EVPN network {name}, for its other VTEPs")];
        for (kind, vrf) in [("IP-VRF", &evpn.ip_vrf), ("MAC-VRF", &evpn.mac_vrf)] {
            let Some(vrf) = vrf else { continue };
            let target = vrf.import();
            lines.push(format!("  {kind:18}VNI {}, route target {target}", vrf.vni));
            if target.starts_with('*') && !numbers.is_empty() {
                let exported = Vec::from_iter(
                    numbers
                        .iter()
                        .map(|asn| target.replace('*', &asn.to_string())),
                );
                lines.push(format!(
                    "  {:18}the nodes export {}",
                    "",
                    exported.join(", ")
                ));
            }
        }
        lines.push(format!(
            "  {:18}the pod MTU plus {OVERHEAD} bytes",
            "Underlay MTU"
        ));
        out.push('\n');
        out.extend(
            lines
                .iter()
                .map(|line| escape::line(&format!("{start}{line}"))),
        );
    }
    out
}
