//! What the planners are given: the node, and its share of each network.
//! In: facts, parsed and remembered by `facts`. Out: a value, and the addresses derived from it.
//! Invariant: every derived address has one function here (address plan: OVN-Kubernetes' join and node subnets).
//! Not here: decisions; a share with gaps gives a smaller plan, and `problems` names the gaps.

mod layer2;
mod network_view;
mod problems;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::address::{Family, InterfaceAddr, Mac, Prefix};
use model::gateway::{BgpDefault, GatewayMode};
use model::kernel::LinkFact;
use model::names::{NetworkName, NodeName};
use model::network::Network;
use model::node::NodeSubnets;
use model::ovs::{BridgeFact, patch_port};
use model::problem::Problem;

pub use problems::{NO_TRANSIT_ADDRESS, SUBNET_TOO_WIDE};

use crate::claims::Claims;
use crate::host_paths::HostPaths;
use crate::not_yet::NotYet;
pub use crate::vrf::Vrf;

/// The node with all its networks, at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// What does not depend on any network.
    pub machine: Machine,
    /// What every network's share is planned with; `None` until it was known whole once.
    pub node: Option<NodeView>,
    /// All networks that are declared, or may be.
    pub networks: BTreeMap<NetworkName, Share>,
    /// Networks have not been listed yet: there may be any beside those.
    pub unlisted: bool,
    /// Networks whose share rests on what was known before, or is unknown: what is missing now.
    pub stale: BTreeMap<NetworkName, NotYet>,
    /// What stands for networks; `None` until it could be read.
    pub standing: Option<Standing>,
    /// What keeps the plan of a share from being whole.
    pub problems: Vec<Problem>,
    /// What Nodes' annotations say and is not believed.
    pub ignored: Vec<Problem>,
}

impl Snapshot {
    /// The networks that this node has a share of, with it.
    pub fn here(&self) -> impl Iterator<Item = (&NetworkName, NetworkView<'_>)> {
        let shares = self
            .networks
            .iter()
            .filter_map(|(name, share)| match share {
                Share::Here(share) => Some((name, share)),
                Share::Unknown(_) | Share::Refused => None,
            });
        let node = self.node.as_ref();
        shares.filter_map(move |(name, share)| Some((name, NetworkView { node: node?, share })))
    }

    /// The networks that nothing can be planned for yet.
    pub fn unknown(&self) -> impl Iterator<Item = (&NetworkName, &UnknownShare)> {
        self.networks
            .iter()
            .filter_map(|(name, share)| match share {
                Share::Here(_) | Share::Refused => None,
                Share::Unknown(unknown) => Some((name, unknown)),
            })
    }

    /// Whether a network waits only for a list from the API server, as after every start.
    #[must_use]
    pub fn awaits_lists(&self) -> bool {
        self.unknown().any(|(name, _)| match self.stale.get(name) {
            Some(NotYet::Unsound(problem)) => problem.reason == crate::declared::NOT_LISTED,
            why => why == Some(&NotYet::Services),
        })
    }

    /// Networks that somebody has to mend, and of which nothing stands here, keep nothing of others from being taken away.
    pub(crate) fn refuse_what_never_stood(&mut self) {
        for (name, why) in &self.stale {
            if why.may_last(name)
                && self.has_nothing_of(name)
                && let Some(share @ Share::Unknown(_)) = self.networks.get_mut(name)
            {
                *share = Share::Refused;
            }
        }
    }

    /// Sets a network aside whose part of the plan breaks an invariant: what stands of it stays.
    pub(crate) fn set_aside(&mut self, name: &NetworkName) {
        let has_nothing = self.has_nothing_of(name);
        if let Some(share) = self.networks.get_mut(name)
            && let Share::Here(here) = share
        {
            let unknown = || UnknownShare {
                network: Some(here.network.clone()),
                host_subnets: here.host_subnets.clone(),
            };
            *share = if has_nothing {
                Share::Refused
            } else {
                Share::Unknown(unknown())
            };
        }
    }

    /// Whether it is known that neither rows nor a management port nor a patch port stand for a network.
    fn has_nothing_of(&self, name: &NetworkName) -> bool {
        let patch = patch_port(&self.machine.bridge, name, &self.machine.name);
        self.standing.as_ref().is_some_and(|standing| {
            !standing.owners.contains(name) && !standing.ports.contains(&patch)
        })
    }
}

