//! The cluster router's policies for the direct path.
//! In: the router's join addresses. Out: policies and address sets.
//! Invariant: these rows have the ordinary owner marker, so an older node-agent deletes them and nothing stays steered.
//! Not here: the sets' addresses (`selection`).

use model::address::Family;
use model::direct::PRIORITY;
use model::nb::{self, BESIDE, Owner, Rows, priority};
use model::path::{PodPath, probe_targets};

use super::{Attachment, constants, own_addresses, own_subnets, policy, set};
use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::prefixes::except;
use crate::snapshot::NetworkView;
use crate::steering::{echo_types, steered_replies};

/// The policies for probes, and with `steers` those for pods.
pub(super) fn rows(view: NetworkView<'_>, attachment: &Attachment, steers: bool) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    let router = view.cluster_router();
    for join in attachment.own_join() {
        let family = Family::of(join.ip);
        let mut reroutes = probes(view, family)
            .map(|matches| (priority::PROBES, matches))
            .to_vec();
        if steers {
            let set = set(view.name(), family);
            let (ip, port) = (family.ovn_protocol(), view.switch_router_port());
            let own = own_subnets(view, family);
            let management = Vec::from_iter(
                own.iter()
                    .filter_map(|own| own.nth(2))
                    .map(model::Prefix::host),
            );
            let pods = format!(
                "inport == \"{port}\" && {} && {ip}.dst == ${}",
                except("src", &own, &management),
                set.id
            );
            reroutes.push((PRIORITY, pods));
            let replies = steered_replies(&own_addresses(view, family, 1), family, &set.id);
            reroutes.push((PRIORITY, replies));
            let name = text(&set.id);
            builder.put(set, [("name", name)]);
        }
        for (priority, matches) in reroutes {
            let (key, mut columns) = policy(router.as_str(), priority, matches, "reroute");
            columns.insert("nexthops", texts([join.ip]));
            builder.put(key, columns);
        }
    }
    builder.into_rows()
}

/// The matches for this node's probes, and for the replies to probes that arrived from the join switch.
fn probes(view: NetworkView<'_>, family: Family) -> [String; 2] {
    let ip = family.ovn_protocol();
    let (request, reply) = echo_types(family);
    let clusters = view.share.network.subnets.iter().copied();
    let clusters = clusters.filter(|cluster| cluster.cidr.family() == family);
    let targets = constants(clusters.clone().filter_map(probe_targets));
    let sources = constants(clusters.filter_map(|cluster| PodPath::Direct.probe_sources(cluster)));
    let (router, management) = (
        own_addresses(view, family, 1),
        own_addresses(view, family, 2),
    );
    let (from_pods, from_join) = (view.switch_router_port(), nb::rtoj(&view.cluster_router()));
    [
        format!(
            "inport == \"{from_pods}\" && {request} && {ip}.src == {management} && {ip}.dst == {targets}"
        ),
        format!(
            "inport == \"{from_join}\" && {reply} && {ip}.src == {router} && {ip}.dst == {sources}"
        ),
    ]
}
