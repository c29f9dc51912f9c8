//! What the node's kernel and the integration bridge hold for its networks.
//! In: each network's share of the node. Out: VRF devices, management ports with their addresses, routes and rules.
//! Invariant: shared gateway mode: only what starts on the host takes its way to pods of the default network through OVN; local
//! gateway mode: what comes out of a management port for a pod without a route never goes back into it.
//! Not here: packet filter (`nft`), BGP's routes.
//!
//! ```text
//!                  | default network, main and table 7             | network of users, table T of its VRF
//!  shared          | rule 31 iif lo to CIDR -> 7: CIDR via .1       | subnets via .1; default via the node's next hops
//!    with Services | main: CIDR via .1, behind BGP's routes         |
//!  local           | missing-route = discard: unreachable CIDR      | own subnet via .1; default ...; unreachable CIDR
//!  both            |                                                | rules 2000 -> T: its packet mark, the masquerade address of its
//!                  |                                                | management port, its subnets where main is to lead to them
//! ```
//! Forms: OVN-Kubernetes `go-controller/pkg/node/gateway_udn.go`, `gateway_init.go`.

pub mod services;

use std::net::IpAddr;

use model::address::{Family, InterfaceAddr, Prefix};
use model::kernel::{
    Entries, KernelEntry, KernelKey, LAST_METRIC, MAIN_METRIC, POD_RULE_PREFERENCE, POD_RULE_TABLE,
    RouteTarget, RuleSelector, VRF_RULE_PREFERENCE, route_metric,
};
use model::names::management_device;
use model::network::{Network, Topology};
use model::ovs::{INTEGRATION_BRIDGE, InternalPort};
use model::path::PodPath;
use model::route::{MAIN_TABLE, TableId};

use crate::datapath::{Carrier, Exit, stays_isolated};
use crate::snapshot::{NetworkView, Snapshot, Vrf, mac_of, of_family};

/// Packet mark of a network of users (OVN-Kubernetes: 4096 + id).
#[must_use]
pub fn mark(network_id: u16) -> u32 {
    model::numbers::mark::NETWORKS + u32::from(network_id)
}

/// The kernel's side of one network; nothing while the node has no subnet of it. A network of users without VRF device has its
/// port and nothing else: in main its addresses would be everybody's.
#[must_use]
pub fn plan(view: NetworkView<'_>) -> Entries {
    let mut entries = Builder {
        device: management_device(view.share.network.id),
        entries: Entries::new(),
    };
    let addresses = view.management();
    if addresses.is_empty() {
        return entries.entries;
    }
    match (&view.share.vrf, view.name().is_default()) {
        (_, true) => {
            entries.port(None, &addresses, true);
            match view.datapath().exit {
                Exit::Host if view.datapath().carrier.is_routed() => {
                    entries.unreachable(view, MAIN_TABLE);
                }
                Exit::GatewayRouter
                    if view.datapath().carrier.is_routed() && view.node.has_load_balancers() =>
                {
                    entries.fallback_to_pods(view);
                }
                Exit::GatewayRouter | Exit::Host => entries.way_to_pods(view),
            }
            if view.node.has_load_balancers() {
                entries.local_pods(view);
            }
            if view.share.network.has_fallback() {
                entries.tunneled_pods(view);
            }
        }
        (Some(vrf), false) => entries.vrf(view, vrf, &addresses),
        (None, false) => {}
    }
    entries.entries
}

/// Keeps a VRF that continues in the main table from the other networks that this table leads to.
#[must_use]
pub fn isolation(snapshot: &Snapshot, view: NetworkView<'_>) -> Entries {
    let Some(vrf) = view.share.vrf.as_ref().filter(|_| uses_main_table(view)) else {
        return Entries::new();
    };
    let unknown = snapshot
        .unknown()
        .filter_map(|(_, share)| share.network.as_ref());
    let networks = snapshot
        .here()
        .map(|(_, other)| &other.share.network)
        .chain(unknown);
    let is_loose = !view.node.strict_isolation && view.share.network.advertised.default_vrf;
    let is_foreign = |subnet: Prefix| {
        !view
            .share
            .network
            .prefixes()
            .any(|own| own.overlaps(&subnet))
    };
    let others = networks.filter(|other| {
        let may_have_routes = other.advertised.default_vrf
            || stays_isolated(other) && other.prefixes().all(is_foreign);
        other.name != *view.name() && (other.name.is_default() || may_have_routes && !is_loose)
    });
    let route = |to| {
        let key = KernelKey::Route {
            table: vrf.table,
            to,
            metric: LAST_METRIC,
        };
        (key, KernelEntry::Route(RouteTarget::Unreachable))
    };
    others.flat_map(Network::prefixes).map(route).collect()
}

