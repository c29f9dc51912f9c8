//! Supervises Open vSwitch on a node.
//!
//! Without ovs-vswitchd the bridge forwards nothing new, so the kubelet could never learn about a replacement pod. This
//! process therefore stops in one of two ways. If a successor waits, it saves the flows and hands the bridge over.
//! Otherwise it gives the uplink its addresses back, as it does after any failure to start.
//! Not here: the start of the daemons (`startup`) and the locks (`handover`).

mod flows;
mod handover;
mod startup;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::net::if_::if_nameindex;

use self::handover::Locks;
use crate::bridge;
use crate::children::{Children, TICK, Termination};
use crate::system::{self, command, log, output};
use crate::uplink::steps::{Datapath, Record};

const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);
const ACTIVE: &str = "active";
const STANDBY: &str = "standby";

#[derive(Debug, clap::Args)]
pub(crate) struct Directories {
    /// The host's directory for the sockets of Open vSwitch.
    #[arg(long, default_value = "/var/run/openvswitch")]
    run_dir: PathBuf,
    /// A writable directory that only this pod uses.
    #[arg(long, default_value = "/tmp")]
    pod_dir: PathBuf,
}

impl Directories {
    /// Files that successive pods share.
    pub(crate) fn state(&self) -> PathBuf {
        self.run_dir.join("noverlay")
    }

    fn role_file(&self) -> PathBuf {
        self.pod_dir.join("role")
    }

    /// A command that finds the sockets of Open vSwitch.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = command(line);
        command.env("OVS_RUNDIR", &self.run_dir);
        command
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The name of this node's Node object.
    #[arg(long)]
    node: String,
    /// The Node's addresses, separated by commas. The interface that has the first one becomes the uplink.
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) node_ips: Vec<IpAddr>,
    /// A kubeconfig with the API server's address.
    #[arg(long)]
    pub(crate) kubeconfig: PathBuf,
    /// The external bridge. It must equal [gateway] interface.
    #[arg(long, default_value = "br-ex")]
    pub(crate) bridge: String,
    /// The datapath. Default: kernel if the openvswitch module loads, otherwise userspace.
    #[arg(long)]
    pub(crate) datapath: Option<Datapath>,
    /// Seconds in which the API server must be reachable through a new bridge.
    #[arg(long, default_value_t = 20)]
    pub(crate) check_timeout: u64,
    /// Seconds to wait for a replacement pod after SIGTERM, before the bridge is removed.
    #[arg(long, default_value_t = 20)]
    successor_timeout: u64,
    /// The configuration database.
    #[arg(long, default_value = "/var/lib/openvswitch/conf.db")]
    database: PathBuf,
    /// A writable mount of /proc/sys/net.
    #[arg(long, default_value = "/proc/sys/net")]
    pub(crate) sysctl_dir: PathBuf,
    #[command(flatten)]
    pub(crate) directories: Directories,
}

impl Options {
    pub(crate) fn node_address(&self) -> Result<IpAddr> {
        self.node_ips
            .first()
            .copied()
            .context("--node-ips is empty")
    }
}

/// Why the daemons stop.
enum Stop {
    Successor,
    Terminated,
    Crashed(String),
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let mut termination = Termination::watch()?;
    let role = options.directories.role_file();
    system::remove(&role)?;
    let locks = Locks::open(&options.directories.state())?;
    locks.take_over()?;
    loop {
        let stop = serve(options, &locks, &mut termination);
        match stop {
            Ok(Stop::Crashed(reason)) => log(&format!("{reason}; restarting Open vSwitch")),
            Ok(Stop::Terminated) => return bridge::roll_back(options),
            Ok(Stop::Successor) => {
                system::replace(&role, STANDBY.as_bytes(), 0o644)?;
                locks.release()?;
                log("handed Open vSwitch over to another pod");
                // If the successor fails, this pod takes over again.
                loop {
                    if termination.requested() {
                        return Ok(());
                    }
                    if locks.take_if_unused()? {
                        break;
                    }
                    std::thread::sleep(TICK);
                }
            }
            Err(error) => {
                if let Err(second) = bridge::roll_back(options) {
                    log(&format!("error: {second:#}"));
                }
                return Err(error);
            }
        }
    }
}

/// Runs the daemons until there is a reason to stop. They are dead when this returns.
fn serve(options: &Options, locks: &Locks, termination: &mut Termination) -> Result<Stop> {
    let mut children = Children::default();
    let record = startup::start(options, &mut children)?;
    system::replace(&options.directories.role_file(), ACTIVE.as_bytes(), 0o644)?;
    let mut terminated = None;
    let mut maintained = system::now();
    let mut known_ports = BTreeSet::new();
    loop {
        if let Some(reason) = children.exited() {
            return Ok(Stop::Crashed(reason));
        }
        if locks.successor_waits()? {
            flows::save(&options.directories, &record.bridge);
            return Ok(Stop::Successor);
        }
        if termination.requested() {
            let since = terminated.get_or_insert_with(system::now);
            if since.elapsed() >= Duration::from_secs(options.successor_timeout) {
                log("no replacement pod has started");
                return Ok(Stop::Terminated);
            }
        }
        if maintained.elapsed() >= MAINTENANCE_INTERVAL {
            maintained = system::now();
            let repaired = bridge::repair(options, &record);
            if let Err(error) = repaired.and(disable_offloads(&record, &mut known_ports)) {
                log(&format!("warning: {error:#}"));
            }
        }
        std::thread::sleep(TICK);
    }
}

/// Turns off checksum offload on new internal ports. In the userspace datapath of Open vSwitch 3.5, the host's packets
/// would otherwise leave with incomplete checksums.
fn disable_offloads(record: &Record, known: &mut BTreeSet<u32>) -> Result<()> {
    if record.datapath == Datapath::Kernel {
        return Ok(());
    }
    for device in &if_nameindex()? {
        let name = device.name().to_string_lossy();
        let is_internal = name == record.bridge || name.starts_with("ovn-k8s-mp");
        if is_internal && known.insert(device.index()) {
            output(&mut command(&format!("ethtool -K {name} tx off")))?;
        }
    }
    Ok(())
}

pub(crate) fn probe(directories: &Directories) -> Result<()> {
    match system::read(&directories.role_file()).ok().as_deref() {
        Some(STANDBY) => Ok(()),
        Some(ACTIVE) => {
            output(&mut directories.command("ovs-vsctl --timeout=10 list-br"))?;
            output(&mut directories.command("ovs-ofctl --timeout=10 get-frags br-int")).map(drop)
        }
        Some(_) | None => bail!("Open vSwitch is starting"),
    }
}
