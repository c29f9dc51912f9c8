//! A hundred pings a second between all pods, and what was lost of them.
//!
//! In: pods. Out: how many were sent and lost, and the longest time in which a pair got
//! no answer. One `ping` a pair; its lines are read when it has ended.

use std::io::Read;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::process::{Child, Stdio};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::stream::Way;
use crate::netns::inside;
use crate::reach::Attached;
use crate::run::{slower, tool};
use crate::state::{Lab, PodAddress};

/// Seconds between two pings of a pair.
const PACE: f64 = 0.01;
/// Up to so many pods ping one another; more would measure the machine.
const ALL_PAIRS: usize = 6;
/// How long to wait for the last answers; later ones count as lost.
const LATE: Duration = Duration::from_secs(1);

/// Pings under way.
pub(super) struct Pinger {
    pairs: Vec<(String, Child, [JoinHandle<String>; 2])>,
}

/// What came of all pings.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Losses {
    /// Pairs, each in one direction.
    pub(super) pairs: usize,
    /// Echo requests.
    pub(super) sent: u64,
    /// Those that were never answered.
    pub(super) lost: u64,
    /// The longest outage in seconds, and its pair: the longest time between two answers, the latest answer, or the time that
    /// all lost pings of the pair stand for, whichever is greatest.
    pub(super) longest: (f64, String),
    /// Losses of each pair that has any.
    pub(super) by_pair: Vec<(String, u64)>,
    /// Between which two answers, in seconds since 1970, a pair lost most pings in a row, and how many.
    pub(super) worst: (u64, f64, f64),
}

