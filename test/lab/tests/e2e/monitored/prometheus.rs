//! A real Prometheus over a lab, with the shipped rules.
//! In: a lab. Out: answers to queries, and the alerts that fire. Not here: what is expected of them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Child;

use serde_json::{Value, json};

use crate::harness::Standing;
use crate::test_node::tool_in;

const PORT: u16 = 9090;
/// As the manifests call the daemons' jobs.
const SYSTEM: &str = "noverlay-system";

/// A Prometheus that runs in a namespace; it ends with the test.
pub(super) struct Prometheus(Child);

impl Drop for Prometheus {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Prometheus {
    /// Scrapes each second, and evaluates the rules as often, where there are any.
    fn start(lab: &Standing, namespace: &str, rules: Option<&PathBuf>, scrape: &Value) -> Self {
        let folder = lab.dir(namespace).join("prometheus");
        std::fs::create_dir(&folder).unwrap();
        let file = folder.join("prometheus.yml");
        let all = json!({
            "global": {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"},
            "rule_files": rules.iter().collect::<Vec<_>>(),
            "scrape_configs": scrape,
        });
        std::fs::write(&file, all.to_string()).unwrap();
        let log = std::fs::File::create(folder.join("log")).unwrap();
        let listen = format!("--web.listen-address=0.0.0.0:{PORT}");
        let config = format!("--config.file={}", file.display());
        let data = format!("--storage.tsdb.path={}", folder.join("data").display());
        // A series that is no longer federated is not marked as gone.
        let lookback = "--query.lookback-delta=5s";
        let mut command = tool_in(
            namespace,
            &[
                "setpriv",
                "--pdeathsig",
                "KILL",
                "prometheus",
                &listen,
                &config,
                &data,
                lookback,
                "--web.enable-admin-api",
            ],
        );
        command.stdout(log.try_clone().unwrap()).stderr(log);
        Self(command.spawn().expect("ip"))
    }
}

/// A job of the manifests: a daemon at ports of its namespace, on a node.
fn job(daemon: &str, ports: &[u16], node: &str) -> Value {
    let targets: Vec<String> = ports
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    json!({
        "job_name": format!("{SYSTEM}/{daemon}"),
        "static_configs": [{"targets": targets, "labels": {"node": node}}],
    })
}

/// Scrapes both managers and the agents of the first node.
pub(super) fn over(lab: &Standing) -> [Prometheus; 2] {
    let node = lab.node(0);
    // Agents can be asked on their own nodes alone: what one Prometheus has there another one takes over.
    let there = json!([
        job("node-agent", &[9101], &node),
        job("frr-agent", &[9102], &node)
    ]);
    let agents = Prometheus::start(lab, &node, None, &there);
    let federated = json!({
        "job_name": "federated", "honor_labels": true, "metrics_path": "/federate",
        "params": {"match[]": [format!("{{job=~\"{SYSTEM}/.+\"}}")]},
        "static_configs": [{"targets": [format!("{}:{PORT}", lab.address(0))]}],
    });
    let here = json!([job("cluster-manager", &[9103, 9104], "underlay"), federated]);
    let rules = rules(lab);
    let all = Prometheus::start(lab, "underlay", Some(&rules), &here);
    [agents, all]
}

fn shipped() -> Value {
    let text = include_str!("../../../../../manifests/overlays/monitoring/rules.yaml");
    serde_saphyr::from_str::<Value>(text).unwrap()["spec"].take()
}

/// Names of the shipped alerts, except those that need `[pod-network]`, which this lab runs without.
pub(super) fn alerts() -> BTreeSet<String> {
    let spec = shipped();
    let groups = spec["groups"].as_array().unwrap().iter();
    let groups = groups.filter(|group| group["name"] != "noverlay-pod-network");
    let rules = groups.flat_map(|group| group["rules"].as_array().unwrap());
    rules
        .filter_map(|rule| rule["alert"].as_str().map(str::to_owned))
        .collect()
}

/// The shipped rules without `for` and `interval`, which rules.test.yaml tests.
fn rules(lab: &Standing) -> PathBuf {
    let mut spec = shipped();
    for group in spec["groups"].as_array_mut().unwrap() {
        group.as_object_mut().unwrap().remove("interval");
        for rule in group["rules"].as_array_mut().unwrap() {
            rule.as_object_mut().unwrap().remove("for");
        }
    }
    let file = lab.dir("underlay").join("rules.yml");
    std::fs::write(&file, spec.to_string()).unwrap();
    file
}

/// The body of the answer to a POST with one parameter; null where there is none.
fn post(path: &str, key: &str, value: &str) -> Value {
    let encoded: Vec<String> = value.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let target = format!("/api/v1/{path}?{key}={}", encoded.concat());
    let script = format!(
        "exec 3<>/dev/tcp/127.0.0.1/{PORT} && printf 'POST %s HTTP/1.0\\r\\n\\r\\n' \"$0\" >&3 && cat <&3"
    );
    let said = tool_in("underlay", &["bash", "-c", &script, &target])
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&said.stdout);
    let (_, body) = text.split_once("\r\n\r\n").unwrap_or_default();
    serde_json::from_str(body).unwrap_or_default()
}

/// The series of an expression, which must be valid; none where Prometheus does not answer.
pub(super) fn query(expression: &str) -> Vec<Value> {
    let answer = post("query", "query", expression);
    assert_ne!(answer["status"], "error", "{expression}: {answer}");
    answer["data"]["result"]
        .as_array()
        .cloned()
        .unwrap_or_default()
}

/// The alerts that fire. `None` unless there are samples of all five targets: missing data is not silence.
pub(super) fn firing() -> Option<BTreeSet<String>> {
    let series =
        query(r#"ALERTS{alertstate="firing"} or count(up) == 5 and on() up{job="federated"} == 1"#);
    let names = || series.iter().map(|one| one["metric"]["alertname"].as_str());
    let is_whole = names().any(|name| name.is_none());
    is_whole.then(|| names().flatten().map(str::to_owned).collect())
}

/// Deletes the past samples of a counter, instead of waiting until they leave the range of a rule.
pub(super) fn forget(counter: &str) {
    post("admin/tsdb/delete_series", "match[]", counter);
}
