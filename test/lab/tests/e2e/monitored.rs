//! A real Prometheus over a lab, with the shipped rules: a fault raises its alerts and no others, and they end with it.
//! In: `manifests/overlays/monitoring`, docs/reference/metrics.md. Out: alerts, metrics and panels that are not as these say.
//! Invariant: only a state that lasts is judged, as `for` has it in the rules: a late scrape or a restart decides nothing.
//! Not here: the durations of `for` (rules.test.yaml).
#![expect(
    clippy::indexing_slicing,
    reason = "what is not in a document is null, and then compared"
)]

mod faults;
mod prometheus;
mod series;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use self::series::Unseen;
use crate::harness::{Standing, able, wait};

/// How long a state may take to come.
const LIMIT: Duration = Duration::from_secs(240);
/// How long it has to last: longer than a sample takes through both servers.
const STEADY: Duration = Duration::from_secs(4);
/// Outlasts its fault: a watch without events counts as working after 90 s, and the first watch of a new kind is answered with 429.
/// Only [`all_is_silent`] waits for its end.
const UNREACHABLE: &str = "NoverlayApiServerUnreachable";
/// Alerts on the increase of a counter, which outlast their fault by their range.
const COUNTING: [(&str, &str); 2] = [
    ("NoverlayImportFailing", "noverlay_import_retries_total"),
    (
        "NoverlayFrrChangedByOthers",
        "noverlay_frr_drift_corrections_total",
    ),
];

/// Waits until the firing alerts are as wanted for [`STEADY`] without a break.
fn settles(what: &str, is_wanted: impl Fn(&BTreeSet<String>) -> bool) {
    let start = Instant::now();
    let (mut since, mut last) = (None, None);
    let settled = wait(LIMIT, || {
        std::thread::sleep(Duration::from_millis(400));
        let now = prometheus::firing();
        if now != last {
            println!("{what}, after {} s: {now:?}", start.elapsed().as_secs());
            last = now;
        }
        let holds = last.as_ref().is_some_and(&is_wanted);
        since = holds.then(|| since.unwrap_or_else(Instant::now));
        since.is_some_and(|since: Instant| since.elapsed() >= STEADY)
    });
    assert!(settled, "{what}: firing are {last:?}");
}

fn all_is_silent() {
    settles("all is well", BTreeSet::is_empty);
}

/// A lab under Prometheus, and what has not been seen of it yet.
struct Watch<'a> {
    lab: &'a Standing,
    unraised: BTreeSet<String>,
    unseen: Unseen,
    _servers: [prometheus::Prometheus; 2],
}

impl<'a> Watch<'a> {
    fn of(lab: &'a Standing) -> Self {
        let mut watch = Self {
            lab,
            unraised: prometheus::alerts(),
            unseen: Unseen::all(),
            _servers: prometheus::over(lab),
        };
        ends("the start");
        watch.unseen.look(lab);
        watch
    }

    /// While the fault stands all of `expected` fire, and of others only `may`; when it is mended none does.
    fn fault(
        &mut self,
        name: &str,
        expected: &[&str],
        may: &[&str],
        make: impl FnOnce(),
        mend: impl FnOnce(),
    ) {
        println!("fault: {name}; expected: {expected:?}");
        make();
        let allowed = [expected, may, &[UNREACHABLE]].concat();
        settles(name, |firing| {
            expected.iter().all(|alert| firing.contains(*alert))
                && firing.iter().all(|alert| allowed.contains(&alert.as_str()))
        });
        self.unraised
            .retain(|alert| !expected.contains(&alert.as_str()));
        self.unseen.look(self.lab);
        mend();
        ends(name);
    }

    fn common_faults(&mut self) {
        let node = self.lab.node(0);
        faults::of_the_node(self, &node);
        faults::of_retention(self, &node);
        faults::of_the_datapath(self, &node);
        faults::of_files_and_objects(self, &node);
        faults::of_other_writers(self);
        all_is_silent();
        faults::of_the_control_plane(self);
        faults::of_a_definition(self);
    }
}

/// Waits for silence after a fault; what it counted is not held against the next one.
fn ends(name: &str) {
    settles(&format!("{name} is over"), |firing| {
        for (alert, counter) in COUNTING {
            if firing.contains(alert) {
                prometheus::forget(counter);
            }
        }
        firing.iter().all(|alert| alert == UNREACHABLE)
    });
    for (_, counter) in COUNTING {
        prometheus::forget(counter);
    }
}

/// Each fault raises its alerts and no others. One lab runs all faults, because the final assertions cover their union.
#[test]
fn every_alert_fires_and_every_metric_and_panel_has_data() {
    if !able() {
        return;
    }
    let lab = Standing::up(&[]);
    let mut watch = Watch::of(&lab);
    watch.common_faults();
    faults::that_repeat(&mut watch);
    faults::of_admission(&mut watch);
    faults::of_a_small_network(&mut watch);
    faults::of_the_mtu(&mut watch, &lab.node(0));
    all_is_silent();
    assert_eq!(watch.unraised, BTreeSet::new(), "alerts without a fault");
    assert_eq!(watch.unseen, Unseen::default(), "never had a sample");
}
