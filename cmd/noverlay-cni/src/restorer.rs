//! The background process that restores the rules of `host_clients` after a firewall reload.
//!
//! The kubelet cannot probe a locked `eth0` without them, and the next ADD may never come. One process runs per node, for as
//! long as the node has a pod on a user-defined network.

use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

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
/// The mask of `NFNLGRP_NFTABLES`.
const EVENTS: u32 = 1 << 6;
/// A netlink address above all process IDs. Only one socket in a network namespace can have it.
const ADDRESS: u32 = 0x6e6f_766c;
/// After this time without an event, it retries a failed write and checks whether it is still needed.
const IDLE: TimeVal = TimeVal::new(10, 0);

/// Starts the process, which exits at once if another one runs.
pub(crate) fn start() -> io::Result<()> {
    // The runtime waits until the plugin's pipes are closed.
    Command::new(std::env::current_exe()?)
        .arg(COMMAND)
        .current_dir("/")
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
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
                    is_intact &= !names_the_table(buffer.get(..length).unwrap_or_default())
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
