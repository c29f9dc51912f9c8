//! Selects the interface for the external bridge, and describes its addresses and routes. No I/O.
//! In: the JSON output of `ip`. Out: an [`Uplink`], or why the interface cannot be used.
//! Invariant: an interface whose routes cannot be recreated is refused before anything changes.

pub(crate) mod risks;
pub(crate) mod steps;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Route protocols that FRR and the node-agent install again by themselves: noverlay, zebra, bgp and FRR's static routes.
const REINSTALLED: [&str; 4] = ["85", "11", "186", "196"];

/// An entry of `ip -json -details address show`.
#[derive(Debug, Deserialize)]
pub(crate) struct Link {
    ifname: String,
    link_type: String,
    address: Option<String>,
    mtu: u32,
    master: Option<String>,
    #[serde(default)]
    linkinfo: Value,
    #[serde(default)]
    addr_info: Vec<Address>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Address {
    pub(crate) local: IpAddr,
    /// The peer of a point-to-point address.
    address: Option<IpAddr>,
    prefixlen: u8,
    broadcast: Option<IpAddr>,
    scope: String,
    metric: Option<u32>,
    #[serde(default)]
    noprefixroute: bool,
    /// The address has a lifetime, from DHCP or a router advertisement.
    #[serde(default)]
    pub(crate) dynamic: bool,
    #[serde(default)]
    temporary: bool,
}

/// An entry of `ip -json -Numeric route show table all`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Route {
    /// Not in the output of `ip`, which lists each family separately.
    #[serde(default)]
    pub(crate) ipv6: bool,
    /// Absent for unicast routes.
    #[serde(rename = "type")]
    kind: Option<String>,
    dst: String,
    from: Option<String>,
    dev: Option<String>,
    gateway: Option<IpAddr>,
    via: Option<Via>,
    table: Option<String>,
    protocol: Option<String>,
    scope: Option<String>,
    prefsrc: Option<IpAddr>,
    metric: Option<u32>,
    #[serde(default)]
    flags: Vec<String>,
    #[serde(default)]
    metrics: Vec<BTreeMap<String, Value>>,
    #[serde(default)]
    nexthops: Vec<NextHop>,
    encap: Option<Value>,
}

/// A gateway of the other family.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Via {
    family: String,
    host: IpAddr,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct NextHop {
    dev: Option<String>,
}

impl Route {
    fn is_default(&self) -> bool {
        self.dst == "default" && self.table.is_none() && self.kind.is_none()
    }

    fn uses(&self, device: &str) -> bool {
        let mut devices = self.nexthops.iter().map(|hop| &hop.dev).chain([&self.dev]);
        devices.any(|name| name.as_deref() == Some(device))
    }

    fn must_move(&self) -> bool {
        let reinstalled = self
            .protocol
            .as_deref()
            .is_some_and(|protocol| REINSTALLED.contains(&protocol));
        self.kind.is_none() && self.dst != "fe80::/64" && !reinstalled
    }
}

/// An interface as it was before it joined the bridge.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Uplink {
    pub(crate) name: String,
    mac: String,
    mtu: u32,
    pub(crate) addresses: Vec<Address>,
    /// Routes without a gateway come first, because the others depend on them.
    routes: Vec<Route>,
}

impl Uplink {
    /// Selects the interface that has the node's address or, if that address is translated elsewhere, the default route.
    pub(crate) fn select(links: &[Link], routes: &[Route], node: IpAddr) -> Result<Self> {
        let has_address = |link: &&Link| link.addr_info.iter().any(|address| address.local == node);
        let by_route = || {
            let route = default_route(routes, node.is_ipv6())?;
            links.iter().find(|link| route.uses(&link.ifname))
        };
        let link = links.iter().find(has_address).or_else(by_route);
        let link = link.with_context(|| {
            format!("no interface has the node's address {node} or a default route")
        })?;
        Self::named(links, routes, &link.ifname)
    }

    pub(crate) fn named(links: &[Link], routes: &[Route], name: &str) -> Result<Self> {
        let link = links.iter().find(|link| link.ifname == name);
        link.context("it does not exist")
            .and_then(|link| Self::describe(link, routes))
            .with_context(|| format!("cannot use interface {name} as the uplink"))
    }

    /// A bridge that already has the node's addresses. Only its default routers matter.
    pub(crate) fn of_bridge(routes: &[Route], name: &str) -> Self {
        let defaults = routes
            .iter()
            .filter(|route| route.is_default() && route.uses(name));
        Self {
            routes: defaults.cloned().collect(),
            ..Self::default()
        }
    }

    fn describe(link: &Link, routes: &[Route]) -> Result<Self> {
        let mac = link.address.clone().filter(|_| link.link_type == "ether");
        let mac = mac.with_context(|| {
            format!("its type is {}; only Ethernet is supported", link.link_type)
        })?;
        ensure!(
            link.linkinfo
                .get("info_kind")
                .is_none_or(|kind| kind != "dummy"),
            "it is a dummy interface, which carries no traffic; name a NIC with --uplink"
        );
        ensure!(
            !link.ifname.contains(['"', '\\', '*']),
            "nftables rules cannot match its name; allowed: names without a double quote, backslash or asterisk"
        );
        if let Some(master) = &link.master {
            bail!("it is already a port of {master}");
        }
        let moves = |route: &&Route| route.uses(&link.ifname) && route.must_move();
        let mut routes: Vec<Route> = routes.iter().filter(moves).cloned().collect();
        for route in &routes {
            ensure!(
                route.nexthops.is_empty() && route.encap.is_none(),
                "the route to {} has several next hops or an encapsulation, and cannot be moved",
                route.dst
            );
        }
        routes.sort_by_key(|route| route.gateway.is_some() || route.via.is_some());
        let mut addresses = link.addr_info.clone();
        addresses.retain(|address| {
            !(address.temporary || address.local.is_ipv6() && address.scope == "link")
        });
        let temporary: Vec<IpAddr> = link
            .addr_info
            .iter()
            .filter(|a| a.temporary)
            .map(|a| a.local)
            .collect();
        for route in &mut routes {
            route.prefsrc.take_if(|source| temporary.contains(source));
        }
        Ok(Self {
            name: link.ifname.clone(),
            mac,
            mtu: link.mtu,
            addresses,
            routes,
        })
    }

    /// The preferred default router of each family.
    pub(crate) fn default_routers(&self) -> Vec<IpAddr> {
        let router = |ipv6| default_route(&self.routes, ipv6)?.gateway;
        [false, true].into_iter().filter_map(router).collect()
    }
}

fn default_route(routes: &[Route], ipv6: bool) -> Option<&Route> {
    let defaults = routes
        .iter()
        .filter(|route| route.is_default() && route.ipv6 == ipv6);
    defaults.min_by_key(|route| route.metric)
}
