//! Derives the part of the snapshot that all of the node's networks share.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::{Family, Network};

use super::Memory;
use super::node_addresses::{annotated, network_of};
use crate::snapshot::{Machine, NodeView};

impl Memory {
    pub(super) fn node_view(
        &self,
        machine: &Machine,
        networks: &[Network],
        has_users: bool,
    ) -> Option<NodeView> {
        let families: BTreeSet<Family> = networks.iter().flat_map(Network::families).collect();
        // Between pods nothing is translated, also where one of them is an API server, or a Node's annotation names it.
        let is_usable = |ip: &IpAddr| {
            families.contains(&Family::of(*ip)) && network_of(*ip, networks).is_none()
        };
        let api_servers = self.api_servers.iter().flatten().copied();
        let host_addresses: BTreeSet<IpAddr> = machine.host_cidrs.iter().map(|a| a.ip).collect();
        let nodes = || self.nodes.iter().flatten();
        let internal = nodes().flat_map(|node| node.internal_ips.iter().copied());
        let sure = internal.chain(host_addresses.iter().copied());
        let sure = sure.filter(|ip| families.contains(&Family::of(*ip)));
        let annotated = nodes().flat_map(|node| annotated(node)).filter(is_usable);
        let node_addresses = sure.chain(annotated).collect();
        // One that was an overlay may still be built as one.
        let built = self.shares.values().map(|share| &share.network);
        let has_overlay = (networks.iter().chain(built))
            .any(|network| network.has_tunnels() || network.layer2.is_some());
        let services = has_users.then(|| self.usable_services(networks, is_usable));
        let services = services.or_else(|| self.load_balancers_only());
        let remotes = has_overlay.then(|| self.remotes.clone());
        let (first, last) = self.config.ephemeral_port_range;
        let service_cidrs = self.service_cidrs(networks);
        Some(NodeView {
            name: self.config.node.clone(),
            id: self.id?,
            gateway: machine.gateway.clone()?,
            ephemeral_port_range: format!("{first}-{last}"),
            host_addresses,
            host_paths: self.host_paths(networks, &service_cidrs),
            node_addresses,
            api_servers: api_servers.filter(is_usable).collect(),
            nat_has_match: self.nat_has_match,
            mode: self.config.mode,
            masquerade_subnets: self.config.masquerade_subnets.clone(),
            strict_isolation: self.config.strict_isolation,
            pod_bypass: self.pod_bypass,
            service_cidrs,
            services,
            transit_subnets: self.config.transit_subnets.clone(),
            remotes: remotes.unwrap_or_default(),
            contradictions: self.contradictions.clone(),
        })
    }
}
