//! The verdict for each kind of fault on n1, in both modes, and for reports that are incomplete.

pub(crate) mod adopt;
mod large;
mod overlaps;
pub(crate) mod pod_network;
mod racks;
mod routers;
pub(crate) mod wording;

use serde_json::json;

use super::State::{Broken, Degraded, Healthy, Unknown};
use super::{Diagnosis, NodeState, State, Verdict};
use crate::why::tests::add_blue;
use crate::why::tests::cluster::{Cluster, ROUTER};

const NO_ROUTE: &str = "neither in kernel nor in OVN";
const NOT_IN_OVN: &str = "in kernel, not in OVN";

fn verdict(cluster: &Cluster) -> Verdict {
    Diagnosis::of(&cluster.snapshot()).verdict
}

/// Each finding as its nodes and its cause.
fn causes(verdict: &Verdict) -> Vec<String> {
    let findings = verdict.findings.iter();
    let words = findings.map(|f| f.nodes().chain([f.cause.as_str()]).collect::<Vec<_>>());
    words.map(|words| words.join(" ")).collect()
}

fn is_adopt(cluster: &mut Cluster) -> bool {
    cluster.get("NodeRoutes", "n1")["status"]["mode"] == "adopt"
}

fn probes_fail(cluster: &mut Cluster, own: &str, peers: &str) {
    cluster.around_n1(|c, n, peer| c.probes_fail(n, peer, if n == 1 { own } else { peers }));
}

fn sessions_down(cluster: &mut Cluster) {
    cluster.around_n1(|c, n, peer| c.session(n, peer, "Connect", "Down"));
}

fn hangs(cluster: &mut Cluster, daemon: &str) {
    let result = format!("failed: {daemon} is not responding");
    cluster.frr_result("lastReloadResult", &result);
}

/// What n2 sees while n1 has no working route to it: in build mode, its probes get no reply.
fn no_way_back(cluster: &mut Cluster) {
    if !is_adopt(cluster) {
        cluster.probes_fail(2, 1, "NoReply");
    }
}

fn stalls(cluster: &mut Cluster, reason: &str) {
    cluster.agent_fails("OvnApplied", reason);
    if !is_adopt(cluster) {
        cluster.probes_fail(1, 2, "NoReply");
    }
    no_way_back(cluster);
}

fn loses_session_to_n2(cluster: &mut Cluster) {
    for (n, peer) in [(1, 2), (2, 1)] {
        cluster.session(n, peer, "Active", "Down");
        cluster.route_missing(n, peer, NO_ROUTE);
        cluster.unreachable(n, peer);
    }
}

/// In adopt mode the node returns to the tunnel and withdraws its subnet. In build mode it has the local gateway.
fn sysctl(cluster: &mut Cluster, reason: &str) {
    if !is_adopt(cluster) {
        return probes_fail(cluster, reason, "NoReply");
    }
    cluster.report(1)["conditions"] = json!([]);
    cluster.network_fails(1, "Built", reason);
    cluster.around_n1(|c, n, peer| c.route_missing(n, peer, NO_ROUTE));
}

/// What the peers report. The objects of n1 do not change.
fn cut_off(cluster: &mut Cluster) {
    for peer in [2, 3] {
        cluster.session(peer, 1, "Connect", "Down");
        cluster.route_missing(peer, 1, NO_ROUTE);
        cluster.unreachable(peer, 1);
    }
}

pub(crate) fn power_off(cluster: &mut Cluster) {
    cut_off(cluster);
    cluster.silence("node-agent-n1");
    cluster.silence("frr-agent-n1");
}

/// The fault, what it leaves in the reports, the state in build mode and in adopt mode, and all findings.
type Row = (
    &'static str,
    fn(&mut Cluster),
    [State; 2],
    &'static [&'static str],
);

