//! The node as it is known, and the plan made of it: the one place where facts meet.
//! In: requests to read again, whatever source they come from. Out: [`Planned`] by a watch channel, and requests to the loops whose
//! part differs. Invariant: one task reads, remembers and plans; a loop that waits for its sink delays no plan.
//! Not here: what follows from facts (`plan_node`), and what loops make of their part.

mod adopt;
mod bridge;
mod components;
mod enqueue;
mod selection;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use daemon::Configuration;
use kube_edge::Cache;
use model::nb::Owner;
use model::{Network, NetworkName, NodeName, ObjectKey, Problem};
use netlink::dump;
use ovsdb::Client;
use plan_node::check::{Severity, Violation};
use plan_node::paths::Paths;
use plan_node::{Declared, Facts, Memory, NodeConfig, NotYet, Plan, Snapshot, Unbuilt, Undeclared};
use settings::{OvnTopology, Settings};
use telemetry::{Chain, Readiness, WarnOnce};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::adopt::Controller;
use crate::kernel_events::KernelEvents;
use crate::keys::Queues;
use crate::metrics::Metrics;
use crate::network_in_force::NetworkInForce;
use crate::networks::Networks;
use crate::planned::{Blocked, FactsChanged, NodeEntry, Planned, RETRY};
use crate::refused_vrfs::RefusedVrfs;
use crate::service_facts::{self, ServiceFacts};
use crate::services::AllowedServices;

/// Facts that change together are read together: within this time, and where reading and planning is dear, within so many times
/// what it took last, but no longer than [`RETRY`]. A thousand Nodes that come one by one make no thousand plans.
const SETTLE: Duration = Duration::from_millis(20);
const SHARE: u32 = 4;
/// Facts are read again after this time, even if nothing asked for it.
const SWEEP: Duration = agent_core::resync::PERIOD;
/// So many new problems are logged at a time.
const NAMED: usize = 20;

/// What was said before, so that it is said once.
#[derive(Default)]
struct Told {
    problems: BTreeSet<Problem>,
    stale: WarnOnce<NetworkName>,
    broken: WarnOnce<Owner>,
}

/// What the planner of either mode returns.
struct Outcome {
    plan: Plan,
    evpn: Option<plan_node::evpn::Site>,
    violations: Vec<(Owner, Violation)>,
    unbuilt: BTreeMap<NetworkName, Unbuilt>,
    /// Plan again after this time, even if nothing changes.
    again: Option<Duration>,
}

/// Who reads and plans.
pub(crate) struct World {
    pub(crate) node: NodeName,
    pub(crate) settings: Arc<settings::Config>,
    /// What of the configuration may change while the daemon runs.
    pub(crate) configuration: Configuration,
    pub(crate) nodes: Cache<NodeEntry>,
    /// By EndpointSlice of Service `default/kubernetes`.
    pub(crate) api_servers: Cache<BTreeSet<IpAddr>>,
    pub(crate) services: AllowedServices,
    pub(crate) service_facts: Option<ServiceFacts>,
    pub(crate) events: Arc<KernelEvents>,
    pub(crate) networks: Networks,
    pub(crate) refused_vrfs: RefusedVrfs,
    pub(crate) north: Client,
    pub(crate) switch: Client,
    pub(crate) metrics: Metrics,
    pub(crate) readiness: Readiness,
    pub(crate) queues: Queues,
    /// Networks whose rows cannot be written.
    pub(crate) blocked: watch::Receiver<Blocked>,
    /// Ways to other nodes, and how large pods' packets are on them.
    pub(crate) paths: watch::Sender<Option<Paths>>,
    pub(crate) probes: watch::Receiver<crate::probing::Results>,
    /// Only in adopt mode.
    pub(crate) adopt: Option<Controller>,
}

