//! Labs with real kubelets: pods run and can be used, the check `workload` can fail, and `down` leaves nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::harness::{Standing, able, call, name};

/// Settings that a kubelet changes for the whole machine if it can.
const SYSCTLS: [&str; 4] = [
    "vm/overcommit_memory",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
];
/// Paths that a kubelet, containerd or a CNI installation creates.
const PATHS: [&str; 7] = [
    "/etc/cni",
    "/opt/cni",
    "/opt/containerd",
    "/run/containerd",
    "/var/lib/containerd",
    "/var/lib/kubelet",
    "/var/log/pods",
];

fn machine_state() -> (Vec<Option<String>>, [bool; 7]) {
    let read = |name: &&str| std::fs::read_to_string(Path::new("/proc/sys").join(name)).ok();
    let sysctls = SYSCTLS.iter().map(read).collect();
    (sysctls, PATHS.map(|path| Path::new(path).exists()))
}

fn cgroups() -> Vec<PathBuf> {
    let root = Path::new("/sys/fs/cgroup");
    let below = std::fs::read_dir(root).unwrap().flatten();
    let hierarchies = below.map(|entry| entry.path()).chain([root.to_owned()]);
    let own = hierarchies.map(|path| path.join(format!("noverlay-lab-{}", name())));
    own.filter(|path| path.exists()).collect()
}

/// The PID namespaces that have a process.
fn pid_namespaces() -> BTreeSet<PathBuf> {
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let namespace = |entry: std::fs::DirEntry| entry.path().join("ns/pid").read_link().ok();
    processes.filter_map(namespace).collect()
}

/// Runs kubectl with the words of `line`, followed by `more`.
fn kubectl(line: &str, more: &[&str]) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    let said = call(&[&["kubectl"], words.as_slice(), more].concat());
    assert!(said.good, "kubectl {line}: {}", said.text);
    said.text
}

#[test]
fn up_ends_with_a_working_deployment_and_down_leaves_nothing() {
    if !able() {
        return;
    }
    let before = machine_state();
    let lab = Standing;
    let said = call(&["up", "--kubelets", "--bfd-interval", "2000"]);
    said.assert_all_hold();
    assert_eq!(said.passed("check").last(), Some(&"workload"));
    let workload = said.check("workload");
    assert_eq!(workload.detail("/nodes"), &json!(["n1", "n2", "n3"]));
    assert_eq!(workload.detail("/packet_bytes"), 1500);

    let run = "run hello --image lab/toolbox --image-pull-policy Never -- sh -c";
    kubectl(run, &["echo started; sleep inf"]);
    kubectl("wait --for condition=Ready pod/hello --timeout 120s", &[]);
    let answer = kubectl("exec hello -- wget -q -O - http://web.demo/hostname", &[]);
    assert!(answer.starts_with("web-"), "{answer}");
    assert_eq!(kubectl("logs hello", &[]), "started\n");
    crate::cni_overlay::assert_host_port(&lab);

    assert_eq!(machine_state(), before);
    assert!(!cgroups().is_empty());
    let init = lab.daemon_record("n1", "init");
    let node = format!("/proc/{}/ns/pid_for_children", init["pid"]);
    // An open namespace keeps its number, so no other can be mistaken for it.
    let _held = std::fs::File::open(&node).unwrap();
    let node = std::fs::read_link(node).unwrap();
    assert!(pid_namespaces().contains(&node));
    let state = lab.dir("");
    drop(lab);
    assert!(!pid_namespaces().contains(&node));
    assert_eq!(cgroups(), [] as [PathBuf; 0]);
    assert!(!state.exists());
    assert_eq!(machine_state(), before);
}

#[test]
fn dual_stack_workload_passes_with_local_gateways_and_fails_if_another_policy_allows_all() {
    if !able() {
        return;
    }
    let options = "--kubelets --nodes 2 --families dual --gateway-mode local";
    let lab = Standing::up(&options.split(' ').collect::<Vec<_>>());
    lab.prove(&["--only", "workload"]).assert_all_hold();

    let allow_all = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"namespace": "demo", "name": "all"}, "spec": {"podSelector": {}, "ingress": [{}]}});
    crate::cluster::apply(&lab, &allow_all);
    let said = lab.prove(&["--only", "workload"]);
    said.assert_fails(10, "packets");
    let cause = said.check("workload").cause.as_deref();
    assert_eq!(cause, Some("network-policy"));
}