#[rustfmt::skip]
const FAULTS: &[Row] = &[
    ("none", |_| {}, [Healthy; 2], &[]),
    ("the underlay drops pod sources", |c| probes_fail(c, "NoPeerReplies", "NoReply"),
        [Broken, Degraded], &["n1 NoPeerReplies"]),
    ("the link's MTU is short", |c| probes_fail(c, "LargePacketsLost", "LargePacketsLost"),
        [Broken; 2], &["n1 LargePacketsLost"]),
    ("the short MTU also stops the reports", |c| {
        [2, 3].into_iter().for_each(|peer| c.probes_fail(peer, 1, "LargePacketsLost"));
        c.silence("node-agent-n1");
        c.silence("frr-agent-n1");
    }, [Broken; 2], &["n1 LargePacketsLost", "n1 AgentNotReporting", "n1 FrrAgentNotReporting"]),
    ("TCP 179 is blocked", sessions_down, [Degraded; 2], &["n1 BgpSessionsDown"]),
    ("graceful restart has ended", |c| { sessions_down(c); c.around_n1(Cluster::route_lost); },
        [Broken, Degraded], &["n1 BgpSessionsDown"]),
    ("the BFD port is blocked", |c| c.around_n1(|c, n, peer| c.session(n, peer, "Established", "Down")),
        [Degraded; 2], &["n1 BfdDown"]),
    ("zebra hangs", |c| hangs(c, "zebra"), [Degraded; 2], &["n1 FrrDaemonUnresponsive"]),
    ("zebra hangs, and a route returns", |c| { hangs(c, "zebra"); c.route_lost(1, 2); no_way_back(c); },
        [Broken, Degraded], &["n1 FrrDaemonUnresponsive"]),
    ("bfdd hangs", |c| { hangs(c, "bfdd"); c.around_n1(|c, n, peer| c.session(n, peer, "Established", "Down")); },
        [Degraded; 2], &["n1 FrrDaemonUnresponsive"]),
    ("bgpd hangs", |c| { hangs(c, "bgpd"); sessions_down(c); }, [Degraded; 2], &["n1 FrrDaemonUnresponsive"]),
    ("ovn-controller hangs, and a route returns", |c| stalls(c, "ControllerStalled"),
        [Broken, Degraded], &["n1 ControllerStalled"]),
    ("ovn-controller hangs, then a session is lost", |c| { c.agent_fails("OvnApplied", "ControllerStalled"); loses_session_to_n2(c); },
        [Broken; 2], &["n1 ControllerStalled", "n1 n2 BgpSessionsDown"]),
    ("northd is stopped, and a route returns", |c| stalls(c, "NorthdStalled"),
        [Broken, Degraded], &["n1 NorthdStalled"]),
    ("the Northbound database is stopped, and a route returns", |c| { c.agent_fails("AgentReady", "NorthboundDown"); c.route_lost(1, 2); no_way_back(c); },
        [Broken, Degraded], &["n1 NorthboundDown"]),
    ("the node-agent hangs, and a route returns", |c| { c.route_lost(1, 2); c.silence("node-agent-n1"); no_way_back(c); },
        [Broken, Unknown], &["n1 AgentNotReporting"]),
    ("the node-agent hangs, then a session is lost", |c| { c.silence("node-agent-n1"); loses_session_to_n2(c); },
        [Broken; 2], &["n1 AgentNotReporting", "n1 n2 BgpSessionsDown"]),
    ("frr-agent hangs", |c| c.silence("frr-agent-n1"), [Degraded; 2], &["n1 FrrAgentNotReporting"]),
    ("no cluster-manager runs, and a node joins", |c| {
        c.silence("noverlay-cluster-manager");
        c.node(4);
        c.get("Node", "n4")["metadata"]["annotations"] = json!({});
    }, [Degraded; 2], &["NoClusterManager"]),
    ("an FRRConfiguration conflicts", |c| c.frr_result("lastConversionResult", "failed: routers[vrf default].asn is 64512"),
        [Degraded; 2], &["n1 FrrConfigurationRejected"]),
    ("the password's Secret is missing", |c| c.frr_result("lastConversionResult", "failed: passwordSecret bgp: there is no Secret frr-k8s-system/bgp"),
        [Degraded; 2], &["n1 BgpSecretMissing"]),
    ("frr-k8s misses the Secret", |c| c.frr_result("lastConversionResult", "failed: secret bgp not found for neighbor 64512@172.30.0.2"),
        [Degraded; 2], &["n1 BgpSecretMissing"]),
    ("a static route overrides a pod subnet", |c| { c.probes_fail(1, 2, "ForeignRoute"); c.probes_fail(2, 1, "NoReply"); },
        [Broken, Degraded], &["n1 ForeignRoute"]),
    ("a forward chain drops packets", |c| probes_fail(c, "DroppedOnHost", "NoReply"),
        [Broken, Degraded], &["n1 DroppedOnHost"]),
    ("forwarding is off, on br-ex or globally", |c| sysctl(c, "HostDoesNotForward"),
        [Broken, Degraded], &["n1 HostDoesNotForward"]),
    ("rp_filter is strict", |c| if is_adopt(c) { sysctl(c, "StrictReversePathFilter") },
        [Healthy, Degraded], &["n1 StrictReversePathFilter"]),
    ("the link was just cut, or ovs-vswitchd stopped", cut_off, [Broken; 2], &["n1 NodeUnreachable"]),
    ("the link is cut, and one Lease has expired", |c| { cut_off(c); c.silence("node-agent-n1"); },
        [Broken; 2], &["n1 NodeUnreachable"]),
    ("the node is powered off", power_off, [Broken; 2], &["n1 NodeUnreachable"]),
    ("the node is powered off and NotReady", |c| {
        power_off(c);
        c.get("Node", "n1")["status"]["conditions"][0]["status"] = json!("Unknown");
    }, [Broken; 2], &["n1 NodeUnreachable"]),
];

