//! The state machine of adopt mode: one call takes every network at most one step further.
//! In: the time, the snapshot and the observations. Out: the plan, the status, requests for slow reads, and the next wake-up.
//! Invariant: nothing of a network is touched before its leftovers were read; equal inputs give equal outputs.
//! Not here: the decisions for one network (`round`), the order of steps (`steps`), and the content of the plan (`plan`).

mod round;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::NetworkName;
use model::nb::{ByGateway, Owner};

use self::round::Round;
use crate::adopt::conflicts::KnownFeatures;
use crate::adopt::network_state::NetworkState;
use crate::adopt::publish::{self, Ready};
use crate::adopt::requests::{RequestId, Requests};
use crate::adopt::steps::{Seen, Step};
use crate::adopt::uninstall::Uninstall;
use crate::adopt::{Observed, Steps, Translations, check, status};
use crate::check::Violation;
use crate::{Plan, Snapshot, Unbuilt};

/// What adopt mode remembers between plans. A new process rebuilds it from what it finds on the node.
#[derive(Debug, Clone, Default)]
pub struct State {
    pub(super) networks: BTreeMap<NetworkName, NetworkState>,
    pub(super) features: KnownFeatures,
    pub(super) uninstall: Uninstall,
    /// The last known traffic that must leave through gateway routers.
    pub(super) by_gateway: BTreeSet<ByGateway>,
    /// The last known routes for migrated virtual machines.
    pod_routes: super::migrated::PodRoutes,
    pub(super) ids: RequestId,
}

/// The result of one call of [`State::advance`].
#[derive(Debug, Clone)]
pub struct Output {
    /// The plan. Its annotations lack `underlay-ready`, which the caller encodes from `ready`.
    pub plan: Plan,
    /// The content of the annotation `underlay-ready`; `None` if there is to be none.
    pub ready: Option<Ready>,
    /// Broken invariants. A network that has one is left unchanged.
    pub violations: Vec<(Owner, Violation)>,
    /// Why networks are not as declared.
    pub unbuilt: BTreeMap<NetworkName, Unbuilt>,
    /// What to read in the background.
    pub requests: Requests,
    /// What to log.
    pub events: Vec<Event>,
    /// Nothing of noverlay is left on the node, and its annotations are gone.
    pub is_removed: bool,
    /// Call again after this time, even if nothing changes.
    pub again: Duration,
}

/// Something that happened to a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// It was found at this step.
    Recovered(NetworkName, Step),
    /// It is left unchanged for this reason.
    RecoveryFailed(NetworkName, String),
    /// It moved from the first step to the second.
    Moved(NetworkName, Step, Step),
}

impl State {
    /// The state of a new process. `leave` is the flag `--leave`.
    #[must_use]
    pub fn new(leave: bool) -> Self {
        Self {
            uninstall: Uninstall::new(leave),
            ..Self::default()
        }
    }

    /// Whether a network is past step `Absent`.
    #[must_use]
    pub fn has_begun(&self, network: &NetworkName) -> bool {
        self.step(network) > Step::Absent
    }

    pub(super) fn step(&self, network: &NetworkName) -> Step {
        let state = self.networks.get(network);
        state.map_or(Step::Absent, NetworkState::step)
    }

    pub(super) fn network(&mut self, network: &NetworkName) -> &mut NetworkState {
        self.networks.entry(network.clone()).or_default()
    }

    /// Takes each network at most one step further. `now` is any monotonic clock.
    pub fn advance(&mut self, now: Duration, snapshot: &Snapshot, observed: &Observed) -> Output {
        let own = observed.node.as_ref();
        self.uninstall.observe(own);
        self.features.observe(snapshot, observed);
        let here: BTreeSet<&NetworkName> = snapshot.here().map(|(name, _)| name).collect();
        self.networks
            .retain(|name, state| here.contains(name) || state.suspend());
        let mut round = Round::new(now, snapshot, observed);
        let views = snapshot.here().map(|(_, view)| view);
        let recovered: Vec<_> = views.filter(|view| round.recover(self, *view)).collect();
        for view in recovered {
            round.advance(self, view);
        }
        // After the recovery, so that newer rows replace the recovered ones.
        let translations = self.translations(now, snapshot, observed);
        if let Some(by_gateway) = &observed.northbound.by_gateway {
            self.by_gateway.clone_from(by_gateway);
        }
        round.routed.by_gateway.clone_from(&self.by_gateway);
        if let Some(routes) = &observed.northbound.pod_routes {
            self.pod_routes.clone_from(routes);
        }
        round.routed.pod_routes.clone_from(&self.pod_routes);
        round.steps.extend(never_started(snapshot, observed));
        if self.uninstall.is_requested() {
            round.is_clean &= remove_without_share(snapshot, observed, &mut round.steps);
            let owners = observed.northbound.owners.as_ref();
            round.is_clean &= owners.is_some_and(BTreeSet::is_empty);
        }
        (self.uninstall).set_clean(now, round.is_clean && !round.steps.is_empty());
        status::add_invalid_annotations(observed, &mut round.unbuilt);
        let (mut plan, violations) = check::sound_plan(
            snapshot,
            round.steps,
            &round.routed,
            &translations,
            observed,
        );
        publish::annotations(self, observed, &mut plan);
        Output {
            ready: publish::ready(snapshot, observed, &plan, &round.routed),
            plan,
            violations,
            unbuilt: round.unbuilt,
            requests: round.requests,
            events: round.events,
            is_removed: self.uninstall.is_complete(now, own),
            again: round.again,
        }
    }

    /// OVN-Kubernetes' SNAT rows for each network. If they cannot be read now, they are as before.
    fn translations(
        &mut self,
        now: Duration,
        snapshot: &Snapshot,
        observed: &Observed,
    ) -> Translations {
        let northbound = &observed.northbound;
        let by_port = northbound.translations.as_ref();
        let by_port = by_port.filter(|_| northbound.is_current);
        let mut all = Translations::new();
        for (name, view) in snapshot.here() {
            let hold = &mut self.network(name).nat;
            if let Some(by_port) = by_port {
                hold.observe(now, by_port.get(&view.switch_router_port()));
            }
            all.insert(name.clone(), hold.rows());
        }
        all
    }
}

/// User-defined networks that cannot be planned and have no rows. They must not keep other networks' parts from being removed.
fn never_started(snapshot: &Snapshot, observed: &Observed) -> Steps {
    let northbound = &observed.northbound;
    let Some(owners) = northbound.owners.as_ref().filter(|_| northbound.is_current) else {
        return Steps::new();
    };
    let unknown = snapshot.unknown().map(|(name, _)| name);
    let unknown = unknown.filter(|name| !name.is_default() && !owners.contains(*name));
    unknown.map(|name| (name.clone(), Step::Absent)).collect()
}

/// During an uninstall, removes the default network at once if the node has lost its subnet or its Node. Returns whether that is done.
fn remove_without_share(snapshot: &Snapshot, observed: &Observed, steps: &mut Steps) -> bool {
    let default = NetworkName::default_network();
    if snapshot.here().any(|(name, _)| *name == default) {
        return true;
    }
    let machine = &snapshot.machine;
    let Some(claims) = machine.claims.get(&default) else {
        return false;
    };
    if claims.owners.pairs().any(|(_, node)| *node == machine.name) {
        // The share exists and is only incomplete, so it is rolled back step by step.
        return false;
    }
    steps.insert(default.clone(), Step::Absent);
    let seen = Seen {
        announced: Some(observed.is_announced(&default) == Some(true)),
        ..observed.applied.seen(&default, Step::Absent)
    };
    seen.is_gone()
}
