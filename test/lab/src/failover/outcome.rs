//! The result of one failover event, judged against its outage limit.
//!
//! In: what pings, UDP flows, TCP connections and route monitors saw. Out: text for people, an `event` record, and whether
//! the event passed. Not here: the events.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::pinger::Losses;
use super::stream::{Exchanges, Seen};
use super::watch::{Gaps, Side};
use crate::report;
use crate::run::tell;

/// The limit for events that must not interrupt forwarding. It is above one TCP retransmission timeout (200 ms), and below
/// the shortest outage that a lost session causes (750 ms, BFD's detection time).
pub(super) const HITLESS: Duration = Duration::from_millis(500);

/// The limit for events that BFD must detect (3 x 250 ms) before traffic takes another path. TCP notices the new path at its
/// third retransmission, after 1.4 s; the fourth would come after 3 s.
pub(super) const DETECTED: Duration = Duration::from_millis(2000);

/// What one event did to traffic and state.
pub(super) struct Outcome {
    name: &'static str,
    text: String,
    took: Duration,
    limit: Option<Duration>,
    outage: Option<Duration>,
    lines: Vec<String>,
    failures: Vec<(&'static str, String)>,
    details: Map<String, Value>,
}

impl Outcome {
    /// Starts the result of an event. Without a `limit`, its outage is reported but not judged.
    pub(super) fn new(
        name: &'static str,
        text: &str,
        took: Duration,
        limit: Option<Duration>,
    ) -> Self {
        Self {
            name,
            text: text.to_owned(),
            took,
            limit,
            outage: None,
            lines: Vec::new(),
            failures: Vec::new(),
            details: Map::new(),
        }
    }

    /// Adds the pings.
    pub(super) fn pings(&mut self, losses: &Losses) {
        let outage = losses.outage();
        self.outage = self.outage.max(Some(outage));
        self.note(losses.shown());
        self.detail("pings", json!({"pairs": losses.pairs, "sent": losses.sent, "lost": losses.lost, "outage_ms": outage.as_millis()}));
    }

    /// Adds the UDP flows and the TCP connections.
    pub(super) fn streams(&mut self, udp: &Seen, tcp: &Exchanges) {
        self.outage = self.outage.max(Some(udp.outage.max(tcp.longest)));
        self.note(udp.shown());
        self.note(tcp.shown());
        self.detail("udp", json!({"flows": udp.flows, "unanswered": udp.unanswered, "translated": udp.translated, "outage_ms": udp.outage.as_millis()}));
        self.detail("tcp", json!({"messages": tcp.count, "broken": tcp.broken.len(), "outage_ms": tcp.longest.as_millis()}));
        if udp.silent > 0 || tcp.silent > 0 || udp.flows == 0 {
            self.fail("no-traffic", "at least one path carried no traffic at all");
        }
        if udp.translated > 0 {
            self.fail("translated", "pod-to-pod flows were SNATed");
        }
        if !tcp.broken.is_empty() {
            self.fail("connection-broken", "TCP connections broke");
        }
    }

    /// Adds the times when routes were missing. If `must_stay`, a route missing from OVN fails the event.
    pub(super) fn routes(&mut self, all: &[Gaps], must_stay: bool) {
        let mut nodes = Map::new();
        for gaps in all {
            let node = nodes.entry(&gaps.node).or_insert_with(|| json!({}));
            if let Some(sides) = node.as_object_mut() {
                sides.insert(gaps.side.to_string().to_lowercase(), gaps.times().into());
            }
            if gaps.times() > 0 && must_stay && gaps.side == Side::Ovn {
                self.fail("rows-changed", gaps.shown());
            } else if gaps.times() > 0 {
                self.note(gaps.shown());
            }
        }
        self.detail("route_gaps", nodes.into());
    }

    /// Adds a line for people.
    pub(super) fn note(&mut self, line: String) {
        self.lines.push(line);
    }

    /// Adds a key to the record's details.
    pub(super) fn detail(&mut self, key: &str, value: Value) {
        self.details.insert(key.to_owned(), value);
    }

    /// Fails the event, with a stable code and a text.
    pub(super) fn fail(&mut self, code: &'static str, text: impl Into<String>) {
        self.failures.push((code, text.into()));
    }

    /// Prints the result; returns whether the event passed.
    pub(super) fn report(mut self) -> bool {
        let seconds = self.took.as_secs_f64();
        let [outage, limit] =
            [self.outage, self.limit].map(|time| time.map(|time| time.as_millis()));
        tell(&format!(
            "{}: {}: done after {seconds:.1} s",
            self.name, self.text
        ));
        if let Some(outage) = outage {
            let stated = limit.map_or_else(
                || "not judged".to_owned(),
                |limit| format!("limit {limit} ms"),
            );
            tell(&format!("    longest outage {outage} ms ({stated})"));
            if limit.is_some_and(|limit| outage > limit) {
                self.fail("outage", "the outage exceeds the limit");
            }
        }
        for line in &self.lines {
            tell(&format!("    {line}"));
        }
        for (_, text) in &self.failures {
            tell(&format!("    FAIL: {text}"));
        }
        let codes: Vec<&str> = self.failures.iter().map(|(code, _)| *code).collect();
        let fields = json!({
            "result": report::result(codes.is_empty()), "text": self.text, "seconds": seconds,
            "outage_ms": outage, "limit_ms": limit, "failures": codes, "details": self.details,
        });
        report::emit("event", self.name, fields);
        codes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges an event with these outages of pings, UDP and TCP in milliseconds, and this many SNATed flows.
    fn passes([ping, udp, tcp]: [u32; 3], translated: u64, limit: Option<Duration>) -> bool {
        let mut outcome = Outcome::new("test", "", Duration::ZERO, limit);
        outcome.pings(&Losses {
            longest: (f64::from(ping) / 1000.0, String::new()),
            ..Losses::default()
        });
        let udp = Seen {
            flows: 100,
            translated,
            outage: Duration::from_millis(udp.into()),
            ..Seen::default()
        };
        let tcp = Exchanges {
            longest: Duration::from_millis(tcp.into()),
            ..Exchanges::default()
        };
        outcome.streams(&udp, &tcp);
        outcome.report()
    }

    #[test]
    fn an_outage_of_any_protocol_fails_only_if_it_exceeds_a_limit() {
        assert!(passes([500; 3], 0, Some(HITLESS)));
        for outages in [[502, 0, 0], [0, 501, 0], [0, 0, 501]] {
            assert!(!passes(outages, 0, Some(HITLESS)), "{outages:?}");
            assert!(passes(outages, 0, None), "{outages:?}");
        }
    }

    #[test]
    fn a_translated_flow_fails_without_a_limit() {
        assert!(!passes([0; 3], 1, None));
    }
}
