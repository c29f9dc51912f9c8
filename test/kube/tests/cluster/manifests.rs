//! What is shipped is taken by a real API server as it stands, and what monitors it is right: rules, their tests, the dashboard.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test stops at the first surprise"
)]

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use kube_tests::{ApiServer, tools, top, until};
use serde_json::{Value, json};

/// Each overlay, and how many objects it has of these kinds.
const OVERLAYS: [(&str, &[(&str, usize)]); 10] = [
    (
        "base",
        &[
            ("Deployment", 1),
            ("DaemonSet", 1),
            ("PodDisruptionBudget", 1),
        ],
    ),
    (
        "overlays/standalone",
        &[
            ("Deployment", 1),
            ("DaemonSet", 2),
            ("ValidatingAdmissionPolicy", 1),
            ("ValidatingAdmissionPolicyBinding", 1),
            ("PodDisruptionBudget", 1),
        ],
    ),
    (
        "overlays/cni",
        &[
            ("Deployment", 1),
            ("DaemonSet", 5),
            ("ValidatingAdmissionPolicy", 7),
            ("ValidatingAdmissionPolicyBinding", 7),
        ],
    ),
    (
        "overlays/cni-routed",
        &[("Deployment", 1), ("DaemonSet", 5)],
    ),
    (
        "overlays/openshift",
        &[
            ("Deployment", 1),
            ("DaemonSet", 1),
            ("PodDisruptionBudget", 1),
        ],
    ),
    (
        "overlays/with-ovn-kubernetes",
        &[
            ("Deployment", 1),
            ("DaemonSet", 1),
            ("PodDisruptionBudget", 1),
        ],
    ),
    (
        "overlays/kind",
        &[
            ("Deployment", 1),
            ("DaemonSet", 1),
            ("PodDisruptionBudget", 0),
        ],
    ),
    (
        "overlays/monitoring",
        &[("PodMonitor", 3), ("PrometheusRule", 1), ("ConfigMap", 1)],
    ),
    (
        "overlays/monitoring-secure",
        &[("PodMonitor", 3), ("Secret", 1), ("ClusterRole", 2)],
    ),
    (
        "components/admission",
        &[
            ("ValidatingAdmissionPolicy", 6),
            ("ValidatingAdmissionPolicyBinding", 6),
        ],
    ),
];

#[test]
fn every_overlay_is_taken_as_it_stands() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let kinds = top().join("test/kube/tests/data/kinds/monitoring.yaml");
    api.kubectl(&["apply", "--server-side", "-f", kinds.to_str().unwrap()]);
    api.kubectl(&["create", "namespace", "openshift-dns"]);
    for (overlay, expected) in OVERLAYS {
        let folder = top().join("manifests").join(overlay);
        let folder = folder.to_str().unwrap();
        let text = api.output(&["kustomize", folder]);
        for (kind, count) in expected {
            let line = format!("kind: {kind}");
            let found = text.lines().filter(|l| **l == line).count();
            assert_eq!(found, *count, "{kind} of {overlay}");
        }
        let apply = [
            "apply",
            "--server-side",
            "--force-conflicts",
            "--validate=strict",
            "-k",
            folder,
        ];
        // A kind that has just been defined takes a moment to be served.
        until("it is taken", 10, || api.try_kubectl(&apply));
    }
    for (account, asked) in [
        ("monitoring:prometheus-k8s", "list pods -n noverlay-system"),
        (
            "ovn-kubernetes:ovnkube-cluster-manager",
            "raw frrconfigurations.frrk8s.metallb.io -n frr-k8s-system",
        ),
    ] {
        let words = format!("auth can-i {asked} --as=system:serviceaccount:{account}");
        until(&words, 10, || {
            api.try_kubectl(&words.split(' ').collect::<Vec<_>>())
        });
    }
    let budget = api.output(&[
        "get",
        "poddisruptionbudgets",
        "-n",
        "noverlay-system",
        "-o",
        "jsonpath={.items[*].spec}",
    ]);
    assert!(
        budget.contains("\"unhealthyPodEvictionPolicy\":\"AlwaysAllow\""),
        "{budget}"
    );
    // A field that nobody has is refused: the above says something.
    let wrong = "{apiVersion: monitoring.coreos.com/v1, kind: PodMonitor, metadata: {name: x, namespace: noverlay-system}, spec: {selektor: {}}}";
    let said = api.try_kubectl_with(
        &["apply", "--server-side", "--validate=strict", "-f", "-"],
        wrong,
    );
    assert!(said.unwrap_err().contains("selektor"));
}

