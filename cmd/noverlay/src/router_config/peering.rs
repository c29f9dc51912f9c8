//! Turns the nodes' FRR configurations into the router's view of each session.
//! Invariant: a pod subnet stands for all node subnets of its network, so filters need no change when a node joins.
//! Not here: neighbors and filters in raw configuration, apart from the generated EVPN lines and `raw_filters`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::rc::Rc;

use anyhow::{Context, ensure};
use frr::{NeighborConfig, NodeConfig, RouterConfig};
use model::address::ClusterSubnet;
use model::frr::{PrefixRange, RemoteAs};
use model::node::Node;
use model::originated::MAX_POD_ROUTES;
use model::{Family, Prefix};
use plan_cluster::ranges::Ranges;
use plan_cluster::{Cluster, GENERATED_PREFIX};

use super::pools::Pool;
use crate::conf::documents::Documents;
use crate::conf::render::{Asked, forecast};
use crate::raw_filters;

const SMALLEST_LIMIT: usize = 100;

/// The prefixes inside one prefix that have these lengths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Range {
    pub(super) prefix: Prefix,
    pub(super) lengths: (u8, u8),
}

impl Range {
    fn exact(prefix: Prefix) -> Self {
        Self {
            prefix,
            lengths: (prefix.bits(), prefix.bits()),
        }
    }

    fn addresses(prefix: Prefix) -> Self {
        let length = prefix.family().host_len();
        Self {
            prefix,
            lengths: (length, length),
        }
    }

    fn advertised(prefix: Prefix, pods: &[ClusterSubnet]) -> Self {
        let network = pods
            .iter()
            .find(|range| range.cidr.contains(&prefix) && range.host_len == prefix.bits());
        Self {
            prefix: network.map_or(prefix, |range| range.cidr),
            ..Self::exact(prefix)
        }
    }

    fn received(&PrefixRange { prefix, ge, le }: &PrefixRange) -> Self {
        let longest = le.or(ge.map(|_| prefix.family().host_len()));
        Self {
            prefix,
            lengths: (
                ge.unwrap_or(prefix.bits()),
                longest.unwrap_or(prefix.bits()),
            ),
        }
    }
}

/// The notation of prefix lists.
impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.prefix)?;
        let bounds = [("ge", self.lengths.0), ("le", self.lengths.1)].into_iter();
        bounds
            .filter(|(_, length)| *length > self.prefix.bits())
            .try_for_each(|(word, length)| write!(f, " {word} {length}"))
    }
}

/// The router's BFD intervals in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bfd {
    pub(super) receive: u32,
    pub(super) transmit: u32,
    pub(super) multiplier: u32,
}

/// The settings that the nodes of a router usually share.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Options {
    /// `None` if the node accepts any external AS.
    pub(super) router_as: Option<u32>,
    /// The node's VRF.
    pub(super) vrf: String,
    pub(super) families: Vec<Family>,
    pub(super) port: Option<u16>,
    /// The keepalive and hold times in seconds.
    pub(super) timers: (u64, u64),
    pub(super) bfd: Option<Bfd>,
    pub(super) graceful_restart: bool,
    pub(super) multihop: bool,
    pub(super) has_password: bool,
    pub(super) has_evpn: bool,
}

impl Options {
    pub(super) fn router_as_text(&self) -> String {
        self.router_as
            .map_or_else(|| "any external AS".to_owned(), |asn| format!("AS {asn}"))
    }
}

/// One session between a node and a router.
pub(super) struct Peering {
    /// The router's address, or the node's interface.
    pub(super) router: String,
    pub(super) node: String,
    /// The node's address or the router's interface, if it is known.
    pub(super) neighbor: Option<String>,
    pub(super) node_as: u32,
    /// The AS number of the node's BGP instance, which `localASN` does not change.
    pub(super) instance_as: u32,
    pub(super) options: Options,
    advertised: BTreeSet<Range>,
    /// The ranges of a border node, and the host routes of Layer 2 pods. No node needs them back.
    redistributed: BTreeSet<Range>,
    received: BTreeSet<Range>,
    pub(super) receives_all: bool,
    /// What any node advertises in the same VRF.
    in_vrf: Rc<BTreeSet<Range>>,
    /// The pools of which any node advertises an address in the same VRF.
    pub(super) pools: Rc<[Pool]>,
}

