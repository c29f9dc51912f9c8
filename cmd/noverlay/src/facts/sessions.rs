//! Decides whether a node's BGP session reports may be behind its real state.
//! In: the node's BGPSessionStates, and the time. Out: whether they are too new to count against the node.
//! Invariant: only a new report of frr-k8s is discounted.

use api::frr_state::{BGPSessionState, FRRNodeState};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use plan_cluster::MANAGED_BY;

use crate::snapshot::Snapshot;

/// frr-k8s reports a new session at once, usually before it is established, and then every two minutes.
const FIRST_REFRESH: SignedDuration = SignedDuration::from_secs(150);

/// The times against which reports are judged.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock<'a> {
    now: Timestamp,
    /// When the newest RouteAdvertisements was created.
    advertised: Option<&'a Time>,
}

impl<'a> Clock<'a> {
    pub(super) fn of(snapshot: &'a Snapshot) -> Self {
        let ras = snapshot.advertisements.iter();
        let created = ras.filter_map(|ra| ra.metadata.creation_timestamp.as_ref());
        Self {
            now: snapshot.now,
            advertised: created.max(),
        }
    }
}

fn is_recent(time: Option<&Time>, now: Timestamp) -> bool {
    time.is_some_and(|time| now.duration_since(time.0).abs() <= FIRST_REFRESH)
}

/// Whether frr-k8s may not have refreshed its first report of the session yet.
pub(crate) fn is_first_poll(session: &BGPSessionState, now: Timestamp) -> bool {
    is_recent(session.metadata.creation_timestamp.as_ref(), now)
}

/// Whether frr-agent, not frr-k8s, reports for the node.
pub(crate) fn is_from_frr_agent(state: &FRRNodeState) -> bool {
    state.labels().get(MANAGED_BY.0).map(String::as_str) == Some(MANAGED_BY.1)
}

pub(crate) fn is_established(session: &BGPSessionState) -> bool {
    let status = session.status.as_ref();
    status.and_then(|status| status.bgp_status.as_deref()) == Some("Established")
}

/// Whether frr-k8s has not had time to report the sessions as established.
pub(super) fn are_new(
    state: &FRRNodeState,
    sessions: &[&BGPSessionState],
    clock: Clock<'_>,
) -> bool {
    if sessions.is_empty() {
        let started = state.metadata.creation_timestamp.as_ref();
        is_recent(clock.advertised, clock.now) || is_recent(started, clock.now)
    } else {
        let mut down = sessions.iter().filter(|session| !is_established(session));
        down.all(|session| is_first_poll(session, clock.now))
    }
}
