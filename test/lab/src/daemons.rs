//! Our daemons: their configuration files, and how they are started.
//!
//! In: a lab and its values. Out: `cluster-manager` twice in the underlay, `node-agent`
//! and `frr-agent` in every node, each as the container that the installed manifests
//! describe: words, user, capabilities, mounts, account. What the lab adds is the text of
//! the configuration file, and where a node has the folders that the manifests name.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use clap::builder::ArgPredicate;
use serde::{Deserialize, Serialize};

use crate::apiserver::{ACCOUNTS, PORT, get};
use crate::container::{Container, Surroundings};
use crate::frr_k8s;
use crate::netns::inside;
use crate::node::pki;
use crate::objects::account;
use crate::process::{self, Start};
use crate::run::each;
use crate::services;
use crate::state::{Lab, Node, text, write_whole};
use crate::up::own_program;
use crate::values::{SNAT_PORTS, Values};

/// Names of the programs.
pub(crate) const PROGRAMS: [&str; 3] = ["cluster-manager", "node-agent", "frr-agent"];
/// Profiles of the managed fabric.
pub(crate) const PROFILES: [&str; 2] = ["resilient", "compat"];
/// Topologies of the managed fabric.
pub(crate) const TOPOLOGIES: [&str; 3] = ["full-mesh", "route-reflector", "auto"];
/// Where `topology = auto` changes it, if not at the usual numbers of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Args, Serialize, Deserialize)]
pub(crate) struct AutoTopology {
    /// Sets `[bgp-managed] auto-reflectors-above`.
    #[arg(long, value_name = "NODES", conflicts_with = "example")]
    pub(crate) auto_reflectors_above: Option<u32>,
    /// Sets `[bgp-managed] auto-full-mesh-below`.
    #[arg(long, value_name = "NODES", conflicts_with = "example")]
    pub(crate) auto_full_mesh_below: Option<u32>,
}

impl AutoTopology {
    /// The keys that are set, each in a line.
    fn keys(self) -> String {
        let above = self.auto_reflectors_above;
        let above = above.map(|nodes| format!("auto-reflectors-above = {nodes}\n"));
        let below = self.auto_full_mesh_below;
        let below = below.map(|nodes| format!("auto-full-mesh-below = {nodes}\n"));
        above.unwrap_or_default() + &below.unwrap_or_default()
    }
}

