//! Starts ovsdb-server and ovs-vswitchd, and configures the node as one OVN zone.
//! Invariant: ovs-vswitchd never starts with an external bridge in its database that the kernel does not have. After a
//! reboot, it would take the uplink while the addresses are still on it.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::net::if_::if_nametoindex;

use super::flows::{self, INTEGRATION_BRIDGE};
use super::handover::Locks;
use super::{guard, maintenance};
use crate::bridge::inspect;
use crate::children::Children;
use crate::options::Options;
use crate::sysctls::multipath;
use crate::system::{self, command, log, output};
use crate::uplink::Uplink;
use crate::uplink::steps::{Datapath, Kind, Record};
use crate::{bridge, database, sysctls};

const SCHEMA: &str = "/usr/share/openvswitch/vswitch.ovsschema";
const VSCTL: &str = "ovs-vsctl --timeout=30";
const DAEMON_OPTIONS: &str = "--pidfile --overwrite-pidfile -vconsole:info -vsyslog:off";
const START_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn start(options: &Options, locks: &Locks, children: &mut Children) -> Result<Record> {
    let host = &options.host;
    if UnixStream::connect(host.directories.run_dir.join("db.sock")).is_ok() {
        return use_host_bridge(options);
    }
    let record = match bridge::recover(options)? {
        Some(record) => record,
        None => plan(options)?,
    };
    sysctls::apply(&host.sysctl_dir, options.has_ipv6())?;
    if record.kind == Kind::NoUplink && multipath::is_needed(options.node_address()?)? {
        multipath::apply(&host.sysctl_dir)?;
    }
    start_daemons(options, &record, locks, children)?;
    if let Some(directory) = options
        .guard_dir
        .as_ref()
        .filter(|_| record.kind == Kind::Moved)
        && let Err(error) = guard::start(host, directory)
    {
        log(&format!(
            "warning: cannot start the guard, so a forced deletion of this pod would disconnect the node: {error:#}"
        ));
    }
    if record.verified {
        return Ok(record);
    }
    if record.kind == Kind::NoUplink {
        return bridge::create(options, record);
    }
    maintenance::remove_management_ports_before(&host.directories, u32::MAX)?;
    let record = bridge::create(options, record)?;
    system::remove(&options.never_moved())?;
    Ok(record)
}

fn plan(options: &Options) -> Result<Record> {
    ensure!(
        if_nametoindex(options.bridge.as_str()).is_err(),
        "the node already has an interface {} that noverlay did not create; start the host's Open vSwitch if that owns it, or choose another name with --bridge",
        options.bridge
    );
    let record = inspect::plan(options, choose_datapath(options))?;
    if !options.database.exists() {
        system::replace(&options.never_moved(), b"", 0o644)?;
    }
    Ok(record)
}

/// Refuses what can be known while another pod's bridge still works.
pub(super) fn check_before_takeover(options: &Options) -> Result<()> {
    if let Some(name) = &options.uplink {
        if_nametoindex(name.as_str())
            .with_context(|| format!("--uplink {name}: the node has no such interface"))?;
    }
    match bridge::load(&options.host.directories)? {
        Some(record) if record.kind == Kind::NoUplink => {
            inspect::plan(options, record.datapath).map(drop)
        }
        Some(_) | None => Ok(()),
    }
}

/// Adds OVN's settings to the host's Open vSwitch, whose bridge already has the node's address.
fn use_host_bridge(options: &Options) -> Result<Record> {
    let (host, name) = (&options.host, &options.bridge);
    let before = bridge::load(&host.directories)?;
    ensure!(
        options.kind() == Kind::Moved
            && before
                .as_ref()
                .is_none_or(|record| record.kind == Kind::HostOwned),
        "another Open vSwitch serves {}/db.sock; stop and disable it on the host",
        host.directories.run_dir.display()
    );
    let kind = vsctl(options, &format!("get bridge {name} datapath_type")).with_context(|| {
        format!("the host runs its own Open vSwitch; create {name} there with the node's address, or stop and disable it")
    })?;
    let datapath = if kind.trim() == "netdev" {
        Datapath::Userspace
    } else {
        Datapath::Kernel
    };
    let record = Record {
        uplink: Uplink::of_bridge(&inspect::routes(host)?, name),
        verified: true,
        ..Record::new(name, Kind::HostOwned, datapath)
    };
    sysctls::apply(&host.sysctl_dir, options.has_ipv6())?;
    configure(options, datapath)?;
    // FRR restarts whenever the record is written.
    if before.as_ref() != Some(&record) {
        bridge::save(&host.directories, &record)?;
    }
    log(&format!("using {name} in the host's Open vSwitch"));
    Ok(record)
}

