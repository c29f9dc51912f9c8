//! Whether a network is to be enabled or disabled on this node, and why.
//! In: what is requested and what stands against it. Out: one [`Intent`].
//! Invariant: the order of the arms in [`Conditions::intent`] is the precedence. Not here: the steps that follow (`steps`).

use model::node::annotation;

use crate::Unbuilt;
use crate::adopt::uninstall::Trigger;

/// Where a network is heading.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Intent {
    /// Route it without Geneve, or advertise its overlay.
    Enable,
    /// Roll it back to Geneve, or keep it there.
    Disable(Cause),
}

/// Why a network is disabled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Cause {
    NotRequested,
    OwnedByOvnKubernetes(Unbuilt),
    Blocked(Unbuilt),
    Drained,
    Uninstall(Trigger),
}

/// What can stand against a requested network.
#[derive(Debug, Clone, Default)]
pub(super) struct Conditions {
    /// OVN-Kubernetes routes it, or did and no takeover is allowed.
    pub(super) owned: Option<Unbuilt>,
    /// It conflicts with the host, OVN-Kubernetes or another network.
    pub(super) conflict: Option<Unbuilt>,
    pub(super) is_drained: bool,
    pub(super) uninstall: Option<Trigger>,
    /// It has not started and fails the preflight check.
    pub(super) preflight: Option<Unbuilt>,
}

impl Conditions {
    /// The intent for a requested network. Ownership comes first because the next process recovers it from the reported reason.
    pub(super) fn intent(self) -> Intent {
        Intent::Disable(match self {
            Self {
                owned: Some(why), ..
            } => Cause::OwnedByOvnKubernetes(why),
            Self {
                conflict: Some(why),
                ..
            } => Cause::Blocked(why),
            Self {
                is_drained: true, ..
            } => Cause::Drained,
            Self {
                uninstall: Some(trigger),
                ..
            } => Cause::Uninstall(trigger),
            Self {
                preflight: Some(why),
                ..
            } => Cause::Blocked(why),
            Self { .. } => return Intent::Enable,
        })
    }
}

impl Cause {
    /// What to report even after the rollback has finished; `None` if the network is then as declared.
    pub(super) fn unbuilt(self) -> Option<Unbuilt> {
        match self {
            Self::NotRequested | Self::Uninstall(Trigger::Flag) => None,
            Self::OwnedByOvnKubernetes(why) | Self::Blocked(why) => Some(why),
            Self::Drained => Some(Unbuilt {
                reason: "Drained",
                message: format!(
                    "the Node is cordoned and has annotation {}: pod traffic uses Geneve",
                    annotation::DRAIN
                ),
            }),
            Self::Uninstall(Trigger::Annotation) => Some(Unbuilt {
                reason: "Uninstalled",
                message: format!(
                    "the Node has annotation {}: noverlay is being uninstalled from it",
                    annotation::UNINSTALL
                ),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_takes_precedence_over_the_ones_added_before_it() {
        let why = Unbuilt::unreadable;
        let mut all = Conditions::default();
        assert_eq!(all.clone().intent(), Intent::Enable);
        let is = |all: &Conditions, cause| assert_eq!(all.clone().intent(), Intent::Disable(cause));
        all.preflight = Some(why("preflight"));
        is(&all, Cause::Blocked(why("preflight")));
        all.uninstall = Some(Trigger::Flag);
        is(&all, Cause::Uninstall(Trigger::Flag));
        all.is_drained = true;
        is(&all, Cause::Drained);
        all.conflict = Some(why("conflict"));
        is(&all, Cause::Blocked(why("conflict")));
        all.owned = Some(why("owned"));
        is(&all, Cause::OwnedByOvnKubernetes(why("owned")));
    }
}
