//! The addresses and routes of the host that pods use in addition to the gateway's.
//!
//! In shared gateway mode, pod traffic bypasses the host's routing table, so OVN needs a copy of its routes. Default routes and
//! BGP routes are not copied: `[gateway] next-hop` and the route import cover those. A BGP route only makes an
//! exception to a wider route through another interface.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::address::{Family, Prefix};
use model::kernel::{LinkFact, PROTOCOL, RouteTarget};
use model::names::is_management_device;
use model::route::{ForeignRoute, KernelRoute, PROTOCOL_BGP, RouteKind};

/// The most routes that are copied. Directly connected networks come first.
pub const MAX_ROUTES: usize = 256;

/// Where traffic for a prefix leaves OVN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exit {
    /// To the host, which routes it through another interface than the bridge.
    Host,
    /// Through the uplink, to these routers.
    Routers(BTreeSet<IpAddr>),
    /// Wherever OVN's other routes lead.
    Unchanged,
}

/// It is empty unless `[pod-network] services` is on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostPaths {
    /// The addresses that the node does not publish: those on `lo`, and IPv4 link-local ones.
    pub addresses: BTreeSet<IpAddr>,
    /// The routes, in shared gateway mode. The longest prefix wins.
    pub routes: BTreeMap<Prefix, Exit>,
    /// The number of routes beyond [`MAX_ROUTES`].
    pub skipped: usize,
}

impl HostPaths {
    /// The prefixes that leave through the host (`true`), and the exceptions within them (`false`).
    pub fn through_host(&self) -> impl Iterator<Item = (Prefix, bool)> + '_ {
        let routes = self.routes.iter();
        let routes = routes.map(|(prefix, exit)| (*prefix, *exit == Exit::Host));
        routes.clone().filter(move |(prefix, _)| {
            routes
                .clone()
                .any(|(outer, is_host)| is_host && outer.contains(prefix))
        })
    }

    /// `internal` are the cluster's own ranges, which no host route may divert.
    pub(crate) fn new(
        links: &[LinkFact],
        bridge: &str,
        routes: &[ForeignRoute],
        internal: &[Prefix],
    ) -> Self {
        let learned = routes.iter().filter(|found| found.protocol == PROTOCOL_BGP);
        let routes = own_routes(routes, internal);
        let mut exits = routes
            .iter()
            .filter_map(|route| Some((route.prefix, exit(route, links, bridge)?)));
        let mut routes: BTreeMap<Prefix, Exit> = exits.by_ref().take(MAX_ROUTES).collect();
        routes.extend(internal.iter().map(|range| (*range, Exit::Unchanged)));
        let is_diverted = |route: &&KernelRoute| {
            let longest = routes
                .iter()
                .rfind(|(outer, _)| outer.contains(&route.prefix));
            longest.is_some_and(|(outer, exit)| *exit == Exit::Host && *outer != route.prefix)
                && exit(route, links, bridge).is_some_and(|exit| exit != Exit::Host)
        };
        let exceptions = learned.map(|found| &found.route).filter(is_diverted);
        let mut exceptions =
            Vec::from_iter(exceptions.map(|route| (route.prefix, Exit::Unchanged))).into_iter();
        routes.extend(exceptions.by_ref().take(MAX_ROUTES));
        Self {
            addresses: unpublished(links, bridge),
            routes,
            skipped: exits.count() + exceptions.len(),
        }
    }
}

/// The best route to each prefix, apart from BGP's and the default route. Connected networks come first.
fn own_routes<'a>(routes: &'a [ForeignRoute], internal: &[Prefix]) -> Vec<&'a KernelRoute> {
    let routes = routes
        .iter()
        .filter(|found| ![PROTOCOL, PROTOCOL_BGP].contains(&found.protocol));
    let mut routes: Vec<&KernelRoute> = routes.map(|found| &found.route).collect();
    routes.retain(|route| {
        let prefix = route.prefix;
        route.kind != RouteKind::Other
            && !prefix.is_default()
            && is_routable(prefix.network())
            && !internal.iter().any(|range| range.contains(&prefix))
    });
    routes.sort_by_key(|route| (route.prefix, route.metric));
    routes.dedup_by_key(|route| route.prefix);
    routes.sort_by_key(|route| route.paths.iter().any(|path| path.gateway.is_some()));
    routes
}

/// Those of them that another table can have too. The kernel would refuse a next hop outside its link's subnets.
pub(crate) fn for_vrfs(
    links: &[LinkFact],
    bridge: &str,
    routes: &[ForeignRoute],
    internal: &[Prefix],
) -> Vec<(Prefix, RouteTarget)> {
    let copy = |route: &KernelRoute| {
        let path = route
            .paths
            .first()
            .filter(|_| route.kind == RouteKind::Unicast)?;
        let link = links.iter().find(|link| link.index == path.oif)?;
        let is_on_link = |ip: IpAddr| {
            Family::of(ip) == route.prefix.family()
                && (!is_routable(ip)
                    || link
                        .addresses
                        .iter()
                        .any(|own| own.subnet().contains_ip(ip)))
        };
        let target = RouteTarget::Device {
            device: Some(link.name.clone()),
            via: path.gateway,
            source: None,
            mtu: None,
        };
        (exit(route, links, bridge)? == Exit::Host && path.gateway.is_none_or(is_on_link))
            .then_some((route.prefix, target))
    };
    own_routes(routes, internal)
        .into_iter()
        .filter_map(copy)
        .collect()
}

