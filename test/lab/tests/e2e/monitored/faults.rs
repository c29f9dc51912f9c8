//! Faults of a lab, each with the alerts that it must raise and those that may follow from it.
//! In: a watched lab. Out: the lab as it was. Not here: how alerts are judged.

use std::time::Duration;

use serde_json::{Value, json};

use super::{LIMIT, UNREACHABLE, Watch};
use crate::cluster::{apply, must};
use crate::harness::{Standing, call, wait};
use crate::test_node::TestNode;

pub(super) fn of_the_node(watch: &mut Watch<'_>, node: &str) {
    let lab = watch.lab;
    let peer = lab.node(1);
    watch.fault(
        "the frr-agent is gone",
        &["NoverlayDaemonDown"],
        &[],
        || lab.daemon("stop", node, "frr-agent"),
        || lab.daemon("start", node, "frr-agent"),
    );
    watch.fault(
        "the Northbound database stands still",
        &["NoverlayDatabaseDown", "NoverlayNotReady"],
        &["NoverlayImportFailing"],
        || lab.daemon("freeze", node, "ovsdb-ovnnb"),
        || lab.daemon("thaw", node, "ovsdb-ovnnb"),
    );
    watch.fault(
        "a peer's bgpd stands still",
        // Its routes stay: it forwards.
        &["NoverlayBgpSessionsDown"],
        &[],
        || lab.daemon("freeze", &peer, "bgpd"),
        || lab.daemon("thaw", &peer, "bgpd"),
    );
    watch.fault(
        "the node's own bgpd is gone",
        &["NoverlayBgpSessionsDown"],
        &[
            // zebra 8.4 removes the routes from the kernel, while 10.3 keeps them.
            "NoverlayRoutesRetained",
            "NoverlayNotReady",
            "NoverlayFrrOutOfSync",
            "NoverlayNodesUnreachable",
            "NoverlayRoutesMissing",
        ],
        || lab.daemon("end", node, "bgpd"),
        || lab.daemon("start", node, "bgpd"),
    );
}

pub(super) fn of_retention(watch: &mut Watch<'_>, node: &str) {
    let lab = watch.lab;
    watch.fault(
        "the kernel loses its routes while FRR is down",
        &["NoverlayRoutesRetained"],
        &[
            "NoverlayBgpSessionsDown",
            "NoverlayNotReady",
            "NoverlayFrrOutOfSync",
            "NoverlayNodesUnreachable",
            "NoverlayRoutesMissing",
        ],
        || {
            lab.daemon("end", node, "bgpd");
            lab.daemon("end", node, "zebra");
            // `ip route flush` fails on routes that refer to a nexthop object.
            let routes = lab.exec(node, &["ip", "-oneline", "route", "show", "proto", "bgp"]);
            for prefix in routes.lines().filter_map(|line| line.split(' ').next()) {
                lab.exec(node, &["ip", "route", "del", prefix, "proto", "bgp"]);
            }
        },
        || {
            lab.daemon("start", node, "zebra");
            lab.daemon("start", node, "bgpd");
        },
    );
}

/// Faults that the routes in the kernel do not show.
pub(super) fn of_the_datapath(watch: &mut Watch<'_>, node: &str) {
    let lab = watch.lab;
    let filter = |rule: &str| {
        let port = format!("up{}", lab.record("/nodes/0/index"));
        let script = format!(
            "add table netdev fault; add chain netdev fault port {{ type filter hook ingress device \"{port}\" priority 0; }}; add rule netdev fault port {rule} drop"
        );
        lab.exec("underlay", &["nft", &script]);
    };
    let repair = || drop(lab.exec("underlay", &["nft", "delete table netdev fault"]));
    watch.fault(
        "the underlay drops pod addresses",
        &["NoverlayNodesUnreachable", "NoverlayPathsFailing"],
        &[],
        || filter("ip saddr 10.128.0.0/16"),
        repair,
    );
    watch.fault(
        "the underlay drops BFD",
        &["NoverlayBfdDown"],
        &[],
        || filter("udp dport 3784"),
        repair,
    );
    let file = lab.config(node, "node-agent");
    let before = std::fs::read_to_string(&file).unwrap();
    watch.fault(
        "ovn-controller hangs while a route is removed",
        &[
            "NoverlayOvnStalled",
            "NoverlayRoutesMissing",
            "NoverlayRoutesOverLimit",
        ],
        // Open vSwitch passes some packets, such as ARP replies, to ovn-controller.
        &["NoverlayNodesUnreachable", "NoverlayPathsFailing"],
        || {
            lab.daemon("freeze", node, "ovn-controller");
            std::fs::write(
                &file,
                format!("{before}\n[limits]\nmax-imported-routes = 1\n"),
            )
            .unwrap();
        },
        || {
            std::fs::write(&file, &before).unwrap();
            lab.daemon("thaw", node, "ovn-controller");
        },
    );
}

