//! The sessions over which border nodes pass the routers' routes to the other nodes, for replies to external clients.
//!
//! Invariant: their settings equal the managed fabric's, so that both merge into one session.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::frr::{FrrConfiguration, Neighbor, Receive, RemoteAs, Router};
use model::node::Node;
use model::{Asn, Family, NodeName, ObjectKey};

use super::Maker;
use crate::fabric;
use crate::generated::{self, DEFAULT_VRF, vrf_of};
use crate::world::{FabricSettings, FabricTopology, World};

/// Matches the routes that come from another AS.
const EXTERNAL: &str = "noverlay-external";
/// It follows the fabric's entry.
const ENTRY: u32 = 60_001;

/// A border node that learns routes from a router.
struct Border<'a> {
    node: &'a Node,
    source: &'a FrrConfiguration,
    asn: Asn,
    received: BTreeMap<Family, Receive>,
}

type Borders<'a> = BTreeMap<&'a NodeName, Border<'a>>;

impl<'a> Maker<'a, '_> {
    /// Includes the nodes that only keep their objects, because they still advertise.
    fn borders(&mut self) -> Borders<'a> {
        let mut borders = Borders::new();
        for node in self.world.nodes.values() {
            if !self.request.has_any_range(node) {
                continue;
            }
            for source in self.sources.clone() {
                let routers = source.routers.iter().filter(|r| vrf_of(r) == DEFAULT_VRF);
                for router in routers.filter(|_| source.node_selector.matches(&node.labels)) {
                    self.add_border(&mut borders, node, source, router);
                }
            }
        }
        borders
    }

    /// Records what a border node accepts from a router's neighbors.
    fn add_border(
        &mut self,
        borders: &mut Borders<'a>,
        node: &'a Node,
        source: &'a FrrConfiguration,
        router: &Router,
    ) {
        for neighbor in &router.neighbors {
            let Receive { all, prefixes } = &neighbor.receive;
            if !all && prefixes.is_empty() {
                continue;
            }
            let own = neighbor.session.local_as.unwrap_or(router.asn);
            if [RemoteAs::Internal, RemoteAs::Number(own)].contains(&neighbor.session.remote_as) {
                let why = "it is an iBGP peer, so border nodes do not pass its routes to the other nodes; use eBGP, or remove toReceive and give the nodes routes to the clients";
                self.draft.left_out.neighbor(neighbor.peer.as_str(), why);
                continue;
            }
            if let Some(first) = borders.values().next().filter(|b| b.asn != router.asn) {
                let why = format!(
                    "its AS number {} differs from {} of border node {}, so it does not pass the routers' routes to the other nodes; give all border nodes one AS number, and use localASN",
                    router.asn, first.asn, first.node.name
                );
                return self.draft.left_out.node(node, &why);
            }
            let border = borders.entry(&node.name).or_insert_with(|| Border {
                node,
                source,
                asn: router.asn,
                received: BTreeMap::new(),
            });
            let own = neighbor.peer.ip().map(Family::of);
            for family in own.map_or(Family::ALL.to_vec(), |family| vec![family]) {
                let received = border.received.entry(family).or_default();
                received.all |= all;
                let ranges = prefixes.iter().chain(&received.prefixes).copied();
                let ranges =
                    ranges.filter(|range| range.prefix.family() == family && !received.all);
                received.prefixes = BTreeSet::from_iter(ranges).into_iter().collect();
            }
        }
    }

    /// Gives each node an object with its sessions.
    pub(super) fn connect_borders(&mut self) {
        let (world, borders) = (self.world, self.borders());
        let Some(first) = borders.values().next() else {
            return;
        };
        let settings = session_settings(world, first.asn);
        // frr-k8s' webhook rejects a change of a session that two objects define, so other settings get a new object.
        let FabricSettings {
            asn,
            resilient,
            bfd_interval,
            password_secret,
            ..
        } = &settings;
        let (interval, secret) = (bfd_interval.unwrap_or_default(), password_secret.as_deref());
        let identity = format!(
            "border:{asn}:{resilient}:{interval}:{}",
            secret.unwrap_or_default()
        );
        for node in world.nodes.values() {
            let own = borders.get(&node.name);
            let peers: Vec<&Node> = match own {
                Some(_) => world.nodes.values().collect(),
                None => borders.values().map(|border| border.node).collect(),
            };
            let template = own.unwrap_or(first);
            let neighbors = neighbors(node, &peers, &borders, &settings);
            if neighbors.is_empty() || self.draft.kept.contains(&node.name) {
                continue;
            }
            let config = own.map(|_| self.passing_on(node, &neighbors));
            let mut object = self.assembled(
                template.source,
                node,
                Vec::new(),
                config.unwrap_or_default(),
            );
            let key = ObjectKey::new(&object.key.namespace, &identity);
            object.key.name = generated::name(&self.ra.name, &key, node.name.as_str());
            object.bfd_profiles = fabric::bfd_profiles(&settings);
            object.routers = vec![Router {
                neighbors,
                ..Router::new(template.asn)
            }];
            self.want(node, object);
        }
    }

    fn passing_on(&self, node: &Node, neighbors: &[Neighbor]) -> String {
        let mut out = format!("bgp as-path access-list {EXTERNAL} seq 5 permit .+\n");
        for peer in neighbors.iter().map(|neighbor| &neighbor.peer) {
            let stem = self.request.stem(node, DEFAULT_VRF, peer.as_str());
            let is_ipv6 = peer.ip().is_some_and(|ip| ip.is_ipv6());
            let ip = if is_ipv6 { "ipv6" } else { "ip" };
            out += &format!(
                "route-map {stem}-out permit {ENTRY}\n match as-path {EXTERNAL}\n set {ip} next-hop peer-address\nexit\n"
            );
        }
        out
    }
}

/// Two nodes peer in the families in which one of them has routes to pass on.
fn neighbors(
    node: &Node,
    peers: &[&Node],
    borders: &Borders<'_>,
    settings: &FabricSettings,
) -> Vec<Neighbor> {
    let received = |node: &Node, family| borders.get(&node.name)?.received.get(&family);
    let mut all = BTreeMap::new();
    for peer in peers.iter().filter(|peer| peer.name != node.name) {
        for family in Family::ALL {
            let theirs = received(peer, family);
            let is_needed = theirs.or(received(node, family)).is_some();
            let addresses = on_link(peer, node, family).zip(on_link(node, peer, family));
            if let Some((ip, _)) = addresses.filter(|(ip, own)| is_needed && ip != own) {
                let neighbor = Neighbor {
                    receive: theirs.cloned().unwrap_or_default(),
                    ..fabric::neighbor(ip, Vec::new(), settings)
                };
                all.insert(ip, neighbor);
            }
        }
    }
    all.into_values().collect()
}

/// A node's InternalIP, if it is on a segment of `from`. A node on another segment has a router of its own.
fn on_link(node: &Node, from: &Node, family: Family) -> Option<IpAddr> {
    let mut addresses = node.internal_ips.iter().copied();
    let ip = addresses.find(|ip| Family::of(*ip) == family)?;
    let known = [from.primary.known(), from.host_cidrs.known()];
    let mut links = known.into_iter().flatten().flatten();
    links.any(|own| own.subnet().contains_ip(ip)).then_some(ip)
}

fn session_settings(world: &World, asn: Asn) -> FabricSettings {
    let settings = world.fabric.clone().unwrap_or(FabricSettings {
        asn,
        namespace: world.frr_namespace.clone(),
        topology: FabricTopology::FullMesh,
        resilient: true,
        bfd_interval: None,
        password_secret: None,
    });
    FabricSettings { asn, ..settings }
}
