//! Ends the session affinity of this node's pods once none of them has connected to a Service for its timeout.
//!
//! The switch hashes each pod to a position in the list of backends, so rotating that list moves all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use host::BridgeControl;
use model::ovs::INTEGRATION_BRIDGE;
use ovsdb::{AccessError, Client, Condition, Datum, Replica, Row, Transaction, Uuid};
use plan_services::IDLE_TIMEOUT;
use telemetry::{Chain, WarnOnce};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::north::LOAD_BALANCER;

/// After reading the counters, the task pauses at least this many times as long as that took.
const SHARE: u32 = 4;

/// The use of one row.
#[derive(Debug, Default)]
struct Activity {
    connections: u64,
    /// When a connection was last noticed, unless the affinity has ended since.
    seen: Option<Instant>,
}

impl Activity {
    fn expires(&mut self, connections: u64, timeout: Duration, now: Instant) -> bool {
        // New flows count from zero again.
        if std::mem::replace(&mut self.connections, connections) != connections && connections > 0 {
            self.seen = Some(now);
        }
        self.seen.take_if(|seen| now - *seen >= timeout).is_some()
    }
}

/// Sends the rows whose affinity has expired. It never ends.
pub(crate) async fn watch(
    north: Client,
    control: BridgeControl,
    expired: mpsc::UnboundedSender<Uuid>,
) {
    let (mut status, mut warned) = (north.watch(), WarnOnce::default());
    let mut activity: BTreeMap<Uuid, Activity> = BTreeMap::new();
    let mut last_dump = None;
    loop {
        let started = Instant::now();
        let rows = north.with_replica(expiring).unwrap_or_default();
        activity.retain(|uuid, _| rows.contains_key(uuid));
        let shortest = rows.values().map(|(timeout, _)| *timeout).min();
        if next_dump(last_dump, shortest, started) <= started {
            last_dump = Some(started);
            match control.dump(INTEGRATION_BRIDGE, "ct_state=+new+trk").await {
                Ok(flows) => {
                    let mut counts: BTreeMap<SocketAddr, u64> = BTreeMap::new();
                    for (vip, count) in flows.lines().filter_map(connections) {
                        *counts.entry(vip).or_default() += count;
                    }
                    for (uuid, (timeout, vips)) in rows {
                        let total = vips.iter().filter_map(|vip| counts.get(vip)).sum();
                        if activity
                            .entry(uuid)
                            .or_default()
                            .expires(total, timeout, started)
                        {
                            expired.send(uuid).ok();
                        }
                    }
                }
                Err(error) => {
                    warned.warn(
                        (),
                        format!("session affinity cannot expire: {}", Chain(&error)),
                    );
                }
            }
        }
        tokio::time::sleep((started.elapsed() * SHARE).max(Duration::from_secs(1))).await;
        let next = next_dump(last_dump, shortest, started);
        drop(tokio::time::timeout_at(next, status.changed()).await);
    }
}

/// When to read the counters. Changes to rows matter only through the shortest timeout.
fn next_dump(last: Option<Instant>, shortest: Option<Duration>, now: Instant) -> Instant {
    match shortest {
        Some(timeout) => last.map_or(now, |last| last + timeout / 10),
        None => now + agent_core::resync::PERIOD,
    }
}

/// The timeout and VIPs of each row that has a timeout.
fn expiring(replica: &Replica) -> BTreeMap<Uuid, (Duration, Vec<SocketAddr>)> {
    let rows = replica.table(LOAD_BALANCER).into_iter().flatten();
    let rows = rows.filter_map(|(uuid, row)| {
        let column = |name| row.get::<BTreeMap<&str, &str>>(name).ok();
        let seconds: u32 = column("options")?.get(IDLE_TIMEOUT)?.parse().ok()?;
        Some((
            *uuid,
            (
                Duration::from_secs(seconds.into()),
                column("vips")?.keys().flat_map(|vip| vip.parse()).collect(),
            ),
        ))
    });
    rows.collect()
}