#[test]
fn each_fault_gets_its_state_node_and_cause_in_both_modes() {
    for (name, fault, states, findings) in FAULTS {
        for (mode, state) in ["build", "adopt"].into_iter().zip(*states) {
            let mut cluster = Cluster::managed(mode);
            fault(&mut cluster);
            let verdict = verdict(&cluster);
            let context = format!("{name}, {mode} mode: {verdict:#?}");
            let findings = if state == Healthy { &[] } else { *findings };
            assert_eq!(verdict.state, state, "{context}");
            assert_eq!(causes(&verdict), findings, "{context}");
        }
    }
}

#[test]
fn a_path_in_hold_down_is_healthy_only_if_its_probes_pass() {
    let mut cluster = Cluster::managed("adopt");
    cluster.route_missing(1, 2, NOT_IN_OVN);
    let held = verdict(&cluster);
    assert_eq!(held.state, Healthy, "{held:?}");
    assert!(held.message.ends_with("still uses the tunnel on 1 of them"));
    cluster.report(1)["conditions"] = json!([]);
    assert_eq!(causes(&verdict(&cluster)), ["n1 n2 RouteMissing"]);

    let mut cluster = Cluster::managed("build");
    cluster.route_missing(1, 2, NOT_IN_OVN);
    assert_eq!(causes(&verdict(&cluster)), ["n1 RouteMissing"]);
}

#[test]
fn without_probes_or_leases_the_verdict_says_what_it_does_not_know() {
    let mut cluster = Cluster::managed("build");
    let is_heartbeat = |name: &str| name.contains("-agent-");
    let objects = &mut cluster.objects;
    objects.retain(|o| !is_heartbeat(o["metadata"]["name"].as_str().unwrap()));
    for n in 1..=3 {
        cluster.report(n)["paths"] = json!(null);
        cluster.report(n)["conditions"] = json!([]);
    }
    let quiet = verdict(&cluster);
    let unknown = "packets were not probed; the age of reports is unknown";
    assert_eq!(quiet.state, Healthy);
    assert!(quiet.message.ends_with(unknown), "{quiet:?}");
    sessions_down(&mut cluster);
    assert_eq!(verdict(&cluster).state, Unknown);
}

