//! Compares `noverlay` with a real kubectl and API server: the values in a YAML file, and the verdicts on objects.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod folder;
mod ran;

use folder::{BUILD, FABRIC, Folder, assert_has, node, peer};
use kube_tests::{ApiServer, tools, until};
use serde_json::Value;

const VALUES: &str = "\
apiVersion: operator.openshift.io/v1
kind: Network
metadata: {name: cluster}
spec:
  numbers: [0440, 0o17, 0x1F, 0b11, -010, 1_000, +5, 089, 1.0, 1e3, 1.5, .5, 0, 1:30, 0x, 1.2.3, -inf]
  words: [yes, No, on, OFF, y, N, yEs, 'no', !!str 1, 2024-01-01, !!binary aGk=, '0440', '1_000', 'y', '0b1']
  keys: {1: a, on: b, 010: c, 'y': d}
  a: &a {p: 1, q: 1}
  b: &b {q: 2, r: 2}
  c: {<<: [*a, *b], p: 3}
  d: {p: 4, <<: *a}
  twice: {k: 1, k: 2}
";

fn objects() -> Vec<String> {
    let neighbors = [
        "",
        ", port: 70000",
        ", port: '179'",
        ", port: 0179",
        ", port: null",
        ", prot: 1",
        ", connectTime: 10s",
        ", connectTime: 1500ms",
        ", connectTime: 0s",
        ", connectTime: soon",
        ", dynamicASN: Internal",
        ", ebgpMultiHop: yes",
        ", password: 1234",
        ", toReceive: {allowed: {prefixes: [{prefix: 10.0.0.0}]}}",
        ", toReceive: {allowed: {prefixes: [{prefix: 10.0.0.1/8}]}}",
        ", toAdvertise: {nextHop: {ipv4: '::1'}}",
    ];
    let long = format!("name: a, labels: {{a: {}}}", "b".repeat(64));
    let metadata = [
        "name: Tor",
        "name: a.b-c",
        "name: a..b",
        "name: a, labels: {a: 1}",
        "name: a, labels: {a: }",
        "name: a, labels: {a: b c}",
        "name: a, labels: {A.b/c: d}",
        "name: a, annotations: {A.b/c: d}",
        "name: a, annotations: {a/b/c: d}",
        "name: a, lables: {}",
        &long,
    ];
    let mut all: Vec<String> = neighbors.map(peer).into();
    for fields in metadata {
        all.push(peer("").replace("name: tor", fields));
        all.push(format!(
            "apiVersion: v1\nkind: Namespace\nmetadata: {{{fields}}}\n"
        ));
    }
    all.push(node(1).to_string());
    all
}

#[test]
fn files_are_read_and_judged_as_by_kubectl_and_the_api_server() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    api.install("operator.openshift.io_networks.yaml");
    until("the kind is served", 20, || {
        api.try_kubectl(&["get", "networks.operator.openshift.io"])
    });
    let create = |text: &str| {
        api.try_kubectl_with(
            &["create", "--dry-run=server", "-o", "json", "-f", "-"],
            text,
        )
    };
    let spec = |text: &str| {
        serde_json::from_str::<Value>(&create(text).unwrap())
            .unwrap()
            .get("spec")
            .cloned()
    };
    let converted = ran::noverlay(&["convert", "-f", "-"], VALUES);
    assert_has(&converted.err, &["duplicate key spec.twice.k"]);
    assert_eq!(spec(&converted.out), spec(VALUES));

    let folder = Folder::new();
    let mut different = Vec::new();
    for (object, config) in objects().iter().zip([BUILD, FABRIC].into_iter().cycle()) {
        let ran = folder.plan(config, "", object);
        let is_rejected = ran.status == Some(2) || ran.out.contains("would be rejected");
        let answer = create(object);
        if is_rejected != answer.is_err() {
            different.push(format!("{object}{}{}{answer:?}", ran.out, ran.err));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n\n"));
}
