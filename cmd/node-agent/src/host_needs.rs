//! What the pod network needs from its host. No I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use host::firewall::Flow;
use model::encryption::{DEVICE_PREFIX, PORTS};
use model::gateway::GatewayMode;
use model::names::management_device;
use model::network::Routing;
use model::{Family, Prefix};
use plan_node::{NetworkView, Snapshot};
use settings::{Config, Encryption, Profile};

/// A protocol and a port.
pub(crate) type Port = (&'static str, u16);

pub(crate) const BGP: Port = ("tcp", 179);
const BFD: Port = ("udp", 3784);
const GENEVE: Port = ("udp", 6081);
pub(crate) const VXLAN: Port = ("udp", model::evpn::PORT);
pub(crate) const WIREGUARD: [Port; 2] = [("udp", PORTS[0]), ("udp", PORTS[1])];
/// Also those of multihop BFD and of the health checks for EgressIPs, which not every node uses.
pub(crate) const ALL_PORTS: [Port; 5] = [BGP, BFD, ("udp", 4784), GENEVE, ("tcp", 9107)];

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct HostNeeds {
    /// The traffic that must pass the firewall.
    pub(crate) flows: Vec<Flow>,
    /// The devices that carry only pod traffic. A final `+` is a wildcard.
    pub(crate) devices: Vec<String>,
    pub(crate) bridge: String,
    /// The Service and masquerade ranges, which the host forwards through the bridge.
    pub(crate) bridge_ranges: Vec<Prefix>,
    /// The ranges of the networks whose pod addresses the host forwards.
    pub(crate) pod_ranges: Vec<Prefix>,
    /// The node's address, if the tunnel address is no longer one of the host's.
    pub(crate) new_tunnel_address: Option<IpAddr>,
}

fn hosts<'a>(addresses: impl IntoIterator<Item = &'a IpAddr>) -> Vec<Prefix> {
    addresses.into_iter().copied().map(Prefix::host).collect()
}

impl HostNeeds {
    /// `None` without the CNI plugin, and until the node and its networks are known.
    pub(crate) fn of(snapshot: &Snapshot, settings: &Config) -> Option<Self> {
        if !settings.pod_network.cni || snapshot.unlisted || snapshot.awaits_lists() {
            return None;
        }
        let views = Vec::from_iter(snapshot.here().map(|(_, view)| view));
        let default = *views.iter().find(|view| view.name().is_default())?;
        let node = default.node;
        let routed = views
            .iter()
            .filter(|view| view.name().is_default() || view.is_advertised());
        let vrfs = views
            .iter()
            .filter_map(|view| Some(view.share.vrf.as_ref()?.device.clone()));
        let families = default.share.network.families();
        let ranges = node
            .service_cidrs
            .iter()
            .chain(&node.masquerade_subnets)
            .copied();
        let mut flows = inputs(default, &ports(&views, settings));
        if node.mode == GatewayMode::Local {
            flows.extend(views.iter().copied().flat_map(forwarded));
        }
        flows.retain(|flow| !flow.sources.is_empty() && !flow.destinations.is_empty());
        let new_tunnel_address = match snapshot.machine.encap_ips.as_slice() {
            [old] if snapshot.machine.host_cidrs.iter().all(|own| own.ip != *old) => node
                .gateway
                .address(Family::of(*old))
                .filter(|new| new != old),
            _ => None,
        };
        Some(Self {
            flows,
            devices: std::iter::once("ovn-k8s-+".to_owned())
                .chain(vrfs)
                .chain(
                    (settings.encryption != Encryption::None).then(|| format!("{DEVICE_PREFIX}+")),
                )
                .collect(),
            bridge: node.gateway.bridge.clone(),
            bridge_ranges: ranges
                .filter(|range| families.contains(&range.family()))
                .collect(),
            pod_ranges: routed
                .flat_map(|view| view.share.network.prefixes())
                .collect(),
            new_tunnel_address,
        })
    }