impl World {
    /// Reads and plans, now and whenever facts changed. The channel holds nothing before the first plan.
    pub(crate) async fn run(
        mut self,
        changed: FactsChanged,
        planned: watch::Sender<Option<Arc<Planned>>>,
    ) {
        let mut in_force = NetworkInForce::new(self.configuration.clone());
        let mut selector = plan_node::build::selection::Selector::default();
        let mut memory = Memory::new(node_config(&self.node, &self.settings))
            .with_load_balancers(self.settings.pod_network.services)
            .with_pod_bypass(self.settings.gateway.pod_bypass)
            .with_optional_uplink(self.settings.gateway.allow_no_uplink);
        let (mut told, mut schema) = (Told::default(), false);
        loop {
            let begun = Instant::now();
            let declared = self.networks.declared().clone();
            let overlays = self.overlays();
            let (networks, undeclared, mut known) = match &self.adopt {
                Some(adopt) => self.adopted_networks(adopt, &declared, overlays.as_ref()),
                None => self.known_networks(&mut in_force, &declared),
            };
            if let Some(facts) = &mut self.service_facts {
                known &= facts.read(&mut memory).await;
            }
            self.follow(&networks, &undeclared);
            self.discover_bridge(&mut memory);
            let mut facts = self.read(networks, undeclared, memory.bridge()).await;
            if !known {
                // As if no Node were listed: of the network nothing is built, of the host everything.
                facts.nodes = None;
            }
            schema |= facts.nat_has_match.is_some();
            self.forget_refused(&facts, &declared);
            self.discover(&mut memory, &mut facts);
            self.read_routed_links(&mut memory, &mut facts).await;
            memory.set_transports(self.networks.transports.clone());
            let mut snapshot = memory.snapshot(facts);
            let tunnels = self.select_paths(&mut selector, &mut snapshot);
            self.log(&snapshot, &declared, &mut told);
            self.explain_readiness(&snapshot);
            self.tell_paths(&snapshot);
            let outcome = self.plan_adopted(&snapshot, overlays.unwrap_or_default());
            let mut outcome = outcome.unwrap_or_else(|| self.plan_built(&snapshot, &declared));
            memory.copy_host_routes(&snapshot, &mut outcome.plan.kernel);
            memory.add_tunnel_routes(&snapshot, &mut outcome.plan);
            let again = outcome.again;
            let next = self.planned(&snapshot, schema, &declared, &mut told, outcome);
            let next = Arc::new(Planned { tunnels, ..next });
            let before = planned.send_replace(Some(Arc::clone(&next)));
            self.enqueue(before.as_deref(), &next);
            // What cannot be read now may be readable without any event that says so; who mends an object tells.
            let is_mended_silently = |why: &NotYet| why.reason().is_none();
            let is_listed = declared.listed && !snapshot.unlisted;
            let waits = !known || !is_listed || next.stale.values().any(is_mended_silently);
            let wait = if waits { RETRY } else { SWEEP };
            let wait = again.map_or(wait, |again| again.min(wait));
            let (took, ended) = (begun.elapsed(), Instant::now());
            if tokio::time::timeout(wait, changed.changed()).await.is_ok() {
                tokio::time::sleep(settle(took, ended.elapsed())).await;
            }
        }
    }

    async fn read_routed_links(&self, memory: &mut Memory, facts: &mut Facts) {
        let ranges = memory.routed_ranges(facts);
        match self.events.routed_links().read(ranges).await {
            Ok(links) => memory.add_routed_links(links),
            Err(error) => facts.links = Err(error),
        }
    }

    /// A VRF device that stands, or is of no network any more, is not refused.
    fn forget_refused(&self, facts: &Facts, declared: &Declared) {
        let Ok(links) = &facts.links else {
            return;
        };
        let devices = facts.networks.iter();
        let devices = devices.filter_map(|network| network.name.vrf_device(network.id));
        let missing = devices.filter(|device| !links.iter().any(|link| link.name == *device));
        if declared.listed {
            self.refused_vrfs.retain(&missing.collect());
        }
    }

    fn own(&self) -> Option<NodeEntry> {
        let own = self.nodes.get(&ObjectKey::new("", self.node.as_str()));
        own.map(|own| own.value)
    }

    /// The networks to plan for, the default one first, and what is not known of others; false: what is in force of the default one is
    /// not known yet.
    fn known_networks(
        &self,
        in_force: &mut NetworkInForce,
        declared: &Declared,
    ) -> (Vec<Network>, Undeclared, bool) {
        let network = in_force.network(declared);
        let known = network.is_some() && declared.default_network.is_some();
        let configured = || self.configuration.config().default_network();
        let default = Network {
            advertised: declared.default_network.unwrap_or_default(),
            ..network.unwrap_or_else(configured)
        };
        let of_users = declared.networks.values().cloned();
        let waiting = declared.waiting();
        let management_ports = self.switch.with_replica(ovn::switch::port_owners);
        let management_ports = management_ports.and_then(Result::ok);
        let standing = management_ports.iter().flat_map(BTreeMap::values);
        let undeclared = Undeclared {
            unlisted: !declared.listed,
            waiting: waiting.map(|(n, why)| (n.clone(), why.clone())).collect(),
            standing: standing.cloned().collect(),
        };
        let all = std::iter::once(default).chain(of_users).collect();
        (all, undeclared, known)
    }