/// Without an uplink, the VRF has no default route, so that lookups continue in the host's own routes.
fn uses_main_table(view: NetworkView<'_>) -> bool {
    let advertised = view.share.network.advertised;
    !view.node.gateway.has_uplink() && (advertised.default_vrf || !advertised.own_vrf)
}

struct Builder {
    device: String,
    entries: Entries,
}

impl Builder {
    fn port(&mut self, vrf: Option<&Vrf>, addresses: &[InterfaceAddr], prefix_route: bool) {
        let device = || self.device.clone();
        let link = KernelEntry::Link {
            up: true,
            vrf: vrf.map(|vrf| vrf.device.clone()),
        };
        let key = KernelKey::Link { device: device() };
        self.entries.insert(key, link);
        for address in addresses {
            let key = KernelKey::Address {
                device: device(),
                address: *address,
            };
            let entry = KernelEntry::Address { prefix_route };
            self.entries.insert(key, entry);
        }
    }

    fn rule(&mut self, preference: u32, selector: RuleSelector, table: TableId, local: bool) {
        let key = KernelKey::Rule {
            preference,
            selector,
            table,
        };
        self.entries.insert(key, KernelEntry::Rule { local });
    }

    fn route(&mut self, table: TableId, to: Prefix, target: RouteTarget) {
        let metric = match target {
            RouteTarget::Unreachable => LAST_METRIC,
            RouteTarget::Device { .. } => route_metric(to.family(), 0),
        };
        let key = KernelKey::Route { table, to, metric };
        self.entries.insert(key, KernelEntry::Route(target));
    }

    /// Over the management port.
    fn inside(&mut self, table: TableId, to: Prefix, via: Option<IpAddr>, mtu: Option<u32>) {
        let target = RouteTarget::Device {
            device: Some(self.device.clone()),
            via,
            source: None,
            mtu,
        };
        self.route(table, to, target);
    }

    fn way_to_pods(&mut self, view: NetworkView<'_>) {
        let gateways = view.subnet_gateways();
        for to in view.share.network.prefixes() {
            let Some(via) = of_family(&gateways, to.family()) else {
                continue;
            };
            let selector = RuleSelector::To(to);
            self.rule(POD_RULE_PREFERENCE, selector, POD_RULE_TABLE, true);
            self.inside(POD_RULE_TABLE, to, Some(via), Some(view.share.mtu));
        }
    }

    /// The host's own traffic follows the pods into the tunnel. Forwarded traffic, such as the underlay's probes, does not.
    fn tunneled_pods(&mut self, view: NetworkView<'_>) {
        for to in view.share.network.prefixes() {
            self.rule(
                POD_RULE_PREFERENCE,
                RuleSelector::To(to),
                POD_RULE_TABLE,
                true,
            );
        }
        let gateways = view.subnet_gateways();
        for to in view.tunneled() {
            if let Some(via) = of_family(&gateways, to.family()) {
                self.inside(POD_RULE_TABLE, to, Some(via), Some(view.tunnel_mtu()));
            }
        }
    }

    /// The host uses BGP's routes, so that remote pods see the node's address. Without one, OVN may still have a retained route.
    fn fallback_to_pods(&mut self, view: NetworkView<'_>) {
        let gateways = view.subnet_gateways();
        for to in view.share.network.prefixes() {
            let Some(via) = of_family(&gateways, to.family()) else {
                continue;
            };
            let key = KernelKey::Route {
                table: MAIN_TABLE,
                to,
                metric: MAIN_METRIC,
            };
            let target = RouteTarget::Device {
                device: Some(self.device.clone()),
                via: Some(via),
                source: None,
                mtu: Some(view.share.mtu),
            };
            self.entries.insert(key, KernelEntry::Route(target));
        }
    }

    /// A UDP server on the wildcard address replies from the route's source, which must be the address that the pod used.
    /// `nft` gives the host's own connections the management port's address.
    fn local_pods(&mut self, view: NetworkView<'_>) {
        for to in &view.share.host_subnets {
            self.rule(
                POD_RULE_PREFERENCE,
                RuleSelector::To(*to),
                POD_RULE_TABLE,
                true,
            );
            let target = RouteTarget::Device {
                device: Some(self.device.clone()),
                via: None,
                source: view.gateway_address(to.family()),
                mtu: None,
            };
            self.route(POD_RULE_TABLE, *to, target);
        }
    }

    /// Pods without a route: all of BGP's routes to pods are better than this.
    fn unreachable(&mut self, view: NetworkView<'_>, table: TableId) {
        for to in view.share.network.prefixes().filter(|_| view.discards()) {
            self.route(table, to, RouteTarget::Unreachable);
        }
    }

