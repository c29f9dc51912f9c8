//! The kernel settings that the pod network needs.
//! Invariant: a limit is only ever raised, and no interface loses a default route.

pub(crate) mod multipath;

use std::path::Path;

use anyhow::{Context, Result};

use crate::system;

/// The kernel's defaults hold 1,024 neighbors, for the host and all pods together.
const NEIGHBOR_LIMITS: [(&str, u64); 2] = [("gc_thresh2", 16384), ("gc_thresh3", 32768)];

/// `root` is a writable mount of /proc/sys/net.
pub(crate) fn set(root: &Path, name: &str, value: &str) -> Result<()> {
    let path = root.join(name);
    std::fs::write(&path, value)
        .with_context(|| format!("cannot set {} to {value}", path.display()))
}

pub(crate) fn number(root: &Path, name: &str) -> Option<u64> {
    system::read(&root.join(name)).ok()?.trim().parse().ok()
}

pub(crate) fn apply(root: &Path, ipv6: bool) -> Result<()> {
    set(root, "ipv4/ip_forward", "1")?;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    // A node that is itself a container cannot change these sizes.
    let sizes = [
        size_conntrack(root, cores as u64),
        // A route reflector's socket holds a TCP MD5 key for each client.
        raise(root, "core/optmem_max", 1 << 20),
    ];
    for error in sizes.into_iter().filter_map(Result::err) {
        system::log(&format!("warning: {error:#}"));
    }
    loosen_reverse_path_filter(root)?;
    keep(root, ipv6)
}

/// The higher of `all` and the device's own value applies, and 2 is the loose filter.
pub(crate) fn loosen_reverse_path_filter(root: &Path) -> Result<()> {
    raise(root, "ipv4/conf/all/rp_filter", 2)
}

/// Restores the settings without which pods lose traffic. It writes only those that differ.
pub(crate) fn keep(root: &Path, ipv6: bool) -> Result<()> {
    raise(root, "ipv4/ip_forward", 1)?;
    // For user-defined networks. A kernel without VRFs does not have these.
    raise(root, "ipv4/tcp_l3mdev_accept", 1)?;
    raise(root, "ipv4/udp_l3mdev_accept", 1)?;
    for family in ["ipv4", "ipv6"] {
        for (name, minimum) in NEIGHBOR_LIMITS {
            raise(root, &format!("{family}/neigh/default/{name}"), minimum)?;
        }
    }
    if ipv6 && number(root, "ipv6/conf/all/forwarding") != Some(1) {
        keep_router_advertisements(root)?;
        set(root, "ipv6/conf/all/forwarding", "1")?;
    }
    Ok(())
}

/// kube-proxy's timeouts, and twice its table size, because OVN tracks a connection in several zones.
fn size_conntrack(root: &Path, cores: u64) -> Result<()> {
    const DAY: u64 = 86_400;
    let established = "netfilter/nf_conntrack_tcp_timeout_established";
    // Only the kernel's default is replaced.
    if number(root, established) == Some(5 * DAY) {
        set(root, established, &DAY.to_string())?;
    }
    raise(root, "netfilter/nf_conntrack_tcp_timeout_close_wait", 3600)?;
    let entries = 65_536 * cores.max(4);
    raise(root, "netfilter/nf_conntrack_max", entries)?;
    raise(root, "netfilter/nf_conntrack_buckets", entries / 4)
}

fn raise(root: &Path, name: &str, minimum: u64) -> Result<()> {
    match number(root, name) {
        Some(value) if value < minimum => {
            set(root, name, &minimum.to_string())?;
            system::log(&format!(
                "raised the sysctl net/{name} from {value} to {minimum}"
            ));
            Ok(())
        }
        Some(_) | None => Ok(()),
    }
}

/// Forwarding deletes the default routes from router advertisements, unless their interface has `accept_ra=2`.
fn keep_router_advertisements(root: &Path) -> Result<()> {
    let routes = system::output(&mut system::command("ip -6 route show table all proto ra"))?;
    for rest in routes.split(" dev ").skip(1) {
        let device = rest.split_whitespace().next().unwrap_or_default();
        let name = format!("ipv6/conf/{device}/accept_ra");
        if number(root, &name) == Some(1) {
            set(root, &name, "2")?;
        }
    }
    Ok(())
}
