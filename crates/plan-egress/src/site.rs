//! What EgressIP needs to know about a node and its networks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::Exit;
use model::pod_addresses::PodAddresses;
use model::route::KernelRoute;
use model::{Family, InterfaceAddr, NetworkName, NodeName, Prefix};
use plan_node::{NetworkView, Snapshot};

use crate::claims::State;

/// Node-local services, such as a DNS cache, use this range.
const LINK_LOCAL: &str = "169.254.0.0/16";

/// A node and its networks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    pub(crate) node: NodeName,
    /// The other nodes' chassis.
    pub(crate) chassis: BTreeMap<NodeName, String>,
    pub(crate) networks: BTreeMap<NetworkName, Network>,
    /// Destinations that keep their usual path, and with it the isolation of networks. So do the nodes.
    pub(crate) exempt: BTreeSet<Prefix>,
    pub(crate) api_servers: BTreeSet<IpAddr>,
    /// The gateway's next hops, without the placeholder of a node that has no router.
    next_hops: Vec<IpAddr>,
    /// The networks that must be left unchanged.
    pub unknown: BTreeSet<NetworkName>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Network {
    pub(crate) switch: String,
    pub(crate) router: String,
    pub(crate) router_port: String,
    /// The peer of `router_port`.
    pub(crate) switch_port: String,
    pub(crate) subnets: Vec<Prefix>,
    /// The switch port that leads to a bridged network's external hosts, and their addresses.
    pub(crate) segment: Option<(String, Vec<Prefix>)>,
    /// The join addresses in use.
    pub(crate) join: Vec<Prefix>,
    /// The router's addresses on the transit switch. Empty without tunnels.
    pub(crate) transit: Vec<InterfaceAddr>,
    pub(crate) tunnel_mtu: u32,
}

impl Site {
    /// `None` until the node and its networks have been read.
    #[must_use]
    pub fn of(snapshot: &Snapshot) -> Option<Self> {
        let node = snapshot.node.as_ref().filter(|_| !snapshot.unlisted)?;
        let routed = snapshot.here().map(|(_, view)| &view.share.network);
        let routed = routed.chain(snapshot.unknown().flat_map(|(_, share)| &share.network));
        let routed =
            routed.filter(|network| network.name.is_default() || network.advertised.default_vrf);
        let mut exempt: BTreeSet<Prefix> = routed.flat_map(model::Network::prefixes).collect();
        exempt.extend(node.service_cidrs.iter().chain(&node.masquerade_subnets));
        exempt.extend(LINK_LOCAL.parse::<Prefix>());
        let mut next_hops = node.gateway.next_hops.clone();
        next_hops.retain(|hop| {
            !node
                .masquerade_subnets
                .iter()
                .any(|subnet| subnet.contains_ip(*hop))
        });
        Some(Self {
            next_hops,
            node: node.name.clone(),
            chassis: node
                .remotes
                .iter()
                .map(|(name, remote)| (name.clone(), remote.chassis.clone()))
                .collect(),
            networks: snapshot
                .here()
                .map(|(name, view)| (name.clone(), Network::of(view)))
                .collect(),
            exempt,
            api_servers: node.api_servers.clone(),
            unknown: snapshot.unknown().map(|(name, _)| name.clone()).collect(),
        })
    }

    /// Adds addresses of the API server, such as its load balancer's.
    #[must_use]
    pub fn with_api_servers(mut self, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        self.api_servers.extend(addresses);
        self
    }

    /// The gateway's next hops, for the families in which all `learned` routes lead to pods.
    #[must_use]
    pub fn next_hops(&self, learned: &[KernelRoute]) -> Vec<IpAddr> {
        let external = learned
            .iter()
            .filter(|route| !self.exempt.iter().any(|own| own.contains(&route.prefix)));
        let routed = BTreeSet::from_iter(external.map(|route| route.prefix.family()));
        self.next_hops
            .iter()
            .copied()
            .filter(|hop| !routed.contains(&Family::of(*hop)))
            .collect()
    }

    /// A network's subnets. `None` if its rows cannot be planned.
    #[must_use]
    pub fn subnets(&self, network: &NetworkName) -> Option<&[Prefix]> {
        Some(self.networks.get(network)?.subnets.as_slice())
    }

    /// The default network's subnets.
    #[must_use]
    pub fn default_subnets(&self) -> &[Prefix] {
        self.networks
            .get(&NetworkName::default_network())
            .map_or(&[], |network| &network.subnets)
    }

    /// The nodes that have taken addresses from this one, as far as their claims show.
    #[must_use]
    pub fn successors(&self, states: &BTreeMap<IpAddr, State>) -> BTreeMap<IpAddr, NodeName> {
        let successor = |(address, state): (&IpAddr, &State)| {
            let State::Yielded(claim) = state else {
                return None;
            };
            Some((
                *address,
                self.chassis.keys().find(|node| claim.is_of(node))?.clone(),
            ))
        };
        states.iter().filter_map(successor).collect()
    }
}

impl Network {
    fn of(view: NetworkView<'_>) -> Self {
        let has_transit = view.has_tunnels() && view.layer2().is_none();
        Self {
            switch: view.switch(),
            router: view.cluster_router().to_string(),
            router_port: view.switch_router_port(),
            subnets: view.share.network.prefixes().collect(),
            segment: plan_node::evpn::segment_port(view).map(|port| {
                let pods = PodAddresses::of(&view.share.network);
                (port, pods.external().to_vec())
            }),
            switch_port: match view.layer2() {
                Some(_) => model::nb::stotr(&view.switch()),
                None => model::nb::stor(&view.switch()),
            },
            join: join_addresses(view),
            transit: if has_transit {
                view.transit(view.node.id)
            } else {
                Vec::new()
            },
            tunnel_mtu: view.tunnel_mtu(),
        }
    }

    /// The router's transit address in the family of `address`.
    pub(crate) fn transit_for(&self, address: IpAddr) -> Option<&InterfaceAddr> {
        self.transit
            .iter()
            .find(|own| Family::of(own.ip) == Family::of(address))
    }
}

/// A tenant chooses its join subnets, and could otherwise exempt any external range. The default network's are configured.
fn join_addresses(view: NetworkView<'_>) -> Vec<Prefix> {
    if view.name().is_default() {
        return view.share.network.join_subnets.clone();
    }
    let remote = view.node.remotes.values().map(|remote| remote.id);
    let addresses = remote.chain([view.node.id]).flat_map(|id| view.join_of(id));
    model::node::addresses::aggregate(addresses.map(|own| Prefix::host(own.ip)))
}

/// The name includes the node, so that a move creates a new port binding.
pub(crate) fn port_name(exit: Exit<'_>) -> String {
    format!("egress{}-{}", exit.slot.number(), exit.node)
}
