//! Cluster router policies that keep the host path's probes on the host path.
//! In: a network's share of the node. Out: one policy per node subnet.
//! Invariant: the policies match only echo messages between probe addresses, and do not depend on the peers.
//! Not here: the direct path's policies (`direct`), and sending probes (the node-agent).

use model::address::{Family, Prefix};
use model::nb::{self, BESIDE, Owner, RowKey, Rows, Table, Value, priority};
use model::path::{PodPath, probe_targets};
use probes::frame::TTL;

use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::snapshot::NetworkView;

/// Reroutes this node's requests to the management port, whether or not the peer is steered. Replies go there too: the host
/// forwards those for a peer whose request came from the host, and the prober captures those for this node, whose destination no
/// switch port has. Requests that follow the pods' route have another TTL, and are not rerouted here.
#[must_use]
pub fn rows(view: NetworkView<'_>) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    let subnets = view.share.host_subnets.iter();
    for subnet in subnets.filter(|_| view.no_overlay().is_some()) {
        let Some((matches, management)) = matches(view, *subnet).zip(subnet.nth(2)) else {
            continue;
        };
        let id = nb::policy_id(priority::PROBES, &matches);
        builder.put(
            RowKey::child(Table::Policy, view.cluster_router().as_str(), id),
            [
                ("priority", Value::Number(priority::PROBES)),
                ("match", text(matches)),
                ("action", text("reroute")),
                ("nexthops", texts([management])),
            ],
        );
    }
    builder.into_rows()
}

/// The match for this node's replies to the subnets of a steering set. A reply keeps its request's `inport`, so the policy for
/// pods misses it. It would take the tunnel, and confirm a route that this node's pods do not use.
pub(super) fn steered_replies(router: &str, family: Family, set: &str) -> String {
    let (ip, (_, reply)) = (family.ovn_protocol(), echo_types(family));
    format!("{reply} && {ip}.src == {router} && {ip}.dst == ${set}")
}

/// The matches for an echo request and an echo reply.
pub(super) const fn echo_types(family: Family) -> (&'static str, &'static str) {
    match family {
        Family::V4 => ("icmp4.type == 8", "icmp4.type == 0"),
        Family::V6 => ("icmp6.type == 128", "icmp6.type == 129"),
    }
}

fn matches(view: NetworkView<'_>, subnet: Prefix) -> Option<String> {
    let family = subnet.family();
    let ip = family.ovn_protocol();
    let (request, reply) = echo_types(family);
    // The routing stage has already decremented the TTL.
    let (port, ttl) = (view.switch_router_port(), TTL - 1);
    let clusters = view.share.network.subnets.iter().copied();
    let clusters = clusters.filter(|cluster| cluster.cidr.family() == family);
    let routers: Vec<String> = clusters.clone().filter_map(probe_targets).collect();
    let sources = clusters.filter_map(|cluster| PodPath::Host.probe_sources(cluster));
    let (routers, sources) = (routers.join(", "), sources.collect::<Vec<_>>().join(", "));
    let source = PodPath::Host.probe_source(subnet)?;
    (!routers.is_empty()).then(|| {
        format!(
            "({request} && {ip}.src == {source} && {ip}.dst == {{{routers}}} && ip.ttl == {ttl}) || (inport == \"{port}\" && {reply} && {ip}.src == {{{routers}}} && {ip}.dst == {{{sources}}}) || ({reply} && {ip}.src == {{{routers}}} && {ip}.dst == {source})"
        )
    })
}
