//! What the loops have applied of each network's parts.
//! In: the result of each loop's pass, with the steps of the plan that it applied. Out: how much of each part exists.
//! Invariant: a result for a step that has different parts counts as unknown. Not here: which step follows (`steps`).

use std::collections::BTreeMap;

use model::NetworkName;
use model::route::ForeignRoute;

use crate::adopt::Steps;
use crate::adopt::steps::{Part, Seen, Step};

/// A part of the host that one loop writes for all networks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostPart {
    /// The nftables table.
    Filter,
    /// The ip rules and routes.
    Rules,
}

/// The result of a loop's pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Applied {
    /// Its part is as planned.
    Stands,
    /// The write failed, or third-party state is in the way.
    Broken(String),
    /// The read failed, so the last result still holds.
    Unknown(String),
}

/// For each network, a message about the third-party chain that drops its traffic.
pub type Dropped = BTreeMap<NetworkName, String>;

#[derive(Debug, Clone, PartialEq, Eq)]
struct HostPass {
    steps: Steps,
    is_applied: bool,
    /// All networks were known, so surplus entries were removed.
    is_complete: bool,
}

/// The latest result of each loop. Each `note_` method returns whether it changed anything.
#[derive(Debug, Clone, Default)]
pub struct Feedback {
    dropped: Dropped,
    host: BTreeMap<HostPart, HostPass>,
    errors: BTreeMap<HostPart, String>,
    /// The step that was applied, the management port's ACLs, and the reroute policy.
    rows: BTreeMap<NetworkName, (Step, Part, Part)>,
    routed: BTreeMap<NetworkName, bool>,
    /// The non-BGP route that diverts traffic for this node's own pods.
    conflicting_routes: BTreeMap<NetworkName, ForeignRoute>,
}

impl Feedback {
    /// Records a pass over a part of the host, for a plan with these steps.
    pub fn note_pass(
        &mut self,
        part: HostPart,
        steps: &Steps,
        is_complete: bool,
        applied: Applied,
    ) -> bool {
        let (is_applied, error) = match applied {
            Applied::Stands => (Some(true), None),
            Applied::Broken(why) => (Some(false), Some(why)),
            Applied::Unknown(why) => (None, Some(why)),
        };
        let pass = is_applied.map(|is_applied| HostPass {
            steps: steps.clone(),
            is_applied,
            is_complete,
        });
        let is_new = (pass.is_some() && self.host.get(&part) != pass.as_ref())
            || self.errors.get(&part) != error.as_ref();
        self.host.extend(pass.map(|pass| (part, pass)));
        self.errors.remove(&part);
        self.errors.extend(error.map(|error| (part, error)));
        is_new
    }

    /// Records what third-party chains drop now.
    pub fn note_dropped(&mut self, dropped: Dropped) -> bool {
        std::mem::replace(&mut self.dropped, dropped) != self.dropped
    }

    /// Records a pass over a network's rows, for a plan with this step.
    pub fn note_rows(
        &mut self,
        network: &NetworkName,
        step: Step,
        untracked: Part,
        steering: Part,
    ) -> bool {
        let now = (step, untracked, steering);
        self.rows.insert(network.clone(), now) != Some(now)
    }

    /// Records whether the kernel has BGP routes to other nodes' pods of a network.
    pub fn note_routes(&mut self, network: &NetworkName, exist: bool) -> bool {
        self.routed.insert(network.clone(), exist) != Some(exist)
    }

    /// Records which non-BGP route, if any, diverts traffic for this node's own pods.
    pub fn note_conflicting_route(
        &mut self,
        network: &NetworkName,
        route: Option<&ForeignRoute>,
    ) -> bool {
        let before = self.conflicting_routes.remove(network);
        (self.conflicting_routes).extend(route.map(|route| (network.clone(), route.clone())));
        before.as_ref() != route
    }

    pub(super) fn conflicting_route(&self, network: &NetworkName) -> Option<&ForeignRoute> {
        self.conflicting_routes.get(network)
    }

    /// Forgets user-defined networks that no longer exist.
    pub fn retain(&mut self, exists: impl Fn(&NetworkName) -> bool) {
        (self.rows).retain(|name, _| name.is_default() || exists(name));
        (self.routed).retain(|name, _| name.is_default() || exists(name));
        (self.conflicting_routes).retain(|name, _| name.is_default() || exists(name));
    }

