//! The EVPN part of a node's generated FRRConfiguration.
//!
//! The default VRF's sessions carry the VTEP addresses and the EVPN routes. An IP-VRF gets a router without neighbors.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use model::evpn::{Evpn, Vrf};
use model::frr::{FrrConfiguration, Neighbor, PrefixRange, Receive, Router};
use model::node::Node;
use model::{Asn, NetworkName, Prefix};

use super::object::spelled_like;
use super::{Announced, Maker, sorted};
use crate::advertise::{neighbors, raw};
use crate::generated::{DEFAULT_VRF, vrf_of};

const FAMILY: &str = "address-family l2vpn evpn";

/// One EVPN network on one node.
struct Tenant<'a> {
    evpn: &'a Evpn,
    vrf: String,
    vtep: Ipv4Addr,
    subnets: &'a [Prefix],
}

impl<'a> Maker<'a, '_> {
    /// Returns false, and reports it, if the node lacks the VTEP address that the network needs.
    pub(super) fn check_vtep(&mut self, node: &Node, network: &NetworkName) -> bool {
        let lacks = |evpn: &&Evpn| {
            self.facts
                .cluster
                .vteps
                .address(&evpn.vtep, &node.name)
                .is_none()
        };
        let Some(evpn) = self.facts.evpn.get(network).filter(lacks) else {
            return true;
        };
        self.draft
            .left_out
            .node(node, &format!("it has no address of VTEP {}", evpn.vtep));
        false
    }

    pub(super) fn object_with_evpn(
        &mut self,
        source: &'a FrrConfiguration,
        node: &Node,
        announced: &Announced<'a>,
        routed: &mut BTreeSet<&'a NetworkName>,
    ) -> Result<FrrConfiguration, String> {
        let facts = self.facts;
        let (names, tenants): (Vec<&NetworkName>, Vec<Tenant<'_>>) = announced
            .iter()
            .filter_map(|(name, subnets)| {
                let evpn = facts.evpn.get(*name)?;
                let vtep = facts.cluster.vteps.address(&evpn.vtep, &node.name)?;
                let vrf = self.selection.networks.get(name)?.own_vrf();
                Some((
                    *name,
                    Tenant {
                        evpn,
                        vrf,
                        vtep,
                        subnets,
                    },
                ))
            })
            .unzip();
        // The VRF of an EVPN network can also have VRF-lite neighbors, but they do not connect the nodes.
        let mut unicast = BTreeSet::new();
        let rest = self.object(source, node, announced, &mut unicast);
        routed.extend(unicast.into_iter().filter(|name| !names.contains(name)));
        let Some(underlay) = underlay(source, node, &tenants).filter(|_| !tenants.is_empty())
        else {
            return rest;
        };
        routed.extend(names);
        let (mut routers, mut text) = rest
            .map(|rest| {
                (
                    rest.routers,
                    rest.raw.map(|raw| raw.config).unwrap_or_default(),
                )
            })
            .unwrap_or_default();
        // The preceding text may end inside a router, in which FRR reads `vrf` as short for `vrf-policy`.
        text += &format!("router bgp {}\nexit\n", underlay.asn);
        // The VNIs come first. Otherwise FRR would briefly take an IP-VRF's device for a MAC-VRF.
        for (tenant, vrf) in tenants
            .iter()
            .filter_map(|tenant| Some((tenant, tenant.evpn.ip_vrf.as_ref()?)))
        {
            let own = source
                .routers
                .iter()
                .find(|router| router.vrf == tenant.vrf);
            let router = Router {
                // The route distinguisher derives from it, and the VRF's own addresses are not unique.
                id: own
                    .and_then(|own| own.id.clone())
                    .or_else(|| Some(tenant.vtep.to_string())),
                vrf: tenant.vrf.clone(),
                prefixes: tenant.subnets.to_vec(),
                ..Router::new(own.unwrap_or(&underlay).asn)
            };
            text += &ip_vrf(&router, vrf);
            routers.push(router);
        }
        text += &raw::allowas_in(underlay.asn, DEFAULT_VRF, &underlay.neighbors);
        text += &address_family(&underlay, &tenants);
        routers.splice(0..0, spelled_like(source, vec![underlay]));
        Ok(self.assembled(source, node, routers, text))
    }
}