/// What stands for networks on the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    /// The networks that rows of OVN_Northbound or management ports were made for.
    pub owners: BTreeSet<NetworkName>,
    /// Ports of the external bridge.
    pub ports: BTreeSet<String>,
}

/// A network on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Share {
    /// All that a plan needs is known, or was once: what was lost since changes nothing.
    Here(NetworkShare),
    /// Never known whole since this process started: what stands is left as it is.
    Unknown(UnknownShare),
    /// Somebody has to mend it, and nothing of it stands here: nothing is to.
    Refused,
}

/// A share that nothing can be planned for yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownShare {
    /// The network; `None` where its name is all that is known.
    pub network: Option<Network>,
    /// The node's own subnets of it, as far as known: enough to look after routes that were imported before.
    pub host_subnets: Vec<Prefix>,
}

/// The machine as it is, or was last read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// The node.
    pub name: NodeName,
    /// Name of the external bridge. Source: `[gateway] interface`.
    pub bridge: String,
    /// All links; `None` until they were read once.
    pub links: Option<Vec<LinkFact>>,
    /// Addresses of the bridge that the node's networks can use, the Node's InternalIPs first.
    pub bridge_addresses: Vec<InterfaceAddr>,
    /// All addresses that others may reach the node by, without pods' and management ports'.
    pub host_cidrs: Vec<InterfaceAddr>,
    /// The gateway; `None` until it was known whole once.
    pub gateway: Option<GatewayView>,
    /// The external bridge's ports as the conf database has them; `None` until they were read once.
    pub ports: Option<BridgeFact>,
    /// Where tunnels of overlays end on this node, sorted; none until ovn-controller is set up for them.
    pub encap_ips: Vec<IpAddr>,
    /// Source: `[gateway] mode`.
    pub mode: GatewayMode,
    /// Source: `[gateway] bgp-default`.
    pub bgp_default: BgpDefault,
    /// The admin's word on withdrawals that are retained. Source: annotation `noverlay.io/release-withdrawals`.
    pub release: Option<String>,
    /// What the Nodes say of each network's subnets, as far as it is believed; empty until the Nodes were listed.
    pub claims: BTreeMap<NetworkName, Claims>,
    /// Nodes beside OVN-Kubernetes, and the networks, with their subnets of each, whose pods' packets they take from the physical
    /// network. Source: annotation `noverlay.io/underlay-ready`.
    pub underlay_ready: BTreeMap<NodeName, NodeSubnets>,
    /// Of these networks those that a Node reports that is not known to be not ready.
    pub reported: BTreeSet<NetworkName>,
    /// The MAC addresses at which this node and those in the bridge's subnets receive each ready network's direct path.
    pub direct_macs: BTreeMap<NodeName, BTreeMap<NetworkName, Mac>>,
    /// Adopt mode: the settings that OVN-Kubernetes uses on this node.
    pub discovered: model::discovery::Parameters,
}

impl Machine {
    /// The link of the external bridge.
    #[must_use]
    pub fn bridge_link(&self) -> Option<&LinkFact> {
        let mut links = self.links.iter().flatten();
        links.find(|link| link.name == self.bridge)
    }

    /// The link that has the node's address: the bridge, unless that has no uplink. For a loopback address, it is the routed link with
    /// the smallest MTU.
    #[must_use]
    pub fn node_link(&self) -> Option<&LinkFact> {
        let Some(gateway) = self.gateway.as_ref().filter(|g| !g.has_uplink()) else {
            return self.bridge_link();
        };
        let names = match gateway.routed_links.as_slice() {
            [] => gateway.host_interface.as_slice(),
            routed => routed,
        };
        let links = self.links.iter().flatten();
        links
            .filter(|link| names.contains(&link.name))
            .min_by_key(|link| link.mtu)
    }
}

/// The node's way to the physical network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayView {
    /// The external bridge, `br-ex`.
    pub bridge: String,
    /// Its name in `ovn-bridge-mappings`, `physnet`.
    pub physical_network: String,
    /// MAC of the bridge, which host and gateway router share.
    pub mac: Mac,
    /// Addresses of the bridge that the gateway router shares; the first of each family is the node's address.
    pub addresses: Vec<InterfaceAddr>,
    /// Default routers; none means no default route in OVN.
    pub next_hops: Vec<IpAddr>,
    /// `Chassis.name` of this node in the Southbound DB (`external_ids:system-id`).
    pub chassis: String,
    /// The interface that has `addresses` if the bridge has no uplink. The host then routes everything that leaves OVN.
    pub host_interface: Option<String>,
    /// The other links that lead to nodes. Build mode has them only if `host_interface` is a loopback or dummy device.
    pub routed_links: Vec<String>,
}