pub(super) fn of_files_and_objects(watch: &mut Watch<'_>, node: &str) {
    let lab = watch.lab;
    let file = lab.config(node, "node-agent");
    let before = std::fs::read_to_string(&file).unwrap();
    let written = |more: &str| std::fs::write(&file, format!("{before}\n{more}\n")).unwrap();
    watch.fault(
        "a value that is wrong",
        &["NoverlayConfigurationRefused"],
        &[],
        || written("[limits]\nstale-time = soon"),
        || written(""),
    );
    watch.fault(
        "a limit that is too low",
        &["NoverlayRoutesMissing", "NoverlayRoutesOverLimit"],
        &["NoverlayNodesUnreachable"],
        || written("[limits]\nmax-imported-routes = 1"),
        || written(""),
    );
    let conflict = json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
        "metadata": {"name": "another-number", "namespace": "frr-k8s-system"},
        "spec": {
            "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node}},
            "bgp": {"routers": [{"asn": 65001}]},
        },
    });
    watch.fault(
        "an object that does not merge",
        &["NoverlayFrrMergeConflicts", "NoverlayFrrOutOfSync"],
        &["NoverlayNotReady", "NoverlayProblems"],
        || apply(lab, &conflict),
        || deleted(&["frrconfiguration", "another-number", "-n", "frr-k8s-system"]),
    );
}

pub(super) fn of_other_writers(watch: &mut Watch<'_>) {
    let lab = watch.lab;
    let node = TestNode::of(lab, 0);
    let (router, hop) = (node.router(), lab.host(100));
    let add = format!(
        "--id=@r create Logical_Router_Static_Route ip_prefix=198.51.100.0/24 nexthop={hop} \
         external_ids:\"k8s.ovn.org/owner-controller\"=RouteImport -- add Logical_Router {router} static_routes @r"
    );
    watch.fault(
        "a route that another importer wrote",
        &["NoverlayForeignRoutes"],
        &[],
        || drop(node.nbctl(&add.split(' ').collect::<Vec<_>>())),
        || drop(node.nbctl(&["lr-route-del", &router, "198.51.100.0/24"])),
    );
    let peer = lab.node(1);
    watch.fault(
        "a peer's MTU annotation is out of range",
        &["NoverlayAnnotationsIgnored"],
        &[],
        || {
            // Its agent would correct it at once.
            lab.daemon("end", &peer, "node-agent");
            must(&[
                "annotate",
                "--overwrite",
                "node",
                &peer,
                "noverlay.io/host-mtu=9",
            ]);
        },
        || lab.daemon("start", &peer, "node-agent"),
    );
}

pub(super) fn of_the_control_plane(watch: &mut Watch<'_>) {
    let lab = watch.lab;
    watch.fault(
        "no API server",
        &["NoverlayNoLeader", UNREACHABLE],
        // A manager that loses its Lease ends its work; a write that was under way stays unanswered.
        &[
            "NoverlayDaemonDown",
            "NoverlayNotReady",
            "NoverlayObjectsRefused",
        ],
        || lab.daemon("stop", "underlay", "kube-apiserver"),
        || lab.daemon("start", "underlay", "kube-apiserver"),
    );
    watch.fault(
        "no cluster-manager",
        &["NoverlayDaemonDown", "NoverlayNoLeader"],
        &[],
        || managers(lab, "end"),
        || managers(lab, "start"),
    );
    watch.fault(
        "a Node without an address",
        &["NoverlayNodesExcluded", "NoverlayProblems"],
        // It has a subnet, to which no route leads.
        &["NoverlayNodesUnreachable", "NoverlayRoutesMissing"],
        || apply(lab, &node_object(&json!([]))),
        || deleted(&["node", "nowhere"]),
    );
}

pub(super) fn of_a_definition(watch: &mut Watch<'_>) {
    let lab = watch.lab;
    let definition =
        std::fs::canonicalize("../../manifests/crds/k8s.ovn.org_egressips.yaml").unwrap();
    watch.fault(
        "a kind that is not there",
        &["NoverlayKindMissing"],
        &[],
        || {
            // A watch of it would go on for minutes.
            managers(lab, "end");
            deleted(&["crd", "egressips.k8s.ovn.org"]);
            managers(lab, "start");
        },
        || {
            must(&[
                "apply",
                "--server-side",
                "-f",
                &definition.to_string_lossy(),
            ])
        },
    );
}

pub(super) fn of_admission(watch: &mut Watch<'_>) {
    let lab = watch.lab;
    let object = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "no"}, "spec": spec});
    let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["frrconfigurations", "configmaps"]});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]});
    let binding = json!({"policyName": "no", "validationActions": ["Deny"]});
    watch.fault(
        "admission denies a new node's FRRConfigurations",
        &["NoverlayObjectsRefused"],
        // The node is an object only.
        &[
            "NoverlayNodesUnreachable",
            "NoverlayRoutesMissing",
            "NoverlayProblems",
            "NoverlayBgpSessionsDown",
        ],
        || {
            apply(lab, &object("ValidatingAdmissionPolicy", policy));
            apply(lab, &object("ValidatingAdmissionPolicyBinding", binding));
            let probe = [
                "kubectl",
                "create",
                "configmap",
                "probe",
                "--dry-run=server",
            ];
            assert!(wait(LIMIT, || call(&probe).text.contains("denied")));
            apply(
                lab,
                &node_object(&json!([{"type": "InternalIP", "address": lab.host(250)}])),
            );
        },
        || deleted(&["node/nowhere", "validatingadmissionpolicybinding/no"]),
    );
}

