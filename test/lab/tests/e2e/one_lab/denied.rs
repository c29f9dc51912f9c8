//! Each RBAC rule of a daemon is taken away in turn, and the API server then refuses something that the daemon asks for.
//! In: the installed roles. Out: rules that nobody missed, because they are idle or another rule grants the same.
//! Not here: single verbs (`used`).
#![expect(
    clippy::indexing_slicing,
    reason = "what is not in a document is null, and then compared"
)]

use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::{apply, kubectl, must, tenant};
use crate::harness::{Standing, call, wait};

const LIMIT: Duration = Duration::from_secs(60);
/// No request names it: the admission plugin OwnerReferencesPermissionEnforcement checks it, which the lab does not enable.
const FINALIZERS: &str = "clusteruserdefinednetworks/finalizers";

/// The roles and cluster roles that are bound to an account.
fn roles(account: &str) -> Vec<Value> {
    let bindings = kubectl(&[
        "get",
        "rolebindings,clusterrolebindings",
        "-A",
        "-o",
        "json",
    ]);
    let all = bindings["items"].as_array().unwrap().iter();
    all.filter(|binding| binding["subjects"][0]["name"] == account)
        .map(|binding| {
            let word = |key: &str| binding["roleRef"][key].as_str().unwrap();
            kubectl(&[
                "get",
                word("kind"),
                word("name"),
                "-n",
                namespace(binding),
                "-o",
                "json",
            ])
        })
        .collect()
}

fn namespace(object: &Value) -> &str {
    object["metadata"]["namespace"]
        .as_str()
        .unwrap_or("default")
}

fn set_rules(role: &Value, rules: &[Value]) {
    let [kind, name] =
        [&role["kind"], &role["metadata"]["name"]].map(|word| word.as_str().unwrap());
    let patch = json!({"rules": rules}).to_string();
    must(&[
        "patch",
        kind,
        name,
        "-n",
        namespace(role),
        "--type=merge",
        "-p",
        &patch,
    ]);
}

/// Whether an event of the audit log is the refusal of a request that this rule allows.
fn is_refusal(event: &Value, role: &Value, rule: &Value) -> bool {
    let of = &event["objectRef"];
    let parts = ["resource", "subresource"]
        .iter()
        .filter_map(|key| of[key].as_str());
    let has = |key: &str, word: &str| rule[key].as_array().unwrap().contains(&word.into());
    event["responseStatus"]["code"] == 403
        && has("resources", &parts.collect::<Vec<_>>().join("/"))
        && has("verbs", event["verb"].as_str().unwrap())
        && (role["kind"] == "ClusterRole" || of["namespace"] == namespace(role))
}

/// The configuration under which a daemon needs a resource.
fn configured(account: &str, resource: &str, text: &str) -> String {
    match (account, resource) {
        ("cluster-manager", "networks" | "configmaps") => {
            format!("{text}\n[openshift]\nenable = true\n")
        }
        ("cluster-manager", "secrets") => format!("{text}\n[bgp-managed]\ngenerate-password\n"),
        ("node-agent", "events") => format!("{text}\n[limits]\nmax-imported-routes = 1\n"),
        ("node-agent", "clusteruserdefinednetworks") => text.replace(
            "topology = build\nnetworks = own",
            "topology = adopt\nnetworks = observe",
        ),
        _ => text.to_owned(),
    }
}

/// Gives a daemon work that needs a resource, where its start alone does not.
fn provoke(lab: &Standing, account: &str, resource: &str) {
    match (account, resource) {
        ("cluster-manager", "pods") => {
            tenant(lab, "red", "10.150.0.0/16");
            let attachment = [
                "kubectl",
                "get",
                "network-attachment-definitions",
                "red",
                "-n",
                "red",
            ];
            assert!(wait(LIMIT, || call(&attachment).good));
            must(&["delete", "--wait=false", "clusteruserdefinednetwork", "red"]);
        }
        ("cluster-manager", "clusteruserdefinednetworks/status") => {
            tenant(lab, "blue", "10.151.0.0/16")
        }
        ("cluster-manager", "routeadvertisements/status") => tenant(lab, "green", "10.152.0.0/16"),
        ("cluster-manager", "events") => {
            apply(
                lab,
                &json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "nowhere"}}),
            );
        }
        ("frr-agent", "secrets") => {
            let asn: u32 = lab.record("/values/as_number").parse().unwrap();
            let metadata = json!({"name": "password", "namespace": "frr-k8s-system"});
            let neighbor =
                json!({"address": "203.0.113.9", "asn": 64999, "passwordSecret": metadata});
            let spec = json!({"bgp": {"routers": [{"asn": asn, "neighbors": [neighbor]}]}});
            apply(
                lab,
                &json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "kubernetes.io/basic-auth", "stringData": {"password": "secret"}}),
            );
            apply(
                lab,
                &json!({"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration", "metadata": metadata, "spec": spec}),
            );
        }
        _ => {}
    }
}

/// The rules of an account that its daemon did not miss.
fn idle_rules(lab: &Standing, account: &str, node: &str, daemon: &str) -> Vec<String> {
    let file = lab.config(node, daemon);
    let text = std::fs::read_to_string(&file).unwrap();
    let roles = roles(account);
    assert!(!roles.is_empty(), "{account} has no roles");
    let mut idle = Vec::new();
    for role in &roles {
        let rules = role["rules"].as_array().unwrap();
        for (index, rule) in rules.iter().enumerate() {
            let resource = rule["resources"][0].as_str().unwrap();
            // Only a rollback in adopt mode needs this rule. `beside::a_drained_node_*` denies it.
            let is_for_rollback = (account, resource) == ("node-agent", "frrnodestates");
            // Nothing is relayed below 150 nodes. `fleet::node_changes_are_relayed` uses these rules.
            let is_for_relay =
                rule["resourceNames"][0] == "node-changes" && account == "cluster-manager";
            if resource == FINALIZERS || is_for_rollback || is_for_relay {
                continue;
            }
            lab.daemon("end", node, daemon);
            let before = lab.requests_of(account).len();
            set_rules(role, &[&rules[..index], &rules[index + 1..]].concat());
            if let Some(reports) = resource.strip_suffix("/status")
                && account != "cluster-manager"
            {
                must(&["delete", reports, "--all", "-A", "--wait=false"]);
            }
            if (account, resource) == ("cluster-manager", "secrets") {
                must(&["delete", "frrconfigurations", "--all", "-A"]);
            }
            std::fs::write(&file, configured(account, resource, &text)).unwrap();
            lab.daemon("start", node, daemon);
            provoke(lab, account, resource);
            let is_missed = wait(LIMIT, || {
                std::thread::sleep(Duration::from_secs(1));
                let requests = lab.requests_of(account);
                requests
                    .iter()
                    .skip(before)
                    .any(|event| is_refusal(event, role, rule))
            });
            println!("denied: {account} {resource}: missed: {is_missed}");
            idle.extend((!is_missed).then(|| format!("{account}: {rule}")));
        }
        set_rules(role, rules);
    }
    idle
}

pub(super) fn each_rule_is_missed(lab: &Standing) {
    let node = lab.node(0);
    // The one that is restarted has to lead.
    lab.daemon("end", "underlay", "cm-b");
    let idle = [
        idle_rules(lab, "frr-agent", &node, "frr-agent"),
        idle_rules(lab, "node-agent", &node, "node-agent"),
        idle_rules(lab, "cluster-manager", "underlay", "cm-a"),
    ]
    .concat();
    assert!(idle.is_empty(), "rules that nobody missed: {idle:#?}");
}
