//! Whether a network belongs to OVN-Kubernetes' own no-overlay mode or route advertisements.
//! In: whether OVN-Kubernetes routes it now, the last report, and the takeover annotation. Out: why noverlay keeps away.
//! Invariant: established ownership lasts, across restarts too, until an administrator allows a takeover.
//! Not here: how OVN-Kubernetes' routing is detected (`signs`).

use std::time::Duration;

use model::node::annotation;

use crate::Unbuilt;
use crate::adopt::timers::OWNERSHIP;

/// Reason for a network that OVN-Kubernetes owns. The next process recovers the ownership from it.
pub const LEFT: &str = "LeftToOvnKubernetes";

/// Who owns a network. `id` is the network's ID: another network with the same name starts afresh.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Ownership {
    #[default]
    Noverlay,
    /// OVN-Kubernetes has routed it for less than [`OWNERSHIP`].
    Tentative {
        id: u16,
        since: Duration,
    },
    OvnKubernetes {
        id: u16,
    },
}

impl Ownership {
    /// Recovers the ownership of network `network_id` from the reason that an earlier process reported.
    pub(super) fn recover(&mut self, network_id: u16, reported_reason: Option<&str>) {
        *self = match *self {
            Self::Tentative { id, .. } | Self::OvnKubernetes { id } if id == network_id => *self,
            Self::Noverlay if reported_reason == Some(LEFT) => {
                Self::OvnKubernetes { id: network_id }
            }
            // If another network had this name, the report is about that one.
            Self::Noverlay | Self::Tentative { .. } | Self::OvnKubernetes { .. } => Self::Noverlay,
        };
    }

    /// OVN-Kubernetes routes network `id` now.
    pub(super) fn note_routed(&mut self, now: Duration, id: u16) {
        match *self {
            Self::Noverlay => *self = Self::Tentative { id, since: now },
            Self::Tentative { id, since } if now.saturating_sub(since) >= OWNERSHIP => {
                *self = Self::OvnKubernetes { id };
            }
            Self::Tentative { .. } | Self::OvnKubernetes { .. } => {}
        }
    }

    /// OVN-Kubernetes does not route the network now.
    pub(super) fn note_not_routed(&mut self, allows_takeover: bool) {
        if allows_takeover || !self.is_established() {
            *self = Self::Noverlay;
        }
    }

    /// Whether OVN-Kubernetes owns the network, even if it no longer routes it.
    pub(super) fn is_established(self) -> bool {
        matches!(self, Self::OvnKubernetes { .. })
    }

    /// Why noverlay keeps away, if it must. `other` is any further obstacle.
    pub(super) fn refusal(self, is_routed: bool, other: Option<&str>) -> Option<Unbuilt> {
        if !self.is_established() {
            return None;
        }
        let other = other.map(|other| format!("{other}; ")).unwrap_or_default();
        let message = if is_routed {
            format!(
                "{other}after OVN-Kubernetes stops doing so, annotate the Node with {}=allow to let noverlay take over",
                annotation::TAKEOVER
            )
        } else {
            format!(
                "{other}OVN-Kubernetes previously ran this network in no-overlay mode; to let noverlay take over, annotate the Node with {}=allow",
                annotation::TAKEOVER
            )
        };
        Some(Unbuilt {
            reason: LEFT,
            message,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adopt::network_state::NetworkState;
    use crate::adopt::signs::OVN_KUBERNETES_ROUTES;

    fn reason(ownership: &mut Ownership, allows_takeover: bool) -> Option<&'static str> {
        ownership.note_not_routed(allows_takeover);
        ownership.refusal(false, None).map(|why| why.reason)
    }

    #[test]
    fn established_ownership_lasts_until_a_takeover_is_allowed() {
        let (mut ownership, mut now) = (Ownership::default(), Duration::ZERO);
        assert_eq!(reason(&mut ownership, false), None);
        // OVN-Kubernetes starts twice.
        for _ in 0..2 {
            ownership.note_routed(now, 0);
            ownership.note_routed(now + OWNERSHIP / 2, 0);
            assert!(ownership.refusal(true, None).is_none());
            assert_eq!(reason(&mut ownership, false), None);
            now += OWNERSHIP * 3;
        }
        ownership.note_routed(now, 0);
        ownership.note_routed(now + OWNERSHIP, 0);
        let why = ownership.refusal(true, Some("a NAT row")).unwrap();
        assert!(why.message.starts_with("a NAT row; after") && why.reason == LEFT);
        for _ in 0..2 {
            assert_eq!(reason(&mut ownership, false), Some(LEFT));
        }
        let why = ownership.refusal(false, Some("no router")).unwrap();
        assert!(why.message.starts_with("no router; OVN-Kubernetes"));
        assert_eq!(reason(&mut ownership, true), None);
        assert_eq!(reason(&mut ownership, false), None, "a takeover is final");
    }

    #[test]
    fn ownership_is_recovered_from_the_reported_reason() {
        for (reported, is_left) in [
            (Some(OVN_KUBERNETES_ROUTES), false),
            (Some(LEFT), true),
            (Some("HostDoesNotForward"), false),
            (Some("Built"), false),
            (None, false),
        ] {
            let mut ownership = Ownership::default();
            ownership.recover(0, reported);
            let found = reason(&mut ownership, false);
            assert_eq!(found.is_some(), is_left, "{reported:?}");
        }
    }

    #[test]
    fn ownership_outlasts_a_missing_annotation_but_not_the_network() {
        let mut state = NetworkState::default();
        state.ownership.note_routed(Duration::ZERO, 3);
        state.ownership.note_routed(OWNERSHIP, 3);
        assert!(state.suspend());
        (state.ownership).recover(3, Some("NoOverlayAnnotationInvalid"));
        assert!(state.ownership.is_established());
        // The report is still about network 3.
        state.ownership.recover(4, Some(LEFT));
        assert!(!state.ownership.is_established());
        // Two sightings with a gap between them establish nothing.
        state.ownership.note_routed(OWNERSHIP, 4);
        assert!(!state.suspend());
        state.ownership.note_routed(OWNERSHIP * 2, 4);
        assert!(!state.ownership.is_established());
    }
}
