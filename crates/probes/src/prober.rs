//! Schedules the probes of all networks within one rate limit.
//! In: targets, sightings of probes, and the time since any fixed start. Out: probes to send, and verdicts.
//! Invariant: at most 50 requests in any second. A target has one probe in flight, so a stalled caller loses at most one.
//! Not here: what a loss means (`health`), and the wire format (`frame`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use model::{NetworkName, Prefix};

use crate::health::{Health, Hysteresis};
use crate::{Cause, Key, Kind, Verdict, Verdicts};

/// At most `BURST` requests are sent in any `WINDOW`. With the replies, that is 100 packets a second.
const BURST: usize = 5;
const WINDOW: Duration = Duration::from_millis(100);
/// A probe counts as lost after this time.
const TIMEOUT: Duration = Duration::from_millis(300);
/// The limit of a working target's timeout, which grows with the interval.
const LONGEST_TIMEOUT: Duration = Duration::from_secs(3);
/// A late reply still counts for this long after the timeout.
const RETENTION: Duration = Duration::from_millis(1700);
/// The longest interval for a target that has never answered, so that a long interval does not delay a new peer.
const RETRY: Duration = Duration::from_millis(500);
/// How often the caller should look for replies while probes are in flight.
const POLL: Duration = Duration::from_millis(50);
/// A working tunnel is probed once in this many rounds, because no failover waits for its result.
const TUNNEL_ROUNDS: u32 = 10;

/// The size of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Size {
    /// The pod MTU.
    Full,
    /// The smallest probe, which tells an MTU problem from a total loss.
    Small,
}

/// An echo request to send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// The network.
    pub network: NetworkName,
    /// The peer's subnet and what is tested.
    pub target: Key,
    /// The size.
    pub size: Size,
    /// Identifies the probe in captured frames.
    pub sequence: u64,
}

/// A probe that the kernel accepted.
#[derive(Debug, Clone, Copy)]
pub struct Sent {
    /// The time after the send.
    pub at: Duration,
    /// Whether the caller would see the request leave the host.
    pub is_egress_captured: bool,
}

/// Where a probe was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sighting {
    /// OVN handed the request to the host.
    EnteredHost,
    /// The host forwarded the request to the external bridge.
    LeftHost,
    /// The reply arrived.
    Reply,
}

/// Which targets get the available probes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Suspect,
    New,
    Routine,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Activity {
    Queued(Priority, Duration),
    InFlight(u64),
    Blocked(Cause),
}

#[derive(Debug)]
struct Entry {
    health: Health,
    activity: Activity,
    /// See [`Prober::set_expiring`].
    is_expiring: bool,
}

impl Entry {
    fn new(health: Health, activity: Activity) -> Self {
        Self {
            health,
            activity,
            is_expiring: false,
        }
    }

    fn hold_if_expiring(&mut self) {
        if self.is_expiring {
            self.health.restart_hold();
        }
    }

    /// As with BFD, a working target may be silent for three intervals, which its five attempts share.
    fn timeout(&self, interval: Duration) -> Duration {
        if self.verdict() == Verdict::Working {
            (interval / 5 * 3).clamp(TIMEOUT, LONGEST_TIMEOUT)
        } else {
            TIMEOUT
        }
    }

    fn verdict(&self) -> Verdict {
        match self.activity {
            Activity::Blocked(cause) => Verdict::Failed(cause),
            Activity::Queued(..) | Activity::InFlight(_) => self.health.verdict(),
        }
    }
}

#[derive(Debug)]
struct Record {
    probe: Probe,
    sent: Sent,
    deadline: Duration,
    entered_host: bool,
    left_host: bool,
    timed_out: bool,
}

/// The probes of one node.
#[derive(Debug)]
pub struct Prober {
    interval: Duration,
    is_damped: bool,
    networks: BTreeMap<NetworkName, BTreeMap<Key, Entry>>,
    queue: BTreeSet<(Priority, Duration, NetworkName, Key)>,
    /// Unanswered probes, by sequence number.
    records: BTreeMap<u64, Record>,
    /// The times of the last [`BURST`] requests.
    recent: VecDeque<Duration>,
    sequence: u64,
    changed: BTreeSet<NetworkName>,
}

impl Prober {
    /// Probes each target every `interval`, if the rate limit allows. A random `sequence` makes replies hard to forge.
    #[must_use]
    pub fn new(interval: Duration, sequence: u64) -> Self {
        Self {
            interval,
            is_damped: true,
            networks: BTreeMap::new(),
            queue: BTreeSet::new(),
            records: BTreeMap::new(),
            recent: VecDeque::new(),
            sequence,
            changed: BTreeSet::new(),
        }
    }

    /// Whether a path that fails repeatedly is held back for longer. That only helps if traffic has another path.
    #[must_use]
    pub fn with_damping(self, is_damped: bool) -> Self {
        Self { is_damped, ..self }
    }

