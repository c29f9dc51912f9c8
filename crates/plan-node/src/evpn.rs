//! What a node needs for its EVPN networks, besides the topology of a no-overlay network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use model::evpn::{Addresses, Evpn, PORT};
use model::nb::Owner;
use model::pod_addresses::PodAddresses;
use model::{NetworkName, NodeName, Prefix};

use crate::build::north::rows_builder::RowsBuilder;
use crate::build::north::topology::mac_vrf;
pub use crate::compat::evpn::*;
use crate::datapath::Carrier;
use crate::prefixes::except;
use crate::snapshot::{NetworkView, Snapshot};
use crate::{Declared, Plan};

/// The EVPN settings of each network that has them.
pub type Settings = BTreeMap<NetworkName, Evpn>;

/// One network on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tenant {
    /// The network's ID.
    pub id: u16,
    /// Its settings.
    pub evpn: Evpn,
    /// This node's VTEP address.
    pub address: Ipv4Addr,
    /// The VRF device.
    pub vrf: String,
    /// The pod MTU.
    pub mtu: u32,
    /// Only with a MAC-VRF.
    pub segment: Option<Segment>,
}

/// How a Layer 2 network's switch meets the bridge.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Segment {
    /// The logical switch port.
    pub port: String,
    /// The gateway's and the management port's addresses, which all nodes share.
    pub shared: Vec<IpAddr>,
    /// This node's join addresses. The router receives their traffic at the MAC addresses that derive from them.
    pub join: Vec<IpAddr>,
    /// The address of every node's router in the first join subnet.
    pub router: IpAddr,
    /// The other nodes' addresses in that subnet.
    pub peers: BTreeMap<NodeName, IpAddr>,
}

/// All EVPN networks on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Site {
    /// Those that get devices.
    pub tenants: BTreeMap<NetworkName, Tenant>,
    /// Those that cannot be planned now, by ID. Their devices stay.
    pub unknown: BTreeMap<u16, Evpn>,
    /// Those that have no usable definition, and so no ID. Devices with their VNIs stay.
    pub waiting: Vec<Evpn>,
    /// The addresses of managed VTEPs.
    pub managed: BTreeSet<Ipv4Addr>,
    /// The sources that load balancers give to traffic for the host.
    pub masquerade: Vec<Prefix>,
    /// The IPv4 sources that pods can have: their own, and node addresses that are no VTEPs.
    pub pod_sources: BTreeSet<Prefix>,
    /// The IPv6 ranges of the pods that the underlay routes to this node.
    pub ipv6_pods: BTreeSet<Prefix>,
}

impl Site {
    /// `None` until the node and its networks are known.
    pub(crate) fn plan(
        snapshot: &Snapshot,
        declared: &Declared,
        settings: &Settings,
        addresses: &Addresses,
    ) -> Option<Self> {
        let node = snapshot
            .node
            .as_ref()
            .filter(|_| !snapshot.unlisted && !snapshot.awaits_lists())?;
        let mut site = Self {
            masquerade: node.masquerade_subnets.clone(),
            ..Self::default()
        };
        let views = BTreeMap::from_iter(snapshot.here());
        for (name, evpn) in settings {
            // FRR advertises every VXLAN device, so a network has none until a RouteAdvertisements selects it.
            let network = declared
                .networks
                .get(name)
                .filter(|network| network.advertised.own_vrf);
            let Some((network, address)) = network.zip(addresses.get(&evpn.vtep)) else {
                continue;
            };
            site.managed.extend(evpn.is_managed.then_some(address));
            match views
                .get(name)
                .and_then(|view| tenant(*view, evpn, *address))
            {
                Some(tenant) => drop(site.tenants.insert(name.clone(), tenant)),
                None => drop(site.unknown.insert(network.id, evpn.clone())),
            }
        }
        for evpn in declared
            .waiting()
            .filter_map(|(name, _)| settings.get(name))
        {
            let address = addresses.get(&evpn.vtep);
            site.managed.extend(address.filter(|_| evpn.is_managed));
            site.waiting.extend(address.map(|_| evpn.clone()));
        }
        if !site.is_empty() {
            let routed = views.values().filter(|view| {
                view.name().is_default() || view.share.network.advertised.default_vrf
            });
            let pods = routed.flat_map(|view| view.share.network.prefixes());
            let (ipv6, pods): (Vec<_>, Vec<_>) =
                pods.partition(|range| range.family() == model::Family::V6);
            site.ipv6_pods.extend(ipv6);
            let sources = pods
                .into_iter()
                .chain(node.node_addresses.iter().copied().map(Prefix::host));
            let vteps = BTreeSet::from_iter(settings.values().flat_map(|evpn| &evpn.cidrs));
            site.pod_sources.extend(sources.filter(|source| {
                source.family() == model::Family::V4
                    && !vteps.iter().any(|cidr| cidr.overlaps(source))
            }));
        }
        Some(site)
    }

