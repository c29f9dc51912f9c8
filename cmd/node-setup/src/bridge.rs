//! Creates, checks and rolls back the external bridge.
//! Invariant: the record is saved before the first change and removed after the last. It is below /run, so a reboot
//! discards it together with the kernel state that it describes.
//! Not here: which commands to run (`uplink::steps`).

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use nix::ifaddrs::getifaddrs;
use nix::net::if_::if_nametoindex;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::api_server::Cluster;
use crate::system::{self, command, log, output};
use crate::uplink::steps::{Datapath, Record, Step};
use crate::uplink::{Link, Route, Uplink};
use crate::vswitch::{Directories, Options};

fn record_path(directories: &Directories) -> PathBuf {
    directories.state().join("bridge.json")
}

fn load(directories: &Directories) -> Result<Option<Record>> {
    let path = record_path(directories);
    if !path.exists() {
        return Ok(None);
    }
    serde_json::from_str(&system::read(&path)?)
        .with_context(|| format!("invalid {}", path.display()))
}

fn save(directories: &Directories, record: &Record) -> Result<()> {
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
    let usable = load(&options.directories)?.filter(|record| {
        record.verified
            && record.bridge == options.bridge
            && options
                .datapath
                .is_none_or(|datapath| datapath == record.datapath)
            && exists(&record.bridge)
    });
    if usable.is_none() {
        roll_back(options)?;
    }
    Ok(usable)
}

fn exists(device: &str) -> bool {
    if_nametoindex(device).is_ok()
}

/// Creates the bridge. If this fails, the caller must stop ovs-vswitchd and call [`roll_back`].
pub(crate) fn create(options: &Options, datapath: Datapath) -> Result<Record> {
    let timeout = Duration::from_secs(options.check_timeout);
    let cluster = Cluster::read(&options.kubeconfig)?;
    system::retry(timeout, || cluster.connect()).context("not creating the bridge")?;
    let mut record = inspect(options, datapath)?;
    let (bridge, uplink) = (&options.bridge, record.uplink.name.clone());
    // On a control plane node, the API server is reachable even if the bridge forwards nothing.
    let mut routers = record.uplink.default_routers();
    routers.retain(|router| {
        system::retry(Duration::from_secs(1), || resolve(*router, &uplink)).is_ok()
    });
    for address in record
        .uplink
        .addresses
        .iter()
        .filter(|address| address.dynamic)
    {
        log(&format!(
            "warning: {} is a dynamic address, and its lease is not renewed on {bridge}; reserve it for this node",
            address.local
        ));
    }
    log(&format!(
        "moving the addresses and routes of {uplink} to {bridge}"
    ));
    save(&options.directories, &record)?;
    // Only now: this deletes the default routes that the kernel has learned from router advertisements.
    if options.node_ips.iter().any(IpAddr::is_ipv6) {
        run(
            options,
            &[Step::Sysctl("ipv6/conf/all/forwarding".to_owned(), "1")],
        )?;
    }
    run(options, &record.create())?;
    let check = || {
        routers
            .iter()
            .try_for_each(|router| resolve(*router, bridge))?;
        cluster.connect()
    };
    system::retry(timeout, check)
        .with_context(|| format!("the node lost its connection after {uplink} joined {bridge}"))?;
    record.verified = true;
    save(&options.directories, &record)?;
    log(&format!("the API server is reachable through {bridge}"));
    Ok(record)
}

fn inspect(options: &Options, datapath: Datapath) -> Result<Record> {
    let links: Vec<Link> = json("ip -json address show")?;
    let mut routes: Vec<Route> = json("ip -json -Numeric -4 route show table all")?;
    let kernel_has_ipv6 = options.sysctl_dir.join("ipv6").exists();
    if kernel_has_ipv6 {
        let mut more: Vec<Route> = json("ip -json -Numeric -6 route show table all")?;
        more.iter_mut().for_each(|route| route.ipv6 = true);
        routes.extend(more);
    }
    let uplink = Uplink::select(&links, &routes, options.node_address()?)?;
    let disable_ipv6 = options
        .sysctl_dir
        .join(format!("ipv6/conf/{}/disable_ipv6", uplink.name));
    let features = output(command("ethtool -k").arg(&uplink.name))?;
    let offloads = [
        ("gro", "generic-receive-offload: on"),
        ("lro", "large-receive-offload: on"),
    ];
    let offloads = offloads
        .into_iter()
        .filter(|(_, line)| features.contains(line));
    Ok(Record {
        bridge: options.bridge.clone(),
        datapath,
        ipv6: system::read(&disable_ipv6).is_ok_and(|value| value.trim() == "0"),
        offloads: offloads.map(|(name, _)| name.to_owned()).collect(),
        uplink,
        verified: false,
    })
}

fn json<T: DeserializeOwned>(line: &str) -> Result<T> {
    serde_json::from_str(&output(&mut command(line))?)
        .with_context(|| format!("unexpected output of `{line}`"))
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
pub(crate) fn roll_back(options: &Options) -> Result<()> {
    let Some(mut record) = load(&options.directories)? else {
        return Ok(());
    };
    record.verified = false;
    save(&options.directories, &record)?;
    // One route that cannot be restored must not keep the others from the node.
    for step in record.rollback() {
        if let Err(error) = run(options, &[step]) {
            log(&format!("warning: {error:#}"));
        }
    }
    let (bridge, uplink) = (&record.bridge, &record.uplink.name);
    ensure!(
        !exists(bridge),
        "cannot delete {bridge}; reboot the node to restore its network configuration"
    );
    log(&format!(
        "removed {bridge} and moved its addresses and routes back to {uplink}"
    ));
    system::remove(&record_path(&options.directories))
}

/// Moves the addresses again if a DHCP client or network manager has put one back on the uplink, where it receives nothing.
pub(crate) fn repair(options: &Options, record: &Record) -> Result<()> {
    let uplink = &record.uplink;
    let mut present = getifaddrs()?
        .filter(|entry| entry.interface_name == uplink.name)
        .filter_map(|entry| {
            let address = entry.address?;
            let ipv4 = address
                .as_sockaddr_in()
                .map(|address| IpAddr::from(address.ip()));
            ipv4.or_else(|| address.as_sockaddr_in6().map(|address| address.ip().into()))
        });
    let Some(address) =
        present.find(|ip| uplink.addresses.iter().any(|address| address.local == *ip))
    else {
        return Ok(());
    };
    log(&format!(
        "warning: another program added {address} to {}; moving it to {} again",
        uplink.name, record.bridge
    ));
    run(options, &record.move_to_bridge())?;
    // For `last_move`.
    save(&options.directories, record)
}

pub(crate) fn run(options: &Options, steps: &[Step]) -> Result<()> {
    for step in steps {
        match step {
            Step::Run(line) => match output(&mut options.directories.command(line)) {
                Err(error) if !error.to_string().contains("File exists") => return Err(error),
                Ok(_) | Err(_) => {}
            },
            Step::Try(line) => drop(output(&mut options.directories.command(line))),
            Step::Sysctl(name, value) => {
                let path = options.sysctl_dir.join(name);
                std::fs::write(&path, value)
                    .with_context(|| format!("cannot set {} to {value}", path.display()))?;
            }
        }
    }
    Ok(())
}
