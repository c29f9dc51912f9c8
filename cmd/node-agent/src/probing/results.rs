//! The published results of probes, and their log lines.
//! In: a network's verdicts. Out: its results, and one line for each path that fails or recovers.
//! Invariant: one update logs at most [`LOGGED`] paths.
//! Not here: NodeRoutes (`loops::api`) and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{NetworkName, Prefix};
use plan_node::adopt::selection::Probes;
use probes::summary::{Failure, Summary};
use probes::{Cause, Verdict, Verdicts};

use super::network::Network;

const LOGGED: usize = 10;

/// The results of all networks.
#[derive(Debug, Clone, Default)]
pub(crate) struct Results {
    pub(crate) networks: BTreeMap<NetworkName, NetworkResults>,
    /// The destinations in noverlay's routing table when the agent started.
    pub(crate) inherited: BTreeSet<Prefix>,
}

impl Results {
    /// The input of adopt mode's plan, or `None` if probes are disabled.
    pub(crate) fn for_plan(&self, settings: settings::Paths) -> Option<Probes> {
        let verdicts = self.networks.iter();
        let verdicts = verdicts.map(|(name, all)| (name.clone(), Arc::clone(&all.verdicts)));
        settings.probe_interval.map(|_| Probes {
            preference: settings.preference,
            verdicts: verdicts.collect(),
            inherited: self.inherited.clone(),
        })
    }
}

/// The results of one network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NetworkResults {
    pub(crate) verdicts: Arc<Verdicts>,
    pub(crate) summary: Arc<Summary>,
    /// What else is known about the first failure: the overriding route, or why probes cannot be sent.
    pub(crate) detail: Option<String>,
}

impl NetworkResults {
    pub(super) fn new(network: &Network, verdicts: Verdicts) -> Self {
        let summary = Summary::of(&verdicts, &network.plan.peers, network.plan.preference);
        let detail = summary.failures.first().and_then(|first| {
            if first.cause == Cause::ForeignRoute {
                network.routes.overridden.get(&first.subnet).cloned()
            } else {
                let obstacle = network.obstacle((first.subnet, first.path));
                obstacle.map(str::to_owned)
            }
        });
        Self {
            verdicts: Arc::new(verdicts),
            summary: Arc::new(summary),
            detail,
        }
    }

    /// Logs the paths that have failed, changed their cause or recovered since `before`.
    pub(super) fn log_changes(&self, network: &NetworkName, before: &Self) {
        let known: BTreeSet<&Failure> = before.summary.failures.iter().collect();
        let failures = self.summary.failures.iter();
        let failed = failures.filter(|failure| !known.contains(failure));
        let recovered = before.summary.failures.iter().filter(|failure| {
            self.verdicts.get(&(failure.subnet, failure.path)) == Some(&Verdict::Working)
        });
        let mut changes = (failed.map(|f| (f, true))).chain(recovered.map(|f| (f, false)));
        for (failure, has_failed) in changes.by_ref().take(LOGGED) {
            let Failure {
                node, subnet, path, ..
            } = failure;
            if has_failed {
                let (cause, why) = (failure.cause.as_str(), failure.cause.explanation());
                let is_first = self.summary.failures.first() == Some(failure);
                let detail = self.detail.as_deref().filter(|_| is_first);
                tracing::warn!(%network, %node, %subnet, %path, cause, detail, "path failed: {why}");
            } else {
                tracing::info!(%network, %node, %subnet, %path, "path recovered");
            }
        }
        let count = changes.count();
        if count > 0 {
            tracing::info!(%network, count, "more paths failed or recovered");
        }
    }
}