/// The VIP and packet count of a flow that balances new connections.
fn connections(flow: &str) -> Option<(SocketAddr, u64)> {
    let field = |name: &str| {
        flow.split([' ', ','])
            .find_map(|word| word.strip_prefix(name))
    };
    // The gateway router's flows have more flags.
    field("ct_state=").filter(|state| *state == "+new+trk")?;
    let ip = field("nw_dst=")
        .or_else(|| field("ipv6_dst="))?
        .parse()
        .ok()?;
    let port = if let Some(port) = field("tp_dst=") {
        port.parse().ok()?
    } else {
        // OVN 26.03 matches a register that holds the connection's protocol and, in 16 bits, its port.
        let register = field("reg1=0x")?.strip_suffix("/0xffffff")?;
        u16::try_from(u32::from_str_radix(register, 16).ok()? & 0xffff).ok()?
    };
    Some((
        SocketAddr::new(ip, port),
        field("n_packets=")?.parse().ok()?,
    ))
}

/// Moves each backend of these rows to another position. Later writes keep the new order.
pub(crate) fn rotate(replica: &Replica, rows: &BTreeSet<Uuid>) -> Result<Transaction, AccessError> {
    let (mut transaction, table) = (
        Transaction::new(ovn::north::DATABASE),
        replica.table(LOAD_BALANCER)?,
    );
    for (uuid, row) in rows.iter().filter_map(|uuid| table.get_key_value(uuid)) {
        let vips: BTreeMap<&str, &str> = row.get("vips")?;
        if vips.values().any(|backends| backends.contains(',')) {
            let rotated = |all: &str| {
                all.split_once(',')
                    .map_or_else(|| all.to_owned(), |(first, rest)| format!("{rest},{first}"))
            };
            let vips = Datum::map(
                vips.into_iter()
                    .map(|(vip, backends)| (vip, rotated(backends))),
            );
            transaction = transaction.update(
                LOAD_BALANCER,
                vec![Condition::uuid(*uuid)],
                Row::new().with("vips", vips),
            );
        }
    }
    Ok(transaction)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_counted_with_ovn_25_03_and_26_03() {
        let count = |fields: &str| {
            connections(&format!(
                " table=23, n_packets=21, priority=120,{fields} actions=group:9"
            ))
        };
        let counted = |vip: &str| Some((vip.parse().unwrap(), 21));
        assert_eq!(
            count("ct_state=+new+trk,tcp,metadata=0x1,nw_dst=10.96.0.7,tp_dst=80"),
            counted("10.96.0.7:80")
        );
        assert_eq!(
            count("ct_state=+new+trk,ip,reg1=0x60050/0xffffff,metadata=0x3,nw_dst=10.96.0.7"),
            counted("10.96.0.7:80")
        );
        assert_eq!(
            count("ct_state=+new+trk,ipv6,reg1=0x117530/0xffffff,metadata=0x3,ipv6_dst=fd00::7"),
            counted("[fd00::7]:30000")
        );
        assert_eq!(
            count("ct_state=+new-rel+trk,ip,reg1=0x60050/0xffffff,metadata=0x4,nw_dst=10.96.0.7"),
            None
        );
    }

    #[test]
    fn only_a_shorter_timeout_advances_the_next_dump() {
        let (start, seconds) = (Instant::now(), Duration::from_secs);
        let now = start + seconds(5);
        let next = |last, timeout| next_dump(last, Some(seconds(timeout)), now);
        assert_eq!(next(None, 600), now);
        assert_eq!(next(Some(start), 600), start + seconds(60));
        assert!(next(Some(start), 10) < now);
        assert!(next_dump(None, None, now) > now);
    }

    #[test]
    fn affinity_ends_once_after_each_idle_timeout() {
        let (mut activity, start) = (Activity::default(), Instant::now());
        let samples = [
            (0, 0),
            (20, 0),
            (21, 1),
            (30, 2),
            (39, 2),
            (40, 2),
            (41, 0),
            (60, 0),
            (61, 1),
            (71, 1),
            (90, 1),
        ];
        let ended = samples.into_iter().filter(|(second, count)| {
            activity.expires(
                *count,
                Duration::from_secs(10),
                start + Duration::from_secs(*second),
            )
        });
        assert_eq!(Vec::from_iter(ended), [(40, 2), (71, 1)]);
    }
}
