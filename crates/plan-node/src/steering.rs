//! The cluster router policies by which both modes take pod traffic out of the tunnel.
//!
//! The router's routes lead into the tunnel. Policies reroute the subnets of one address set, and keep probes on the path that they
//! test. They do not depend on the peers. The direct path here is the node's gateway or bypass router; adopt mode has its own.

use std::net::IpAddr;

use model::address::{ClusterSubnet, Family, Prefix};
use model::names::{NetworkName, RouterName};
use model::nb::{self, RowKey, Table, Value, priority};
use model::path::{PodPath, probe_target, probe_targets};
use probes::frame::TTL;

use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::prefixes::except;
use crate::snapshot::{NetworkView, of_family};

/// The address set of the remote subnets that are reached through the underlay.
#[must_use]
pub fn routed(network: &NetworkName, family: Family) -> RowKey {
    let name = format!(
        "noverlay_routed_{}_{}",
        identifier(network),
        family.version()
    );
    RowKey::root(Table::AddressSet, name)
}

/// A network's name as an OVN identifier. Names have underscores only in their common prefix, so no two collide.
pub(crate) fn identifier(network: &NetworkName) -> String {
    network.as_str().replace('-', "_")
}

/// What a policy does.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Action {
    Allow,
    Drop,
    Reroute(IpAddr),
}

pub(crate) fn put_policy(
    builder: &mut RowsBuilder,
    router: &RouterName,
    priority: i64,
    matches: &str,
    action: Action,
) {
    let (action, next_hop) = match action {
        Action::Allow => ("allow", None),
        Action::Drop => ("drop", None),
        Action::Reroute(next_hop) => ("reroute", Some(next_hop)),
    };
    builder.put(
        RowKey::child(
            Table::Policy,
            router.as_str(),
            nb::policy_id(priority, matches),
        ),
        [
            ("priority", Value::Number(priority)),
            ("match", text(matches)),
            ("action", text(action)),
            ("nexthops", texts(next_hop)),
        ],
    );
}

fn next_hop(view: NetworkView<'_>, subnet: Prefix, path: PodPath) -> Option<IpAddr> {
    match path {
        PodPath::Host => subnet.nth(2),
        PodPath::Direct => of_family(&view.underlay_join(), subnet.family()),
    }
}

/// Reroutes local pods' traffic for the subnets in [`routed`].
pub(crate) fn put_pod_policies(view: NetworkView<'_>, path: PodPath, builder: &mut RowsBuilder) {
    let (router, port) = (view.cluster_router(), view.switch_router_port());
    for subnet in &view.share.host_subnets {
        let Some((target, next_hop)) = probe_target(*subnet).zip(next_hop(view, *subnet, path))
        else {
            continue;
        };
        let family = subnet.family();
        let (ip, set) = (family.ovn_protocol(), routed(view.name(), family).id);
        let source = match path {
            // The host would not forward its own address.
            PodPath::Host => except("src", &[*subnet], &[Prefix::host(next_hop)]),
            PodPath::Direct => format!("{ip}.src == {subnet}"),
        };
        let pods = format!("inport == \"{port}\" && {source} && {ip}.dst == ${set}");
        for matches in [pods, steered_replies(&target.to_string(), family, &set)] {
            put_policy(
                builder,
                &router,
                priority::PODS,
                &matches,
                Action::Reroute(next_hop),
            );
        }
    }
}

/// Keeps a path's probes and their replies on that path. Requests that follow the pods' route have another TTL.
pub(crate) fn put_probe_policies(view: NetworkView<'_>, path: PodPath, builder: &mut RowsBuilder) {
    for subnet in &view.share.host_subnets {
        if let Some((matches, next_hop)) =
            probe_match(view, *subnet, path).zip(next_hop(view, *subnet, path))
        {
            put_policy(
                builder,
                &view.cluster_router(),
                priority::PROBES,
                &matches,
                Action::Reroute(next_hop),
            );
        }
    }
}

/// The match for this node's replies to the subnets of a steering set. A reply keeps its request's `inport`, so the policy for
/// pods misses it. It would take the tunnel, and confirm a route that this node's pods do not use.
pub(crate) fn steered_replies(router: &str, family: Family, set: &str) -> String {
    let (ip, (_, reply)) = (family.ovn_protocol(), echo_types(family));
    format!("{reply} && {ip}.src == {router} && {ip}.dst == ${set}")
}

/// The matches for an echo request and an echo reply.
pub(crate) const fn echo_types(family: Family) -> (&'static str, &'static str) {
    match family {
        Family::V4 => ("icmp4.type == 8", "icmp4.type == 0"),
        Family::V6 => ("icmp6.type == 128", "icmp6.type == 129"),
    }
}

/// A set of masked constants, one per cluster subnet.
pub(crate) fn on_every_node(
    view: NetworkView<'_>,
    family: Family,
    constant: impl Fn(ClusterSubnet) -> Option<String>,
) -> Option<String> {
    let clusters = view.share.network.subnets.iter().copied();
    let clusters = clusters.filter(|cluster| cluster.cidr.family() == family);
    let all: Vec<String> = clusters.filter_map(constant).collect();
    (!all.is_empty()).then(|| format!("{{{}}}", all.join(", ")))
}

fn probe_match(view: NetworkView<'_>, subnet: Prefix, path: PodPath) -> Option<String> {
    let family = subnet.family();
    let (ip, (request, reply)) = (family.ovn_protocol(), echo_types(family));
    let routers = on_every_node(view, family, probe_targets)?;
    let sources = on_every_node(view, family, |cluster| path.probe_sources(cluster))?;
    // The routing stage has already decremented the TTL.
    let (source, ttl) = (path.probe_source(subnet)?, TTL - 1);
    let replies = match path {
        // No switch port has this node's probe address, so its replies need the policy too. Those that come from the host must not
        // match, because they would loop.
        PodPath::Host => format!(
            "(inport == \"{}\" && {reply} && {ip}.src == {} && {ip}.dst == {sources}) || (inport == {{\"{}\", \"{}\"}} && {reply} && {ip}.src == {routers} && {ip}.dst == {source})",
            view.switch_router_port(),
            probe_target(subnet)?,
            view.name().transit_router_port(&view.node.name),
            nb::rtoj(&view.cluster_router()),
        ),
        PodPath::Direct => format!(
            "(inport == \"{}\" && {reply} && {ip}.src == {} && {ip}.dst == {sources})",
            nb::rtoj(&view.cluster_router()),
            probe_target(subnet)?
        ),
    };
    Some(format!(
        "({request} && {ip}.src == {source} && {ip}.dst == {routers} && ip.ttl == {ttl}) || {replies}"
    ))
}
