//! What EVPN networks need from the routers.

use frr::{NeighborConfig, NodeConfig, RouterConfig};
use model::address::ClusterSubnet;
use model::evpn::OVERHEAD;
use plan_cluster::Cluster;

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
pub(super) fn describe(world: &Cluster, start: &str) -> String {
    let mut out = String::new();
    for (name, evpn) in world.evpn_networks() {
        out += &format!("\n{start}EVPN network {name}, for its other VTEPs\n");
        for (kind, vrf) in [("IP-VRF", &evpn.ip_vrf), ("MAC-VRF", &evpn.mac_vrf)] {
            out.extend(vrf.iter().map(|vrf| {
                format!(
                    "{start}  {kind:18}VNI {}, route target {}\n",
                    vrf.vni,
                    vrf.import()
                )
            }));
        }
        out += &format!(
            "{start}  {:18}the pod MTU plus {OVERHEAD} bytes\n",
            "Underlay MTU"
        );
    }
    out
}
