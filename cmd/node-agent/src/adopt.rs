//! Runs the state machine of adopt mode.
//! In: the snapshot, and observations. Out: its plan and status, log lines, and requests to the background readers.
//! Invariant: nothing here decides or waits; slow reads run in their own tasks.
//! Not here: every rule and delay (`plan_node::adopt`).

mod bgpd;
mod node_ports;
mod node_state;
mod observe;
mod preflight;
mod reader;
mod recover;

use anyhow::Context;
use daemon::Daemon;
use model::NetworkName;
use model::node::annotation;
use plan_node::Snapshot;
use plan_node::adopt::{Event, Output, State};
use telemetry::{Readiness, WarnOnce};
use tokio::time::Instant;

pub(crate) use self::observe::Objects;
use self::observe::Observer;
use crate::feedback::Feedback;
use crate::sources::Sources;

/// Identifies the host's boot. ip rules and nftables tables do not outlive it.
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// The readiness condition of `--leave`.
const NOTHING_LEFT: &str = "nothing left";

/// The state machine with its inputs and outputs.
pub(crate) struct Controller {
    state: State,
    start: Instant,
    observer: Observer,
    warned: WarnOnce<()>,
    /// With `--leave`, the readiness that reports the end of the cleanup.
    leave: Option<Readiness>,
}

impl Controller {
    /// Starts the background readers. `leave` is the flag `--leave`.
    ///
    /// # Errors
    /// If the boot ID cannot be read.
    pub(crate) fn start(
        daemon: &mut Daemon,
        kube: &kube::Client,
        sources: &Sources,
        feedback: Feedback,
        leave: bool,
    ) -> anyhow::Result<Self> {
        let boot = std::fs::read_to_string(BOOT_ID).context("cannot read the boot ID")?;
        let (recovery, task) = reader::channel(&sources.facts);
        let (north, node) = (sources.north.clone(), sources.node.clone());
        daemon.spawn_source("recovery", recover::run(task, north, kube.clone(), node));
        let (preflight, task) = reader::channel(&sources.facts);
        daemon.spawn_source("preflight", preflight::run(task));
        let (ports, node_ports) = tokio::sync::watch::channel(None);
        // With --leave, readiness means that the cleanup is complete.
        let readiness = (!leave).then(|| daemon.readiness.clone());
        let task = node_ports::run(kube.clone(), ports, sources.facts.clone(), readiness);
        daemon.spawn_source("node ports", task);
        let (bgpd, task) = reader::channel(&sources.facts);
        let (kube, node) = (kube.clone(), sources.node.clone());
        let follow = move || node_state::follow(kube.clone(), node.clone());
        daemon.spawn_source("withdrawal", bgpd::run(task, sources.frr(), follow));
        let leave = leave.then(|| daemon.readiness.clone());
        if let Some(readiness) = &leave {
            readiness.set(NOTHING_LEFT, false);
        }
        Ok(Self {
            state: State::new(leave.is_some()),
            start: Instant::now(),
            observer: Observer {
                boot: boot.trim().to_owned(),
                north: sources.north.clone(),
                feedback,
                recovery,
                preflight,
                bgpd,
                node_ports,
                probes: sources.probes.subscribe(),
            },
            warned: WarnOnce::default(),
            leave,
        })
    }

    /// Whether a network is past its first step.
    pub(crate) fn has_begun(&self, network: &NetworkName) -> bool {
        self.state.has_begun(network)
    }

    /// Observes, advances the state machine, and passes on its requests. The returned plan has all its annotations.
    pub(crate) fn advance(&mut self, snapshot: &Snapshot, objects: Objects<'_>) -> Output {
        let observed = self.observer.observe(snapshot, objects);
        let mut output = (self.state).advance(self.start.elapsed(), snapshot, &observed);
        self.observer.request(std::mem::take(&mut output.requests));
        for event in &output.events {
            self.log(event);
        }
        if let Some(readiness) = &self.leave {
            readiness.set(NOTHING_LEFT, output.is_removed);
        }
        if let (Some(all), Some(ready)) = (&mut output.plan.annotations, &output.ready) {
            let text = api::underlay_ready(&self.observer.boot, &ready.subnets, &ready.overlays);
            let text = api::with_direct_macs(text, &ready.direct_macs);
            all.insert(annotation::UNDERLAY_READY.to_owned(), text);
        }
        output
    }

    fn log(&mut self, event: &Event) {
        match event {
            Event::Recovered(network, step) => {
                self.warned.clear(&());
                tracing::info!(
                    network = network.as_str(),
                    ?step,
                    "detected OVN-Kubernetes' state (adopt mode)"
                );
            }
            Event::RecoveryFailed(network, why) => {
                let text = format!("network {network} is left unchanged: {why}");
                self.warned.warn((), text);
            }
            Event::Moved(network, before, step) => tracing::info!(
                network = network.as_str(),
                ?before,
                ?step,
                "advancing to the next step (adopt mode)"
            ),
        }
    }
}
