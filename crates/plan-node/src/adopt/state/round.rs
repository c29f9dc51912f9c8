//! The decisions for each network during one call of `State::advance`.
//! In: the state, and the inputs of that call. Out: each network's step, routing, status and requests.
//! Invariant: the host's rules go only after the Node and FRR have stopped announcing the network.
//! Not here: precedence (`intent`), the order of steps (`steps`), and what concerns the whole node (`state`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::NetworkName;
use model::path::PodPath;

use crate::adopt::intent::{Cause, Conditions, Intent};
use crate::adopt::node_state::Report;
use crate::adopt::requests::{Requests, Tagged, answer};
use crate::adopt::signs::OVN_KUBERNETES_ROUTES;
use crate::adopt::state::{Event, State};
use crate::adopt::steps::{Seen, Step};
use crate::adopt::timers::{CONFLICT_RECHECK, SYSCTL_RECHECK, WITHDRAWAL_RECHECK};
use crate::adopt::{Observed, Routed, Steps, direct, no_tunnel, preflight, status, taken};
use crate::{NetworkView, Snapshot, Unbuilt};

/// The conflicts that a changed sysctl resolves.
const SYSCTL_REASONS: [&str; 2] = ["HostDoesNotForward", "StrictReversePathFilter"];

/// The inputs of one call, and what has been decided so far.
pub(super) struct Round<'a> {
    now: Duration,
    snapshot: &'a Snapshot,
    observed: &'a Observed,
    pub(super) steps: Steps,
    pub(super) routed: Routed,
    pub(super) unbuilt: BTreeMap<NetworkName, Unbuilt>,
    pub(super) requests: Requests,
    pub(super) events: Vec<Event>,
    /// Nothing is left of any network.
    pub(super) is_clean: bool,
    pub(super) again: Duration,
}

impl<'a> Round<'a> {
    pub(super) fn new(now: Duration, snapshot: &'a Snapshot, observed: &'a Observed) -> Self {
        Self {
            now,
            snapshot,
            observed,
            steps: Steps::new(),
            routed: Routed::default(),
            unbuilt: BTreeMap::new(),
            requests: Requests::default(),
            events: Vec::new(),
            is_clean: true,
            again: CONFLICT_RECHECK,
        }
    }

    fn wake_after(&mut self, time: Option<Duration>) {
        self.again = time.map_or(self.again, |time| time.min(self.again));
    }

    /// Finds the step at which an earlier process left the network. Returns whether the network has a step.
    pub(super) fn recover(&mut self, state: &mut State, view: NetworkView<'_>) -> bool {
        let name = view.name();
        let network = state.networks.entry(name.clone()).or_default();
        let seen = self.observed.networks.get(name);
        network.signs = seen.and_then(|seen| seen.signs).or(network.signs);
        if !self.observed.has_tunnel(name) {
            network.signs = network.signs.map(no_tunnel::signs);
        }
        if network.is_recovered(view) {
            return true;
        }
        let id = network.recovery_id(view, &mut state.ids);
        match network.recover(self.now, view, self.observed, id) {
            Ok(leftovers) => {
                state.by_gateway.clone_from(&leftovers.by_gateway);
                self.events
                    .push(Event::Recovered(name.clone(), network.step()));
                true
            }
            Err(why) => {
                let mut owned = None;
                if !why.is_pending() {
                    self.events
                        .push(Event::RecoveryFailed(name.clone(), why.message.clone()));
                    owned = network.ownership.refusal(false, Some(&why.message));
                }
                self.unbuilt.insert(name.clone(), owned.unwrap_or(why));
                let value = view.share.network.clone();
                (self.requests.recovery).insert(name.clone(), Tagged { id, value });
                self.is_clean = false;
                false
            }
        }
    }