impl Peering {
    pub(super) fn router_ip(&self) -> Option<IpAddr> {
        self.router.parse().ok()
    }

    pub(super) fn is_internal(&self) -> bool {
        self.options.router_as == Some(self.node_as)
    }

    pub(super) fn known_neighbor(&self) -> anyhow::Result<&str> {
        let (node, router) = (&self.node, &self.router);
        ensure!(
            !self.router_ip().is_some_and(is_link_local),
            "node {node} peers with the link-local address {router}, so the router's interface is unknown; give the neighbor an interface instead of an address"
        );
        self.neighbor.as_deref().with_context(|| match self.router_ip() {
            Some(_) => format!("the address of node {node} towards {router} is unknown; set the neighbor's sourceaddress to an IP address"),
            None => format!("the session on {router} of node {node} is unnumbered; name the router's end with --interface {node}=NAME"),
        })
    }
}

/// The sessions of one BGP instance.
pub(super) struct Router<'a> {
    pub(super) asn: u32,
    pub(super) peerings: &'a [Peering],
}

impl Router<'_> {
    pub(super) fn id(&self) -> Option<IpAddr> {
        self.peerings
            .iter()
            .filter_map(Peering::router_ip)
            .find(IpAddr::is_ipv4)
    }
}

/// The filters that several sessions share, because egress and load-balancer addresses move between nodes.
pub(super) struct Filters {
    pub(super) accept: BTreeSet<Range>,
    pub(super) send: BTreeSet<Range>,
    /// Prefixes per neighbor and IP family.
    pub(super) limit: usize,
    pub(super) has_pod_routes: bool,
}

impl Filters {
    pub(super) fn of(peerings: &[Peering]) -> Self {
        let (mut accept, mut send) = (BTreeSet::<Range>::new(), BTreeSet::new());
        for one in peerings {
            accept.extend(one.advertised.iter().chain(&one.redistributed));
            let is_usable = |range: &&Range| one.options.families.contains(&range.prefix.family());
            // A single address can also move to another router's nodes.
            let addresses = one
                .in_vrf
                .iter()
                .filter(|range| range.prefix == Prefix::host(range.prefix.network()));
            accept.extend(addresses.filter(is_usable));
            let defaults = Family::ALL.map(Prefix::all).map(Range::exact);
            let all = one
                .in_vrf
                .iter()
                .chain(&defaults)
                .filter(|_| one.receives_all);
            send.extend(one.received.iter().chain(all).filter(is_usable));
        }
        let redistributed = BTreeSet::from_iter(peerings.iter().flat_map(|one| &one.redistributed));
        let segments = Family::ALL.map(|family| {
            let all = redistributed.iter().filter(|r| r.prefix.family() == family);
            all.filter(|r| r.lengths.0 > r.prefix.bits()).count()
        });
        let pod_routes = MAX_POD_ROUTES * segments.into_iter().max().unwrap_or_default();
        let pools = BTreeSet::from_iter(peerings.iter().flat_map(|one| one.pools.iter()));
        let pool_routes: usize = pools.iter().map(|pool| pool.routes()).sum();
        let limit = (2 * accept.len()).max(SMALLEST_LIMIT) + pod_routes + pool_routes;
        let families = BTreeSet::from_iter(peerings.iter().flat_map(|one| &one.options.families));
        for pool in pools {
            accept
                .retain(|range| range.lengths.0 != range.prefix.bits() || !pool.has(&range.prefix));
            let usable = pool
                .prefixes
                .iter()
                .filter(|p| families.contains(&p.family()));
            accept.extend(usable.copied().map(Range::addresses));
        }
        Self {
            limit,
            has_pod_routes: pod_routes > 0,
            accept,
            send,
        }
    }
}

