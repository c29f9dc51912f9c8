//! Finds FRR daemons that run but do not answer.
//! In: one cheap question to each daemon every two seconds. Out: the set of hung daemons, and its text for FRRNodeState.
//! Invariant: neither a reload nor another daemon's hang delays the detection. Not here: daemons that do not run (`applier`).

use std::collections::BTreeSet;
use std::time::Duration;

use frr_edge::Frr;
use frr_edge::file::DAEMONS;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::key::{Configuration, Queues, Report};
use crate::mgmtd;
use crate::node_state::FAILED;

const NOT_RESPONDING: &str = " is not responding";
const PAUSE: Duration = Duration::from_secs(2);
/// A daemon that has not answered for this long is hung. A full listen queue fails a question sooner.
const PATIENCE: Duration = Duration::from_secs(5);

/// The names of the hung daemons.
pub(crate) type Hung = BTreeSet<&'static str>;

/// Keeps `hung` current, and requests a report and a configuration pass on each change.
pub(crate) async fn run(frr: Frr, hung: watch::Sender<Hung>, queues: Queues) {
    // A query can break mgmtd during anybody's reload. The comparison of the running configuration reports if it hangs.
    let daemons = DAEMONS.into_iter().filter(|daemon| *daemon != mgmtd::NAME);
    futures::future::join_all(daemons.map(|daemon| follow(daemon, &frr, &hung, &queues))).await;
}

async fn follow(daemon: &'static str, frr: &Frr, hung: &watch::Sender<Hung>, queues: &Queues) {
    let mut silent_since = None;
    loop {
        let asked = Instant::now();
        let is_silent = frr.is_unresponsive(daemon).await;
        silent_since = is_silent.then(|| silent_since.unwrap_or(asked));
        let is_changed = hung.send_if_modified(|hung| {
            if silent_since.is_some_and(|since: Instant| since.elapsed() >= PATIENCE) {
                hung.insert(daemon)
            } else {
                hung.remove(daemon)
            }
        });
        if is_changed {
            queues.reports.enqueue(Report);
            queues.configuration.enqueue(Configuration);
        }
        tokio::time::sleep_until(asked + PAUSE).await;
    }
}

/// Whether a reload result reports a hung daemon.
pub(crate) fn names_a_hang(result: &str) -> bool {
    result.contains(NOT_RESPONDING)
}

/// The last reload result, preceded by the hung daemons that it does not name yet.
pub(crate) fn reload_result(result: Option<String>, hung: &Hung) -> Option<String> {
    let failure = result.as_ref().and_then(|text| text.strip_prefix(FAILED));
    let all = hung.iter().map(|name| format!("{name}{NOT_RESPONDING}"));
    let is_new = |text: &String| !failure.is_some_and(|failure| failure.contains(text.as_str()));
    let mut parts: Vec<String> = all.filter(is_new).collect();
    if parts.is_empty() {
        return result;
    }
    parts.extend(failure.map(str::to_owned));
    Some(format!("{FAILED}{}", parts.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_hung_daemon_is_named_once_and_another_failure_stays() {
        for (result, hung, expected) in [
            ("success", &[][..], "success"),
            ("success", &["bgpd"], "failed: bgpd is not responding"),
            (
                "failed: bfdd is not responding; more",
                &["bfdd", "zebra"],
                "failed: zebra is not responding; bfdd is not responding; more",
            ),
        ] {
            let hung = hung.iter().copied().collect();
            let text = reload_result(Some(result.to_owned()), &hung);
            assert_eq!(text.as_deref(), Some(expected));
        }
    }
}
