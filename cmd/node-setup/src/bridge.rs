//! Creates, checks and rolls back the external bridge.
//! Invariant: the record is saved before the first change and removed after the last. It is below /run, so a reboot
//! discards it together with the kernel state that it describes.
//! Not here: which commands to run (`uplink::steps`).

pub(crate) mod inspect;

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use nix::net::if_::if_nametoindex;
use serde_json::Value;

use self::inspect::json;
use crate::api_server::Cluster;
use crate::options::{Directories, Host, Options};
use crate::system::{self, command, log, output};
use crate::uplink::steps::{Kind, Record, Step};
use crate::{resolver, sysctls};

fn record_path(directories: &Directories) -> PathBuf {
    directories.state().join("bridge.json")
}

pub(crate) fn load(directories: &Directories) -> Result<Option<Record>> {
    let path = record_path(directories);
    if !path.exists() {
        return Ok(None);
    }
    serde_json::from_str(&system::read(&path)?)
        .with_context(|| format!("invalid {}", path.display()))
}

pub(crate) fn save(directories: &Directories, record: &Record) -> Result<()> {
    system::replace(
        &record_path(directories),
        &serde_json::to_vec_pretty(record)?,
        0o644,
    )
}

/// Waits for a verified bridge.
pub(crate) fn wait(directories: &Directories) -> Result<Record> {
    log("waiting for the external bridge; the openvswitch pod on this node creates it");
    system::retry(Duration::from_secs(300), || {
        let record = load(directories)?.filter(|record| record.verified);
        record.context("the node has no external bridge; see the log of its openvswitch pod")
    })
}

/// When the addresses were last moved to the bridge, if there is a verified one.
pub(crate) fn last_move(directories: &Directories) -> Option<SystemTime> {
    load(directories).ok()?.filter(|record| record.verified)?;
    record_path(directories).metadata().ok()?.modified().ok()
}

/// Returns the bridge that an earlier process left in working order. Rolls back any other.
pub(crate) fn recover(options: &Options) -> Result<Option<Record>> {
    let usable = load(&options.host.directories)?.filter(|record| {
        record.verified
            && record.kind == options.kind()
            && record.bridge == options.bridge
            && options
                .uplink
                .as_ref()
                .is_none_or(|name| *name == record.uplink.name)
            && options
                .datapath
                .is_none_or(|datapath| datapath == record.datapath)
            && exists(&record.bridge)
    });
    if usable.is_none() {
        roll_back(&options.host)?;
    }
    Ok(usable)
}

fn exists(device: &str) -> bool {
    if_nametoindex(device).is_ok()
}

/// Creates the bridge. If this fails, the caller must stop ovs-vswitchd and call [`roll_back`].
pub(crate) fn create(options: &Options, mut record: Record) -> Result<Record> {
    let host = &options.host;
    if record.kind == Kind::Moved {
        move_uplink(options, &record)?;
    } else {
        save(&host.directories, &record)?;
        run(host, &record.create())?;
        log(&format!("created {} without an uplink", record.bridge));
    }
    record.verified = true;
    save(&host.directories, &record)?;
    Ok(record)
}

fn move_uplink(options: &Options, record: &Record) -> Result<()> {
    let (host, bridge, uplink) = (&options.host, &record.bridge, &record.uplink.name);
    let cluster = Cluster::read(&options.kubeconfig)?;
    // On a control plane node, the API server is reachable even if the bridge forwards nothing.
    let mut routers = record.uplink.default_routers();
    routers.retain(|router| {
        system::retry(Duration::from_secs(1), || resolve(*router, uplink)).is_ok()
    });
    log(&format!(
        "moving the addresses and routes of {uplink} to {bridge}"
    ));
    save(&host.directories, record)?;
    run(host, &record.create())?;
    let check = || {
        ensure!(
            !repair(host, record)?,
            "a network manager keeps restoring the addresses of {uplink}"
        );
        let copied = resolver::copy_to_bridge(host, record);
        if options.may_refuse() {
            copied.context("the host would lose its DNS servers; use the overlay cni-routed")?;
        }
        routers
            .iter()
            .try_for_each(|router| resolve(*router, bridge))?;
        cluster.connect()
    };
    system::retry(Duration::from_secs(options.check_timeout), check)
        .with_context(|| format!("the node lost its connection after {uplink} joined {bridge}"))?;
    log(&format!("the API server is reachable through {bridge}"));
    Ok(())
}

/// Checks that the kernel knows a router's MAC address, and starts ARP or neighbor discovery if not.
fn resolve(router: IpAddr, device: &str) -> Result<()> {
    let entries: Vec<Value> = json(&format!("ip -json neighbor show {router} dev {device}"))?;
    let resolved = entries.iter().any(|entry| entry.get("lladdr").is_some());
    if !resolved {
        output(&mut command(&format!(
            "ip neighbor replace {router} dev {device} use"
        )))?;
    }
    ensure!(
        resolved,
        "the default router {router} does not answer on {device}"
    );
    Ok(())
}

/// Gives the uplink its addresses and routes back, if there is a record. ovs-vswitchd must not be running.
pub(crate) fn roll_back(host: &Host) -> Result<()> {
    let Some(mut record) = load(&host.directories)? else {
        return Ok(());
    };
    record.verified = false;
    save(&host.directories, &record)?;
    // One route that cannot be restored must not keep the others from the node.
    for step in record.rollback() {
        if let Err(error) = run(host, &[step]) {
            log(&format!("warning: {error:#}"));
        }
    }
    let (bridge, uplink) = (&record.bridge, &record.uplink.name);
    ensure!(
        record.kind == Kind::HostOwned || !exists(bridge),
        "cannot delete {bridge}; reboot the node to restore its network configuration"
    );
    if record.kind == Kind::Moved {
        log(&format!(
            "removed {bridge} and moved its addresses and routes back to {uplink}"
        ));
    }
    system::remove(&record_path(&host.directories))
}

/// Moves the addresses again if a DHCP client or network manager has put one back on the uplink, where it receives nothing.
/// Returns whether it did.
pub(crate) fn repair(host: &Host, record: &Record) -> Result<bool> {
    let uplink = &record.uplink;
    let mut present =
        system::addresses()?.filter_map(|(name, ip)| (name == uplink.name).then_some(ip));
    let Some(address) =
        present.find(|ip| uplink.addresses.iter().any(|address| address.local == *ip))
    else {
        // A restarted network manager turns IPv6 on again.
        let setting = format!("ipv6/conf/{}/disable_ipv6", uplink.name);
        if record.disables_ipv6() && sysctls::number(&host.sysctl_dir, &setting) == Some(0) {
            sysctls::set(&host.sysctl_dir, &setting, "1")?;
        }
        return Ok(false);
    };
    log(&format!(
        "warning: another program added {address} to {}; moving it to {} again",
        uplink.name, record.bridge
    ));
    run(host, &record.move_to_bridge())?;
    // For `last_move`.
    save(&host.directories, record)?;
    Ok(true)
}

pub(crate) fn run(host: &Host, steps: &[Step]) -> Result<()> {
    for step in steps {
        match step {
            Step::Run(line) => match output(&mut host.directories.command(line)) {
                Err(error) if !error.to_string().contains("File exists") => return Err(error),
                Ok(_) | Err(_) => {}
            },
            Step::Try(line) => drop(output(&mut host.directories.command(line))),
            Step::Sysctl(name, value) => sysctls::set(&host.sysctl_dir, name, value)?,
        }
    }
    Ok(())
}
