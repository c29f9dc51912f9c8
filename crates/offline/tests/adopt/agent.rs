//! A simulated node-agent: the real state machine, with models of its loops and readers.
//! In: a host and the API objects. Out: writes to them. Invariant: a loop applies the plan that it took on its previous turn, and a
//! reader delivers what it read on its previous turn, so both can be outdated. Not here: when each task runs (`cluster`).

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use model::NetworkName;
use model::direct::{Localnet, Site};
use model::nb::{Occupied, Owner, RowKey, Table};
use model::node::annotation;
use model::ovnk::{Features, Signs};
use plan_node::adopt::feedback::{Applied, HostPart};
use plan_node::adopt::recovery::Leftovers;
use plan_node::adopt::requests::{ByNetwork, Tagged};
use plan_node::adopt::selection::Probes;
use plan_node::adopt::steps::{Part, Step};
use plan_node::adopt::withdrawal::Reply;
use plan_node::adopt::{Event, Observed, ObservedNetwork, Output, OwnNode, State, host};
use plan_node::{Plan, Snapshot, claims};
use probes::Verdicts;

use crate::host::{Api, Host};

/// A loop that applies one part of the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loop {
    Rows,
    Filter,
    Rules,
    Import,
    Api,
}

pub(crate) struct Agent {
    state: State,
    start: Duration,
    /// The watch cache.
    nodes: Vec<Api>,
    observed: Observed,
    /// The readers' answers that are not delivered yet.
    in_flight: Observed,
    pub(crate) output: Option<Rc<Output>>,
    taken: BTreeMap<Loop, Rc<Output>>,
    /// The sequence numbers at which the ACLs and the policies take effect.
    targets: Option<(u64, u64)>,
    /// The state machine runs only after a change, or at the time that it asked for.
    next_plan: Duration,
}

impl Agent {
    pub(crate) fn start(now: Duration, nodes: Vec<Api>, probes: Option<Probes>) -> Self {
        Self {
            state: State::new(false),
            start: now,
            nodes,
            observed: Observed {
                probes,
                ..Observed::default()
            },
            in_flight: Observed::default(),
            output: None,
            taken: BTreeMap::new(),
            targets: None,
            next_plan: now,
        }
    }

    pub(crate) fn wake(&mut self, has_changed: bool) {
        if has_changed {
            self.next_plan = Duration::ZERO;
        }
    }

    pub(crate) fn step(&self, network: &NetworkName) -> Option<Step> {
        self.output.as_ref()?.plan.steps.get(network).copied()
    }

    pub(crate) fn watch(&mut self, nodes: Vec<Api>) {
        self.wake(nodes != self.nodes);
        self.nodes = nodes;
    }

    pub(crate) fn plan(&mut self, now: Duration, host: &Host) -> Vec<Event> {
        if now < self.next_plan {
            return Vec::new();
        }
        let snapshot = self.snapshot(host);
        self.observe(host);
        let output = (self.state).advance(now - self.start, &snapshot, &self.observed);
        assert_eq!(output.violations, []);
        self.next_plan = now + output.again;
        let events = output.events.clone();
        self.output = Some(Rc::new(output));
        events
    }

    fn snapshot(&self, host: &Host) -> Snapshot {
        let network = &host.share.network;
        let node = testkit::mk_node_view(host.number);
        let mut snapshot = testkit::mk_snapshot(&node, std::slice::from_ref(&host.share));
        let nodes: Vec<_> = self.nodes.iter().map(|api| &api.node).collect();
        let machine = &mut snapshot.machine;
        (machine.claims).insert(network.name.clone(), claims::evaluate(network, &nodes, &[]));
        for node in nodes {
            (machine.underlay_ready).insert(node.name.clone(), node.underlay_ready.clone());
            (machine.direct_macs).insert(node.name.clone(), node.direct_macs.clone());
        }
        snapshot
    }