/// Who routes what leaves pods, and with which address it leaves.
#[derive(Debug, Clone, PartialEq, Eq, Args, Serialize, Deserialize)]
pub(crate) struct Outward {
    /// Sets `[gateway] mode`.
    #[arg(long, value_parser = ["shared", "local"], default_value = "shared", conflicts_with = "example")]
    #[arg(default_value_ifs = [("dual_homed", "true", "local"), ("overlay", "cni-routed", "local"), ("settings", "cni-routed", "local")])]
    pub(crate) gateway_mode: String,
    /// Sets `[default] transport`.
    #[arg(long, value_parser = ["no-overlay", "geneve"], default_value = "no-overlay", conflicts_with = "example")]
    #[serde(default)]
    pub(crate) transport: String,
    /// Sets `[no-overlay] outbound-snat`. If disabled, the external host gets routes to the pods.
    #[arg(long, value_parser = ["enabled", "disabled"], default_value = "enabled", conflicts_with = "example")]
    pub(crate) outbound_snat: String,
    /// Sets `[no-overlay] routing`. If unmanaged, the lab writes a full-mesh FRRConfiguration, and packets for a pod subnet
    /// without a route go to the default router. With racks, the default is unmanaged, and the nodes peer with their leaves.
    #[arg(long, value_parser = ["managed", "unmanaged"], default_value = "managed", conflicts_with_all = ["example", "topology", "profile"])]
    #[arg(
        default_value_if("racks", ArgPredicate::IsPresent, "unmanaged"),
        default_value_if("dual_homed", "true", "unmanaged")
    )]
    #[serde(default = "managed")]
    pub(crate) routing: String,
    /// The Open vSwitch datapath. kernel needs the openvswitch module.
    #[arg(long, value_parser = ["userspace", "kernel"], default_value = "userspace")]
    pub(crate) datapath: String,
    /// Sets `[ovnkubernetesfeature] advertised-udn-isolation-mode`.
    #[arg(long, value_parser = ["strict", "loose"], default_value = "strict", conflicts_with = "example")]
    #[serde(default)]
    pub(crate) isolation: String,
    /// Run noverlay in adopt mode with the OVN-Kubernetes simulator. User-defined networks must be NAME=geneve:SUBNET/HOST or NAME=SUBNET/HOST.
    #[arg(long, conflicts_with_all = ["example", "transport"])]
    #[serde(default)]
    pub(crate) adopt: bool,
    /// MTU of the links between nodes. Pods get the same MTU, or 100 bytes less with Geneve.
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(1380..=9216), default_value = "1500")]
    #[serde(default = "ethernet")]
    pub(crate) underlay_mtu: u32,
    /// Turns on all keys of `[pod-network]`, and attaches pods through noverlay's CNI plugin (build mode only).
    #[arg(long, conflicts_with_all = ["adopt", "ovn_kubernetes"])]
    #[serde(default)]
    pub(crate) pod_network: bool,
    /// Run real pods: kubelet and containerd on each node, the scheduler, the controller manager and CoreDNS. Implies --pod-network,
    /// except with --ovn-kubernetes.
    #[arg(long, conflicts_with_all = ["adopt", "network"])]
    #[serde(default)]
    pub(crate) kubelets: bool,
    /// Start the nodes with a plain NIC, and install the whole pod network with `kubectl apply -k` of this overlay.
    #[arg(long, value_parser = ["cni", "cni-routed"], requires = "kubelets", conflicts_with_all = ["seed", "without", "example", "frr_k8s", "ovn_kubernetes",
        "profile", "topology", "auto_reflectors_above", "auto_full_mesh_below", "transport", "outbound_snat", "isolation", "datapath"])]
    #[serde(default)]
    pub(crate) overlay: Option<String>,
    /// Configure the daemons with this overlay's noverlay.conf, and the lab's address ranges. Implies --pod-network.
    #[arg(long, value_name = "OVERLAY", value_parser = ["cni", "cni-routed"], conflicts_with_all = ["overlay", "adopt", "ovn_kubernetes", "seed", "example",
        "profile", "topology", "auto_reflectors_above", "auto_full_mesh_below", "transport", "outbound_snat", "isolation", "no_uplink", "dual_homed", "gateway_mode"])]
    #[serde(default)]
    pub(crate) settings: Option<String>,
    /// Run the OVN and Open vSwitch that are installed in this directory (`bin`, `sbin` and `share`), instead of the machine's.
    #[arg(long, value_name = "DIR", value_parser = crate::ovn_kubernetes::ovn_directory, conflicts_with_all = ["ovn_kubernetes", "overlay"])]
    #[serde(default)]
    pub(crate) ovn: Option<PathBuf>,
    /// Run OVN-Kubernetes in its own no-overlay mode, for comparison. Of noverlay, only frr-agent runs, and the only check is that
    /// the pods reach each other. The pod MTU is the same as in adopt mode.
    #[arg(long, requires = "ovn_kubernetes", conflicts_with_all = ["network", "routing", "outbound_snat"])]
    #[serde(default)]
    pub(crate) native_no_overlay: bool,
    /// Sets `[no-overlay] path` (adopt mode).
    #[arg(long, value_parser = ["auto", "direct", "host"], conflicts_with_all = ["example", "overlay"])]
    #[serde(default)]
    pub(crate) path: Option<String>,
    /// Sets `[no-overlay] probe-interval`; 0 turns probes off. Use 2000 on a busy machine, so that probes do not time out.
    #[arg(long, value_name = "MS", conflicts_with_all = ["example", "overlay"])]
    #[serde(default)]
    pub(crate) probe_interval: Option<u32>,
    /// Sets `[no-overlay] fallback = geneve` (build mode).
    #[arg(long, conflicts_with_all = ["example", "overlay", "adopt", "ovn_kubernetes"])]
    #[serde(default)]
    pub(crate) fallback: bool,
    /// Sets `[gateway] fast-path = true` (adopt mode).
    #[arg(long, conflicts_with_all = ["example", "overlay"])]
    #[serde(default)]
    pub(crate) fast_path: bool,
    /// Leave the NIC to the host, as the overlay cni-routed does (needs --gateway-mode local).
    #[arg(long, conflicts_with_all = ["example", "overlay", "adopt", "ovn_kubernetes", "dual_homed"])]
    #[serde(default)]
    pub(crate) no_uplink: bool,
    /// Run OVN-Kubernetes or its simulator with this option, as OpenShift does (needs --adopt or --ovn-kubernetes).
    #[arg(long)]
    #[serde(default)]
    pub(crate) disable_snat_multiple_gws: bool,
}

