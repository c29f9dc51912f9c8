//! The step that `why` marks for each kind of fault on n1, in both modes.

use super::super::answer::{StepName, StepState};
use super::cluster::Cluster;
use super::{ask, states};
use crate::diagnosis::State::{self, Broken, Degraded, Healthy, Unknown};

/// A fault, the first failing step, its cause, and the state in build mode and in adopt mode.
type Row = (fn(&mut Cluster), StepName, &'static str, [State; 2]);

fn verify(rows: &[Row], modes: &[&str]) {
    for (fault, step, cause, expected) in rows {
        let all = ["build", "adopt"].into_iter().zip(expected);
        for (mode, state) in all.filter(|(mode, _)| modes.contains(mode)) {
            let mut cluster = Cluster::managed(mode);
            fault(&mut cluster);
            let answer = ask(&cluster, "app/p1", "app/p2");
            let context = format!("{cause} in {mode} mode: {answer:#?}");
            let steps = answer.directions.iter().flat_map(|d| &d.steps);
            let first = steps.filter(|s| s.has_failed()).min_by_key(|s| s.step);
            let first = first.expect(&context);
            assert_eq!((first.step, answer.state), (*step, *state), "{context}");
            assert_eq!(first.cause.as_deref(), Some(*cause), "{context}");
            assert!(first.fix.as_ref().is_some_and(|fix| !fix.is_empty()));
            if *cause != "NoClusterManager" {
                assert_eq!(first.node.as_deref(), Some("n1"), "{context}");
                let others = ask(&cluster, "app/p2", "app/p3");
                assert_eq!(others.state, Healthy, "{cause}, {mode}: {others:#?}");
            }
        }
    }
}

const BOTH: &[&str] = &["build", "adopt"];

fn probes_fail(cluster: &mut Cluster, own: &'static str, peers: &'static str) {
    cluster.around_n1(|c, n, peer| c.probes_fail(n, peer, if n == 1 { own } else { peers }));
}

fn sessions_down(cluster: &mut Cluster) {
    cluster.around_n1(|c, n, peer| c.session(n, peer, "Connect", "Down"));
}

fn hangs(cluster: &mut Cluster, daemon: &str) {
    let result = format!("failed: {daemon} is not responding");
    cluster.frr_result("lastReloadResult", &result);
}

fn power_off(cluster: &mut Cluster) {
    cluster.silence("node-agent-n1");
    cluster.silence("frr-agent-n1");
    for peer in [2, 3] {
        cluster.session(peer, 1, "Connect", "Down");
        cluster.route_missing(peer, 1, "neither in kernel nor in OVN");
        cluster.unreachable(peer, 1);
    }
}

#[test]
fn filters_and_a_short_mtu_fail_the_probe() {
    let rows: [Row; 3] = [
        (
            |c| probes_fail(c, "NoPeerReplies", "NoReply"),
            StepName::Probe,
            "NoPeerReplies",
            [Broken, Degraded],
        ),
        (
            |c| probes_fail(c, "DroppedOnHost", "NoReply"),
            StepName::Probe,
            "DroppedOnHost",
            [Broken, Degraded],
        ),
        (
            |c| probes_fail(c, "LargePacketsLost", "LargePacketsLost"),
            StepName::Probe,
            "LargePacketsLost",
            [Broken, Broken],
        ),
    ];
    verify(&rows, BOTH);
    let local: Row = (
        |c| probes_fail(c, "HostDoesNotForward", "NoReply"),
        StepName::Probe,
        "HostDoesNotForward",
        [Broken; 2],
    );
    verify(&[local], &["build"]);
}

#[test]
fn a_short_mtu_that_also_stops_the_reports_fails_the_probe_in_both_directions() {
    let mut cluster = Cluster::managed("build");
    for peer in [2, 3] {
        cluster.probes_fail(peer, 1, "LargePacketsLost");
    }
    cluster.silence("node-agent-n1");
    cluster.silence("frr-agent-n1");
    let answer = ask(&cluster, "app/p1", "app/p2");
    for direction in &answer.directions {
        assert_eq!(direction.first_failure, Some(StepName::Probe));
    }
    assert!(answer.message.ends_with("LargePacketsLost on n1"));
}

#[test]
fn a_sysctl_fails_the_probe_although_the_node_withdraws_its_subnet() {
    fn rolled_back(cluster: &mut Cluster, reason: &str, gap: &str) {
        cluster.network_fails(1, "Built", reason);
        let router =
            &mut cluster.get("FRRConfiguration", "generated-n1")["spec"]["bgp"]["routers"][0];
        router["prefixes"] = serde_json::json!([]);
        for peer in [2, 3] {
            cluster.route_missing(1, peer, gap);
            cluster.route_lost(peer, 1);
        }
    }
    let rows: [Row; 2] = [
        (
            |c| rolled_back(c, "HostDoesNotForward", "in kernel, not in OVN"),
            StepName::Probe,
            "HostDoesNotForward",
            [Degraded; 2],
        ),
        (
            |c| rolled_back(c, "StrictReversePathFilter", "neither in kernel nor in OVN"),
            StepName::Probe,
            "StrictReversePathFilter",
            [Degraded; 2],
        ),
    ];
    verify(&rows, &["adopt"]);
}

#[test]
fn faults_of_bgp_bfd_and_the_whole_node_fail_the_session() {
    let session = StepName::Session;
    let expired = |c: &mut Cluster| {
        sessions_down(c);
        c.around_n1(Cluster::route_lost);
    };
    let rows: [Row; 7] = [
        (sessions_down, session, "BgpSessionsDown", [Degraded; 2]),
        (expired, session, "BgpSessionsDown", [Broken, Degraded]),
        (
            |c| c.around_n1(|c, n, peer| c.session(n, peer, "Established", "Down")),
            session,
            "BfdDown",
            [Degraded; 2],
        ),
        (
            |c| hangs(c, "bfdd"),
            session,
            "FrrDaemonUnresponsive",
            [Degraded; 2],
        ),
        (
            |c| {
                hangs(c, "bgpd");
                sessions_down(c);
            },
            session,
            "FrrDaemonUnresponsive",
            [Degraded; 2],
        ),
        (
            |c| c.silence("frr-agent-n1"),
            session,
            "FrrAgentNotReporting",
            [Degraded; 2],
        ),
        (power_off, session, "NodeUnreachable", [Broken; 2]),
    ];
    verify(&rows, BOTH);
}

#[test]
fn zebra_and_foreign_routes_fail_the_kernel_route() {
    let kernel = StepName::KernelRoute;
    let foreign = |c: &mut Cluster| {
        c.probes_fail(1, 2, "ForeignRoute");
        c.probes_fail(2, 1, "NoReply");
    };
    let rows: [Row; 4] = [
        (
            |c| hangs(c, "zebra"),
            kernel,
            "FrrDaemonUnresponsive",
            [Degraded; 2],
        ),
        (
            |c| {
                hangs(c, "zebra");
                c.route_lost(1, 2);
            },
            kernel,
            "FrrDaemonUnresponsive",
            [Broken, Degraded],
        ),
        (foreign, kernel, "ForeignRoute", [Broken, Degraded]),
        (
            |c| c.route_lost(1, 2),
            kernel,
            "RouteMissing",
            [Broken, Degraded],
        ),
    ];
    verify(&rows, BOTH);
}

#[test]
fn databases_ovn_and_a_silent_agent_fail_the_ovn_route() {
    let ovn = StepName::OvnRoute;
    let rows: [Row; 7] = [
        (
            |c| {
                c.agent_fails("AgentReady", "NorthboundDown");
                c.route_lost(1, 2);
            },
            ovn,
            "NorthboundDown",
            [Broken, Degraded],
        ),
        (
            |c| c.agent_fails("AgentReady", "SouthboundDown"),
            ovn,
            "SouthboundDown",
            [Degraded; 2],
        ),
        (
            |c| c.agent_fails("AgentReady", "SwitchDatabaseDown"),
            ovn,
            "SwitchDatabaseDown",
            [Degraded; 2],
        ),
        (
            |c| {
                c.agent_fails("OvnApplied", "NorthdStalled");
                c.probes_fail(1, 2, "NoReply");
            },
            ovn,
            "NorthdStalled",
            [Broken, Degraded],
        ),
        (
            |c| c.agent_fails("OvnApplied", "ControllerStalled"),
            ovn,
            "ControllerStalled",
            [Degraded; 2],
        ),
        (
            |c| {
                c.route_lost(1, 2);
                c.silence("node-agent-n1");
            },
            ovn,
            "AgentNotReporting",
            [Degraded, Unknown],
        ),
        (
            |c| {
                c.silence("node-agent-n1");
                c.unreachable(2, 1);
            },
            ovn,
            "AgentNotReporting",
            [Broken; 2],
        ),
    ];
    verify(&rows, BOTH);
}

#[test]
fn a_conflict_or_a_missing_cluster_manager_fails_the_frr_configuration() {
    let step = StepName::FrrConfiguration;
    let conflict = |c: &mut Cluster| {
        c.frr_result(
            "lastConversionResult",
            "failed: routers[vrf default].asn differs",
        );
    };
    let rows: [Row; 2] = [
        (conflict, step, "FrrConfigurationRejected", [Degraded; 2]),
        (
            |c| c.silence("noverlay-cluster-manager"),
            step,
            "NoClusterManager",
            [Degraded; 2],
        ),
    ];
    verify(&rows, BOTH);
}

#[test]
fn a_new_node_without_a_subnet_waits_for_the_cluster_manager() {
    let mut cluster = Cluster::managed("build");
    cluster.node(4);
    cluster.agents(4, "build");
    cluster.network_fails(4, "Built", "NoNodeSubnet");
    cluster.get("Node", "n4")["metadata"]["annotations"] = serde_json::json!({});
    let first = |cluster: &Cluster| {
        let answer = ask(cluster, "n4", "n1");
        (answer.state, answer.directions[0].first_failure)
    };
    assert_eq!(first(&cluster), (Broken, Some(StepName::Network)));
    cluster.silence("noverlay-cluster-manager");
    assert_eq!(first(&cluster), (Broken, Some(StepName::FrrConfiguration)));
}

#[test]
fn a_lost_session_and_a_stalled_controller_are_both_marked() {
    let mut cluster = Cluster::managed("adopt");
    cluster.agent_fails("OvnApplied", "ControllerStalled");
    sessions_down(&mut cluster);
    cluster.around_n1(Cluster::route_lost);
    cluster.around_n1(Cluster::unreachable);
    let answer = ask(&cluster, "n1", "n2");
    assert_eq!((answer.state, &*states(&answer, 0)), (Broken, "PPPFFFPF"));
    let cause = answer.directions[0].steps[5].cause.as_deref();
    assert_eq!(cause, Some("ControllerStalled"));
}

#[test]
fn stale_reports_pass_no_step() {
    let mut cluster = Cluster::managed("build");
    for lease in ["node-agent-n1", "node-agent-n2", "frr-agent-n1"] {
        cluster.silence(lease);
    }
    let answer = ask(&cluster, "n1", "n2");
    assert_eq!((answer.state, &*states(&answer, 0)), (Unknown, "PPUFUFUU"));
    let evidence = &answer.directions[0].steps[4].evidence;
    assert_eq!(evidence, "the report of n1 is stale (30 s old)");
}

#[test]
fn truncated_lists_pass_no_step() {
    let mut cluster = Cluster::noverlay("build", "unmanaged", 14, |_| vec![super::cluster::ROUTER]);
    (3..=12).for_each(|peer| cluster.route_lost(1, peer));
    let report = cluster.report(1);
    report["missing"].as_array_mut().unwrap().truncate(10);
    let answer = ask(&cluster, "n1", "n2");
    assert_eq!(states(&answer, 0), "PPPPUUPU");
    // The probes of n2 still show that packets pass.
    assert_eq!(answer.state, Healthy);
    let step = &answer.directions[0].steps[4];
    assert_eq!(step.state, StepState::Unknown);
    assert_eq!(step.evidence, "n1 lacks 20 routes and names only 10");
}

#[test]
fn a_loss_that_only_one_node_reports_passes_neither_probe() {
    let mut cluster = Cluster::managed("build");
    cluster.probes_fail(2, 1, "LargePacketsLost");
    let answer = ask(&cluster, "n1", "n2");
    assert_eq!(answer.state, Broken);
    assert_eq!(
        [states(&answer, 0), states(&answer, 1)],
        ["PPPPPPPU", "PPPPPPPF"]
    );
}

#[test]
fn a_route_for_part_of_a_subnet_breaks_only_the_pods_in_it() {
    let mut cluster = Cluster::managed("build");
    cluster.network_fails(1, "PathsVerified", "ForeignRoute");
    let paths = &mut cluster.report(1)["paths"];
    paths["failed"] = 1.into();
    paths["failures"] = serde_json::json!([{
        "node": "n2", "subnet": "10.128.2.0/24", "path": "host", "cause": "ForeignRoute", "diverted": ["10.128.2.128/25"],
    }]);
    for (peer, state) in [("app/p2", Healthy), ("10.128.2.200", Broken)] {
        for answer in [ask(&cluster, "app/p1", peer), ask(&cluster, peer, "app/p1")] {
            assert_eq!(answer.state, state, "{answer:#?}");
        }
    }
}
