//! The timer of the periodic full comparison, which repairs differences that no event reported.
//! Invariant: events do not postpone a comparison. Not here: what a loop compares.

use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// The interval between full comparisons. Loops on `reconcile::run` pass it as `Timing::sweep`.
pub const PERIOD: Duration = Duration::from_secs(300);

/// The timer for a loop that compares everything when it starts.
#[derive(Debug)]
pub struct Resync(Interval);

impl Default for Resync {
    fn default() -> Self {
        Self::every(PERIOD)
    }
}

impl Resync {
    /// A timer with its own period, of at least a second, for a target that sends no events.
    #[must_use]
    pub fn every(period: Duration) -> Self {
        let period = period.max(Duration::from_secs(1));
        let mut interval = interval_at(Instant::now() + period, period);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self(interval)
    }

    /// Waits until the next comparison is due. It can be cancelled.
    pub async fn due(&mut self) {
        self.0.tick().await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn events_do_not_postpone_a_comparison() {
        let (start, mut resync) = (Instant::now(), Resync::default());
        assert!(timeout(PERIOD / 2, resync.due()).await.is_err());
        resync.due().await;
        assert_eq!(start.elapsed(), PERIOD);
    }

    #[tokio::test(start_paused = true)]
    async fn missed_periods_cause_one_comparison() {
        let mut resync = Resync::default();
        advance(PERIOD * 5).await;
        let start = Instant::now();
        for expected in [Duration::ZERO, PERIOD] {
            resync.due().await;
            assert_eq!(start.elapsed(), expected);
        }
    }
}
