//! The verdict for one target, with hysteresis.
//! In: the outcome of each probe. Out: the verdict, and the size of the next probe.
//! Invariant: only a reply at the pod MTU makes a target work, and only lost probes make it fail.
//! Not here: when probes are sent (`prober`).

use std::time::Duration;

use crate::{Cause, Size, Verdict};

/// A target fails after this many probes without a full-size reply. One of them is small.
const ATTEMPTS: u32 = 5;
const SMALL_ATTEMPT: u32 = 2;
/// How long a target that has never answered stays unreported.
const GRACE: Duration = Duration::from_secs(3);
/// How long a failed target must answer before it works again. It doubles with each failure that follows a recovery within
/// [`LONGEST_HOLD`].
const FIRST_HOLD: Duration = Duration::from_secs(1);
const LONGEST_HOLD: Duration = Duration::from_secs(60);

/// How quickly a verdict follows the probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Hysteresis {
    /// A target that has never answered is reported only after [`GRACE`].
    pub(crate) has_grace: bool,
    /// Repeated failures prolong the hold.
    pub(crate) is_damped: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Health {
    verdict: Verdict,
    /// When the verdict became `Working` or `Silent`.
    since: Duration,
    /// Probes since the last full-size reply.
    attempts: u32,
    /// Consecutive small probes that were answered in time, since the last full-size reply.
    small_replies: u32,
    /// Consecutive probes that entered this host and did not leave it.
    host_drops: u32,
    /// When a failed target began to answer again.
    answering_since: Option<Duration>,
    /// Zero if the target has never failed.
    hold: Duration,
}

impl Health {
    /// A target that must answer before it is used, even if it was in use before.
    pub(crate) fn silent(now: Duration) -> Self {
        Self {
            verdict: Verdict::Silent,
            since: now,
            ..Self::default()
        }
    }

    pub(crate) fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Discards the replies so far. The target must answer for a whole hold before it works.
    pub(crate) fn restart_hold(&mut self) {
        if self.verdict == Verdict::Working {
            (self.verdict, self.hold) = (Verdict::Held, FIRST_HOLD);
        }
        if self.verdict == Verdict::Held {
            self.answering_since = None;
        }
    }

    /// Whether the last full-size probe was lost.
    pub(crate) fn is_losing(&self) -> bool {
        self.attempts > 0
    }

    /// Whether traffic may be using the target although it loses probes.
    pub(crate) fn is_suspect(&self) -> bool {
        self.is_losing() && matches!(self.verdict, Verdict::Unknown | Verdict::Working)
    }

    pub(crate) fn next_size(&self) -> Size {
        if self.attempts % ATTEMPTS == SMALL_ATTEMPT {
            Size::Small
        } else {
            Size::Full
        }
    }

    /// Records a reply, which may arrive after its probe was counted as lost.
    pub(crate) fn answered(&mut self, size: Size, is_late: bool, now: Duration) {
        self.host_drops = 0;
        if size == Size::Small {
            self.small_replies = self.small_replies.saturating_add(u32::from(!is_late));
            self.attempts = self.attempts.saturating_add(u32::from(!is_late));
            return;
        }
        (self.attempts, self.small_replies) = (0, 0);
        match self.verdict {
            Verdict::Working => return,
            Verdict::Unknown | Verdict::Silent => {}
            Verdict::Failed(_) | Verdict::Held => {
                let since = *self.answering_since.get_or_insert(now);
                let answering = now.saturating_sub(since);
                if answering < self.hold {
                    if answering >= FIRST_HOLD {
                        self.verdict = Verdict::Held;
                    }
                    return;
                }
            }
        }
        (self.verdict, self.since) = (Verdict::Working, now);
    }

    pub(crate) fn lost(
        &mut self,
        size: Size,
        dropped_on_host: bool,
        hysteresis: Hysteresis,
        now: Duration,
    ) {
        self.attempts = self.attempts.saturating_add(1);
        if self.attempts > 1 {
            self.answering_since = None;
        }
        self.host_drops = if dropped_on_host {
            self.host_drops.saturating_add(1)
        } else {
            0
        };
        if size == Size::Small {
            self.small_replies = 0;
            return;
        }
        if self.attempts < ATTEMPTS {
            return;
        }
        let age = now.saturating_sub(self.since);
        match self.verdict {
            Verdict::Unknown if hysteresis.has_grace => {
                (self.verdict, self.since) = (Verdict::Silent, now);
                return;
            }
            Verdict::Silent if hysteresis.has_grace && age < GRACE => return,
            Verdict::Working if hysteresis.is_damped && age < LONGEST_HOLD => {
                self.hold = (self.hold * 2).clamp(FIRST_HOLD, LONGEST_HOLD);
            }
            Verdict::Unknown | Verdict::Silent | Verdict::Working => self.hold = FIRST_HOLD,
            Verdict::Failed(_) | Verdict::Held => {}
        }
        self.verdict = Verdict::Failed(self.cause());
    }

    /// An overloaded node loses probes at random, so a specific cause needs a pattern that repeats.
    fn cause(&self) -> Cause {
        if self.small_replies > 1 {
            Cause::LargePacketsLost
        } else if self.host_drops >= ATTEMPTS {
            Cause::DroppedOnHost
        } else {
            Cause::NoReply
        }
    }
}