/// All sessions with neighbors that are not nodes, by router. A node without a valid configuration is a problem.
pub(super) fn all(
    documents: &Documents,
    world: &Cluster,
    pools: &[Pool],
    problems: &mut Vec<String>,
) -> Vec<Peering> {
    let pods = Vec::from_iter(
        Ranges::all(world)
            .into_values()
            .flat_map(|ranges| ranges.list)
            .chain(super::evpn::vtep_ranges(world)),
    );
    let own = BTreeSet::from_iter(documents.nodes.values().flat_map(Node::own_addresses));
    let mut out = Vec::new();
    for node in world.nodes.values() {
        let asked = Asked {
            node: node.name.clone(),
            labels: BTreeMap::new(),
            namespace: world.frr_namespace.clone(),
            not_listening: BTreeSet::new(),
        };
        let forecast = forecast(documents, &asked);
        problems.extend(
            forecast
                .conflicts
                .iter()
                .map(|why| format!("node {} is left out: {why}", node.name)),
        );
        let Some(config) = &forecast.config else {
            continue;
        };
        for router in &config.routers {
            let external = router
                .neighbors
                .iter()
                .filter(|neighbor| neighbor.peer.ip().is_none_or(|ip| !own.contains(&ip)));
            let mut own = Vec::from_iter(
                external.map(|neighbor| peering(node, config, router, neighbor, &pods)),
            );
            drop_bootstrap_prefixes(documents, node, &mut own, problems);
            out.extend(own);
        }
    }
    share_within_vrfs(&mut out, pools);
    out.sort_by(|a, b| (&a.router, &a.options).cmp(&(&b.router, &b.options)));
    out
}

/// A node reports its own bootstrap file, so that file may add only the node's InternalIPs to a filter.
fn drop_bootstrap_prefixes(
    documents: &Documents,
    node: &Node,
    peerings: &mut [Peering],
    problems: &mut Vec<String>,
) {
    let objects = documents.bootstrap.get(&node.name).into_iter().flatten();
    for prefix in objects
        .clone()
        .flat_map(|object| frr::api_server::prefixes(object))
    {
        problems.push(format!("the bootstrap file of node {} advertises the API server's address {prefix}; add it to the filter yourself if you expect it", node.name));
    }
    let prefixes = objects
        .flat_map(|object| &object.routers)
        .flat_map(|router| &router.prefixes);
    for prefix in prefixes.filter(|prefix| {
        node.internal_ips
            .iter()
            .all(|ip| Prefix::host(*ip) != **prefix)
    }) {
        for one in peerings.iter_mut() {
            if one.advertised.remove(&Range::exact(*prefix)) {
                problems.push(format!("the bootstrap file of node {} advertises {prefix} to {}; add it to the filter yourself if you expect it", node.name, one.router));
            }
        }
    }
}

fn share_within_vrfs(out: &mut [Peering], pools: &[Pool]) {
    let mut by_vrf: BTreeMap<String, Rc<BTreeSet<Range>>> = BTreeMap::new();
    for one in out.iter() {
        Rc::make_mut(by_vrf.entry(one.options.vrf.clone()).or_default()).extend(&one.advertised);
    }
    for (vrf, ranges) in &by_vrf {
        let is_used = |pool: &&Pool| ranges.iter().any(|range| pool.has(&range.prefix));
        let used: Rc<[Pool]> = pools.iter().filter(is_used).cloned().collect();
        for one in out.iter_mut().filter(|one| one.options.vrf == *vrf) {
            (one.in_vrf, one.pools) = (Rc::clone(ranges), Rc::clone(&used));
        }
    }
}

