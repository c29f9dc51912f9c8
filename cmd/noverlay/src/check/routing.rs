//! The findings of the diagnosis, as one check for each part of the routing.
//! In: a snapshot and the findings. Out: checks.
//! Invariant: every finding fails one check, and a check passes only on current reports of all nodes.
//! Not here: finding causes (`diagnosis`).

use api::node_routes::{AGENT_READY, NetworkRoutes, OVN_APPLIED};
use model::cause::{Area, Cause, Step};

use super::report::{Check, Outcome, group};
use crate::diagnosis::{Diagnosis, Finding, NodeEvidence};
use crate::snapshot::Snapshot;
use crate::why::{causes, listed};

const READYZ: &str = "curl http://NODE_IP:9161/readyz";
const POD_NETWORK: &str = "pod-network";

/// The check that a finding fails. The installation has checks of its own, and pending probes fail none.
fn check_of(finding: &Finding) -> Option<&'static str> {
    Some(match (finding.kind().entry().area, finding.step) {
        _ if finding.kind() == Cause::Probing => return None,
        (Area::Installation, _) => return None,
        (Area::Objects, _) => "objects",
        (Area::Nodes, _) => "nodes",
        (Area::Reports, _) => "reports",
        (Area::PodNetwork, _) => POD_NETWORK,
        (Area::Routing, Step::Network | Step::Snat) => "networks",
        (Area::Routing, Step::Advertisement) => "advertisements",
        (Area::Routing, Step::FrrConfiguration) => "frr-configuration",
        (Area::Routing, Step::Session) => "sessions",
        (Area::Routing, Step::KernelRoute) => "kernel-routes",
        (Area::Routing, Step::OvnRoute) => "ovn-routes",
        (Area::Routing, Step::Probe) => "probes",
    })
}