    fn observe(&mut self, host: &Host) {
        let (api, name) = (
            &self.nodes[usize::from(host.number) - 1],
            &host.share.network.name,
        );
        let mut published = api.annotations.clone();
        if api.ready.is_some() {
            published.insert(annotation::UNDERLAY_READY.to_owned(), String::new());
        }
        let ready = api.ready.clone().filter(|(boot, _)| *boot == host.boot);
        self.observed.node = Some(OwnNode {
            node: Arc::new(api.node.clone()),
            published,
            ready: ready.unwrap_or_default().1.subnets,
            uninstall: api.uninstall,
        });
        let northbound = &mut self.observed.northbound;
        northbound.is_current = true;
        northbound.features = Some(Features {
            routers: true,
            ..Features::default()
        });
        let owner = (!host.northbound.rows.is_empty()).then(|| name.clone());
        northbound.owners = Some(owner.into_iter().collect());
        let network = ObservedNetwork {
            signs: Some(Signs {
                router: true,
                port: true,
                tunnels: true,
                no_overlay_snat: host.is_routed_by_ovn_kubernetes,
                ..Signs::default()
            }),
            occupied: Some(Ok(Occupied {
                router_port: host.subnet().nth(1).into_iter().collect(),
                management_port: host.subnet().nth(2).into_iter().collect(),
                ..Occupied::default()
            })),
            direct: Some(site(host)),
            ..ObservedNetwork::default()
        };
        self.observed.networks = [(name.clone(), network)].into();
    }

    /// Delivers the previous answers and reads new ones.
    pub(crate) fn read(&mut self, host: &Host) {
        let (old, new) = (&mut self.observed, std::mem::take(&mut self.in_flight));
        let has_changed =
            old.recovery != new.recovery || old.preflight != new.preflight || old.bgpd != new.bgpd;
        (old.recovery, old.preflight, old.bgpd) = (new.recovery, new.preflight, new.bgpd);
        self.wake(has_changed);
        let Some(output) = &self.output else { return };
        let requests = &output.requests;
        self.in_flight.recovery = answer(&requests.recovery, |network| {
            let sets = host::sets_of(network.id);
            Ok(Leftovers {
                reported_reason: host.reason.map(str::to_owned),
                rows: host.northbound.rows.clone(),
                has_nft_sets: sets.iter().any(|set| host.nft.sets.contains_key(set)),
                has_ip_rules: host.rules.rules.iter().any(|rule| network.holds(&rule.to)),
                ..Leftovers::default()
            })
        });
        self.in_flight.preflight = answer(&requests.preflight, |_| Default::default());
        let reply = match (host.is_bgpd_hung, host.is_advertising) {
            (true, _) => Reply::Silent,
            (false, true) => Reply::Advertised,
            (false, false) => Reply::NotAdvertised,
        };
        self.in_flight.bgpd.networks = answer(&requests.withdrawal, |request| {
            request
                .subnets
                .iter()
                .map(|subnet| (*subnet, reply))
                .collect()
        });
    }

    pub(crate) fn set_verdicts(&mut self, network: &NetworkName, verdicts: Verdicts) {
        let Some(probes) = &mut self.observed.probes else {
            return;
        };
        let verdicts = Arc::new(verdicts);
        let before = probes
            .verdicts
            .insert(network.clone(), Arc::clone(&verdicts));
        self.wake(before != Some(verdicts));
    }

    /// Applies the plan that the loop took last time, and takes the current one.
    pub(crate) fn apply(&mut self, which: Loop, host: &mut Host) {
        let current = self.output.clone();
        let Some(output) = current.and_then(|current| self.taken.insert(which, current)) else {
            return;
        };
        let plan = &output.plan;
        let part = match which {
            Loop::Rows => return self.write_rows(plan, host),
            Loop::Import => return self.import(plan, host),
            Loop::Api => return publish(&output, host),
            Loop::Filter if plan.is_complete() => {
                host.nft.clone_from(&plan.nft);
                HostPart::Filter
            }
            Loop::Filter => {
                host.nft.sets.extend(plan.nft.sets.clone());
                host.nft.chains.extend(plan.nft.chains.clone());
                HostPart::Filter
            }
            Loop::Rules => {
                if plan.is_complete() {
                    host.rules = Default::default();
                }
                host.rules.extend(plan.steering.clone());
                HostPart::Rules
            }
        };
        let applied = &mut self.observed.applied;
        let is_new = applied.note_pass(part, &plan.steps, plan.is_complete(), Applied::Stands);
        self.wake(is_new);
    }

