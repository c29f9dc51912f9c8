//! The FRR daemons, and the locks that decide whether a pod or the host runs them.
//! Invariant: they start and stop together, because bgpd does not resend its routes to a new zebra.
//! They stop without a BGP NOTIFICATION or a BFD Down message, so peers keep the node's routes for a graceful restart.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::children::Children;
use crate::system::{self, command, log};
use crate::vswitch::handover::Locks;

const PROGRAMS: &str = "/usr/lib/frr";
/// The image has the library for its version of bgpd, if any (crate `bgpd-preload`).
const BGPD_PRELOADS: [&str; 2] = [
    "/usr/lib/frr/bfd-optional.so",
    "/usr/lib/frr/graceful-restart.so",
];
/// Keeps bfdd from canceling a graceful restart (`bgpd_preload::bfdd`).
const BFDD_PRELOAD: &str = "/usr/lib/frr/bfd-silent-delete.so";
pub(super) const CONFIGURATION: &str = "/etc/frr/frr.conf";
/// Well below the 120 s for which peers keep the routes.
pub(super) const AGENT_TIMEOUT: Duration = Duration::from_secs(15);
const RUN_DIRECTORY: &str = "/var/run/frr";
/// frr-agent creates this file if the running bgpd cannot change its AS number.
const RESTART_REQUEST: &str = "/var/run/frr/restart-requested";

/// The time for bfdd to learn that bgpd is gone, and to ask the peers to wait.
const BFD_NOTICE: Duration = Duration::from_millis(300);
/// In start order. Without its library, bfdd is killed first, so that it cannot report the end of bgpd.
const DAEMONS: [(&str, &str); 5] = [
    ("mgmtd", ""),
    ("zebra", "--nl-bufsize 90000000"),
    ("staticd", ""),
    ("bgpd", ""),
    ("bfdd", ""),
];

/// What zebra does with the kernel routes of its predecessor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OldRoutes {
    /// For as long as peers keep theirs.
    Keep,
    /// After a change of the AS number. They would answer probes, and make a change of routing pass without any working session.
    Remove,
}

impl OldRoutes {
    /// zebra 10.3 ignores the time without the equals sign, and does not remove the routes without the option.
    fn option(self) -> &'static str {
        match self {
            Self::Keep => "--graceful_restart=120",
            Self::Remove => "--graceful_restart=1",
        }
    }
}

pub(super) fn locks() -> Result<Locks> {
    Locks::open(Path::new(RUN_DIRECTORY))
}

pub(super) fn configure_vtysh() -> Result<()> {
    let integrated = b"service integrated-vtysh-config\n";
    system::replace(Path::new("/etc/frr/vtysh.conf"), integrated, 0o644)
}

/// Dropping this kills the daemons.
pub(super) struct Daemons {
    children: Children,
    load_at: Option<Instant>,
}

impl Drop for Daemons {
    fn drop(&mut self) {
        if Path::new(BFDD_PRELOAD).exists() {
            self.children.kill(&format!("{PROGRAMS}/bgpd"));
            std::thread::sleep(BFD_NOTICE);
        }
    }
}

impl Daemons {
    /// They get the saved configuration unless frr-agent configures them within `agent_timeout`.
    pub(super) fn start(agent_timeout: Duration) -> Result<Self> {
        Self::start_with(agent_timeout, OldRoutes::Keep)
    }

    fn start_with(agent_timeout: Duration, old_routes: OldRoutes) -> Result<Self> {
        let mut children = Children::default();
        start(&mut children, old_routes)?;
        drop(std::fs::remove_file(RESTART_REQUEST));
        let load_at = Some(system::now() + agent_timeout);
        Ok(Self { children, load_at })
    }

    /// Must be called regularly. Fails if a daemon has exited.
    pub(super) fn supervise(&mut self) -> Result<()> {
        if std::fs::remove_file(RESTART_REQUEST).is_ok() {
            log("frr-agent requested a restart of FRR");
            self.children = Children::default();
            *self = Self::start_with(AGENT_TIMEOUT, OldRoutes::Remove)?;
        }
        if self.load_at.take_if(|at| *at <= system::now()).is_some() {
            // vtysh can block on a daemon, which must not stop the supervision.
            std::thread::spawn(|| {
                if let Err(error) = load_saved_configuration() {
                    log(&format!("warning: {error:#}"));
                }
            });
        }
        if let Some(reason) = self.children.exited() {
            bail!(reason);
        }
        Ok(())
    }
}

/// frr-agent refuses an FRR of another version. During an upgrade, its rollout and this pod's would wait for each other.
fn load_saved_configuration() -> Result<()> {
    let running = system::output(command("vtysh -d bgpd -c").arg("show running-config"))?;
    if !running.contains("\nrouter bgp ") && Path::new(CONFIGURATION).exists() {
        log("frr-agent has not configured BGP; loading the configuration that it saved");
        // Otherwise one dead neighbor delays all routes by 120 s. FRR 8 neither needs nor knows the global setting.
        drop(system::output(
            command("vtysh -d bgpd -c configure -c")
                .arg("bgp graceful-restart select-defer-time 15"),
        ));
        // zebra keeps an IP-VRF's forwarding entries only if it has the VNI before bgpd starts EVPN. FRR 8 has no mgmtd.
        drop(system::output(
            command("vtysh -d mgmtd -f").arg(CONFIGURATION),
        ));
        system::output(command("vtysh -f").arg(CONFIGURATION))?;
    }
    Ok(())
}

fn start(children: &mut Children, old_routes: OldRoutes) -> Result<()> {
    for (name, arguments) in DAEMONS {
        // FRR 8 has no mgmtd.
        if name == "mgmtd" && !Path::new(PROGRAMS).join(name).exists() {
            continue;
        }
        let common = "--user root --group root --vty_port 0 --log stdout --log-level informational";
        let mut daemon = command(&format!("{PROGRAMS}/{name} {common} {arguments}"));
        if name == "zebra" {
            daemon.arg(old_routes.option());
        }
        if name == "bgpd"
            && let Some(library) = BGPD_PRELOADS.iter().find(|path| Path::new(path).exists())
        {
            daemon.env("LD_PRELOAD", library);
        }
        if name == "bfdd" && Path::new(BFDD_PRELOAD).exists() {
            daemon.env("LD_PRELOAD", BFDD_PRELOAD);
            daemon.env("NOVERLAY_BFD_STATE", format!("{RUN_DIRECTORY}/bfd-paused"));
        } else if name == "bfdd" {
            system::log(
                "warning: bfd-silent-delete.so does not support this bfdd, so BFD may cancel a graceful restart",
            );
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