    async fn read(&self, networks: Vec<Network>, undeclared: Undeclared, bridge: &str) -> Facts {
        let links = match tokio::task::spawn_blocking(dump::links).await {
            Ok(links) => links.map_err(|error| Chain(&error).to_string()),
            Err(_) => Err("the reader thread failed".to_owned()),
        };
        let switch = &self.switch;
        let chassis = switch.with_replica(ovn::switch::system_id);
        let mappings = switch.with_replica(ovn::switch::physical_networks);
        let encap_ips = switch.with_replica(ovn::switch::encap_ips);
        let ports = switch.with_replica(|replica| ovn::switch::decode_bridge(replica, bridge));
        let listed = self.nodes.ready();
        let nodes = || {
            let all = |map: &BTreeMap<_, kube_edge::Entry<NodeEntry>>| {
                map.values().map(|e| Arc::clone(&e.value.node)).collect()
            };
            self.nodes.with(all)
        };
        let api_servers = || {
            let all = |map: &BTreeMap<_, kube_edge::Entry<BTreeSet<IpAddr>>>| {
                map.values().flat_map(|e| e.value.clone()).collect()
            };
            self.api_servers.with(all)
        };
        let own = self.own();
        let schema = self.north.schema();
        let row_owners = self.north.with_replica(ovn::north::owners);
        let management_ports = switch.with_replica(ovn::switch::port_owners);
        let management_ports = management_ports.and_then(Result::ok);
        Facts {
            networks,
            undeclared,
            nodes: listed.then(nodes),
            api_servers: self.api_servers.ready().then(api_servers),
            services: self.services.now(),
            release: own.and_then(|own| own.release),
            links,
            chassis: chassis.and_then(Result::ok).flatten(),
            physical_networks: mappings.and_then(Result::ok).unwrap_or_default(),
            encap_ips: encap_ips.and_then(Result::ok),
            ports: ports.and_then(Result::ok).flatten(),
            nat_has_match: schema.map(|schema| ovn::north::nat_has_match(&schema)),
            refused_vrfs: self.refused_vrfs.now(),
            management_ports,
            row_owners: row_owners.and_then(Result::ok),
        }
    }

    /// Gives `/readyz` and NodeRoutes the reason why the default network cannot be planned.
    fn explain_readiness(&self, snapshot: &Snapshot) {
        let why = snapshot.stale.get(&NetworkName::default_network());
        let why = why.map(ToString::to_string);
        self.readiness.explain("topology", why.as_deref());
    }

    /// Nodes that cannot be listed now are where they were.
    fn tell_paths(&self, snapshot: &Snapshot) {
        if !self.nodes.ready() {
            return;
        }
        let paths = self.nodes.with(|nodes| {
            let nodes = nodes.values().map(|entry| &*entry.value.node);
            plan_node::paths::plan(snapshot, nodes)
        });
        self.paths.send_if_modified(|before| {
            let differs = before.as_ref() != Some(&paths);
            *before = Some(paths);
            differs
        });
    }

    fn planned(
        &self,
        snapshot: &Snapshot,
        schema: bool,
        declared: &Declared,
        told: &mut Told,
        outcome: Outcome,
    ) -> Planned {
        let (plan, violations, mut unbuilt) = (outcome.plan, outcome.violations, outcome.unbuilt);
        warn_of_violations(told, &violations);
        let stale = &snapshot.stale;
        for (owner, violation) in &violations {
            if let Owner::Network(name) = owner
                && violation.severity() == Severity::Error
            {
                let message = violation.to_string();
                let reason = "PlanRefused";
                unbuilt.insert(name.clone(), Unbuilt { reason, message });
            }
        }
        for (name, why) in stale {
            let message = why.to_string();
            let why = why.reason().map(|reason| Unbuilt { reason, message });
            unbuilt.extend(why.map(|why| (name.clone(), why)));
        }
        let troubles = declared.troubles.iter();
        for (name, trouble) in troubles.filter(|(name, _)| self.is_told_of(name, snapshot)) {
            let (reason, message) = (trouble.problem().reason, trouble.problem().to_string());
            unbuilt.insert(name.clone(), Unbuilt { reason, message });
        }
        let unsaid = unbuilt.keys().filter(|name| !stale.contains_key(*name));
        let of_objects = unsaid.count() + self.ignored(declared).count();
        let problems = snapshot.problems.len() + stale.len() + violations.len() + of_objects;
        self.metrics.problems.set_plan(problems);
        let here: BTreeSet<&NetworkName> = snapshot.here().map(|(name, _)| name).collect();
        let names = snapshot.networks.keys().chain(unbuilt.keys());
        let blocked = self.blocked.borrow().clone();
        let built = |name: &NetworkName| {
            here.contains(name) && !unbuilt.contains_key(name) && !blocked.contains_key(name)
        };
        let states = names.map(|name| (name.clone(), built(name)));
        self.metrics.built.set(states);
        let evpn = outcome.evpn.map(Arc::new);
        let encryption = self.encryption(snapshot);
        Planned {
            has_address_reuse: self.has_address_reuse(snapshot),
            fast_path: self.fast_path(snapshot, &plan, encryption.as_deref()),
            originated: self.originated(snapshot, encryption.as_deref()),
            encryption,
            underlay: service_facts::underlay(snapshot, &plan, &self.nodes).map(Arc::new),
            tunnel_probes: self.tunnel_probes(snapshot, &unbuilt),
            awaits_lists: snapshot.node.is_none() || snapshot.unlisted || snapshot.awaits_lists(),
            plan,
            stale: stale.clone(),
            unbuilt,
            tunnels: Vec::new(),
            schema,
            nodes: self.nodes.ready().then(|| self.nodes.with(node_names)),
            silent_nodes: self.silent_nodes(),
            chassis: snapshot.machine.gateway.as_ref().map(|g| g.chassis.clone()),
            networks: self.pod_networks(snapshot),
            unbuilt_subnets: crate::pod_network::unbuilt_subnets(snapshot).map(Arc::new),
            services: service_facts::node_state(snapshot, &self.nodes),
            egress: self.egress_site(snapshot),
            host: crate::host_needs::HostNeeds::of(snapshot, &self.settings)
                .map(|needs| Arc::new(needs.with_evpn(snapshot, evpn.as_deref()))),
            evpn,
        }
    }

