//! Indexes a snapshot by node, and decides which reports are current.
//! In: a snapshot. Out: each node's objects, its sessions with their peers' names, and the age of its reports.
//! Invariant: a missing Lease is an unknown age, never a failure.
//! Not here: conclusions.

use std::collections::BTreeMap;
use std::net::IpAddr;

use api::frr_configuration::FRRConfiguration;
use api::frr_state::{BGPSessionState, FRRNodeState, bootstrap, evidence};
use api::heartbeat::{self, FRR_AGENT, NODE_AGENT};
use api::node_routes::{
    AGENT_READY, BUILT, MODE_ADOPT, MODE_BUILD, NORTHBOUND_DOWN, NetworkRoutes, NodeRoutesStatus,
    PATHS_VERIFIED,
};
use api::reports;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node as KubeNode;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use model::Cause;
use model::node::{Fact, Node};
use plan_cluster::fabric::roles::Role;
use settings::OvnTopology;

use super::finding::Finding;
use crate::facts::agents::Agents;
use crate::facts::ovn_route_advertisements;
use crate::facts::sessions::{is_established, is_first_poll, is_from_frr_agent};
use crate::snapshot::Snapshot;

/// The age of an agent's Lease, in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    Fresh(u64),
    Stale(u64),
    /// The agent has no Lease, or Leases may not be read.
    Unknown,
}

impl Freshness {
    /// `may_be_left_over`: the daemon that wrote the Lease has been replaced by one that has none.
    fn of(lease: Option<&Lease>, now: Timestamp, may_be_left_over: bool) -> Self {
        let age = lease.and_then(|lease| heartbeat::age(lease, now));
        let is_stale = lease.is_some_and(|lease| heartbeat::is_stale(lease, now));
        match age {
            Some(age) if !is_stale => Self::Fresh(age.as_secs()),
            Some(age) if !may_be_left_over => Self::Stale(age.as_secs()),
            Some(_) | None => Self::Unknown,
        }
    }

    pub(crate) const fn is_stale(self) -> bool {
        matches!(self, Self::Stale(_))
    }

    pub(crate) const fn seconds(self) -> Option<u64> {
        match self {
            Self::Fresh(seconds) | Self::Stale(seconds) => Some(seconds),
            Self::Unknown => None,
        }
    }
}

/// A BGP session as one node reports it.
#[derive(Debug, Clone)]
pub(crate) struct Session<'a> {
    pub(crate) state: &'a BGPSessionState,
    /// The peer as reported: an address or an interface.
    pub(crate) address: &'a str,
    /// `None` for an interface.
    pub(crate) ip: Option<IpAddr>,
    /// The peer's name if it is a node.
    pub(crate) peer: Option<&'a str>,
    pub(crate) bgp: &'a str,
    pub(crate) established: bool,
    /// BFD is configured and is not up.
    pub(crate) bfd_down: bool,
    pub(crate) evidence: Option<evidence::Evidence>,
}

impl<'a> Session<'a> {
    /// The peer's node name, or its address if it is external.
    pub(crate) fn peer_name(&self) -> &'a str {
        self.peer.unwrap_or(self.address)
    }
}

/// Everything that is reported about one node.
#[derive(Debug)]
pub(crate) struct NodeEvidence<'a> {
    pub(crate) name: &'a str,
    pub(crate) object: &'a KubeNode,
    pub(crate) node: Node,
    pub(crate) routes: Option<&'a NodeRoutesStatus>,
    pub(crate) frr: Option<&'a FRRNodeState>,
    /// The objects of its bootstrap file.
    pub(crate) bootstrap: Vec<FRRConfiguration>,
    pub(crate) sessions: Vec<Session<'a>>,
    pub(crate) agent: Freshness,
    pub(crate) frr_agent: Freshness,
    pub(crate) mode: Option<OvnTopology>,
    /// Why the node has no ready node-agent pod.
    pub(crate) agent_pod: Option<String>,
    /// Why the node has no ready frr-agent pod.
    pub(crate) frr_agent_pod: Option<String>,
    /// The error with which its openvswitch pod keeps exiting.
    pub(crate) setup_failure: Option<String>,
    /// The results of its tunnel probes, even if they are stale.
    tunnels: Option<reports::tunnels::Report>,
}

impl<'a> NodeEvidence<'a> {
    fn is_stale(&self, lease: Freshness, pod: Option<&String>) -> bool {
        match lease {
            Freshness::Fresh(_) => false,
            Freshness::Stale(_) => true,
            Freshness::Unknown => self.node.ready == Some(false) || pod.is_some(),
        }
    }

