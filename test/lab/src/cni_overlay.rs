//! `up --kubelets --overlay NAME`: a cluster as kubeadm leaves it, and one `kubectl apply -k`.
//!
//! In: a lab with an underlay, and the image archive that hack/lab makes. Out: Ready nodes.
//! Invariant: the lab starts no Open vSwitch, OVN, FRR or noverlay daemon, and sets no sysctl on a node. Its kustomization
//! changes only the image names and values in noverlay.conf.

use std::fs::File;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::apiserver::{self, ACCOUNTS, get, kubectl};
use crate::family::Family;
use crate::kubelets::{self, node_path, on_node};
use crate::node::link::{self, BRIDGE, UPLINK, batch};
use crate::objects::{self, items};
use crate::run::{each, slower, until};
use crate::state::{Lab, Node, text};
use crate::up::Steps;
use crate::{netns, services, unmanaged};

const IMAGES: [&str; 7] = [
    "cluster-manager",
    "node-agent",
    "frr-agent",
    "node-setup",
    "openvswitch",
    "ovn",
    "frr",
];
/// The repository of the imported images. Each has its name as its tag.
const REPOSITORY: &str = "lab.invalid/noverlay";
/// A link to the image archive, for nodes that join later.
const ARCHIVE: &str = "images.tar";
const ROLLOUT_LIMIT: Duration = Duration::from_secs(300);

/// Creates the cluster and installs the overlay.
pub(crate) fn up(lab: &Lab, steps: Steps) -> Result<()> {
    let archive = std::env::var_os("NOVERLAY_IMAGE_ARCHIVE");
    let archive = PathBuf::from(
        archive.context("NOVERLAY_IMAGE_ARCHIVE is not set; run the lab through hack/lab")?,
    );
    symlink(&archive, lab.dir().join(ARCHIVE))?;
    apiserver::up(lab)?;
    kubelets::start_control_plane(lab)?;
    let started = each(&lab.nodes, |node| {
        start_node(lab, node, &archive).with_context(|| format!("starting {}", node.name))
    });
    started.into_iter().collect::<Result<()>>()?;
    kubelets::start_dns(lab)?;
    steps.say("kubelets", "started a cluster without a pod network");
    let directory = kustomization(lab)?;
    kubectl(lab)
        .args(["apply", "--server-side", "-k", &text(&directory)])
        .run()?;
    steps.say(
        "manifests",
        &format!("ran kubectl apply -k {}", directory.display()),
    );
    unmanaged::apply(lab)?;
    wait_for_rollout(lab)?;
    objects::write_accounts(lab)?;
    steps.say("daemons", "the overlay's pods and all nodes are ready");
    services::create(lab)
}

/// Adds a node to the running cluster.
pub(crate) fn join(lab: &Lab, node: &Node) -> Result<()> {
    start_node(lab, node, &lab.dir().join(ARCHIVE))?;
    unmanaged::apply(lab)?;
    wait_for_rollout(lab)
}

