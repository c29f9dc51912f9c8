//! Decides whether a node's BGP session reports may be behind its real state.
//! In: the node's line, its BGPSessionStates, and the time. Out: a note, and whether the reports count against the node.
//! Invariant: only a new report of frr-k8s is discounted, and only if the node has every route that it expects.

use api::frr_state::{BGPSessionState, FRRNodeState};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use plan_cluster::MANAGED_BY;

use super::NodeLine;

/// frr-k8s reports a new session at once, usually before it is established, and then every two minutes.
const FIRST_REFRESH: SignedDuration = SignedDuration::from_secs(150);

/// The times against which reports are judged.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock<'a> {
    pub(super) now: Timestamp,
    /// When the newest RouteAdvertisements was created.
    pub(super) advertised: Option<&'a Time>,
}

impl Clock<'_> {
    fn is_recent(self, time: Option<&Time>) -> bool {
        time.is_some_and(|time| self.now.duration_since(time.0).abs() <= FIRST_REFRESH)
    }
}

pub(super) fn is_established(session: &BGPSessionState) -> bool {
    let status = session.status.as_ref();
    status.and_then(|status| status.bgp_status.as_deref()) == Some("Established")
}

/// Adds to a node's line what follows from frr-k8s' polling interval. frr-agent reports every change at once.
pub(super) fn allow_for_polling(
    line: &mut NodeLine,
    state: &FRRNodeState,
    sessions: &[&BGPSessionState],
    clock: Clock<'_>,
) {
    let is_frr_agent = state.labels().get(MANAGED_BY.0).map(String::as_str) == Some(MANAGED_BY.1);
    if is_frr_agent || line.has_all_sessions() || line.expected.is_none() {
        return;
    }
    let are_new = if sessions.is_empty() {
        let started = state.metadata.creation_timestamp.as_ref();
        clock.is_recent(clock.advertised) || clock.is_recent(started)
    } else {
        let mut down = sessions.iter().filter(|session| !is_established(session));
        down.all(|session| clock.is_recent(session.metadata.creation_timestamp.as_ref()))
    };
    line.sessions_pending = are_new && line.expected > Some(0) && line.has_all_routes();
    let note = if line.sessions_pending {
        "all expected routes are present; frr-k8s confirms new BGP sessions within two minutes"
    } else {
        "frr-k8s reports BGP sessions every two minutes, so their state may be out of date"
    };
    line.notes.push(note.to_owned());
}