pub(super) fn of_a_small_network(watch: &mut Watch<'_>) {
    let lab = watch.lab;
    watch.fault(
        "a network with two subnets for three nodes",
        &["NoverlayNodeSubnetsShort"],
        // One node gets none, and the kernel may have no VRFs.
        &[
            "NoverlayProblems",
            "NoverlayNetworkNotBuilt",
            "NoverlayPlanProblems",
            "NoverlayNodesUnreachable",
            "NoverlayRoutesMissing",
        ],
        || crate::cluster::tenant(lab, "small", "10.150.0.0/23"),
        || deleted(&["clusteruserdefinednetwork", "small"]),
    );
}

pub(super) fn of_the_mtu(watch: &mut Watch<'_>, node: &str) {
    let lab = watch.lab;
    let file = lab.config(node, "node-agent");
    let before = std::fs::read_to_string(&file).unwrap();
    let restart = |lines: &str| {
        lab.daemon("end", node, "node-agent");
        std::fs::write(&file, before.replace("mtu = 1500", lines)).unwrap();
        lab.daemon("start", node, "node-agent");
    };
    watch.fault(
        "an MTU that the bridge does not carry",
        &["NoverlayNetworkNotBuilt", "NoverlayPlanProblems"],
        &[],
        || restart("mtu = 1501"),
        || restart("mtu = 1500\nmtu-probe-interval = 10"),
    );
    let port = format!("up{}", lab.record("/nodes/1/index"));
    let carries = |mtu: &str| drop(lab.exec("underlay", &["ip", "link", "set", &port, "mtu", mtu]));
    watch.fault(
        "a switch port with a smaller MTU",
        &[
            "NoverlayNodesUnreachable",
            "NoverlayPathMtuNarrow",
            "NoverlayPathsFailing",
        ],
        &[],
        || carries("1400"),
        || carries("1500"),
    );
}

pub(super) fn that_repeat(watch: &mut Watch<'_>) {
    let lab = watch.lab;
    let node = TestNode::of(lab, 0);
    let object = crate::cluster::kubectl(&["get", "node", &node.node, "-o", "json"]);
    let key = "k8s.ovn.org/node-id";
    let id = object["metadata"]["annotations"][key].as_str().unwrap();
    let annotate = |id: &str| {
        must(&[
            "annotate",
            "--overwrite",
            "node",
            &node.node,
            &format!("{key}={id}"),
        ])
    };
    watch.fault(
        "the node's id cannot be read, and no manager corrects it",
        &["NoverlayImportInputsStale", "NoverlayImportFailing"],
        &[
            "NoverlayDaemonDown",
            "NoverlayNoLeader",
            "NoverlayNotReady",
            "NoverlayNetworkNotBuilt",
            "NoverlayPlanProblems",
        ],
        || {
            managers(lab, "end");
            annotate("none");
        },
        || {
            annotate(id);
            managers(lab, "start");
        },
    );
    watch.fault(
        "FRR is edited by hand again and again",
        &["NoverlayFrrChangedByOthers"],
        &[],
        || (1..=5).for_each(|n| edit_frr(lab, n)),
        || (),
    );
}

/// Edits the first node's FRR, and waits until its agent has put it back.
fn edit_frr(lab: &Standing, n: u8) {
    let node = TestNode::of(lab, 0);
    let log = lab.dir(&node.node).join("frr-agent.log");
    let loads = || {
        std::fs::read_to_string(&log)
            .unwrap()
            .matches(r#""seconds":"#)
            .count()
    };
    let before = loads();
    let line = format!("ip prefix-list by-hand seq 5 permit 198.51.100.{n}/32");
    // In FRR 10.3, an edit fails if one of the agent's queries leaves mgmtd meanwhile.
    lab.daemon("freeze", &node.node, "frr-agent");
    node.vtysh(&["configure terminal", &line]);
    lab.daemon("thaw", &node.node, "frr-agent");
    assert!(wait(LIMIT, || loads() > before), "FRR keeps {line}");
    // What FRR runs at the end of a reload counts as loaded: the next edit must come later.
    std::thread::sleep(Duration::from_secs(3));
    assert!(!node.vtysh(&["show running-config"]).contains("by-hand"));
}

fn node_object(addresses: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": "nowhere", "labels": {"kubernetes.io/hostname": "nowhere"}},
        "status": {"addresses": addresses},
    })
}

fn managers(lab: &Standing, action: &str) {
    for manager in ["cm-a", "cm-b"] {
        lab.daemon(action, "underlay", manager);
    }
}

fn deleted(what: &[&str]) {
    must(&[&["delete"], what].concat());
}
