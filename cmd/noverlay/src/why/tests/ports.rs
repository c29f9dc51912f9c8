//! Tests of `why --port`. The pod `app/pN` has the label `app=pN`, and the port `https`.

use plan_services::Protocol::{self, Sctp, Tcp, Udp};
use serde_json::{Value, json};

use super::cluster::{Cluster, no_overlay};
use crate::diagnosis::State::{self, Broken, Degraded, Healthy, Unknown};
use crate::output::Color;
use crate::snapshot::{Kind, Malformed, Snapshot};
use crate::why::answer::Answer;
use crate::why::flow::Port;
use crate::why::{answer_for_port, text};

fn cluster(mode: &str) -> Cluster {
    let mut cluster = Cluster::managed(mode);
    if mode == "build" {
        *cluster.config.as_mut().unwrap() +=
            "[pod-network]\ncni = true\nservices = true\nnetwork-policy = true\n";
    }
    for n in 1..=3 {
        let pod = cluster.get("Pod", &format!("p{n}"));
        pod["metadata"]["labels"] = json!({"app": format!("p{n}")});
        pod["spec"]["containers"] = json!([{"ports": [{"name": "https", "containerPort": 8443}]}]);
        pod["status"]["podIPs"] =
            json!([{"ip": format!("10.128.{n}.3")}, {"ip": format!("fd00:0:0:{n}::3")}]);
    }
    let metadata =
        json!({"namespace": "app", "name": "web", "labels": {"kubernetes.io/service-name": "web"}});
    let endpoints = [2, 3].map(|n| {
        json!({"addresses": [format!("10.128.{n}.3")], "nodeName": format!("n{n}"), "targetRef": {"kind": "Pod", "name": format!("p{n}")}})
    });
    cluster.objects.extend([
        json!({"kind": "Service", "metadata": metadata, "spec": {
            "clusterIP": "172.31.0.10", "externalIPs": ["192.0.2.10"], "selector": {"app": "web"},
            "ports": [{"port": 443, "nodePort": 30443}]}}),
        json!({"kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4", "ports": [{"port": 8443}], "endpoints": endpoints}),
    ]);
    cluster
}

fn policy(cluster: &mut Cluster, name: &str, pod: &str, mut spec: Value) {
    spec["podSelector"] = json!({"matchLabels": {"app": pod}});
    cluster.objects.push(json!({"kind": "NetworkPolicy", "metadata": {"namespace": "app", "name": name}, "spec": spec}));
}

fn ask(
    snapshot: &Snapshot,
    ends: [&str; 2],
    number: u16,
    protocol: Protocol,
) -> anyhow::Result<Answer> {
    answer_for_port(
        snapshot,
        ends,
        None,
        "default",
        Some(Port { number, protocol }),
    )
}

#[track_caller]
fn assert_shows(answer: anyhow::Result<Answer>, state: State, part: &str) {
    let answer = answer.unwrap();
    let text = text::text(&answer, Color(false), true);
    assert!(answer.state == state && text.contains(part), "{text}");
}

#[track_caller]
fn expect(cluster: &Cluster, ends: [&str; 2], port: u16, state: State, part: &str) {
    assert_shows(ask(&cluster.snapshot(), ends, port, Tcp), state, part);
}

const PODS: [&str; 2] = ["app/p1", "app/p2"];
const WEB: [&str; 2] = ["app/p1", "svc/web"];

#[test]
fn the_policy_that_allows_or_denies_is_named() {
    let mut cluster = cluster("build");
    expect(
        &cluster,
        PODS,
        1,
        Healthy,
        "no NetworkPolicy restricts the ingress of app/p2",
    );
    policy(&mut cluster, "closed", "p2", json!({}));
    let ports = json!([{"port": "https"}, {"protocol": "UDP", "port": 53}, {"protocol": "SCTP", "port": 5, "endPort": 9}]);
    let from = json!([{"podSelector": {"matchLabels": {"app": "p1"}}}]);
    policy(
        &mut cluster,
        "open",
        "p2",
        json!({"ingress": [{"from": from, "ports": ports}]}),
    );
    let snapshot = cluster.snapshot();
    for (port, allowed) in [(8443, Tcp), (53, Udp), (9, Sctp)] {
        for protocol in [Tcp, Udp, Sctp] {
            let answer = ask(&snapshot, PODS, port, protocol);
            if protocol == allowed {
                assert_shows(
                    answer,
                    Healthy,
                    "pass: allowed by NetworkPolicy app/open (ingress[0])",
                );
            } else {
                assert_shows(answer, Broken, "is not among the ports of app/open");
            }
        }
    }
    let denied = json!(ask(&snapshot, ["app/p3", "app/p2"], 8443, Tcp).unwrap());
    let check = &denied["connection"]["flows"][0]["checks"][1];
    assert_eq!(denied["connection"]["verdict"], "Denied");
    assert_eq!(check["policies"], json!(["app/closed", "app/open"]));
    assert_eq!(check["cause"], "NetworkPolicyDenied");
    policy(
        &mut cluster,
        "bad",
        "p1",
        json!({"egress": [{"to": [{"ipBlock": {"cidr": "010.0.0.0/8"}}]}]}),
    );
    expect(
        &cluster,
        PODS,
        8443,
        Broken,
        "app/bad is invalid and allows nothing: spec.egress[0]",
    );
    expect(
        &cluster,
        ["app/p1", "192.0.2.1"],
        80,
        Broken,
        "no egress rule",
    );
}

