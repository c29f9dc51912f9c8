//! Keeps a step of the wall clock from making a daemon look older than it is. A daemon's age comes from a file's timestamp.

use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

/// Smaller differences between the two clocks are ignored.
const STEP: Duration = Duration::from_secs(2);

static CLOCK: Mutex<Clock> = Mutex::new(Clock::NEW);

struct Clock {
    last: Option<(SystemTime, Instant)>,
    stepped: Option<Instant>,
}

impl Clock {
    const NEW: Self = Self {
        last: None,
        stepped: None,
    };

    fn observe(&mut self, wall: SystemTime, now: Instant) -> Option<Duration> {
        let last = self.last.replace((wall, now));
        if last.is_some_and(|(before, at)| wall > before + (now - at) + STEP) {
            self.stepped = Some(now);
        }
        self.stepped.map(|at| now - at)
    }
}

/// The time since a forward step was last noticed. The first call starts the comparison.
#[expect(clippy::disallowed_methods, reason = "compares the two real clocks")]
pub(crate) fn since_step() -> Option<Duration> {
    CLOCK
        .lock()
        .ok()?
        .observe(SystemTime::now(), Instant::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_forward_step_restarts_the_count() {
        let (mut clock, start) = (Clock::NEW, tokio::time::Instant::now().into_std());
        let seconds = Duration::from_secs;
        for (wall, monotonic, expected) in [
            (500, 0, None),
            (600, 100, None),
            (10, 101, None),
            (3600, 102, Some(0)),
            (3660, 162, Some(60)),
        ] {
            let found = clock.observe(
                SystemTime::UNIX_EPOCH + seconds(wall),
                start + seconds(monotonic),
            );
            assert_eq!(found, expected.map(seconds), "{wall}");
        }
    }
}
