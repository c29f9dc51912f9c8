//! The verdict when faults overlap, and for parts of a cluster that do not report.

use serde_json::json;

use super::*;
use crate::why::tests::cluster::condition;

#[test]
fn a_second_fault_on_a_peer_does_not_hide_the_node_at_fault() {
    let mut cluster = Cluster::managed("build");
    probes_fail(&mut cluster, "NoPeerReplies", "NoReply");
    cluster.silence("node-agent-n2");
    let wanted = ["n1 NoPeerReplies", "n2 AgentNotReporting"];
    assert_eq!(causes(&verdict(&cluster)), wanted);

    let mut cluster = Cluster::managed("build");
    sessions_down(&mut cluster);
    cluster.get("FRRNodeState", "n2")["status"]["lastConversionResult"] = json!("failed: conflict");
    let wanted = ["n2 FrrConfigurationRejected", "n1 BgpSessionsDown"];
    assert_eq!(causes(&verdict(&cluster)), wanted);
}

#[test]
fn a_route_limit_explains_missing_routes_but_not_lost_probes() {
    let mut cluster = Cluster::managed("build");
    cluster.network_fails(1, "WithinLimits", "OverLimit");
    let mut filtered = cluster.clone();
    probes_fail(&mut filtered, "NoPeerReplies", "NoReply");
    let wanted = ["n1 NoPeerReplies", "n1 OverLimit"];
    assert_eq!(causes(&verdict(&filtered)), wanted);
    cluster.route_missing(1, 2, NOT_IN_OVN);
    cluster.unreachable(1, 2);
    cluster.probes_fail(2, 1, "NoReply");
    assert_eq!(causes(&verdict(&cluster)), ["n1 OverLimit"]);
}

#[test]
fn an_outdated_crd_for_the_reports_leaves_the_state_unknown() {
    for (kind, state) in [("FRRConfiguration", Healthy), ("NodeRoutes", Unknown)] {
        let mut snapshot = Cluster::managed("build").snapshot();
        snapshot.definitions = vec![format!("the installed CRDs lack field a.b of v1 {kind}")];
        assert_eq!(Diagnosis::of(&snapshot).verdict.state, state);
        // A cluster that runs an earlier release.
        snapshot.leases.clear();
        assert_eq!(Diagnosis::of(&snapshot).verdict.state, Healthy);
    }
}

#[test]
fn a_network_is_unknown_until_each_node_with_a_subnet_reports_it() {
    let mut cluster = Cluster::managed("build");
    let conditions = ["NetworkCreated", "TransportAccepted"].map(|t| condition(t, "True", t, ""));
    cluster.objects.push(json!({"kind": "ClusterUserDefinedNetwork", "metadata": {"name": "blue"},
        "spec": {"namespaceSelector": {}, "network": {"topology": "Layer3", "transport": "NoOverlay",
            "layer3": {"role": "Primary", "subnets": [{"cidr": "10.61.0.0/16"}]},
            "noOverlay": {"outboundSNAT": "Enabled", "routing": "Managed"}}},
        "status": {"conditions": conditions}}));
    let subnets = json!({"default": ["10.128.1.0/24"], "cluster_udn_blue": ["10.61.1.0/24"]});
    let annotations = &mut cluster.get("Node", "n1")["metadata"]["annotations"];
    annotations["k8s.ovn.org/node-subnets"] = json!(subnets.to_string());
    let early = verdict(&cluster);
    assert_eq!(early.state, Unknown);
    assert_eq!(causes(&early), ["n1 NetworkNotReported"]);
    let mut blue = cluster.report(1).clone();
    blue["name"] = json!("cluster_udn_blue");
    let networks = &mut cluster.get("NodeRoutes", "n1")["status"]["networks"];
    networks.as_array_mut().unwrap().push(blue);
    assert_eq!(verdict(&cluster).state, Healthy);
}

#[test]
fn a_node_that_gets_no_subnet_on_purpose_is_no_fault() {
    let mut cluster = Cluster::managed("build");
    cluster.node(4);
    cluster.get("Node", "n4")["metadata"]["annotations"] = json!({});
    assert_eq!(causes(&verdict(&cluster)), ["n4 NoNodeSubnet"]);
    let section = "[kubernetes]\nno-hostsubnet-nodes = kubernetes.io/hostname=n4\n";
    cluster.config = cluster.config.map(|c| c.replace("[kubernetes]\n", section));
    let snapshot = cluster.snapshot();
    let diagnosis = Diagnosis::of(&snapshot);
    assert_eq!(diagnosis.verdict.state, Healthy);
    assert_eq!(diagnosis.state_of("n4"), NodeState::Excluded);
}

#[test]
fn a_default_network_on_geneve_needs_no_report() {
    for (transport, expected) in [("geneve", Some(0)), ("no-overlay", None)] {
        let mut cluster = Cluster::managed("build");
        cluster.config = cluster
            .config
            .map(|text| text.replace("= no-overlay", &format!("= {transport}")));
        cluster.remove("RouteAdvertisements");
        cluster.get("NodeRoutes", "n1")["status"]["networks"][0]["name"] = json!("cluster_udn_red");
        assert_eq!(
            crate::facts::Report::of(&cluster.snapshot()).nodes[0].expected,
            expected
        );
    }
}

#[test]
fn a_node_without_a_routed_network_is_not_silent() {
    for mode in ["adopt", "build"] {
        let mut cluster = Cluster::managed(mode);
        cluster.config = cluster
            .config
            .map(|text| text.replace("= no-overlay", "= geneve"));
        cluster.remove("RouteAdvertisements");
        cluster.get("NodeRoutes", "n1")["status"]["networks"] = json!([]);
        let report = crate::facts::Report::of(&cluster.snapshot());
        assert_eq!(report.nodes[0].expected, Some(0), "{mode}");
    }
}

#[test]
fn a_cluster_on_geneve_says_so_and_fails_no_check() {
    let mut cluster = Cluster::managed("adopt");
    cluster.config = Some("[default]\ntransport = geneve\n".to_owned());
    cluster.remove("RouteAdvertisements");
    cluster.remove("BGPSessionState");
    for node in ["n1", "n2", "n3"] {
        cluster.get("NodeRoutes", node)["status"]["networks"] = json!([]);
    }
    let snapshot = cluster.snapshot();
    let diagnosis = Diagnosis::of(&snapshot);
    assert_eq!(diagnosis.verdict.state, Unknown);
    assert!(
        diagnosis
            .verdict
            .message
            .starts_with("all networks use Geneve")
    );
    assert_eq!(crate::why::causes::findings(&snapshot, &diagnosis), []);
}