impl GatewayView {
    /// Whether the bridge connects the gateway routers to the physical network.
    #[must_use]
    pub fn has_uplink(&self) -> bool {
        self.host_interface.is_none()
    }

    /// The node's address of a family.
    #[must_use]
    pub fn address(&self, family: Family) -> Option<IpAddr> {
        of_family(&self.addresses, family)
    }
}

/// What a node is for all its networks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeView {
    /// The node.
    pub name: NodeName,
    /// Node id, from 2. Source: annotation `k8s.ovn.org/node-id`.
    pub id: u32,
    /// The node's gateway.
    pub gateway: GatewayView,
    /// `NAT.external_port_range`, for example `32768-60999`.
    pub ephemeral_port_range: String,
    /// This node's addresses. Source: its links.
    pub host_addresses: BTreeSet<IpAddr>,
    /// The host's other addresses and routes.
    pub host_paths: HostPaths,
    /// All nodes' addresses. Source: annotation `k8s.ovn.org/host-cidrs` and InternalIPs of every node.
    pub node_addresses: BTreeSet<IpAddr>,
    /// The API server's addresses outside of all networks of pods. Source: EndpointSlices of Service `default/kubernetes`.
    pub api_servers: BTreeSet<IpAddr>,
    /// Whether the Northbound schema has `NAT.match` (OVN 23.03 has not).
    pub nat_has_match: bool,
    /// Who forwards what leaves pods. Source: `[gateway] mode`.
    pub mode: GatewayMode,
    /// Addresses between host and OVN, of which each network of users has two. Source: `[gateway] v4-masquerade-subnet`,
    /// `v6-masquerade-subnet`.
    pub masquerade_subnets: Vec<Prefix>,
    /// Advertised networks do not reach each other on the node. Source: `[ovnkubernetesfeature] advertised-udn-isolation-mode`.
    pub strict_isolation: bool,
    /// Source: `[gateway] pod-bypass`.
    pub pod_bypass: PodBypass,
    /// Ranges of the cluster's Services. Source: `[kubernetes] service-cidrs`.
    pub service_cidrs: Vec<Prefix>,
    /// What the node does for Services of the default network that networks of users may use; `None` while it has no network
    /// of users and `[pod-network] services` is off.
    pub services: Option<Services>,
    /// Addresses of cluster routers where networks have an overlay, by node id. Source: `[clustermanager] v4-transit-subnet`,
    /// `v6-transit-subnet`.
    pub transit_subnets: Vec<Prefix>,
    /// The other nodes, where a network has an overlay.
    pub remotes: BTreeMap<NodeName, RemoteNode>,
    /// Adopt mode: the keys of the configuration file that contradict OVN-Kubernetes.
    pub contradictions: Vec<model::discovery::Contradiction>,
}

/// Whether pod-to-pod traffic avoids conntrack outside the pods' ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodBypass {
    /// The gateway router or the host tracks it, as in OVN-Kubernetes.
    Off,
    /// Only the pods' ports track it.
    On,
}

/// Services of the default network that networks of users may use. Source: `[default] udn-allowed-default-services`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Services {
    /// Their addresses (`Service.spec.clusterIPs`) by `namespace/name`, without those that no network can use.
    pub allowed: BTreeMap<String, BTreeSet<IpAddr>>,
    /// Whether the node-agent writes the load balancers. Source: `[pod-network] services`.
    pub load_balancers: bool,
}

impl Services {
    /// The addresses of a family.
    pub fn addresses(&self, family: Family) -> impl Iterator<Item = IpAddr> + '_ {
        let all = self.allowed.values().flatten().copied();
        all.filter(move |ip| Family::of(*ip) == family)
    }
}

/// Addresses of a masquerade subnet that have one meaning on every node (OVN-Kubernetes: the first five).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reserved {
    /// `.1`: what OVN sends to the host bears it.
    Ovn = 1,
    /// `.2`: the host's own, towards OVN.
    Host = 2,
    /// `.3`: the host's, for Services that keep to the node.
    HostLocal = 3,
    /// `.4`: next hop, for both sides, that nobody has.
    NextHop = 4,
    /// `.6`: the source of Service traffic that the host forwards for other clients.
    Forwarded = 6,
}

