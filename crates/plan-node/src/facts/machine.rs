//! Derives the host's part of the snapshot, and its gateway, from the links and the Node objects.
//! Invariant: a list of links without the external bridge does not replace the previous one.

use std::collections::{BTreeMap, BTreeSet};

use model::address::{InterfaceAddr, Prefix};
use model::names::{NetworkName, NodeName};
use model::network::{Network, Topology};
use model::node::NodeSubnets;

use super::{Facts, Memory, NotYet};
use crate::claims;
use crate::snapshot::{GatewayView, Machine};

impl Memory {
    /// Links without the bridge are no news: it is about to come back, or everything else is lost too.
    pub(super) fn note_links(&mut self, facts: &mut Facts) -> Option<NotYet> {
        let links = match std::mem::replace(&mut facts.links, Ok(Vec::new())) {
            Ok(links) => links,
            Err(error) => return Some(NotYet::Links(error)),
        };
        if !links.iter().any(|link| link.name == self.config.bridge) {
            return Some(NotYet::NoBridge(self.config.bridge.clone()));
        }
        self.links = Some(links);
        None
    }

    pub(super) fn machine(
        &self,
        networks: &[Network],
        usable: impl Fn(&InterfaceAddr) -> bool,
    ) -> Machine {
        let config = &self.config;
        let links = || self.links.iter().flatten();
        let bridge = links().find(|link| link.name == config.bridge);
        let addresses = bridge.into_iter().flat_map(|link| &link.addresses);
        let mut bridge_addresses: Vec<InterfaceAddr> =
            addresses.copied().filter(|a| usable(a)).collect();
        // The Node's InternalIPs first: the first of a family is what the gateway router shares.
        let own = self.own.as_ref().map(|own| own.internal_ips.as_slice());
        let own = own.unwrap_or_default();
        bridge_addresses.sort_by_key(|a| (!own.contains(&a.ip), *a));
        let services = self.service_cidrs(networks);
        let host_cidrs = self.host_addresses(own);
        let host_cidrs = host_cidrs.filter(|a| !self.is_cluster_ip(a, &services));
        let nodes = self.nodes.as_deref();
        // What is built of other networks stays other networks', also where the own annotation does not say so now.
        let built = self.shares.values().map(|share| &share.network.name);
        let mut built: Vec<(&NetworkName, &[Prefix])> = built
            .filter_map(|name| Some((name, self.subnets.get(name)?.as_slice())))
            .collect();
        // Of a layer-2 network no annotation says anything, and each node has all of it. One that stays out of main may have
        // any addresses, also those of the physical network.
        let segments = networks.iter().filter(|n| n.topology == Topology::Layer2);
        let segments = segments.filter(|n| n.advertised.default_vrf);
        let segments: Vec<(&NetworkName, Vec<Prefix>)> = segments
            .map(|n| (&n.name, n.prefixes().collect()))
            .collect();
        built.extend(segments.iter().map(|(name, all)| (*name, all.as_slice())));
        let private = claims::private(networks);
        let claims_of = |network: &Network| {
            let claims = claims::evaluate_without(network, nodes?, &built, &private);
            Some((network.name.clone(), claims))
        };
        Machine {
            name: config.node.clone(),
            encap_ips: self
                .encap_ips()
                .cloned()
                .unwrap_or_default()
                .into_iter()
                .collect(),
            bridge: config.bridge.clone(),
            host_cidrs: host_cidrs.copied().filter(|a| usable(a)).collect(),
            links: self.links.clone(),
            direct_macs: self.direct_macs(&bridge_addresses),
            bridge_addresses,
            gateway: None,
            ports: self.ports.clone(),
            mode: config.mode,
            bgp_default: config.bgp_default,
            release: self.release.clone(),
            claims: networks.iter().filter_map(claims_of).collect(),
            underlay_ready: self.underlay_ready(),
            reported: self.reported(),
            discovered: self.discovered.clone(),
        }
    }

    /// What a Node says that is gone without its object decides nothing between networks.
    fn reported(&self) -> BTreeSet<NetworkName> {
        let nodes = self.nodes.iter().flatten();
        let live = nodes.filter(|node| node.ready != Some(false));
        let networks = live.flat_map(|node| node.underlay_ready.keys());
        networks.cloned().collect()
    }

    fn underlay_ready(&self) -> BTreeMap<NodeName, NodeSubnets> {
        let nodes = self.nodes.iter().flatten();
        let ready = nodes.filter(|node| !node.underlay_ready.is_empty());
        ready
            .map(|node| (node.name.clone(), node.underlay_ready.clone()))
            .collect()
    }

    pub(super) fn gateway_of(
        &self,
        facts: &Facts,
        machine: &Machine,
    ) -> Result<GatewayView, NotYet> {
        // The Node says which of the bridge's addresses comes first.
        if self.own.is_none() {
            return Err(NotYet::NoNode(self.config.node.clone()));
        }
        let name = &self.config.bridge;
        let mac = machine.bridge_link().and_then(|link| link.mac);
        let mac = mac.ok_or_else(|| NotYet::NoBridge(name.clone()))?;
        let is_routed = self.lacks_uplink(machine);
        if machine.bridge_addresses.is_empty() && !is_routed {
            return Err(NotYet::NoAddress(name.clone()));
        }
        let physical_network = facts.physical_networks.get(name);
        let gateway = GatewayView {
            bridge: name.clone(),
            mac,
            addresses: machine.bridge_addresses.clone(),
            next_hops: self.config.next_hops.clone(),
            chassis: facts.chassis.clone().ok_or(NotYet::NoChassis)?,
            physical_network: physical_network
                .cloned()
                .ok_or_else(|| NotYet::NoMapping(name.clone()))?,
            host_interface: None,
            routed_links: if self.config.beside {
                self.routed_link_names()
            } else {
                Vec::new()
            },
        };
        if is_routed {
            self.through_host(gateway, machine)
        } else {
            Ok(gateway)
        }
    }
}
