//! Commands and their arguments.
//!
//! In: the command line and three variables that `hack/lab` sets (where daemons, tools
//! and manifests are). Out: what the command gives; `false` ends with status 1.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Parser, Subcommand};
use nix::sys::signal::Signal;

use crate::daemons::{AutoTopology, Outward};
use crate::example::Example;
use crate::family::Families;
use crate::kubelets;
use crate::networks::{self, UserNetwork};
use crate::objects::kubeconfig_of;
use crate::process::{self, tail};
use crate::racks::cuts;
use crate::racks::layout::Layout;
use crate::run::tell;
use crate::state::{Lab, Places, text};
use crate::up::{Steps, Wanted, own_folder, up};
use crate::values::Values;
use crate::{
    beside, daemons, down, failover, faults, frr_k8s, measure, membership, object_to_route,
    ovn_kubernetes, proof, report, status, supervisor,
};

#[derive(Parser)]
#[command(
    name = "lab",
    about = "Run a noverlay test cluster in network namespaces on this machine",
    after_help = "Examples:
  hack/lab up                       Start three nodes and run the checks
  hack/lab noverlay status          Show the cluster's status
  hack/lab --json prove --only routes
  hack/lab down                     Remove the lab"
)]
struct Arguments {
    /// Name of the lab (1 to 8 lower-case letters or digits). Labs with different names can run at the same time.
    #[arg(long, global = true, default_value = "lab")]
    name: String,
    /// Print results as JSON Lines on stdout, and the usual text on stderr.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Cmd,
}

