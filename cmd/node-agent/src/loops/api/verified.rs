//! Reports the results of probes in NodeRoutes and in gauges.
//! In: the results, and the previous report. Out: `paths`, the condition `PathsVerified`, and its events.
//! Invariant: while verdicts are pending and nothing has failed, the previous report stays, so a restart writes nothing.
//! Not here: the probes (`crate::probing`).

use std::collections::BTreeSet;

use api::node_routes::{NetworkRoutes, PATHS_VERIFIED, PathFailure, Paths};
use model::NetworkName;
use model::intent::Event;
use plan_node::Plan;
use probes::Cause;
use probes::summary::Failure;
use settings::OvnTopology;

use super::ApiReconciler;
use super::conditions::stated;
use crate::metrics::GaugeValues;
use crate::probing::NetworkResults;

/// How many failures the report lists, and how many nodes the message names.
const LISTED: usize = 10;
const NAMED: usize = 3;
const FAILING: &str = "PathsFailing";
const TUNNEL_DOWN: &str = model::Cause::TunnelDown.name();

impl ApiReconciler {
    /// Updates the gauges. They do not depend on the API server, which may be unreachable for the same cause.
    pub(super) fn export_paths(&self) {
        let (mut subnets, mut failures) = (GaugeValues::new(), GaugeValues::new());
        let mut unreachable = GaugeValues::new();
        let (results, reports) = (self.inputs.probes.borrow(), self.inputs.reports.borrow());
        for (name, results) in &results.networks {
            let has_tunnel = self.has_tunnel(name);
            let expected = reports.get(name).map_or(0, |report| {
                report.confirmed(&results.by_default_route).expected
            });
            let paths = paths(results, expected, has_tunnel);
            if paths.unreachable > 0 || !results.reach.is_unknown {
                unreachable.insert(vec![name.to_string()], paths.unreachable.into());
            }
            let counts = [paths.direct, paths.host, paths.tunnel];
            for (path, count) in ["direct", "host", "tunnel"].into_iter().zip(counts) {
                subnets.insert(vec![name.to_string(), path.to_owned()], count.into());
            }
            for failure in all_failures(results) {
                let labels = vec![name.to_string(), failure.path, failure.cause];
                *failures.entry(labels).or_default() += 1;
            }
        }
        if let Some(tunnels) = &results.tunnels {
            let lost = i64::try_from(tunnels.lost.len()).unwrap_or(i64::MAX);
            let labels = vec![tunnels.network.to_string()];
            unreachable.entry(labels).or_insert(lost);
        }
        self.inputs.probe_metrics.subnets.replace(subnets);
        self.inputs.probe_metrics.failures.replace(failures);
        self.inputs.probe_metrics.unreachable.replace(unreachable);
    }

    fn has_tunnel(&self, network: &NetworkName) -> bool {
        let planned = self.inputs.planned.borrow();
        let lacks = planned
            .as_ref()
            .is_some_and(|planned| planned.plan.without_tunnel.contains(network));
        let probes = planned
            .as_ref()
            .and_then(|planned| planned.plan.probing.get(network));
        probes.is_some_and(|probes| probes.fallback.is_some())
            || !lacks && self.inputs.configuration.config().ovn.topology == OvnTopology::Adopt
    }