/// The quick start applies on the client side, and the guides on the server side. The API server completes atomic fields with
/// defaults, and a manifest that omits one of them then conflicts with the stored object.
#[test]
fn a_server_side_apply_has_no_conflict_after_a_client_side_apply() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    let kinds = top().join("test/kube/tests/data/kinds/monitoring.yaml");
    api.kubectl(&["apply", "--server-side", "-f", kinds.to_str().unwrap()]);
    for overlay in [
        "overlays/cni-routed",
        "components/admission",
        "overlays/monitoring-secure",
    ] {
        let folder = top().join("manifests").join(overlay);
        let folder = folder.to_str().unwrap();
        // A kind that has just been defined takes a moment to be served.
        until("it is applied", 10, || {
            api.try_kubectl(&["apply", "-k", folder])
        });
        api.kubectl(&["apply", "--server-side", "-k", folder]);
    }
}

/// The objects of an overlay.
fn rendered(tools: &Path, overlay: &str) -> Vec<Value> {
    let folder = top().join("manifests/overlays").join(overlay);
    let said = Command::new(tools.join("kubectl"))
        .arg("kustomize")
        .arg(folder)
        .output()
        .unwrap();
    assert!(said.status.success(), "{said:?}");
    String::from_utf8_lossy(&said.stdout)
        .split("\n---\n")
        .map(yaml)
        .collect()
}

fn workload<'a>(objects: &'a [Value], name: &str) -> &'a Value {
    let is_it =
        |object: &&Value| object["apiVersion"] == "apps/v1" && object["metadata"]["name"] == name;
    &objects.iter().find(is_it).unwrap()["spec"]
}

#[test]
fn probes_and_the_page_name_the_ports_that_the_daemons_listen_on() {
    let Some(tools) = tools() else { return };
    let objects = rendered(&tools, "standalone");
    let page = std::fs::read_to_string(top().join("docs/reference/security.md")).unwrap();
    for daemon in settings::Daemon::ALL {
        let name = daemon.metrics_key().trim_end_matches("-bind-address");
        let port = daemon.metrics_default().port();
        let container = &workload(&objects, name)["template"]["spec"]["containers"][0];
        assert_eq!(
            container["ports"],
            json!([{"name": "metrics", "containerPort": port}])
        );
        for (probe, path) in [("livenessProbe", "/healthz"), ("readinessProbe", "/readyz")] {
            assert_eq!(
                container[probe]["httpGet"],
                json!({"path": path, "port": "metrics"})
            );
        }
        assert!(page.contains(&format!("| {name} | TCP {port} |")), "{name}");
    }
}

/// A node has the host port for one pod, so an old one has to go first.
#[test]
fn a_rollout_needs_no_spare_node() {
    let Some(tools) = tools() else { return };
    for (overlay, nodes) in [("kind", 1), ("standalone", 2)] {
        let objects = rendered(&tools, overlay);
        let spec = workload(&objects, "cluster-manager");
        assert_eq!(spec["replicas"], nodes);
        assert_eq!(
            spec["strategy"]["rollingUpdate"],
            json!({"maxSurge": 0, "maxUnavailable": 1})
        );
    }
}

/// A file of the overlay for monitoring.
fn monitoring(file: &str) -> String {
    std::fs::read_to_string(top().join("manifests/overlays/monitoring").join(file)).unwrap()
}

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap()
}

