//! Starts ovsdb-server and ovs-vswitchd, and configures the node as one OVN zone.
//! Invariant: ovs-vswitchd never starts with an external bridge in its database that the kernel does not have. After a
//! reboot, it would take the uplink while the addresses are still on it.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::net::if_::if_nametoindex;

use super::Options;
use super::flows::{self, INTEGRATION_BRIDGE};
use crate::children::Children;
use crate::system::{self, command, log, output};
use crate::uplink::steps::{Datapath, Record, Step};
use crate::{bridge, database};

const SCHEMA: &str = "/usr/share/openvswitch/vswitch.ovsschema";
const VSCTL: &str = "ovs-vsctl --timeout=30";
const DAEMON_OPTIONS: &str = "--pidfile --overwrite-pidfile -vconsole:info -vsyslog:off";
const START_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn start(options: &Options, children: &mut Children) -> Result<Record> {
    let directories = &options.directories;
    let socket = directories.run_dir.join("db.sock");
    ensure!(
        UnixStream::connect(&socket).is_err(),
        "another Open vSwitch serves {}; stop and disable it on the host",
        socket.display()
    );
    let existing = bridge::recover(options)?;
    ensure!(
        existing.is_some() || if_nametoindex(options.bridge.as_str()).is_err(),
        "the node already has an interface {} that noverlay did not create; remove it, or choose another name with --bridge",
        options.bridge
    );
    let datapath = existing
        .as_ref()
        .map_or_else(|| choose_datapath(options), |record| record.datapath);
    bridge::run(options, &sysctls(options))?;
    database::prepare(&options.database, Path::new(SCHEMA))?;
    let mut server = directories.command(&format!("ovsdb-server {DAEMON_OPTIONS}"));
    children.start(
        server
            .arg(&options.database)
            .arg(format!("--remote=punix:{}", socket.display())),
    )?;
    wait_for_socket(&socket, children)?;
    configure(options, datapath, existing.is_some())?;
    children.start(&mut directories.command(&format!("ovs-vswitchd {DAEMON_OPTIONS}")))?;
    let management = |bridge: &str| directories.run_dir.join(format!("{bridge}.mgmt"));
    wait_for_socket(&management(INTEGRATION_BRIDGE), children)?;
    if let Some(record) = &existing {
        wait_for_socket(&management(&record.bridge), children)?;
        if !flows::restore(directories, &record.bridge) {
            bridge::run(options, &record.host_flows())?;
        }
        flows::restore(directories, INTEGRATION_BRIDGE);
    }
    flows::discard(directories, &options.bridge)?;
    output(&mut directories.command(&format!(
        "{VSCTL} remove open . other_config flow-restore-wait"
    )))?;
    existing.map_or_else(|| bridge::create(options, datapath), Ok)
}

fn wait_for_socket(socket: &Path, children: &mut Children) -> Result<()> {
    let exited = system::retry(START_TIMEOUT, || match children.exited() {
        Some(reason) => Ok(Some(reason)),
        None => Ok(UnixStream::connect(socket).map(|_| None)?),
    });
    let exited = exited.with_context(|| format!("cannot connect to {}", socket.display()))?;
    exited.map_or(Ok(()), |reason| Err(anyhow::Error::msg(reason)))
}

fn choose_datapath(options: &Options) -> Datapath {
    options.datapath.unwrap_or_else(|| {
        // The kernel loads the host's module when a program asks for its netlink family.
        if output(&mut command("ovs-dpctl dump-dps")).is_ok() {
            log("using the kernel datapath");
            Datapath::Kernel
        } else {
            log("warning: the kernel module openvswitch is not available; using the much slower userspace datapath");
            Datapath::Userspace
        }
    })
}

fn sysctls(options: &Options) -> Vec<Step> {
    // The higher of `all` and the device's own value applies, and 2 is the loose filter.
    let mut settings = vec![("ipv4/ip_forward", "1"), ("ipv4/conf/all/rp_filter", "2")];
    // For user-defined networks. A kernel without VRFs does not have these.
    let vrf = ["ipv4/tcp_l3mdev_accept", "ipv4/udp_l3mdev_accept"].into_iter();
    settings.extend(
        vrf.filter(|name| options.sysctl_dir.join(name).exists())
            .map(|name| (name, "1")),
    );
    settings
        .into_iter()
        .map(|(name, value)| Step::Sysctl(name.to_owned(), value))
        .collect()
}

/// Writes the database while ovs-vswitchd is not running.
fn configure(options: &Options, datapath: Datapath, keep_bridge: bool) -> Result<()> {
    let vsctl = |words: &str| {
        output(
            &mut options
                .directories
                .command(&format!("{VSCTL} --no-wait {words}")),
        )
    };
    let id = vsctl("init -- --if-exists get open . external_ids:system-id")?;
    let id = match id.trim() {
        "" => system::read(Path::new("/proc/sys/kernel/random/uuid"))?,
        id => id.to_owned(),
    };
    let mut words = String::new();
    if !keep_bridge {
        for stale in vsctl("list-br")?
            .lines()
            .filter(|name| *name != INTEGRATION_BRIDGE)
        {
            words += &format!("-- del-br {stale} ");
        }
    }
    let kind = datapath.ovs_name();
    let external_ids = [
        format!("system-id={}", id.trim()),
        format!("hostname={}", options.node),
        "ovn-remote=unix:/var/run/ovn/ovnsb_db.sock".to_owned(),
        "ovn-encap-type=geneve".to_owned(),
        format!("ovn-encap-ip={}", options.node_address()?),
        format!("ovn-bridge-mappings=physnet:{}", options.bridge),
        format!("ovn-bridge-datapath-type={kind}"),
        "ovn-monitor-all=true".to_owned(),
        "ovn-is-interconn=true".to_owned(),
        // Milliseconds for which a restarted ovn-controller keeps the old flows while it computes the new ones.
        "ovn-ofctrl-wait-before-clear=2000".to_owned(),
    ];
    // With flow-restore-wait, the kernel keeps forwarding by its cached flows until the tables are back.
    words += &format!(
        "-- set open . other_config:flow-restore-wait=true external_ids:{} \
         -- --may-exist add-br {INTEGRATION_BRIDGE} \
         -- set bridge {INTEGRATION_BRIDGE} datapath_type={kind} fail_mode=secure other_config:disable-in-band=true",
        external_ids.join(" external_ids:")
    );
    vsctl(&words).map(drop)
}