    /// Sets a network's `paths` and condition. Returns an event if a failure begins or ends.
    pub(super) fn report_paths(&self, routes: &mut NetworkRoutes, plan: &Plan) -> Option<Event> {
        let name = NetworkName::from(routes.name.as_str());
        routes.paths = None;
        routes.conditions.retain(|c| c.type_ != PATHS_VERIFIED);
        let settings = self.inputs.configuration.config().paths;
        let is_probed = plan.probing.contains_key(&name);
        if settings.probe_interval.is_none() || !(is_probed || plan.unknown.contains(&name)) {
            return None;
        }
        let has_tunnel = self.has_tunnel(&name);
        let existing = self.existing(&name, PATHS_VERIFIED);
        let results = self.inputs.probes.borrow().networks.get(&name).cloned();
        let probing = plan.probing.get(&name);
        let mut networks = self.reported.iter().flat_map(|r| &r.status.networks);
        let before = networks
            .find(|n| n.name == routes.name)
            .and_then(|n| n.paths.clone());
        let now = (results.as_ref()).map(|all| paths(all, routes.expected, has_tunnel));
        let is_final = results.as_ref().is_some_and(is_conclusive);
        if probing.is_some_and(|probing| !probing.routing.has_paths()) {
            // No condition could say that the number is unknown.
            let is_known = results.is_none_or(|all| !all.reach.is_unknown);
            routes.paths = if is_final { now } else { before }.filter(|_| is_known);
            return None;
        }
        routes.paths = if is_final { now } else { before.or(now) };
        let status = (results.as_ref()).and_then(|all| status(&name, all, has_tunnel));
        let no_direct_path = probing.and_then(|probing| probing.no_direct_path.as_ref());
        let status = match (status, no_direct_path) {
            (Some(("True", ..)), Some(problem)) => {
                let has_host_path = settings.preference.allows(model::path::PodPath::Host);
                let status = if has_host_path { "True" } else { "False" };
                Some((status, problem.reason, problem.message.clone()))
            }
            (status, _) => status,
        };
        let (status, reason, message) = match (status, existing) {
            (Some(status), _) => status,
            (None, Some(existing)) => {
                routes.conditions.push(existing.clone());
                return None;
            }
            (None, None) if !is_probed => return None,
            (None, None) => {
                let message = format!("the paths of network {name} are being probed");
                ("Unknown", "Probing", message)
            }
        };
        let event = if status == "True" {
            PATHS_VERIFIED
        } else {
            FAILING
        };
        let (condition, event) =
            stated(PATHS_VERIFIED, existing, (status, (reason, event), message));
        routes.conditions.push(condition);
        event.filter(|_| status == "False" || existing.is_some_and(|c| c.status == "False"))
    }
}

/// Whether the results replace the previous `paths`: all verdicts are in, or something has failed.
fn is_conclusive(results: &NetworkResults) -> bool {
    let (summary, reach) = (&results.summary, &results.reach);
    !(summary.is_pending || reach.is_pending)
        || all_failures(results).next().is_some()
        || reach.unreachable > 0
}

/// The failed paths and tunnels. Readers expect filtered direct paths last.
fn all_failures(results: &NetworkResults) -> impl Iterator<Item = PathFailure> {
    let failure = |failure: &Failure| PathFailure {
        node: failure.node.to_string(),
        subnet: failure.subnet.to_string(),
        path: failure.path.to_string(),
        cause: failure.cause.as_str().to_owned(),
        diverted: (results.diverted.get(&failure.subnet).into_iter().flatten())
            .map(ToString::to_string)
            .collect(),
    };
    let tunnels = results.failed_tunnels.iter();
    let tunnels = tunnels.map(|(node, subnet)| PathFailure {
        node: node.to_string(),
        subnet: subnet.to_string(),
        path: "tunnel".to_owned(),
        cause: TUNNEL_DOWN.to_owned(),
        diverted: Vec::new(),
    });
    let all = &results.summary.failures;
    let (failed, filtered) =
        all.split_at(all.partition_point(|f| f.cause < Cause::DirectPathFiltered));
    let failed = failed.iter().map(failure).chain(tunnels);
    failed.chain(filtered.iter().map(failure))
}

fn paths(results: &NetworkResults, expected: i32, has_tunnel: bool) -> Paths {
    let (summary, reach) = (&results.summary, &results.reach);
    let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    let rest = expected.saturating_sub(number(summary.direct + summary.host));
    Paths {
        direct: number(summary.direct),
        host: number(summary.host),
        tunnel: if has_tunnel { rest.max(0) } else { 0 },
        failed: number(summary.failures.len() + results.failed_tunnels.len()),
        failures: all_failures(results).take(LISTED).collect(),
        unreachable: number(reach.unreachable),
        unreachable_nodes: reach.nodes.iter().map(ToString::to_string).collect(),
    }
}