fn promtool(folder: &Path, words: &[&str]) {
    let said = Command::new("promtool")
        .args(words)
        .current_dir(folder)
        .output();
    let said = said.unwrap();
    let text =
        String::from_utf8_lossy(&said.stdout).into_owned() + &String::from_utf8_lossy(&said.stderr);
    assert!(said.status.success(), "promtool {words:?}:\n{text}");
    println!("promtool {words:?}: {}", text.trim());
}

fn texts<'a>(list: &'a Value, key: &str) -> Vec<&'a str> {
    let list = list.as_array().unwrap();
    list.iter().filter_map(|item| item[key].as_str()).collect()
}

/// Names of metrics in expressions.
fn metrics(expressions: &[&str]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for expression in expressions {
        let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
        for word in expression.split(|c| !is_name(c)) {
            if word.starts_with("noverlay_") {
                found.insert(word.trim_end_matches("_bucket").to_owned());
            }
        }
    }
    found
}

/// Names of metrics that docs/reference/metrics.md has a row for.
fn documented() -> BTreeSet<String> {
    let text = std::fs::read_to_string(top().join("docs/reference/metrics.md")).unwrap();
    let rows = text
        .lines()
        .filter_map(|line| line.strip_prefix("| `noverlay_"));
    let names = rows.map(|row| format!("noverlay_{}", row.split('`').next().unwrap()));
    names.collect()
}

#[test]
fn rules_raise_what_they_are_for_and_name_metrics_that_exist() {
    if Command::new("promtool").arg("--version").output().is_err() {
        assert!(
            std::env::var("REQUIRE_TOOLS").as_deref() != Ok("1"),
            "promtool is not there: run hack/tools"
        );
        println!("skipped: promtool is not there: run hack/tools");
        return;
    }
    let rules = yaml(&monitoring("rules.yaml"));
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("rules.yml"), rules["spec"].to_string()).unwrap();
    std::fs::write(
        folder.path().join("rules.test.yaml"),
        monitoring("rules.test.yaml"),
    )
    .unwrap();
    promtool(folder.path(), &["check", "rules", "rules.yml"]);
    promtool(folder.path(), &["test", "rules", "rules.test.yaml"]);

    let groups = rules["spec"]["groups"].as_array().unwrap();
    let all: Vec<Value> = groups
        .iter()
        .flat_map(|group| group["rules"].as_array().unwrap().clone())
        .collect();
    let all = Value::from(all);
    let named = metrics(&texts(&all, "expr"));
    assert!(named.len() > 15, "{named:?}");
    let known = documented();
    let unknown: Vec<&String> = named.difference(&known).collect();
    assert!(
        unknown.is_empty(),
        "not in docs/reference/metrics.md: {unknown:?}"
    );
    each_is_tested_and_in_the_page(&all);
}

/// Each has a test in which it is raised, one in which it is not, and a row in the page.
fn each_is_tested_and_in_the_page(all: &Value) {
    let tests = yaml(&monitoring("rules.test.yaml"));
    let page = std::fs::read_to_string(top().join("docs/monitoring.md")).unwrap();
    let cases: Vec<&Value> = tests["tests"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|test| test["alert_rule_test"].as_array())
        .flatten()
        .collect();
    for alert in all
        .as_array()
        .unwrap()
        .iter()
        .filter(|rule| rule["alert"].is_string())
    {
        let name = alert["alert"].as_str().unwrap();
        let raised = |is: bool| {
            cases.iter().any(|case| {
                case["alertname"] == name && case["exp_alerts"].as_array().unwrap().is_empty() != is
            })
        };
        assert!(raised(true) && raised(false), "{name} has no test");
        let word = |value: &Value| value.as_str().unwrap().to_owned();
        let row = format!(
            "| `{name}` | {} | {} | {} |",
            word(&alert["labels"]["severity"]),
            word(&alert["for"]),
            word(&alert["annotations"]["description"])
        );
        assert!(
            page.contains(&row),
            "docs/monitoring.md has not the row\n{row}"
        );
    }
    let rows = page
        .lines()
        .filter(|line| line.starts_with("| `Noverlay"))
        .count();
    assert_eq!(
        rows,
        texts(all, "alert").len(),
        "rows of docs/monitoring.md"
    );
}

