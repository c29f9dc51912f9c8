//! Reads how OVN-Kubernetes and frr-k8s are installed, for `check --pre`.
//! In: DaemonSets, Deployments, webhooks, frr-k8s's startup ConfigMap and OpenShift's operator object. Out: an `Environment`.
//! Invariant: of arguments, environment variables and ConfigMaps, only booleans and a port number are kept.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use super::answer::Answer;
use super::cluster::Cluster;
use crate::kinds::fields;
use crate::snapshot::{DEFAULT_FRR_NAMESPACE, Environment, Kind, Workload};

const WORKLOAD_WORDS: [&str; 10] = [
    "ovn",
    "frr",
    "ipsec",
    "metallb",
    "noverlay",
    "kube-proxy",
    "flannel",
    "calico",
    "canal",
    "cilium",
];
const SWITCH_WORDS: [&str; 3] = ["route_advertisements", "no_overlay", "ipsec"];
/// Where frr-k8s's manifests and OpenShift put the startup ConfigMap.
const STARTUP_MAPS: [(&str, &str); 2] = [
    (DEFAULT_FRR_NAMESPACE, "frr-k8s-frr-startup"),
    ("openshift-frr-k8s", "frr-startup"),
];

/// An environment, and the reads for it that were denied.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    pub(crate) environment: Environment,
    pub(crate) denied: BTreeSet<Kind>,
}

pub(super) async fn read(cluster: &Cluster) -> anyhow::Result<Survey> {
    let is_relevant = |object: &Value| {
        let key = [
            text(object, "/metadata/namespace"),
            text(object, "/metadata/name"),
        ]
        .join("/");
        WORKLOAD_WORDS.iter().any(|word| key.contains(word))
    };
    let (daemon_sets, deployments, webhooks, operator) = futures::join!(
        list(cluster, Kind::DaemonSet, is_relevant),
        list(cluster, Kind::Deployment, is_relevant),
        list(cluster, Kind::Webhook, |_| true),
        list(cluster, Kind::OperatorNetwork, |_| true),
    );
    let mut denied = BTreeSet::new();
    let mut record = |kind, objects: Option<Vec<Value>>| {
        denied.extend(objects.is_none().then_some(kind));
        objects.unwrap_or_default()
    };
    let daemon_sets = record(Kind::DaemonSet, daemon_sets?);
    let deployments = record(Kind::Deployment, deployments?);
    let webhooks = record(Kind::Webhook, webhooks?);
    let operator = record(Kind::OperatorNetwork, operator?);
    let startup = record(Kind::FrrStartup, startup_map(cluster, &daemon_sets).await?);
    let daemon_sets = daemon_sets.iter().map(|o| workload(Kind::DaemonSet, o));
    let deployments = deployments.iter().map(|o| workload(Kind::Deployment, o));
    let policies = cluster
        .call(kube_edge::foreign_policies::list(&cluster.client))
        .await;
    let environment = Environment {
        foreign_policies: Some(policies.map_err(|error| super::one_line(&error))),
        workloads: daemon_sets.chain(deployments).collect(),
        frr_webhooks: webhooks.iter().flat_map(frr_webhooks).collect(),
        bgpd_port: startup
            .first()
            .and_then(|map| bgpd_port(text(map, "/data/daemons"))),
        operator_network: operator.first().map(reduced_operator).transpose()?,
    };
    Ok(Survey {
        environment,
        denied,
    })
}

/// `None` if the read is denied.
async fn list(
    cluster: &Cluster,
    kind: Kind,
    keep: impl Fn(&Value) -> bool,
) -> anyhow::Result<Option<Vec<Value>>> {
    let mut objects = Vec::new();
    let mut visit = |object: &RawValue| {
        objects.extend(serde_json::from_str(object.get()).ok().filter(&keep));
        Ok(())
    };
    let answer = cluster.each(kind, None, &mut visit).await?;
    Ok((!matches!(answer, Answer::Denied(_))).then_some(objects))
}

/// The startup ConfigMap that a DaemonSet mounts, or one with a usual name. `None` if a read is denied.
async fn startup_map(
    cluster: &Cluster,
    daemon_sets: &[Value],
) -> anyhow::Result<Option<Vec<Value>>> {
    let mounted = daemon_sets.iter().flat_map(|object| {
        let names =
            items(object, "/spec/template/spec/volumes").map(|v| text(v, "/configMap/name"));
        let names = names.filter(|name| name.ends_with("frr-startup"));
        names.map(|name| (text(object, "/metadata/namespace"), name))
    });
    for (namespace, name) in mounted.chain(STARTUP_MAPS) {
        let mut found = Vec::new();
        let mut visit = |object: &RawValue| {
            found.push(serde_json::from_str(object.get())?);
            Ok(())
        };
        let path = Kind::FrrStartup.path(Some(namespace));
        let answer = cluster.get(&path, name, &mut visit).await;
        let answer = answer.with_context(|| format!("cannot get ConfigMap {namespace}/{name}"))?;
        if let Answer::Denied(_) = answer {
            return Ok(None);
        }
        if !found.is_empty() {
            return Ok(Some(found));
        }
    }
    Ok(Some(Vec::new()))
}

