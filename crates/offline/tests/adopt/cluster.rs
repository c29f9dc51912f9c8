//! Three nodes, their agents and the cluster-manager on one simulated clock.
//! In: faults, and a source of delays. Out: the state after each turn, and a log.
//! Invariant: both invariants are checked after every turn of a task that writes. Not here: the invariants (`datapath`).

use std::collections::BTreeMap;
use std::time::Duration;

use model::path::PodPath;
use plan_node::adopt::Event;
use plan_node::adopt::selection::Probes;
use plan_node::adopt::steps::Step;
use probes::{Cause, Verdict, Verdicts};
use testkit::rng::Rng;

use crate::agent::{Agent, Loop};
use crate::datapath::Checker;
use crate::host::{Api, Host, Path};
use crate::manager::Manager;

pub(crate) const NODES: usize = 3;
const TICK: Duration = Duration::from_millis(250);
/// The longest pause of a task, in ticks. The delays between steps assume that peers react within ten seconds in total.
const MAX_PAUSE: u64 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Watch,
    Read,
    Probe,
    Plan,
    Apply(Loop),
    OvnController,
    Kubelet,
    Manager,
    Frr,
    Bgp,
}

const TASKS: [Task; 14] = [
    Task::Watch,
    Task::Read,
    Task::Probe,
    Task::Plan,
    Task::Apply(Loop::Rows),
    Task::Apply(Loop::Filter),
    Task::Apply(Loop::Rules),
    Task::Apply(Loop::Import),
    Task::Apply(Loop::Api),
    Task::OvnController,
    Task::Kubelet,
    Task::Manager,
    Task::Frr,
    Task::Bgp,
];

/// A wrong order of steps, to show that the checks can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sabotage {
    /// The ip rules belong to step `Steering` instead of `Host`, so they go first.
    RulesAfterReady,
    /// The guard belongs to step `Ready` instead of `Filtered`, so it goes before the withdrawal.
    GuardAfterHost,
}

pub(crate) struct Cluster {
    pub(crate) now: Duration,
    pub(crate) hosts: Vec<Host>,
    pub(crate) agents: [Option<Agent>; NODES],
    pub(crate) manager: Manager,
    pub(crate) checker: Checker,
    pub(crate) is_checked: bool,
    /// The probe settings of agents that start from now on.
    pub(crate) probes: Option<Probes>,
    /// The paths whose packets the underlay drops.
    pub(crate) dropped: &'static [Path],
    pub(crate) sabotage: Option<Sabotage>,
    /// Without it, every task runs on every tick, in a fixed order.
    pub(crate) delays: Option<Rng>,
    paused: BTreeMap<(usize, Task), Duration>,
    pub(crate) events: Vec<(Duration, usize, Event)>,
}