#[test]
fn an_ip_block_decides_for_each_family_and_not_after_snat() {
    let mut cluster = cluster("build");
    let rule = json!({"from": [{"ipBlock": {"cidr": "10.128.1.0/24"}}], "ports": [{"port": 80}]});
    policy(&mut cluster, "block", "p2", json!({"ingress": [rule]}));
    expect(&cluster, PODS, 80, Degraded, "fail for 1 of 2 addresses");
    expect(&cluster, ["app/p1", "10.128.2.3"], 80, Healthy, "app/block");
    expect(
        &cluster,
        ["172.30.0.1", "app/p2"],
        80,
        Unknown,
        "after SNAT",
    );
    expect(&cluster, ["172.30.0.1", "app/p2"], 81, Broken, "app/block");
    expect(&cluster, ["172.30.0.2", "app/p2"], 81, Healthy, "own node");
    expect(&cluster, ["app/p2", "app/p2"], 81, Healthy, "itself");
}

#[test]
fn policies_and_routes_apply_to_each_endpoint_of_a_service() {
    let mut cluster = cluster("build");
    policy(
        &mut cluster,
        "out",
        "p1",
        json!({"egress": [{"ports": [{"port": 8443}]}]}),
    );
    for (to, port) in [
        ("svc/web", 443),
        ("service/app/web", 443),
        ("172.31.0.10", 443),
        ("192.0.2.10", 443),
        ("172.30.0.1", 30443),
        ("172.30.0.2", 30443),
    ] {
        expect(
            &cluster,
            ["app/p1", to],
            port,
            Healthy,
            "to 10.128.2.3:8443, 10.128.3.3:8443",
        );
    }
    assert_shows(
        answer_for_port(&cluster.snapshot(), WEB, None, "default", None),
        Healthy,
        "on 443/TCP pass",
    );

    expect(
        &cluster,
        ["198.51.100.1", "192.0.2.10"],
        443,
        Unknown,
        "are allowed, but",
    );
    cluster.route_lost(1, 3);
    expect(
        &cluster,
        WEB,
        443,
        Degraded,
        "1 of 2 addresses: packets do not pass",
    );
    policy(&mut cluster, "closed", "p2", json!({}));
    expect(&cluster, WEB, 443, Broken, "app/closed");
}

#[test]
fn missing_and_unready_endpoints_are_named() {
    let mut cluster = cluster("build");
    expect(
        &cluster,
        WEB,
        8443,
        Broken,
        "has no port 8443/TCP, only 443/TCP",
    );
    expect(
        &cluster,
        ["fd00:0:0:1::3", "svc/web"],
        443,
        Broken,
        "NoCommonFamily",
    );
    let mut other = cluster.clone();
    other.get("Service", "web")["spec"]["internalTrafficPolicy"] = json!("Local");
    expect(
        &other,
        WEB,
        443,
        Broken,
        "internalTrafficPolicy Local and no ready endpoint on n1",
    );
    expect(&other, ["app/p2", "svc/web"], 443, Healthy, "itself");
    other.get("EndpointSlice", "web")["ports"] = json!([]);
    expect(&other, WEB, 443, Broken, "TargetPortMissing");
    for (index, conditions, state, part) in [
        (
            0,
            json!({"ready": false}),
            Healthy,
            "to 10.128.3.3:8443; not ready: p2",
        ),
        (
            1,
            json!({"ready": false}),
            Broken,
            "no ready IPv4 endpoint; not ready: p2, p3",
        ),
        (
            0,
            json!({"ready": false, "serving": true, "terminating": true}),
            Healthy,
            "to 10.128.2.3:8443;",
        ),
    ] {
        cluster.get("EndpointSlice", "web")["endpoints"][index]["conditions"] = conditions;
        expect(&cluster, WEB, 443, state, part);
    }
    cluster.remove("EndpointSlice");
    expect(
        &cluster,
        WEB,
        443,
        Broken,
        "its selector app=web matches no pod",
    );
}

