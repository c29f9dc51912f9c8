//! Derives one session's evidence from successive readings.
//! In: bgpd's counters, notifications and the kernel's dropped segments, with the time in Unix seconds. Out: the evidence.
//! Invariant: a session that starts, works or stops in the usual way has none, so it causes no write.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api::frr_state::evidence::{Evidence, Failure, Rejection};
use frr_edge::neighbors::Details;
use frr_edge::notifications::Notification;
use model::frr::SessionState;

/// Updates within this many seconds are one change of the neighbor's routes.
const BURST: i64 = 2;
/// A new session needs this many seconds to receive its routes.
const SETTLE: i64 = 4;
/// A failure to connect expires unless it repeats within this many seconds. Routers back off for up to 300.
const LIFETIME: i64 = 360;
/// The rejections of a session change this often without delay, and then once per [`PACE`] seconds.
const FREE_CHANGES: i64 = 10;
const PACE: i64 = 60;
const CEASE: u8 = 6;

#[derive(Debug, Default)]
pub(super) struct History {
    last: Option<Details>,
    accepted: u64,
    established: Option<i64>,
    failure: Option<Observed>,
    /// The kernel's counters cover all sockets, so one drop is not enough.
    last_drop: Option<Failure>,
    rejections: BTreeSet<Rejection>,
    earlier: BTreeSet<Rejection>,
    last_burst: i64,
    /// A delayed copy of `rejections`. Otherwise a flapping route would cause constant writes on every node.
    reported: BTreeSet<Rejection>,
    paced_until: i64,
}

#[derive(Debug)]
struct Observed {
    failure: Failure,
    first: i64,
    last: i64,
}

impl History {
    pub(super) fn read(&mut self, session: &SessionState, details: &Details, now: i64) {
        let before = self.last.take().unwrap_or_default();
        let is_established = session.bgp == "Established";
        if before.connections_established != details.connections_established {
            *self = Self::default();
        }
        if is_established {
            self.established.get_or_insert(now);
            (self.failure, self.last_drop) = (None, None);
            let new = rejections(&before, details);
            let is_withdrawal =
                details.updates() > before.updates() && session.received < self.accepted.max(1);
            if is_withdrawal || !new.is_empty() {
                if now - std::mem::replace(&mut self.last_burst, now) > BURST {
                    self.earlier.append(&mut self.rejections);
                }
                self.rejections.extend(new);
            }
            if self.reported != self.rejections && self.paced_until - now < FREE_CHANGES * PACE {
                self.reported.clone_from(&self.rejections);
                self.paced_until = self.paced_until.max(now) + PACE;
            }
        } else {
            self.established = None;
            // A neighbor that has shut the session down does not repeat its reason.
            self.failure.take_if(|seen| {
                now - seen.last > LIFETIME
                    && !matches!(
                        seen.failure,
                        Failure::Notification {
                            code: (CEASE, _),
                            ..
                        }
                    )
            });
            if let Some(new) = details
                .notification()
                .filter(|new| before.notification().as_ref() != Some(new))
            {
                self.notify(&new, now);
            }
        }
        (self.last, self.accepted) = (Some(details.clone()), session.received);
    }

    /// Keeps errors in OPEN and UPDATE messages, prefix limits, and the neighbor's shutdown or rejection.
    pub(super) fn notify(&mut self, notification: &Notification, now: i64) {
        let (sent, code, text) = (
            notification.sent,
            notification.code,
            notification.text.clone(),
        );
        if matches!(
            (code, sent),
            ((2 | 3, _) | (CEASE, 1), _) | ((CEASE, 2 | 5), false)
        ) {
            self.last_drop = None;
            self.fail(Failure::Notification { sent, code, text }, now);
        }
    }

    /// The kernel has dropped a segment of some connection for this reason.
    pub(super) fn dropped(&mut self, failure: &Failure, now: i64) {
        let has_password = self.last.as_ref().is_some_and(Details::has_password);
        // A neighbor that has just sent or received a notification has the right password.
        let is_notified = self.failure.as_ref().is_some_and(|seen| {
            matches!(seen.failure, Failure::Notification { .. }) && now - seen.last < 30
        });
        if !is_notified
            && has_password != (*failure == Failure::PasswordUnexpected)
            && self.last_drop.replace(failure.clone()).as_ref() == Some(failure)
        {
            self.fail(failure.clone(), now);
        }
    }

    fn fail(&mut self, failure: Failure, now: i64) {
        let same = self.failure.take().filter(|seen| seen.failure == failure);
        self.failure = Some(Observed {
            failure,
            first: same.map_or(now, |seen| seen.first),
            last: now,
        });
    }