#[derive(Subcommand)]
#[expect(clippy::large_enum_variant, reason = "there is one of them, once")]
enum Cmd {
    /// Start a lab and run the checks. A running lab with the same options is kept.
    #[command(after_help = "Examples:
  hack/lab up --no-prove
  hack/lab up --families dual --gateway-mode local
  hack/lab up --settings cni-routed
  hack/lab up --kubelets
  hack/lab up --kubelets --overlay cni
  hack/lab up --racks 2
  hack/lab up --dual-homed --kubelets --overlay cni-routed
  hack/lab up --adopt
  hack/lab up --adopt --path host
  hack/lab up --nodes 5 --topology route-reflector
  hack/lab up --network blue=layer2:10.160.0.0/16")]
    Up {
        /// Number of nodes, 1 to 24.
        #[arg(long, default_value_t = 3)]
        nodes: u32,
        /// Generate addresses, names and AS numbers from this seed instead of using the defaults.
        #[arg(long)]
        seed: Option<u64>,
        /// The nodes' IPv4 subnet, /24 or larger.
        #[arg(long, value_name = "CIDR", conflicts_with_all = ["racks", "dual_homed"])]
        underlay: Option<ipnet::Ipv4Net>,
        /// Skip the checks: wait until the lab is healthy and print its status.
        #[arg(long)]
        no_prove: bool,
        /// Do not start this noverlay daemon.
        #[arg(long, value_parser = crate::daemons::PROGRAMS)]
        without: Option<String>,
        /// Sets `[bgp-managed] profile`.
        #[arg(long, value_parser = crate::daemons::PROFILES, default_value = "resilient")]
        profile: String,
        /// Sets `[bgp-managed] topology`.
        #[arg(long, value_parser = crate::daemons::TOPOLOGIES, default_value = "full-mesh")]
        topology: String,
        /// Sets `[bgp-managed] bfd-interval`. Use 2000 on a busy machine, so that BFD sessions do not time out.
        #[arg(long, value_name = "MS", conflicts_with = "example")]
        bfd_interval: Option<u32>,
        #[command(flatten)]
        auto: AutoTopology,
        #[command(flatten)]
        outward: Outward,
        #[command(flatten)]
        layout: Layout,
        /// User-defined networks, separated by commas.
        ///
        /// NAME=SUBNET/HOST          layer 3, no-overlay, managed routing (needs kernel VRF support)
        /// NAME=vrf:SUBNET/HOST      the same with VRF-lite; subnets may overlap (needs local gateway mode)
        /// NAME=geneve:SUBNET/HOST   layer 3 over Geneve, not advertised
        /// NAME=layer2:SUBNET        layer 2 over Geneve, advertised
        ///
        /// HOST is the prefix length per node. For dual stack, join two subnets with "+".
        #[arg(
            long,
            value_name = "NETWORKS",
            value_delimiter = ',',
            conflicts_with = "example",
            verbatim_doc_comment
        )]
        network: Vec<UserNetwork>,
        /// Run this frr-k8s controller binary on each node instead of frr-agent.
        #[arg(long, value_name = "BINARY")]
        frr_k8s: Option<PathBuf>,
        /// Run real OVN-Kubernetes, with noverlay in adopt mode.
        ///
        /// The directory contains `ovnkube`, `ovn-k8s-cni-overlay`, the CRDs in `crds`, and OVN 26.03 with its Open vSwitch installed in `ovn`.
        #[arg(long, value_name = "DIR", conflicts_with_all = ["adopt", "example", "transport"])]
        ovn_kubernetes: Option<PathBuf>,
        /// Use the routers and configuration of an example directory, such as those in docs/examples/routing.
        #[arg(long, value_name = "DIR", conflicts_with_all = ["seed", "profile", "topology"])]
        example: Option<PathBuf>,
        /// IP families of the nodes, the pods and the API server.
        #[arg(long, value_enum, default_value = "ipv4", conflicts_with = "example")]
        families: Families,
        /// Seconds to wait for the pods to reach each other, and then for the lab to become healthy.
        #[arg(long, default_value_t = 120)]
        wait: u64,
    },
    /// Show each node's BGP sessions, routes and pod. Exits with 1 if the lab is unhealthy.
    #[command(after_help = "Example:\n  hack/lab --json status")]
    Status,
    /// Run the end-to-end checks. Exits with 1 if a check fails.
    #[command(after_help = proof::help() + "\nExamples:\n  hack/lab prove --only pod-to-pod,routes\n  hack/lab prove --quiet 5")]
    Prove {
        /// Run only these checks, given by name or number and separated by commas.
        #[arg(long, value_name = "CHECKS", value_delimiter = ',', value_parser = proof::number_of)]
        only: Vec<u8>,
        /// Seconds for which the steady-state check watches for writes.
        #[arg(long, default_value_t = 60)]
        quiet: u64,
        /// Seconds that the node-join check waits for the node to join or leave (default: depends on the number of nodes), and that the withdrawal check waits in build mode (default: 2).
        #[arg(long)]
        patience: Option<u64>,
    },
    /// Measure the daemons' memory, CPU time, and writes to the API server and the databases.
    #[command(
        after_help = "Examples:\n  hack/lab measure --seconds 30\n  hack/lab measure --object-to-route --runs 5"
    )]
    Measure {
        /// Duration of the measurement.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Instead, measure the time from creating an FRRConfiguration until the other nodes have its route.
        #[arg(long)]
        object_to_route: bool,
        /// Number of runs for --object-to-route.
        #[arg(long, default_value_t = 20)]
        runs: usize,
    },
    /// Inject failures under pod traffic and report the longest outage. Exits with 1 if an event fails.
    #[command(after_help = failover::help())]
    Failover {
        #[command(flatten)]
        wanted: failover::Wanted,
    },
    /// Inject faults, and compare `noverlay status` and `noverlay why` with the packets. Exits with 1 on a mismatch.
    ///
    /// Within 15 s of each fault they must name the node and the cause, and within 15 s of its repair they must be clean.
    #[command(after_help = faults::help())]
    Faults {
        #[command(flatten)]
        options: faults::Options,
    },
    /// Inject random faults while pods, Services, policies and nodes change (needs `up --pod-network` or `up --adopt`).
    ///
    /// Exits with 1 if a denied packet arrives, an address is assigned twice, a pod's packet is translated, or state or memory leaks.
    #[command(after_help = "Example:\n  hack/lab soak --minutes 45 --seed 7")]
    Soak {
        #[command(flatten)]
        options: faults::soak::Options,
    },
    /// Cut the first node's links and silence a leaf, under 48 TCP connections (needs `up --dual-homed --pod-network`).
    ///
    /// Exits with 1 if a connection breaks, or a repaired link stays unused.
    #[command(after_help = "Example:\n  hack/lab cut-links --limit 1500")]
    CutLinks {
        #[command(flatten)]
        options: cuts::Options,
    },
    /// Add or remove a node.
    #[command(after_help = "Examples:\n  hack/lab node add n4\n  hack/lab node remove n4")]
    Node {
        #[command(subcommand)]
        change: Change,
    },
    /// Switch the default network between no-overlay and Geneve, and wait for all nodes (adopt mode only).
    #[command(after_help = "Example:\n  hack/lab transport geneve")]
    Transport {
        /// The transport to switch to.
        #[arg(value_parser = ["no-overlay", "geneve"])]
        transport: String,
    },
    /// Compare the OVN-Kubernetes simulator with the recorded behavior of OVN-Kubernetes (needs `up --adopt`).
    ///
    /// Adds third-party rows, rules and routes, changes and deletes some of the simulator's own, and checks which changes survive.
    #[command(
        visible_alias = "check-simulator",
        after_help = "Example:\n  hack/lab check-simulator"
    )]
    CheckImitation,
    /// Check which clients reach pods, and with which source address (adopt mode only).
    ///
    /// Runs the network in each form: no-overlay, advertised overlay and plain Geneve. Checks each form alone and with Services, a
    /// NetworkPolicy and an EgressIP. If the lab has user-defined networks, checks those instead of the default network.
    #[command(after_help = "Example:\n  hack/lab check-access --only no-overlay")]
    CheckAccess {
        /// Check only these forms, separated by commas.
        #[arg(long, value_name = "FORMS", value_delimiter = ',', value_parser = beside::access::names())]
        only: Vec<String>,
    },
    /// Add or remove a pod that has no containers (needs `up --pod-network`).
    #[command(
        after_help = "Examples:\n  hack/lab pod add n1 web --namespace shop --label app=web\n  hack/lab exec shop.web ip address"
    )]
    Pod {
        #[command(subcommand)]
        command: crate::pods::plugin::Command,
    },
    /// Import an OCI or Docker image archive on all nodes (needs `up --kubelets`).
    #[command(after_help = "Example:\n  hack/lab load-image web.tar")]
    LoadImage {
        /// The archive, as `docker save` writes it.
        archive: PathBuf,
    },
    /// Run kubectl as the cluster administrator.
    #[command(after_help = "Example:\n  hack/lab kubectl get noderoutes")]
    Kubectl {
        /// Arguments for kubectl.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run the `noverlay` command with the read-only ServiceAccount from the manifests.
    #[command(after_help = "Example:\n  hack/lab noverlay status")]
    Noverlay {
        /// Arguments for noverlay.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run a command in one of the lab's network namespaces.
    #[command(
        after_help = "Examples:\n  hack/lab exec n1 ovn-nbctl show\n  hack/lab exec n1-pod ip address"
    )]
    Exec {
        /// A node's name, NODE-pod, a router, underlay or outside.
        node: String,
        /// The command and its arguments.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        command: Vec<String>,
    },
    /// Print the last lines of every log on a node, or one daemon's full log.
    #[command(after_help = "Examples:\n  hack/lab logs n1\n  hack/lab logs underlay cm-a")]
    Logs {
        /// A node's name, or underlay for the control plane.
        node: String,
        /// The daemon whose full log to print.
        daemon: Option<String>,
    },
    /// Stop, start, freeze or thaw a daemon. The lab does not report this as a crash.
    #[command(
        after_help = "Examples:\n  hack/lab daemon stop n1 bgpd\n  hack/lab daemon start n1 bgpd"
    )]
    Daemon {
        /// stop sends SIGKILL, end SIGTERM, freeze SIGSTOP and thaw SIGCONT. renew makes an agent's next start use the current pod template.
        #[arg(value_parser = ["stop", "end", "start", "freeze", "thaw", "renew"])]
        action: String,
        /// A node's name, or underlay for the control plane.
        node: String,
        /// The daemon's name, such as bgpd or node-agent.
        daemon: String,
    },
    /// Remove the lab's processes, network namespaces and files.
    #[command(after_help = "Example:\n  hack/lab --name second down")]
    Down,
    #[command(hide = true)]
    Supervise,
    #[command(hide = true)]
    NodeInit { node: String },
    #[command(hide = true)]
    Container { file: PathBuf },
    #[command(hide = true)]
    Reloader { node: String },
    #[command(hide = true)]
    FrrK8s { node: String },
    #[command(hide = true)]
    OvnkubeImitation { node: String },
    #[command(hide = true)]
    AsOvnKubernetes {
        node: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        command: Vec<String>,
    },
    #[command(hide = true)]
    SystemdStandIn,
}

