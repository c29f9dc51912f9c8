//! Supervises Open vSwitch on a node.
//!
//! Without ovs-vswitchd the bridge forwards nothing new, so the kubelet could never learn about a replacement pod. This
//! process therefore stops in one of two ways. If a successor waits, it saves the flows and hands the bridge over.
//! Otherwise it gives the uplink its addresses back, as it does after any failure to start.
//! Not here: the start of the daemons (`startup`), the locks (`handover`), and the rollback after SIGKILL (`guard`).

mod flows;
pub(crate) mod guard;
pub(crate) mod handover;
mod maintenance;
mod startup;

use std::time::Duration;

use anyhow::{Result, bail};

use self::handover::Locks;
use self::maintenance::Maintenance;
use crate::bridge;
use crate::children::{Children, TICK, Termination};
use crate::options::{Directories, Options};
use crate::system::{self, log, output};
use crate::uplink::steps::Kind;

const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);
const ACTIVE: &str = "active";
const STANDBY: &str = "standby";

/// Why the daemons stop.
enum Stop {
    Successor,
    Terminated,
    Crashed(String),
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let mut termination = Termination::watch()?;
    let role = options.host.directories.role_file();
    system::remove(&role)?;
    let locks = Locks::open(&options.host.directories.state())?;
    startup::check_before_takeover(options)?;
    locks.take_over()?;
    loop {
        let stop = serve(options, &locks, &mut termination);
        match stop {
            Ok(Stop::Crashed(reason)) => log(&format!("{reason}; restarting Open vSwitch")),
            Ok(Stop::Terminated) => return bridge::roll_back(&options.host),
            Ok(Stop::Successor) => {
                system::replace(&role, STANDBY.as_bytes(), 0o644)?;
                locks.release()?;
                log("handed Open vSwitch over to another pod");
                // If the successor fails, this pod takes over again.
                loop {
                    if termination.requested() {
                        return Ok(());
                    }
                    if locks.take_if_unused()? {
                        break;
                    }
                    std::thread::sleep(TICK);
                }
            }
            Err(error) => {
                if let Err(second) = bridge::roll_back(&options.host) {
                    log(&format!("error: {second:#}"));
                }
                return Err(error);
            }
        }
    }
}

/// Runs the daemons until there is a reason to stop. They are dead when this returns.
fn serve(options: &Options, locks: &Locks, termination: &mut Termination) -> Result<Stop> {
    let mut children = Children::default();
    let record = startup::start(options, locks, &mut children)?;
    system::replace(
        &options.host.directories.role_file(),
        ACTIVE.as_bytes(),
        0o644,
    )?;
    let mut terminated = None;
    let mut maintained = system::now();
    let mut maintenance = Maintenance::default();
    loop {
        if let Some(reason) = children.exited() {
            return Ok(Stop::Crashed(reason));
        }
        if locks.successor_waits()? {
            if record.kind != Kind::HostOwned {
                flows::save(&options.host.directories, &record.bridge);
            }
            return Ok(Stop::Successor);
        }
        if termination.requested() {
            let since = terminated.get_or_insert_with(system::now);
            if since.elapsed() >= Duration::from_secs(options.successor_timeout) {
                log("no replacement pod has started");
                return Ok(Stop::Terminated);
            }
        }
        if maintained.elapsed() >= MAINTENANCE_INTERVAL {
            maintained = system::now();
            maintenance.run(options, &record);
        }
        std::thread::sleep(TICK);
    }
}

pub(crate) fn probe(directories: &Directories) -> Result<()> {
    match system::read(&directories.role_file()).ok().as_deref() {
        Some(STANDBY) => Ok(()),
        Some(ACTIVE) => {
            output(&mut directories.command("ovs-vsctl --timeout=10 list-br"))?;
            output(&mut directories.command("ovs-ofctl --timeout=10 get-frags br-int")).map(drop)
        }
        Some(_) | None => bail!("Open vSwitch is starting"),
    }
}