/// Passes if every node has evidence, and otherwise gives the command that shows it.
fn on_all(
    nodes: &[&NodeEvidence<'_>],
    has_evidence: fn(&NodeEvidence<'_>) -> bool,
    passed: &str,
    command: &str,
) -> Outcome {
    let lacking = nodes.iter().filter(|node| !has_evidence(node));
    match listed(lacking.map(|node| node.name)).as_str() {
        _ if nodes.is_empty() => Outcome::not_checked("the cluster has no Nodes"),
        "" => Outcome::passed(passed),
        names => Outcome::not_checked(format!("no current report confirms this for {names}"))
            .fix(format!("On a node, run: {command}")),
    }
}

fn reports(node: &NodeEvidence<'_>) -> bool {
    node.routes.is_some() && !node.routes_are_stale()
}

/// Whether the node's counts are current and complete.
fn has_routes(node: &NodeEvidence<'_>, count: fn(&NetworkRoutes) -> i32) -> bool {
    let mut networks = node.routes.iter().flat_map(|routes| &routes.networks);
    reports(node)
        && node.route_counts_are_current()
        && networks.all(|network| count(network) == network.expected)
}

fn is_working(node: &NodeEvidence<'_>) -> bool {
    reports(node) && node.failed(AGENT_READY).is_none() && node.failed(OVN_APPLIED).is_none()
}

fn reaches_all(node: &NodeEvidence<'_>) -> bool {
    node.is_probed() && !node.reports_outage()
}

fn has_loaded(node: &NodeEvidence<'_>) -> bool {
    let status = node.frr.and_then(|state| state.status.as_ref());
    let results = status.map(|s| [&s.last_conversion_result, &s.last_reload_result]);
    !node.sessions_are_stale()
        && results.is_some_and(|all| all.iter().all(|r| r.as_deref() == Some("success")))
}

fn has_sessions(node: &NodeEvidence<'_>) -> bool {
    let mut sessions = node.sessions.iter();
    !node.sessions_are_stale()
        && !node.sessions.is_empty()
        && sessions.all(|session| session.established && !session.bfd_down)
}

/// The outcomes of checks without a finding.
fn without_findings(snapshot: &Snapshot, nodes: &[&NodeEvidence<'_>]) -> Vec<Check> {
    let all = |has, passed: &str, command: &str| on_all(nodes, has, passed, command);
    let ready = format!("all {} Nodes are Ready", nodes.len());
    let networks = match snapshot.networks.len() {
        0 => "no problem with the default network".to_owned(),
        count => format!("no problem with {} networks", count + 1),
    };
    let advertisements = match snapshot.advertisements.len() {
        0 => Outcome::not_checked("no RouteAdvertisements exists"),
        count => Outcome::passed(format!("no problem with {count} RouteAdvertisements")),
    };
    let reporting = if snapshot.node_routes.is_empty() {
        Outcome::not_checked("no node-agent reports")
    } else {
        all(reports, "every node-agent reports", READYZ)
    };
    let is_ready: fn(&NodeEvidence<'_>) -> bool = |node| node.node.ready == Some(true);
    let in_kernel: fn(&NodeEvidence<'_>) -> bool = |node| has_routes(node, |n| n.in_kernel);
    let in_ovn: fn(&NodeEvidence<'_>) -> bool = |node| has_routes(node, |n| n.in_ovn);
    let loaded = "every node has loaded its FRR configuration";
    let summary = "vtysh -d bgpd -c 'show bgp vrf all summary'";
    let kernel = "every node has a route to every other";
    let probes = "the pods of every node reach those of every other";
    let running = "vtysh -d bgpd -c 'show running-config'";
    let rows = "ovn-nbctl lr-route-list GR_NODE";
    let routing = [
        ("networks", Outcome::passed(networks)),
        ("advertisements", advertisements),
        ("frr-configuration", all(has_loaded, loaded, running)),
        (
            "sessions",
            all(has_sessions, "all BGP sessions are up", summary),
        ),
        (
            "kernel-routes",
            all(in_kernel, kernel, "ip route show proto bgp"),
        ),
        ("ovn-routes", all(in_ovn, "OVN has all routes", rows)),
        ("probes", all(reaches_all, probes, "ping -c 3 POD_IP")),
    ];
    let ready = all(is_ready, &ready, "systemctl status kubelet");
    let objects = Outcome::passed("all objects can be decoded");
    let mut checks = group(
        "cluster",
        [
            ("objects", objects),
            ("nodes", ready),
            ("reports", reporting),
        ],
    );
    checks.extend(group("routing", routing));
    checks
}

/// `expects_agents` is false if OVN-Kubernetes runs no-overlay mode itself.
pub(super) fn checks(
    snapshot: &Snapshot,
    diagnosis: &Diagnosis<'_>,
    expects_agents: bool,
) -> Vec<Check> {
    let findings = causes::findings(snapshot, diagnosis);
    let nodes: Vec<_> = diagnosis.evidence.nodes().collect();
    let mut checks = without_findings(snapshot, &nodes);
    let indirect = nodes.iter().filter_map(|node| node.unused_direct_path());
    if let Some(outcome) = Outcome::of_findings(indirect.collect()) {
        checks.extend(group("routing", [("direct-path", outcome.warning())]));
    }
    let serves_pods = snapshot
        .settings
        .as_ref()
        .is_some_and(|s| s.pod_network.is_enabled());
    if serves_pods || findings.iter().any(|f| check_of(f) == Some(POD_NETWORK)) {
        let passed = "no node reports a problem with pods, Services or NetworkPolicies";
        checks.extend(group(
            "pods",
            [(POD_NETWORK, on_all(&nodes, is_working, passed, READYZ))],
        ));
    }
    for check in &mut checks {
        let own = findings.iter().filter(|f| check_of(f) == Some(check.name));
        let own = own.filter(|finding| expects_agents || finding.kind() != Cause::NoNodeAgents);
        if let Some(failure) = Outcome::of_findings(own.cloned().collect()) {
            check.outcome = failure;
        }
    }
    checks
}

#[cfg(test)]
mod tests;