#[derive(Subcommand)]
enum Change {
    /// Add a node and wait until its pod reaches all other pods.
    Add {
        node: String,
        /// The rack to put it in (needs `up --racks`).
        #[arg(long)]
        rack: Option<u32>,
    },
    /// Delete the Node object and shut the node down.
    Remove { node: String },
}

/// Runs the command of the command line.
#[expect(clippy::too_many_lines, reason = "a list of commands")]
pub(crate) fn run() -> Result<bool> {
    let Arguments {
        name,
        json,
        command,
    } = Arguments::parse();
    if json {
        report::enable();
        let has_no_records = matches!(
            command,
            Cmd::Measure { .. }
                | Cmd::Pod { .. }
                | Cmd::LoadImage { .. }
                | Cmd::Kubectl { .. }
                | Cmd::Noverlay { .. }
                | Cmd::Exec { .. }
                | Cmd::Logs { .. }
        );
        if has_no_records {
            bail!("this command does not support --json");
        }
    }
    let steps = Steps::begin();
    match command {
        Cmd::Up {
            nodes,
            seed,
            underlay,
            no_prove,
            without,
            profile,
            topology,
            bfd_interval,
            auto,
            outward,
            layout,
            network,
            frr_k8s,
            ovn_kubernetes,
            example,
            families,
            wait,
        } => {
            let _lock = lock(&name)?;
            let values = match seed {
                Some(seed) => Values::drawn(seed, families),
                None => Values::demonstration(families),
            };
            let values = Values { layout, ..values }.with_underlay(underlay)?;
            let mut outward = outward;
            outward.adopt |= ovn_kubernetes.is_some();
            outward.pod_network |=
                (outward.kubelets && !outward.adopt) || outward.settings.is_some();
            outward.no_uplink |= outward.settings.as_deref() == Some("cni-routed");
            let places = places(outward.kubelets)?;
            networks::check(&network, &values, outward.adopt)?;
            let example = example.map(|folder| Example::read(&folder, &values));
            let example = example.transpose()?;
            if outward.adopt {
                // What it is adopted from.
                "geneve".clone_into(&mut outward.transport);
            }
            if let Some(example) = &example {
                example.apply_to(&mut outward)?;
            }
            let wait = Duration::from_secs(wait);
            let wanted = Wanted {
                name,
                values,
                nodes,
                without,
                profile,
                topology,
                bfd_interval,
                auto,
                outward,
                networks: network,
                frr_k8s: frr_k8s.map(std::path::absolute).transpose()?,
                ovn_kubernetes: ovn_kubernetes.map(std::path::absolute).transpose()?,
                example,
                places,
                wait,
            };
            let mut lab = up(&wanted, steps)?;
            let healthy = if lab.outward.native_no_overlay {
                crate::reach::all_reachable(&lab)
            } else if no_prove {
                status::settle(&lab, wait);
                status::print(&lab)?
            } else {
                // `prove` watches for a full minute.
                let brief = proof::Wanted {
                    quiet: 10,
                    ..proof::Wanted::default()
                };
                proof::prove(&mut lab, &brief)?
            };
            if healthy && lab.outward.kubelets {
                tell(&kubelets::suggestions(&lab));
            }
            Ok(healthy)
        }
        Cmd::Status => status::print(&Lab::running(&name)?),
        Cmd::Prove {
            only,
            quiet,
            patience,
        } => {
            let _lock = lock(&name)?;
            let wanted = proof::Wanted {
                only,
                quiet,
                patience: patience.map(Duration::from_secs),
            };
            proof::prove(&mut Lab::running(&name)?, &wanted)
        }
        Cmd::Measure {
            object_to_route: true,
            runs,
            ..
        } => {
            let _lock = lock(&name)?;
            object_to_route::print(&Lab::running(&name)?, runs)
        }
        Cmd::Measure { seconds, .. } => measure::print(&Lab::running(&name)?, seconds),
        Cmd::Failover { wanted } => locked(&name, |lab| failover::demonstrate(lab, &wanted)),
        Cmd::Faults { options } => locked(&name, |lab| faults::run(lab, &options)),
        Cmd::Soak { options } => locked(&name, |lab| faults::soak::run(lab, &options)),
        Cmd::CutLinks { options } => locked(&name, |lab| cuts::run(lab, &options)),
        Cmd::Node { change } => {
            let _lock = lock(&name)?;
            node(&mut Lab::running(&name)?, &change, steps)
        }
        Cmd::Transport { transport } => {
            let _lock = lock(&name)?;
            beside::switch(&mut Lab::running(&name)?, &transport, steps)?;
            steps.say("transport", &format!("all nodes use transport {transport}"));
            Ok(true)
        }
        Cmd::CheckImitation => locked(&name, beside::survival::demonstrate),
        Cmd::CheckAccess { only } => locked(&name, |lab| beside::access::check(lab, &only)),
        Cmd::Pod { command } => {
            crate::pods::plugin::run(&Lab::running(&name)?, command).map(|()| true)
        }
        Cmd::LoadImage { archive } => {
            kubelets::load_image_everywhere(&Lab::running(&name)?, &archive).map(|()| true)
        }
        Cmd::NodeInit { node } => kubelets::become_init(&record(&name)?, &node).map(|()| true),
        Cmd::Kubectl { arguments } => kubectl(&Lab::running(&name)?, &arguments),
        Cmd::Noverlay { arguments } => noverlay(&Lab::running(&name)?, &arguments),
        Cmd::Exec { node, command } => exec(&Lab::running(&name)?, &node, &command),
        Cmd::Logs { node, daemon } => logs(&name, &node, daemon.as_deref()),
        Cmd::Daemon {
            action,
            node,
            daemon,
        } => tend(&Lab::running(&name)?, &action, &node, &daemon).map(|()| true),
        Cmd::Down => {
            let _lock = lock(&name)?;
            down::down(&name)?;
            steps.say("down", &format!("removed lab {name}"));
            Ok(true)
        }
        Cmd::Container { file } => daemons::become_container(&file).map(|()| true),
        Cmd::Reloader { node } => frr_k8s::reload_for_ever(&record(&name)?, &node).map(|()| true),
        Cmd::OvnkubeImitation { node } => {
            beside::player::play(&record(&name)?, &node).map(|()| true)
        }
        Cmd::AsOvnKubernetes { node, command } => {
            ovn_kubernetes::become_program(&record(&name)?, &node, &command).map(|()| true)
        }
        Cmd::SystemdStandIn => {
            let socket = ovn_kubernetes::systemd_socket(&record(&name)?)?;
            ovn_kubernetes::systemd::answer(&socket).map(|()| true)
        }
        Cmd::FrrK8s { node } => frr_k8s::become_controller(&record(&name)?, &node).map(|()| true),
        Cmd::Supervise => supervisor::watch(&name).map(|()| true),
    }
}