fn text<'a>(object: &'a Value, path: &str) -> &'a str {
    let value = object.pointer(path).and_then(Value::as_str);
    value.unwrap_or_default()
}

fn items<'a>(object: &'a Value, path: &str) -> std::slice::Iter<'a, Value> {
    let list = object.pointer(path).and_then(Value::as_array);
    list.map_or(&[][..], Vec::as_slice).iter()
}

fn workload(kind: Kind, object: &Value) -> Workload {
    let number = |paths: [&str; 2]| {
        let number = paths.iter().find_map(|path| object.pointer(path)?.as_i64());
        number.and_then(|n| i32::try_from(n).ok()).unwrap_or(0)
    };
    let containers = items(object, "/spec/template/spec/containers");
    Workload {
        kind: kind.row().name.to_owned(),
        namespace: text(object, "/metadata/namespace").to_owned(),
        name: text(object, "/metadata/name").to_owned(),
        desired: number(["/status/desiredNumberScheduled", "/spec/replicas"]),
        ready: number(["/status/numberReady", "/status/readyReplicas"]),
        containers: containers
            .clone()
            .map(|c| text(c, "/name").to_owned())
            .collect(),
        switches: switches(containers),
    }
}

/// A switch counts as on if any container turns it on.
fn switches<'a>(containers: impl Iterator<Item = &'a Value>) -> BTreeMap<String, bool> {
    let mut out = BTreeMap::new();
    for container in containers {
        let variables = items(container, "/env").filter(|v| v.get("valueFrom").is_none());
        let variables = variables.map(|v| (text(v, "/name"), text(v, "/value")));
        let words = items(container, "/command").chain(items(container, "/args"));
        let flags = words
            .filter_map(Value::as_str)
            .filter(|w| w.starts_with("--"));
        let flags = flags.map(|flag| flag.split_once('=').unwrap_or((flag, "true")));
        for (name, value) in variables.chain(flags) {
            let plain = name.to_lowercase().replace('-', "_");
            let is_switch = SWITCH_WORDS.iter().any(|word| plain.contains(word))
                && plain.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            // Helm renders a switch that is off as an empty value.
            let on = value
                .to_lowercase()
                .parse()
                .ok()
                .or(value.is_empty().then_some(false));
            if let Some(on) = on.filter(|_| is_switch) {
                let known: &mut bool = out.entry(name.to_owned()).or_default();
                *known = *known || on;
            }
        }
    }
    out
}

fn frr_webhooks(configuration: &Value) -> impl Iterator<Item = String> {
    let covers = |webhook: &&Value| {
        let mut resources = items(webhook, "/rules").flat_map(|rule| items(rule, "/resources"));
        resources.any(|resource| resource == Kind::FrrConfiguration.plural())
    };
    let webhooks = items(configuration, "/webhooks").filter(covers);
    webhooks.map(|webhook| text(webhook, "/name").to_owned())
}

/// bgpd's port according to FRR's `daemons` file.
fn bgpd_port(daemons: &str) -> Option<u16> {
    let mut lines = daemons.lines().rev();
    let options = lines.find_map(|line| line.trim_start().strip_prefix("bgpd_options="))?;
    let words = options.split(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '='));
    let mut words = words.filter(|word| !word.is_empty());
    let mut port = 179;
    while let Some(word) = words.next().filter(|word| !word.starts_with('#')) {
        match word {
            "-p" | "--bgp_port" => port = words.next()?.parse().ok()?,
            _ => {
                port = word
                    .strip_prefix("-p")
                    .map_or(Some(port), |n| n.parse().ok())?
            }
        }
    }
    Some(port)
}

fn reduced_operator(object: &Value) -> serde_json::Result<Value> {
    let raw = serde_json::value::to_raw_value(object)?;
    serde_json::from_str(&fields::reduce(Kind::OperatorNetwork, &raw)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn bgpds_port_is_read_from_its_options() {
        for (daemons, port) in [
            (
                "bgpd=yes\nbgpd_options=\"  -A 127.0.0.1 -p 0 --limit-fds 9\"",
                Some(0),
            ),
            ("bgpd_options=\"-A 127.0.0.1\" # -p 0", Some(179)),
            ("bgpd_options='-p0'\n#bgpd_options=", Some(0)),
            ("bgpd_options=-p0\nbgpd_options=--bgp_port=1179", Some(1179)),
            ("bgpd_options=\"-p $PORT\"", None),
            ("", None),
        ] {
            assert_eq!(bgpd_port(daemons), port, "{daemons}");
        }
    }

    #[test]
    fn only_boolean_switches_are_kept() {
        let containers = [
            json!({"args": ["--enable-route-advertisements", "--ipsec-psk=x", "--other", "--ipsec x"], "env": [
                {"name": "ENABLE_IPSEC", "value": "True"},
                {"name": "OVN_NO_OVERLAY_ENABLE"},
                {"name": "OVN_ROUTE_ADVERTISEMENTS_ENABLE", "valueFrom": {}},
            ]}),
            json!({"env": [{"name": "ENABLE_IPSEC", "value": "false"}]}),
        ];
        let expected = json!({"--enable-route-advertisements": true, "ENABLE_IPSEC": true, "OVN_NO_OVERLAY_ENABLE": false});
        assert_eq!(json!(switches(containers.iter())), expected);
    }
}
