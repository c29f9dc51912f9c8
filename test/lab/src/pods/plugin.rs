//! Attaches pods through `noverlay-cni`, as a kubelet and its container runtime would.
//!
//! Each pod has a Pod object whose status reports its addresses, and a network namespace without processes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Subcommand;
use ipnet::IpNet;
use serde_json::{Value, json};

use crate::apiserver::{get, kubectl};
use crate::family::Family;
use crate::netns;
use crate::run::{Tool, slower, tell, tool, until};
use crate::state::{Lab, Pod, PodAddress, text};

/// The CNI error code that asks the runtime to try again later.
const TRY_AGAIN: u64 = 11;

/// `hack/lab pod`.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Create a Pod, attach it and print the addresses of its primary network. `hack/lab exec NAMESPACE.NAME` enters it.
    Add {
        /// The node's name.
        node: String,
        /// The pod's name.
        #[arg(id = "pod", value_name = "NAME")]
        name: String,
        /// The pod's namespace, which is created if it does not exist.
        #[arg(long, short, default_value = "default")]
        namespace: String,
        /// A label. May be repeated.
        #[arg(long, short, value_name = "KEY=VALUE", value_parser = pair)]
        label: Vec<(String, String)>,
        /// A named container port, such as http=8080 or dns=53/UDP. May be repeated.
        #[arg(long, value_name = "NAME=PORT[/PROTOCOL]", value_parser = pair)]
        port: Vec<(String, String)>,
    },
    /// Detach a pod and delete its Pod.
    Remove {
        /// The pod's name.
        #[arg(id = "pod", value_name = "NAME")]
        name: String,
        /// The pod's namespace.
        #[arg(long, short, default_value = "default")]
        namespace: String,
    },
}

fn pair(text: &str) -> Result<(String, String)> {
    let (key, value) = text.split_once('=').context("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// A pod to attach.
#[derive(Debug, Clone, Default)]
pub(crate) struct Spec {
    /// The node's name.
    pub(crate) node: String,
    /// The Pod's namespace.
    pub(crate) namespace: String,
    /// The Pod's name.
    pub(crate) name: String,
    /// The Pod's labels.
    pub(crate) labels: BTreeMap<String, String>,
    /// `containers[0].ports`.
    pub(crate) ports: Vec<Value>,
}

/// Runs `hack/lab pod`.
pub(crate) fn run(lab: &Lab, command: Command) -> Result<()> {
    let is_upstream = lab.ovn_kubernetes.is_some() && matches!(command, Command::Add { .. });
    ensure!(
        lab.outward.pod_network || is_upstream,
        "this command needs a lab that was started with --pod-network"
    );
    match command {
        Command::Add {
            node,
            name,
            namespace,
            label,
            port,
        } => {
            lab.node(&node)?;
            let netns = lab.namespace(&format!("{namespace}.{name}"));
            let spec = Spec {
                node,
                namespace,
                name,
                labels: label.into_iter().collect(),
                ports: port.iter().map(container_port).collect::<Result<_>>()?,
            };
            tell(&add(lab, &spec, &netns)?.shown());
            Ok(())
        }
        Command::Remove { name, namespace } => remove(lab, &namespace, &name),
    }
}

fn container_port((name, value): &(String, String)) -> Result<Value> {
    let (number, protocol) = value.split_once('/').unwrap_or((value, "TCP"));
    let number: u16 = number.parse().with_context(|| format!("port {value:?}"))?;
    Ok(json!({"name": name, "containerPort": number, "protocol": protocol}))
}

/// The directory that the node-agent sees as `/run/noverlay`.
pub(crate) fn run_dir(lab: &Lab, node: &str) -> PathBuf {
    lab.node_dir(node).join("noverlay")
}

/// The node-agent's CNI socket.
pub(crate) fn socket(lab: &Lab, node: &str) -> PathBuf {
    run_dir(lab, node).join("cni.sock")
}

/// Creates the Pod and the network namespace `netns`, and attaches them. Returns the addresses on the primary network.
pub(crate) fn add(lab: &Lab, spec: &Spec, netns: &str) -> Result<Pod> {
    let (namespace, name) = (&spec.namespace, &spec.name);
    let object = create(lab, spec)?;
    if lab.ovn_kubernetes.is_some() {
        return crate::ovn_kubernetes::cni::add(lab, lab.node(&spec.node)?, namespace, name, netns);
    }
    netns::add(netns, lab.values.has(Family::V6))?;
    let mut last = Value::Null;
    let patience = Duration::from_secs(60) * slower();
    let output = until(patience, Duration::from_millis(200), || {
        let output = plugin(lab, "ADD", &object, netns).and_then(Tool::output);
        let stdout = output.as_ref().map_or(&[][..], |output| &output.stdout);
        last = serde_json::from_slice(stdout).unwrap_or_default();
        (last.get("code") != Some(&TRY_AGAIN.into())).then_some(output)
    });
    if !output.transpose()?.is_some_and(|o| o.status.success()) {
        bail!("attaching pod {namespace}/{name}: {last}");
    }
    let eth0 = addresses(&last, "eth0")?;
    let ips = eth0.iter().map(|a| json!({"ip": a.address}));
    let status = json!({"status": {
        "phase": "Running", "podIP": eth0.first().map(|a| a.address), "podIPs": ips.collect::<Vec<_>>(),
        "conditions": [{"type": "Ready", "status": "True"}],
    }});
    kubectl(lab)
        .args(["patch", "pod", "-n", namespace, name])
        .args(["--subresource=status", "-p", &status.to_string()])
        .run()?;
    let user_defined = addresses(&last, "ovn-udn1")?;
    let addresses = Some(user_defined).filter(|all| !all.is_empty());
    Ok(Pod {
        addresses: addresses.unwrap_or(eth0),
    })
}

/// Detaches a pod, and deletes its network namespace and its Pod.
pub(crate) fn remove(lab: &Lab, namespace: &str, name: &str) -> Result<()> {
    let object = get(lab, &format!("/api/v1/namespaces/{namespace}/pods/{name}"))?;
    let netns = lab.namespace(&format!("{namespace}.{name}"));
    plugin(lab, "DEL", &object, &netns)?.run()?;
    netns::delete(&netns)?;
    kubectl(lab)
        .args(["delete", "pod", "-n", namespace, name])
        .words("--force --grace-period=0")
        .run()
        .map(drop)
}

/// Creates the Pod, with its namespace and ServiceAccount, and returns it.
fn create(lab: &Lab, spec: &Spec) -> Result<Value> {
    let (namespace, name) = (&spec.namespace, &spec.name);
    // An apply would remove the labels that a client-side apply has set.
    if let Err(error) = kubectl(lab).args(["create", "namespace", namespace]).run()
        && !format!("{error:#}").contains("AlreadyExists")
    {
        return Err(error);
    }
    let items = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"namespace": namespace, "name": "default"}},
        {"apiVersion": "v1", "kind": "Pod",
         "metadata": {"namespace": namespace, "name": name, "labels": spec.labels},
         "spec": {"nodeName": spec.node, "automountServiceAccountToken": false, "tolerations": [{"operator": "Exists"}],
                  "containers": [{"name": "lab", "image": "none", "ports": spec.ports}]}},
    ]});
    kubectl(lab)
        .words("apply --server-side --validate=false --field-manager=lab-pods -f -")
        .input(items.to_string())
        .run()?;
    get(lab, &format!("/api/v1/namespaces/{namespace}/pods/{name}"))
}