    /// Whether the kernel has BGP routes to other nodes' pods; `None` before the first import.
    pub(super) fn is_routed(&self, network: &NetworkName) -> Option<bool> {
        self.routed.get(network).copied()
    }

    /// What is known of the parts of a network that is at `step`.
    pub(super) fn seen(&self, network: &NetworkName, step: Step) -> Seen {
        // `first` is the first step that has the part.
        let same = |of: Step, first: Step| (of >= first) == (step >= first);
        let rows = self.rows.get(network);
        let part = |first: Step, part: Part, of: Step| same(of, first).then_some(part);
        let host = |which: HostPart, first: Step| {
            let pass = self.host.get(&which)?;
            let of = pass.steps.get(network).filter(|of| same(**of, first))?;
            match (pass.is_applied, *of >= first) {
                (true, true) => Some(Part::Whole),
                (true, false) => pass.is_complete.then_some(Part::Gone),
                (false, _) => Some(Part::Partial),
            }
        };
        Seen {
            untracked: rows.and_then(|(of, is, _)| part(Step::Untracked, *is, *of)),
            steering: rows.and_then(|(of, _, is)| part(Step::Steering, *is, *of)),
            filter: match host(HostPart::Filter, Step::Filtered) {
                Some(Part::Whole) if self.dropped.contains_key(network) => Some(Part::Partial),
                seen => seen,
            },
            rules: host(HostPart::Rules, Step::Host),
            announced: None,
        }
    }

