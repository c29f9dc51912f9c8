//! The published results of probes, and their log lines.
//! In: a network's verdicts. Out: its results, and one line for each path that fails or recovers.
//! Invariant: one update logs at most [`LOGGED`] paths.
//! Not here: NodeRoutes (`loops::api`) and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::path::PodPath;
use model::{Family, NetworkName, NodeName, Prefix};
use plan_node::adopt::selection::Probes;
use plan_node::probing::{Fallback, Routing};
use probes::reach::Reach;
use probes::summary::{Failure, Summary};
use probes::{Cause, Kind, Verdict, Verdicts};

use super::network::Network;
use crate::loops::import::report::PeerRoutes;

const LOGGED: usize = 10;

/// The results of all networks.
#[derive(Debug, Clone, Default)]
pub(crate) struct Results {
    pub(crate) networks: BTreeMap<NetworkName, NetworkResults>,
    /// Build mode: the results of the Geneve networks' tunnel probes.
    pub(crate) tunnels: Option<api::reports::tunnels::Report>,
    /// The nodes that answer those probes, once that is known.
    pub(crate) tunnel_answers: Option<Arc<BTreeSet<NodeName>>>,
}

impl Results {
    pub(crate) fn by_default_route(&self, network: &NetworkName) -> Arc<BTreeSet<Prefix>> {
        self.networks
            .get(network)
            .map(|all| Arc::clone(&all.by_default_route))
            .unwrap_or_default()
    }

    /// The input of adopt mode's plan, or `None` if probes are disabled.
    pub(crate) fn for_plan(&self, settings: settings::Paths) -> Option<Probes> {
        let verdicts = self.networks.iter();
        let verdicts = verdicts.map(|(name, all)| (name.clone(), Arc::clone(&all.verdicts)));
        settings.probe_interval.map(|_| Probes {
            preference: settings.preference,
            verdicts: verdicts.collect(),
            ..Probes::default()
        })
    }

    /// The nodes with a failed path, each with whether only large packets are lost.
    pub(crate) fn failing_nodes(&self) -> BTreeSet<(NodeName, bool)> {
        let nodes = self.networks.values().flat_map(|all| all.failing.iter());
        nodes.cloned().collect()
    }
}

/// The results of one network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NetworkResults {
    pub(crate) verdicts: Arc<Verdicts>,
    pub(crate) summary: Arc<Summary>,
    /// What else is known about the first failure: the overriding or missing route, the sysctls, or why probes cannot be sent.
    pub(crate) detail: Option<String>,
    pub(crate) reach: Reach,
    /// Build mode: the subnets that answer over the underlay although they have no BGP route.
    pub(crate) by_default_route: Arc<BTreeSet<Prefix>>,
    /// For each subnet without another path, the prefixes that non-BGP routes divert.
    pub(crate) diverted: Arc<BTreeMap<Prefix, BTreeSet<Prefix>>>,
    /// The subnets that answer on their paths, but not through the tunnel.
    pub(crate) failed_tunnels: Arc<BTreeSet<(NodeName, Prefix)>>,
    /// Build mode: the verdicts of the fallback tunnels.
    pub(crate) tunnels: Arc<BTreeMap<Prefix, Verdict>>,
    /// Build mode with a fallback: the subnets whose route only OVN or zebra retains.
    pub(crate) expiring: Arc<BTreeSet<Prefix>>,
    /// The nodes for which any kind of probe fails, each with whether only large packets are lost.
    pub(crate) failing: Arc<BTreeSet<(NodeName, bool)>>,
}