/// One call of the plugin for a Pod.
fn plugin(lab: &Lab, command: &str, object: &Value, netns: &str) -> Result<Tool> {
    let field = |path: &str| {
        let value = object.pointer(path).and_then(Value::as_str);
        value.with_context(|| format!("the Pod has no {path}"))
    };
    let (node, uid) = (field("/spec/nodeName")?, field("/metadata/uid")?);
    let (namespace, name) = (field("/metadata/namespace")?, field("/metadata/name")?);
    let arguments = format!(
        "IgnoreUnknown=1;K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={name};K8S_POD_UID={uid}"
    );
    let config = json!({"cniVersion": "1.1.0", "name": "noverlay", "type": "noverlay-cni", "socket": socket(lab, node)});
    Ok(tool(&text(&lab.places.daemons.join("noverlay-cni")))
        .inside(&lab.namespace(node))
        .env("CNI_COMMAND", command)
        .env("CNI_CONTAINERID", &uid.replace('-', "").repeat(2))
        .env("CNI_NETNS", &format!("/run/netns/{netns}"))
        .env("CNI_IFNAME", "eth0")
        .env("CNI_ARGS", &arguments)
        .input(config.to_string()))
}

/// The addresses of one interface in a CNI result, IPv4 first.
fn addresses(result: &Value, interface: &str) -> Result<Vec<PodAddress>> {
    let mut found = Vec::new();
    let ips = result.get("ips").and_then(Value::as_array);
    for ip in ips.context("the CNI result has no ips")? {
        let index = ip.get("interface").unwrap_or(&Value::Null);
        if result.pointer(&format!("/interfaces/{index}/name")) == Some(&interface.into()) {
            let address = ip.get("address").and_then(Value::as_str);
            let address: IpNet = address.context("an entry has no address")?.parse()?;
            found.push(PodAddress {
                subnet: address.trunc(),
                address: address.addr(),
            });
        }
    }
    found.sort_by_key(|own| own.address);
    Ok(found)
}
