//! Decides whether a host can serve an address, and by which routes.
//!
//! Invariant: the answer does not depend on whether the node holds the address, so a move cannot cause the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::{Service, segment};
use model::kernel::LinkFact;
use model::route::{KernelRoute, MAIN_TABLE, RouteKind, RoutePath};
use model::{Family, Prefix};

use crate::site::Site;

/// The host's network configuration.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Host {
    /// All links.
    pub links: Vec<LinkFact>,
    /// The indexes of those that are up and have a carrier.
    pub running: BTreeSet<u32>,
    /// The default routes of all tables, and the main table's other routes that are not from BGP. None is noverlay's.
    pub routes: Vec<KernelRoute>,
    /// The gateway's next hops, for the families in which the host has learned no external route.
    pub next_hops: Vec<IpAddr>,
    /// The families that the kernel does not forward.
    pub not_forwarding: BTreeSet<Family>,
    /// The forward chains whose policy is drop, with the pod subnets that they do not accept.
    pub dropping: Vec<(String, Vec<Prefix>)>,
    /// For each address, a forward rule and the pod subnet whose external traffic it drops.
    pub drop_rules: BTreeMap<IpAddr, (String, Prefix)>,
}

impl Host {
    /// Why the address must not be configured here.
    #[must_use]
    pub fn refusal(&self, site: &Site, address: IpAddr) -> Option<Service> {
        let mut paths = self.routes.iter().flat_map(|route| &route.paths);
        if site.api_servers.contains(&address) {
            return Some(Service::InUse(
                "it is an address of the API server".to_owned(),
            ));
        }
        if paths.any(|path| path.gateway == Some(address)) {
            return Some(Service::InUse(format!(
                "it is a next hop of node {}",
                site.node
            )));
        }
        let down =
            segment(&self.links, address).filter(|link| !self.running.contains(&link.index))?;
        Some(Service::Unable(format!("link {} is down", down.name)))
    }

    /// Why some or all traffic would be lost. The node still serves the address if no other can.
    #[must_use]
    pub fn obstacle(&self, address: IpAddr) -> Option<Service> {
        let family = Family::of(address);
        let version = family.version();
        let has_route = self
            .default_paths(family)
            .iter()
            .any(|path| self.running.contains(&path.oif));
        let why = if self.not_forwarding.contains(&family) {
            format!("IP{version} forwarding is off")
        } else if !has_route && self.link_routes(address).is_empty() {
            format!("it has no usable IP{version} default route")
        } else if let Some((rule, subnet)) = self.drop_rules.get(&address) {
            format!("the firewall rule {rule} drops the external traffic of {subnet}")
        } else {
            self.dropping.iter().find_map(|(chain, subnets)| {
                let subnet = subnets.iter().find(|subnet| subnet.family() == family)?;
                Some(format!(
                    "the firewall chain {chain} has the policy drop, and does not accept {subnet}"
                ))
            })?
        };
        Some(Service::Unable(why))
    }

    /// The link of the default route that the address's traffic takes, if there is exactly one.
    #[must_use]
    pub fn uplink(&self, address: IpAddr) -> Option<&str> {
        let own = self.link_routes(address);
        let own = own.iter().find(|(prefix, _)| prefix.is_default());
        let index = match (own, self.default_paths(Family::of(address))) {
            (Some((_, path)), _) | (None, [path]) => path.oif,
            _ => return None,
        };
        let link = self.links.iter().find(|link| link.index == index)?;
        Some(&link.name)
    }

    /// The paths of the default route that the host itself uses.
    fn default_paths(&self, family: Family) -> &[RoutePath] {
        let defaults = self
            .routes
            .iter()
            .filter(|route| route.table == MAIN_TABLE && route.prefix == Prefix::all(family));
        let best = defaults.min_by_key(|route| route.metric);
        best.filter(|route| route.kind != RouteKind::Other)
            .map_or(&[], |route| &route.paths)
    }

    /// The routes that the address's traffic takes. If there are none, the main table applies.
    #[must_use]
    pub fn link_routes(&self, address: IpAddr) -> Vec<(Prefix, RoutePath)> {
        let own = self.own_routes(address);
        if own.is_empty() {
            return self.gateway_routes(Family::of(address)).unwrap_or_default();
        }
        own
    }

    /// On a host with only connected routes, those and the next hop that pods without an EgressIP use.
    fn gateway_routes(&self, family: Family) -> Option<Vec<(Prefix, RoutePath)>> {
        let hop = *self
            .next_hops
            .iter()
            .find(|hop| Family::of(**hop) == family)?;
        let oif = segment(&self.links, hop)
            .filter(|link| self.running.contains(&link.index))?
            .index;
        let mut routes = BTreeMap::from([(
            Prefix::all(family),
            RoutePath {
                gateway: Some(hop),
                oif,
            },
        )]);
        for route in self
            .routes
            .iter()
            .filter(|route| route.table == MAIN_TABLE && route.prefix.family() == family)
        {
            let is_plain = route.kind == RouteKind::Unicast && !route.prefix.is_default();
            let path = route
                .paths
                .first()
                .filter(|path| is_plain && path.gateway.is_none())?;
            routes.entry(route.prefix).or_insert(*path);
        }
        Some(routes.into_iter().collect())
    }

