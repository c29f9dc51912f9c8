//! A validating webhook for FRRConfigurations that is down or slow. Like frr-k8s', it fails closed and does not guard deletions.

use std::collections::BTreeMap;
use std::net::TcpListener;

use kube_tests::{ApiServer, free_port, tools, until};
use serde_json::{Value, json};

use super::process::{Daemon, MANAGED, condition, settled, text};
use super::refused::{enforce, policy};

const UNREACHABLE: &str = "failed calling webhook";

/// Arguments of a dry run that creates an FRRConfiguration for node n1.
fn with_probe<T>(api: &ApiServer, run: impl FnOnce(&[&str]) -> T) -> T {
    let object = json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
        "metadata": {"name": "probe", "namespace": "frr-k8s-system"},
        "spec": {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": "n1"}}},
    });
    let file = api.path("probe.json");
    std::fs::write(&file, object.to_string()).unwrap();
    run(&["create", "--dry-run=server", "-f", file.to_str().unwrap()])
}

/// Registers a webhook on a loopback port, and waits until the API server calls it.
fn register(api: &ApiServer, port: u16) {
    let configuration = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "frr"},
        "webhooks": [{
            "name": "frr.example.org", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "failurePolicy": "Fail", "timeoutSeconds": 1,
            "clientConfig": {"url": format!("https://127.0.0.1:{port}/validate")},
            "rules": [{
                "apiGroups": ["frrk8s.metallb.io"], "apiVersions": ["*"],
                "operations": ["CREATE", "UPDATE"], "resources": ["frrconfigurations"],
            }],
        }],
    });
    api.apply(&configuration.to_string());
    until("the webhook is called", 30, || {
        match with_probe(api, |probe| api.try_kubectl(probe)) {
            Err(said) if said.contains(UNREACHABLE) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

fn unregister(api: &ApiServer) {
    api.kubectl(&["delete", "validatingwebhookconfiguration", "frr"]);
}

/// The AS number of each generated FRRConfiguration, by name.
fn numbers(api: &ApiServer) -> BTreeMap<String, Value> {
    let all = api.items("frrconfigurations").into_iter();
    let all = all.map(|o| {
        (
            text(&o, "/metadata/name"),
            o["spec"]["bgp"]["routers"][0]["asn"].clone(),
        )
    });
    all.filter(|(name, _)| name.starts_with("ovnk-generated-"))
        .collect()
}

/// Waits until the status reports this error for a node's object. The pass that failed has then also done its deletions.
fn reports(api: &ApiServer, error: &str) {
    until(&format!("the status reports {error:?}"), 30, || {
        let (_, reason, message) = condition(api, "Complete");
        let mut entries = message.split("node n").skip(1);
        let found = reason == "WriteRefused" && entries.any(|entry| entry.contains(error));
        found.then_some(()).ok_or(message)
    });
}

fn start(api: &ApiServer, settings: &str) -> Daemon {
    Daemon::start(api, "a", &api.kubeconfig("cluster-manager"), settings)
}

fn stop(daemon: Daemon) {
    daemon.signal("-TERM");
    daemon.ended();
}

#[test]
fn the_old_fabric_stays_until_the_new_one_can_be_stored() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    for n in 1..=3 {
        api.node(&format!("n{n}"), &format!("172.30.0.{n}"));
    }
    let daemon = start(&api, MANAGED);
    settled(&api, 3, 30);
    let before = numbers(&api);
    stop(daemon);

    let elsewhere = MANAGED.replace("as-number", "frr-namespace = \"absent\"\nas-number");
    let daemon = start(&api, &elsewhere);
    reports(&api, "namespaces \"absent\" not found");
    assert_eq!(numbers(&api), before, "the new namespace does not exist");
    stop(daemon);

    // Like a conflict with the old objects, this denies only objects that select a node.
    let selects_none = "has(object.spec.nodeSelector.matchExpressions) && object.spec.nodeSelector.matchExpressions.exists(e, e.operator == 'DoesNotExist')";
    let renumbered = MANAGED.replace("64777", "64778");
    register(&api, free_port());
    let daemon = start(&api, &renumbered);
    reports(&api, UNREACHABLE);
    assert_eq!(numbers(&api), before, "the webhook is down");
    api.kubectl(&["delete", "node", "n3"]);
    until("only the deleted node's objects go", 30, || {
        let left = numbers(&api);
        (left.len() == 4).then_some(()).ok_or(format!("{left:?}"))
    });
    stop(daemon);

    unregister(&api);
    let conflict = policy("conflict", "CREATE", "frrconfigurations", selects_none);
    with_probe(&api, |probe| enforce(&api, &conflict, probe));
    let _daemon = start(&api, &renumbered);
    until("the conflicting objects are deleted", 30, || {
        let left = numbers(&api);
        left.is_empty().then_some(()).ok_or(format!("{left:?}"))
    });
    api.kubectl(&["delete", "validatingadmissionpolicybinding", "conflict"]);
    settled(&api, 2, 30);
    assert!(numbers(&api).values().all(|number| *number == 64778));
}

/// The second in which each apply of a generated object began, in order.
fn applies(api: &ApiServer) -> Vec<String> {
    let mut all = api.audited();
    all.retain(|event| text(event, "/objectRef/name").starts_with("ovnk-generated-"));
    let second = |event: &Value| {
        let time = text(event, "/requestReceivedTimestamp");
        time.split_once('.').unwrap().0.to_owned()
    };
    let mut seconds: Vec<String> = all.iter().map(second).collect();
    seconds.sort();
    seconds
}

#[test]
fn writes_go_one_at_a_time_after_the_webhook_times_out() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    for n in 1..=2 {
        api.node(&format!("n{n}"), &format!("172.30.0.{n}"));
    }
    // The kernel accepts connections, and nothing responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    register(&api, silent.local_addr().unwrap().port());
    let _daemon = start(&api, MANAGED);
    // All four objects are tried together first. Each write lasts a second, so serial retries begin in different seconds.
    let retries = until("three writes were retried", 30, || {
        let retries: Vec<_> = applies(&api).into_iter().skip(4).collect();
        (retries.len() >= 3).then_some(retries).ok_or(String::new())
    });
    assert!(
        retries.is_sorted_by(|a, b| a < b),
        "concurrent writes: {retries:?}"
    );
    drop(silent);
    unregister(&api);
    settled(&api, 2, 30);
}
