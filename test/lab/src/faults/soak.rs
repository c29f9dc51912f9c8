//! The command `hack/lab soak`: random faults, also two at once, while the workload changes.
//!
//! The seed determines the faults and the changes, but not their timing. The last node has no faults, so that its daemons run long
//! enough to show leaks.

mod leaks;
mod schedule;
mod traffic;
mod workload;

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use fastrand::Rng;
use nix::sys::signal::Signal;
use serde_json::json;

use super::inject::Target;
use super::{RECOVERY, Runner};
use crate::run::{now, slower, tell, until};
use crate::state::Lab;
use crate::{process, report, supervisor};
use leaks::{Snapshot, Usage};
use schedule::Step;
use workload::Workload;

const CHANGES_PER_STEP: u32 = 5;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// How long to inject faults.
    #[arg(long, default_value_t = 45, value_parser = clap::value_parser!(u16).range(1..))]
    minutes: u16,
    /// Repeats the faults and changes of an earlier run (default: random).
    #[arg(long)]
    seed: Option<u64>,
}

/// Runs the soak test. After a failure, the lab stays as it is for inspection.
pub(crate) fn run(lab: &Lab, options: &Options) -> Result<bool> {
    let is_simulated = lab.is_steered() && lab.ovn_kubernetes.is_none();
    ensure!(
        lab.nodes.len() >= 3
            && !lab.is_tunneled()
            && !lab.outward.kubelets
            && (lab.outward.pod_network || is_simulated),
        "this command needs a no-overlay lab of at least three nodes, from `up --pod-network` or `up --adopt`"
    );
    let seed = options.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
    tell(&format!("seed {seed}"));
    let result = soak(
        lab,
        Rng::with_seed(seed),
        Duration::from_secs(60) * options.minutes.into(),
    );
    let has_crashes = supervisor::report_deaths(&lab.name);
    let passed = result.is_ok() && !has_crashes;
    report::emit(
        "soak",
        &seed.to_string(),
        json!({"result": report::result(passed)}),
    );
    result.with_context(|| format!("seed {seed}"))?;
    Ok(passed)
}

fn soak(lab: &Lab, mut rng: Rng, duration: Duration) -> Result<()> {
    let (peer, nodes) = lab.nodes.split_last().context("the lab has no node")?;
    let targets: Vec<_> = nodes
        .iter()
        .map(|node| Target { lab, node, peer })
        .collect();
    let runner = Runner {
        target: *targets.first().context("the lab has only one node")?,
        directory: std::env::temp_dir().join(format!("noverlay-soak-{}", lab.name)),
        saves_all: false,
        hold: Duration::ZERO,
    };
    runner.wait_until_healthy()?;
    let fresh = Snapshot::take(lab)?;
    let mut workload = Workload::start(lab, rng.fork())?;
    settles(|| workload.check_answers()).context("before the first step")?;
    let (start, mut usage, mut number) = (now(), Usage::default(), 0);
    while start.elapsed() < duration {
        number += 1;
        let step = Step::draw(&mut rng, &targets);
        tell(&format!(
            "[{:5} s] step {number}: {step}",
            start.elapsed().as_secs()
        ));
        run_step(&step, &runner, &mut workload)
            .with_context(|| format!("step {number} ({step})"))?;
        usage.sample(lab);
    }
    tell(&format!("{number} steps; {}", workload.summary()));
    usage.check()?;
    let used = Snapshot::take(lab)?;
    restart_agents(lab)?;
    runner.wait_until_healthy()?;
    settles(|| used.check(lab)).context("restarted node-agents changed their nodes")?;
    workload.remove()?;
    settles(|| fresh.check(lab)).context("the nodes differ from a fresh start")?;
    tell("passed: rows, flows, routes and rules equal those of a fresh start");
    Ok(())
}

fn run_step(step: &Step<'_>, runner: &Runner<'_>, workload: &mut Workload<'_>) -> Result<()> {
    std::thread::scope(|scope| {
        let faults = scope.spawn(|| step.run());
        let changed = (0..CHANGES_PER_STEP).try_for_each(|_| {
            std::thread::sleep(step.duration / CHANGES_PER_STEP);
            workload.change()
        });
        faults
            .join()
            .map_err(|_| anyhow!("injecting the faults panicked"))?
            .and(changed)
    })?;
    runner.wait_until_healthy()?;
    if runner.target.clean_up()? {
        runner.wait_until_healthy()?;
    }
    workload.attach_pending()?;
    let settled = settles(|| workload.check_answers());
    workload.check_packets().and(settled)
}

fn restart_agents(lab: &Lab) -> Result<()> {
    for node in &lab.nodes {
        let record = process::record(lab, &node.name, "node-agent")?;
        process::stop(lab, &node.name, "node-agent", Signal::SIGTERM)?;
        process::start(lab, record.start, record.restarts)?;
    }
    for node in &lab.nodes {
        crate::beside::wait("a restarted node-agent is not ready", || {
            Ok(crate::daemons::not_ready(lab, &node.name).is_empty())
        })?;
    }
    Ok(())
}

/// Waits until a check passes, or returns its last error.
fn settles(check: impl Fn() -> Result<()>) -> Result<()> {
    until(RECOVERY * slower(), Duration::from_millis(500), || {
        check().ok()
    })
    .map_or_else(check, Ok)
}