    /// Adds the VXLAN packets of the other nodes.
    pub(crate) fn with_evpn(
        mut self,
        snapshot: &Snapshot,
        site: Option<&plan_node::evpn::Site>,
    ) -> Self {
        let tenants = site.into_iter().flat_map(|site| site.tenants.values());
        let ends = BTreeSet::from_iter(tenants.map(|tenant| (tenant.address, &tenant.evpn.cidrs)));
        let uplinks = snapshot
            .here()
            .next()
            .map(|(_, view)| uplinks(view))
            .unwrap_or_default();
        for (own, peers) in ends.into_iter().filter(|(_, peers)| !peers.is_empty()) {
            let mut flow = Flow::new(Family::V4, (peers, &uplinks), (&hosts(&[own.into()]), &[]));
            flow.port = Some(VXLAN);
            self.flows.push(flow);
        }
        self
    }

    /// The iptables options that select forwarded pod traffic. Addresses alone could be spoofed, or chosen by a tenant.
    pub(crate) fn iptables_matches(&self, family: Family) -> Vec<String> {
        let ranges = self
            .bridge_ranges
            .iter()
            .filter(|range| range.family() == family);
        let bridge = &self.bridge;
        let by_range = ranges.flat_map(|range| {
            [
                format!("-s {range} -i {bridge}"),
                format!("-d {range} -o {bridge}"),
            ]
        });
        let by_device = self
            .devices
            .iter()
            .flat_map(|device| [format!("-i {device}"), format!("-o {device}")]);
        by_device.chain(by_range).collect()
    }
}

/// A session with a router works even if only the node can open it, so unmanaged routing needs no port.
fn ports(views: &[NetworkView<'_>], settings: &Config) -> BTreeSet<Port> {
    let mut ports = BTreeSet::from_iter(
        WIREGUARD
            .into_iter()
            .filter(|_| settings.encryption != Encryption::None),
    );
    for view in views {
        if view
            .no_overlay()
            .is_some_and(|options| options.routing == Routing::Managed)
        {
            ports.insert(BGP);
            ports.extend((settings.managed.profile == Profile::Resilient).then_some(BFD));
        }
        ports.extend((view.is_overlay() || view.has_tunnels()).then_some(GENEVE));
    }
    ports
}

fn uplinks(view: NetworkView<'_>) -> Vec<String> {
    let gateway = &view.node.gateway;
    match gateway.routed_links.as_slice() {
        [] => vec![
            gateway
                .host_interface
                .as_ref()
                .unwrap_or(&gateway.bridge)
                .clone(),
        ],
        links => links.to_vec(),
    }
}

fn inputs(view: NetworkView<'_>, ports: &BTreeSet<Port>) -> Vec<Flow> {
    let node = view.node;
    let (own, uplinks) = (hosts(&node.host_addresses), uplinks(view));
    let mut flows = Vec::new();
    for port in ports {
        let peers = match *port {
            GENEVE => hosts(node.remotes.values().flat_map(|remote| &remote.encap_ips)),
            _ => hosts(node.node_addresses.difference(&node.host_addresses)),
        };
        for family in view.share.network.families() {
            let mut flow = Flow::new(family, (&peers, &uplinks), (&own, &[]));
            flow.port = Some(*port);
            flows.push(flow);
        }
    }
    flows
}

/// Traffic between pods, and to node ports. Blocking external traffic may be deliberate.
fn forwarded(view: NetworkView<'_>) -> Vec<Flow> {
    let (node, share, uplinks) = (view.node, view.share, uplinks(view));
    let mut ports = vec![management_device(share.network.id)];
    ports.extend(share.vrf.iter().map(|vrf| vrf.device.clone()));
    let (ranges, bridge) = (
        Vec::from_iter(share.network.prefixes()),
        [node.gateway.bridge.clone()],
    );
    let (local, remote) = ((&*share.host_subnets, &*ports), (&*ranges, &*uplinks));
    let mut flows = Vec::new();
    for family in share.network.families() {
        if view.no_overlay().is_some() && !share.network.advertised.own_vrf {
            flows.extend([
                Flow::new(family, local, remote),
                Flow::new(family, remote, local),
            ]);
        }
        if view.name().is_default() && node.has_load_balancers() {
            let peers = hosts(node.node_addresses.difference(&node.host_addresses));
            let mut node_port =
                Flow::new(family, (&peers, &uplinks), (&node.service_cidrs, &bridge));
            node_port.is_translated = true;
            flows.push(node_port);
            // From another node's node port, it has that node's address.
            flows.extend(
                view.no_overlay()
                    .map(|_| Flow::new(family, (&peers, &uplinks), local)),
            );
        }
    }
    flows
}
