//! The node ports of all nodes. A pod's own switch balances them, so that policies and EgressIPs see the real ends.
//!
//! OVN needs a VIP for each address, so the total is limited. Pods cannot use other nodes' ports of the Services beyond it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::node::addresses::{BGP_PORT, FABRIC_UDP_PORTS, NodeAddresses, cover};
use model::prefixes::PrefixMap;
use model::{Family, NetworkName, ObjectKey, Prefix};

use crate::frontends::Frontend;
use crate::input::{Protocol, Service};
use crate::limits::MAX_NODE_FRONTENDS;

/// The size of an ACL that stands in for a Service's VIPs.
const ACL_PREFIXES: usize = 32;

/// Whether nodes trust each other's addresses on this port.
#[must_use]
pub fn is_fabric_port(protocol: Protocol, port: u16) -> bool {
    (protocol, port) == (Protocol::Tcp, BGP_PORT)
        || protocol == Protocol::Udp && FABRIC_UDP_PORTS.contains(&port)
}

/// The nodes' addresses, and the Services that listen on them.
#[derive(Debug, Default)]
pub struct NodePorts {
    /// The index of each address's node.
    pub(crate) addresses: BTreeMap<IpAddr, usize>,
    /// Contains all of `addresses`.
    pub(crate) cover: Vec<Prefix>,
    /// The same index for the default network's subnets, in which EndpointSlices list pods.
    subnets: PrefixMap<usize>,
    /// Whether replies that leave a user-defined network through its VRF reach every client of this node.
    pub vrfs_use_host_routes: bool,
    owners: BTreeMap<(Family, Protocol, u16), ObjectKey>,
    excess: BTreeSet<ObjectKey>,
}

impl NodePorts {
    /// Indexes all nodes.
    #[must_use]
    pub fn new(nodes: &[Arc<NodeAddresses>]) -> Self {
        let mut ports = Self::default();
        for (index, node) in nodes.iter().enumerate() {
            ports
                .addresses
                .extend(node.host.iter().map(|ip| (*ip, index)));
            for subnet in node.subnets_of(&NetworkName::default_network()) {
                ports.subnets.insert(*subnet, index);
            }
        }
        ports.cover = cover(
            ports.addresses.keys().copied().map(Prefix::host),
            ACL_PREFIXES,
        );
        ports
    }

    /// Shares the limit among all Services, oldest first. Returns those whose plans may change because of the others.
    pub fn set_services<'a>(
        &mut self,
        services: impl Iterator<Item = (&'a ObjectKey, &'a Service)> + Clone,
    ) -> BTreeSet<ObjectKey> {
        let counts = BTreeMap::from(Family::ALL.map(|family| {
            (
                family,
                self.addresses
                    .keys()
                    .filter(|ip| Family::of(**ip) == family)
                    .count(),
            )
        }));
        let mut listening = Vec::from_iter(
            services
                .clone()
                .filter(|(_, service)| ports(service).next().is_some()),
        );
        listening.sort_by_key(|(key, service)| (service.created, *key));
        let (old_owners, old_excess) = (
            std::mem::take(&mut self.owners),
            std::mem::take(&mut self.excess),
        );
        let mut left = MAX_NODE_FRONTENDS;
        for (key, service) in listening {
            self.owners
                .extend(ports(service).map(|port| (port, key.clone())));
            match left.checked_sub(
                ports(service)
                    .filter_map(|(family, ..)| counts.get(&family))
                    .sum(),
            ) {
                Some(rest) => left = rest,
                None => self.excess.extend([key.clone()]),
            }
        }
        let mut affected = &old_excess ^ &self.excess;
        if old_owners != self.owners {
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

    /// Whether a Service is beyond the limit.
    #[must_use]
    pub fn is_excess(&self, service: &ObjectKey) -> bool {
        self.excess.contains(service)
    }

    /// The Service whose node port this is, on any node.
    pub(crate) fn owner(&self, frontend: &Frontend) -> Option<&ObjectKey> {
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
        of_pod.or(self.addresses.get(&ip)).copied()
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