    /// Whether its NodeRoutes may be out of date.
    pub(crate) fn routes_are_stale(&self) -> bool {
        self.is_stale(self.agent, self.agent_pod.as_ref())
    }

    /// Whether its FRRNodeState and BGPSessionStates may be out of date.
    pub(crate) fn sessions_are_stale(&self) -> bool {
        self.is_stale(self.frr_agent, self.frr_agent_pod.as_ref())
    }

    /// Whether the route counts are current. Without the Northbound database, the node-agent repeats its last ones.
    pub(crate) fn route_counts_are_current(&self) -> bool {
        let failed = self.failed(AGENT_READY);
        !self.routes_are_stale() && failed.is_none_or(|c| c.reason != NORTHBOUND_DOWN)
    }

    /// A network's report, even if it is stale.
    pub(crate) fn network(&self, name: &str) -> Option<&'a NetworkRoutes> {
        self.routes?.networks.iter().find(|n| n.name == name)
    }

    /// The reports of all networks, or none if they are stale.
    pub(crate) fn current_networks(&self) -> &'a [NetworkRoutes] {
        let current = self.routes.filter(|_| !self.routes_are_stale());
        current.map_or(&[], |status| &status.networks)
    }

    /// The sessions, or none if their reports are stale.
    pub(crate) fn current_sessions(&self) -> &[Session<'a>] {
        if self.sessions_are_stale() {
            &[]
        } else {
            &self.sessions
        }
    }

    /// A node condition of its NodeRoutes, if it is False and current.
    pub(crate) fn failed(&self, kind: &str) -> Option<&'a Condition> {
        let status = self.routes.filter(|_| !self.routes_are_stale())?;
        reports::condition(&status.conditions, kind, "False")
    }

    /// The current results of its tunnel probes in Geneve networks.
    pub(crate) fn tunnels(&self) -> Option<&reports::tunnels::Report> {
        self.tunnels.as_ref().filter(|_| !self.routes_are_stale())
    }

    /// Whether the peer can answer its tunnel probes. If it probes another network or none, it may not have built this one.
    pub(crate) fn probes_tunnel_to(&self, peer: &Self) -> bool {
        let both = self.tunnels().zip(peer.tunnels.as_ref());
        both.is_some_and(|(own, theirs)| own.network == theirs.network)
    }

    /// Whether its current report shows that the tunnel to the peer is down.
    pub(crate) fn has_lost_tunnel_to(&self, peer: &Self) -> bool {
        let is_named = |own: &reports::tunnels::Report| own.lost.contains(&peer.name.into());
        self.probes_tunnel_to(peer) && self.tunnels().is_some_and(is_named)
    }

    /// The current condition of each of its EVPN networks.
    pub(crate) fn evpn(&self) -> impl Iterator<Item = (&'a str, &'a Condition)> + use<'a> {
        let status = self.routes.filter(|_| !self.routes_are_stale());
        let conditions = status.into_iter().flat_map(|status| &status.conditions);
        conditions
            .filter_map(|condition| Some((condition.type_.strip_prefix(reports::EVPN)?, condition)))
    }

    /// Its report that OVN-Kubernetes' own route advertisements are on.
    pub(crate) fn ovn_advertisements(&self) -> Option<String> {
        let networks = self.current_networks().iter();
        let mut unbuilt =
            networks.filter_map(|n| reports::condition(&n.conditions, BUILT, "False"));
        let reported = unbuilt.find(|c| c.reason == Cause::RouteAdvertisementsEnabled.name());
        reported
            .map(|c| c.message.clone())
            .or_else(|| ovn_route_advertisements(self.object))
    }

    /// Why some of its traffic does not take the direct path. That is no fault, because another path works.
    pub(crate) fn unused_direct_path(&self) -> Option<Finding> {
        let condition = self
            .current_networks()
            .iter()
            .find_map(reports::unused_direct_path)?;
        Some(Finding::reported(condition).on(self.name))
    }

    /// Whether current probes show which peers its pods reach.
    pub(crate) fn is_probed(&self) -> bool {
        let networks = self.current_networks();
        let is_probed = |network: &NetworkRoutes| network.expected == 0 || is_conclusive(network);
        networks.iter().any(|network| network.paths.is_some()) && networks.iter().all(is_probed)
    }

    /// Whether its current report shows that its pods cannot reach some peer.
    pub(crate) fn reports_outage(&self) -> bool {
        let needs_routes = self.mode == Some(OvnTopology::Build) && self.route_counts_are_current();
        self.current_networks().iter().any(|network| {
            let is_narrow =
                |c: &Condition| c.status == "False" && c.reason == Cause::PathTooNarrow.name();
            network.paths.as_ref().map_or_else(
                || {
                    (needs_routes && network.in_ovn < network.expected)
                        || network.conditions.iter().any(is_narrow)
                },
                |paths| paths.unreachable > 0,
            )
        })
    }

    /// Whether the only subnets that are not steered have working paths, and use the tunnel until their hold-down ends.
    pub(crate) fn is_held_down(&self, network: &NetworkRoutes) -> bool {
        let tunnel = network.paths.as_ref().map_or(0, |paths| paths.tunnel);
        let is_verified = |c: &Condition| c.type_ == PATHS_VERIFIED && c.status == "True";
        self.mode == Some(OvnTopology::Adopt)
            && tunnel > 0
            && network.in_kernel == network.expected
            && network.in_ovn.saturating_add(tunnel) >= network.expected
            && network.conditions.iter().any(is_verified)
    }

    pub(crate) fn mode_name(&self) -> Option<&'static str> {
        self.mode.map(|mode| match mode {
            OvnTopology::Adopt => MODE_ADOPT,
            OvnTopology::Build => MODE_BUILD,
        })
    }

    pub(crate) fn is_reflector(&self) -> bool {
        Role::of(&self.node) == Some(Role::Reflector)
    }
}