    /// The routes of the address's link, if it has a default route of its own in any table.
    fn own_routes(&self, address: IpAddr) -> Vec<(Prefix, RoutePath)> {
        let family = Family::of(address);
        let main = self.default_paths(family);
        let is_other =
            |link: &&LinkFact| main.is_empty() || main.iter().any(|path| path.oif != link.index);
        let Some(link) = segment(&self.links, address).filter(is_other) else {
            return Vec::new();
        };
        let is_own = |path: &&RoutePath| {
            path.oif == link.index && path.gateway.is_none_or(|ip| Family::of(ip) == family)
        };
        let mut routes = Vec::from_iter(&self.routes);
        routes.retain(|route| route.kind == RouteKind::Unicast && route.prefix.family() == family);
        routes.sort_by_key(|route| (route.prefix, route.table != MAIN_TABLE, route.metric));
        let own = routes
            .iter()
            .filter_map(|route| Some((route.prefix, *route.paths.iter().find(is_own)?)));
        let mut own = Vec::from_iter(own);
        own.dedup_by_key(|(prefix, _)| *prefix);
        if !own.iter().any(|(prefix, _)| prefix.is_default()) {
            own.clear();
        }
        own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// `eth1` and `eth2`, each with 10.N.0.0/24 and a default route of metric N.
    fn host() -> Host {
        let mut host = Host::default();
        for oif in [1, 2] {
            let mut link = testkit::mk_link(oif, &format!("eth{oif}"));
            link.addresses = vec![format!("10.{oif}.0.2/24").parse().unwrap()];
            let router = Some(ip(&format!("10.{oif}.0.1")));
            for (prefix, gateway) in [
                (link.addresses[0].subnet(), None),
                (Prefix::all(Family::V4), router),
            ] {
                let paths = vec![RoutePath { gateway, oif }];
                host.routes.push(KernelRoute {
                    table: MAIN_TABLE,
                    prefix,
                    metric: oif,
                    kind: RouteKind::Unicast,
                    paths,
                });
            }
            host.links.push(link);
            host.running.insert(oif);
        }
        host
    }

    #[test]
    fn an_address_of_a_second_link_uses_that_links_router() {
        let mut host = host();
        assert_eq!(host.link_routes(ip("10.1.0.9")), []);
        for table in [MAIN_TABLE, 100] {
            host.routes[3].table = table;
            let expected =
                [3, 2].map(|index| (host.routes[index].prefix, host.routes[index].paths[0]));
            assert_eq!(host.link_routes(ip("10.2.0.9")), expected);
        }
        host.routes.pop();
        assert_eq!(host.link_routes(ip("10.2.0.9")), []);
    }

    #[test]
    fn a_host_without_routers_uses_the_gateways_next_hop() {
        let (mut host, address) = (host(), ip("10.1.0.9"));
        host.next_hops = vec![ip("10.1.0.7")];
        assert_eq!(host.link_routes(address), []);
        host.routes.retain(|route| !route.prefix.is_default());
        let gateways = host
            .link_routes(address)
            .into_iter()
            .map(|(_, path)| path.gateway);
        assert_eq!(Vec::from_iter(gateways), [Some(ip("10.1.0.7")), None, None]);
        assert_eq!(host.obstacle(address), None);
    }

    #[test]
    fn each_fault_of_the_host_is_named() {
        type Fault = fn(&mut Host);
        let site = crate::tests::site().with_api_servers([ip("10.1.0.250")]);
        let cases: [(Fault, &str, &str); 9] = [
            (|_| {}, "10.1.0.9", "None"),
            (|_| {}, "10.1.0.250", "API server"),
            (|_| {}, "10.2.0.1", "next hop"),
            (|host| host.running = [1].into(), "10.2.0.9", "eth2 is down"),
            (|host| host.running = [2].into(), "10.2.0.9", "None"),
            (
                |host| host.running = [2].into(),
                "192.0.2.9",
                "default route",
            ),
            (
                |host| host.routes[1].kind = RouteKind::Other,
                "10.1.0.9",
                "default route",
            ),
            (
                |host| host.not_forwarding = [Family::V4].into(),
                "10.1.0.9",
                "forwarding",
            ),
            (
                |host| {
                    host.dropping
                        .push(("ip t c".into(), vec![Prefix::all(Family::V4)]))
                },
                "10.1.0.9",
                "ip t c",
            ),
        ];
        for (fault, address, expected) in cases {
            let mut host = host();
            fault(&mut host);
            let found = host
                .refusal(&site, ip(address))
                .or(host.obstacle(ip(address)));
            assert!(
                format!("{found:?}").contains(expected),
                "{expected}: {found:?}"
            );
        }
    }
}