impl Cluster {
    /// A cluster on Geneve, without agents.
    pub(crate) fn new() -> Self {
        let manager = Manager::new();
        let hosts = (1..).zip(manager.nodes().cloned());
        let hosts = hosts
            .map(|(number, node)| Host::new(number, node))
            .collect();
        Self {
            now: Duration::ZERO,
            hosts,
            agents: Default::default(),
            manager,
            checker: Checker::default(),
            is_checked: true,
            probes: None,
            dropped: &[],
            sabotage: None,
            delays: None,
            paused: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    fn api(&self) -> Vec<Api> {
        self.hosts.iter().map(|host| host.api.clone()).collect()
    }

    /// Starts a new agent process, in place of any that runs.
    pub(crate) fn start(&mut self, node: usize) {
        self.agents[node] = Some(Agent::start(self.now, self.api(), self.probes.clone()));
        self.checker.disturbed = self.now;
    }

    /// Reboots a node. Its agent stays down until it is started.
    pub(crate) fn reboot(&mut self, node: usize) {
        self.agents[node] = None;
        self.hosts[node].reboot();
        self.checker.rebooted[node] = true;
    }

    pub(crate) fn drain(&mut self, node: usize, is_drained: bool) {
        let node = &mut self.hosts[node].api.node;
        (node.cordoned, node.drain) = (is_drained, is_drained);
    }

    /// Changes the configured transport of one agent.
    pub(crate) fn request(&mut self, node: usize, no_overlay: bool) {
        self.hosts[node].share.network.transport = if no_overlay {
            testkit::mk_network().transport
        } else {
            model::network::Transport::Geneve
        };
        if let Some(agent) = &mut self.agents[node] {
            agent.wake(true);
        }
    }

    pub(crate) fn step(&self, node: usize) -> Option<Step> {
        let agent = self.agents[node].as_ref()?;
        agent.step(&self.hosts[node].share.network.name)
    }

    pub(crate) fn run(&mut self, time: Duration) -> Result<(), String> {
        let end = self.now + time;
        while self.now < end {
            self.tick()?;
        }
        Ok(())
    }

    /// Gives every task that is not paused one turn.
    pub(crate) fn tick(&mut self) -> Result<(), String> {
        self.now += TICK;
        for node in (0..NODES).filter(|node| self.agents[*node].is_none()) {
            (self.checker.down[node], self.checker.disturbed) = (Some(self.now), self.now);
        }
        let turns = TASKS
            .iter()
            .flat_map(|task| (0..NODES).map(|node| (node, *task)));
        let is_due = |turn: &_| self.paused.get(turn).is_none_or(|until| *until <= self.now);
        let mut turns: Vec<_> = turns.filter(is_due).collect();
        if let Some(rng) = &mut self.delays {
            turns.sort_by_cached_key(|_| rng.below(1000));
            for turn in &turns {
                let pause = u32::try_from(rng.below(MAX_PAUSE + 1)).unwrap();
                self.paused.insert(*turn, self.now + TICK * pause);
            }
        }
        for (node, task) in turns {
            self.turn(node, task);
            let is_read_only = matches!(task, Task::Watch | Task::Read | Task::Probe | Task::Plan);
            if is_read_only || !self.is_checked {
                continue;
            }
            let checked = self.check_paths().and_then(|()| self.check_guards());
            checked
                .map_err(|error| format!("{:?}, {task:?} on n{}: {error}", self.now, node + 1))?;
        }
        Ok(())
    }

    fn turn(&mut self, node: usize, task: Task) {
        let host = &mut self.hosts[node];
        match (task, &mut self.agents[node]) {
            (Task::Watch, Some(agent)) => {
                agent.watch(self.hosts.iter().map(|host| host.api.clone()).collect());
            }
            (Task::Read, Some(agent)) => agent.read(host),
            (Task::Probe, Some(_)) => self.probe(node),
            (Task::Plan, Some(agent)) => {
                let events = agent.plan(self.now, host).into_iter();
                self.events
                    .extend(events.map(|event| (self.now, node, event)));
            }
            (Task::Apply(which), Some(agent)) => {
                agent.apply(which, host);
                self.apply_sabotage(node);
            }
            (Task::Watch | Task::Read | Task::Probe | Task::Plan | Task::Apply(_), None) => {}
            (Task::OvnController, _) if host.flows.sequence != host.northbound.sequence => {
                host.flows = host.northbound.flows();
            }
            (Task::Kubelet, _) if host.api.kubelet_boot != host.boot => {
                host.api.kubelet_boot = host.boot;
                host.api.decode();
            }
            (Task::Manager, _) if node == 0 => {
                (self.manager).reconcile(self.hosts.iter().map(|host| &host.api.node));
            }
            (Task::Frr, _) if !host.is_bgpd_hung => {
                host.is_advertising = self.manager.advertises(&host.api.node, &host.subnet());
            }
            (Task::Bgp, _) if !host.is_bgpd_hung => {
                let own = host.number;
                let peers = self
                    .hosts
                    .iter()
                    .filter(|peer| peer.number != own && peer.is_advertising);
                self.hosts[node].routes = peers.map(Host::subnet).collect();
            }
            (Task::OvnController | Task::Kubelet | Task::Manager | Task::Frr | Task::Bgp, _) => {}
        }
    }

    /// A target works if a request and its reply pass on its path.
    fn probe(&mut self, node: usize) {
        let network = &self.hosts[node].share.network.name;
        let output = self.agents[node]
            .as_ref()
            .and_then(|agent| agent.output.as_ref());
        let planned = output.and_then(|output| output.plan.probing.get(network));
        let targets = planned.into_iter().flat_map(|probes| probes.peers.keys());
        let verdicts = targets.map(|target @ (subnet, path)| {
            let peer = self
                .hosts
                .iter()
                .position(|host| host.subnet() == *subnet)
                .unwrap();
            let path = match path {
                PodPath::Host => Path::Host,
                PodPath::Direct => Path::Direct,
            };
            let works = self.delivers(node, peer, path) && self.delivers(peer, node, path);
            let failed = Verdict::Failed(Cause::NoReply);
            (*target, if works { Verdict::Working } else { failed })
        });
        let verdicts: Verdicts = verdicts.collect();
        if let Some(agent) = &mut self.agents[node] {
            agent.set_verdicts(network, verdicts);
        }
    }

    fn apply_sabotage(&mut self, node: usize) {
        let Some(step) = self.step(node) else { return };
        let host = &mut self.hosts[node];
        match self.sabotage {
            Some(Sabotage::RulesAfterReady) if step < Step::Steering => host.rules.rules.clear(),
            Some(Sabotage::GuardAfterHost) if step < Step::Ready => {
                drop(host.nft.chains.remove("guard"))
            }
            Some(_) | None => {}
        }
    }
}