#[test]
fn the_verdict_names_the_geneve_networks_that_probes_do_not_cover() {
    let mut cluster = Cluster::managed("build");
    assert!(!verdict(&cluster).message.contains("Geneve"));
    add_blue(&mut cluster);
    let message = verdict(&cluster).message;
    assert!(
        message.ends_with("; Geneve networks are not probed (blue)"),
        "{message}"
    );
    for n in 1..=3 {
        cluster.tunnels(n, "cluster_udn_blue", &[]);
        let message = verdict(&cluster).message;
        assert_eq!(message.contains("between all nodes"), n < 3, "{message}");
    }
    assert!(!verdict(&cluster).message.contains("Geneve"));
}

#[test]
fn a_lost_tunnel_is_named_in_a_cluster_without_bgp() {
    let mut cluster = Cluster::managed("build");
    for kind in ["RouteAdvertisements", "BGPSessionState", "FRRConfiguration"] {
        cluster.remove(kind);
    }
    for (n, lost) in [(1, &["n2", "n3"][..]), (2, &["n1"]), (3, &["n1"])] {
        cluster.get("NodeRoutes", &format!("n{n}"))["status"]["networks"] = json!([]);
        cluster.tunnels(n, "default", lost);
    }
    let found = verdict(&cluster);
    let mut findings = found.findings.iter();
    let is_named = findings.any(|f| f.cause == "TunnelDown" && f.node.as_deref() == Some("n1"));
    assert!(found.state == Broken && is_named, "{found:#?}");
}

#[test]
fn a_lost_tunnel_is_an_outage_if_both_nodes_have_the_probed_network() {
    let mut cluster = Cluster::managed("build");
    for n in [2, 3] {
        cluster.tunnels(n, "shop_net", &["n1"]);
    }
    assert_eq!(verdict(&cluster).state, Healthy);
    cluster.tunnels(1, "other_net", &["n2", "n3"]);
    assert_eq!(verdict(&cluster).state, Healthy);
    cluster.tunnels(1, "shop_net", &["n2", "n3"]);
    let found = verdict(&cluster);
    let expected = "TunnelDown on n1; some pods cannot reach each other";
    assert_eq!((found.state, &*found.message), (Broken, expected));
    // A fault of all paths needs no second finding.
    cluster.around_n1(|c, n, peer| c.probes_fail(n, peer, "NoReply"));
    let causes = Vec::from_iter(verdict(&cluster).findings.into_iter().map(|f| f.cause));
    assert_eq!(causes, ["NoPeerReplies"]);
}

#[test]
fn a_failure_of_ovn_explains_the_nodes_lost_tunnels() {
    let mut cluster = Cluster::managed("build");
    cluster.agent_fails("OvnApplied", "ControllerStalled");
    for (n, lost) in [(1, &["n2", "n3"][..]), (2, &["n1"]), (3, &["n1"])] {
        cluster.tunnels(n, "shop_net", lost);
    }
    let found = verdict(&cluster);
    assert_eq!(found.state, Broken);
    assert_eq!(causes(&found), ["n1 ControllerStalled"]);
}

#[test]
fn graceful_restart_is_mentioned_only_while_the_routes_are_there() {
    let mut cluster = Cluster::managed("build");
    let message = |cluster: &Cluster| verdict(cluster).findings.remove(0).message;
    sessions_down(&mut cluster);
    assert!(message(&cluster).contains("graceful restart"));
    cluster.around_n1(Cluster::route_lost);
    assert_eq!(
        message(&cluster),
        "BGP is down between n1 and its peers n2, n3"
    );
}