/// The record of a lab, also of one that is only coming up.
fn record(name: &str) -> Result<Lab> {
    Lab::load(name).with_context(|| format!("no lab {name}"))
}

/// Held while a lab is changed; gone with the process, however it ends.
fn lock(name: &str) -> Result<UnixListener> {
    let address = SocketAddr::from_abstract_name(format!("noverlay-lab-{name}"))?;
    UnixListener::bind_addr(&address)
        .with_context(|| format!("another command is already running on lab {name}"))
}

fn places(kubelets: bool) -> Result<Places> {
    let variable = |key: &str| {
        std::env::var_os(key)
            .map(PathBuf::from)
            .with_context(|| format!("{key} is not set; run the lab through hack/lab"))
    };
    let daemons = match std::env::var_os("NOVERLAY_BIN_DIR") {
        Some(folder) => PathBuf::from(folder),
        None => own_folder()?,
    };
    let images = std::env::var_os("NOVERLAY_IMAGES").filter(|folder| !folder.is_empty());
    Ok(Places {
        daemons,
        images: images.map(|folder| PathBuf::from(folder).join("root")),
        tools: variable("NOVERLAY_TOOLS_DIR")?,
        kubelets: kubelets
            .then(|| variable("NOVERLAY_KUBELETS_DIR"))
            .transpose()?,
        manifests: variable("NOVERLAY_MANIFESTS")?,
        debian: std::env::var("NOVERLAY_DEBIAN").ok(),
    })
}

