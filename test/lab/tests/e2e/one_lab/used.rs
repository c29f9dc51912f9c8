//! Each right that the manifests give a daemon is used: the API server's audit log has a request that only this right allows.
//! In: a lab in which everything happens that is done seldom. Out: rights that nobody needed. Not here: rights that are needed in other
//! forms of a cluster alone (`ELSEWHERE`, each with the test whose daemons have the same roles and use it).

#![expect(
    clippy::indexing_slicing,
    reason = "what is not in a document is null, and then compared"
)]

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::kubectl;
use crate::harness::{Standing, call, wait};

const SYSTEM: &str = "noverlay-system";
const FRR: &str = "frr-k8s-system";

/// Used in clusters of another form.
const ELSEWHERE: &[(&str, &str)] = &[
    // [openshift] enable: test/kube, documents::.
    ("cluster-manager", "list configmaps"),
    ("cluster-manager", "watch configmaps"),
    ("cluster-manager", "create configmaps"),
    ("cluster-manager", "patch configmaps"),
    ("cluster-manager", "list networks.operator.openshift.io"),
    ("cluster-manager", "watch networks.operator.openshift.io"),
    // [bgp-managed] generate-password: denied::.
    ("cluster-manager", "get secrets"),
    ("cluster-manager", "create secrets"),
    // With route reflectors: test/kube, topology::.
    ("cluster-manager", "get frrnodestates.frrk8s.metallb.io"),
    // Of what is reported again and again: test/kube, faults::events::.
    ("cluster-manager", "patch events.events.k8s.io"),
    // Of networks and nodes that want none any more: test/kube, manager::.
    (
        "cluster-manager",
        "delete frrconfigurations.frrk8s.metallb.io",
    ),
    // Of its own Node that is gone, where the manager is not first: test/frr-agent, reports::.
    ("frr-agent", "delete frrnodestates.frrk8s.metallb.io"),
    // Asked for by the admission plugin OwnerReferencesPermissionEnforcement, which the lab's API server has not.
    (
        "cluster-manager",
        "update clusteruserdefinednetworks/finalizers.k8s.ovn.org",
    ),
    (
        "cluster-manager",
        "update userdefinednetworks/finalizers.k8s.ovn.org",
    ),
    // By earlier releases, which run with these roles during an upgrade.
    (
        "node-agent",
        "get network-attachment-definitions.k8s.cni.cncf.io",
    ),
    // Beside OVN-Kubernetes: beside::.
    ("node-agent", "list clusteruserdefinednetworks.k8s.ovn.org"),
    ("node-agent", "watch clusteruserdefinednetworks.k8s.ovn.org"),
    ("node-agent", "get frrnodestates.frrk8s.metallb.io"),
];

/// `verb resource[/subresource][.group]`
fn right(verb: &str, resource: &str, group: &str) -> String {
    let dot = if group.is_empty() { "" } else { "." };
    format!("{verb} {resource}{dot}{group}")
}

/// What the objects give an account.
fn granted(account: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for kind in ["role", "clusterrole"] {
        let bindings = kubectl(&["get", &format!("{kind}bindings"), "-A", "-o", "json"]);
        for binding in bindings["items"].as_array().unwrap() {
            let subjects = binding["subjects"].as_array().into_iter().flatten();
            let mut subjects =
                subjects.filter(|s| s["name"] == account && s["namespace"] == SYSTEM);
            if subjects.next().is_none() {
                continue;
            }
            let name = binding["roleRef"]["name"].as_str().unwrap();
            let namespace = binding["metadata"]["namespace"]
                .as_str()
                .unwrap_or("default");
            let role = kubectl(&["get", kind, name, "-n", namespace, "-o", "json"]);
            let words = |list: &Value| -> Vec<String> {
                let list = list.as_array().into_iter().flatten();
                list.map(|word| word.as_str().unwrap().to_owned()).collect()
            };
            for rule in role["rules"].as_array().unwrap() {
                for group in words(&rule["apiGroups"]) {
                    for resource in words(&rule["resources"]) {
                        let verbs = words(&rule["verbs"]);
                        found.extend(verbs.iter().map(|verb| right(verb, &resource, &group)));
                    }
                }
            }
        }
    }
    found
}

/// What an account has asked for, by the audit log.
fn used(lab: &Standing, account: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for event in lab.requests_of(account) {
        let of = &event["objectRef"];
        let word = |key: &str| of[key].as_str().unwrap_or_default();
        let resource = match word("subresource") {
            "" => word("resource").to_owned(),
            sub => format!("{}/{sub}", word("resource")),
        };
        let verb = event["verb"].as_str().unwrap();
        found.insert(right(verb, &resource, word("apiGroup")));
        let status = event["responseStatus"]["code"].as_u64();
        // An apply that makes an object needs both.
        if verb == "patch" && status == Some(201) {
            found.insert(right("create", &resource, word("apiGroup")));
        }
        // A kind that is not installed is watched once it is.
        if verb == "list" && status == Some(404) {
            found.insert(right("watch", &resource, word("apiGroup")));
        }
    }
    found
}

fn apply(lab: &Standing, objects: &[Value]) {
    for object in objects {
        crate::cluster::apply(lab, object);
    }
}

fn delete(words: &[&str]) {
    let said = call(&[&["kubectl", "delete", "--wait=false"], words].concat());
    assert!(said.good, "{}", said.text);
}

