//! The background process that restores the rules of `host_clients` after a firewall reload.
//!
//! The kubelet cannot probe a locked `eth0` without them, and the next ADD may never come. One process runs per node, for as
//! long as the node has a pod on a user-defined network. systemd supervises it, because no container has the host's cgroup
//! namespace.

use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs, io};

use cni_protocol::HOST_CLIENTS_TABLE;
use nix::errno::Errno;
use nix::net::if_::if_nameindex;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, setsockopt,
    socket, sockopt,
};
use nix::sys::time::TimeVal;

use crate::host_clients;

/// The argument that runs [`run`].
pub(crate) const COMMAND: &str = "keep-host-clients";
const UNIT: &str = "noverlay-host-clients.service";
/// systemd restarts the process after every signal or failure, and forgets the unit after a normal exit.
const PROPERTIES: [&str; 4] = [
    "Restart=always",
    "RestartPreventExitStatus=0",
    "RestartSec=1",
    "StartLimitIntervalSec=0",
];
/// The mask of `NFNLGRP_NFTABLES`.
const EVENTS: u32 = 1 << 6;
/// A netlink address above all process IDs. Only one socket in a network namespace can have it.
const ADDRESS: u32 = 0x6e6f_766c;
/// After this time without an event, it retries a failed write and checks whether it is still needed.
const IDLE: TimeVal = TimeVal::new(10, 0);

/// Starts the process if the node needs it. It exits at once if another one runs.
pub(crate) fn start() -> io::Result<()> {
    if !has_locked_pods() {
        return Ok(());
    }
    let program = env::current_exe()?;
    if can_use_systemd() && start_unit(&program) {
        return Ok(());
    }
    // The runtime waits until the plugin's pipes are closed.
    Command::new(program)
        .arg(COMMAND)
        .current_dir("/")
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
}

/// Whether a unit would write the same rules into the same network namespace.
fn can_use_systemd() -> bool {
    let network = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).ok();
    fs::read_to_string("/proc/1/comm").is_ok_and(|name| name.trim() == "systemd")
        && network("1") == network("self")
        && fs::read_to_string("/proc/self/cgroup")
            .is_ok_and(|own| host_clients::is_like_a_service(&own))
}

/// Returns whether the unit runs.
fn start_unit(program: &Path) -> bool {
    let is_active = || succeeds(Command::new("systemctl").args(["is-active", UNIT]));
    let mut start = Command::new("systemd-run");
    start
        .args(["--collect", "--unit", UNIT])
        .args(PROPERTIES.map(|property| format!("--property={property}")))
        .args(
            env::var("PATH")
                .ok()
                .map(|path| format!("--setenv=PATH={path}")),
        )
        .arg(program)
        .arg(COMMAND);
    if is_active() {
        return true;
    }
    // A concurrent ADD may have created the unit first.
    succeeds(&mut start) || is_active()
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

pub(crate) fn run() -> io::Result<()> {
    let protocol = SockProtocol::NetlinkNetFilter;
    let events = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        protocol,
    )?;
    match bind(events.as_raw_fd(), &NetlinkAddr::new(ADDRESS, EVENTS)) {
        Err(Errno::EADDRINUSE) => return Ok(()),
        result => result?,
    }
    setsockopt(&events, sockopt::ReceiveTimeout, &IDLE)?;
    let (mut buffer, mut is_intact) = (vec![0; 64 * 1024], false);
    while has_locked_pods() {
        is_intact = is_intact || host_clients::is_marking() || host_clients::mark().is_ok();
        let mut flags = MsgFlags::empty();
        loop {
            match recv(events.as_raw_fd(), &mut buffer, flags) {
                Ok(length) => {
                    is_intact &= !names_the_table(buffer.get(..length).unwrap_or_default());
                }
                Err(Errno::ENOBUFS) => is_intact = false,
                Err(Errno::EAGAIN | Errno::EINTR) => break,
                Err(error) => return Err(error.into()),
            }
            flags = MsgFlags::MSG_DONTWAIT;
        }
    }
    Ok(())
}

fn names_the_table(datagram: &[u8]) -> bool {
    let name = HOST_CLIENTS_TABLE.as_bytes();
    datagram.windows(name.len()).any(|window| window == name)
}

/// Looks for the second of a sandbox's devices.
fn has_locked_pods() -> bool {
    if_nameindex().map_or(true, |links| {
        links
            .iter()
            .any(|link| matches!(link.name().to_bytes(), [b'p', b'o', b'd', .., b'1']))
    })
}