#[test]
fn services_without_a_load_balancer_are_recognized() {
    let mut cluster = cluster("build");
    cluster.get("Service", "web")["spec"]["clusterIP"] = json!("None");
    expect(&cluster, WEB, 443, Healthy, "to 10.128.2.3:443,");
    cluster.get("Service", "web")["spec"] =
        json!({"type": "ExternalName", "externalName": "example.org"});
    expect(&cluster, WEB, 443, Unknown, "DNS alias for example.org");
    cluster.get("Service", "web")["metadata"]["labels"] =
        json!({"service.kubernetes.io/service-proxy-name": "mesh"});
    expect(&cluster, WEB, 443, Unknown, "the proxy \"mesh\"");
}

#[test]
fn a_service_of_a_user_defined_network_uses_the_pods_primary_addresses() {
    let mut cluster = cluster("build");
    super::add_blue(&mut cluster);
    cluster.get("Pod", "p1")["metadata"]["namespace"] = json!("other");
    cluster.get("EndpointSlice", "web")["endpoints"] =
        json!([{"addresses": ["10.128.2.9"], "targetRef": {"kind": "Pod", "name": "b2"}}]);
    expect(
        &cluster,
        ["app/b1", "svc/web"],
        443,
        Unknown,
        "sends 443/TCP to 10.150.2.3:8443",
    );
    expect(
        &cluster,
        ["other/p1", "svc/app/web"],
        443,
        Broken,
        "NetworksIsolated",
    );
}

#[test]
fn what_cannot_be_read_is_unknown() {
    for (kind, ends) in [
        (Kind::NetworkPolicy, PODS),
        (Kind::Service, WEB),
        (Kind::EndpointSlice, WEB),
    ] {
        let mut snapshot = cluster("build").snapshot();
        snapshot.malformed.push(Malformed {
            kind,
            name: "x".into(),
            message: "cannot read x".into(),
        });
        assert_shows(ask(&snapshot, ends, 443, Tcp), Unknown, "but cannot read x");
        snapshot.denied.insert(kind);
        assert_shows(ask(&snapshot, ends, 443, Tcp), Unknown, "permission denied");
        snapshot.not_installed.insert(kind);
        assert_shows(ask(&snapshot, ends, 443, Tcp), Unknown, "older noverlay");
    }
}

#[test]
fn a_policy_that_noverlay_may_not_enforce_is_named_but_unknown() {
    let [adopt, mut build] = ["adopt", "build"].map(|mode| {
        let mut cluster = cluster(mode);
        policy(&mut cluster, "closed", "p2", json!({}));
        cluster
    });
    expect(
        &adopt,
        PODS,
        80,
        Unknown,
        "app/closed, and no ingress rule allows this connection; but OVN-Kubernetes",
    );
    let mut silent = build.clone();
    silent.silence("node-agent-n2");
    expect(
        &silent,
        PODS,
        80,
        Unknown,
        "n2 does not report, so its rules",
    );
    build.config = Some(no_overlay("build", "managed", "enabled"));
    expect(&build, PODS, 80, Unknown, "network-policy is off");
    expect(&build, WEB, 443, Unknown, "services is off");
    build.config = None;
    expect(&build, PODS, 80, Unknown, "use --config");
}

#[test]
fn endpoints_without_a_connection_are_explained() {
    let mut cluster = cluster("build");
    for (ends, part) in [
        (["n1", "app/p2"], "--port needs a pod"),
        (["svc/web", "app/p2"], "opens no connections"),
        (["app/p1", "svc/other/web"], "did you mean svc/app/web?"),
        (["app/p1", "172.31.0.11"], "no Service has that address"),
    ] {
        let error = ask(&cluster.snapshot(), ends, 80, Tcp).unwrap_err();
        assert!(error.to_string().contains(part), "{error}");
    }
    expect(
        &cluster,
        ["app/p1", "10.128.2.77"],
        80,
        Unknown,
        "not the primary address of a pod",
    );
    cluster.get("Pod", "p1")["status"]["phase"] = json!("Failed");
    for ends in [PODS, WEB] {
        expect(&cluster, ends, 443, Broken, "PodHasNoAddress");
    }
}