fn node(lab: &mut Lab, change: &Change, steps: Steps) -> Result<bool> {
    match change {
        Change::Add { node, rack } => {
            membership::add_to_rack(lab, (node, *rack), None, steps).map(|_| true)
        }
        Change::Remove { node } => membership::remove(lab, node, steps).map(|()| true),
    }
}

fn kubectl(lab: &Lab, arguments: &[String]) -> Result<bool> {
    let underlay = lab.node_dir("underlay");
    let program = text(&lab.places.tools.join("kubectl"));
    let error = Command::new("ip")
        .args(["netns", "exec", &lab.namespace("underlay"), &program])
        .args(arguments)
        .env("KUBECONFIG", underlay.join("admin.kubeconfig"))
        .env("KUBECACHEDIR", underlay.join("kubectl-cache"))
        .exec();
    Err(error).context("kubectl")
}

/// The admin's command, as somebody who may only look.
fn noverlay(lab: &Lab, arguments: &[String]) -> Result<bool> {
    let program = lab.places.daemons.join("noverlay");
    let error = Command::new("ip")
        .args(["netns", "exec", &lab.namespace("underlay"), &text(&program)])
        .args(arguments)
        .env("KUBECONFIG", kubeconfig_of(lab, "noverlay-view"))
        .exec();
    Err(error).with_context(|| text(&program))
}

