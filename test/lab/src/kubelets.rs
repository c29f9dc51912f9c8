//! Real kubelets: containerd and a kubelet on each node, and the scheduler and controller manager in the underlay.
//!
//! In: a lab with an API server, and the directory that `hack/tools --for-kubelets` fills. Out: nodes that run pods.
//! The images come from archives. No node has a route to a registry.

pub(crate) mod cgroups;
mod config;
mod machine;
mod ovn_plugin;
mod pods;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

pub(crate) use self::machine::{become_init, node_path, on_node};
pub(crate) use self::pods::{apply, attach_pod, start_dns, toolbox};
use crate::apiserver::{self, ACCOUNTS, kubectl};
use crate::objects::items;
use crate::process::{self, tail};
use crate::racks::layout::LABEL;
use crate::run::{each, slower, tool, until};
use crate::state::{Lab, Node, text, write_whole};
use crate::up::Steps;

/// The controllers that workloads and Services need. The others would only cost CPU time.
const CONTROLLERS: &str = "deployment,replicaset,replicationcontroller,daemonset,statefulset,job,disruption,\
    endpoint,endpointslice,endpointslicemirroring,service-cidr-controller,namespace,serviceaccount,root-ca-cert-publisher,\
    garbagecollector,podgc,nodelifecycle,taint-eviction-controller,clusterrole-aggregation";

/// How long containerd may take to start.
const START_LIMIT: Duration = Duration::from_secs(60);

/// The directory with the programs and images.
fn tools(lab: &Lab) -> Result<&Path> {
    let directory = lab.places.kubelets.as_deref();
    directory.context("this lab has no kubelets; start it with `hack/lab up --kubelets`")
}

/// Starts the control plane, the kubelets and cluster DNS in a lab that runs the noverlay daemons itself.
pub(crate) fn up(lab: &Lab, steps: Steps) -> Result<()> {
    park_manifests(lab)?;
    start_control_plane(lab)?;
    let joined = each(&lab.nodes, |node| join(lab, node));
    joined.into_iter().collect::<Result<()>>()?;
    start_dns(lab)?;
    steps.say(
        "kubelets",
        "started the scheduler, the controller manager, containerd and the kubelets",
    );
    Ok(())
}

/// Starts the kubelet of a node and installs the CNI plugin.
pub(crate) fn join(lab: &Lab, node: &Node) -> Result<()> {
    start_node(lab, node)
        .and_then(|()| install_plugin(lab, &node.name))
        .with_context(|| format!("kubelet of {}", node.name))
}

/// Starts the scheduler and the controller manager.
pub(crate) fn start_control_plane(lab: &Lab) -> Result<()> {
    let dir = lab.node_dir("underlay");
    let start = |name: &str, own: &[String]| {
        let mut argv = vec![
            text(&tools(lab)?.join("bin").join(name)),
            format!("--kubeconfig={}", text(&dir.join("admin.kubeconfig"))),
            "--leader-elect=false".to_owned(),
            "--secure-port=0".to_owned(),
        ];
        argv.extend_from_slice(own);
        process::start(lab, apiserver::foreground(lab, name, argv), 0).map(drop)
    };
    start("kube-scheduler", &[])?;
    let mut arguments = vec![
        format!("--controllers={CONTROLLERS}"),
        format!("--root-ca-file={}", text(&dir.join("ca.crt"))),
        "--kube-api-qps=100".to_owned(),
        "--kube-api-burst=200".to_owned(),
    ];
    // Debian's etcd is too old for the feature. Only Kubernetes 1.34 runs on it, and 1.38 rejects the option.
    let etcd = tool(&text(&lab.places.tools.join("etcd")));
    let version = etcd.words("--version").run()?;
    if version.contains("etcd Version: 3.4.") || version.contains("etcd Version: 3.5.") {
        arguments.push("--feature-gates=WatchListClient=false".to_owned());
    }
    start("kube-controller-manager", &arguments)
}

/// Starts containerd and the kubelet of a node, with the lab's images and without a network configuration.
pub(crate) fn start_node(lab: &Lab, node: &Node) -> Result<()> {
    let (name, dir) = (node.name.as_str(), lab.node_dir(&node.name));
    machine::boot(lab, name)?;
    let plugins = node_path(lab, name, "/opt/cni/bin")?;
    for plugin in files(&tools(lab)?.join("cni"))? {
        let file = plugin.file_name().unwrap_or_default();
        std::fs::copy(&plugin, plugins.join(file)).with_context(|| text(&plugin))?;
    }
    start_containerd(lab, name)?;
    let images = files(&tools(lab)?.join("images"))?;
    let is_archive = |file: &&PathBuf| file.extension().is_some_and(|end| end == "tar");
    for archive in images.iter().filter(is_archive) {
        load_image(lab, name, archive)?;
    }
    let cgroup = cgroups::create(&lab.name, name)?;
    let file = dir.join("kubelet.json");
    std::fs::write(&file, config::kubelet(lab, &cgroup)?.to_string())?;
    let addresses: Vec<String> = lab
        .addresses(node)
        .iter()
        .map(ToString::to_string)
        .collect();
    let kubeconfig = lab.node_dir("underlay").join("admin.kubeconfig");
    let mut arguments = vec![
        format!("--config={}", text(&file)),
        format!("--kubeconfig={}", text(&kubeconfig)),
        format!("--node-ip={}", addresses.join(",")),
        // Nothing reads cAdvisor's statistics.
        "--housekeeping-interval=5m".to_owned(),
    ];
    let rack = lab.values.layout.rack_of(node.index);
    arguments.extend(rack.map(|rack| format!("--node-labels={LABEL}={rack}")));
    machine::start_daemon(lab, name, "kubelet", &arguments)
}