/// Who routes where nothing else is said.
fn managed() -> String {
    "managed".to_owned()
}

/// What links have that nobody changed, bytes.
fn ethernet() -> u32 {
    1500
}

impl Outward {
    /// The kernel of the node routes, not OVN's gateway router.
    pub(crate) fn is_local(&self) -> bool {
        self.gateway_mode == "local"
    }

    /// Sessions between nodes are made by the cluster-manager.
    pub(crate) fn is_managed(&self) -> bool {
        self.routing == "managed"
    }

    /// Advertised networks reach each other where the physical network lets them.
    pub(crate) fn is_loose(&self) -> bool {
        self.isolation == "loose"
    }

    fn isolation_section(&self) -> &'static str {
        if self.is_loose() {
            "\n[ovnkubernetesfeature]\nadvertised-udn-isolation-mode = loose\n"
        } else {
            ""
        }
    }

    /// The `[no-overlay]` keys for paths. Keys that were not given are left out, because older daemons do not know them.
    fn path_keys(&self) -> String {
        let path = self.path.as_ref().map(|path| format!("path = {path}\n"));
        let interval = self.probe_interval;
        let interval = interval.map(|ms| format!("probe-interval = {ms}\n"));
        let fallback = if self.fallback {
            "fallback = geneve\n"
        } else {
            ""
        };
        let fast_path = if self.fast_path {
            "[gateway]\nfast-path = true\n[no-overlay]\n"
        } else {
            ""
        };
        path.unwrap_or_default() + &interval.unwrap_or_default() + fallback + fast_path
    }

    /// Pods of the default network reach each other over tunnels.
    pub(crate) fn is_overlay(&self) -> bool {
        self.transport == "geneve"
    }

    /// `[default] mtu`: what the underlay leaves.
    pub(crate) fn mtu(&self) -> u32 {
        if self.is_overlay() {
            self.underlay_mtu - 100
        } else {
            self.underlay_mtu
        }
    }

    /// What leaves the cluster bears the node's address.
    pub(crate) fn is_translated(&self) -> bool {
        self.outbound_snat == "enabled"
    }

    /// `Bridge.datapath_type`.
    pub(crate) fn datapath_type(&self) -> &'static str {
        if self.by_kernel() { "system" } else { "netdev" }
    }

    /// Packets are the kernel module's.
    pub(crate) fn by_kernel(&self) -> bool {
        self.datapath == "kernel"
    }

    /// One line that shows all.
    pub(crate) fn shown(&self) -> String {
        let Self {
            gateway_mode,
            transport,
            outbound_snat,
            routing,
            datapath,
            underlay_mtu,
            isolation,
            adopt,
            pod_network,
            kubelets,
            overlay,
            settings,
            ovn: _,
            native_no_overlay: _,
            path: _,
            probe_interval: _,
            fallback: _,
            fast_path: _,
            no_uplink,
            disable_snat_multiple_gws,
        } = self;
        let mut more: Vec<String> = self
            .path_keys()
            .lines()
            .filter(|line| !line.starts_with('['))
            .map(str::to_owned)
            .collect();
        more.extend(settings.iter().map(|name| format!("settings of {name}")));
        more.extend(no_uplink.then(|| "no uplink".to_owned()));
        more.extend(disable_snat_multiple_gws.then(|| "disable-snat-multiple-gws".to_owned()));
        let more: String = more.iter().flat_map(|text| [", ", text.as_str()]).collect();
        let overlay = overlay
            .as_ref()
            .map(|name| format!(", overlay {name}"))
            .unwrap_or_default();
        let kubelets = if *kubelets { ", kubelets" } else { "" };
        let pod_network = if *pod_network { ", pod network" } else { "" };
        let transport = if *adopt { "no-overlay" } else { transport };
        format!(
            "transport {transport}, gateway mode {gateway_mode}, outbound SNAT {outbound_snat}, {routing} routing, {isolation} isolation, {datapath} datapath, MTU {underlay_mtu}{pod_network}{kubelets}{overlay}{more}"
        )
    }
}