#[test]
fn the_dashboard_shows_metrics_that_exist() {
    let dashboard: Value = serde_json::from_str(&monitoring("dashboard.json")).unwrap();
    let mut expressions = Vec::new();
    let mut ids = BTreeSet::new();
    for panel in dashboard["panels"].as_array().unwrap() {
        assert!(
            ids.insert(panel["id"].as_u64().unwrap()),
            "an id twice: {panel}"
        );
        let place = &panel["gridPos"];
        assert!(
            place["x"].as_u64().unwrap() + place["w"].as_u64().unwrap() <= 24,
            "{panel}"
        );
        if panel["type"] == "row" {
            continue;
        }
        for target in panel["targets"].as_array().unwrap() {
            assert_eq!(target["datasource"]["uid"], "${datasource}");
            expressions.push(target["expr"].as_str().unwrap());
        }
    }
    let named = metrics(&expressions);
    let documented = documented();
    let unknown: Vec<&String> = named.difference(&documented).collect();
    assert!(
        unknown.is_empty(),
        "not in docs/reference/metrics.md: {unknown:?}"
    );
    // What is not shown is told by an alert, or is a count beside what is shown.
    let rules = yaml(&monitoring("rules.yaml")).to_string();
    let nowhere: Vec<&String> = documented
        .difference(&named)
        .filter(|name| !rules.contains(*name))
        .collect();
    assert_eq!(nowhere, ["noverlay_mass_withdrawal_suppressions_total"]);
}

#[test]
fn the_overlay_cni_has_no_privileged_container_and_hides_the_kubelet_credentials() {
    let Some(tools) = tools() else { return };
    let objects = rendered(&tools, "cni");
    let capabilities = |name: &str| {
        let container = &workload(&objects, name)["template"]["spec"]["containers"][0];
        container["securityContext"]["capabilities"]["add"].clone()
    };
    assert_eq!(
        capabilities("node-agent"),
        json!(["BPF", "NET_ADMIN", "NET_RAW"])
    );
    for name in [
        "cluster-manager",
        "node-agent",
        "frr-agent",
        "openvswitch",
        "ovn",
        "frr",
    ] {
        let pod = &workload(&objects, name)["template"]["spec"];
        assert_eq!(pod["hostNetwork"], true, "{name}");
        let lists = [&pod["initContainers"], &pod["containers"]];
        for container in lists.into_iter().filter_map(Value::as_array).flatten() {
            assert_eq!(container["imagePullPolicy"], "IfNotPresent", "{container}");
            let context = &container["securityContext"];
            assert_eq!(
                context["capabilities"]["drop"],
                json!(["ALL"]),
                "{container}"
            );
            assert_eq!(context["allowPrivilegeEscalation"], false, "{container}");
            assert!(
                container["resources"]["requests"]["memory"].is_string(),
                "{container}"
            );
            let reads_credentials =
                texts(&container["volumeMounts"], "name").contains(&"kubelet-config");
            assert_eq!(
                reads_credentials,
                container["command"][1] == "kubeconfig",
                "{container}"
            );
        }
    }
}

#[test]
fn the_component_for_multus_adds_its_flag_to_the_installer() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let folder = tempfile::tempdir().unwrap();
    let up = "../".repeat(folder.path().components().count() - 1);
    for overlay in ["cni-routed", "cni"] {
        let manifests = format!("{up}{}/manifests", top().display()).replace("//", "/");
        let text = format!(
            "resources: [{manifests}/overlays/{overlay}]\ncomponents: [{manifests}/components/multus]\n"
        );
        std::fs::write(folder.path().join("kustomization.yaml"), text).unwrap();
        let text = api.output(&["kustomize", folder.path().to_str().unwrap()]);
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        let expected = "args: - --for-multus command: - node-setup - install-plugin";
        assert!(words.contains(expected), "{overlay}");
    }
}