/// The source address that a new connection to `to` would get.
///
/// A ping keeps it, as a connection does. Otherwise a host's ping changes its source with its route, SNAT resolves the clash with ICMP
/// identifier 0, and the next event reuses that identifier just after it expired, which aborts ovs-vswitchd 3.1.
fn source_address(namespace: &str, to: IpAddr) -> Result<IpAddr> {
    let any: IpAddr = match to {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let source = inside(namespace, || {
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect((to, 9))?;
        Ok(socket.local_addr()?.ip())
    });
    source.with_context(|| format!("{namespace} has no route to {to}"))
}

impl Pinger {
    /// Starts one ping for each pair, or, where that are too many, for each pod and the next.
    pub(super) fn start(lab: &Lab, pods: &[Attached]) -> Result<Self> {
        let mut pinger = Self { pairs: Vec::new() };
        let several = lab.values.families().len() > 1;
        let next = |at: usize| (at + 1) % pods.len().max(1);
        for (at, (from, _)) in pods.iter().enumerate() {
            let all = pods.len() <= ALL_PAIRS;
            let others = pods.iter().enumerate();
            let others = others.filter(|(to, _)| *to != at && (all || *to == next(at)));
            let others =
                others.flat_map(|(_, (to, pod))| pod.addresses.iter().map(move |a| (to, a)));
            for (to, PodAddress { address, .. }) in others {
                let mut name = format!("{} -> {}", from.name, to.name);
                if several {
                    name.push_str(&format!(" at {address}"));
                }
                pinger.add(name, &lab.pod_namespace(&from.name), *address, slower())?;
            }
        }
        Ok(pinger)
    }

    /// Starts one for each way.
    pub(super) fn of(ways: &[Way], slowdown: u32) -> Result<Self> {
        let mut pinger = Self { pairs: Vec::new() };
        for way in ways {
            pinger.add(way.name.clone(), &way.namespaces.0, way.to, slowdown)?;
        }
        Ok(pinger)
    }

    fn add(&mut self, name: String, namespace: &str, to: IpAddr, slowdown: u32) -> Result<()> {
        let pace = PACE * f64::from(slowdown);
        let source = source_address(namespace, to)?;
        let mut child = tool("ping")
            .words(&format!("-n -D -i {pace} -I {source} {to}"))
            .with(|c| {
                c.stdin(Stdio::null())
                    .stdout(Stdio::piped())
                    .stderr(Stdio::piped());
            })
            .inside(namespace)
            .spawn()?;
        let answers = read(child.stdout.take().context("ping's output")?);
        let sums = read(child.stderr.take().context("ping's messages")?);
        self.pairs.push((name, child, [answers, sums]));
        Ok(())
    }

    /// Ends all of them and counts what was sent until now: answers that come later count, too.
    pub(super) fn stop(mut self) -> Result<Losses> {
        // SIGQUIT is what makes ping print how many it has sent.
        self.tell(Signal::SIGQUIT)?;
        std::thread::sleep(LATE);
        self.tell(Signal::SIGINT)?;
        let mut all = Losses::default();
        for (pair, mut child, [answers, sums]) in std::mem::take(&mut self.pairs) {
            child.wait()?;
            let answers = answers.join().unwrap_or_default();
            let sums = sums.join().unwrap_or_default();
            all.add(&pair, &answers, &sums)
                .with_context(|| format!("parsing the output of ping {pair}"))?;
        }
        Ok(all)
    }

    fn tell(&self, signal: Signal) -> Result<()> {
        for (_, child, _) in &self.pairs {
            let pid = i32::try_from(child.id()).context("process number")?;
            kill(Pid::from_raw(pid), signal).context("stopping ping")?;
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }
}

/// All that a process says, until it ends.
fn read(mut from: impl Read + Send + 'static) -> JoinHandle<String> {
    std::thread::spawn(move || {
        let mut text = Vec::new();
        drop(from.read_to_end(&mut text));
        String::from_utf8_lossy(&text).into_owned()
    })
}

impl Drop for Pinger {
    fn drop(&mut self) {
        for (_, child, _) in &mut self.pairs {
            // Only where something went wrong before the end.
            drop(child.kill());
            drop(child.wait());
        }
    }
}

impl Losses {
    /// What a ping printed of each answer, and of how many it had sent when it was asked.
    fn add(&mut self, pair: &str, answers: &str, sums: &str) -> Result<()> {
        let sum = sums.lines().find(|line| line.contains(" packets, "));
        let sent = sum.and_then(|line| line.trim().split_once('/'));
        let sent = sent.and_then(|(_, rest)| rest.split(' ').next());
        let sent: u64 = sent.context("no count of sent packets")?.parse()?;
        let mut answered = std::collections::BTreeSet::new();
        let (mut first, mut began) = (None, 0);
        let (mut last, mut longest) = (None, 0.0_f64);
        for line in answers.lines().filter(|line| line.contains(" bytes from ")) {
            let after = |mark: &str| line.split_once(mark).map(|(_, rest)| rest);
            let sequence = after("icmp_seq=").and_then(|rest| rest.split(' ').next());
            let sequence: u64 = sequence.context("icmp_seq")?.parse()?;
            if sequence > sent {
                continue;
            }
            let previous = answered.last().copied().unwrap_or(0);
            answered.insert(sequence);
            let time = after("[").and_then(|rest| rest.split(']').next());
            let time: f64 = time.context("time")?.parse()?;
            longest = last.map_or(longest, |last| longest.max(time - last));
            let delay = after("time=").and_then(|rest| rest.split(' ').next()?.parse::<f64>().ok());
            longest = longest.max(delay.unwrap_or(0.0) / 1000.0);
            self.note(sequence.saturating_sub(previous + 1), last, time);
            if first.is_none() {
                (first, began) = (Some(time), sequence);
            }
            last = Some(time);
        }
        let end = answered.last().copied().unwrap_or(0);
        let missing = sent.saturating_sub(end);
        self.note(missing, last, last.unwrap_or(0.0));
        // Nobody wrote down when the last ones were sent: at the pace of those that were answered.
        let pace = first.zip(last).map_or(PACE, |(first, last)| {
            (last - first) / end.saturating_sub(began).max(1) as f64
        });
        let lost = sent.saturating_sub(u64::try_from(answered.len())?);
        longest = longest.max(lost as f64 * if missing > 0 { pace.max(PACE) } else { PACE });
        self.pairs += 1;
        self.sent += sent;
        self.lost += lost;
        if longest > self.longest.0 {
            self.longest = (longest, pair.to_owned());
        }
        if lost > 0 {
            self.by_pair.push((pair.to_owned(), lost));
        }
        Ok(())
    }

    /// So many in a row were not answered between these two answers.
    fn note(&mut self, missing: u64, last: Option<f64>, time: f64) {
        if missing > self.worst.0 {
            self.worst = (missing, last.unwrap_or(time), time);
        }
    }

    /// The longest outage of any pair.
    pub(super) fn outage(&self) -> Duration {
        Duration::from_secs_f64(self.longest.0)
    }

    /// One line.
    pub(super) fn shown(&self) -> String {
        let mut text = format!(
            "ping: {} of {} lost on {} paths, outage {:.0} ms ({})",
            self.lost,
            self.sent,
            self.pairs,
            self.longest.0 * 1000.0,
            self.longest.1
        );
        if !self.by_pair.is_empty() {
            text.push_str(&format!("; lost: {}", self.losses()));
        }
        text
    }

    /// Each pair that lost any, with how many.
    fn losses(&self) -> String {
        let pairs = self.by_pair.iter();
        let list: Vec<String> = pairs.map(|(pair, lost)| format!("{pair} {lost}")).collect();
        let (most, from, to) = self.worst;
        format!(
            "{}; longest run {most}, from {} to {} UTC",
            list.join(", "),
            of_day(from),
            of_day(to)
        )
    }
}

/// The time of a day, as logs have it.
fn of_day(seconds: f64) -> String {
    let millis = Duration::from_secs_f64(seconds.max(0.0)).as_millis() % 86_400_000;
    let (hours, rest) = (millis / 3_600_000, millis % 3_600_000);
    let (minutes, rest) = (rest / 60_000, rest % 60_000);
    format!(
        "{hours:02}:{minutes:02}:{:02}.{:03}",
        rest / 1000,
        rest % 1000
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "PING 10.128.1.5 (10.128.1.5) 56(84) bytes of data.\n";

    fn answers(list: &[(u64, f64)]) -> String {
        list.iter()
            .map(|(sequence, time)| {
                format!(
                    "[{time:.6}] 64 bytes from 10.128.1.5: icmp_seq={sequence} ttl=61 time=0.3 ms\n"
                )
            })
            .collect()
    }

    fn count(list: &[(u64, f64)], sent: u64) -> Losses {
        let text = format!("{HEAD}{}", answers(list));
        let sums = format!("\r1/{sent} packets, 0% loss, min/avg/ewma/max = 0.1/0.1/0.1/0.1 ms\n");
        let mut losses = Losses::default();
        losses.add("a -> b", &text, &sums).unwrap();
        losses
    }

    #[test]
    fn late_answers_early_loss_and_scattered_loss_count_as_outage() {
        let outage = |list: &[(u64, f64)], sent| (count(list, sent).longest.0 * 1000.0).round();
        assert_eq!(outage(&[(1, 10.0), (2, 11.5), (3, 11.5)], 3), 1500.0);
        assert_eq!(outage(&[(61, 10.0), (62, 10.01)], 62), 600.0);
        let every_other: Vec<(u64, f64)> = (1_u32..=80)
            .map(|n| ((2 * n).into(), 0.02 * f64::from(n)))
            .collect();
        assert_eq!(outage(&every_other, 160), 800.0);
        let mut slow = Losses::default();
        let text = answers(&[(1, 10.0)]).replace("time=0.3", "time=750");
        slow.add("a -> b", &text, "1/1 packets, 0% loss").unwrap();
        assert_eq!(slow.outage(), Duration::from_millis(750));
    }

    #[test]
    fn what_is_sent_after_the_end_is_not_counted_and_a_gap_is_counted_and_timed() {
        assert_eq!(count(&[(1, 10.0), (2, 10.01), (4, 10.03)], 2).lost, 0);
        // An answer that comes late is one.
        assert_eq!(count(&[(1, 10.0), (2, 11.5), (3, 11.5)], 2).lost, 0);
        assert_eq!(count(&[(1, 10.0), (2, 10.01), (4, 10.03)], 3).lost, 1);
        assert_eq!(count(&[(1, 10.0)], 5).worst, (4, 10.0, 10.0));
        let gap = count(&[(1, 10.0), (2, 10.01), (5, 10.5), (6, 10.51)], 6);
        assert_eq!(gap.lost, 2);
        assert!((gap.longest.0 - 0.49).abs() < 0.001);
        assert_eq!(gap.by_pair, [("a -> b".to_owned(), 2)]);
        let told = "a -> b 2; longest run 2, from 00:00:10.010 to 00:00:10.500 UTC";
        assert_eq!(gap.losses(), told);
        assert_eq!(count(&[(1, 10.0)], 40).lost, 39);
        // Those after the last answer were no shorter a time.
        let cut: Vec<(u64, f64)> = (1_u32..=50)
            .map(|n| (n.into(), 10.0 + 0.02 * f64::from(n)))
            .collect();
        let silence = count(&cut, 100).longest.0;
        assert!((silence - 1.0).abs() < 0.01, "{silence}");
        assert_eq!(count(&[], 40).lost, 40);
    }
}