/// Identities of the two managers.
pub(crate) const MANAGERS: [&str; 2] = ["cm-a", "cm-b"];
/// Where they serve readiness and metrics.
const MANAGER_PORTS: [u16; 2] = [9103, 9104];
/// Our daemons of a node, and where they do.
const AGENTS: [(&str, u16); 2] = [("node-agent", 9101), ("frr-agent", 9102)];

/// Are all programs there that this lab is to run?
pub(crate) fn check(lab: &Lab) -> Result<()> {
    for program in PROGRAMS {
        let path = lab.places.daemons.join(program);
        if runs(lab, program) && !path.exists() {
            bail!(
                "{} does not exist (built by hack/lab, or set NOVERLAY_BIN_DIR)",
                path.display()
            );
        }
    }
    Ok(())
}

/// Is this program part of the lab, or was it left out?
fn runs(lab: &Lab, program: &str) -> bool {
    let replaced = program == "frr-agent" && lab.frr_k8s.is_some();
    let is_unused = program != "frr-agent" && lab.outward.native_no_overlay;
    lab.without.as_deref() != Some(program) && !replaced && !is_unused
}

/// Starts both managers.
pub(crate) fn start_managers(lab: &Lab) -> Result<()> {
    managers().try_for_each(|spec| start(lab, &spec))?;
    publish_config(lab)
}

/// Writes the managers' configuration files anew, under the running managers.
pub(crate) fn configure_managers(lab: &Lab) -> Result<()> {
    managers().try_for_each(|spec| write_config(lab, &spec).map(drop))?;
    publish_config(lab)
}

fn publish_config(lab: &Lab) -> Result<()> {
    crate::objects::set_configuration(lab, &common_config(lab, "underlay")?)
}

/// The same with the node-agents'.
pub(crate) fn configure_agents(lab: &Lab) -> Result<()> {
    let all = lab.nodes.iter().flat_map(agents);
    let mut of_nodes = all.filter(|spec| spec.program == "node-agent");
    of_nodes.try_for_each(|spec| write_config(lab, &spec).map(drop))
}

/// The same with the node-agent of one node.
pub(crate) fn configure_node_agent(lab: &Lab, node: &Node) -> Result<()> {
    let mut of_node = agents(node).filter(|spec| spec.program == "node-agent");
    of_node.try_for_each(|spec| write_config(lab, &spec).map(drop))
}

fn managers() -> impl Iterator<Item = Spec<'static>> {
    MANAGERS.iter().zip(MANAGER_PORTS).map(|(name, port)| Spec {
        node: "underlay",
        name,
        program: "cluster-manager",
        kind: "deployments",
        port,
    })
}

/// Starts the agents of a node.
pub(crate) fn start_agents(lab: &Lab, node: &Node) -> Result<()> {
    for spec in agents(node) {
        start(lab, &spec)?;
    }
    match lab.frr_k8s {
        Some(_) => frr_k8s::start(lab, &node.name),
        None => Ok(()),
    }
}

/// Starts managers and agents.
pub(crate) fn start_all(lab: &Lab) -> Result<()> {
    start_managers(lab)?;
    each(&lab.nodes, |node| start_agents(lab, node))
        .into_iter()
        .collect()
}

/// Starts the node-agent alone.
pub(crate) fn start_node_agent(lab: &Lab, node: &Node) -> Result<()> {
    let mut all = agents(node).filter(|spec| spec.program == "node-agent");
    all.try_for_each(|spec| start(lab, &spec))
}

fn agents(node: &Node) -> impl Iterator<Item = Spec<'_>> {
    let all = AGENTS.into_iter();
    all.map(|(program, port)| Spec {
        node: &node.name,
        name: program,
        program,
        kind: "daemonsets",
        port,
    })
}

struct Spec<'a> {
    /// Node, or `underlay`.
    node: &'a str,
    /// Name among the node's daemons.
    name: &'a str,
    /// File name of the program, and name of the object that has its pod template.
    program: &'a str,
    /// Plural of that object's kind.
    kind: &'a str,
    /// Where it serves metrics and health.
    port: u16,
}