/// Another node, as an overlay reaches it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteNode {
    /// Its id. Source: annotation `k8s.ovn.org/node-id`.
    pub id: u32,
    /// What it is called in every Southbound DB. Source: annotation `k8s.ovn.org/node-chassis-id`.
    pub chassis: String,
    /// Where tunnels to it end. Source: annotation `k8s.ovn.org/node-encap-ips`, else `k8s.ovn.org/node-primary-ifaddr`.
    pub encap_ips: BTreeSet<IpAddr>,
}

impl NodeView {
    /// Whether `[pod-network] services` is on.
    #[must_use]
    pub fn has_load_balancers(&self) -> bool {
        self.services.as_ref().is_some_and(|s| s.load_balancers)
    }

    /// A reserved address of a family, with the masquerade subnet's length.
    #[must_use]
    pub fn reserved(&self, which: Reserved, family: Family) -> Option<InterfaceAddr> {
        let mut subnets = self.masquerade_subnets.iter();
        let subnet = subnets.find(|subnet| subnet.family() == family)?;
        nth_of_each(&[*subnet], which as u128).first().copied()
    }

    /// The masquerade subnet of a family.
    #[must_use]
    pub fn masquerade_subnet(&self, family: Family) -> Option<Prefix> {
        let mut subnets = self.masquerade_subnets.iter().copied();
        subnets.find(|subnet| subnet.family() == family)
    }

    /// What pods reach with a node's address whether their network's traffic is translated or not: nodes and the API server,
    /// which need no route back to pods. Source: design document 000, "SNAT Behavior".
    #[must_use]
    pub fn always_translated(&self) -> BTreeSet<IpAddr> {
        &self.node_addresses | &self.api_servers
    }
}

/// A network's share of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkShare {
    /// The network.
    pub network: Network,
    /// The node's own subnets of the network. Source: annotation `k8s.ovn.org/node-subnets`.
    pub host_subnets: Vec<Prefix>,
    /// Of an overlay: the other nodes' subnets of the network, and whose they are.
    pub remote_subnets: Vec<(Prefix, NodeName)>,
    /// MTU of pods and of the management port, bytes.
    pub mtu: u32,
    /// Whether the node's link carries larger packets than that.
    pub is_below_link_mtu: bool,
    /// Its VRF device, made or to be made; `None` for the default network, and while there can be none.
    pub vrf: Option<Vrf>,
    /// How it uses its tunnels.
    pub tunnels: Tunnels,
}

/// Build mode: the tunnels of a network that has a fallback, or whose transport has changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tunnels {
    /// The largest packet that they carry, in bytes. It can be below the pod MTU.
    pub mtu: Option<u32>,
    /// The remote subnets that bypass them.
    pub routed: BTreeSet<Prefix>,
}

/// One network on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NetworkView<'a> {
    /// The node.
    pub node: &'a NodeView,
    /// Its share.
    pub share: &'a NetworkShare,
}

/// Bits by which routes to another node's subnet may be longer than it: 256 routes.
const SPLIT: u8 = 8;

/// The `offset`-th address of each subnet that has one, with the subnet's length.
fn nth_of_each(subnets: &[Prefix], offset: u128) -> Vec<InterfaceAddr> {
    subnets
        .iter()
        .filter_map(|subnet| {
            Some(InterfaceAddr {
                ip: subnet.nth(offset)?,
                len: subnet.bits(),
            })
        })
        .collect()
}

/// The first address of a family.
pub(crate) fn of_family(addresses: &[InterfaceAddr], family: Family) -> Option<IpAddr> {
    addresses
        .iter()
        .map(|address| address.ip)
        .find(|ip| Family::of(*ip) == family)
}

/// MAC of a port with these addresses: from its first IPv4 address, else from its first.
pub(crate) fn mac_of(addresses: &[InterfaceAddr]) -> Option<Mac> {
    of_family(addresses, Family::V4)
        .or_else(|| of_family(addresses, Family::V6))
        .map(Mac::of_ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_takes_its_mac_from_the_first_ipv4_address() {
        let both: Vec<InterfaceAddr> = vec![
            "fd00:10::2/64".parse().unwrap(),
            "10.128.1.2/24".parse().unwrap(),
        ];
        assert_eq!(mac_of(&both).unwrap().to_string(), "0a:58:0a:80:01:02");
        assert_eq!(mac_of(&[]), None);
    }
}
