//! The command-line options of `openvswitch`, and the paths that other subcommands share with it.

use std::net::IpAddr;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::system::{command, with_suffix};
use crate::uplink::steps::{Datapath, Kind};

#[derive(Debug, clap::Args)]
pub(crate) struct Directories {
    /// The host's directory for the sockets of Open vSwitch.
    #[arg(long, default_value = "/var/run/openvswitch")]
    pub(crate) run_dir: PathBuf,
    /// A writable directory that only this pod uses.
    #[arg(long, default_value = "/tmp")]
    pod_dir: PathBuf,
}

impl Directories {
    /// Files that successive pods share.
    pub(crate) fn state(&self) -> PathBuf {
        self.run_dir.join("noverlay")
    }

    pub(crate) fn role_file(&self) -> PathBuf {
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
    pub(crate) node: String,
    /// The Node's addresses, separated by commas. The interface that has the first one becomes the uplink.
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) node_ips: Vec<IpAddr>,
    /// A kubeconfig with the API server's address.
    #[arg(long)]
    pub(crate) kubeconfig: PathBuf,
    /// The external bridge. It must equal `[gateway] interface`.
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
    pub(crate) successor_timeout: u64,
    /// The configuration database.
    #[arg(long, default_value = "/var/lib/openvswitch/conf.db")]
    pub(crate) database: PathBuf,
    /// The interface to move to the bridge. Default: the one with the first node address.
    #[arg(long)]
    pub(crate) uplink: Option<String>,
    /// Create the bridge without an uplink, and leave the node's interfaces alone. Needs `allow-no-uplink` in noverlay.conf.
    #[arg(long, conflicts_with = "uplink")]
    no_uplink: bool,
    /// Move the uplink even if that may break its DHCP lease, a SLAAC address, a virtual IP, the host's DNS or the pods' egress.
    #[arg(long)]
    force_move: bool,
    /// A directory that has the same path on the host. With it, a systemd unit removes the bridge if this container is killed.
    #[arg(long, requires = "system_bus")]
    pub(crate) guard_dir: Option<PathBuf>,
    /// The file that receives a fatal error, for the pod's status.
    #[arg(long)]
    termination_log: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) host: Host,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Host {
    /// A writable mount of /proc/sys/net.
    #[arg(long, default_value = "/proc/sys/net")]
    pub(crate) sysctl_dir: PathBuf,
    /// The socket of the host's D-Bus, for systemd and systemd-resolved.
    #[arg(long)]
    pub(crate) system_bus: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) directories: Directories,
}

impl Options {
    /// The kind of bridge to create, if the host has none.
    pub(crate) fn kind(&self) -> Kind {
        if self.no_uplink {
            Kind::NoUplink
        } else {
            Kind::Moved
        }
    }

    /// Exists beside the database until the uplink has moved for the first time.
    pub(crate) fn never_moved(&self) -> PathBuf {
        with_suffix(&self.database, ".never-moved")
    }

    /// A node that has run with a moved uplink must come back after a reboot, so its problems are only warnings.
    pub(crate) fn may_refuse(&self) -> bool {
        !self.force_move && (!self.database.exists() || self.never_moved().exists())
    }

    pub(crate) fn has_ipv6(&self) -> bool {
        self.node_ips.iter().any(IpAddr::is_ipv6)
    }

    pub(crate) fn report(&self, error: &anyhow::Error) {
        if let Some(path) = &self.termination_log {
            drop(std::fs::write(path, format!("{error:#}")));
        }
    }

    pub(crate) fn node_address(&self) -> Result<IpAddr> {
        self.node_ips
            .first()
            .copied()
            .context("--node-ips is empty")
    }
}