fn start(lab: &Lab, spec: &Spec<'_>) -> Result<()> {
    if !runs(lab, spec.program) {
        return Ok(());
    }
    let dir = lab.node_dir(spec.node);
    write_config(lab, spec)?;
    let file = write_container(lab, spec)?;
    let argv = [
        text(&own_program()?),
        "--name".to_owned(),
        lab.name.clone(),
        "container".to_owned(),
        text(&file),
    ];
    let start = Start {
        node: spec.node.to_owned(),
        name: spec.name.to_owned(),
        argv: argv.to_vec(),
        env: Vec::new(),
        log: dir.join(format!("{}.log", spec.name)),
        pidfile: None,
    };
    process::start(lab, start, 0).map(drop)
}

/// Makes an agent's next start use the pod template that the API server has now, as a rollout does.
pub(crate) fn renew(lab: &Lab, node: &str, name: &str) -> Result<()> {
    let all = lab.nodes.iter().flat_map(agents);
    let mut found = all.filter(|spec| (spec.node, spec.name) == (node, name));
    let spec = found.next();
    let spec = spec.with_context(|| {
        format!("{name} on {node}: only node-agent and frr-agent can be renewed")
    })?;
    write_container(lab, &spec).map(drop)
}

fn write_container(lab: &Lab, spec: &Spec<'_>) -> Result<PathBuf> {
    let container = container(lab, spec)
        .with_context(|| format!("container of {} {}", spec.kind, spec.program))?;
    let file = lab
        .node_dir(spec.node)
        .join(spec.name)
        .join("container.json");
    std::fs::write(&file, serde_json::to_string_pretty(&container)?)?;
    Ok(file)
}

/// The container of a daemon, by the object that the API server holds.
fn container(lab: &Lab, spec: &Spec<'_>) -> Result<Container> {
    let (kind, name) = (spec.kind, spec.program);
    let path = format!("/apis/apps/v1/namespaces/{ACCOUNTS}/{kind}/{name}");
    let object = get(lab, &path)?;
    let template = object.pointer("/spec/template").context("no template")?;
    let user = template.pointer("/spec/serviceAccountName");
    let user = user.and_then(serde_json::Value::as_str);
    let around = Surroundings {
        programs: lab.places.daemons.clone(),
        images: lab.places.images.clone(),
        fields: BTreeMap::from([
            ("spec.nodeName", spec.node.to_owned()),
            ("metadata.name", spec.name.to_owned()),
        ]),
        config: config_dir(lab, spec),
        account: account(lab, user.context("no serviceAccountName")?),
        host: host(lab, spec.node),
        server: (lab.values.api_address().to_string(), PORT),
    };
    Container::of(template, &around)
}

/// The folders of a node that the manifests mount.
fn host(lab: &Lab, node: &str) -> BTreeMap<&'static str, PathBuf> {
    if node == "underlay" {
        return BTreeMap::new();
    }
    let (ovs, frr) = (lab.ovs_dir(node), lab.frr_dir(node));
    BTreeMap::from([
        ("/run/noverlay", crate::pods::plugin::run_dir(lab, node)),
        // Its files belong to the network namespace of the process that opens them.
        ("/proc/sys/net/netfilter", "/proc/sys/net/netfilter".into()),
        ("/var/run/ovn", ovs.clone()),
        ("/var/run/openvswitch", ovs),
        ("/var/run/frr", frr.clone()),
        ("/etc/frr", frr),
    ])
}

/// What each of our daemons of a node, or of the underlay, answers to a path (`/readyz`, `/metrics`); `None` where it answers nothing.
pub(crate) fn answers(lab: &Lab, node: &str, path: &str) -> Vec<(&'static str, Option<String>)> {
    let all: Vec<(&str, u16)> = match node {
        "underlay" => MANAGERS.into_iter().zip(MANAGER_PORTS).collect(),
        _ => AGENTS.into(),
    };
    each(&all, |(daemon, port)| {
        (*daemon, fetch(lab, node, *port, path))
    })
}