    /// Changes what [`Self::with_damping`] set.
    pub fn set_damping(&mut self, is_damped: bool) {
        self.is_damped = is_damped;
    }

    /// Changes the interval, from each target's next probe on.
    pub fn set_interval(&mut self, interval: Duration) {
        self.interval = interval;
    }

    /// Replaces a network's targets. A target with a cause fails without being probed.
    pub fn set_targets(
        &mut self,
        network: &NetworkName,
        targets: &BTreeMap<Key, Option<Cause>>,
        now: Duration,
    ) {
        let mut old = self.networks.remove(network).unwrap_or_default();
        let entry = |(target, blocked): (&Key, &Option<Cause>)| {
            let new = |health| Entry::new(health, Activity::Queued(Priority::New, now));
            let entry = match (old.remove(target), *blocked) {
                (_, Some(cause)) => Entry::new(Health::default(), Activity::Blocked(cause)),
                (Some(entry), None) if matches!(entry.activity, Activity::Blocked(_)) => {
                    new(Health::silent(now))
                }
                (Some(entry), None) => entry,
                (None, None) => new(Health::default()),
            };
            (*target, entry)
        };
        let entries: BTreeMap<Key, Entry> = targets.iter().map(entry).collect();
        self.queue.retain(|(_, _, of, _)| of != network);
        for (target, entry) in &entries {
            if let Activity::Queued(priority, due) = entry.activity {
                self.queue.insert((priority, due, network.clone(), *target));
            }
        }
        if !entries.is_empty() {
            self.networks.insert(network.clone(), entries);
        }
        self.changed.insert(network.clone());
    }

    /// Names the subnets whose routes are about to expire. Their replies prove nothing about the time after that, so their paths
    /// are [`Verdict::Held`] at best. Call it after [`Self::set_targets`] has added paths.
    pub fn set_expiring(&mut self, network: &NetworkName, subnets: &BTreeSet<Prefix>) {
        for ((subnet, kind), entry) in self.networks.get_mut(network).into_iter().flatten() {
            entry.is_expiring = matches!(kind, Kind::Path(_)) && subnets.contains(subnet);
            entry.hold_if_expiring();
        }
        self.changed.insert(network.clone());
    }

    /// Hands the probes that are due to `send`, which returns `None` if it could not send one.
    pub fn send_due(&mut self, now: Duration, mut send: impl FnMut(&Probe) -> Option<Sent>) {
        while self.next_send().is_some_and(|at| at <= now)
            && let Some((_, _, network, target)) = self.queue.pop_first()
        {
            let entries = self.networks.get_mut(&network);
            let Some(entry) = entries.and_then(|entries| entries.get_mut(&target)) else {
                continue;
            };
            self.sequence = self.sequence.wrapping_add(1);
            entry.activity = Activity::InFlight(self.sequence);
            let probe = Probe {
                network,
                target,
                size: entry.health.next_size(),
                sequence: self.sequence,
            };
            let sent = send(&probe);
            if self.recent.len() == BURST {
                self.recent.pop_front();
            }
            self.recent.push_back(sent.map_or(now, |sent| sent.at));
            let Some(sent) = sent else {
                self.conclude(&probe, now, |_, _| {});
                continue;
            };
            let record = Record {
                probe,
                sent,
                deadline: sent.at + entry.timeout(self.interval),
                entered_host: false,
                left_host: false,
                timed_out: false,
            };
            self.records.insert(self.sequence, record);
        }
    }

    /// Records a captured frame. Returns whether it answered a probe in time.
    pub fn observe(&mut self, sequence: u64, sighting: Sighting, now: Duration) -> bool {
        let Some(record) = self.records.get_mut(&sequence) else {
            return false;
        };
        record.entered_host |= sighting == Sighting::EnteredHost;
        record.left_host |= sighting == Sighting::LeftHost;
        if sighting != Sighting::Reply {
            return false;
        }
        self.records.remove(&sequence).is_some_and(|record| {
            self.conclude(&record.probe, record.sent.at, |health, in_flight| {
                health.answered(record.probe.size, !in_flight, now);
            });
            !record.timed_out
        })
    }

    /// Counts probes as lost if they had timed out by `now`, and returns their number. The caller must read the clock first, then
    /// observe all captured frames, and then call this, so that its own delay is not taken for loss.
    pub fn expire(&mut self, now: Duration) -> u64 {
        let mut lost = Vec::new();
        for record in self.records.values_mut() {
            if !record.timed_out && record.deadline <= now {
                record.timed_out = true;
                let on_host =
                    record.sent.is_egress_captured && record.entered_host && !record.left_host;
                lost.push((record.probe.clone(), record.sent.at, on_host));
            }
        }
        self.records
            .retain(|_, record| now < record.deadline + RETENTION);
        for (probe, sent_at, on_host) in &lost {
            let hysteresis = Hysteresis {
                has_grace: probe.target.1 != Kind::Pods,
                is_damped: matches!(probe.target.1, Kind::Path(_)) && self.is_damped,
            };
            self.conclude(probe, *sent_at, |health, in_flight| {
                if in_flight {
                    health.lost(probe.size, *on_host, hysteresis, now);
                }
            });
        }
        lost.len() as u64
    }