    /// Takes a recovered network at most one step further.
    pub(super) fn advance(&mut self, state: &mut State, view: NetworkView<'_>) {
        let (name, observed) = (view.name(), self.observed);
        let network = state.network(name);
        if let Some(site) = observed.networks.get(name).and_then(|n| n.direct.as_ref()) {
            network.direct.observe(site);
        }
        let no_overlay = view.share.network.transport.no_overlay();
        let overlay = observed.overlays.advertised.get(name);
        let overlay = overlay.filter(|_| no_overlay.is_none());
        (self.routed.overlays).extend(overlay.map(|overlay| (name.clone(), *overlay)));
        // Traffic to a network that OVN-Kubernetes advertises enters through its gateway router, and must leave through it.
        let own_addresses = no_overlay.is_some_and(|options| !options.outbound_snat);
        let is_open = no_overlay.is_some() && observed.has_external_access(name);
        let by_gateway = (own_addresses || is_open) && network.is_routed_by_ovn_kubernetes(view);
        let by_host = overlay.is_some() || ((own_addresses || is_open) && !by_gateway);
        (self.routed.external_access).extend((is_open && by_host).then(|| name.clone()));
        let step = network.step();
        let policies = observed.applied.seen(name, step).steering;
        if network.masquerade.update(self.now, by_host, step, policies) {
            self.routed.by_host.insert(name.clone());
        }
        let is_requested = no_overlay.is_some() || overlay.is_some();
        let intent = if is_requested {
            self.conditions(state, view, by_host).intent()
        } else {
            Intent::Disable(Cause::NotRequested)
        };
        let wanted = intent == Intent::Enable;
        let seen = Seen {
            announced: self.announced(state, view, wanted),
            ..observed.applied.seen(name, step)
        };
        let step = self.take_step(state, name, wanted, seen);
        self.report(state, name, intent, seen);
        self.note_routes(name, step, seen);
        self.decide_direct(state, view, wanted && step > Step::Absent);
        let egress = &mut state.network(name).egress;
        match egress.remaining(self.now, step.serves_outside(wanted)) {
            Some(Duration::ZERO) => (self.routed.own).extend((!by_gateway).then(|| name.clone())),
            remaining => self.wake_after(remaining),
        }
        self.request_preflight(state, view, is_requested);
        let awaits_sysctl = |why: &Unbuilt| SYSCTL_REASONS.contains(&why.reason);
        self.wake_after(
            self.unbuilt
                .get(name)
                .is_some_and(awaits_sysctl)
                .then_some(SYSCTL_RECHECK),
        );
    }

    /// Decides what exists of the network's direct path. `is_enabled`: the network has begun and is not being rolled back.
    fn decide_direct(&mut self, state: &mut State, view: NetworkView<'_>, is_enabled: bool) {
        let (name, own) = (view.name(), self.observed.node.as_ref());
        let probes = self.observed.probes.as_ref();
        let is_allowed = probes.is_some_and(|probes| probes.preference.allows(PodPath::Direct))
            && direct::is_possible(self.snapshot, view);
        let inputs = direct::Inputs {
            is_wanted: is_enabled && is_allowed && view.no_overlay().is_some(),
            is_node_known: own.is_some(),
            published: own.and_then(|own| own.node.direct_macs.get(name).copied()),
        };
        let decision = state.network(name).direct.advance(self.now, view, inputs);
        self.wake_after(decision.again);
        self.routed.direct.insert(name.clone(), decision);
    }

    /// What stands against a requested network. Also updates its ownership.
    fn conditions(&self, state: &mut State, view: NetworkView<'_>, by_host: bool) -> Conditions {
        let (name, snapshot, observed) = (view.name(), self.snapshot, self.observed);
        let network = state.networks.entry(name.clone()).or_default();
        let conflict = (network.signs)
            .and_then(|signs| state.features.conflict(snapshot, view, signs, observed));
        let conflict = conflict.or_else(|| {
            let overlay = self.routed.overlays.get(name).copied();
            let refusal =
                direct::guard::refusal(view, overlay, self.routed.external_access.contains(name));
            refusal.filter(|_| network.direct.has_per_pod_snat())
        });
        let reason = conflict.as_ref().map(|problem| problem.reason);
        let is_routed = reason == Some(OVN_KUBERNETES_ROUTES);
        if is_routed {
            (network.ownership).note_routed(self.now, view.share.network.id);
        } else {
            let own = observed.node.as_ref();
            (network.ownership).note_not_routed(own.is_some_and(|own| own.node.takeover));
        }
        let message = conflict.as_ref().map(|problem| problem.message.as_str());
        let owned = network.ownership.refusal(is_routed, message);
        network.is_blocked = conflict.is_some() || owned.is_some();
        let preflight = (network.step() == Step::Absent).then(|| {
            let findings = (network.preflight).and_then(|id| answer(&observed.preflight, name, id));
            let seen = observed.networks.get(name);
            let occupied = seen.and_then(|seen| seen.occupied.as_ref());
            preflight::refusal(view, by_host, occupied, findings)
        });
        let overlap = || {
            let blocked = state.networks.iter().filter(|(_, other)| other.is_blocked);
            let blocked: BTreeSet<NetworkName> = blocked.map(|(name, _)| name.clone()).collect();
            taken(snapshot, view, &observed.asked, &blocked, |name| {
                state.step(name)
            })
        };
        Conditions {
            owned,
            conflict: conflict.or_else(overlap).map(Unbuilt::from),
            is_drained: observed.is_drained(name),
            uninstall: state.uninstall.trigger(),
            preflight: preflight.flatten(),
        }
    }

