//! Tests of `why` for each kind of endpoint, network and fabric.

pub(crate) mod cluster;
mod faults;
mod ovn_kubernetes;
mod ports;
mod segments;

use serde_json::{Value, json};

use super::answer::{Answer, StepState};
use super::text::text;
use crate::diagnosis::State::{Broken, Degraded, Healthy, Unknown};
use crate::output::Color;
use crate::snapshot::Kind;
use cluster::{Cluster, ROUTER, condition, no_overlay};

fn ask(cluster: &Cluster, source: &str, destination: &str) -> Answer {
    super::answer(&cluster.snapshot(), [source, destination], "app").unwrap()
}

/// The first letter of each step's state.
fn states(answer: &Answer, direction: usize) -> String {
    let letter = |state| match state {
        StepState::Passed => 'P',
        StepState::Failed => 'F',
        StepState::Unknown => 'U',
        StepState::Skipped => 'S',
    };
    let steps = answer.directions[direction].steps.iter();
    steps.map(|step| letter(step.state)).collect()
}

fn cause(answer: &Answer, direction: usize) -> &str {
    let mut steps = answer.directions[direction].steps.iter();
    steps.find_map(|step| step.cause.as_deref()).unwrap()
}

fn unmanaged(mode: &str) -> Cluster {
    Cluster::noverlay(mode, "unmanaged", 3, |_| vec![ROUTER])
}

/// Adds the Geneve network `blue`, with the pods `app/b1` and `app/b2`.
pub(crate) fn add_blue(cluster: &mut Cluster) {
    cluster.objects.push(json!({
        "kind": "ClusterUserDefinedNetwork", "metadata": {"name": "blue", "labels": {"color": "blue"}},
        "spec": {"namespaceSelector": {}, "network": {"topology": "Layer3", "layer3": {"role": "Primary", "subnets": [{"cidr": "10.150.0.0/16", "hostSubnet": 24}]}}},
        "status": {"conditions": [condition("NetworkCreated", "True", "Created", ""), condition("TransportAccepted", "True", "Accepted", "")]},
    }));
    cluster.objects.push(json!({"kind": "NetworkAttachmentDefinition", "metadata": {
        "name": "blue", "namespace": "app", "annotations": {"k8s.ovn.org/network-name": "cluster_udn_blue"}}}));
    for n in [1, 2] {
        let node = format!("n{n}");
        let annotations = &mut cluster.get("Node", &node)["metadata"]["annotations"];
        let annotation = &mut annotations["k8s.ovn.org/node-subnets"];
        let mut subnets: Value = serde_json::from_str(annotation.as_str().unwrap()).unwrap();
        subnets["cluster_udn_blue"] = json!([format!("10.150.{n}.0/24")]);
        *annotation = json!(subnets.to_string());
        let networks = json!({
            "default": {"ip_addresses": [format!("10.128.{n}.9/24")], "role": "infrastructure-locked"},
            "app/blue": {"ip_addresses": [format!("10.150.{n}.3/24")], "role": "primary"},
        });
        cluster.pod(&format!("b{n}"), &node, &networks);
    }
}

#[test]
fn every_form_of_endpoint_passes_all_steps_in_a_healthy_cluster() {
    for cluster in [
        Cluster::managed("build"),
        Cluster::managed("adopt"),
        unmanaged("build"),
    ] {
        for source in [
            "app/p1",
            "pod/p1",
            "p1",
            "node/n1",
            "n1",
            "10.128.1.3",
            "fd00:0:0:1::3",
            "10.128.1.77",
        ] {
            let answer = ask(&cluster, source, "app/p2");
            assert_eq!(answer.state, Healthy, "{answer:#?}");
            assert_eq!([states(&answer, 0), states(&answer, 1)], ["PPPPPPPP"; 2]);
        }
    }
}

