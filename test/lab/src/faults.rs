//! The command `hack/lab faults`: does the diagnosis agree with the packets?
//!
//! In: a healthy lab. Out: a table row per fault, with the seconds until `noverlay status`, `noverlay why` and the alerts'
//! expressions were right, and until they were clean after the repair. Invariant: a fault is repaired whatever was observed.
//! Not here: how long traffic pauses (`failover`).

mod alerts;
mod catalog;
mod expect;
mod inject;
mod observe;
pub(crate) mod soak;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use serde_json::json;

use crate::beside::wait;
use crate::look::bfd_not_up;
use crate::run::{now, slower, tell};
use crate::state::Lab;
use crate::{report, supervisor};

use catalog::{FAULTS, Fault, Setup};
use expect::{Expected, State, Status};
use inject::Target;

/// How soon the diagnosis must be right, after a fault and after its repair.
const LIMIT: Duration = Duration::from_secs(15);
/// How long it must then stay right.
const STABLE: Duration = Duration::from_secs(1);
/// The same under a harmless fault: twice the time in which probes detect a failure.
const STABLE_IF_HARMLESS: Duration = Duration::from_secs(5);
/// How long the lab may take to recover before the run is abandoned.
const RECOVERY: Duration = Duration::from_secs(90);
/// The pause between two observations.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Inject only these faults, separated by commas.
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', hide_possible_values = true,
        value_parser = PossibleValuesParser::new(FAULTS.iter().map(|fault| fault.name)))]
    only: Vec<String>,
    /// The faulty node (default: the first).
    #[arg(long)]
    node: Option<String>,
    /// Keep each fault for at least this long. By default, it is repaired a second after the diagnosis is right.
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = 0,
        hide_default_value = true
    )]
    hold: u16,
    /// Save a bundle of the healthy lab and of each fault in this directory. By default, only mismatches are saved, in a temporary directory.
    #[arg(long, value_name = "DIR")]
    bundles: Option<PathBuf>,
}

/// The list of faults for `--help`.
pub(crate) fn help() -> String {
    let lines = FAULTS.iter();
    let lines = lines.map(|fault| format!("  {:25} {}\n", fault.name, fault.description));
    let example = "hack/lab faults --only link-cut,bgpd-hangs --node n2";
    format!(
        "Faults:\n{}\nExample:\n  {example}",
        lines.collect::<String>()
    )
}

/// Runs the selected faults; returns whether all passed.
pub(crate) fn run(lab: &Lab, options: &Options) -> Result<bool> {
    ensure!(
        lab.nodes.len() >= 3 && !lab.is_tunneled(),
        "this command needs at least three nodes and a default network without an overlay"
    );
    let node = match &options.node {
        Some(name) => lab.node(name)?,
        None => lab.nodes.first().context("the lab has no node")?,
    };
    let peer = lab.nodes.iter().find(|other| *other != node);
    let peer = peer.context("the lab has only one node")?;
    let temporary = || std::env::temp_dir().join(format!("noverlay-faults-{}", lab.name));
    let runner = Runner {
        target: Target { lab, node, peer },
        directory: options.bundles.clone().unwrap_or_else(temporary),
        saves_all: options.bundles.is_some(),
        hold: Duration::from_secs(options.hold.into()),
    };
    let result = runner.run_all(&options.only);
    // A daemon that crashed is the likeliest cause of an error.
    let has_crashes = supervisor::report_deaths(&lab.name);
    Ok(result? && !has_crashes)
}

struct Runner<'a> {
    target: Target<'a>,
    /// Where bundles are saved.
    directory: PathBuf,
    saves_all: bool,
    /// The shortest duration of a fault.
    hold: Duration,
}

/// What was observed after an injection or a repair.
#[derive(Default)]
struct Phase {
    /// Since when everything has been as expected.
    agreed_after: Option<Duration>,
    /// What differed when the limit was reached, with the output of `noverlay status` and the path of a bundle.
    mismatch: Option<String>,
    /// Each change in what was observed, with its time.
    timeline: Vec<(Duration, String)>,
    /// The last verdict.
    verdict: String,
}