/// Does something with a lab that nobody else is at work on.
fn locked(name: &str, job: impl FnOnce(&Lab) -> Result<bool>) -> Result<bool> {
    let _lock = lock(name)?;
    job(&Lab::running(name)?)
}

fn exec(lab: &Lab, node: &str, command: &[String]) -> Result<bool> {
    let rundir = lab.ovs_dir(node);
    let error = Command::new("ip")
        .args(["netns", "exec", &lab.namespace(node)])
        .args(command)
        .env("OVS_RUNDIR", &rundir)
        .env("OVN_RUNDIR", &rundir)
        .exec();
    Err(error).context("ip netns exec")
}

fn logs(name: &str, node: &str, daemon: Option<&str>) -> Result<bool> {
    let on_node = process::records(&Lab::folder(name))
        .into_iter()
        .filter(|r| r.start.node == node);
    let wanted: Vec<_> = on_node
        .filter(|r| daemon.is_none_or(|d| d == r.start.name))
        .collect();
    if wanted.is_empty() {
        bail!("no such daemon on {node}");
    }
    for record in wanted {
        if daemon.is_some() {
            tell(std::fs::read_to_string(&record.start.log)?.trim_end());
        } else {
            tell(&format!(
                "{}:\n{}",
                record.start.log.display(),
                tail(&record.start.log, 15)
            ));
        }
    }
    Ok(true)
}

fn tend(lab: &Lab, action: &str, node: &str, daemon: &str) -> Result<()> {
    let record = process::record(lab, node, daemon)?;
    match action {
        "stop" => process::stop(lab, node, daemon, Signal::SIGKILL),
        "end" => process::stop(lab, node, daemon, Signal::SIGTERM),
        "freeze" => process::send(&record, Signal::SIGSTOP),
        "thaw" => process::send(&record, Signal::SIGCONT),
        "renew" => daemons::renew(lab, node, daemon),
        _ if record.alive() => bail!("{daemon} on {node} is already running"),
        _ => process::start(lab, record.start, record.restarts).map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn only(words: &str) -> std::result::Result<(), String> {
        let words = ["lab", "prove", "--only", words];
        Arguments::try_parse_from(words)
            .map(drop)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn the_proof_takes_the_numbers_of_its_lines_and_no_others() {
        for good in ["1", "9", "1,5,8", "pod-to-pod,routes", "withdrawal,2"] {
            assert_eq!(only(good), Ok(()), "{good}");
        }
        for bad in ["0", "99", "1,99", "route", "", ","] {
            assert!(only(bad).is_err(), "--only {bad:?}");
        }
        let said = only("99").unwrap_err();
        assert!(
            said.contains("'99'") && said.contains("routes (5)"),
            "{said}"
        );
    }
}
