//! Runs one event under pings, new UDP flows and long-lived TCP connections between pods.
//!
//! In: the paths between pods, and an event. Out: its [`Outcome`], including whether every path works again afterwards.

use std::time::Duration;

use anyhow::{Context, Result};

use super::outcome::{HITLESS, Outcome};
use super::pinger::Pinger;
use super::stream::{Streams, Way};
use crate::beside::patience;
use crate::run::{each, now, slower, tool, until};
use crate::state::Lab;

/// How long traffic runs before an event.
const BEFORE: Duration = Duration::from_millis(500);

/// How long traffic runs after an event, for OVN to turn the last rows into flows.
const AFTER: Duration = Duration::from_secs(2);

/// The full rate serves to time outages, and takes most of a core in the userspace datapath. On a busy machine, it overflows
/// ovs-vswitchd's receive queues.
const STATE_ONLY_SLOWDOWN: u32 = 5;

/// The traffic that events run under.
#[derive(Clone, Copy)]
pub(super) struct Traffic<'a> {
    pub(super) lab: &'a Lab,
    /// The paths; `stream::serve` has started their servers.
    pub(super) ways: &'a [Way],
    /// Report outages without judging them.
    pub(super) state_only: bool,
}

impl Traffic<'_> {
    /// Runs and reports an event that must not interrupt forwarding; returns whether it passed.
    pub(super) fn hitless(
        self,
        name: &'static str,
        text: &str,
        event: impl FnOnce() -> Result<()>,
    ) -> Result<bool> {
        Ok(self.measure(name, text, HITLESS, event)?.report())
    }

    /// Runs an event whose outage must not exceed `limit`, multiplied by NOVERLAY_SLOWER like the pace of the traffic.
    pub(super) fn measure(
        self,
        name: &'static str,
        text: &str,
        limit: Duration,
        event: impl FnOnce() -> Result<()>,
    ) -> Result<Outcome> {
        let slowdown = slower().max(if self.state_only {
            STATE_ONLY_SLOWDOWN
        } else {
            1
        });
        let pinger = Pinger::of(self.ways, slowdown)?;
        let streams = Streams::start(self.lab, self.ways, slowdown)?;
        std::thread::sleep(BEFORE);
        let start = now();
        event().with_context(|| format!("{name}: {text}"))?;
        let mut outcome = Outcome::new(
            name,
            text,
            start.elapsed(),
            (!self.state_only).then_some(limit * slower()),
        );
        std::thread::sleep(AFTER);
        outcome.pings(&pinger.stop()?);
        let (udp, tcp) = streams.stop();
        outcome.streams(&udp, &tcp);
        for (way, works) in self.ways.iter().zip(each(self.ways, answers)) {
            if !works {
                outcome.fail("unreachable", format!("{} did not recover", way.name));
            }
        }
        Ok(outcome)
    }
}

/// Waits until a path answers a ping.
fn answers(way: &Way) -> bool {
    let ping = || {
        let ping = tool("ping").words(&format!("-n -q -c 1 -W 1 {}", way.to));
        ping.inside(&way.namespaces.0).run().ok()
    };
    until(patience(), Duration::from_millis(100), ping).is_some()
}
