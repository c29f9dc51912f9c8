//! `--wait` and `--watch`, with a simulated clock.

use std::time::Duration;

use super::super::poll::{Console, Frame, Polling, run};

#[derive(Default)]
struct Recorder {
    now: Duration,
    out: String,
    notes: Vec<String>,
    is_closed: bool,
}

impl Console for Recorder {
    fn elapsed(&self) -> Duration {
        self.now
    }

    fn sleep(&mut self, duration: Duration) {
        self.now += duration;
    }

    fn print(&mut self, text: &str) -> bool {
        self.out.push_str(text);
        !self.is_closed
    }

    fn note(&mut self, line: &str) {
        self.notes.push(line.to_owned());
    }
}

impl Recorder {
    /// Each letter is one read: `H` is healthy, `E` is an error, and any other is unhealthy.
    fn run(&mut self, polling: Polling, reads: &str) -> Option<bool> {
        let mut reads = reads.chars();
        let read = || {
            let letter = reads.next().expect("too many reads");
            anyhow::ensure!(letter != 'E', "no answer");
            Ok(Frame {
                is_healthy: letter == 'H',
                summary: letter.to_string(),
                content: polling.watch.then(|| letter.to_string().into_bytes()),
                separator: "-".to_owned(),
                text: letter.to_string(),
            })
        };
        run(polling, self, read).ok()
    }
}

fn polling(wait: bool, watch: bool) -> Polling {
    let timeout = Some(Duration::from_secs(4));
    Polling {
        wait,
        watch,
        timeout,
    }
}

#[test]
fn each_mode_prints_and_stops_at_the_right_reads() {
    for (wait, watch, reads, out, result, seconds) in [
        (false, false, "B", "B", Some(false), 0),
        (true, false, "H", "H", Some(true), 0),
        (true, false, "BEDH", "H", Some(true), 3),
        (true, false, "BBBBD", "D", Some(false), 4),
        (true, false, "E", "", None, 0),
        (true, false, "BEEEE", "", None, 4),
        (false, true, "HHBBH", "H-B-H", Some(true), 4),
        (false, true, "BEBBB", "B-B", Some(false), 4),
        (true, true, "BBH", "B-H", Some(true), 2),
    ] {
        let mut console = Recorder::default();
        assert_eq!(console.run(polling(wait, watch), reads), result, "{reads}");
        let seen = (console.out.as_str(), console.now.as_secs());
        assert_eq!(seen, (out, seconds), "{reads}");
    }
}

#[test]
fn waiting_reports_each_change_once() {
    let mut console = Recorder::default();
    console.run(polling(true, false), "BBEEH");
    assert_eq!(console.notes, ["waiting: B", "error: no answer; retrying"]);
}

#[test]
fn watching_ends_when_the_reader_is_gone() {
    let mut console = Recorder {
        is_closed: true,
        ..Recorder::default()
    };
    assert_eq!(console.run(polling(false, true), "H"), Some(true));
}
