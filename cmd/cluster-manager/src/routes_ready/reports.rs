//! Reduces a NodeRoutes object to what `RoutesReady` needs.
//! In: the object. Out: a small report. Invariant: the reasons are from a closed set and the texts are bounded, so that no
//! node can make the API server reject the condition. Not here: comparing nodes (`plan_cluster::routes_ready`).

use std::sync::Arc;

use api::node_routes::{
    AGENT_READY, BUILT, NetworkRoutes, NodeRoutesStatus, OVN_APPLIED, PATHS_VERIFIED,
};
use api::reports;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::core::DynamicObject;
use model::cause::{Cause, Scope};
use model::intent::REPORTS_MISSING;
use model::text::abridged;
use model::{NetworkName, NodeName};
use plan_cluster::routes_ready::{
    Fault, NETWORK_NOT_BUILT, OVN_NOT_APPLIED, PEERS_UNREACHABLE, Peers, Report, Routes,
};

use super::forwarding::Forwarding;

const LONGEST_TEXT: usize = 600;

/// What the cache keeps of a NodeRoutes object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cached {
    pub(super) report: Option<Arc<Report>>,
    /// Its writer reports no version, and renews no Lease. Any Lease is left over from before a downgrade.
    pub(super) is_older: bool,
    pub(super) forwarding: Forwarding,
}

pub(super) fn cached(object: &DynamicObject) -> Cached {
    let status = object
        .data
        .get("status")
        .and_then(|value| serde_json::from_value(value.clone()).ok());
    Cached {
        report: status.as_ref().map(decode),
        is_older: status.is_some() && object.data.pointer("/status/version").is_none(),
        forwarding: status.as_ref().map(Forwarding::of).unwrap_or_default(),
    }
}

fn decode(status: &NodeRoutesStatus) -> Arc<Report> {
    let find = |kind, word| reports::condition(&status.conditions, kind, word);
    // A node-agent without its databases cannot know whether its report is still true.
    let faults = [
        (find(OVN_APPLIED, "False"), OVN_NOT_APPLIED),
        (find(AGENT_READY, "False"), REPORTS_MISSING),
        (find(OVN_APPLIED, "Unknown"), REPORTS_MISSING),
    ];
    let mut faults = faults.into_iter();
    let networks = status.networks.iter();
    Arc::new(Report {
        fault: faults.find_map(|(condition, reason)| Some(fault(condition?, reason))),
        networks: networks
            .map(|network| (NetworkName::from(network.name.as_str()), routes(network)))
            .collect(),
    })
}

/// Whether a reason is known to have its cause on the reporting node.
fn is_local(reason: &str) -> bool {
    let cause = Cause::named(reason);
    cause != Cause::Other && cause.entry().scope != Scope::Pair
}

fn fault(condition: &Condition, reason: &'static str) -> Fault {
    let text = format!("reports {}: {}", condition.reason, condition.message);
    let text = abridged(&text, LONGEST_TEXT);
    Fault { reason, text }
}

fn routes(network: &NetworkRoutes) -> Routes {
    let find = |kind, word| reports::condition(&network.conditions, kind, word);
    let failing = find(PATHS_VERIFIED, "False");
    let local = failing.filter(|condition| is_local(&condition.reason));
    let unbuilt = find(BUILT, "False").map(|condition| fault(condition, NETWORK_NOT_BUILT));
    Routes {
        fault: unbuilt.or_else(|| Some(fault(local?, PEERS_UNREACHABLE))),
        missing: missing(network, failing.is_some()),
        unreachable: unreachable(network, failing.is_some()),
        is_probing: find(PATHS_VERIFIED, "Unknown")
            .is_some_and(|c| c.reason == Cause::Probing.name()),
        digest: abridged(&network.digest, LONGEST_TEXT),
    }
}

fn missing(network: &NetworkRoutes, is_failing: bool) -> Peers {
    // Adopt mode takes a subnet out of OVN because its probes fail, so they are the cause.
    if is_failing && network.in_kernel >= network.expected {
        return Peers::default();
    }
    let routed = network.in_kernel.min(network.in_ovn);
    let count = usize::try_from(network.expected.saturating_sub(routed)).unwrap_or(0);
    let gaps = reports::gaps(network);
    Peers {
        count: count.max(network.missing.len()).max(gaps.len()),
        nodes: gaps.iter().map(|gap| NodeName::from(gap.node)).collect(),
        first: gaps
            .first()
            .map(|gap| format!("{}: {}", gap.subnet, gap.absence.as_str())),
    }
}

/// Older node-agents do not count unreachable subnets, so failing probes count too.
fn unreachable(network: &NetworkRoutes, is_failing: bool) -> Peers {
    let Some(paths) = &network.paths else {
        return Peers::default();
    };
    let mut nodes: Vec<&str> = paths.unreachable_nodes.iter().map(String::as_str).collect();
    let mut count = usize::try_from(paths.unreachable).unwrap_or(0);
    if count == 0 && is_failing {
        nodes = paths.failures.iter().map(|f| f.node.as_str()).collect();
        nodes.dedup();
        count = nodes.len().max(1);
    }
    Peers {
        count,
        first: nodes.first().map(|node| abridged(node, LONGEST_TEXT)),
        nodes: nodes.into_iter().map(NodeName::from).collect(),
    }
}

#[cfg(test)]
mod tests {
    use plan_cluster::routes_ready::{Evaluator, Member, Object, Targets};
    use serde_json::{Value, json};

    use super::*;

    fn condition(kind: &str, status: &str, reason: &str) -> Value {
        json!({"type": kind, "status": status, "reason": reason, "message": "why", "lastTransitionTime": "2026-01-01T00:00:00Z"})
    }

