//! Counts the denials of logged policy rules, and the records that the rate limit dropped.
//!
//! Each denying ACL has its own meter, whose counters include the packets above the limit.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use agent_core::{Context, events};
use agent_policy::{METER_PREFIX, RECORDS_DROPPED};
use anyhow::Context as _;
use host::BridgeControl;
use model::ObjectKey;
use model::intent::Event;
use ovsdb::{Client, Condition, MonitorTable, Replica};
use prometheus::{IntCounter, IntCounterVec, Opts};
use telemetry::WarnOnce;
use tokio::time::{Instant, sleep, timeout};

use crate::appctl;

const POLL: Duration = Duration::from_secs(5);
const BETWEEN_EVENTS: Duration = Duration::from_secs(60);

/// For each meter, the name of its ACL and whether that denies.
type Rules = BTreeMap<String, (String, bool)>;
/// For each meter, all packets and those above the limit.
type Counts = BTreeMap<String, [u64; 2]>;

pub(crate) struct Counter {
    north: Client,
    directory: PathBuf,
    bridges: BridgeControl,
    events: events::Queue,
    node: ObjectKey,
    denied: IntCounterVec,
    dropped: IntCounter,
    /// The label values of `denied`.
    series: BTreeSet<String>,
    /// `None` until the first reading, whose packets an earlier process has counted.
    last: Option<Counts>,
    /// The rules that have lost records since the last event.
    unreported: BTreeSet<String>,
    next_event: Instant,
}

impl Counter {
    pub(crate) fn new(
        context: &Context,
        directory: PathBuf,
        bridges: BridgeControl,
    ) -> prometheus::Result<Self> {
        let denied = IntCounterVec::new(
            Opts::new(
                "noverlay_policy_denied_packets_total",
                "Packets that logged policy rules denied on this node.",
            ),
            &["rule"],
        )?;
        let dropped = IntCounter::new(
            "noverlay_policy_log_dropped_total",
            "Policy log records that the rate limit dropped.",
        )?;
        context.registry.register(Box::new(denied.clone()))?;
        context.registry.register(Box::new(dropped.clone()))?;
        let logged = MonitorTable::new("ACL", &["name", "action", "meter"])
            .or(Condition::includes("log", true));
        Ok(Self {
            north: context.connect_north(vec![logged]),
            directory,
            bridges,
            events: events::queue(&context.kube, &context.node),
            node: ObjectKey::new("", context.node.as_str()),
            denied,
            dropped,
            series: BTreeSet::new(),
            last: None,
            unreported: BTreeSet::new(),
            next_event: Instant::now(),
        })
    }

    pub(crate) async fn run(mut self) {
        let (mut warned, mut status) = (WarnOnce::default(), self.north.watch());
        while status
            .wait_for(|now| now.connection.is_synced())
            .await
            .is_ok()
        {
            if let Some(rules) = self.north.with_replica(rules) {
                match self.read(&rules).await {
                    Ok(counts) => self.record(&rules, counts),
                    Err(error) => {
                        warned.warn((), format!("cannot count policy denials: {error:#}"));
                    }
                }
            }
            self.report();
            sleep(POLL).await;
        }
    }

    async fn read(&self, rules: &Rules) -> anyhow::Result<Counts> {
        if rules.is_empty() {
            return Ok(Counts::new());
        }
        let names = timeout(
            POLL,
            appctl::call(&self.directory, "ovn-controller", "meter-table-list"),
        )
        .await;
        let names = names
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .context("ovn-controller")?;
        Ok(counts(
            &names,
            &self.bridges.meter_statistics("br-int").await?,
        ))
    }

    fn record(&mut self, rules: &Rules, counts: Counts) {
        let denying = rules.values().filter(|(_, denies)| *denies);
        let series = BTreeSet::from_iter(denying.map(|(name, _)| name.clone()));
        for name in self.series.difference(&series) {
            drop(self.denied.remove_label_values(&[name]));
        }
        self.series = series;
        let last = self.last.get_or_insert_with(|| counts.clone());
        last.retain(|meter, _| rules.contains_key(meter));
        for (meter, now) in counts {
            let Some((name, denies)) = rules.get(&meter) else {
                continue;
            };
            let [packets, dropped] = increase(last.insert(meter, now).unwrap_or_default(), now);
            if *denies {
                self.denied.with_label_values(&[name]).inc_by(packets);
            }
            self.dropped.inc_by(dropped);
            self.unreported.extend((dropped > 0).then(|| name.clone()));
        }
    }

    fn report(&mut self) {
        if self.unreported.is_empty() || Instant::now() < self.next_event {
            return;
        }
        self.next_event = Instant::now() + BETWEEN_EVENTS;
        let rules = Vec::from_iter(std::mem::take(&mut self.unreported)).join(", ");
        let event = Event {
            warning: true,
            reason: RECORDS_DROPPED,
            message: format!("[logging] acl-logging-rate-limit dropped records of {rules}"),
        };
        self.events
            .publish_on(("v1", "Node"), &self.node, &self.node.name, &event);
    }
}

fn rules(replica: &Replica) -> Rules {
    let mut rules = Rules::new();
    // For each meter of allowing ACLs, their names.
    let mut shared = BTreeMap::<String, BTreeSet<String>>::new();
    for (uuid, row) in replica.table("ACL").into_iter().flatten() {
        let text = |column| row.get::<Vec<String>>(column).ok()?.pop();
        let meter = text("meter").filter(|meter| meter.starts_with(METER_PREFIX));
        let Some((name, meter)) = text("name").zip(meter) else {
            continue;
        };
        if row
            .get::<&str>("action")
            .is_ok_and(|action| action == "drop")
        {
            rules.insert(format!("{meter}__{uuid}"), (name, true));
        } else {
            shared.entry(meter).or_default().insert(name);
        }
    }
    for (meter, mut names) in shared {
        let mut name = names.pop_first().unwrap_or_default();
        if !names.is_empty() {
            name += " or a rule that shares its limit";
        }
        rules.insert(meter, (name, false));
    }
    rules
}

/// A restart of Open vSwitch resets the counters.
fn increase(before: [u64; 2], now: [u64; 2]) -> [u64; 2] {
    now[0]
        .checked_sub(before[0])
        .zip(now[1].checked_sub(before[1]))
        .map_or(now, Into::into)
}

/// Joins the outputs of `meter-table-list` and `meter-stats`.
fn counts(names: &str, statistics: &str) -> Counts {
    let names = BTreeMap::from_iter(
        names
            .lines()
            .filter_map(|line| line.rsplit_once(": "))
            .map(|(name, id)| (id, name)),
    );
    let meters = statistics.split("meter:").filter_map(|text| {
        let name = names.get(text.split(' ').next()?)?;
        let number = |key| {
            text.split_whitespace()
                .find_map(|word| word.strip_prefix(key)?.parse().ok())
        };
        Some((
            (*name).to_owned(),
            [number("packet_in_count:")?, number("packet_count:")?],
        ))
    });
    meters.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_counter_starts_again() {
        assert_eq!(increase([10, 4], [15, 4]), [5, 0]);
        assert_eq!(increase([10, 4], [12, 0]), [12, 0]);
    }
}
