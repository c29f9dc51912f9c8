//! Repeats `noverlay status` for `--wait` and `--watch`.
//! In: a function that reads the cluster, and a clock. Out: reports, progress lines, and the last result.
//! Invariant: only the first read and the last one can end the command with an error.
//! Not here: the contents of a report.

use std::time::{Duration, Instant};

use crate::{output, source};

/// The shortest pause between two reads.
const INTERVAL: Duration = Duration::from_secs(1);

/// One report, ready to print.
#[derive(Debug, Clone, Default)]
pub(super) struct Frame {
    pub(super) is_healthy: bool,
    /// The verdict line.
    pub(super) summary: String,
    /// With `--watch`: the report without its ages, which change all the time.
    pub(super) content: Option<Vec<u8>>,
    /// Printed between an earlier report and this one.
    pub(super) separator: String,
    pub(super) text: String,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Polling {
    /// Stop at the first healthy report.
    pub(super) wait: bool,
    /// Print every change, not only the last report.
    pub(super) watch: bool,
    pub(super) timeout: Option<Duration>,
}

/// The clock and the output streams.
pub(super) trait Console {
    fn elapsed(&self) -> Duration;
    fn sleep(&mut self, duration: Duration);
    /// Returns false if the reader is gone.
    fn print(&mut self, text: &str) -> bool;
    fn note(&mut self, line: &str);
}

/// The real console, and when the command started.
pub(super) struct Terminal(Instant);

impl Terminal {
    #[expect(
        clippy::disallowed_methods,
        reason = "the real clock; tests inject another"
    )]
    pub(super) fn new() -> Self {
        Self(Instant::now())
    }
}

impl Console for Terminal {
    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep(&mut self, duration: Duration) {
        std::thread::sleep(duration);
    }

    fn print(&mut self, text: &str) -> bool {
        output::print(text)
    }

    fn note(&mut self, line: &str) {
        output::note(line);
    }
}

/// Returns whether the last report was healthy.
pub(super) fn run(
    polling: Polling,
    console: &mut impl Console,
    mut read: impl FnMut() -> anyhow::Result<Frame>,
) -> anyhow::Result<bool> {
    let (mut has_read, mut content, mut progress) = (false, None, None);
    loop {
        let started = console.elapsed();
        let result = read();
        let now = console.elapsed();
        let left = polling.timeout.map(|timeout| timeout.saturating_sub(now));
        let is_last = !(polling.wait || polling.watch) || left == Some(Duration::ZERO);
        let line = match result {
            Err(error) if is_last || !has_read => return Err(error),
            Err(error) => {
                content = None;
                Some(format!("error: {}; retrying", source::one_line(&error)))
            }
            Ok(frame) => {
                let is_done = is_last || (polling.wait && frame.is_healthy);
                let is_due = frame.content != content || (is_done && !polling.watch);
                let is_later = polling.watch && has_read;
                let separator = if is_later { &frame.separator } else { "" };
                let is_closed = is_due && !console.print(&format!("{separator}{}", frame.text));
                if is_done || is_closed {
                    return Ok(frame.is_healthy);
                }
                (has_read, content) = (true, frame.content);
                (!polling.watch).then(|| format!("waiting: {}", frame.summary))
            }
        };
        if let Some(new) = line.as_ref().filter(|_| line != progress) {
            console.note(new);
        }
        progress = line;
        // A large cluster is read less often, to spare the API server.
        let pause = INTERVAL.max(now.saturating_sub(started).saturating_mul(2));
        console.sleep(left.map_or(pause, |left| pause.min(left)));
    }
}