fn unpublished(links: &[LinkFact], bridge: &str) -> BTreeSet<IpAddr> {
    let links = links
        .iter()
        .filter(|link| link.name != bridge && !is_management_device(&link.name));
    let addresses = links.flat_map(|link| {
        let all = link.addresses.iter().map(|address| address.ip);
        all.filter(|ip| link.name == "lo" || matches!(ip, IpAddr::V4(ip) if ip.is_link_local()))
    });
    addresses.filter(|ip| is_routable(*ip)).collect()
}

fn is_routable(ip: IpAddr) -> bool {
    !ip.is_loopback()
        && !ip.is_multicast()
        && !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

fn exit(route: &KernelRoute, links: &[LinkFact], bridge: &str) -> Option<Exit> {
    let uses = |link: &&LinkFact| route.paths.iter().any(|path| path.oif == link.index);
    let mut used = links.iter().filter(uses);
    let Some(bridge) = used.clone().find(|link| link.name == bridge) else {
        let leaves = used.any(|link| link.name != "lo" && !is_management_device(&link.name));
        return leaves.then_some(Exit::Host);
    };
    let paths = route.paths.iter().filter(|path| path.oif == bridge.index);
    let routers: BTreeSet<IpAddr> = paths
        .filter_map(|path| path.gateway)
        .filter(|ip| Family::of(*ip) == route.prefix.family())
        .filter(|ip| bridge.addresses.iter().all(|own| own.ip != *ip))
        .collect();
    Some(if routers.is_empty() || route.kind != RouteKind::Unicast {
        Exit::Unchanged
    } else {
        Exit::Routers(routers)
    })
}

#[cfg(test)]
mod tests {
    use model::route::{MAIN_TABLE, RoutePath};

    use super::*;

    /// Each route is a prefix, a gateway and an interface: 2 is the bridge. Earlier routes have better metrics.
    fn paths(routes: &[(&str, &str, u32)]) -> HostPaths {
        let link = |index, name: &str, addresses: &str| LinkFact {
            index,
            name: name.to_owned(),
            mac: None,
            mtu: 1500,
            up: true,
            addresses: addresses.split(' ').map(|a| a.parse().unwrap()).collect(),
            master: None,
            vrf_table: None,
            alias: String::new(),
            alternative_names: Vec::new(),
        };
        let links = [
            link(1, "lo", "127.0.0.1/8 ::1/128 192.0.2.1/32"),
            link(2, "br-ex", "10.0.0.1/24 169.254.0.2/17"),
            link(3, "eth1", "198.19.0.1/24 169.254.20.10/32 fe80::1/64"),
        ];
        let routes = routes
            .iter()
            .zip(0..)
            .map(|((prefix, via, oif), metric)| ForeignRoute {
                protocol: 4,
                route: KernelRoute {
                    table: MAIN_TABLE,
                    prefix: prefix.parse().unwrap(),
                    metric,
                    kind: RouteKind::Unicast,
                    paths: vec![RoutePath {
                        gateway: via.parse().ok(),
                        oif: *oif,
                    }],
                },
            });
        let pods = "10.128.0.0/16".parse().unwrap();
        HostPaths::new(&links, "br-ex", &Vec::from_iter(routes), &[pods])
    }

    #[test]
    fn a_wide_route_diverts_neither_pods_nor_the_bridges_subnet() {
        let paths = paths(&[
            ("0.0.0.0/0", "198.19.0.9", 3),
            ("10.0.0.0/8", "198.19.0.9", 3),
            ("10.0.0.0/24", "", 2),
            ("10.0.0.0/24", "", 3),
            ("10.128.3.0/24", "198.19.0.9", 3),
            ("172.16.0.0/12", "10.0.0.9", 2),
            ("fe80::/64", "", 3),
        ]);
        let found = Vec::from_iter(
            paths
                .through_host()
                .map(|(to, host)| format!("{to} {host}")),
        );
        assert_eq!(
            found,
            [
                "10.0.0.0/8 true",
                "10.0.0.0/24 false",
                "10.128.0.0/16 false"
            ]
        );
        assert_eq!(
            format!("{:?}", paths.addresses),
            "{169.254.20.10, 192.0.2.1}"
        );
    }

    #[test]
    fn connected_networks_survive_the_limit() {
        let prefixes = Vec::from_iter((0..MAX_ROUTES).map(|n| format!("11.{n}.0.0/16")));
        let mut routes = Vec::from_iter(prefixes.iter().map(|p| (p.as_str(), "198.19.0.9", 3)));
        routes.push(("198.19.0.0/24", "", 3));
        let paths = paths(&routes);
        assert_eq!(paths.skipped, 1);
        assert!(paths.routes.contains_key(&"198.19.0.0/24".parse().unwrap()));
    }
}
