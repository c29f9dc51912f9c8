//! The node ports of all nodes. A pod's own switch balances them, so that policies and EgressIPs see the real ends.
//!
//! OVN needs a VIP for each address and port, so only a few get one in advance. The others get it when a pod first uses them,
//! and an ACL holds back the pod's packets until then.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use model::node::addresses::{BGP_PORT, FABRIC_UDP_PORTS, NodeAddresses, aggregate, cover};
use model::prefixes::PrefixMap;
use model::{Family, NetworkName, ObjectKey, Prefix};
use pod_network::NodeNetwork;

use crate::frontends::Frontend;
use crate::input::{Protocol, Service};
use crate::limits::{MAX_NODE_FRONTENDS, PREPARED_NODE_FRONTENDS};
use crate::port_mappings;
use crate::sources::list;

/// The ACLs that replace VIPs share a second budget of the same size, but each may have this many prefixes.
const ACL_PREFIXES: usize = 32;

/// Without [`NodePorts::first_use`], the port group of the local pods that are outside [`NodePorts::restricted`].
pub const UNRESTRICTED_PORTS: &str = "noverlay_services_unrestricted";

/// A port on the addresses of all nodes.
pub type NodePort = (Family, Protocol, u16);

/// Whether nodes trust each other's addresses on this port.
#[must_use]
pub fn is_fabric_port(protocol: Protocol, port: u16) -> bool {
    (protocol, port) == (Protocol::Tcp, BGP_PORT)
        || protocol == Protocol::Udp && FABRIC_UDP_PORTS.contains(&port)
}

/// The nodes' addresses, and the Services that listen on them.
#[derive(Debug, Default)]
pub struct NodePorts {
    /// The indexes of each address's nodes. An anycast address has several.
    pub(crate) addresses: BTreeMap<IpAddr, Vec<usize>>,
    /// Contains all of `addresses` while any Service is beyond the limit.
    pub(crate) cover: Vec<Prefix>,
    /// The same index for the default network's subnets, in which EndpointSlices list pods.
    subnets: PrefixMap<usize>,
    /// Whether replies that leave a user-defined network through its VRF reach every client of this node.
    pub vrfs_use_host_routes: bool,
    /// The namespaces to which a policy, an EgressFirewall or an EgressIP may apply. `None` means all.
    pub restricted: Option<BTreeSet<String>>,
    /// The frontends that pods have used. The caller must enforce [`crate::ServicePlan::deferred`], and add to this set.
    /// With `None`, more VIPs are planned in advance, and the remaining node ports are closed if a policy may apply.
    pub first_use: Option<BTreeSet<Frontend>>,
    pub(crate) host_ports: port_mappings::Index,
    revision: u64,
    owners: BTreeMap<(Family, Protocol, u16), ObjectKey>,
    excess: BTreeSet<ObjectKey>,
}

impl NodePorts {
    /// Indexes all nodes.
    #[must_use]
    pub fn new(nodes: &[Arc<NodeAddresses>]) -> Self {
        let mut ports = Self {
            host_ports: port_mappings::Index::new(nodes),
            ..Self::default()
        };
        for (index, node) in nodes.iter().enumerate() {
            for ip in &node.host {
                ports.addresses.entry(*ip).or_default().push(index);
            }
            for subnet in node.subnets_of(&NetworkName::default_network()) {
                ports.subnets.insert(*subnet, index);
            }
        }
        ports
    }