#[test]
fn administrator_policies_decide_before_and_after_network_policies() {
    let (mut cluster, ends) = (cluster("build"), ["app/p1", "app/p2"]);
    let object = |tier: &str, action: &str| {
        json!({"kind": "ClusterNetworkPolicy", "metadata": {"name": tier}, "spec": {
            "tier": tier, "priority": 1, "subject": {"namespaces": {}}, "ingress": [{"action": action, "from": [{"namespaces": {}}]}]}})
    };
    cluster.objects.push(object("Baseline", "Deny"));
    expect(
        &cluster,
        ends,
        80,
        Broken,
        "denied by ClusterNetworkPolicy:Baseline (ingress[0])",
    );
    policy(&mut cluster, "open", "p2", json!({"ingress": [{}]}));
    cluster.objects.push(object("Admin", "Pass"));
    expect(&cluster, ends, 80, Healthy, "allowed by NetworkPolicy");
    let mut snapshot = cluster.snapshot();
    snapshot.denied.insert(Kind::AdminNetworkPolicy);
    assert_shows(
        ask(&snapshot, ends, 80, Tcp),
        Unknown,
        "cannot list adminnetworkpolicies",
    );
    *cluster.get("ClusterNetworkPolicy", "Admin") = object("Admin", "Deny");
    expect(
        &cluster,
        ends,
        80,
        Broken,
        "denied by ClusterNetworkPolicy:Admin",
    );
}

#[test]
fn a_firewalls_allowing_rule_is_named() {
    let mut cluster = cluster("build");
    let rule = |action, cidr| json!({"type": action, "to": {"cidrSelector": cidr}});
    let rules = [
        rule("Deny", "192.0.2.0/24"),
        rule("Allow", "198.51.100.0/24"),
        rule("Deny", "0.0.0.0/0"),
    ];
    cluster.objects.push(json!({"kind": "EgressFirewall", "metadata": {"namespace": "app", "name": "default"}, "spec": {"egress": rules}}));
    let text = "app/EgressFirewall:default (egress[1]) lets it pass";
    expect(
        &cluster,
        ["app/p1", "198.51.100.1"],
        80,
        crate::diagnosis::State::Unknown,
        text,
    );
}

#[test]
fn a_firewall_with_a_dns_name_denies_only_external_addresses() {
    let mut cluster = cluster("build");
    cluster.objects.push(
        json!({"kind": "EgressFirewall", "metadata": {"namespace": "app", "name": "default"},
        "spec": {"egress": [{"type": "Deny", "to": {"dnsName": "a.example"}}]}}),
    );
    expect(
        &cluster,
        ["app/p1", "A.example.=198.51.100.1"],
        80,
        Broken,
        "denied by app/EgressFirewall:default",
    );
    expect(
        &cluster,
        ["app/p1", "198.51.100.1"],
        80,
        crate::diagnosis::State::Unknown,
        "as NAME=198.51.100.1",
    );
    expect(
        &cluster,
        ["app/p1", "app/p2"],
        80,
        Healthy,
        "no NetworkPolicy",
    );
}

#[test]
fn a_dns_name_does_not_match_the_endpoints_of_a_service() {
    let mut cluster = cluster("build");
    cluster.objects.push(
        json!({"kind": "ClusterNetworkPolicy", "metadata": {"name": "p"}, "spec": {
        "tier": "Admin", "priority": 1, "subject": {"namespaces": {}}, "egress": [
            {"action": "Accept", "to": [{"domainNames": ["sso.apps.test"]}]},
            {"action": "Deny", "to": [{"networks": ["0.0.0.0/0"]}]}]}}),
    );
    for frontend in ["172.31.0.10", "192.0.2.10"] {
        let ends = ["app/p1", &format!("sso.apps.test={frontend}")];
        let evidence = format!(
            "denied by ClusterNetworkPolicy:p (egress[1]); the rule for sso.apps.test does not match, \
             because rules see the endpoint 10.128.2.3 and not {frontend}"
        );
        expect(&cluster, ends, 443, Broken, &evidence);
        expect(&cluster, ["app/p1", frontend], 443, Broken, "(egress[1])");
    }
    // The name of a headless Service has the endpoint's own address.
    let ends = ["app/p1", "sso.apps.test=10.128.2.3"];
    let evidence = "(egress[0]), if n1 has learned 10.128.2.3 for sso.apps.test";
    expect(&cluster, ends, 443, Healthy, evidence);
}