#[test]
fn text_shows_the_evidence_and_marks_the_first_failure() {
    let mut cluster = Cluster::managed("adopt");
    cluster.around_n1(|c, n, peer| c.session(n, peer, "Connect", "Down"));
    cluster.around_n1(Cluster::route_lost);
    let answer = ask(&cluster, "10.128.1.3", "app/p2");
    let step = &answer.directions[0].steps[3];
    let (fix, docs) = (step.fix.as_ref().unwrap(), step.docs.as_ref().unwrap());
    let expected = format!("\
Degraded: packets pass between app/p1 and app/p2 through Geneve; step session fails: BgpSessionsDown on n1

app/p1 -> app/p2
  passed   network            network default (no overlay): app/p1 has 10.128.1.3 on n1; app/p2 has 10.128.2.3, fd00:0:0:2::3 on n2
  passed   advertisement      RouteAdvertisements pods is accepted and advertises network default
  passed   frr-configuration  n2 advertises 10.128.2.0/24 to 172.30.0.1, 172.30.0.3 (generated-n2); n1 accepts it (peers-n1)
> FAILED   session            n1 to n2 172.30.0.2 Connect (BFD Down); n2 to n1 172.30.0.1 Connect (BFD Down)
                              Cause: BgpSessionsDown on n1
                              Fix: {fix}
                              See: {docs}
  FAILED   kernel-route       n1 has no route to 10.128.2.0/24 (0 of 4 peer subnets)
  skipped  ovn-route          n1 imports no route: the kernel has none
  passed   snat               network default has no SNAT between its pods
  passed   probe              n2 answers n1 at the pod MTU (peer subnets by path: 0 direct, 0 host, 4 tunnel)

app/p2 -> app/p1
");
    let plain = text(&answer, Color(false), false);
    assert!(plain.starts_with(&expected), "{plain}");
    assert!(plain.contains("\nNetworkPolicies, AdminNetworkPolicies and EgressFirewalls are not"));
    assert!(text(&answer, Color(true), false).contains("\x1b[31mFAILED"));
    let json = serde_json::to_value(&answer).unwrap();
    assert_eq!(json["directions"][1]["firstFailure"], "session");
    assert_eq!(json["directions"][1]["steps"][4]["step"], "kernel-route");
}

#[test]
fn text_escapes_control_characters() {
    let mut cluster = Cluster::managed("build");
    cluster.get("RouteAdvertisements", "pods")["status"]["conditions"][0] =
        condition("Accepted", "False", "ConfigurationError", "a\x1b[2J\nb");
    let answer = ask(&cluster, "n1", "n2");
    assert_eq!(states(&answer, 0), "PFPPPPPP");
    let plain = text(&answer, Color(false), true);
    assert!(
        plain.contains("a\\u{1b}[2J\\nb") && !plain.contains('\x1b'),
        "{plain}"
    );
}

#[test]
fn an_address_limits_the_answer_to_its_family() {
    let mut cluster = Cluster::managed("build");
    let report = cluster.report(1);
    (report["inKernel"], report["inOvn"]) = (json!(3), json!(3));
    report["missing"] = json!(["n2 fd00:0:0:2::/64: neither in kernel nor in OVN"]);
    report["paths"]["unreachable"] = json!(1);
    report["paths"]["unreachableNodes"] = json!(["n2"]);
    assert_eq!(ask(&cluster, "app/p1", "10.128.2.3").state, Healthy);
    assert_eq!(ask(&cluster, "app/p1", "fd00:0:0:2::3").state, Broken);
    assert_eq!(ask(&cluster, "app/p1", "app/p2").state, Broken);
    assert_eq!(
        cause(&ask(&cluster, "10.128.1.3", "fd00:0:0:2::3"), 0),
        "NoCommonFamily"
    );
}

#[test]
fn pods_of_one_node_depend_on_ovn_but_not_on_bgp() {
    let mut cluster = Cluster::managed("build");
    cluster.around_n1(|c, n, peer| c.session(n, peer, "Connect", "Down"));
    let answer = ask(&cluster, "app/p1", "10.128.1.4");
    assert_eq!((answer.state, &*states(&answer, 0)), (Healthy, "PSSSSSSS"));
    cluster.agent_fails("OvnApplied", "ControllerStalled");
    let answer = ask(&cluster, "app/p1", "10.128.1.4");
    assert_eq!((answer.state, &*states(&answer, 0)), (Unknown, "PSSSSFSS"));
}

#[test]
fn a_host_needs_routes_only_towards_the_pod() {
    let mut cluster = Cluster::managed("build");
    cluster.pod("host", "n1", &json!({}))["spec"]["hostNetwork"] = json!(true);
    for host in ["app/host", "172.30.0.1"] {
        let answer = ask(&cluster, host, "app/p2");
        assert_eq!(
            [states(&answer, 0), states(&answer, 1)],
            ["PPPPPPPP", "PSSSSSPS"]
        );
        assert_eq!(answer.state, Healthy);
        assert_eq!(states(&ask(&cluster, host, "172.30.0.2"), 0), "USSSSSSS");
    }
    cluster.route_lost(1, 2);
    let message = ask(&cluster, "app/p2", "app/host").message;
    assert!(
        message.starts_with("packets do not pass from app/host to app/p2;"),
        "{message}"
    );
}

#[test]
fn tunnel_probes_decide_a_geneve_network_and_no_other() {
    let mut cluster = Cluster::managed("build");
    add_blue(&mut cluster);
    cluster.tunnels(1, "shop_net", &[]);
    assert_eq!(ask(&cluster, "app/b1", "app/b2").state, Unknown);
    cluster.tunnels(2, "shop_net", &[]);
    let answer = ask(&cluster, "app/b1", "app/b2");
    assert_eq!((answer.state, &*states(&answer, 0)), (Healthy, "PSSSSSPP"));
    let healthy = cluster.get("NodeRoutes", "n1").clone();
    let narrow = json!({"name": "cluster_udn_blue", "expected": 0, "inKernel": 0, "inOvn": 0, "imported": 0, "digest": "",
        "conditions": [condition(api::node_routes::PATHS_CARRY_MTU, "False", "PathTooNarrow", "details")], "narrowPaths": {"count": 1, "nodes": ["n2"]}});
    let networks = &mut cluster.get("NodeRoutes", "n1")["status"]["networks"];
    networks.as_array_mut().unwrap().push(narrow);
    assert_eq!(
        cause(&ask(&cluster, "app/b1", "app/b2"), 0),
        "PathTooNarrow"
    );
    for (count, is_healthy) in [(1, true), (11, false)] {
        let networks = &mut cluster.get("NodeRoutes", "n1")["status"]["networks"];
        let report = networks.as_array_mut().unwrap().last_mut().unwrap();
        report["narrowPaths"] = json!({"count": count, "nodes": ["n3"]});
        let answer = ask(&cluster, "app/b1", "app/b2");
        assert_eq!(answer.state == Healthy, is_healthy, "{answer:#?}");
    }
    *cluster.get("NodeRoutes", "n1") = healthy;
    cluster.tunnels(2, "shop_net", &["n1"]);
    let answer = ask(&cluster, "app/b1", "app/b2");
    assert_eq!((answer.state, cause(&answer, 0)), (Broken, "TunnelDown"));
    assert!(
        answer.directions[0].steps[7]
            .fix
            .as_ref()
            .unwrap()
            .contains("6081")
    );
    assert_eq!(ask(&cluster, "app/p1", "app/p2").state, Healthy);
}

#[test]
fn user_defined_networks_are_isolated_and_have_their_own_transport() {
    let mut cluster = Cluster::managed("adopt");
    add_blue(&mut cluster);
    let answer = ask(&cluster, "app/b1", "app/b2");
    assert_eq!((answer.state, &*states(&answer, 0)), (Unknown, "PSSSSSUU"));
    assert!(answer.message.contains("the network is an overlay"));
    let fixes = Vec::from_iter(answer.directions[0].steps.iter().flat_map(|s| &s.fix));
    assert!(fixes.last().unwrap().contains("UDP 6081"), "{fixes:?}");
    for source in ["app/p2", "172.30.0.2"] {
        let answer = ask(&cluster, source, "app/b1");
        assert_eq!(
            (answer.state, cause(&answer, 0)),
            (Broken, "NetworksIsolated")
        );
    }
    assert_eq!(
        cause(&ask(&cluster, "app/p2", "10.128.1.9"), 0),
        "AddressReserved"
    );

    cluster.get("ClusterUserDefinedNetwork", "blue")["metadata"]["annotations"] =
        json!({"noverlay.io/no-overlay": r#"{"outboundSNAT":"Enabled","routing":"Unmanaged"}"#});
    let answer = ask(&cluster, "n1", "10.150.2.3");
    assert_eq!(cause(&answer, 0), "NoRouteAdvertisements");
    let evidence = &answer.directions[0].steps[2].evidence;
    assert_eq!(
        evidence,
        "no FRRConfiguration of n2 advertises 10.150.2.0/24"
    );
    assert_eq!(ask(&cluster, "app/p1", "app/p2").state, Healthy);
}

#[test]
fn one_working_session_to_a_reflector_or_router_suffices() {
    let peers = |n| if n < 3 { vec![3, 4] } else { vec![1, 2, 7 - n] };
    let mut reflected = Cluster::noverlay("build", "managed", 4, peers);
    for name in ["n3", "n4"] {
        let labels = &mut reflected.get("Node", name)["metadata"]["labels"];
        labels["noverlay.io/bgp-fabric"] = json!("route-reflector");
    }
    let routed = Cluster::noverlay("build", "unmanaged", 2, |_| vec![ROUTER, ROUTER + 1]);
    for (mut cluster, [first, second]) in [(reflected, [3, 4]), (routed, [ROUTER, ROUTER + 1])] {
        cluster.session(1, first, "Active", "Down");
        let answer = ask(&cluster, "n1", "n2");
        assert_eq!(answer.state, Healthy, "{answer:#?}");
        let evidence = &answer.directions[0].steps[3].evidence;
        assert!(evidence.contains(&format!("172.30.0.{first} Active")));
        cluster.session(1, second, "Active", "Down");
        let answer = ask(&cluster, "n1", "n2");
        assert_eq!((answer.state, &*states(&answer, 1)), (Degraded, "PPPFPPPP"));
    }
}

#[test]
fn a_filter_that_rejects_the_subnet_fails_the_frr_configuration() {
    let mut cluster = unmanaged("build");
    let router = &mut cluster.get("FRRConfiguration", "generated-n1")["spec"]["bgp"]["routers"][0];
    router["neighbors"][0]["toReceive"]["allowed"]["prefixes"][0]["ge"] = json!(25);
    assert_eq!(states(&ask(&cluster, "n1", "n2"), 0), "PPUPPPPP");
    cluster.route_lost(1, 2);
    let answer = ask(&cluster, "n1", "n2");
    assert_eq!(
        (cause(&answer, 0), &*states(&answer, 0)),
        ("SubnetNotAccepted", "PPFPFSPF")
    );
}

#[test]
fn only_the_raw_configuration_of_the_managed_fabric_is_interpreted() {
    let mut cluster = Cluster::managed("build");
    cluster.route_lost(1, 2);
    assert_eq!(states(&ask(&cluster, "n1", "n2"), 0), "PPPPFSPF");
    for object in ["generated-n2", "peers-n2"] {
        for (text, expected) in [("", "PPFPFSPF"), ("route-map own permit 1", "PPUPFSPF")] {
            let mut cluster = cluster.clone();
            cluster.get("FRRConfiguration", object)["spec"]["raw"]["rawConfig"] = json!(text);
            assert_eq!(states(&ask(&cluster, "n1", "n2"), 0), expected, "{object}");
        }
    }
}

#[test]
fn replies_of_external_hosts_need_an_advertisement_only_without_snat() {
    let both = |cluster: &Cluster| {
        let answer = ask(cluster, "app/p1", "203.0.113.7");
        assert_eq!(answer.state, Unknown);
        assert_eq!(
            ask(cluster, "203.0.113.7", "app/p1").directions[0],
            answer.directions[1]
        );
        [states(&answer, 0), states(&answer, 1)]
    };
    let mut cluster = Cluster::managed("build");
    assert_eq!(both(&cluster), ["PSSSUUPU", "PPSSSSSS"]);
    cluster.config = Some(no_overlay("build", "managed", "disabled"));
    assert_eq!(both(&cluster), ["PSSSUUPU", "PPFUSSSS"]);
    assert_eq!(both(&unmanaged("build")), ["PSSSUUPU", "PPPPSSSS"]);
}

#[test]
fn services_unallocated_addresses_and_pods_without_an_address_end_at_the_network() {
    let mut cluster = Cluster::managed("build");
    cluster.pod("new", "n1", &json!({}))["status"]["phase"] = json!("Pending");
    cluster.get("Pod", "p3")["status"]["phase"] = json!("Succeeded");
    cluster.objects.push(json!({
        "kind": "ClusterUserDefinedNetwork", "metadata": {"name": "gray"},
        "spec": {"namespaceSelector": {}, "network": {"topology": "Layer2", "layer2": {"role": "Primary", "subnets": ["10.153.0.0/16"]}}},
    }));
    for service in ["172.31.0.10", "svc/web"] {
        let answer = ask(&cluster, "app/p1", service);
        assert_eq!((answer.state, &*states(&answer, 0)), (Unknown, "USSSSSSS"));
    }
    for (destination, expected) in [
        ("app/new", "PodHasNoAddress"),
        ("app/p3", "PodHasNoAddress"),
        ("10.128.9.3", "AddressNotAllocated"),
        ("10.153.0.5", "AddressNotAllocated"),
    ] {
        let answer = ask(&cluster, "app/p1", destination);
        assert_eq!((answer.state, cause(&answer, 0)), (Broken, expected));
    }
}

#[test]
fn an_endpoint_that_is_missing_or_ambiguous_is_an_error() {
    let mut cluster = Cluster::managed("build");
    cluster.pod(
        "twin",
        "n2",
        &json!({"app/red": {"ip_addresses": ["10.128.2.3/24"], "role": "primary"}}),
    );
    let mut snapshot = cluster.snapshot();
    for (source, expected) in [
        (
            "shop/p1",
            "pod \"p1\" not found in namespace \"shop\"; did you mean app/p1?",
        ),
        ("node/n9", "node \"n9\" not found"),
        ("n9", "\"n9\" is neither a node nor a pod in namespace app"),
        ("10.128.1.0/24", "\"10.128.1.0/24\" is not an endpoint"),
        ("10.128.2.3", "address 10.128.2.3 is ambiguous"),
        ("192.0.2.1", "neither 192.0.2.1 nor 192.0.2.2 is"),
    ] {
        let error = super::answer(&snapshot, [source, "192.0.2.2"], "app").unwrap_err();
        assert!(error.to_string().starts_with(expected), "{error}");
    }
    snapshot.pods.clear();
    snapshot.denied.insert(Kind::Pod);
    let error = super::answer(&snapshot, ["app/p1", "n2"], "app").unwrap_err();
    assert!(error.to_string().contains("permission denied"), "{error}");
    assert_eq!(
        super::answer(&snapshot, ["10.128.1.3", "n2"], "app")
            .unwrap()
            .state,
        Healthy
    );
}

#[test]
fn in_a_large_cluster_an_older_report_proves_no_route_to_a_new_node() {
    let mut cluster = Cluster::noverlay("build", "unmanaged", 50, |_| vec![ROUTER]);
    let steps = |cluster: &Cluster| states(&ask(cluster, "app/p1", "app/p2"), 0);
    assert_eq!(steps(&cluster), "PPPPPPPP");
    cluster.get("Node", "n2")["metadata"]["creationTimestamp"] = json!("2026-01-01T11:59:50Z");
    assert_eq!(steps(&cluster), "PPPPUUPU");

    let snapshot = cluster.snapshot();
    let subnets = snapshot.nodes.iter().map(api::decode_node).map(|node| {
        (
            node.name,
            node.subnets
                .known()
                .unwrap()
                .values()
                .flatten()
                .copied()
                .collect(),
        )
    });
    let digests = model::route_digest::complete(&subnets.collect());
    cluster.get("NodeRoutes", "n1")["status"]["networks"][0]["digest"] =
        json!(digests[&model::NodeName::from("n1")]);
    assert_eq!(steps(&cluster), "PPPPPPPP");
}