    /// Shares the limit equally among namespaces. Returns the Services whose plans may change because of the others.
    pub fn set_services<'a>(
        &mut self,
        services: impl Iterator<Item = (&'a ObjectKey, &'a Service)> + Clone,
    ) -> BTreeSet<ObjectKey> {
        let listening = self.in_turns(services.clone());
        let (old_owners, old_excess) = (
            std::mem::take(&mut self.owners),
            std::mem::take(&mut self.excess),
        );
        let defers = self.first_use.is_some();
        let mut left = if defers {
            PREPARED_NODE_FRONTENDS
        } else {
            MAX_NODE_FRONTENDS
        };
        for (key, service, cost) in listening {
            self.owners
                .extend(ports(service).map(|port| (port, key.clone())));
            match left.checked_sub(cost) {
                Some(rest) => left = rest,
                None => self.excess.extend([key.clone()]),
            }
        }
        let mut affected = &old_excess ^ &self.excess;
        if !defers && old_excess.len() != self.excess.len() {
            let limit = (MAX_NODE_FRONTENDS / self.excess.len().max(1)).max(ACL_PREFIXES);
            self.cover = cover(self.addresses.keys().copied().map(Prefix::host), limit);
            affected.extend(self.excess.iter().cloned());
        }
        if old_owners != self.owners {
            self.revision += 1;
            let rivals = services.filter(|(_, service)| {
                service
                    .external_ips
                    .iter()
                    .chain(&service.load_balancer_ips)
                    .any(|ip| self.addresses.contains_key(ip))
            });
            affected.extend(rivals.map(|(key, _)| key.clone()));
        }
        affected
    }

    /// The Services with node ports and their numbers of VIPs, ordered by what their namespace needs up to and including them.
    fn in_turns<'a>(
        &self,
        services: impl Iterator<Item = (&'a ObjectKey, &'a Service)>,
    ) -> Vec<(&'a ObjectKey, &'a Service, usize)> {
        let mut counts: BTreeMap<Family, usize> = BTreeMap::new();
        for ip in self.addresses.keys() {
            *counts.entry(Family::of(*ip)).or_default() += 1;
        }
        let mut listening =
            Vec::from_iter(services.filter(|(_, service)| ports(service).next().is_some()));
        listening.sort_by_key(|(key, service)| (service.created, *key));
        let mut totals: BTreeMap<&str, usize> = BTreeMap::new();
        let mut turns = BTreeMap::new();
        for (position, (key, service)) in listening.into_iter().enumerate() {
            let cost: usize = ports(service)
                .filter_map(|(family, ..)| counts.get(&family))
                .sum();
            let total = totals.entry(key.namespace.as_str()).or_default();
            *total += cost;
            turns.insert((*total, position), (key, service, cost));
        }
        turns.into_values().collect()
    }

    /// All node ports of a Service that is beyond the limit.
    #[must_use]
    pub fn excess_ports(&self, key: &ObjectKey, service: &Service) -> BTreeSet<NodePort> {
        ports(service).filter(|_| self.is_excess(key)).collect()
    }

    /// The matches of the new connections to these ports that no VIP on a network's switch has translated.
    #[must_use]
    pub fn untranslated(
        &self,
        network: &NodeNetwork,
        ports: &BTreeSet<NodePort>,
    ) -> BTreeMap<(Family, Protocol), String> {
        let addresses = self.addresses().map(Prefix::host);
        let addresses = aggregate(addresses.filter(|address| !network.network.holds(address)));
        let mut numbers: BTreeMap<_, Vec<u16>> = BTreeMap::new();
        for &(family, protocol, number) in ports {
            numbers.entry((family, protocol)).or_default().push(number);
        }
        let matches = numbers.into_iter().filter_map(|((family, protocol), numbers)| {
            let to = list(addresses.iter().filter(|prefix| prefix.family() == family));
            let (ip, name, numbers) = (family.ovn_protocol(), protocol.name(), list(numbers));
            let text = format!("ct.new && ct_mark.natted == 0 && {ip}.dst == {{{to}}} && {name}.dst == {{{numbers}}}");
            (!to.is_empty()).then_some(((family, protocol), text))
        });
        matches.collect()
    }

    /// Whether a Service is beyond the limit.
    #[must_use]
    pub fn is_excess(&self, service: &ObjectKey) -> bool {
        self.excess.contains(service)
    }

    /// The Services that are beyond the limit.
    #[must_use]
    pub fn excess(&self) -> &BTreeSet<ObjectKey> {
        &self.excess
    }

    /// Whether a namespace is among [`Self::restricted`].
    #[must_use]
    pub fn is_restricted(&self, namespace: &str) -> bool {
        self.restricted
            .as_ref()
            .is_none_or(|all| all.contains(namespace))
    }

    /// Whether any namespace is among [`Self::restricted`].
    #[must_use]
    pub fn has_restrictions(&self) -> bool {
        self.restricted.as_ref().is_none_or(|all| !all.is_empty())
    }

    /// Changes whenever a node port gets or loses an owner.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The pod behind a `hostPort`.
    #[must_use]
    pub fn host_port(&self, frontend: &Frontend) -> Option<SocketAddr> {
        self.host_ports.pods.get(frontend).copied()
    }

    /// The indexes of the nodes whose host ports exceed a limit.
    pub fn excess_host_ports(&self) -> impl Iterator<Item = usize> {
        self.host_ports.limited.iter().copied()
    }

    /// The addresses of all nodes, except those of management ports.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.keys().copied()
    }

    /// The Service whose node port this is, on any node.
    #[must_use]
    pub fn owner(&self, frontend: &Frontend) -> Option<&ObjectKey> {
        self.addresses.get(&frontend.ip)?;
        self.owners
            .get(&(Family::of(frontend.ip), frontend.protocol, frontend.port))
    }

    /// The index of an endpoint's node.
    pub(crate) fn node_of(&self, ip: IpAddr) -> Option<usize> {
        let of_pod = self
            .subnets
            .overlapping(&Prefix::host(ip))
            .map(|(_, index)| index);
        of_pod.or_else(|| self.addresses.get(&ip)?.first()).copied()
    }
}

pub(crate) fn ports(service: &Service) -> impl Iterator<Item = (Family, Protocol, u16)> {
    let of = |ip: IpAddr| {
        service
            .ports
            .iter()
            .filter_map(move |port| Some((Family::of(ip), port.protocol, port.node_port?)))
    };
    service.cluster_ips.iter().copied().flat_map(of)
}