    /// Applies a probe's outcome, and queues the next probe if this one was in flight.
    fn conclude(
        &mut self,
        probe: &Probe,
        sent_at: Duration,
        apply: impl FnOnce(&mut Health, bool),
    ) {
        let entries = self.networks.get_mut(&probe.network);
        let Some(entry) = entries.and_then(|entries| entries.get_mut(&probe.target)) else {
            return;
        };
        let (before, in_flight) = (
            entry.verdict(),
            entry.activity == Activity::InFlight(probe.sequence),
        );
        apply(&mut entry.health, in_flight);
        entry.hold_if_expiring();
        if entry.verdict() != before {
            self.changed.insert(probe.network.clone());
        }
        if in_flight {
            let (priority, due) = if entry.health.is_suspect() {
                (Priority::Suspect, sent_at)
            } else if entry.verdict() == Verdict::Silent {
                (Priority::Routine, sent_at + self.interval.min(RETRY))
            } else if probe.target.1 == Kind::Tunnel && entry.verdict() == Verdict::Working {
                let windows = u32::try_from(self.queue.len() / BURST).unwrap_or(u32::MAX);
                let round = self.interval.max(WINDOW * windows);
                (Priority::Routine, sent_at + round * TUNNEL_ROUNDS)
            } else {
                (Priority::Routine, sent_at + self.interval)
            };
            entry.activity = Activity::Queued(priority, due);
            self.queue
                .insert((priority, due, probe.network.clone(), probe.target));
        }
    }

    fn next_send(&self) -> Option<Duration> {
        let (_, due, _, _) = self.queue.first()?;
        let oldest = self.recent.front().filter(|_| self.recent.len() == BURST);
        Some(oldest.map_or(*due, |oldest| (*oldest + WINDOW).max(*due)))
    }

    /// When the caller should next observe, expire and send.
    #[must_use]
    pub fn next_wake(&self, now: Duration) -> Option<Duration> {
        let in_flight = self.records.values().filter(|record| !record.timed_out);
        let polls = in_flight.map(|record| record.deadline.min(now + POLL));
        polls.chain(self.next_send()).min()
    }

    /// The networks that may still receive a reply.
    #[must_use]
    pub fn awaiting(&self) -> BTreeSet<NetworkName> {
        let records = self.records.values();
        records.map(|record| record.probe.network.clone()).collect()
    }

    /// The targets that recently lost a probe and have not answered since.
    pub fn losing(&self) -> impl Iterator<Item = (&NetworkName, Key)> {
        self.records.values().filter_map(|record| {
            let Probe {
                network, target, ..
            } = &record.probe;
            let entry = self.networks.get(network)?.get(target)?;
            entry.health.is_losing().then_some((network, *target))
        })
    }

    /// The verdicts of a network's paths.
    #[must_use]
    pub fn verdicts(&self, network: &NetworkName) -> Verdicts {
        let entries = self.networks.get(network).into_iter().flatten();
        let verdicts = entries.filter_map(|((subnet, kind), entry)| match kind {
            Kind::Path(path) => Some(((*subnet, *path), entry.verdict())),
            Kind::Pods | Kind::Tunnel => None,
        });
        verdicts.collect()
    }

    /// The verdicts of a network's probes along the pods' route.
    #[must_use]
    pub fn pod_verdicts(&self, network: &NetworkName) -> BTreeMap<Prefix, Verdict> {
        self.verdicts_of(network, Kind::Pods)
    }

    /// The verdicts of one kind of probe.
    #[must_use]
    pub fn verdicts_of(&self, network: &NetworkName, of: Kind) -> BTreeMap<Prefix, Verdict> {
        let entries = self.networks.get(network).into_iter().flatten();
        let entries = entries.filter(|((_, kind), _)| *kind == of);
        let verdicts = entries.map(|((subnet, _), entry)| (*subnet, entry.verdict()));
        verdicts.collect()
    }

    /// The subnets that do not answer through the tunnel. Lost large packets are left to the path MTU probes.
    pub fn failed_tunnels(&self, network: &NetworkName) -> impl Iterator<Item = Prefix> {
        let entries = self.networks.get(network).into_iter().flatten();
        entries.filter_map(|((subnet, kind), entry)| {
            let has_failed = entry.verdict() == Verdict::Failed(Cause::NoReply);
            (*kind == Kind::Tunnel && has_failed).then_some(*subnet)
        })
    }

    /// The networks whose verdicts may have changed since the last call.
    pub fn take_changed(&mut self) -> BTreeSet<NetworkName> {
        std::mem::take(&mut self.changed)
    }
}

#[cfg(test)]
mod tests;