impl Runner<'_> {
    fn run_all(&self, only: &[String]) -> Result<bool> {
        let lab = self.target.lab;
        self.wait_until_healthy()?;
        if self.saves_all {
            observe::save_bundle(lab, &self.directory, "healthy")?;
        }
        tell(&row(["FAULT", "RESULT", "DIAGNOSED", "CLEAN", "VERDICT"]));
        let mut passed = true;
        for fault in &FAULTS {
            if only.is_empty() || only.iter().any(|name| name == fault.name) {
                passed &= self.run_one(fault).context(fault.name)?;
            }
        }
        Ok(passed)
    }

    fn run_one(&self, fault: &Fault) -> Result<bool> {
        let target @ Target { lab, node, .. } = self.target;
        // A fault that arrives before BFD is up takes the hold time to detect.
        for node in &lab.nodes {
            wait("BFD is not up", || {
                Ok(bfd_not_up(lab, &node.name)?.is_empty())
            })?;
        }
        let expected = Expected::under(fault, Setup::of(lab), &node.name);
        let actions = || fault.actions.iter().copied();
        let injected = actions().try_for_each(|action| target.inject(action));
        let during = injected.and_then(|()| {
            let phase = self.watch(expected, Some(fault), LIMIT, fault.name);
            if self.saves_all && phase.mismatch.is_none() {
                observe::save_bundle(lab, &self.directory, fault.name)?;
            }
            Ok(phase)
        });
        let repairs: Vec<Result<()>> = actions().map(|action| target.repair(action)).collect();
        let during = during?;
        repairs.into_iter().collect::<Result<()>>()?;
        let name = format!("{}-repaired", fault.name);
        let after = self.watch(Expected::HEALTHY, None, RECOVERY, &name);
        let passed = report_fault(fault, &during, &after);
        let has_changed = target.clean_up()?;
        ensure!(after.agreed_after.is_some(), "the lab did not recover");
        if has_changed {
            self.wait_until_healthy()?;
        }
        Ok(passed)
    }

    fn wait_until_healthy(&self) -> Result<()> {
        let phase = self.watch(Expected::HEALTHY, None, RECOVERY, "unhealthy");
        let mismatch = phase.mismatch.unwrap_or_default();
        ensure!(
            phase.agreed_after.is_some(),
            "the lab is unhealthy: {mismatch}"
        );
        Ok(())
    }

    /// Observes until everything has been as expected for a moment, or still differs after `patience`.
    fn watch(
        &self,
        expected: Expected<'_>,
        fault: Option<&Fault>,
        patience: Duration,
        bundle: &str,
    ) -> Phase {
        let is_harmless = fault.is_some() && expected.state == State::Healthy;
        let stable = if is_harmless {
            STABLE_IF_HARMLESS
        } else {
            STABLE
        };
        let hold = fault.map_or(Duration::ZERO, |_| self.hold);
        let (start, mut phase) = (now(), Phase::default());
        let mut difference = String::new();
        loop {
            let status = observe::status(self.target.lab);
            let at = start.elapsed();
            let verdict = status.as_ref().map(|status| status.verdict.summary());
            phase.verdict = verdict.unwrap_or_default();
            let result = status.and_then(|status| self.compare(expected, fault, &status));
            let seen = match &result {
                Ok(()) => format!("{}: as expected", phase.verdict),
                Err(error) => format!("{}: {error:#}", phase.verdict),
            };
            if phase.timeline.last().is_none_or(|(_, last)| *last != seen) {
                phase.timeline.push((at, seen.clone()));
            }
            if result.is_ok() {
                phase.agreed_after.get_or_insert(at);
            } else {
                (phase.agreed_after, difference) = (None, seen);
            }
            if phase.mismatch.is_none() && phase.agreed_after.unwrap_or(at) > LIMIT * slower() {
                phase.mismatch = Some(format!("{difference}\n{}", self.evidence(bundle)));
            }
            match phase.agreed_after {
                Some(since) if at >= hold.max(since + stable) => return phase,
                None if at > patience * slower() => return phase,
                Some(_) | None => std::thread::sleep(PAUSE),
            }
        }
    }

    /// One observation. `why` and the metrics are read only if status and packets are as expected.
    fn compare(
        &self,
        expected: Expected<'_>,
        fault: Option<&Fault>,
        status: &Status,
    ) -> Result<()> {
        let Target { lab, node, .. } = self.target;
        expected.check_packets(&observe::lost_pings(lab))?;
        expected.check_status(status)?;
        expected.check_why(&observe::why(self.target)?)?;
        let disconnected = fault.is_some_and(Fault::disconnects).then_some(node);
        expected.check_alerts(alerts::evaluate(lab, disconnected))
    }

    fn evidence(&self, bundle: &str) -> String {
        let lab = self.target.lab;
        let saved = observe::save_bundle(lab, &self.directory, bundle);
        let saved = saved.map(|file| format!("to repeat it: noverlay status --from {file}"));
        let texts = [observe::status_text(lab), saved];
        let texts = texts.map(|text| text.unwrap_or_else(|error| format!("{error:#}")));
        texts.join("\n")
    }
}

fn row([fault, result, diagnosed, clean, verdict]: [&str; 5]) -> String {
    format!("{fault:25} {result:6} {diagnosed:>9} {clean:>7}  {verdict}")
}

/// Prints a fault's row and the details of its mismatches; returns whether it passed.
fn report_fault(fault: &Fault, during: &Phase, after: &Phase) -> bool {
    let passed = during.mismatch.is_none() && after.mismatch.is_none();
    let [diagnosed, clean] =
        [during, after].map(|phase| phase.agreed_after.map(|time| time.as_secs_f64()));
    let cell = |time: Option<f64>| time.map_or_else(|| "-".to_owned(), |s| format!("{s:.1} s"));
    let result = report::result(passed);
    let verdict = &during.verdict;
    tell(&row([
        fault.name,
        result,
        &cell(diagnosed),
        &cell(clean),
        verdict,
    ]));
    for (when, phase) in [("under the fault", during), ("after the repair", after)] {
        let Some(mismatch) = &phase.mismatch else {
            continue;
        };
        tell(&format!("  {when}: {}", mismatch.replace('\n', "\n    ")));
        for (at, seen) in &phase.timeline {
            tell(&format!("    {:5.1} s  {seen}", at.as_secs_f64()));
        }
    }
    let details =
        json!({"verdict": verdict, "diagnosed_seconds": diagnosed, "clean_seconds": clean});
    report::emit(
        "fault",
        fault.name,
        json!({"result": result, "details": details}),
    );
    passed
}