    /// Why the host's part is incomplete for a network.
    pub(super) fn trouble(&self, network: &NetworkName) -> Option<String> {
        let of_all = self.errors.values().next();
        of_all.or(self.dropped.get(network)).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(step: Step) -> Steps {
        [(NetworkName::default_network(), step)].into()
    }

    /// A pass for a plan in which all networks are known.
    fn note(feedback: &mut Feedback, part: HostPart, step: Step, applied: Applied) {
        feedback.note_pass(part, &steps(step), true, applied);
    }

    #[test]
    fn a_chain_that_drops_one_network_does_not_affect_another() {
        let mut feedback = Feedback::default();
        let (default, red) = (NetworkName::default_network(), NetworkName::from("red"));
        let both = [(default.clone(), Step::Host), (red.clone(), Step::Host)].into();
        feedback.note_pass(HostPart::Filter, &both, true, Applied::Stands);
        feedback.note_dropped([(red.clone(), "a chain drops".to_owned())].into());
        assert_eq!(
            feedback.seen(&default, Step::Host).filter,
            Some(Part::Whole)
        );
        assert_eq!(feedback.trouble(&default), None);
        assert_eq!(feedback.seen(&red, Step::Host).filter, Some(Part::Partial));
        assert_eq!(feedback.trouble(&red).as_deref(), Some("a chain drops"));
        feedback.note_dropped(Dropped::new());
        assert_eq!(feedback.seen(&red, Step::Host).filter, Some(Part::Whole));
    }

    #[test]
    fn nothing_counts_as_removed_while_a_network_is_unknown() {
        let mut feedback = Feedback::default();
        let default = NetworkName::default_network();
        for (is_whole, gone) in [(false, None), (true, Some(Part::Gone))] {
            feedback.note_pass(
                HostPart::Rules,
                &steps(Step::Host),
                is_whole,
                Applied::Stands,
            );
            assert_eq!(
                feedback.seen(&default, Step::Ready).rules,
                Some(Part::Whole)
            );
            feedback.note_pass(
                HostPart::Rules,
                &steps(Step::Filtered),
                is_whole,
                Applied::Stands,
            );
            assert_eq!(feedback.seen(&default, Step::Filtered).rules, gone);
        }
    }

    #[test]
    fn feedback_for_a_step_with_other_parts_does_not_count() {
        let (mut feedback, default) = (Feedback::default(), NetworkName::default_network());
        assert_eq!(
            feedback.seen(&default, Step::Absent),
            Seen::default(),
            "nobody has looked"
        );
        note(&mut feedback, HostPart::Filter, Step::Host, Applied::Stands);
        assert_eq!(
            feedback.seen(&default, Step::Ready).filter,
            Some(Part::Whole)
        );
        assert_eq!(
            feedback.seen(&default, Step::Ready).rules,
            None,
            "one of two"
        );
        note(&mut feedback, HostPart::Rules, Step::Host, Applied::Stands);
        feedback.note_rows(&default, Step::Host, Part::Whole, Part::Gone);
        for step in [Step::Host, Step::Ready, Step::Steering] {
            assert_eq!(
                feedback.seen(&default, step).rules,
                Some(Part::Whole),
                "{step:?}"
            );
            assert_eq!(
                feedback.seen(&default, step).untracked,
                Some(Part::Whole),
                "{step:?}"
            );
        }
        assert_eq!(
            feedback.seen(&default, Step::Filtered).filter,
            Some(Part::Whole)
        );
        assert_eq!(
            feedback.seen(&default, Step::Ready).steering,
            Some(Part::Gone)
        );
        assert_eq!(
            feedback.seen(&default, Step::Steering).steering,
            None,
            "the policy is to come"
        );
    }

    #[test]
    fn a_rollback_waits_for_feedback_on_each_lower_step() {
        let (mut feedback, default) = (Feedback::default(), NetworkName::default_network());
        for part in [HostPart::Filter, HostPart::Rules] {
            note(&mut feedback, part, Step::Host, Applied::Stands);
        }
        feedback.note_rows(&default, Step::Host, Part::Whole, Part::Gone);
        assert_eq!(feedback.seen(&default, Step::Filtered).rules, None);
        assert_eq!(feedback.seen(&default, Step::Untracked).filter, None);
        assert_eq!(feedback.seen(&default, Step::Absent).untracked, None);
        note(
            &mut feedback,
            HostPart::Rules,
            Step::Filtered,
            Applied::Stands,
        );
        assert_eq!(
            feedback.seen(&default, Step::Filtered).rules,
            Some(Part::Gone)
        );
        note(
            &mut feedback,
            HostPart::Filter,
            Step::Untracked,
            Applied::Stands,
        );
        assert_eq!(
            feedback.seen(&default, Step::Untracked).filter,
            Some(Part::Gone)
        );
        assert_eq!(feedback.trouble(&default), None);
        let why = || "nft failed".to_owned();
        note(
            &mut feedback,
            HostPart::Filter,
            Step::Untracked,
            Applied::Broken(why()),
        );
        assert_eq!(
            feedback.seen(&default, Step::Untracked).filter,
            Some(Part::Partial)
        );
        assert_eq!(feedback.trouble(&default), Some(why()));
        let other = NetworkName::from("red");
        assert_eq!(feedback.seen(&other, Step::Absent), Seen::default());
    }

    #[test]
    fn a_failed_read_keeps_the_last_result_and_is_reported() {
        let (mut feedback, default) = (Feedback::default(), NetworkName::default_network());
        let unknown = || Applied::Unknown("nft does not answer".to_owned());
        note(&mut feedback, HostPart::Filter, Step::Filtered, unknown());
        assert_eq!(
            feedback.seen(&default, Step::Filtered).filter,
            None,
            "nobody has looked"
        );
        note(
            &mut feedback,
            HostPart::Filter,
            Step::Filtered,
            Applied::Stands,
        );
        note(&mut feedback, HostPart::Filter, Step::Steering, unknown());
        assert_eq!(
            feedback.seen(&default, Step::Steering).filter,
            Some(Part::Whole)
        );
        assert_eq!(
            feedback.trouble(&default).as_deref(),
            Some("nft does not answer")
        );
        note(&mut feedback, HostPart::Filter, Step::Untracked, unknown());
        assert_eq!(
            feedback.seen(&default, Step::Untracked).filter,
            None,
            "it is to be gone, and nobody knows"
        );
        note(
            &mut feedback,
            HostPart::Filter,
            Step::Untracked,
            Applied::Stands,
        );
        assert_eq!(feedback.trouble(&default), None);
    }

    #[test]
    fn routes_come_and_go_by_network() {
        let mut feedback = Feedback::default();
        let (default, red) = (NetworkName::default_network(), NetworkName::from("red"));
        assert_eq!(feedback.is_routed(&default), None, "nobody has looked");
        feedback.note_routes(&default, true);
        assert_eq!(feedback.is_routed(&default), Some(true));
        assert_eq!(feedback.is_routed(&red), None);
        feedback.note_routes(&default, false);
        assert_eq!(feedback.is_routed(&default), Some(false));
    }
}