fn start_containerd(lab: &Lab, node: &str) -> Result<()> {
    let dir = lab.node_dir(node);
    let file = dir.join("containerd.toml");
    std::fs::write(&file, config::CONTAINERD)?;
    let arguments = [format!("--config={}", text(&file))];
    machine::start_daemon(lab, node, "containerd", &arguments)?;
    let socket = node_path(lab, node, "/run/containerd/containerd.sock")?;
    let listens = until(START_LIMIT * slower(), Duration::from_millis(50), || {
        socket.exists().then_some(())
    });
    listens.with_context(|| {
        let log = tail(&dir.join("containerd.log"), 10);
        format!("containerd did not create its socket:\n{log}")
    })
}

fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(directory).with_context(|| {
        let directory = directory.display();
        format!("reading {directory}, which `hack/tools --for-kubelets` creates")
    })?;
    entries.map(|entry| Ok(entry?.path())).collect()
}

/// Imports an OCI or Docker image archive into the containerd of a node.
pub(crate) fn load_image(lab: &Lab, node: &str, archive: &Path) -> Result<()> {
    // The node may not see the archive's directory.
    let file = File::open(archive).with_context(|| format!("opening {}", archive.display()))?;
    let import = on_node(lab, node)?
        .words("ctr --namespace k8s.io images import -")
        .with(|command| {
            command.stdin(file);
            command.stdout(std::process::Stdio::null());
            command.stderr(std::process::Stdio::piped());
        });
    let output = import.spawn()?.wait_with_output()?;
    ensure!(
        output.status.success(),
        "importing {} on {node}: {}",
        archive.display(),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}

/// Imports an image archive on all nodes.
pub(crate) fn load_image_everywhere(lab: &Lab, archive: &Path) -> Result<()> {
    tools(lab)?;
    let loaded = each(&lab.nodes, |node| load_image(lab, &node.name, archive));
    loaded.into_iter().collect()
}

/// Installs the CNI plugin and its network configuration on a node.
fn install_plugin(lab: &Lab, node: &str) -> Result<()> {
    if let Some(directory) = &lab.ovn_kubernetes {
        return ovn_plugin::install(lab, node, directory);
    }
    let plugin = lab.places.daemons.join("noverlay-cni");
    std::fs::copy(&plugin, node_path(lab, node, "/opt/cni/bin/noverlay-cni")?)
        .with_context(|| format!("copying {}", plugin.display()))?;
    let network = config::network(&crate::pods::plugin::socket(lab, node));
    let file = node_path(lab, node, "/etc/cni/net.d/10-noverlay.conflist")?;
    write_whole(&file, &network.to_string())
}

/// Keeps the controllers from creating pods for the noverlay daemons, which the lab runs itself.
fn park_manifests(lab: &Lab) -> Result<()> {
    let nowhere =
        json!({"template": {"spec": {"nodeSelector": {"lab.noverlay.io/parked": "true"}}}});
    for (kind, spec) in [
        ("daemonsets", nowhere),
        ("deployments", json!({"replicas": 0})),
    ] {
        let list = apiserver::get(lab, &format!("/apis/apps/v1/namespaces/{ACCOUNTS}/{kind}"))?;
        let names = items(&list).iter();
        let names = names.filter_map(|object| object.pointer("/metadata/name")?.as_str());
        kubectl(lab)
            .args(["patch", "--namespace", ACCOUNTS, "--type=merge", "--patch"])
            .args([&json!({"spec": spec}).to_string(), kind])
            .args(names)
            .run()?;
    }
    Ok(())
}

/// Commands to try on a lab with kubelets.
pub(crate) fn suggestions(lab: &Lab) -> String {
    let command = match lab.name.as_str() {
        "lab" => "hack/lab".to_owned(),
        name => format!("hack/lab --name {name}"),
    };
    format!(
        "The cluster is running. Try:
  {command} kubectl get pods --all-namespaces -o wide
  {command} kubectl run shell -it --rm --image lab/toolbox --image-pull-policy Never
  {command} load-image IMAGE.tar
  {command} noverlay status
  {command} down"
    )
}