fn start_node(lab: &Lab, node: &Node, archive: &Path) -> Result<()> {
    std::fs::create_dir_all(lab.ovs_dir(&node.name))?;
    if lab.values.layout.dual_homed {
        crate::racks::wiring::connect_dual_homed(lab, node)?;
    } else {
        connect(lab, node)?;
    }
    kubelets::start_node(lab, node)?;
    let directory = node_path(lab, &node.name, "/etc/kubernetes")?;
    std::fs::create_dir_all(&directory)?;
    std::fs::copy(
        objects::kubeconfig_of(lab, "admin"),
        directory.join("kubelet.conf"),
    )?;
    let file = File::open(archive).with_context(|| text(archive))?;
    let import = on_node(lab, &node.name)?
        .words(&format!(
            "ctr --namespace k8s.io images import --base-name {REPOSITORY} -"
        ))
        .with(|command| {
            command
                .stdin(file)
                .stdout(Stdio::null())
                .stderr(Stdio::piped());
        });
    let output = import.spawn()?.wait_with_output()?;
    ensure!(
        output.status.success(),
        "importing the images: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    link_sockets(lab, &node.name)
}

/// Gives a node a NIC with its addresses and a default route.
fn connect(lab: &Lab, node: &Node) -> Result<()> {
    let (namespace, underlay) = (lab.namespace(&node.name), lab.namespace("underlay"));
    netns::add(&namespace, lab.values.has(Family::V6))?;
    let (port, mtu) = (link::underlay_port(node), lab.outward.underlay_mtu);
    let addresses = link::addresses(lab, node.index, UPLINK);
    // The checks recognize a node by its link-local address.
    let mac = crate::values::mac(lab.address(node));
    let routers = lab.values.default_routers(node.index).into_iter();
    let routes: String = routers
        .map(|router| format!("\nroute add default via {router}"))
        .collect();
    batch(
        &namespace,
        &format!(
            "link add {UPLINK} mtu {mtu} type veth peer name {port} netns {underlay} mtu {mtu}
             {addresses}link set {UPLINK} address {mac} up{routes}"
        ),
    )?;
    let segment = lab.values.segment(node.index);
    batch(
        &underlay,
        &format!("link set {port} group {segment} master {BRIDGE} up"),
    )?;
    // Like a physical switch, the underlay delivers complete frames.
    link::no_offload(&underlay, &port)
}

/// Lets the checks find the sockets of the overlay's daemons where other labs have theirs.
fn link_sockets(lab: &Lab, node: &str) -> Result<()> {
    let directory = lab.ovs_dir(node);
    for (parent, socket) in [
        ("openvswitch", "db.sock"),
        ("openvswitch", "br-ex.mgmt"),
        ("openvswitch", "br-int.mgmt"),
        ("ovn", "ovnnb_db.sock"),
        ("ovn", "ovnsb_db.sock"),
    ] {
        symlink(
            node_path(lab, node, &format!("/run/{parent}/{socket}"))?,
            directory.join(socket),
        )?;
    }
    Ok(symlink(
        node_path(lab, node, "/run/frr")?,
        lab.frr_dir(node),
    )?)
}

/// Writes the kustomization that an administrator would, and returns its directory.
fn kustomization(lab: &Lab) -> Result<PathBuf> {
    let name = lab.outward.overlay.as_deref().unwrap_or("cni");
    let overlay = std::fs::canonicalize(lab.places.manifests.with_file_name(name))?;
    let registry = if name == "cni" { "" } else { "localhost/" };
    let directory = lab.dir().join("cluster");
    std::fs::create_dir_all(&directory)?;
    std::fs::write(
        directory.join("noverlay.conf"),
        crate::daemons::shipped_configuration(lab, name)?,
    )?;
    // kustomize accepts only relative paths.
    let to_root = "/..".repeat(directory.components().count() - 1);
    let images = IMAGES.map(
        |name| json!({"name": format!("{registry}noverlay/{name}"), "newName": REPOSITORY, "newTag": name}),
    );
    let content = json!({
        "resources": [format!(".{to_root}{}", overlay.display())],
        "images": images,
        "configMapGenerator": [{"name": "noverlay-config", "namespace": ACCOUNTS, "behavior": "replace", "files": ["noverlay.conf"]}],
    });
    std::fs::write(
        directory.join("kustomization.yaml"),
        serde_json::to_string_pretty(&content)?,
    )?;
    Ok(directory)
}

fn wait_for_rollout(lab: &Lab) -> Result<()> {
    let count_ready = |path: &str| -> Option<usize> {
        let is_ready = |object: &&Value| {
            let conditions = object
                .pointer("/status/conditions")
                .and_then(Value::as_array);
            let is = |condition: &Value, key, value: &str| {
                condition.get(key).and_then(Value::as_str) == Some(value)
            };
            conditions
                .into_iter()
                .flatten()
                .any(|c| is(c, "type", "Ready") && is(c, "status", "True"))
        };
        Some(items(&get(lab, path).ok()?).iter().filter(is_ready).count())
    };
    let nodes = lab.nodes.len();
    // Five DaemonSets, and two cluster-managers if there are two nodes.
    let pods = 5 * nodes + nodes.min(2);
    let ready = until(ROLLOUT_LIMIT * slower(), Duration::from_secs(1), || {
        let ready_pods = count_ready(&format!("/api/v1/namespaces/{ACCOUNTS}/pods"))?;
        (ready_pods == pods && count_ready("/api/v1/nodes")? == nodes).then_some(())
    });
    if ready.is_none() {
        let show = |words: &str| {
            kubectl(lab)
                .args(["--namespace", ACCOUNTS])
                .words(words)
                .run()
        };
        bail!(
            "the overlay is not ready after {ROLLOUT_LIMIT:?}:\n{}{}",
            show("get nodes,pods -o wide")?,
            show("events --types Warning")?
        );
    }
    Ok(())
}