impl NetworkResults {
    /// `pods` has the verdicts of the probes along the pods' route.
    pub(super) fn new(
        network: &Network,
        verdicts: Verdicts,
        pods: &BTreeMap<Prefix, Verdict>,
        failed_tunnels: impl Iterator<Item = Prefix>,
    ) -> Self {
        let plan = &network.plan;
        let mut summary = Summary::of(&verdicts, &plan.peers, plan.preference);
        let mut sysctls = Vec::new();
        // Adopt mode checks them as a prerequisite.
        if plan.routing == Routing::Single(PodPath::Host) && !summary.failures.is_empty() {
            let read = |file: &str| std::fs::read_to_string(format!("/proc/sys/{file}")).ok();
            sysctls = plan.forwarding.disabled(read);
            blame_forwarding(&mut summary.failures, &sysctls);
        }
        let detail = summary.failures.first().and_then(|first| {
            if first.cause == Cause::ForeignRoute {
                Some(network.routes.overridden.get(&first.subnet)?.route.clone())
            } else if first.cause == Cause::HostDoesNotForward {
                Some(format!("{} must be 1", sysctls.join(", ")))
            } else {
                let obstacle = network.obstacle((first.subnet, Kind::Path(first.path)));
                obstacle
                    .map(str::to_owned)
                    .or_else(|| missing_route(first, &network.routes))
            }
        });
        let all = verdicts
            .iter()
            .map(|((subnet, _), verdict)| (subnet, verdict));
        let failing = all.chain(pods).filter_map(|(subnet, verdict)| {
            let Verdict::Failed(cause) = verdict else {
                return None;
            };
            Some((
                plan.owners.get(subnet)?.clone(),
                *cause == Cause::LargePacketsLost,
            ))
        });
        let with_node = |subnet| Some((plan.owners.get(&subnet)?.clone(), subnet));
        let diverted = network.routes.overridden.iter();
        let diverted = diverted.filter(|_| plan.routing == Routing::Single(PodPath::Host));
        let diverted = diverted.map(|(subnet, route)| (*subnet, route.parts.clone()));
        Self {
            by_default_route: Arc::new(by_default_route(network, &verdicts, pods, &mut summary)),
            diverted: Arc::new(diverted.collect()),
            failed_tunnels: Arc::new(failed_tunnels.filter_map(with_node).collect()),
            failing: Arc::new(failing.collect()),
            verdicts: Arc::new(verdicts),
            summary: Arc::new(summary),
            detail,
            tunnels: Arc::default(),
            expiring: Arc::clone(&network.expiring),
            reach: Reach::of(pods, &plan.owners),
        }
    }

    /// Adds the tunnels' verdicts, and counts a tunneled subnet as such even if its underlay works.
    pub(super) fn add_fallback(
        &mut self,
        fallback: &Fallback,
        mut tunnels: BTreeMap<Prefix, Verdict>,
        pods: &BTreeMap<Prefix, Verdict>,
    ) {
        for (subnet, verdict) in pods {
            // The tunnel's own probe is better evidence, because the peer may still reply to this one through the underlay.
            if fallback.tunneled.contains(subnet) {
                tunnels.entry(*subnet).or_insert(*verdict);
            }
        }
        let unused = self.verdicts.iter().filter(|((subnet, _), verdict)| {
            **verdict == Verdict::Working && fallback.tunneled.contains(subnet)
        });
        let (unused, summary) = (unused.count(), Arc::make_mut(&mut self.summary));
        // Only one of the two paths exists.
        summary.direct = summary.direct.saturating_sub(unused);
        summary.host = summary.host.saturating_sub(unused);
        (self.tunnels, self.diverted) = (Arc::new(tunnels), Arc::default());
    }