/// The metrics of a node's node-agent, if it answers.
pub(crate) fn node_agent_metrics(lab: &Lab, node: &str) -> Option<String> {
    let [(_, port), _] = AGENTS;
    fetch(lab, node, port, "/metrics")
}

/// The metrics of a node's frr-agent, if it answers.
pub(crate) fn frr_agent_metrics(lab: &Lab, node: &str) -> Option<String> {
    let [_, (_, port)] = AGENTS;
    fetch(lab, node, port, "/metrics")
}

/// The body of the response to an HTTP GET on a node's loopback address.
fn fetch(lab: &Lab, node: &str, port: u16, path: &str) -> Option<String> {
    let response = inside(&lab.namespace(node), || {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    });
    let response = response.ok()?;
    let (_, body) = response.split_once("\r\n\r\n")?;
    Some(body.trim().to_owned())
}

/// Those of our daemons of a node, or of the underlay, that are not ready, and what they say of it.
pub(crate) fn not_ready(lab: &Lab, node: &str) -> Vec<(&'static str, String)> {
    let said = answers(lab, node, "/readyz").into_iter();
    let said = said.map(|(daemon, said)| (daemon, said.unwrap_or_else(|| "no answer".to_owned())));
    said.filter(|(_, said)| said != "ok").collect()
}

/// Becomes the container that a file describes.
pub(crate) fn become_container(file: &Path) -> Result<()> {
    let described = std::fs::read_to_string(file).with_context(|| text(file))?;
    let container: Container = serde_json::from_str(&described).with_context(|| text(file))?;
    container.run(&file.with_extension("root"))
}

/// Writes the configuration file and gives its folder, which stands for the ConfigMap.
fn write_config(lab: &Lab, spec: &Spec<'_>) -> Result<PathBuf> {
    let folder = config_dir(lab, spec);
    std::fs::create_dir_all(&folder)?;
    let content = common_config(lab, spec.node)? + &own_section(lab, spec, &folder)?;
    if lab.outward.pod_network {
        std::fs::create_dir_all(crate::pods::plugin::run_dir(lab, spec.node))?;
    }
    write_whole(&folder.join("noverlay.conf"), &content)?;
    Ok(folder)
}

fn config_dir(lab: &Lab, spec: &Spec<'_>) -> PathBuf {
    lab.node_dir(spec.node).join(spec.name).join("config")
}

/// The part of the file that all daemons of a node have.
fn common_config(lab: &Lab, node: &str) -> Result<String> {
    let mut content = cluster_sections(lab, node)?;
    if lab.outward.pod_network && lab.outward.settings.is_none() {
        content += "\n[pod-network]\ncni = true\nservices = true\nnetwork-policy = true\n";
    }
    Ok(content)
}

/// The `[gateway]` keys that lead out of a node.
fn exit_key(lab: &Lab, node: &str) -> String {
    let bypass = if lab.outward.pod_network {
        "\npod-bypass = true"
    } else {
        ""
    };
    if lab.is_host_routed() {
        return format!("allow-no-uplink = true{bypass}");
    }
    next_hop_key(lab, node) + bypass
}

fn next_hop_key(lab: &Lab, node: &str) -> String {
    let index = lab.node(node).map_or(Values::API, |node| node.index);
    let routers = lab.values.default_routers(index);
    let routers: Vec<String> = routers.iter().map(ToString::to_string).collect();
    format!("next-hop = {}", routers.join(", "))
}

/// An overlay's `noverlay.conf`, with the lab's address ranges and the options that were given.
pub(crate) fn shipped_configuration(lab: &Lab, overlay: &str) -> Result<String> {
    let directory = lab.places.manifests.with_file_name(overlay);
    let file = directory.join("noverlay.conf");
    let shipped = std::fs::read_to_string(&file).with_context(|| text(&file))?;
    let subnets = lab.values.default_network()?.cluster_subnets();
    let values = [
        ("cluster-subnets", subnets),
        ("service-cidrs", services::ranges(lab)?),
        ("routing", lab.outward.routing.clone()),
    ];
    let edit = |line: &str| match values.iter().find(|(key, _)| line.starts_with(key)) {
        Some((key, value)) => format!("{key} = {value}\n"),
        None => format!("{line}\n"),
    };
    let mut text: String = shipped.lines().map(edit).collect();
    if lab.outward.is_local() && !lab.is_host_routed() {
        text += "[gateway]\nmode = local\n";
    }
    if let Some(interval) = lab.bfd_interval {
        text += &format!("[bgp-managed]\nbfd-interval = {interval}\n");
    }
    Ok(format!("{text}[no-overlay]\n{}", lab.outward.path_keys()))
}