    /// Leaves a network's devices as they are.
    pub(crate) fn set_aside(&mut self, name: &NetworkName) {
        let tenant = self.tenants.remove(name);
        self.unknown
            .extend(tenant.map(|tenant| (tenant.id, tenant.evpn)));
    }

    /// Adds the waiting networks that have devices to [`Self::unknown`]. `id_of` returns the network ID in the name of a VNI's device.
    pub fn identify_waiting(&mut self, id_of: impl Fn(u32) -> Option<u16>) {
        for evpn in &self.waiting {
            let id = evpn.vrfs().find_map(|vrf| id_of(vrf.vni));
            let is_free = |id: &u16| self.tenants.values().all(|tenant| tenant.id != *id);
            if let Some(id) = id.filter(is_free) {
                self.unknown.entry(id).or_insert_with(|| evpn.clone());
            }
        }
    }

    /// Whether the node needs nothing for EVPN.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tenants.is_empty() && self.unknown.is_empty() && self.waiting.is_empty()
    }
}

fn tenant(view: NetworkView<'_>, evpn: &Evpn, address: Ipv4Addr) -> Option<Tenant> {
    Some(Tenant {
        id: view.share.network.id,
        evpn: evpn.clone(),
        address,
        vrf: view.share.vrf.as_ref()?.device.clone(),
        mtu: view.share.mtu,
        segment: view.layer2().and_then(|_| segment(view)),
    })
}

fn segment(view: NetworkView<'_>) -> Option<Segment> {
    let shared = view.subnet_gateways().into_iter().chain(view.management());
    let peers = view
        .node
        .remotes
        .iter()
        .filter_map(|(name, remote)| Some((name.clone(), view.join_of(remote.id).first()?.ip)));
    Some(Segment {
        port: mac_vrf::port(view),
        shared: shared.map(|address| address.ip).collect(),
        join: view
            .gateway_join()
            .iter()
            .map(|address| address.ip)
            .collect(),
        router: view.cluster_join().first()?.ip,
        peers: peers.collect(),
    })
}

/// The switch port that leads to the external hosts of a bridged network. `None` for any other network.
#[must_use]
pub fn segment_port(view: NetworkView<'_>) -> Option<String> {
    (view.datapath().carrier == Carrier::MacVrf).then(|| mac_vrf::port(view))
}

/// Lets the pods of every network send VXLAN only to each other. Any other address may be a VTEP that would pass the frame to a tenant.
pub(crate) fn close_vxlan(snapshot: &Snapshot, plan: &mut Plan) {
    for (name, view) in snapshot.here() {
        let Some(planned) = plan.north.get_mut(&Owner::Network(name.clone())) else {
            continue;
        };
        let (mut rows, own) = (
            RowsBuilder::of(view),
            PodAddresses::of(&view.share.network).prefixes(),
        );
        for family in view.share.network.families() {
            let outside = except("dst", &[Prefix::all(family)], &own);
            // Replies bypass ACLs, so the source port is closed too.
            // A first fragment has port 0 if Open vSwitch neither reassembles nor reads it.
            rows.drop_on(
                &view.switch(),
                "from-lport",
                format!(
                    "{outside} && !ip.later_frag && (udp.dst == {{0, {PORT}}} || udp.src == {PORT})"
                ),
            );
        }
        planned.extend(rows.into_rows());
    }
}