fn start_daemons(
    options: &Options,
    record: &Record,
    locks: &Locks,
    children: &mut Children,
) -> Result<()> {
    let directories = &options.host.directories;
    let socket = directories.run_dir.join("db.sock");
    database::prepare(&options.database, Path::new(SCHEMA))?;
    let mut server = directories.command(&format!("ovsdb-server {DAEMON_OPTIONS}"));
    children.start(
        server
            .stdin(locks.for_daemon()?)
            .arg(&options.database)
            .arg(format!("--remote=punix:{}", socket.display())),
    )?;
    wait_for_socket(&socket, children)?;
    configure(options, record.datapath)?;
    for name in vsctl(options, "list-br")?.lines() {
        if !record.verified && name != INTEGRATION_BRIDGE {
            vsctl(options, &format!("del-br {name}"))?;
        }
    }
    // The kernel keeps forwarding by its cached flows until the tables are back.
    vsctl(options, "set open . other_config:flow-restore-wait=true")?;
    let mut switch = directories.command(&format!("ovs-vswitchd {DAEMON_OPTIONS}"));
    children.start(switch.stdin(locks.for_daemon()?))?;
    let management = |bridge: &str| directories.run_dir.join(format!("{bridge}.mgmt"));
    wait_for_socket(&management(INTEGRATION_BRIDGE), children)?;
    if record.verified {
        wait_for_socket(&management(&record.bridge), children)?;
        if !flows::restore(directories, &record.bridge) {
            bridge::run(&options.host, &record.host_flows())?;
        }
        flows::restore(directories, INTEGRATION_BRIDGE);
    }
    flows::discard(directories, &options.bridge)?;
    output(&mut directories.command(&format!(
        "{VSCTL} remove open . other_config flow-restore-wait"
    )))?;
    Ok(())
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

/// Does not wait for ovs-vswitchd, which may not be running.
fn vsctl(options: &Options, words: &str) -> Result<String> {
    output(
        &mut options
            .host
            .directories
            .command(&format!("{VSCTL} --no-wait {words}")),
    )
}

fn configure(options: &Options, datapath: Datapath) -> Result<()> {
    let id = vsctl(
        options,
        "init -- --if-exists get open . external_ids:system-id",
    )?;
    let id = match id.trim() {
        "" => system::read(Path::new("/proc/sys/kernel/random/uuid"))?,
        id => id.to_owned(),
    };
    let kind = datapath.ovs_name();
    let external_ids = [
        format!("system-id={}", id.trim()),
        format!("hostname={}", options.node),
        "ovn-remote=unix:/var/run/ovn/ovnsb_db.sock".to_owned(),
        "ovn-encap-type=geneve".to_owned(),
        format!("ovn-encap-ip={}", options.node_address()?),
        <[_; 2]>::from(pod_network::FOLLOWS_NODE_ADDRESS).join("="),
        format!("ovn-bridge-mappings=physnet:{}", options.bridge),
        format!("ovn-bridge-datapath-type={kind}"),
        "ovn-monitor-all=true".to_owned(),
        "ovn-is-interconn=true".to_owned(),
        // Milliseconds for which a restarted ovn-controller keeps the old flows while it computes the new ones.
        "ovn-ofctrl-wait-before-clear=2000".to_owned(),
    ];
    // The userspace datapath learns a tunnel's next hop only from an ARP reply that has no cached flow. Open vSwitch 4.0 asks
    // every second, which would keep that flow, and the tunnel down, forever.
    let cache = match datapath {
        Datapath::Userspace => "set open . other_config:max-idle=500",
        Datapath::Kernel => "remove open . other_config max-idle=500",
    };
    let words = format!(
        "{cache} -- set open . external_ids:{} \
         -- --may-exist add-br {INTEGRATION_BRIDGE} \
         -- set bridge {INTEGRATION_BRIDGE} datapath_type={kind} fail_mode=secure other_config:disable-in-band=true",
        external_ids.join(" external_ids:")
    );
    vsctl(options, &words).map(drop)
}