#[test]
fn a_verdict_that_depends_on_learned_addresses_says_so() {
    let mut cluster = cluster("build");
    cluster.objects.push(
        json!({"kind": "EgressFirewall", "metadata": {"namespace": "app", "name": "default"}, "spec": {"egress": [
            {"type": "Deny", "to": {"dnsName": "bad.example"}},
            {"type": "Allow", "to": {"dnsName": "*.a.example"}},
            {"type": "Deny", "to": {"cidrSelector": "0.0.0.0/0"}}]}}),
    );
    let shown = |destination| {
        let answer = ask(&cluster.snapshot(), ["app/p1", destination], 80, Tcp);
        text::text(&answer.unwrap(), Color(false), true)
    };
    let allowed = shown("x.a.example=198.51.100.1");
    for part in [
        ", if n1 has learned 198.51.100.1 for x.a.example and no denied name has that address",
        "peers=\"*.a.example in app/EgressFirewall:default\"",
        "addresses{>=}\"198.51.100.1\"",
    ] {
        assert!(allowed.contains(part), "{allowed}");
    }
    let denied = shown("b.example=198.51.100.1");
    assert!(
        denied.contains("assumes that no allowed name has 198.51.100.1"),
        "{denied}"
    );
    assert!(!shown("x.a.example=10.128.2.3").contains("assumes"));
}

#[test]
fn the_fabric_guard_covers_all_node_addresses_unless_the_namespace_is_exempt() {
    let mut cluster = cluster("build");
    for node in ["172.30.0.2", "10.128.2.2"] {
        expect(&cluster, ["app/p1", node], 179, Broken, "bgp-speaker=true");
    }
    expect(&cluster, PODS, 179, Healthy, "pass");
    cluster
        .objects
        .retain(|object| object["kind"] != "Namespace");
    let metadata = json!({"name": "app", "labels": {"noverlay.io/bgp-speaker": "true"}});
    cluster
        .objects
        .push(json!({"kind": "Namespace", "metadata": metadata}));
    let answer = ask(&cluster.snapshot(), ["app/p1", "172.30.0.2"], 179, Tcp);
    assert_eq!(json!(answer.unwrap())["connection"]["verdict"], "Allowed");
}

#[test]
fn a_host_port_leads_to_its_pod_and_is_no_endpoint() {
    let mut cluster = cluster("build");
    cluster.get("Node", "n2")["metadata"]["annotations"]["noverlay.io/host-ports"] =
        json!("TCP/0.0.0.0:8443=10.128.2.3:80");
    policy(&mut cluster, "closed", "p2", json!({}));
    expect(
        &cluster,
        ["app/p1", "172.30.0.2"],
        8443,
        Broken,
        "app/closed",
    );
    for address in ["172.30.0.2", "172.31.0.10"] {
        cluster.get("EndpointSlice", "web")["endpoints"] = json!([{"addresses": [address]}]);
        expect(&cluster, WEB, 443, Broken, "pods do not use that endpoint");
    }
}

#[test]
fn policies_see_the_host_behind_another_networks_service() {
    let mut cluster = cluster("build");
    super::add_blue(&mut cluster);
    expect(
        &cluster,
        ["app/p1", "10.150.2.2"],
        80,
        Broken,
        "is a management port",
    );
    cluster.get("EndpointSlice", "web")["endpoints"] = json!([{"addresses": ["198.51.100.1"]}]);
    let verdict = |cluster: &Cluster| {
        let answer = ask(&cluster.snapshot(), ["app/p1", "192.0.2.10"], 443, Tcp);
        json!(answer.unwrap())["connection"]["verdict"].clone()
    };
    assert_eq!(verdict(&cluster), "Allowed");
    let to_frontend = json!([{"to": [{"ipBlock": {"cidr": "192.0.2.10/32"}}]}]);
    let spec = json!({"policyTypes": ["Egress"], "egress": to_frontend});
    policy(&mut cluster, "frontend-only", "p1", spec);
    assert_eq!(verdict(&cluster), "Denied");
}

#[test]
fn source_ranges_decide_about_a_load_balancer_address() {
    let mut cluster = cluster("build");
    let service = cluster.get("Service", "web");
    service["spec"]["type"] = json!("LoadBalancer");
    service["spec"]["loadBalancerSourceRanges"] = json!(["10.128.1.0/24"]);
    service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.20"}]}});
    expect(&cluster, ["app/p1", "192.0.2.20"], 443, Healthy, "app/p2");
    expect(
        &cluster,
        ["app/p3", "192.0.2.20"],
        443,
        Broken,
        "10.128.3.3 is not in the loadBalancerSourceRanges",
    );
}

#[test]
fn a_namespace_over_its_budget_has_no_certain_answer() {
    let mut cluster = cluster("build");
    let rules = Vec::from_iter((1..=1900).map(|port| json!({"ports": [{"port": port}]})));
    for n in 0..11 {
        policy(
            &mut cluster,
            &format!("many-{n}"),
            "p2",
            json!({"ingress": rules}),
        );
    }
    expect(&cluster, PODS, 80, Unknown, "20000 rules");
}