    fn vrf(&mut self, view: NetworkView<'_>, vrf: &Vrf, addresses: &[InterfaceAddr]) {
        let table = vrf.table;
        let entry = KernelEntry::Vrf { table, up: true };
        let device = vrf.device.clone();
        self.entries.insert(KernelKey::Vrf { device }, entry);
        let by_kernel = view.datapath().exit.is_host() && view.datapath().carrier.is_routed();
        // What the kernel itself routes between nodes must not find remote pods on the port.
        self.port(Some(vrf), addresses, !by_kernel);
        if by_kernel {
            self.own_subnets(view, table);
            self.unreachable(view, table);
        } else {
            self.all_subnets(view, table);
        }
        self.outside(view, table);
        if view.datapath().carrier == Carrier::MacVrf {
            self.pin_router(view);
        }
        self.entries.extend(services::vrf(view, table));
        self.vrf_rules(view, table);
        self.entries.extend(super::host_guard::entries(view));
    }

    /// Gives the host's next hops on a bridged segment the gateway's MAC address, because others could answer for them.
    ///
    /// OVN answers for the masquerade address on any of the router's ports, and only the gateway's accepts the host's packets.
    /// An external host could announce the gateway's own address.
    fn pin_router(&mut self, view: NetworkView<'_>) {
        let gateways = view.subnet_gateways();
        let Some(mac) = mac_of(&gateways) else {
            return;
        };
        let own = gateways.iter().map(|gateway| gateway.ip);
        for ip in own.chain(view.management_masquerade()) {
            let device = self.device.clone();
            let key = KernelKey::Neighbor { device, ip };
            self.entries.insert(key, KernelEntry::Neighbor { mac });
        }
    }

    fn own_subnets(&mut self, view: NetworkView<'_>, table: TableId) {
        let gateways = view.subnet_gateways();
        for subnet in &view.share.host_subnets {
            if let Some(via) = of_family(&gateways, subnet.family()) {
                self.inside(table, Prefix::host(via), None, None);
                self.inside(table, *subnet, Some(via), None);
            }
            // Probe replies end at this address's neighbor entry. The cluster router would broadcast an ARP request for each.
            if let Some(source) = PodPath::Host.probe_source(*subnet) {
                self.inside(table, Prefix::host(source), None, None);
            }
        }
    }

    /// Layer-2 networks have one segment, which the address' own route covers.
    fn all_subnets(&mut self, view: NetworkView<'_>, table: TableId) {
        if view.share.network.topology == Topology::Layer2 {
            return;
        }
        let gateways = view.subnet_gateways();
        for to in view.share.network.prefixes() {
            if let Some(via) = of_family(&gateways, to.family()) {
                self.inside(table, to, Some(via), None);
            }
        }
    }

    /// The way out: over the node's own next hops, unless the network is advertised into its own VRF alone; else nowhere, so
    /// that nothing of the network leaves by main.
    fn outside(&mut self, view: NetworkView<'_>, table: TableId) {
        let advertised = view.share.network.advertised;
        let only_own_vrf = advertised.own_vrf && !advertised.default_vrf;
        for family in view.share.network.families() {
            // The main table's rules would lead masquerade addresses into other VRFs.
            let masquerade = view
                .node
                .masquerade_subnet(family)
                .filter(|_| uses_main_table(view));
            let outside = masquerade.unwrap_or(Prefix::all(family));
            self.route(table, outside, RouteTarget::Unreachable);
            let gateway = &view.node.gateway;
            let mut next_hops = gateway.next_hops.iter();
            let next_hop = next_hops.find(|ip| Family::of(**ip) == family);
            if let Some(via) = next_hop.filter(|_| !only_own_vrf) {
                let target = RouteTarget::Device {
                    device: Some(gateway.bridge.clone()),
                    via: Some(*via),
                    source: None,
                    mtu: Some(view.share.mtu),
                };
                self.route(table, outside, target);
            }
        }
        for address in view.management_masquerade() {
            let to = Prefix::host(address);
            self.inside(table, to, None, Some(view.share.mtu));
        }
    }

    fn vrf_rules(&mut self, view: NetworkView<'_>, table: TableId) {
        let network = &view.share.network;
        for family in network.families() {
            let selector = RuleSelector::Mark(family, mark(network.id));
            self.rule(VRF_RULE_PREFERENCE, selector, table, false);
        }
        let masquerade = view.management_masquerade();
        let subnets = network.prefixes();
        let subnets = subnets.filter(|_| network.advertised.default_vrf);
        for to in masquerade.into_iter().map(Prefix::host).chain(subnets) {
            let selector = RuleSelector::To(to);
            self.rule(VRF_RULE_PREFERENCE, selector, table, false);
        }
    }
}

/// The management port on the integration bridge; `None` while the node has no subnet.
#[must_use]
pub fn port(view: NetworkView<'_>) -> Option<InternalPort> {
    let network = &view.share.network;
    Some(InternalPort {
        bridge: INTEGRATION_BRIDGE.to_owned(),
        name: management_device(network.id),
        mac: mac_of(&view.management())?,
        iface_id: network.name.management_lsp(&view.node.name),
        mtu: view.share.mtu,
        owner: network.name.to_string(),
    })
}