    fn write_rows(&mut self, plan: &Plan, host: &mut Host) {
        let (name, ovn) = (&host.share.network.name, &mut host.northbound);
        let Some(&step) = plan.steps.get(name) else {
            return;
        };
        let planned = plan.north.get(&Owner::Network(name.clone()));
        if planned.is_none() && plan.unknown.contains(name) {
            return;
        }
        let rows: BTreeSet<&RowKey> = planned.into_iter().flat_map(|rows| rows.keys()).collect();
        let acls = if step > Step::Untracked {
            0
        } else {
            ovn.sequence
        };
        let targets = self.targets.get_or_insert((acls, ovn.sequence));
        if !rows.iter().copied().eq(&ovn.rows) {
            let had_acls = ovn.has_acls();
            // The Northbound source requests a plan when rows of noverlay come or go.
            self.next_plan = Duration::ZERO;
            ovn.rows = rows.into_iter().cloned().collect();
            (ovn.sets).retain(|set, _| ovn.rows.contains(&RowKey::root(Table::AddressSet, set)));
            ovn.sequence += 1;
            targets.1 = ovn.sequence;
            if had_acls != ovn.has_acls() {
                targets.0 = ovn.sequence;
            }
        }
        let part = |target: u64, first: Step| match (host.flows.sequence >= target, step >= first) {
            (false, _) => Part::Partial,
            (true, true) => Part::Whole,
            (true, false) => Part::Gone,
        };
        let (acls, policy) = (
            part(targets.0, Step::Untracked),
            part(targets.1, Step::Steering),
        );
        let is_new = self.observed.applied.note_rows(name, step, acls, policy);
        self.wake(is_new);
    }

    /// A set holds the allowed subnets that have a route. It keeps a subnet without a verdict, but does not gain one.
    fn import(&mut self, plan: &Plan, host: &mut Host) {
        let (name, ovn) = (&host.share.network.name, &mut host.northbound);
        let Some(inputs) = plan.learn.get(name) else {
            return;
        };
        for (set, allowed) in inputs.sets.iter().flatten() {
            if !ovn.rows.contains(&RowKey::root(Table::AddressSet, set)) {
                continue;
            }
            let (path, held) = (
                inputs.selection.path_of(set),
                ovn.sets.entry(set.clone()).or_default(),
            );
            let subnets = allowed.keys().copied().filter(|subnet| {
                let is_verified = !inputs.selection.unverified.contains(&(*subnet, path));
                host.routes.contains(subnet) && (is_verified || held.contains(subnet))
            });
            let subnets = subnets.collect();
            if *held != subnets {
                *held = subnets;
                ovn.sequence += 1;
            }
        }
        let is_new = (self.observed.applied).note_routes(name, !host.routes.is_empty());
        self.wake(is_new);
    }
}

fn site(host: &Host) -> Site {
    Site {
        join: vec!["100.64.0.1/16".parse().unwrap()],
        localnet: Some(Localnet {
            physical_network: "physnet".to_owned(),
            vlan: None,
        }),
        has_static_bindings: true,
        existing: host.northbound.direct_path(),
        nb_cfg: host.northbound.sequence.cast_signed(),
        hv_cfg: host.flows.sequence.cast_signed(),
        ..Site::default()
    }
}

fn answer<Q, A>(requests: &ByNetwork<Q>, read: impl Fn(&Q) -> A) -> ByNetwork<A> {
    let answers = requests.iter().map(|(name, request)| {
        let (id, value) = (request.id, read(&request.value));
        (name.clone(), Tagged { id, value })
    });
    answers.collect()
}

fn publish(output: &Output, host: &mut Host) {
    let why = output.unbuilt.get(&host.share.network.name);
    if !why.is_some_and(plan_node::Unbuilt::is_pending) {
        host.reason = why.map(|why| why.reason);
    }
    if let Some(annotations) = &output.plan.annotations {
        host.api.annotations.clone_from(annotations);
        host.api.ready = (output.ready.clone()).map(|ready| (host.boot, ready));
        host.api.decode();
    }
}
