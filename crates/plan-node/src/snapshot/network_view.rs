//! The names, addresses and properties that follow from a node's share of a network.

use std::net::IpAddr;

use model::address::{Family, InterfaceAddr, Prefix};
use model::names::{NetworkName, RouterName};
use model::nb;
use model::network::{MissingRoute, NoOverlay, Transport};
use model::path::PodPath;

use super::{NetworkView, PodBypass, SPLIT, nth_of_each, of_family};
use crate::datapath::{Bypass, Carrier, Datapath, Exit};

impl NetworkView<'_> {
    /// The network's name.
    #[must_use]
    pub fn name(&self) -> &NetworkName {
        &self.share.network.name
    }

    /// The logical switch of the node's pods: the node's own, or that of a layer-2 network.
    #[must_use]
    pub fn switch(&self) -> String {
        match self.layer2() {
            None => self.name().switch(&self.node.name),
            Some(_) => self.name().layer2_switch(),
        }
    }

    /// The router behind that switch: the cluster router, or the transit router of a layer-2 network.
    #[must_use]
    pub fn cluster_router(&self) -> RouterName {
        match self.layer2() {
            None => self.name().cluster_router(),
            Some(_) => self.name().transit_router(),
        }
    }

    /// That router's port towards the switch.
    #[must_use]
    pub fn switch_router_port(&self) -> String {
        match self.layer2() {
            None => nb::rtos(&self.switch()),
            Some(_) => nb::trtos(&self.switch()),
        }
    }

    /// The node's gateway router.
    #[must_use]
    pub fn gateway_router(&self) -> RouterName {
        self.name().gateway_router(&self.node.name)
    }

    /// Addresses of the bridge that the network's gateway router shares: those of the network's families.
    #[must_use]
    pub fn gateway_addresses(&self) -> Vec<InterfaceAddr> {
        let families = self.share.network.families();
        let all = self.node.gateway.addresses.iter();
        all.filter(|address| families.contains(&Family::of(address.ip)))
            .copied()
            .collect()
    }

    /// The node's address of a family of the network.
    #[must_use]
    pub fn gateway_address(&self, family: Family) -> Option<IpAddr> {
        of_family(&self.gateway_addresses(), family)
    }

    /// Its gateway router's port to the bridge; `None` while that has no address, and so no port.
    #[must_use]
    pub fn gateway_port(&self) -> Option<String> {
        let has_port = !self.gateway_addresses().is_empty();
        has_port.then(|| model::nb::rtoe(&self.gateway_router()))
    }

    /// Join addresses of the cluster router: the first of each join subnet.
    #[must_use]
    pub fn cluster_join(&self) -> Vec<InterfaceAddr> {
        nth_of_each(&self.share.network.join_subnets, 1)
    }

    /// Join addresses of the gateway router: each join subnet's base plus the node id.
    #[must_use]
    pub fn gateway_join(&self) -> Vec<InterfaceAddr> {
        self.join_of(self.node.id)
    }

    pub(crate) fn datapath(&self) -> Datapath {
        let (exit, carrier) = (Exit::of(self.node.mode), Carrier::of(&self.share.network));
        // User-defined networks have none: every ARP reply is copied to all patch ports, and Open vSwitch limits that work.
        // A third-party Service proxy might translate pod-to-pod traffic.
        let may_bypass = self.node.pod_bypass == PodBypass::On
            && self.node.has_load_balancers()
            && self.name().is_default();
        let bypass = may_bypass.then(|| self.bypass(exit, carrier)).flatten();
        Datapath {
            exit,
            carrier,
            bypass,
        }
    }

    fn bypass(&self, exit: Exit, carrier: Carrier) -> Option<Bypass> {
        match exit {
            Exit::GatewayRouter => {
                // A Geneve network gets the router before its first probes of the underlay.
                let is_needed = carrier.is_routed() || self.share.network.tunneling.step.is_some();
                (is_needed && self.gateway_port().is_some()).then_some(Bypass::Router)
            }
            // Without outbound SNAT, a remote pod can reach a host port with its own address.
            Exit::Host => {
                (carrier.is_routed() && self.outbound_snat()).then_some(Bypass::Untracked)
            }
        }
    }

    /// Whether the network has a bypass router.
    pub(crate) fn has_bypass(&self) -> bool {
        self.datapath().bypass == Some(Bypass::Router)
    }

    /// The join addresses of the router that leads to remote pods. No node has the ID 0.
    pub(crate) fn underlay_join(&self) -> Vec<InterfaceAddr> {
        self.join_of(if self.has_bypass() { 0 } else { self.node.id })
    }

    /// Whether its pods reach each other over tunnels.
    #[must_use]
    pub fn is_overlay(&self) -> bool {
        self.share.network.transport == Transport::Geneve
    }

    /// Whether it has tunnels, as its transport or as a fallback.
    #[must_use]
    pub fn has_tunnels(&self) -> bool {
        self.share.network.has_tunnels()
    }

    /// Build mode: the path through the underlay, which the gateway mode selects.
    #[must_use]
    pub fn pod_path(&self) -> PodPath {
        Exit::of(self.node.mode).pod_path()
    }

    /// The remote subnets that are reached through a tunnel.
    pub fn tunneled(&self) -> impl Iterator<Item = Prefix> {
        let remote = self.share.remote_subnets.iter().map(|(subnet, _)| *subnet);
        remote.filter(|subnet| !self.share.tunnels.routed.contains(subnet))
    }

    /// The largest pod packet that passes a tunnel, in bytes.
    #[must_use]
    pub fn tunnel_mtu(&self) -> u32 {
        self.share
            .tunnels
            .mtu
            .unwrap_or(u32::MAX)
            .min(self.share.mtu)
    }

    /// Addresses on the transit switch of the node with this id: each transit subnet's base plus the id, of the network's
    /// families.
    #[must_use]
    pub fn transit(&self, node_id: u32) -> Vec<InterfaceAddr> {
        let families = self.share.network.families();
        let mut all = nth_of_each(&self.node.transit_subnets, node_id.into());
        all.retain(|address| families.contains(&Family::of(address.ip)));
        all
    }

    /// Join addresses of the gateway router of the node with this id.
    #[must_use]
    pub fn join_of(&self, node_id: u32) -> Vec<InterfaceAddr> {
        nth_of_each(&self.share.network.join_subnets, node_id.into())
    }

    /// Addresses of the cluster router in the node's subnets: the first of each.
    #[must_use]
    pub fn subnet_gateways(&self) -> Vec<InterfaceAddr> {
        nth_of_each(&self.share.host_subnets, 1)
    }

    /// Addresses of the management port: the second of each node subnet.
    #[must_use]
    pub fn management(&self) -> Vec<InterfaceAddr> {
        nth_of_each(&self.share.host_subnets, 2)
    }

    /// Masquerade addresses of the gateway router of a network of users (OVN-Kubernetes: base + 10 + 2 * id - 1); one for
    /// each of its families, where the masquerade subnet is large enough.
    #[must_use]
    pub fn gateway_masquerade(&self) -> Vec<IpAddr> {
        self.masquerade(1)
    }

    /// Masquerade addresses of its management port: those behind them.
    #[must_use]
    pub fn management_masquerade(&self) -> Vec<IpAddr> {
        self.masquerade(0)
    }

    fn masquerade(&self, before: u128) -> Vec<IpAddr> {
        let id = u128::from(self.share.network.id);
        let families = self.share.network.families();
        let subnets = self.node.masquerade_subnets.iter();
        let subnets = subnets.filter(|subnet| id > 0 && families.contains(&subnet.family()));
        subnets
            .filter_map(|subnet| subnet.nth(10 + 2 * id - before))
            .collect()
    }

    /// How the network is routed where it has no overlay.
    #[must_use]
    pub fn no_overlay(&self) -> Option<NoOverlay> {
        self.share.network.transport.no_overlay()
    }

    /// Whether its pods' addresses are known outside of the node: without an overlay they always are.
    #[must_use]
    pub fn is_advertised(&self) -> bool {
        let advertised = self.share.network.advertised;
        self.no_overlay().is_some() || advertised.default_vrf || advertised.own_vrf
    }

    /// Whether node port traffic for remote pods leaves through the management port. With VRF-lite, only the VRF's links lead to them.
    pub(crate) fn balances_through_vrf(&self) -> bool {
        let Datapath { exit, carrier, .. } = self.datapath();
        match carrier {
            Carrier::Geneve | Carrier::Underlay | Carrier::MacVrf => false,
            Carrier::OwnVrf => exit.is_host() && self.node.has_load_balancers(),
        }
    }

    /// Whether traffic that leaves the network bears the node's address. Source: `[no-overlay] outbound-snat`.
    #[must_use]
    pub fn outbound_snat(&self) -> bool {
        // With an overlay only what nobody outside knows the addresses of.
        let options = self.no_overlay();
        options.map_or_else(|| !self.is_advertised(), |options| options.outbound_snat)
    }

    /// Whether a packet for a pod without a route is dropped. Source: `[no-overlay] missing-route`.
    #[must_use]
    pub fn discards(&self) -> bool {
        let missing_route = self.no_overlay().map(|options| options.missing_route);
        missing_route == Some(MissingRoute::Discard)
    }

    /// Destinations of the cluster router's routes to a subnet of another node: none shorter than one of this node's subnets of the
    /// family, because OVN prefers a longer route by source to a shorter one by destination, and each of
    /// this node's subnets has one. `None` where that would be too many.
    #[must_use]
    pub fn overlay_routes(&self, subnet: &Prefix) -> Option<Vec<Prefix>> {
        let length = self.longest_own(subnet.family()).max(subnet.bits());
        if length - subnet.bits() > SPLIT {
            return None;
        }
        let parts = (0..subnet.subnet_count(length)).map(|at| subnet.subnet(at, length));
        parts.collect()
    }

    /// The longest of this node's subnets of a family, in bits.
    pub(super) fn longest_own(&self, family: Family) -> u8 {
        let own = self.share.host_subnets.iter();
        let own = own.filter(|subnet| subnet.family() == family);
        own.map(Prefix::bits).max().unwrap_or(0)
    }
}

impl NetworkView<'_> {
    /// Whether nodes drop other networks' traffic to its subnets. A MAC-VRF shares them with external hosts, so the routers decide.
    pub(crate) fn is_isolated_by_subnet(&self) -> bool {
        match self.datapath().carrier {
            Carrier::Geneve | Carrier::Underlay | Carrier::OwnVrf => {
                self.is_advertised() || crate::datapath::stays_isolated(&self.share.network)
            }
            Carrier::MacVrf => false,
        }
    }
}