/// The condition's status, reason and message, or `None` if it is too early to tell.
fn status(
    network: &NetworkName,
    results: &NetworkResults,
    has_tunnel: bool,
) -> Option<(&'static str, &'static str, String)> {
    if let Some(first) = all_failures(results)
        .next()
        .filter(|f| f.cause == TUNNEL_DOWN)
    {
        let effect = if results.tunnels.is_empty() {
            "hosts' traffic to pods is lost"
        } else {
            "pod traffic cannot fall back to it"
        };
        let message = format!(
            "network {network}, tunnel to {}: no reply, so {effect}; allow UDP port 6081",
            first.node
        );
        return Some(("False", TUNNEL_DOWN, message));
    }
    let summary = &results.summary;
    let Some(first) = summary.failures.first() else {
        let message = format!("all probed paths of network {network} answer at the pod MTU");
        return (!summary.is_pending).then_some(("True", "Verified", message));
    };
    let status = if first.cause == Cause::DirectPathFiltered {
        "True"
    } else if first.cause == Cause::CannotProbe && !has_tunnel {
        // In build mode, forwarding does not depend on probes.
        "Unknown"
    } else {
        "False"
    };
    let failures = summary.failures.iter();
    let alike = failures.filter(|failure| failure.cause == first.cause);
    let paths: BTreeSet<&str> = alike.clone().map(|failure| failure.path.as_str()).collect();
    let nodes: BTreeSet<&str> = alike.map(|failure| failure.node.as_str()).collect();
    let mut names: Vec<&str> = nodes.iter().copied().take(NAMED).collect();
    names.extend((nodes.len() > NAMED).then_some("..."));
    let detail = results.detail.as_ref().map(|detail| format!(" ({detail})"));
    let message = format!(
        "network {network}, {} path to {}{}: {}",
        Vec::from_iter(paths).join(" and "),
        names.join(", "),
        detail.unwrap_or_default(),
        first.cause.explanation()
    );
    Some((status, first.cause.as_str(), message))
}

#[cfg(test)]
mod tests {
    use model::path::PodPath;
    use probes::summary::Summary;

    use super::*;

    fn results(cause: Cause, nodes: usize) -> NetworkResults {
        let failure = |index| Failure {
            cause,
            node: format!("n{index:02}").as_str().into(),
            subnet: format!("10.128.{index}.0/24").parse().unwrap(),
            path: PodPath::Host,
        };
        let summary = Summary {
            failures: (0..nodes).map(failure).collect(),
            is_pending: true,
            ..Summary::default()
        };
        NetworkResults {
            summary: summary.into(),
            ..NetworkResults::default()
        }
    }

    #[test]
    fn only_failures_that_affect_forwarding_make_the_condition_false() {
        let network = NetworkName::default_network();
        for (cause, nodes, has_tunnel, expected) in [
            (Cause::NoReply, 0, true, None),
            (Cause::NoReply, 1, false, Some("False")),
            (Cause::DirectPathFiltered, 1, true, Some("True")),
            (Cause::CannotProbe, 1, true, Some("False")),
            (Cause::CannotProbe, 1, false, Some("Unknown")),
        ] {
            let status = status(&network, &results(cause, nodes), has_tunnel);
            assert_eq!(status.map(|(status, ..)| status), expected, "{cause:?}");
        }
    }

    #[test]
    fn pending_verdicts_keep_the_previous_report_unless_a_subnet_is_unreachable() {
        let mut results = NetworkResults::default();
        assert!(is_conclusive(&results));
        results.reach.is_pending = true;
        assert!(!is_conclusive(&results));
        (results.reach.unreachable, results.reach.nodes) = (2, vec!["n2".into()]);
        assert!(is_conclusive(&results));
        let paths = paths(&results, 2, true);
        assert_eq!((paths.unreachable, paths.failed), (2, 0));
        assert_eq!(paths.unreachable_nodes, ["n2"]);
    }

    #[test]
    fn the_report_is_bounded() {
        let results = results(Cause::NoPeerReplies, 50);
        let paths = paths(&results, 50, true);
        assert_eq!(
            (paths.tunnel, paths.failed, paths.failures.len()),
            (50, 50, 10)
        );
        let (_, _, message) = status(&NetworkName::default_network(), &results, true).unwrap();
        let start = "network default, host path to n00, n01, n02, ...: no peer answers";
        assert!(message.starts_with(start), "{message}");
    }
}
