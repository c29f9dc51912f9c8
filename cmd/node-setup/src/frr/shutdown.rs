//! Withdraws the node's routes if the pod stops because the host shuts down. Peers would otherwise keep them for 120 s.
//!
//! The sessions stay up. Closing them would also remove a reflector's routes from its clients, and cut off a host that needs
//! BGP to finish its shutdown. The daemons still run here, because they inherit a blocked SIGTERM.

use std::net::IpAddr;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context, Result};
use model::Prefix;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use super::daemons::CONFIGURATION;
use crate::children::TICK;
use crate::system::{self, command, log, output};

/// frr-agent keeps this file while the kubelet reports a graceful node shutdown.
const MARKER: &str = "/var/run/frr/node-shutdown";
/// A hung bgpd must not hold up the shutdown.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The time for bgpd to send its updates.
const SEND: Duration = Duration::from_secs(1);

/// systemd follows SIGTERM with SIGCONT. A container runtime that replaces the pod does not.
pub(super) struct Detector(SignalFd);

impl Detector {
    pub(super) fn watch() -> Result<Self> {
        let set = SigSet::from_iter([Signal::SIGCONT]);
        set.thread_block().context("cannot block SIGCONT")?;
        let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
        SignalFd::with_flags(&set, flags)
            .map(Self)
            .context("cannot watch SIGCONT")
    }

    /// Whether SIGCONT has arrived since the last call.
    pub(super) fn take_signal(&self) -> bool {
        matches!(self.0.read_signal(), Ok(Some(_)))
    }

    /// Whether the SIGTERM that has just arrived belongs to a shutdown.
    pub(super) fn is_under_way(&self) -> bool {
        std::thread::sleep(TICK);
        self.take_signal() || Path::new(MARKER).exists()
    }
}

/// The saved configuration is unchanged, so the next FRR advertises the routes again.
pub(super) fn withdraw_routes() {
    log("the host is shutting down; withdrawing its routes");
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || drop(sender.send(withdraw())));
    match receiver.recv_timeout(TIMEOUT) {
        Ok(Ok(())) => std::thread::sleep(SEND),
        Ok(Err(error)) => log(&format!("warning: cannot withdraw the routes: {error:#}")),
        Err(_) => log("warning: cannot withdraw the routes: bgpd does not answer"),
    }
}

fn withdraw() -> Result<()> {
    let running = output(command("vtysh -d bgpd -c").arg("show running-config"))?;
    let saved = std::fs::read_to_string(CONFIGURATION).unwrap_or_default();
    // A routed node address is on lo, or is zebra's source address.
    let sources = saved
        .lines()
        .filter_map(|line| line.trim().strip_prefix("set src ")?.parse::<IpAddr>().ok());
    let loopback = system::addresses()?.filter_map(|(name, ip)| (name == "lo").then_some(ip));
    let own = Vec::from_iter(sources.chain(loopback).map(Prefix::host));
    let mut vtysh = command("vtysh -d bgpd -c configure");
    for line in commands(&running, &own) {
        vtysh.arg("-c").arg(line);
    }
    output(&mut vtysh).map(drop)
}

/// Removes the `network` statements of all VRFs, except those for the prefixes `kept`.
fn commands(running: &str, kept: &[Prefix]) -> Vec<String> {
    let (mut commands, mut router, mut family) = (Vec::new(), None, None);
    for line in running.lines().map(str::trim) {
        match *Vec::from_iter(line.split_whitespace()) {
            ["router", "bgp", ..] => router = Some(line.to_owned()),
            ["address-family", ..] => family = Some(line.to_owned()),
            ["network", text, ..]
                if text
                    .parse::<Prefix>()
                    .is_ok_and(|prefix| !kept.contains(&prefix)) =>
            {
                commands.extend(router.take().into_iter().chain(family.take()));
                commands.push(format!("no network {text}"));
            }
            ["exit-address-family"] if family.is_none() => commands.push(line.to_owned()),
            _ => {}
        }
    }
    commands
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_prefix_but_the_nodes_address_is_withdrawn() {
        let running = "router bgp 1
             address-family ipv4 unicast
              network 192.0.2.1/32
             exit-address-family
             address-family ipv6 unicast
              network fd00::/64
             exit-address-family
            exit
            router bgp 1 vrf red
             address-family ipv4 unicast
              network 10.0.0.0/24 route-map tag
              network 192.0.2.9/32
             exit-address-family";
        assert_eq!(
            super::commands(running, &["192.0.2.1/32".parse().unwrap()]),
            [
                "router bgp 1",
                "address-family ipv6 unicast",
                "no network fd00::/64",
                "exit-address-family",
                "router bgp 1 vrf red",
                "address-family ipv4 unicast",
                "no network 10.0.0.0/24",
                "no network 192.0.2.9/32",
                "exit-address-family"
            ]
        );
    }
}