fn peering(
    node: &Node,
    config: &NodeConfig,
    router: &RouterConfig,
    neighbor: &NeighborConfig,
    pods: &[ClusterSubnet],
) -> Peering {
    let (session, ip) = (&neighbor.session, neighbor.peer.ip());
    let node_as = session.local_as.unwrap_or(router.asn).get();
    let router_as = match session.remote_as {
        RemoteAs::Number(asn) => Some(asn.get()),
        RemoteAs::Internal => Some(node_as),
        RemoteAs::External => None,
    };
    let (own, is_remote) = own_address(node, router, neighbor);
    let profile = config
        .bfd_profiles
        .iter()
        .find(|profile| session.bfd_profile.as_ref() == Some(&profile.name));
    Peering {
        router: ip.map_or_else(|| neighbor.peer.as_str().to_owned(), |ip| ip.to_string()),
        node: node.name.as_str().escape_default().to_string(),
        neighbor: own.map(|own| own.to_string()),
        node_as,
        instance_as: router.asn.get(),
        options: Options {
            router_as,
            vrf: router.vrf.clone(),
            families: Family::ALL
                .into_iter()
                .filter(|family| neighbor.families().has(*family))
                .collect(),
            port: session.port,
            timers: session
                .keepalive_time
                .zip(session.hold_time)
                .unwrap_or((60, 180)),
            bfd: profile.map(|profile| Bfd {
                receive: profile.transmit_interval.unwrap_or(300),
                transmit: profile.receive_interval.unwrap_or(300),
                multiplier: profile.detect_multiplier.unwrap_or(3),
            }),
            graceful_restart: session.graceful_restart,
            multihop: if router_as == Some(node_as) {
                is_remote
            } else {
                session.ebgp_multi_hop
            },
            has_password: session.password.is_some(),
            has_evpn: super::evpn::is_active(config, router, neighbor),
        },
        advertised: neighbor
            .advertise
            .prefixes
            .iter()
            .map(|prefix| Range::advertised(*prefix, pods))
            .collect(),
        redistributed: redistributed(config, &neighbor.id(&router.vrf)),
        received: BTreeSet::from_iter(neighbor.receive.prefixes.iter().map(Range::received)),
        receives_all: neighbor.receive.all,
        in_vrf: Rc::default(),
        pools: Rc::default(),
    }
}

/// Only generated objects count, because a node reports its own bootstrap file.
fn redistributed(config: &NodeConfig, stem: &str) -> BTreeSet<Range> {
    let generated = config.raw.iter();
    let generated = generated.filter(|raw| raw.source.name.starts_with(GENERATED_PREFIX));
    let entries = generated.flat_map(|raw| raw_filters::allowed(&raw.config));
    let range = |entry: raw_filters::Allowed<'_>| {
        let (prefix, longest) = (entry.prefix, entry.prefix.family().host_len());
        let length = if entry.is_per_address {
            longest
        } else {
            prefix.bits()
        };
        Range {
            prefix,
            lengths: (length, length),
        }
    };
    entries
        .filter(|entry| entry.stem == stem)
        .map(range)
        .collect()
}

/// The node's address in a session, and whether the router is on another segment.
fn own_address(
    node: &Node,
    router: &RouterConfig,
    neighbor: &NeighborConfig,
) -> (Option<IpAddr>, bool) {
    let (session, ip) = (&neighbor.session, neighbor.peer.ip());
    let interfaces = node
        .primary
        .known()
        .into_iter()
        .chain(node.host_cidrs.known())
        .flatten();
    let on_link = ip.and_then(|ip| {
        Some(
            interfaces
                .clone()
                .find(|own| own.subnet().contains_ip(ip))?
                .ip,
        )
    });
    let internal = node
        .internal_ips
        .iter()
        .find(|own| router.vrf.is_empty() && ip.map(Family::of) == Some(Family::of(**own)));
    let own = match &session.source {
        // The Node object does not say which address an interface has.
        Some(text) => text.parse().ok(),
        None if ip.is_some_and(is_link_local) => None,
        None => on_link.or(internal.copied()),
    };
    let is_remote = ip.is_some() && on_link.is_none() && interfaces.count() > 0;
    (ip.and(own), is_remote)
}

fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}
