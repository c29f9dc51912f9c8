//! Gives the tunnels their own copy of the route to the nodes' segment.
//!
//! The kernel stores a learned path MTU with the route. With a copy, hosts can use path MTU discovery between nodes without
//! shrinking the tunnels. Only a connected route is copied, because any other could become outdated while the node-agent is down.
//! For the nodes behind routers, `nft::tunnel_mtu` protects the tunnels.

use std::net::IpAddr;

use model::address::Prefix;
use model::kernel::{
    KernelEntry, KernelKey, LinkFact, POD_RULE_TABLE, RouteTarget, RuleSelector, route_metric,
};
use model::numbers::rule::{GENEVE, VXLAN};
use model::route::{ForeignRoute, KernelRoute, RouteKind};

use super::nft::tunnel_mtu::segment_set;
use crate::Plan;
use crate::snapshot::NodeView;

/// `routes` are those of the main table. `internal` are the ranges for which other rules use the same table.
pub(crate) fn add(
    node: &NodeView,
    (links, routes): (&[LinkFact], &[ForeignRoute]),
    internal: &[Prefix],
    plan: &mut Plan,
) {
    let peers = node.remotes.values().flat_map(|remote| &remote.encap_ips);
    let peers = Vec::from_iter(peers.copied());
    for own in &node.gateway.addresses {
        let (to, family) = (own.subnet(), own.subnet().family());
        let link = connected(to, routes, &peers)
            .and_then(|index| links.iter().find(|link| link.index == index))
            .filter(|_| !internal.iter().any(|range| range.overlaps(&to)));
        // The set exists only while the node has tunnels.
        let Some((link, set)) = link.zip(plan.nft.sets.get_mut(&segment_set(family))) else {
            continue;
        };
        if !set.elements.insert(to) {
            continue;
        }
        let (table, metric) = (POD_RULE_TABLE, route_metric(family, 0));
        let target = RouteTarget::Device {
            device: Some(link.name.clone()),
            via: None,
            source: Some(own.ip),
            mtu: None,
        };
        let route = KernelKey::Route { table, to, metric };
        plan.kernel.insert(route, KernelEntry::Route(target));
        for preference in [VXLAN, GENEVE] {
            let rule = KernelKey::Rule {
                preference,
                selector: RuleSelector::To(to),
                table,
            };
            plan.kernel.insert(rule, KernelEntry::Rule { local: true });
        }
    }
}

/// The link of the connected route to `segment`, if the segment has peers and no other route leads to one of them.
fn connected(segment: Prefix, routes: &[ForeignRoute], peers: &[IpAddr]) -> Option<u32> {
    let is_used = |route: &&KernelRoute| {
        segment.contains(&route.prefix) && peers.iter().any(|ip| route.prefix.contains_ip(*ip))
    };
    let mut used = routes.iter().map(|found| &found.route).filter(is_used);
    let (Some(route), None) = (used.next(), used.next()) else {
        return None;
    };
    let [path] = route.paths.as_slice() else {
        return None;
    };
    (route.prefix == segment && route.kind == RouteKind::Unicast && path.gateway.is_none())
        .then_some(path.oif)
}

#[cfg(test)]
mod tests {
    use model::route::{MAIN_TABLE, RoutePath};

    use super::*;

    #[test]
    fn only_a_connected_route_that_leads_to_all_peers_on_it_is_copied() {
        let link = ("10.0.0.0/24", "");
        for (routes, expected) in [
            (vec![link], Some(2)),
            (
                vec![link, ("0.0.0.0/0", "10.0.0.1"), ("10.0.0.1/32", "")],
                Some(2),
            ),
            (vec![link, ("10.0.0.8/32", "10.0.0.1")], None),
            (vec![link, link], None),
            (vec![("10.0.0.0/24", "10.0.0.1")], None),
            (vec![("10.0.0.8/32", "")], None),
            (vec![], None),
        ] {
            let route = |(prefix, via): &(&str, &str)| ForeignRoute {
                protocol: 2,
                route: KernelRoute {
                    table: MAIN_TABLE,
                    prefix: prefix.parse().unwrap(),
                    metric: 0,
                    kind: RouteKind::Unicast,
                    paths: vec![RoutePath {
                        gateway: via.parse().ok(),
                        oif: 2,
                    }],
                },
            };
            let all = Vec::from_iter(routes.iter().map(route));
            let peers = ["10.0.0.7", "10.0.0.8", "10.9.0.1"].map(|ip| ip.parse().unwrap());
            let found = connected(link.0.parse().unwrap(), &all, &peers);
            assert_eq!(found, expected, "{routes:?}");
        }
    }
}