    /// Logs the paths that have failed, changed their cause or recovered since `before`.
    pub(super) fn log_changes(&self, network: &NetworkName, before: &Self) {
        let known: BTreeSet<&Failure> = before.summary.failures.iter().collect();
        let failures = self.summary.failures.iter();
        let failed = failures.filter(|failure| !known.contains(failure));
        let recovered = before.summary.failures.iter().filter(|failure| {
            let verdict = self.verdicts.get(&(failure.subnet, failure.path));
            matches!(verdict, Some(Verdict::Working | Verdict::Held))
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
        let (subnets, nodes) = (self.reach.unreachable, &self.reach.nodes);
        if subnets > 0 && *nodes != before.reach.nodes {
            let nodes = Vec::from_iter(nodes.iter().map(NodeName::as_str)).join(", ");
            tracing::warn!(%network, subnets, nodes, "pods cannot reach other nodes' pods");
        } else if subnets == 0 && before.reach.unreachable > 0 && !self.reach.is_unknown {
            tracing::info!(%network, "no pod subnet is unreachable");
        }
    }
}

/// Also adds the subnets to `summary`, unless their path has its own probe.
fn by_default_route(
    network: &Network,
    verdicts: &Verdicts,
    pods: &BTreeMap<Prefix, Verdict>,
    summary: &mut Summary,
) -> BTreeSet<Prefix> {
    let (plan, routes) = (&network.plan, &network.routes);
    let Routing::Single(path) = plan.routing else {
        return BTreeSet::new();
    };
    let found = BTreeSet::from_iter(plan.owners.keys().copied().filter(|subnet| {
        // With a fallback, the pods' route may be the tunnel.
        let verdict = if plan.fallback.is_some() {
            verdicts.get(&(*subnet, path))
        } else {
            pods.get(subnet)
        };
        matches!(verdict, Some(Verdict::Working | Verdict::Held))
            && routes.state(subnet, path) == (false, false)
            && !routes.withdrawn.contains(subnet)
    }));
    let uncounted = found
        .iter()
        .filter(|subnet| !verdicts.contains_key(&(**subnet, path)))
        .count();
    match path {
        PodPath::Direct => summary.direct += uncounted,
        PodPath::Host => summary.host += uncounted,
    }
    found
}

/// Only networks with a fallback probe a subnet that has no BGP route. If small probes are answered, another route serves it.
fn missing_route(failure: &Failure, routes: &PeerRoutes) -> Option<String> {
    let (is_routed, _) = routes.state(&failure.subnet, failure.path);
    (!is_routed && failure.cause != Cause::LargePacketsLost)
        .then(|| format!("{} has no BGP route", failure.subnet))
}

/// Attributes lost probes to the disabled forwarding sysctls of their IP family.
fn blame_forwarding(failures: &mut [Failure], sysctls: &[String]) {
    for failure in failures.iter_mut() {
        let prefix = match failure.subnet.family() {
            Family::V4 => "net.ipv4.",
            Family::V6 => "net.ipv6.",
        };
        if sysctls.iter().any(|name| name.starts_with(prefix)) {
            failure.cause = failure.cause.min(Cause::HostDoesNotForward);
        }
    }
    failures.sort();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_route_explains_only_a_total_loss() {
        let detail = |cause| {
            let failure = Failure {
                cause,
                node: NodeName::from("n2"),
                subnet: "10.128.2.0/24".parse().unwrap(),
                path: PodPath::Host,
            };
            missing_route(&failure, &PeerRoutes::default())
        };
        let expected = "10.128.2.0/24 has no BGP route";
        assert_eq!(detail(Cause::DroppedOnHost).as_deref(), Some(expected));
        assert_eq!(detail(Cause::LargePacketsLost), None);
    }

    #[test]
    fn disabled_forwarding_explains_only_the_losses_of_its_family() {
        let failure = |subnet: &str, cause| Failure {
            cause,
            node: NodeName::from("n2"),
            subnet: subnet.parse().unwrap(),
            path: PodPath::Host,
        };
        let mut failures = [
            failure("fd00:0:0:2::/64", Cause::DroppedOnHost),
            failure("10.128.2.0/24", Cause::NoPeerReplies),
            failure("10.128.3.0/24", Cause::ForeignRoute),
        ];
        blame_forwarding(
            &mut failures,
            &["net.ipv4.conf.br-ex.forwarding".to_owned()],
        );
        let expected = [
            Cause::ForeignRoute,
            Cause::HostDoesNotForward,
            Cause::DroppedOnHost,
        ];
        assert_eq!(failures.map(|failure| failure.cause), expected);
    }
}
