//! The pods that every lab with kubelets has: one on each node for the checks, and CoreDNS.
//!
//! In: nodes with kubelets. Out: running pods. A node's pod has the network namespace `NODE-pod`, as in other labs.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use ipnet::IpNet;
use serde_json::{Value, json};

use crate::apiserver::{get, kubectl};
use crate::family::Family;
use crate::node::link::batch;
use crate::run::{slower, tool, until};
use crate::state::{Lab, Node, Pod, PodAddress};
use crate::{objects, services};

/// The number of the cluster DNS address in the Service range.
const DNS: u32 = 53;
/// How long a node's pod may take to start.
const START_LIMIT: Duration = Duration::from_secs(120);

const COREFILE: &str = ".:53 {
    errors
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        pods insecure
    }
}
";

/// The address that pods send DNS queries to.
pub(super) fn dns_address(lab: &Lab) -> Result<IpAddr> {
    services::address(lab, DNS, Family::of(lab.values.api_address()))
}

/// Creates or updates objects as the cluster administrator.
pub(crate) fn apply(lab: &Lab, objects: &[Value]) -> Result<()> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    let command = kubectl(lab).words("apply --server-side --validate=false --force-conflicts -f -");
    command.input(list.to_string()).run().map(drop)
}

/// The spec of a pod that runs a command in the image `lab/toolbox`.
pub(crate) fn toolbox(node: Option<&str>, command: &str) -> Value {
    let command: Vec<&str> = command.split(' ').collect();
    let mut spec = json!({
        "automountServiceAccountToken": false,
        "terminationGracePeriodSeconds": 1,
        "containers": [{"name": "toolbox", "image": "lab/toolbox", "imagePullPolicy": "Never", "command": command}],
    });
    // A null would try to clear the scheduler's choice when the pod is applied again.
    if let (Some(node), Some(spec)) = (node, spec.as_object_mut()) {
        spec.insert("nodeName".to_owned(), node.into());
    }
    spec
}

/// Creates the CoreDNS Deployment and its Service, and does not wait for them.
pub(crate) fn start_dns(lab: &Lab) -> Result<()> {
    let metadata = json!({"namespace": "kube-system", "name": "coredns"});
    let labels = json!({"k8s-app": "kube-dns"});
    let rbac = "rbac.authorization.k8s.io/v1";
    let pod = json!({
        "serviceAccountName": "coredns", "dnsPolicy": "Default",
        "containers": [{
            "name": "coredns", "image": "lab/coredns", "imagePullPolicy": "Never",
            "args": ["-conf", "/etc/coredns/Corefile"],
            "volumeMounts": [{"name": "config", "mountPath": "/etc/coredns"}],
            "startupProbe": {"httpGet": {"path": "/ready", "port": 8181}, "periodSeconds": 1, "failureThreshold": 600},
        }],
        "volumes": [{"name": "config", "configMap": {"name": "coredns"}}],
    });
    let objects = [
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}),
        json!({"apiVersion": rbac, "kind": "ClusterRole", "metadata": {"name": "coredns"}, "rules": [
            {"apiGroups": [""], "resources": ["endpoints", "services", "pods", "namespaces"], "verbs": ["list", "watch"]},
            {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]},
        ]}),
        json!({"apiVersion": rbac, "kind": "ClusterRoleBinding", "metadata": {"name": "coredns"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "coredns"},
            "subjects": [{"kind": "ServiceAccount", "namespace": "kube-system", "name": "coredns"}]}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"Corefile": COREFILE}}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {
            "clusterIP": dns_address(lab)?, "selector": labels,
            "ports": [{"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "dns-tcp", "port": 53, "protocol": "TCP"}],
        }}),
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {
            "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod},
        }}),
    ];
    apply(lab, &objects).context("creating CoreDNS")
}

/// Runs the pod of a node, names its network namespace, and routes the node's pod subnets from the API server.
pub(crate) fn attach_pod(lab: &Lab, node: &Node) -> Result<()> {
    let name = format!("pod-{}", node.name);
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"namespace": "default", "name": "default"}});
    let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "default", "name": name, "labels": {"app": "lab"}},
        "spec": toolbox(Some(&node.name), "sleep inf")});
    apply(lab, &[account, object])?;
    let running = until(START_LIMIT * slower(), Duration::from_millis(250), || {
        let pod = get(lab, &format!("/api/v1/namespaces/default/pods/{name}")).ok()?;
        (pod.pointer("/status/phase")? == "Running").then_some(pod)
    });
    let running = running.with_context(|| {
        let events = kubectl(lab)
            .words(&format!("events --for pod/{name}"))
            .run();
        let events = events.unwrap_or_default();
        format!("pod {name} is not running after {START_LIMIT:?}:\n{events}")
    })?;
    let subnets = objects::subnets(lab)?.remove(&node.name);
    let pod = addresses(&running, &subnets.unwrap_or_default());
    let pid = process_of(&running).with_context(|| format!("pod {name} has no process"))?;
    let namespace = lab.pod_namespace(&node.name);
    let attach = format!("netns attach {namespace} {pid}");
    tool("ip").words(&attach).run()?;
    // The API server proxies to pods and Services, which it would reach from a control plane node.
    route(lab, "underlay", node, &pod)?;
    if !lab.outward.is_translated() {
        route(lab, "outside", node, &pod)?;
    }
    lab.save_pod(&node.name, "pod.json", &pod)
}

/// Gives a host on the underlay routes to the subnets of a node's pod.
fn route(lab: &Lab, host: &str, node: &Node, pod: &Pod) -> Result<()> {
    if lab.values.layout.has_racks() {
        // Its default route leads to the spine.
        return Ok(());
    }
    pod.addresses.iter().try_for_each(|own| {
        let via = lab.values.address_of(node.index, own.family())?;
        let route = format!("route replace {} via {via}", own.subnet);
        batch(&lab.namespace(host), &route)
    })
}

/// The addresses that the kubelet reports for a pod, in the order of the node's subnets.
fn addresses(pod: &Value, subnets: &[IpNet]) -> Pod {
    let reported = pod.pointer("/status/podIPs").and_then(Value::as_array);
    let reported = reported.into_iter().flatten();
    let reported: Vec<IpAddr> = reported
        .filter_map(|entry| entry.get("ip")?.as_str()?.parse().ok())
        .collect();
    let in_subnet = |&subnet: &IpNet| {
        let address = *reported.iter().find(|ip| subnet.contains(*ip))?;
        Some(PodAddress { subnet, address })
    };
    Pod {
        addresses: subnets.iter().filter_map(in_subnet).collect(),
    }
}

/// A process of a pod, found by the name of the pod's control group.
fn process_of(pod: &Value) -> Option<u32> {
    let cgroup = format!("/pod{}/", pod.pointer("/metadata/uid")?.as_str()?);
    let entries = std::fs::read_dir("/proc").ok()?.flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid| {
        std::fs::read_to_string(format!("/proc/{pid}/cgroup"))
            .is_ok_and(|own| own.contains(&cgroup))
    })
}
