//! Keeps the pod traffic on Geneve that the direct and host paths would lose or translate.
//! In: a network's share of the node, and OVN-Kubernetes' address sets of pods with an EgressIP. Out: cluster router policies.
//! Invariant: no pod, node or EgressIP changes the policies. Not here: NodePorts (`node_ports`), migrated VMs (`migrated`).

use std::collections::BTreeSet;

use model::address::Family;
use model::nb::{BESIDE, Owner, Rows, priority};
use model::path::PodPath;
use probes::frame::TUNNEL_TTL;

use super::direct::{cluster_subnets, constants, own_subnets, policy};
use super::north::families;
use crate::north::rows_builder::RowsBuilder;
use crate::snapshot::NetworkView;

/// The policies. They precede those that steer, and leave the packet to OVN-Kubernetes' routes.
#[must_use]
pub fn rows(
    view: NetworkView<'_>,
    egress_ip_sets: &BTreeSet<(Family, String)>,
    has_probes: bool,
) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    let (router, inport) = (view.cluster_router(), view.switch_router_port());
    for family in families(view) {
        let ip = family.ovn_protocol();
        let to_pods = format!("{ip}.dst == {}", constants(cluster_subnets(view, family)));
        // The peer's bridge sends fragments to conntrack, and the userspace datapath loses them there.
        let mut conditions = vec![format!("{to_pods} && ip.is_frag")];
        // Hosts send through the tunnel. Their replies must too, or a stateful hop would see only one direction.
        conditions.extend(management_ports(view, family).map(|all| format!("{ip}.dst == {all}")));
        // The egress node's gateway router applies these pods' SNAT rows to incoming packets too.
        let sets = egress_ip_sets.iter().filter(|(of, _)| *of == family);
        conditions.extend(sets.map(|(_, set)| format!("{to_pods} && {ip}.src == ${set}")));
        // The tunnel's own probes. The routing stage has already decremented the TTL.
        let sources = own_subnets(view, family)
            .into_iter()
            .filter_map(|own| PodPath::Host.probe_source(own));
        let (sources, ttl) = (constants(sources), TUNNEL_TTL - 1);
        conditions.extend(has_probes.then(|| format!("{ip}.src == {sources} && ip.ttl == {ttl}")));
        for condition in conditions {
            let matches = format!("inport == \"{inport}\" && {condition}");
            let (key, columns) = policy(router.as_str(), priority::PROBES, matches, "allow");
            builder.put(key, columns);
        }
    }
    builder.into_rows()
}

/// The management port addresses of all nodes, as masked constants. Hosts use only those of the default network.
fn management_ports(view: NetworkView<'_>, family: Family) -> Option<String> {
    let clusters = view.share.network.subnets.iter();
    let masked: Vec<String> = clusters
        .filter(|cluster| cluster.cidr.family() == family)
        .filter_map(|cluster| PodPath::Direct.probe_sources(*cluster))
        .collect();
    (view.name().is_default() && !masked.is_empty()).then(|| constants(masked))
}