    /// Whether peers are told about the network. Before the host's rules go, FRR's advertisement counts too: without the guard,
    /// external hosts could reach the pods. FRR is asked throughout that step, because a new bgpd may not have read its configuration.
    fn announced(
        &mut self,
        state: &mut State,
        view: NetworkView<'_>,
        wanted: bool,
    ) -> Option<bool> {
        let by_node = self.observed.is_announced(view.name());
        let network = state.networks.entry(view.name().clone()).or_default();
        if wanted || network.step() != Step::Host || by_node != Some(false) {
            network.withdrawal = None;
            return by_node;
        }
        self.wake_after(Some(WITHDRAWAL_RECHECK));
        let (answers, requests) = (&self.observed.bgpd, &mut self.requests);
        Some(network.awaits_withdrawal(self.now, view, answers, &mut state.ids, requests))
    }

    fn take_step(
        &mut self,
        state: &mut State,
        name: &NetworkName,
        wanted: bool,
        seen: Seen,
    ) -> Step {
        let network = state.network(name);
        let before = network.step();
        if let Some((_, progress)) = &mut network.progress {
            self.wake_after(progress.advance(self.now, wanted, seen));
        }
        let step = network.step();
        if step != before {
            self.events.push(Event::Moved(name.clone(), before, step));
        }
        self.steps.insert(name.clone(), step);
        self.routed.wanted.extend(wanted.then(|| name.clone()));
        step
    }

    /// Records why the network is not as declared, if it is not.
    fn report(&mut self, state: &State, name: &NetworkName, intent: Intent, seen: Seen) {
        let (applied, wanted) = (&self.observed.applied, intent == Intent::Enable);
        let trouble = if wanted {
            applied.trouble(name)
        } else {
            let report = self.observed.bgpd.node_state.as_ref();
            let report = report.filter(|_| self.requests.withdrawal.contains_key(name));
            report.and_then(Report::explanation)
        };
        let progress = status::progress(state.step(name), wanted, seen, trouble).or_else(|| {
            let waits = state.uninstall.is_requested() && applied.is_routed(name) == Some(true);
            waits.then(|| status::STILL_ROUTED.to_owned())
        });
        let mut why = status::unbuilt(intent, progress);
        if !self.observed.has_tunnel(name) {
            why = why.map(status::without_tunnel);
        }
        self.unbuilt.extend(why.map(|why| (name.clone(), why)));
    }

    /// Records whether the kernel has routes to other nodes' pods. Only the default network needs ip rules because of them.
    fn note_routes(&mut self, name: &NetworkName, step: Step, seen: Seen) {
        let is_routed = if name.is_default() {
            self.observed.applied.is_routed(name)
        } else {
            Some(false)
        };
        match is_routed {
            Some(true) => self.routed.others.extend([name.clone()]),
            None => self.routed.unseen.extend([name.clone()]),
            Some(false) => {}
        }
        self.is_clean &= step == Step::Absent && seen.is_gone() && is_routed == Some(false);
    }

    /// Keeps a preflight request open while the network waits for its first step.
    fn request_preflight(&mut self, state: &mut State, view: NetworkView<'_>, is_requested: bool) {
        let may_start = !self.observed.is_drained(view.name()) && !state.uninstall.is_requested();
        let network = state.networks.entry(view.name().clone()).or_default();
        let waits = is_requested && may_start && network.step() == Step::Absent;
        network.preflight = waits.then(|| network.preflight.unwrap_or_else(|| state.ids.issue()));
        if let Some(id) = network.preflight {
            let value = preflight::request(view);
            (self.requests.preflight).insert(view.name().clone(), Tagged { id, value });
        }
    }
}