/// A network of users that comes and goes, pods of its namespace, a Node that is gone and has left reports, a session with a password.
fn what_happens_seldom(lab: &Standing) {
    let node = lab.node(0);
    let selector = json!({"matchLabels": {"kubernetes.io/hostname": node}});
    apply(
        lab,
        &[
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "tenant", "labels": {"tenant": "red", "k8s.ovn.org/primary-user-defined-network": ""}}}),
            json!({"apiVersion": "k8s.ovn.org/v1", "kind": "ClusterUserDefinedNetwork", "metadata": {"name": "red"}, "spec": {
            "namespaceSelector": {"matchLabels": {"tenant": "red"}},
            "network": {"topology": "Layer3", "layer3": {"role": "Primary", "subnets": [{"cidr": "10.150.0.0/16", "hostSubnet": 24}]},
                "transport": "NoOverlay", "noOverlay": {"outboundSNAT": "Enabled", "routing": "Managed"}}}}),
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"k8s.ovn.org/primary-user-defined-network": ""}}}),
            json!({"apiVersion": "k8s.ovn.org/v1", "kind": "UserDefinedNetwork", "metadata": {"name": "net", "namespace": "shop"}, "spec": {
            "topology": "Layer3", "layer3": {"role": "Primary", "subnets": [{"cidr": "10.170.0.0/16"}]}}}),
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password", "namespace": FRR}, "type": "kubernetes.io/basic-auth", "stringData": {"password": "secret"}}),
            json!({"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration", "metadata": {"name": "outside", "namespace": FRR}, "spec": {"nodeSelector": selector,
            "bgp": {"routers": [{"asn": lab.record("/values/as_number").parse::<u32>().unwrap(), "neighbors": [
                {"address": "203.0.113.9", "asn": 64999, "passwordSecret": {"name": "password", "namespace": FRR}}]}]}}}),
            json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "gone"}}),
            json!({"apiVersion": "noverlay.io/v1alpha1", "kind": "NodeRoutes", "metadata": {"name": "gone", "labels": {"app.kubernetes.io/managed-by": "noverlay"}}, "spec": {}}),
            json!({"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRNodeState", "metadata": {"name": "gone", "labels": {"app.kubernetes.io/managed-by": "noverlay"}}}),
            json!({"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "BGPSessionState", "metadata": {"name": "gone", "namespace": FRR,
            "labels": {"app.kubernetes.io/managed-by": "noverlay", "frrk8s.metallb.io/node": "gone"}}}),
        ],
    );
    let address = r#"{"status": {"addresses": [{"type": "InternalIP", "address": "172.30.0.250"}], "conditions": [{"type": "Ready", "status": "True"}]}}"#;
    let patch = [
        "kubectl",
        "patch",
        "node",
        "gone",
        "--subresource=status",
        "--type=merge",
        "-p",
        address,
    ];
    let said = call(&patch);
    assert!(said.good, "{}", said.text);
    and_goes_again();
}

fn and_goes_again() {
    let attached = || {
        call(&[
            "kubectl",
            "get",
            "network-attachment-definitions",
            "-n",
            "tenant",
            "-o",
            "name",
        ])
        .text
        .contains("red")
    };
    assert!(
        wait(Duration::from_secs(30), attached),
        "red is not attached"
    );
    let states = || {
        call(&[
            "kubectl",
            "get",
            "bgpsessionstates",
            "-n",
            FRR,
            "-o",
            "json",
        ])
        .text
        .contains("203.0.113.9")
    };
    assert!(
        wait(Duration::from_secs(60), states),
        "the session is not reported"
    );
    delete(&["node", "gone"]);
    delete(&["frrconfiguration", "outside", "-n", FRR]);
    delete(&["clusteruserdefinednetwork", "red"]);
    delete(&["userdefinednetwork", "net", "-n", "shop"]);
    assert!(
        wait(Duration::from_secs(60), || !attached()),
        "red is attached still"
    );
    assert!(
        wait(Duration::from_secs(60), || !states()),
        "the session is reported still"
    );
}

/// What the node-agent has told already, it tells again.
fn told_twice(lab: &Standing) {
    let node = lab.node(0);
    let file = lab.config(&node, "node-agent");
    let before = std::fs::read_to_string(&file).unwrap();
    let limited = |is: bool| {
        let routes = call(&["kubectl", "get", "noderoutes", &node, "-o", "json"]).text;
        routes.contains("\"OverLimit\"") == is
    };
    let low = "[limits]\nmax-imported-routes = 1\n";
    // It is over when it has been well for a minute.
    for (more, is) in [(low, true), ("", false), (low, true)] {
        std::fs::write(&file, format!("{before}\n{more}")).unwrap();
        assert!(wait(Duration::from_secs(120), || limited(is)), "{more}");
    }
}

pub(super) fn each_right_is_used(lab: &Standing) {
    what_happens_seldom(lab);
    told_twice(lab);
    let unused = |account: &str| {
        let granted = granted(account);
        let mut unused = granted.clone();
        assert!(!unused.is_empty(), "{account} has no rights");
        for right in used(lab, account) {
            unused.remove(&right);
        }
        for (of, right) in ELSEWHERE {
            if *of == account {
                // Whether it is used here, too, hangs on the machine's load.
                assert!(granted.contains(*right), "{account} has no right {right}");
                unused.remove(*right);
            }
        }
        unused
    };
    let all = ["cluster-manager", "node-agent", "frr-agent"];
    let left = || -> Vec<(&str, BTreeSet<String>)> {
        let each = all.map(|account| (account, unused(account)));
        each.into_iter()
            .filter(|(_, unused)| !unused.is_empty())
            .collect()
    };
    let none = wait(Duration::from_secs(90), || left().is_empty());
    assert!(none, "rights that nobody uses: {:#?}", left());
}
