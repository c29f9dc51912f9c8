//! For which networks the host masquerades what rows send to it for the outside.
//! In: whether that is asked for, how far rows have followed. Out: whether the rule is to stand.
//! Invariant: it stands before such rows do, and until their removal is in force: else pods would leave with their own addresses.
//! Not here: the rule and the rows (`plan_node::beside::external`).

use std::collections::BTreeMap;
use std::time::Duration;

use model::NetworkName;
use plan_node::beside::steps::{Part, Step};
use tokio::time::Instant;

/// So long after the plan has changed, what the loop of the rows tells is of the new plan.
const PLANNED: Duration = Duration::from_secs(10);

/// Of each such network, since when it is asked for no more.
#[derive(Debug, Default)]
pub(super) struct ByHost {
    networks: BTreeMap<NetworkName, Option<Instant>>,
}

impl ByHost {
    /// Whether the rule is to stand; `policies`: how much of the network's policies and sets is in force as planned.
    pub(super) fn masquerades(
        &mut self,
        name: &NetworkName,
        is_asked: bool,
        (step, policies): (Step, Option<Part>),
    ) -> bool {
        if is_asked {
            self.networks.insert(name.clone(), None);
            return true;
        }
        let Some(since) = self.networks.get_mut(name) else {
            return false;
        };
        let is_planned = since.get_or_insert_with(Instant::now).elapsed() >= PLANNED;
        let stays = step > Step::Absent && !(is_planned && policies == Some(Part::Whole));
        if !stays {
            self.networks.remove(name);
        }
        stays
    }

    /// Networks that are not here are forgotten.
    pub(super) fn retain(&mut self, is_here: impl Fn(&NetworkName) -> bool) {
        self.networks.retain(|name, _| is_here(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_host_masquerades_until_ovn_sends_nothing_to_it_any_more() {
        let (mut by_host, name) = (ByHost::default(), NetworkName::default_network());
        let mut ask = |is_asked, step, part| by_host.masquerades(&name, is_asked, (step, part));
        let (whole, partial) = (Some(Part::Whole), Some(Part::Partial));
        assert!(!ask(false, Step::Steering, whole));
        assert!(ask(true, Step::Steering, whole));
        assert!(ask(false, Step::Steering, whole), "of the plan before");
        tokio::time::advance(PLANNED * 9).await;
        assert!(ask(false, Step::Steering, partial), "northd hangs");
        assert!(!ask(false, Step::Steering, whole));
        assert!(ask(true, Step::Steering, whole));
        assert!(
            ask(false, Step::Host, Some(Part::Gone)),
            "rolling back to Geneve"
        );
        assert!(!ask(false, Step::Absent, Some(Part::Gone)));
    }
}