/// A snapshot, by node.
#[derive(Debug)]
pub(crate) struct Evidence<'a> {
    pub(crate) now: Timestamp,
    /// Some node-agent runs or has reported. False if OVN-Kubernetes runs no-overlay mode itself.
    pub(crate) has_agents: bool,
    nodes: BTreeMap<&'a str, NodeEvidence<'a>>,
    /// The nodes that match `no-hostsubnet-nodes` and have no subnet. They run neither OVN nor FRR.
    excluded: BTreeMap<&'a str, NodeEvidence<'a>>,
}

impl<'a> Evidence<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        let routes = snapshot.node_routes.iter();
        let routes: BTreeMap<_, _> = routes.map(|r| (name(&r.metadata), r)).collect();
        let states = snapshot.frr_states.iter();
        let states: BTreeMap<_, _> = states.map(|s| (name(&s.metadata), s)).collect();
        let leases = snapshot.leases.iter();
        let leases: BTreeMap<_, _> = leases
            .filter_map(|lease| Some((heartbeat::holder(lease)?, lease)))
            .collect();
        let agents = Agents::of(NODE_AGENT, &snapshot.daemon_pods);
        let frr_agents = Agents::of(FRR_AGENT, &snapshot.daemon_pods);
        let switches = Agents::of("openvswitch", &snapshot.daemon_pods);
        let configured = snapshot.settings.as_ref().map(|s| s.ovn.topology);
        let node = |object: &'a KubeNode| {
            let name = name(&object.metadata);
            let routes = routes.get(name).and_then(|r| r.status.as_ref());
            let frr = states.get(name).copied();
            let is_older = routes.is_some_and(|r| r.version.is_none() && r.mode.is_none());
            let uses_frr_k8s = frr.is_some_and(|state| !is_from_frr_agent(state));
            let freshness = |daemon: &'static str, may_be_left_over| {
                let lease = leases.get(&(daemon, name)).copied();
                Freshness::of(lease, snapshot.now, may_be_left_over)
            };
            let evidence = NodeEvidence {
                name,
                object,
                node: api::decode_node(object),
                routes,
                frr,
                bootstrap: frr.map_or_else(Vec::new, bootstrap_objects),
                sessions: Vec::new(),
                tunnels: routes.and_then(reports::tunnels::Report::decode),
                agent: freshness(NODE_AGENT, is_older),
                frr_agent: freshness(FRR_AGENT, is_older || uses_frr_k8s),
                mode: routes.and_then(mode).or(configured),
                agent_pod: agents.fault(name),
                frr_agent_pod: frr_agents.fault(name),
                setup_failure: switches
                    .exit_message(name)
                    .or_else(|| switches.without_sandbox(name, snapshot.now)),
            };
            (name, evidence)
        };
        let selector = snapshot
            .settings
            .as_ref()
            .and_then(|s| s.no_hostsubnet_nodes.as_ref());
        let (excluded, nodes) = snapshot.nodes.iter().map(node).partition(|(_, own)| {
            own.node.subnets == Fact::Absent
                && selector.is_some_and(|s| s.matches(&own.node.labels))
        });
        let mut evidence = Self {
            now: snapshot.now,
            has_agents: !(routes.is_empty() && agents.is_empty()),
            nodes,
            excluded,
        };
        evidence.add_sessions(&snapshot.sessions);
        evidence
    }

    /// Adopt mode: whether the node's agent is silent. Its peers' probes then prove too little, because they end at its cluster
    /// router. They miss lost ACLs and ip rules, which only the agent would notice.
    pub(crate) fn is_unverifiable(&self, node: &NodeEvidence<'_>) -> bool {
        let mode = || node.mode.or_else(|| self.nodes().find_map(|any| any.mode));
        self.has_agents
            && (node.routes.is_none() || node.routes_are_stale())
            && mode() == Some(OvnTopology::Adopt)
    }

    fn add_sessions(&mut self, sessions: &'a [BGPSessionState]) {
        let owners = self.owners();
        for state in sessions {
            let Some(status) = &state.status else {
                continue;
            };
            let Some(node) = status.node.as_deref().and_then(|n| self.nodes.get_mut(n)) else {
                continue;
            };
            let address = status.peer.as_deref().unwrap_or("?");
            let ip = reports::peer_address(address);
            let bfd = status.bfd_status.as_deref().unwrap_or_default();
            let is_fine = |word: &&str| bfd.eq_ignore_ascii_case(word);
            let is_provisional =
                !node.frr.is_some_and(is_from_frr_agent) && is_first_poll(state, self.now);
            node.sessions.push(Session {
                state,
                address,
                ip,
                peer: ip.and_then(|ip| *owners.get(&ip)?),
                bgp: status.bgp_status.as_deref().unwrap_or("unknown"),
                established: is_established(state),
                evidence: evidence::Evidence::from_annotations(state.annotations()),
                bfd_down: !(["", "N/A", "Up"].iter().any(is_fine) || is_provisional),
            });
        }
        for node in self.nodes.values_mut() {
            node.sessions
                .sort_by_key(|session| (session.peer, session.address));
        }
    }

    /// The node of each address, or `None` if several have it. An InternalIP takes precedence over other host addresses.
    fn owners(&self) -> BTreeMap<IpAddr, Option<&'a str>> {
        let mut owners = BTreeMap::new();
        for node in self.nodes() {
            for address in node.node.own_addresses() {
                let owner = owners.entry(address);
                owner.and_modify(|o| *o = None).or_insert(Some(node.name));
            }
        }
        for node in self.nodes() {
            let internal = node.node.internal_ips.iter();
            owners.extend(internal.map(|address| (*address, Some(node.name))));
        }
        owners
    }

    pub(crate) fn node(&self, name: &str) -> Option<&NodeEvidence<'a>> {
        self.nodes.get(name).or_else(|| self.excluded.get(name))
    }

    pub(crate) fn is_excluded(&self, name: &str) -> bool {
        self.excluded.contains_key(name)
    }

    /// All nodes that are not excluded, by name.
    pub(crate) fn nodes(&self) -> impl ExactSizeIterator<Item = &NodeEvidence<'a>> + Clone {
        self.nodes.values()
    }

    pub(crate) fn reflectors(&self) -> impl Iterator<Item = &'a str> {
        let reflectors = self.nodes().filter(|node| node.is_reflector());
        reflectors.map(|node| node.name)
    }
}

/// Whether the network's probes show which peers its pods reach.
pub(crate) fn is_conclusive(network: &NetworkRoutes) -> bool {
    let is_inconclusive = |c: &Condition| {
        c.type_ == PATHS_VERIFIED
            && (c.status == "Unknown" || c.reason == Cause::CannotProbe.name())
    };
    network.paths.is_some() && !network.conditions.iter().any(is_inconclusive)
}

fn bootstrap_objects(state: &FRRNodeState) -> Vec<FRRConfiguration> {
    bootstrap::from_annotations(state.annotations())
}

fn name(metadata: &ObjectMeta) -> &str {
    metadata.name.as_deref().unwrap_or_default()
}

fn mode(status: &NodeRoutesStatus) -> Option<OvnTopology> {
    match status.mode.as_deref()? {
        MODE_ADOPT => Some(OvnTopology::Adopt),
        MODE_BUILD => Some(OvnTopology::Build),
        _ => None,
    }
}