    /// The report of a healthy node, with other values in the network's entry and with these node conditions.
    fn decoded(changes: &Value, conditions: &[Value]) -> Arc<Report> {
        let mut network = json!({"name": "default", "expected": 2, "inKernel": 2, "inOvn": 2, "imported": 2, "digest": "d"});
        let changes = changes.as_object().unwrap().clone();
        network.as_object_mut().unwrap().extend(changes);
        let object =
            json!({"metadata": {}, "status": {"networks": [network], "conditions": conditions}});
        cached(&serde_json::from_value(object).unwrap())
            .report
            .unwrap()
    }

    fn network(changes: &Value) -> Routes {
        decoded(changes, &[]).networks[&NetworkName::default_network()].clone()
    }

    #[test]
    fn details_of_a_healthy_node_are_no_change() {
        let paths = json!({"direct": 0, "host": 2, "tunnel": 0, "failed": 2});
        let filtered = condition(PATHS_VERIFIED, "True", "DirectPathFiltered");
        let changes = json!({"imported": 9, "paths": paths, "conditions": [filtered]});
        let ready = [condition(AGENT_READY, "True", AGENT_READY)];
        assert_eq!(decoded(&changes, &ready), decoded(&json!({}), &[]));
    }

    #[test]
    fn a_gap_names_its_node_and_subnet() {
        let gap = "10.128.2.0/24: in kernel, not in OVN";
        let missing = network(&json!({"inOvn": 1, "missing": [format!("n2 {gap}")]})).missing;
        assert_eq!((missing.count, missing.first.as_deref()), (1, Some(gap)));
        assert_eq!(missing.nodes, ["n2".into()].into());
    }

    #[test]
    fn failing_probes_of_an_older_agent_count_as_unreachable() {
        let failure =
            json!({"node": "n2", "subnet": "10.128.2.0/24", "path": "host", "cause": "NoReply"});
        let paths =
            json!({"direct": 0, "host": 1, "tunnel": 0, "failed": 1, "failures": [failure]});
        let failing = condition(PATHS_VERIFIED, "False", "NoReply");
        let routes = network(&json!({"inOvn": 1, "paths": paths, "conditions": [failing]}));
        assert_eq!(routes.missing, Peers::default());
        assert_eq!((routes.unreachable.count, routes.fault), (1, None));
    }

    #[test]
    fn conditions_become_faults_with_a_fixed_reason() {
        for (kind, status, expected) in [
            (OVN_APPLIED, "False", OVN_NOT_APPLIED),
            (OVN_APPLIED, "Unknown", REPORTS_MISSING),
            (AGENT_READY, "False", REPORTS_MISSING),
        ] {
            let report = decoded(&json!({}), &[condition(kind, status, "not a reason")]);
            let fault = report.fault.as_ref().unwrap();
            assert_eq!(fault.reason, expected);
            assert_eq!(fault.text, "reports not a reason: why");
        }
        let routes = network(&json!({"conditions": [condition(BUILT, "False", "Drained")]}));
        assert_eq!(routes.fault.unwrap().reason, NETWORK_NOT_BUILT);
    }

    /// The reason and message of `RoutesReady` if n1 and n2 report these changes, and n3 reports none.
    fn routes_ready(changes: &Value, conditions: &[Value]) -> (String, String) {
        let (network, object) = (NetworkName::default_network(), Object::Network("x".into()));
        let members = [1, 2, 3].map(|n| Member {
            name: format!("n{n}").as_str().into(),
            subnets: [(
                network.clone(),
                vec![format!("10.128.{n}.0/24").parse().unwrap()],
            )]
            .into_iter()
            .collect(),
            needs_subnets: true,
            is_unready: false,
            is_silent: false,
            report: Some(if n < 3 {
                decoded(changes, conditions)
            } else {
                decoded(&json!({}), &[])
            }),
        });
        let mut targets = Targets::default();
        targets.objects.insert(object.clone(), [network].into());
        let condition = Evaluator::default()
            .conditions(&targets, &members)
            .remove(&object)
            .unwrap();
        (condition.reason, condition.message)
    }

    #[test]
    fn routes_ready_does_not_depend_on_wording() {
        let older = json!({"inOvn": 1, "missing": ["n3 10.128.3.0/24: in kernel, not in OVN"]});
        let typed = json!({"inOvn": 1, "missing": ["x"],
        "missingRoutes": [{"node": "n3", "subnet": "10.128.3.0/24", "inKernel": true, "inOvn": false}]});
        let expected = routes_ready(&older, &[]);
        assert!(
            expected.1.ends_with("2 nodes lack a route to n3"),
            "{expected:?}"
        );
        assert_eq!(routes_ready(&typed, &[]), expected);
        for (kind, cause, reason) in [
            (AGENT_READY, "NotReady", REPORTS_MISSING),
            (OVN_APPLIED, "NorthdStalled", OVN_NOT_APPLIED),
            (BUILT, "MtuTooLarge", NETWORK_NOT_BUILT),
            (PATHS_VERIFIED, "CannotProbe", PEERS_UNREACHABLE),
            (PATHS_VERIFIED, "DroppedOnHost", PEERS_UNREACHABLE),
            (PATHS_VERIFIED, "ForeignRoute", PEERS_UNREACHABLE),
            (PATHS_VERIFIED, "HostDoesNotForward", PEERS_UNREACHABLE),
        ] {
            let mut failed = condition(kind, "False", cause);
            failed["message"] = json!("x");
            let found = routes_ready(&json!({"conditions": [failed]}), &[failed]);
            assert_eq!(
                found,
                (reason.into(), format!("0/3 nodes; n1 reports {cause}: x"))
            );
        }
    }
}
