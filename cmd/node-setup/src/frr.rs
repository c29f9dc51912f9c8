//! Runs the FRR daemons in one container. frr-agent configures them.
//! Invariant: they start and stop together, because bgpd does not resend its routes to a new zebra.
//! They stop without a BGP NOTIFICATION or a BFD Down message, so peers keep the node's routes for a graceful restart.
//! They run only while the external bridge exists, and restart whenever its addresses have moved: zebra 8.4 can keep
//! a connected route on the interface that an address has left, and then fails to install BGP routes.

pub(crate) mod sessions;

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::bridge;
use crate::children::{Children, TICK, Termination};
use crate::system::{self, command, log};
use crate::vswitch::Directories;

const PROGRAMS: &str = "/usr/lib/frr";
/// The image has this library if its bgpd would otherwise wait for BFD (crate `bgpd-preload`).
const BGPD_PRELOAD: &str = "/usr/lib/frr/bfd-optional.so";
const CONFIGURATION: &str = "/etc/frr/frr.conf";
/// Well below the 120 s for which peers keep the routes.
const AGENT_TIMEOUT: Duration = Duration::from_secs(15);
const RUN_DIRECTORY: &str = "/var/run/frr";

/// In start order. bfdd is killed first, so that it cannot report the end of bgpd.
const DAEMONS: [(&str, &str); 5] = [
    ("mgmtd", ""),
    // Keeps the previous zebra's kernel routes for as long as peers keep theirs.
    ("zebra", "--graceful_restart 120 --nl-bufsize 90000000"),
    ("staticd", ""),
    ("bgpd", ""),
    ("bfdd", ""),
];

pub(crate) fn run(directories: &Directories) -> Result<()> {
    let mut termination = Termination::watch()?;
    let integrated = b"service integrated-vtysh-config\n";
    system::replace(Path::new("/etc/frr/vtysh.conf"), integrated, 0o644)?;
    log("FRR starts when the external bridge exists");
    let mut children = Children::default();
    let mut known = None;
    let mut started = None;
    while !termination.requested() {
        let moved = bridge::last_move(directories);
        if moved != known {
            if known.is_some() {
                log("the node's addresses have moved; stopping FRR");
            }
            known = moved;
            children = Children::default();
            if moved.is_some() {
                start(&mut children)?;
            }
            started = moved.map(|_| system::now());
        }
        if started.take_if(|at| at.elapsed() > AGENT_TIMEOUT).is_some() {
            // vtysh can block on a daemon, which must not stop the supervision.
            std::thread::spawn(|| {
                if let Err(error) = load_saved_configuration() {
                    log(&format!("warning: {error:#}"));
                }
            });
        }
        if let Some(reason) = children.exited() {
            bail!(reason);
        }
        std::thread::sleep(2 * TICK);
    }
    Ok(())
}

/// frr-agent refuses an FRR of another version. During an upgrade, its rollout and this pod's would wait for each other.
fn load_saved_configuration() -> Result<()> {
    let running = system::output(command("vtysh -d bgpd -c").arg("show running-config"))?;
    if !running.contains("\nrouter bgp ") && Path::new(CONFIGURATION).exists() {
        log("frr-agent has not configured BGP; loading the configuration that it saved");
        system::output(command("vtysh -f").arg(CONFIGURATION))?;
    }
    Ok(())
}

fn start(children: &mut Children) -> Result<()> {
    for (name, arguments) in DAEMONS {
        // FRR 8 has no mgmtd.
        if name == "mgmtd" && !Path::new(PROGRAMS).join(name).exists() {
            continue;
        }
        let common = "--user root --group root --vty_port 0 --log stdout --log-level informational";
        let mut daemon = command(&format!("{PROGRAMS}/{name} {common} {arguments}"));
        if name == "bgpd" && Path::new(BGPD_PRELOAD).exists() {
            daemon.env("LD_PRELOAD", BGPD_PRELOAD);
        }
        children.start(&mut daemon)?;
        let socket = format!("{RUN_DIRECTORY}/{name}.vty");
        system::retry(Duration::from_secs(60), || {
            Ok(UnixStream::connect(&socket)?)
        })
        .with_context(|| {
            children
                .exited()
                .unwrap_or_else(|| format!("{name} did not open {socket}"))
        })?;
        if name == "zebra" {
            // systemd-networkd deletes nexthop objects. The kernel then silently drops their routes, which zebra never restores.
            system::output(
                command("vtysh -d zebra -c configure -c").arg("no zebra nexthop kernel enable"),
            )?;
        }
    }
    Ok(())
}
