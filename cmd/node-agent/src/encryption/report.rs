//! Reports the state of encryption in the NodeRoutes condition `WireGuard`, and in metrics.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api::reports::WIREGUARD;
use api::reports::wireguard::NOT_ENCRYPTED;
use daemon::Daemon;
use model::Cause;
use model::encryption::Step;
use plan_node::encryption::Site;
use plan_node::encryption::diagnosis::{Fault, History};
use plan_node::encryption::steps::Sessions;
use prometheus::IntGauge;
use telemetry::{Condition, Faults};
use tokio::time::Instant;

use super::kernel::HANDSHAKES;

/// The most nodes that a message names.
const NAMED: usize = 10;

pub(super) struct Reporter {
    faults: Faults,
    history: History,
    start: Instant,
    step: IntGauge,
    peers: IntGauge,
    failing: IntGauge,
}

impl Reporter {
    pub(super) fn new(daemon: &Daemon) -> prometheus::Result<Self> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            daemon
                .registry
                .register(Box::new(gauge.clone()))
                .map(|()| gauge)
        };
        Ok(Self {
            faults: daemon.readiness.faults().clone(),
            history: History::default(),
            start: Instant::now(),
            step: gauge(
                "noverlay_wireguard_step",
                "How far encryption is on: 0 off, 1 prepared, 2 sending, 3 guarded",
            )?,
            peers: gauge(
                "noverlay_wireguard_peers",
                "Other nodes with a key on the node's newest WireGuard device",
            )?,
            failing: gauge(
                "noverlay_wireguard_peers_failing",
                "Other nodes to which WireGuard carries nothing",
            )?,
        })
    }

    /// `failure` tells why the kernel does not have the node's step.
    pub(super) async fn report(
        &mut self,
        site: &Site,
        sessions: &Sessions,
        failure: Option<String>,
    ) {
        let step = site.state.step;
        let silent = match (step, &failure) {
            (Step::Off, _) | (_, Some(_)) => Vec::new(),
            _ => self.history.silent(site, sessions, self.start.elapsed()),
        };
        let set =
            |gauge: &IntGauge, count: usize| gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
        set(
            &self.step,
            Step::ALL.iter().filter(|earlier| **earlier < step).count(),
        );
        set(
            &self.peers,
            sessions.values().next_back().map_or(0, |peers| peers.len()),
        );
        set(
            &self.failing,
            if failure.is_some() {
                site.members.len()
            } else {
                silent.len()
            },
        );
        let heard = if silent.is_empty() {
            BTreeSet::new()
        } else {
            heard().await
        };
        let faults = silent.into_iter().map(|name| {
            self.history
                .fault(site, sessions, name, |ip| heard.contains(&ip))
        });
        let faults = Vec::from_iter(faults);
        let own = failure
            .map(|why| Condition::new(WIREGUARD, false, Cause::WireGuardUnavailable.name(), why));
        let condition = own.or_else(|| failing(&faults)).or_else(|| working(site));
        self.faults
            .set_conditions(WIREGUARD, Vec::from_iter(condition));
    }
}

fn failing(faults: &[Fault]) -> Option<Condition> {
    let cause = faults.iter().map(|(_, cause, _)| *cause).min()?;
    let named = faults.iter().take(NAMED);
    let mut parts = Vec::from_iter(
        named.map(|(name, cause, why)| format!("node {name} ({}: {why})", cause.name())),
    );
    parts.extend((faults.len() > NAMED).then(|| format!("{} more", faults.len() - NAMED)));
    let message = format!("WireGuard carries nothing to {}", parts.join(", "));
    Some(Condition::new(WIREGUARD, false, cause.name(), message))
}

fn working(site: &Site) -> Option<Condition> {
    let plain = Vec::from_iter(site.plain.keys().map(ToString::to_string)).join(", ");
    let heading = if plain.is_empty() { "" } else { NOT_ENCRYPTED };
    let (step, message) = (
        site.state.step,
        format!("no peer is silent{heading}{plain}"),
    );
    (step > Step::Off).then(|| Condition::new(WIREGUARD, true, step.name(), message))
}

/// The addresses from which a handshake has recently arrived.
async fn heard() -> BTreeSet<IpAddr> {
    let listing = host::nft::elements::listing("inet", HANDSHAKES)
        .await
        .unwrap_or_default();
    listing
        .split_whitespace()
        .filter_map(|word| word.parse().ok())
        .collect()
}
