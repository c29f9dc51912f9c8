//! Tests of `check`, before and after installation.

use serde_json::json;

use super::report::CheckState::{self, Failed, NotChecked, Passed, Warning};
use super::report::{Outcome, Report};
use crate::output::Color;
use crate::snapshot::{Kind, Snapshot, Workload};
use crate::why::tests::cluster::{Cluster, ROUTER, no_overlay, settings};

/// Also verifies that each warning and failure has a fix and a link.
fn run(snapshot: &Snapshot, pre: bool) -> Report {
    let report = super::report(snapshot, pre);
    for outcome in report.checks.iter().map(|check| &check.outcome) {
        if matches!(outcome.state, Failed | Warning) {
            assert!(outcome.fix.as_ref().is_some_and(|fix| !fix.is_empty()));
            assert!(outcome.docs.is_some());
        }
    }
    report
}

fn names(report: &Report, state: CheckState) -> Vec<&'static str> {
    let checks = report.checks.iter().filter(|c| c.outcome.state == state);
    checks.map(|check| check.name).collect()
}

fn outcome(snapshot: &Snapshot, pre: bool, name: &str) -> Outcome {
    let mut checks = run(snapshot, pre).checks.into_iter();
    checks.find(|check| check.name == name).unwrap().outcome
}

fn daemon_set(name: &str, switches: &[(&str, bool)]) -> Workload {
    Workload {
        kind: "DaemonSet".to_owned(),
        namespace: "network".to_owned(),
        name: name.to_owned(),
        desired: 3,
        ready: 3,
        containers: Vec::new(),
        switches: switches
            .iter()
            .map(|(k, v)| ((*k).to_owned(), *v))
            .collect(),
    }
}

/// OVN-Kubernetes and frr-k8s, ready for noverlay.
fn prepared(size: u8) -> Snapshot {
    let mut cluster = Cluster::ovn_kubernetes(size, |_| Vec::new());
    cluster.remove("FRRConfiguration");
    cluster.remove("RouteAdvertisements");
    let mut snapshot = cluster.snapshot();
    let off = [
        ("OVN_ROUTE_ADVERTISEMENTS_ENABLE", false),
        ("ENABLE_IPSEC", false),
    ];
    let environment = &mut snapshot.environment;
    environment.workloads = vec![
        daemon_set("ovnkube-node", &off),
        daemon_set("frr-k8s-daemon", &[]),
    ];
    environment.bgpd_port = Some(179);
    environment.frr_webhooks = vec!["frr-k8s".to_owned()];
    snapshot
}

fn openshift(snapshot: &mut Snapshot, config: &serde_json::Value) {
    snapshot.environment.workloads[0].switches.clear();
    snapshot.environment.operator_network = Some(
        json!({"spec": {"defaultNetwork": {"type": "OVNKubernetes", "ovnKubernetesConfig": config}}}),
    );
}

fn plan(snapshot: &mut Snapshot, routing: &str) {
    let text = no_overlay("adopt", routing, "enabled")
        .replace("[no-overlay]", "[no-overlay]\npath = host");
    snapshot.settings = Some(settings(&text));
}

#[test]
fn a_prepared_cluster_passes_and_lists_what_the_api_does_not_show() {
    let report = run(&prepared(3), true);
    assert_eq!(
        names(&report, NotChecked),
        ["pod-addresses", "firewall", "sysctls"]
    );
    let text = report.text(Color(false), false);
    assert!(
        text.starts_with("nodes\n  passed       addresses             all 3 Nodes"),
        "{text}"
    );
    assert!(
        text.ends_with("\nWarning: 10 passed, 1 with a warning, 0 failed, 3 not checked\n"),
        "{text}"
    );
}