/// What holds in the whole cluster, and the node's default routers.
fn cluster_sections(lab: &Lab, node: &str) -> Result<String> {
    if let Some(example) = &lab.example {
        return example.config();
    }
    if let Some(overlay) = &lab.outward.settings {
        // In the overlay, node-setup adds the next hop.
        let exit =
            (!lab.is_host_routed()).then(|| format!("[gateway]\n{}\n", next_hop_key(lab, node)));
        return Ok(shipped_configuration(lab, overlay)? + &exit.unwrap_or_default());
    }
    let v = &lab.values;
    let network = v.default_network()?;
    let (transport, ovn) = match &lab.adopted {
        Some(transport) => (transport, "topology = adopt\nnetworks = observe"),
        None => (&lab.outward.transport, "topology = build\nnetworks = own"),
    };
    let without_overlay = no_overlay_section(&lab.outward, transport);
    let fabric = fabric_section(lab);
    let isolation = lab.outward.isolation_section();
    let services = services::section(lab)?;
    Ok(format!(
        "[default]
transport = {transport}
cluster-subnets = {}
mtu = {}

{without_overlay}{fabric}[gateway]
mode = {}
interface = br-ex
v4-masquerade-subnet = 169.254.0.0/17
v6-masquerade-subnet = fd69::/112
{}
{}ephemeral-port-range = {}-{}

[ovn]
{ovn}
{isolation}{services}",
        network.cluster_subnets(),
        lab.outward.mtu(),
        lab.outward.gateway_mode,
        exit_key(lab, node),
        network.join_keys(),
        SNAT_PORTS.start(),
        SNAT_PORTS.end(),
    ))
}

/// The `[no-overlay]` section. With Geneve only the keys for paths remain, which also apply to user-defined networks.
fn no_overlay_section(outward: &Outward, transport: &str) -> String {
    let mut keys = outward.path_keys();
    if transport != "geneve" {
        let (snat, routing) = (&outward.outbound_snat, &outward.routing);
        keys = format!("outbound-snat = {snat}\nrouting = {routing}\n{keys}");
    }
    if keys.is_empty() {
        return keys;
    }
    format!("[no-overlay]\n{keys}\n")
}

/// What the cluster-manager makes sessions between nodes of; nothing where an administrator does for the only network.
fn fabric_section(lab: &Lab) -> String {
    if !lab.outward.is_managed() && lab.networks.is_empty() {
        return String::new();
    }
    // The simulator must receive a network without a tunnel unrouted, as OVN-Kubernetes builds it.
    let is_before_handover = lab.outward.adopt && lab.adopted.is_none();
    if is_before_handover && !crate::beside::users::no_tunnel::all(lab).is_empty() {
        return String::new();
    }
    let bfd = lab.bfd_interval.map(|ms| format!("bfd-interval = {ms}\n"));
    format!(
        "[bgp-managed]
topology = {}
{}as-number = {}
frr-namespace = frr-k8s-system
profile = {}

",
        lab.topology,
        lab.auto.keys() + &bfd.unwrap_or_default(),
        lab.values.as_number,
        lab.profile,
    )
}

/// Where this daemon serves metrics (several run on one host here, and nobody else is to ask them), where its Northbound database is,
/// if not where the manifests have it, and how long a reload of FRR may take.
fn own_section(lab: &Lab, spec: &Spec<'_>, folder: &Path) -> Result<String> {
    let metrics = format!("\n[metrics]\nbind-address = 127.0.0.1:{}\n", spec.port);
    let more = match spec.program {
        "node-agent" => pki::north_section(lab, spec.node, folder)?,
        // The kernel's datapath is that of an emulated machine: a reload that is ended half way is worse than one that takes long.
        "frr-agent" if lab.outward.by_kernel() => "\n[frr]\nreload-timeout = 300\n".to_owned(),
        _ => String::new(),
    };
    Ok(metrics + &more)
}