/// The routers and the text that only activate the address family on a source's sessions.
pub(super) fn without_networks(
    source: &FrrConfiguration,
    node: &Node,
) -> Option<(Vec<Router>, String)> {
    let underlay = underlay(source, node, &[])?;
    let text = address_family(&underlay, &[]);
    Some((spelled_like(source, vec![underlay]), text))
}

/// Whether a generated object activates the address family.
pub(super) fn is_active(object: &FrrConfiguration) -> bool {
    object.raw.iter().any(|raw| raw.config.contains(FAMILY))
}

/// The router of the default VRF, if it has a neighbor that can carry IPv4 routes.
fn underlay(source: &FrrConfiguration, node: &Node, tenants: &[Tenant<'_>]) -> Option<Router> {
    let routers = || {
        source
            .routers
            .iter()
            .filter(|router| vrf_of(router) == DEFAULT_VRF)
    };
    // An InternalIP is reachable already. A host route would send a segment's traffic through its router.
    let addresses = tenants
        .iter()
        .map(|tenant| tenant.vtep.into())
        .filter(|ip| !node.internal_ips.contains(ip));
    let prefixes = sorted(addresses.map(Prefix::host).collect());
    let cidrs = BTreeSet::from_iter(tenants.iter().flat_map(|tenant| &tenant.evpn.cidrs));
    let ranges = cidrs.into_iter().map(|cidr| {
        let length = (cidr.bits() < 32).then_some(32);
        PrefixRange {
            prefix: *cidr,
            ge: length,
            le: length,
        }
    });
    let receive = Receive {
        all: false,
        prefixes: ranges.collect(),
    };
    let own = node.own_addresses();
    let usable = routers()
        .flat_map(|router| &router.neighbors)
        .filter(|neighbor| {
            neighbor
                .peer
                .ip()
                .is_none_or(|ip| ip.is_ipv4() && !own.contains(&ip))
        });
    let neighbors = Vec::from_iter(usable.map(|neighbor| {
        neighbors::neighbor(neighbor, &prefixes, receive.clone()).unwrap_or_else(|| Neighbor {
            receive: receive.clone(),
            ..Neighbor::new(neighbor.peer.clone(), neighbor.session.clone())
        })
    }));
    let first = routers().next().filter(|_| !neighbors.is_empty())?;
    Some(Router {
        id: first.id.clone(),
        neighbors,
        prefixes,
        ..Router::new(first.asn)
    })
}

fn address_family(router: &Router, tenants: &[Tenant<'_>]) -> String {
    let mut text = format!("router bgp {}\n {FAMILY}\n", router.asn);
    for peer in router
        .neighbors
        .iter()
        .map(|neighbor| neighbor.peer.as_str())
    {
        text += &format!("  neighbor {peer} activate\n  neighbor {peer} allowas-in origin\n");
    }
    if !tenants.is_empty() {
        text += "  advertise-all-vni\n";
    }
    let bridged = tenants
        .iter()
        .filter_map(|tenant| tenant.evpn.mac_vrf.as_ref());
    for vrf in bridged.filter(|vrf| vrf.route_target.is_some()) {
        text += &format!(
            "  vni {}\n{}  exit-vni\n",
            vrf.vni,
            route_targets(vrf, router.asn, "   ")
        );
    }
    text + " exit-address-family\nexit\n"
}

fn ip_vrf(router: &Router, vrf: &Vrf) -> String {
    let (name, asn) = (&router.vrf, router.asn);
    let mut text = format!(
        "vrf {name}\n vni {}\nexit-vrf\nrouter bgp {asn} vrf {name}\n address-family l2vpn evpn\n",
        vrf.vni
    );
    for family in BTreeSet::from_iter(router.prefixes.iter().map(Prefix::family)) {
        text += &format!("  advertise ip{} unicast\n", family.version());
    }
    text + &route_targets(vrf, asn, "  ") + " exit-address-family\nexit\n"
}

/// A wildcard cannot be exported, so it becomes the AS number, shortened as in FRR's automatic targets.
fn route_targets(vrf: &Vrf, asn: Asn, indent: &str) -> String {
    let Some(import) = &vrf.route_target else {
        return String::new();
    };
    let export = import.replace('*', &(asn.get() & 0xffff).to_string());
    format!("{indent}route-target import {import}\n{indent}route-target export {export}\n")
}