    /// Says each problem once, and why a network rests on what was known before.
    fn log(&self, snapshot: &Snapshot, declared: &Declared, told: &mut Told) {
        let ignored = i64::try_from(snapshot.ignored.len()).unwrap_or(i64::MAX);
        self.metrics.claims_ignored.set(ignored);
        let troubles = declared.troubles.iter();
        let troubles = troubles.filter(|(name, _)| !snapshot.stale.contains_key(*name));
        let troubles = troubles.filter(|(name, _)| self.is_told_of(name, snapshot));
        let of_plan = snapshot.problems.iter().chain(&snapshot.ignored);
        let of_objects = self.ignored(declared);
        let of_objects = of_objects.chain(troubles.map(|(_, trouble)| trouble.problem()));
        let now: BTreeSet<Problem> = of_plan.chain(of_objects).cloned().collect();
        for problem in now.difference(&told.problems).take(NAMED) {
            tracing::warn!(reason = problem.reason, "{problem}");
        }
        told.problems = now;
        told.stale
            .retain(|name| snapshot.networks.contains_key(name));
        for name in snapshot.networks.keys() {
            match snapshot.stale.get(name) {
                Some(why) => {
                    let text = format!("network {name} is left unchanged: {why}");
                    told.stale.warn(name.clone(), text);
                }
                None => told.stale.clear(name),
            }
        }
    }
}

/// How long facts are awaited that change together with one that changed, after a pass that took so long and `idle` since its end.
fn settle(took: Duration, idle: Duration) -> Duration {
    let share = took.saturating_mul(SHARE);
    share.saturating_sub(idle).clamp(SETTLE, RETRY)
}

fn node_names(nodes: &BTreeMap<ObjectKey, kube_edge::Entry<NodeEntry>>) -> BTreeSet<NodeName> {
    nodes.values().map(|e| e.value.node.name.clone()).collect()
}

fn node_config(node: &NodeName, settings: &Settings) -> NodeConfig {
    let gateway = &settings.gateway;
    NodeConfig {
        node: node.clone(),
        bridge: gateway.interface.clone(),
        next_hops: gateway.next_hops.clone(),
        mode: gateway.mode,
        ephemeral_port_range: gateway.ephemeral_port_range,
        bgp_default: gateway.bgp_default,
        masquerade_subnets: gateway.masquerade_subnets.clone(),
        strict_isolation: !settings.features.loose_isolation,
        service_cidrs: settings.service_cidrs.clone(),
        transit_subnets: settings.transit_subnets.clone(),
        beside: settings.ovn.topology == OvnTopology::Adopt,
    }
}

fn warn_of_violations(told: &mut Told, violations: &[(Owner, impl std::fmt::Display)]) {
    told.broken
        .retain(|of| violations.iter().any(|(owner, _)| owner == of));
    for (owner, violation) in violations {
        let text = format!("the plan of {owner}: {violation}");
        told.broken.warn(owner.clone(), text);
    }
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_take_a_fifth_of_the_time_at_most_and_facts_wait_a_second_at_most() {
        let settled = |(took, idle)| {
            let (took, idle) = (Duration::from_millis(took), Duration::from_millis(idle));
            settle(took, idle).as_millis()
        };
        let waits = [(0, 0), (1, 0), (5, 0), (50, 0), (250, 0), (5000, 0)].map(settled);
        assert_eq!(waits, [20, 20, 20, 200, 1000, 1000]);
        // Time without a pass is time in which facts were awaited.
        let waits = [(50, 30), (50, 150), (50, 190), (250, 5000), (5000, 15_000)].map(settled);
        assert_eq!(waits, [170, 50, 20, 20, 1000]);
    }
}