#[test]
fn two_silent_nodes_leave_their_traffic_unknown() {
    let mut cluster = Cluster::managed("build");
    cluster.silence("node-agent-n1");
    cluster.silence("node-agent-n2");
    assert_eq!(verdict(&cluster).state, Unknown);
}

#[test]
fn an_external_router_is_not_blamed_for_one_node_and_no_node_for_the_router() {
    let mut cluster = Cluster::noverlay("build", "unmanaged", 4, |_| vec![ROUTER]);
    cluster.session(1, ROUTER, "Active", "Down");
    assert_eq!(causes(&verdict(&cluster)), ["n1 BgpSessionsDown"]);
    (2..=4).for_each(|n| cluster.session(n, ROUTER, "Active", "Down"));
    let all = verdict(&cluster);
    assert_eq!(causes(&all), ["BgpSessionsDown"]);
    let message = &all.findings[0].message;
    assert!(message.contains("external peer 172.30.0.100"), "{message}");
}

#[test]
fn a_node_has_its_own_verdict() {
    let mut cluster = Cluster::managed("build");
    cluster.probes_fail(1, 2, "ForeignRoute");
    cluster.probes_fail(2, 1, "NoReply");
    let snapshot = cluster.snapshot();
    let diagnosis = Diagnosis::of(&snapshot);
    for (name, part, state) in [
        ("n1", NodeState::AtFault, Broken),
        ("n2", NodeState::Affected, Broken),
        ("n3", NodeState::Healthy, Healthy),
    ] {
        let verdict = diagnosis.verdict_for(diagnosis.evidence.node(name).unwrap());
        assert_eq!((diagnosis.state_of(name), verdict.state), (part, state));
    }
}

#[test]
fn an_internal_ip_in_a_pod_subnet_is_the_first_finding() {
    let mut cluster = Cluster::managed("build");
    sessions_down(&mut cluster);
    let node = cluster.get("Node", "n1");
    let annotations = &mut node["metadata"]["annotations"];
    annotations["k8s.ovn.org/node-subnets"] = json!(r#"{"default":["10.128.9.0/24"]}"#);
    annotations["k8s.ovn.org/host-cidrs"] = json!(r#"["172.30.0.1/24"]"#);
    node["status"]["addresses"] = json!([{"type": "InternalIP", "address": "10.128.9.2"}]);
    let verdict = verdict(&cluster);
    assert_eq!(causes(&verdict)[0], "n1 NodeAddressOfPods");
    assert!(verdict.findings[0].fix.contains("--node-ip"));
}

#[test]
fn the_diagnosis_and_its_facts_do_not_import_status() {
    for module in ["src/diagnosis", "src/facts"] {
        let children = std::fs::read_dir(module)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let files = children.chain([format!("{module}.rs").into()]);
        for file in files.filter(|file| file.file_stem().unwrap() != "tests") {
            let text = std::fs::read_to_string(&file).unwrap();
            assert!(!text.contains("crate::status"), "{}", file.display());
        }
    }
}

#[test]
fn a_firewall_explains_lost_probes_only_if_it_closes_a_wireguard_port() {
    for (port, is_explained) in [(6082, true), (6081, false)] {
        let mut cluster = Cluster::managed("build");
        probes_fail(&mut cluster, "NoReply", "NoReply");
        let message = format!(
            "traffic from other nodes to {port}/udp is dropped by ufw; run: ufw allow 6082/udp"
        );
        let closed = json!({
            "type": "FirewallPortsOpen", "status": "False", "reason": "FirewallClosesPorts",
            "message": message, "lastTransitionTime": "2027-01-01T00:00:00Z",
        });
        let conditions = &mut cluster.get("NodeRoutes", "n1")["status"]["conditions"];
        conditions.as_array_mut().unwrap().push(closed);
        let found = causes(&verdict(&cluster));
        assert_eq!(
            found == ["n1 FirewallClosesPorts"],
            is_explained,
            "{found:?}"
        );
    }
}
