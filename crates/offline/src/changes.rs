//! Build mode: the cluster-manager's steps that wait for the nodes, which are EgressIP assignments and changes of transport.
//! In: the settings and objects. Out: the objects after those steps, and what prevents one.
//! Invariant: every node is assumed to be healthy and to confirm each step.

use std::collections::{BTreeMap, BTreeSet};

use model::{Cause, NetworkName};
use plan_cluster::World;
use plan_cluster::egress::{self, Liveness};
use plan_cluster::in_force::Memory;
use plan_cluster::transition::{self, Evidence, Outcome, Report, SETTLE, Transitions};
use serde_json::Value;
use settings::{InForce, Settings};

use crate::kind::EGRESS_IP;
use crate::objects::Objects;
use crate::passes::{self, PASSES, Plans};
use crate::{apply, worlds};

/// The result of the steps.
#[derive(Debug)]
#[non_exhaustive]
pub struct Changes {
    /// The settings afterwards.
    pub in_force: InForce,
    /// What happens, one sentence each.
    pub effects: BTreeSet<String>,
    /// The addresses that stay unassigned, and the changes that cannot finish.
    pub problems: Vec<String>,
    memory: Memory,
}

impl Changes {
    pub(crate) fn new(in_force: &InForce) -> Self {
        Self {
            in_force: in_force.clone(),
            effects: BTreeSet::new(),
            problems: Vec::new(),
            memory: Memory::new(),
        }
    }

    pub(crate) fn assumptions(&self) -> Vec<&'static str> {
        Vec::from_iter(
            self.effects.first().map(
                |_| "the nodes are healthy, and that their tunnels and routes pass the probes",
            ),
        )
    }

    /// Takes steps until none is left.
    pub(crate) fn complete(
        &mut self,
        requested: &InForce,
        objects: &mut Objects,
    ) -> Result<Plans, String> {
        let (mut transitions, mut was_idle) = (Transitions::default(), false);
        for round in (1_u32..).take(PASSES) {
            let mut plans = passes::settle_remembering(&self.in_force, &self.memory, objects)?;
            let settings = &self.in_force.settings;
            let world = worlds::remembering(settings, objects, &self.memory);
            let transport = requested.settings.network.transport;
            let outcomes = transitions.advance(
                &world,
                transport,
                &confirmations(&world, settings),
                SETTLE * round,
            );
            self.problems.clear();
            let has_assigned = self.assign(&world, objects);
            let is_idle = !self.record(&world, &outcomes, requested) && !has_assigned;
            // A step that only waits for time passes in the next round.
            if is_idle && (was_idle || outcomes.values().all(|outcome| outcome.waiting.is_none())) {
                let waiting = |network: &NetworkName| outcomes.get(network)?.waiting.as_ref();
                for (name, cudn) in &world.cudns {
                    let condition =
                        transition::condition(&world, cudn, waiting(&cudn.network_name()));
                    plans
                        .conditions
                        .entry(name.clone())
                        .or_default()
                        .extend(condition);
                }
                let default = waiting(&NetworkName::default_network());
                self.problems
                    .extend(default.map(|why| format!("network default: {why}")));
                return Ok(plans);
            }
            was_idle = is_idle;
        }
        Err(format!("the plan did not converge after {PASSES} steps"))
    }

    /// Returns whether an EgressIP changed.
    fn assign(&mut self, world: &plan_cluster::Cluster, objects: &mut Objects) -> bool {
        let answers = egress::probe_targets(world)
            .into_iter()
            .map(|ip| (ip, true))
            .collect();
        let liveness = Liveness {
            answers,
            local: None,
        };
        let mut has_changed = false;
        let transit = &self.in_force.settings.transit_subnets;
        for (name, (assignment, _)) in egress::plan(egress::Inputs::new(world, transit, &liveness))
        {
            let cause = Cause::EgressIpNotAssigned.name();
            self.problems.extend(
                assignment
                    .problem
                    .iter()
                    .map(|why| format!("EgressIP {name}: {cause}: {why}")),
            );
            let is_new = world
                .egress_requests
                .get(&name)
                .is_some_and(|request| request.assignment != assignment);
            if let Some(object) = objects.get_mut(EGRESS_IP, &name).filter(|_| is_new) {
                let before = object.clone();
                apply::three_way(
                    object,
                    &Value::Null,
                    &api::egress_request::patch(&assignment),
                );
                has_changed |= *object != before;
                for (address, node) in &assignment.nodes {
                    self.effects
                        .insert(format!("EgressIP {name}: node {node} hosts {address}"));
                }
            }
        }
        has_changed
    }

    /// Returns whether a network took a step.
    fn record(
        &mut self,
        world: &World,
        outcomes: &BTreeMap<NetworkName, Outcome>,
        requested: &InForce,
    ) -> bool {
        let mut has_changed = false;
        for (name, Outcome { in_force, waiting }) in outcomes {
            let Some(running) = world
                .running
                .get(name)
                .filter(|running| running.in_force != *in_force)
            else {
                continue;
            };
            has_changed = true;
            self.memory.insert(running.uid.clone(), *in_force);
            if running.in_force.transport.routing() != in_force.transport.routing() {
                self.effects.insert(format!("network {name} changes its transport or routing; pods use Geneve (UDP port 6081) meanwhile"));
                if name.is_default() {
                    self.in_force = requested.clone();
                }
            } else if waiting.is_none() && in_force.tunneling.step.is_some() {
                self.effects.insert(format!(
                    "network {name} gets Geneve tunnels, which need UDP port 6081 between the nodes"
                ));
            }
        }
        has_changed
    }
}

fn confirmations(world: &World, settings: &Settings) -> Evidence {
    let steps = world.running.iter().filter_map(|(name, running)| {
        Some((name.clone(), (running.in_force.tunneling.step?, None)))
    });
    let report: Report = steps.collect();
    Evidence {
        has_fallback: settings.paths.has_fallback,
        has_probes: settings.paths.probe_interval.is_some(),
        reports: Some(
            world
                .nodes
                .keys()
                .map(|node| (node.clone(), report.clone()))
                .collect(),
        ),
        sessions: Vec::new(),
    }
}
