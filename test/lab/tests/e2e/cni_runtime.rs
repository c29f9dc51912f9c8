//! Plays the container runtime on the first node of a lab with `--pod-network`: it calls the plugin, and reads what exists.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::{apply, kubectl};
use crate::harness::{Standing, built, name, wait};
use crate::test_node::tool_in;

/// Long enough for a busy machine.
pub(crate) const DEADLINE: Duration = Duration::from_secs(40);

/// A Pod manifest for the first node.
pub(crate) fn manifest(lab: &Standing, namespace: &str, pod: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": namespace, "name": pod},
        "spec": {"nodeName": lab.node(0), "automountServiceAccountToken": false, "containers": [{"name": "a", "image": "none"}]}})
}

/// Creates a Pod, and returns its `CNI_ARGS`.
pub(crate) fn create_pod(lab: &Standing, namespace: &str, pod: &str) -> String {
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"namespace": namespace, "name": "default"}});
    let items = [account, manifest(lab, namespace, pod)];
    apply(
        lab,
        &json!({"apiVersion": "v1", "kind": "List", "items": items}),
    );
    let object = kubectl(&["get", "pod", "-n", namespace, pod, "-o", "json"]);
    let uid = object.pointer("/metadata/uid").and_then(Value::as_str);
    arguments(namespace, pod, uid.unwrap())
}

pub(crate) fn arguments(namespace: &str, pod: &str, uid: &str) -> String {
    format!("IgnoreUnknown=1;K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={pod};K8S_POD_UID={uid}")
}

/// The pod's `k8s.ovn.org/pod-networks` annotation, or null.
pub(crate) fn annotation(namespace: &str, pod: &str) -> Value {
    let object = kubectl(&["get", "pod", "-n", namespace, pod, "-o", "json"]);
    let text = object.pointer("/metadata/annotations/k8s.ovn.org~1pod-networks");
    text.map_or(Value::Null, |text| {
        serde_json::from_str(text.as_str().unwrap()).unwrap()
    })
}

/// A network namespace that is deleted on drop. `id` is its name in the lab and its container ID.
pub(crate) struct Sandbox<'a> {
    lab: &'a Standing,
    pub(crate) id: String,
    arguments: String,
}

impl<'a> Sandbox<'a> {
    pub(crate) fn new(lab: &'a Standing, id: &str, arguments: &str) -> Self {
        let sandbox = Self {
            lab,
            id: id.to_owned(),
            arguments: arguments.to_owned(),
        };
        assert!(sandbox.netns("add"));
        sandbox
    }

    fn netns(&self, verb: &str) -> bool {
        let netns = format!("nvl-{}-{}", name(), self.id);
        let status = Command::new("ip").args(["netns", verb, &netns]).status();
        status.unwrap().success()
    }

    /// Starts the plugin, with `extra` keys in its configuration.
    pub(crate) fn start(&self, command: &str, extra: &Value) -> Child {
        self.spawn(&mut self.command(command), extra)
    }

    pub(crate) fn command(&self, command: &str) -> Command {
        let program = built().join("noverlay-cni");
        let mut plugin = tool_in(&self.lab.node(0), &[&program.to_string_lossy()]);
        plugin
            .env("CNI_COMMAND", command)
            .env("CNI_CONTAINERID", &self.id)
            .env(
                "CNI_NETNS",
                format!("/run/netns/nvl-{}-{}", name(), self.id),
            )
            .env("CNI_IFNAME", "eth0")
            .env("CNI_ARGS", &self.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        plugin
    }

    pub(crate) fn spawn(&self, plugin: &mut Command, extra: &Value) -> Child {
        let socket = self.lab.dir(&self.lab.node(0)).join("noverlay/cni.sock");
        let mut config = json!({"cniVersion": "1.1.0", "name": "noverlay", "type": "noverlay-cni", "socket": socket});
        let keys = config.as_object_mut().unwrap();
        keys.extend(extra.as_object().cloned().unwrap_or_default());
        let mut child = plugin.spawn().unwrap();
        write!(child.stdin.take().unwrap(), "{config}").unwrap();
        child
    }

    pub(crate) fn call(&self, command: &str) -> Result<Value, (u64, String)> {
        finish(self.start(command, &Value::Null))
    }

    /// Asserts that a call fails with this code and a message that contains `cause`.
    #[track_caller]
    pub(crate) fn fails(&self, command: &str, code: u64, cause: &str) {
        let (actual, message) = self.call(command).unwrap_err();
        assert!(
            actual == code && message.contains(cause),
            "{actual}: {message}"
        );
    }

    /// Waits until STATUS succeeds.
    pub(crate) fn wait_ready(&self) {
        let is_ready = wait(DEADLINE, || self.call("STATUS").is_ok());
        assert!(is_ready, "{:?}", self.call("STATUS"));
    }

    /// Runs a command in the sandbox, which must succeed.
    pub(crate) fn run(&self, words: &str) -> String {
        self.lab
            .exec(&self.id, &words.split(' ').collect::<Vec<_>>())
    }

    pub(crate) fn has_eth0(&self) -> bool {
        self.run("ip -brief link").contains("eth0")
    }
}

impl Drop for Sandbox<'_> {
    fn drop(&mut self) {
        self.netns("delete");
    }
}

/// The plugin's result, or its error code and message.
pub(crate) fn finish(plugin: Child) -> Result<Value, (u64, String)> {
    let output = plugin.wait_with_output().unwrap();
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    if output.status.success() {
        return Ok(printed);
    }
    let code = printed.get("code").and_then(Value::as_u64);
    let message = printed.get("msg").and_then(Value::as_str);
    Err((code.unwrap(), message.unwrap().to_owned()))
}

/// The addresses in a result, without their prefix lengths.
pub(crate) fn ips(result: &Value) -> Vec<String> {
    let all = result.get("ips").and_then(Value::as_array).unwrap().iter();
    let all = all.map(|ip| ip.get("address").and_then(Value::as_str).unwrap());
    all.map(|ip| ip.split_once('/').unwrap().0.to_owned())
        .collect()
}

/// Whether a single echo request is answered. `target` may start with options.
pub(crate) fn pings(from: &str, target: &str) -> bool {
    let mut ping = tool_in(from, &["ping", "-nqc1", "-W3"]);
    ping.args(target.split(' '))
        .output()
        .unwrap()
        .status
        .success()
}

/// The pods' logical switch ports, Open vSwitch ports and veth pairs on the first node. No two ports may have the same addresses.
pub(crate) fn inventory(lab: &Standing) -> BTreeSet<String> {
    let lines = |words: &str| {
        let text = lab.exec(&lab.node(0), &words.split(' ').collect::<Vec<_>>());
        let lines = text.lines().filter(|line| !line.is_empty());
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    let logical = lines(
        "ovn-nbctl --bare --columns=addresses find logical_switch_port external_ids:pod=true",
    );
    assert_eq!(
        BTreeSet::from_iter(&logical).len(),
        logical.len(),
        "{logical:?}"
    );
    let ports = lines("ovs-vsctl list-ports br-int").into_iter();
    let devices = lines("ip -brief link show type veth").into_iter();
    let devices = devices.filter_map(|line| Some(format!("veth {}", line.split_once('@')?.0)));
    let ports = ports.filter(|port| port.starts_with("pod"));
    logical.into_iter().chain(ports).chain(devices).collect()
}

/// Waits until the inventory is `expected`.
#[track_caller]
pub(crate) fn settles(lab: &Standing, expected: &BTreeSet<String>) {
    wait(DEADLINE, || inventory(lab) == *expected);
    assert_eq!(inventory(lab), *expected);
}