    pub(super) fn evidence(
        &self,
        unreachable_next_hop: Option<IpAddr>,
        now: i64,
    ) -> Option<Evidence> {
        let (details, mut out) = (self.last.as_ref()?, Evidence::default());
        match self.established {
            None => {
                let seen = self.failure.as_ref()?;
                (out.failure, out.since) = (Some(seen.failure.clone()), Some(seen.first));
            }
            Some(since) if (0..SETTLE).contains(&(now - since)) => return None,
            Some(_) => {
                out.accepts_nothing = self.accepted == 0;
                out.rejections.clone_from(&self.reported);
                out.earlier_rejections = &self.earlier - &self.reported;
                out.unreachable_next_hop = unreachable_next_hop;
            }
        }
        if out == Evidence::default() {
            return None;
        }
        (out.local_as, out.remote_as) = (details.local_as, details.remote_as);
        out.counts_rejections = details.prefix_stats.is_some();
        Some(out)
    }
}

/// The reasons whose counters have risen.
fn rejections(before: &Details, after: &Details) -> BTreeSet<Rejection> {
    let [old, new] = [before, after].map(|details| details.prefix_stats.unwrap_or_default());
    let risen = [
        (new.withdrawn > old.withdrawn).then_some(Rejection::InvalidAttribute),
        (new.aspath_loop > old.aspath_loop).then_some(Rejection::AsLoop),
        (new.inbound_filtered > old.inbound_filtered).then_some(Rejection::Filtered),
    ];
    risen.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// `accepted` is `None` while the session is down.
    fn read(
        history: &mut History,
        now: i64,
        accepted: Option<u64>,
        details: Value,
    ) -> Option<Evidence> {
        let session = SessionState {
            vrf: String::new(),
            peer: "192.0.2.1".to_owned(),
            bgp: accepted.map_or("Active", |_| "Established").to_owned(),
            bfd: String::new(),
            received: accepted.unwrap_or(0),
            sent: 1,
        };
        history.read(&session, &serde_json::from_value(details).unwrap(), now);
        history.evidence(None, now)
    }

    #[test]
    fn a_normal_start_and_a_bfd_failure_have_no_evidence() {
        let history = &mut History::default();
        for (now, accepted) in [
            (0, None),
            (1, Some(0)),
            (2, Some(1)),
            (60, Some(1)),
            (61, None),
        ] {
            assert_eq!(
                read(
                    history,
                    now,
                    accepted,
                    json!({"lastErrorCodeSubcode": "060A"})
                ),
                None
            );
        }
    }

    #[test]
    fn a_prefix_limit_stays_until_the_session_is_established() {
        let history = &mut History::default();
        let limit = read(history, 5, None, json!({"lastErrorCodeSubcode": "0601"}));
        assert_eq!(limit.as_ref().unwrap().since, Some(5));
        assert_eq!(
            read(history, 5000, None, json!({"lastErrorCodeSubcode": "060A"})),
            limit
        );
        read(history, 5001, Some(1), json!({}));
        assert_eq!(read(history, 5002, None, json!({})), None);
    }

    #[test]
    fn dropped_segments_count_if_they_repeat_and_fit_the_configuration() {
        let history = &mut History::default();
        read(history, 0, None, json!({}));
        for failure in [
            Failure::PasswordWrong,
            Failure::PasswordWrong,
            Failure::PasswordUnexpected,
        ] {
            history.dropped(&failure, 1);
            assert_eq!(history.evidence(None, 1), None);
        }
        history.dropped(&Failure::PasswordUnexpected, 2);
        assert_eq!(
            history.evidence(None, 2).unwrap().failure,
            Some(Failure::PasswordUnexpected)
        );
        assert_eq!(read(history, 3 + LIFETIME, None, json!({})), None);
    }

    #[test]
    fn later_updates_replace_the_rejections_but_the_end_of_a_burst_does_not() {
        let history = &mut History::default();
        let mut update = |now: i64, filtered: u64, looped: u64| {
            let details = json!({"messageStats": {"updatesRecv": now}, "prefixStats": {"inboundFiltered": filtered, "aspathLoop": looped}});
            let found = read(history, now, Some(0), details).unwrap_or_default();
            (
                Vec::from_iter(found.rejections),
                found.earlier_rejections.len(),
            )
        };
        update(0, 0, 0);
        assert_eq!(update(10, 1, 0), (vec![Rejection::Filtered], 0));
        assert_eq!(update(11, 1, 0), (vec![Rejection::Filtered], 0));
        assert_eq!(update(20, 1, 1), (vec![Rejection::AsLoop], 1));
        assert_eq!(update(30, 1, 1), (vec![], 2));
        // For an hour, the reason alternates every 3 s.
        let mut reports =
            Vec::from_iter((11..1211).map(|step| update(step * 3, step.unsigned_abs() / 2, 1)));
        reports.dedup();
        assert!((60..75).contains(&reports.len()), "{}", reports.len());
    }
}