#[test]
fn each_missing_prerequisite_fails_its_check() {
    type Row = (fn(&mut Snapshot), &'static str);
    fn switch_on(snapshot: &mut Snapshot, name: &str) {
        snapshot.environment.workloads[0]
            .switches
            .insert(name.to_owned(), true);
    }
    let rows: [Row; 13] = [
        (
            |s| switch_on(s, "OVN_ROUTE_ADVERTISEMENTS_ENABLE"),
            "route-advertisements",
        ),
        (
            |s| switch_on(s, "--enable-route-advertisements"),
            "route-advertisements",
        ),
        (
            |s| openshift(s, &json!({"routeAdvertisements": "Enabled"})),
            "route-advertisements",
        ),
        (
            |s| {
                *s = Snapshot {
                    environment: s.environment.clone(),
                    ..Cluster::ovn_kubernetes(3, |_| vec![ROUTER]).snapshot()
                }
            },
            "route-advertisements",
        ),
        (|s| switch_on(s, "ENABLE_IPSEC"), "ipsec"),
        (
            |s| s.environment.workloads.push(daemon_set("ovn-ipsec", &[])),
            "ipsec",
        ),
        (
            |s| openshift(s, &json!({"ipsecConfig": {"mode": "Full"}})),
            "ipsec",
        ),
        (|s| openshift(s, &json!({"ipsecConfig": {}})), "ipsec"),
        (|s| s.environment.bgpd_port = Some(0), "bgpd-listens"),
        (|s| s.environment.workloads[1].ready = 2, "frr-k8s-ready"),
        (
            |s| {
                s.environment.workloads.pop();
                s.frr_states.clear();
            },
            "frr-k8s-ready",
        ),
        (
            |s| s.not_installed.extend([Kind::RouteAdvertisements]),
            "crds",
        ),
        (|s| s.nodes[1].status = None, "addresses"),
    ];
    for (change, name) in rows {
        let mut snapshot = prepared(3);
        change(&mut snapshot);
        let report = run(&snapshot, true);
        assert_eq!((report.state, names(&report, Failed)), (Failed, vec![name]));
    }
}

#[test]
fn port_security_is_a_warning_unless_the_direct_path_is_off() {
    let mut snapshot = prepared(3);
    assert!(
        outcome(&snapshot, true, "port-security")
            .fix
            .unwrap()
            .contains("path = host")
    );
    for (line, state) in [
        ("", Warning),
        ("path = direct", Warning),
        ("path = host", Passed),
        ("probe-interval = 0", Passed),
    ] {
        snapshot.settings = Some(settings(&format!("[no-overlay]\n{line}\n")));
        assert_eq!(
            outcome(&snapshot, true, "port-security").state,
            state,
            "{line}"
        );
    }
}

#[test]
fn nodes_that_share_a_zone_fail() {
    let mut snapshot = prepared(3);
    for node in &mut snapshot.nodes {
        let annotations = node.metadata.annotations.get_or_insert_default();
        annotations.insert("k8s.ovn.org/zone-name".to_owned(), "global".to_owned());
    }
    assert_eq!(names(&run(&snapshot, true), Failed), ["zones"]);
}

#[test]
fn limits_of_managed_routing_depend_on_the_planned_configuration() {
    let mut split = prepared(3);
    let annotations = split.nodes[2].metadata.annotations.get_or_insert_default();
    annotations.insert(
        "k8s.ovn.org/node-primary-ifaddr".to_owned(),
        r#"{"ipv4":"172.30.1.3/24"}"#.to_owned(),
    );
    let mut operated = prepared(3);
    openshift(&mut operated, &json!({"ipsecConfig": {"mode": "Disabled"}}));
    operated.environment.bgpd_port = Some(0);
    let message = outcome(&split, true, "segments").message;
    assert!(
        message.ends_with("172.30.0.0/24 (n1, n2), 172.30.1.0/24 (n3)"),
        "{message}"
    );
    for (mut snapshot, name) in [
        (split, "segments"),
        (operated, "bgpd-listens"),
        (prepared(101), "mesh-size"),
    ] {
        let report = run(&snapshot, true);
        let mut warnings = names(&report, Warning);
        warnings.retain(|name| *name != "port-security");
        assert_eq!((report.state, warnings), (Warning, vec![name]));
        plan(&mut snapshot, "managed");
        assert_eq!(names(&run(&snapshot, true), Failed), [name]);
        plan(&mut snapshot, "unmanaged");
        assert_eq!(run(&snapshot, true).state, Passed, "{name}");
    }
    let mut large = prepared(101);
    large.settings = Some(settings(
        &no_overlay("adopt", "managed", "enabled").replace("full-mesh", "auto"),
    ));
    assert_eq!(outcome(&large, true, "mesh-size").state, Passed);
}

#[test]
fn a_denied_read_is_the_reason_for_a_check_that_did_not_run() {
    let mut snapshot = prepared(3);
    snapshot.environment = crate::snapshot::Environment::default();
    snapshot.denied.extend([Kind::DaemonSet, Kind::FrrStartup]);
    assert_eq!(outcome(&snapshot, true, "mode").state, NotChecked);
    let annotations = snapshot.nodes[0]
        .metadata
        .annotations
        .get_or_insert_default();
    annotations.insert("k8s.ovn.org/l3-gateway-config".to_owned(), "{}".to_owned());
    for (name, kind) in [
        ("route-advertisements", "daemonsets"),
        ("ipsec", "daemonsets"),
        ("frr-k8s-ready", "daemonsets"),
        ("bgpd-listens", "configmaps"),
    ] {
        let Outcome { state, message, .. } = outcome(&snapshot, true, name);
        assert_eq!(
            (state, message),
            (NotChecked, format!("permission to read {kind} was denied"))
        );
    }
}

#[test]
fn a_new_cluster_needs_neither_ovn_kubernetes_nor_frr_k8s() {
    let mut snapshot = prepared(3);
    snapshot.environment = crate::snapshot::Environment::default();
    snapshot.not_installed.insert(Kind::FrrConfiguration);
    assert_eq!(run(&snapshot, true).state, Passed);
    assert_eq!(outcome(&snapshot, false, "daemons").state, Failed);
}

fn daemon_pod(cluster: &mut Cluster, ready: &str) {
    cluster.objects.push(json!({
        "kind": "Pod",
        "metadata": {"name": "manager-0", "namespace": "noverlay-system", "labels": {"app.kubernetes.io/name": "cluster-manager"}},
        "status": {"conditions": [{"type": "Ready", "status": ready}]},
    }));
}

#[test]
fn a_healthy_installation_passes_every_check() {
    for mode in ["build", "adopt"] {
        let mut cluster = Cluster::managed(mode);
        daemon_pod(&mut cluster, "True");
        let report = run(&cluster.snapshot(), false);
        let expected = "15 passed, 0 with a warning, 0 failed, 0 not checked";
        assert_eq!(report.message, expected, "{report:#?}");
    }
}

#[test]
fn each_fault_fails_its_check() {
    type Row = (fn(&mut Cluster), &'static str);
    let rows: [Row; 8] = [
        (|c| daemon_pod(c, "False"), "daemons"),
        (|c| c.silence("noverlay-cluster-manager"), "leader"),
        (|c| c.silence("node-agent-n1"), "reports"),
        (
            |c| c.frr_result("lastConversionResult", "failed: \x1b[2J"),
            "frr-configuration",
        ),
        (
            |c| c.around_n1(|c, n, peer| c.session(n, peer, "Established", "Down")),
            "sessions",
        ),
        (|c| c.route_lost(1, 2), "kernel-routes"),
        (
            |c| c.agent_fails("OvnApplied", "NorthdStalled"),
            "ovn-routes",
        ),
        (
            |c| c.around_n1(|c, n, peer| c.probes_fail(n, peer, "NoReply")),
            "probes",
        ),
    ];
    for (fault, name) in rows {
        let mut cluster = Cluster::managed("build");
        fault(&mut cluster);
        let report = run(&cluster.snapshot(), false);
        assert_eq!(names(&report, Failed), [name], "{report:#?}");
        assert!(!report.text(Color(false), true).contains('\x1b'));
    }
}

#[test]
fn a_stale_report_passes_no_check() {
    let mut cluster = Cluster::managed("build");
    cluster.silence("node-agent-n1");
    let report = run(&cluster.snapshot(), false);
    assert_eq!(
        names(&report, NotChecked),
        ["daemons", "kernel-routes", "ovn-routes", "probes"]
    );
}

#[test]
fn outdated_crds_and_mixed_versions_are_warnings() {
    let mut cluster = Cluster::managed("build");
    cluster.get("NodeRoutes", "n2")["status"]["version"] = json!("0.0.1");
    let mut snapshot = cluster.snapshot();
    snapshot
        .definitions
        .push("the installed CRDs lack a field".to_owned());
    let report = run(&snapshot, false);
    assert_eq!(
        (report.state, names(&report, Warning)),
        (Warning, vec!["crds", "versions"])
    );
    snapshot.not_installed.insert(Kind::BgpSessionState);
    assert_eq!(outcome(&snapshot, false, "crds").state, Failed);
}

#[test]
fn both_crd_checks_accept_ovn_kubernetes_without_multi_network_and_warn_of_old_crds() {
    let mut cluster = Cluster::managed("adopt");
    cluster.get("Node", "n1")["metadata"]["annotations"]["k8s.ovn.org/l3-gateway-config"] =
        json!("{}");
    let mut snapshot = cluster.snapshot();
    for (what, expected) in [
        ("k8s.cni.cncf.io/v1 NetworkAttachmentDefinition", Passed),
        (
            "field spec.nodeSelector of frrk8s.metallb.io/v1beta1 FRRConfiguration",
            Warning,
        ),
    ] {
        snapshot.definitions = vec![format!("the installed CRDs lack {what}")];
        for pre in [true, false] {
            assert_eq!(
                outcome(&snapshot, pre, "crds").state,
                expected,
                "{what}, {pre}"
            );
        }
    }
}

#[test]
fn text_shows_five_findings_of_a_check_unless_it_is_wide() {
    let mut cluster = Cluster::noverlay("build", "unmanaged", 9, |_| vec![ROUTER]);
    (1..=7).for_each(|n| cluster.network_fails(n, "Built", "MtuTooLarge"));
    let report = run(&cluster.snapshot(), false);
    let more = "and 2 more; -o wide shows all";
    assert!(
        report.text(Color(false), false).contains(more),
        "{report:#?}"
    );
    assert!(!report.text(Color(false), true).contains(more));
}

#[test]
fn no_overlay_mode_of_ovn_kubernetes_is_checked_as_far_as_its_objects_go() {
    let mut cluster = Cluster::ovn_kubernetes(3, |_| vec![ROUTER]);
    let report = run(&cluster.snapshot(), false);
    assert_eq!(report.state, Passed, "{report:#?}");
    assert_eq!(
        names(&report, NotChecked),
        [
            "daemons",
            "reports",
            "kernel-routes",
            "ovn-routes",
            "probes"
        ]
    );
    cluster.session(2, ROUTER, "Active", "N/A");
    assert_eq!(
        names(&run(&cluster.snapshot(), false), Failed),
        ["sessions"]
    );
}
