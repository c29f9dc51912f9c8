//! Marks the traffic of host-network pods, login sessions and unprivileged users, which may not reach a locked `eth0`.
//! All other traffic of the host is marked as trusted.
//!
//! The node-agent cannot write these rules, because the kernel resolves them in the writer's cgroup namespace.
//! They name the untrusted cgroups, which last until a reboot. The kubelet's own is replaced at each restart, and a rule that
//! admitted only that one would then fail all probes.

use std::io;
use std::path::Path;
use std::process::Command;

use cni_protocol::{HOST_CLIENTS_TABLE as TABLE, UNTRUSTED_MARK_BIT, trusted_rule};

const UNTRUSTED: [&str; 4] = ["kubepods.slice", "kubepods", "user.slice", "machine.slice"];

/// Replaces the rules atomically, with the host's `nft`.
pub(crate) fn mark() -> io::Result<()> {
    let own = std::fs::read_to_string("/proc/self/cgroup")?;
    let exists = |name: &str| Path::new("/sys/fs/cgroup").join(name).exists();
    let output = Command::new("nft").arg(script(&own, exists)).output()?;
    if !output.status.success() {
        return Err(io::Error::other(
            String::from_utf8_lossy(&output.stderr).trim(),
        ));
    }
    Ok(())
}

/// Whether the table has its rules, in this version or an older one.
pub(crate) fn is_marking() -> bool {
    let listing = Command::new("nft")
        .args(["list", "table", "inet", TABLE])
        .output();
    listing.is_ok_and(|listing| String::from_utf8_lossy(&listing.stdout).contains("skuid"))
}

fn top_level(cgroups: &str) -> Option<&str> {
    cgroups
        .lines()
        .find_map(|line| line.strip_prefix("0::/")?.split('/').next())
}

/// Whether a system service would write the same rules as a process in the cgroup `own`.
pub(crate) fn is_like_a_service(own: &str) -> bool {
    top_level(own).is_none_or(|name| !UNTRUSTED.contains(&name))
}

/// The plugin runs in the container runtime's cgroup, `own`. Its top level is trusted, because the kubelet may share it.
fn script(own: &str, exists: impl Fn(&str) -> bool) -> String {
    let own = top_level(own);
    let cgroups = UNTRUSTED
        .into_iter()
        .filter(|name| exists(name) && own != Some(name));
    let clients = cgroups.map(|name| format!("socket cgroupv2 level 1 \"{name}\""));
    let mut lines = vec![
        format!("add table inet {TABLE}"),
        format!("add chain inet {TABLE} output {{ type filter hook output priority 300; }}"),
        format!("flush chain inet {TABLE} output"),
    ];
    let mark = 1_u32 << UNTRUSTED_MARK_BIT;
    lines.extend(clients.chain(["meta skuid != 0".to_owned()]).map(|client| {
        format!(
            "add rule inet {TABLE} output oifname ovn-k8s-mp0 {client} meta mark set meta mark | {mark}"
        )
    }));
    lines.push(format!("add rule inet {TABLE} output {}", trusted_rule()));
    lines.join("; ")
}

#[cfg(test)]
mod tests {
    use cni_protocol::TRUSTED_RULE;

    use super::*;

    #[test]
    fn a_service_cannot_stand_in_for_a_runtime_in_a_login_session() {
        assert!(is_like_a_service("0::/runtime.slice/containerd.service\n"));
        assert!(!is_like_a_service("0::/user.slice/session-1.scope\n"));
    }

    #[test]
    fn only_existing_cgroups_without_the_runtime_are_marked() {
        let marked = |own| {
            let script = script(own, |name| ["kubepods", "user.slice"].contains(&name));
            let quoted = script.split('"').skip(1).step_by(2);
            Vec::from_iter(quoted.filter(|text| *text != TRUSTED_RULE)).join(" ")
        };
        assert_eq!(
            marked("0::/system.slice/containerd.service\n"),
            "kubepods user.slice"
        );
        assert_eq!(
            marked("1:cpu:/\n0::/user.slice/session-1.scope\n"),
            "kubepods"
        );
    }
}
