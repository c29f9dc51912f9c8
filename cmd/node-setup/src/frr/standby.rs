//! Runs FRR as a service of the host whenever no pod does, for a node that reaches the API server only over BGP.
//! Invariant: it stops as soon as a pod wants to run FRR. Unless the node has pods, it starts from the bootstrap file alone,
//! so that a rebooted or removed node advertises no pod subnet or load-balancer IP.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use super::daemons::{self, CONFIGURATION, Daemons};
use crate::children::{TICK, Termination};
use crate::system::{self, command, log};

/// A replacement pod usually starts within this time. Peers may drop the routes if FRR restarts twice in a row.
const POD_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The host name for FRR.
    #[arg(long)]
    node: String,
    /// The FRRConfigurations to start from.
    #[arg(long)]
    bootstrap_file: PathBuf,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let mut termination = Termination::watch()?;
    let locks = daemons::locks()?;
    let mut pod_seen: Option<Instant> = None;
    while !termination.requested() {
        if !locks.take_if_unused()? {
            pod_seen = Some(system::now());
        } else if pod_seen.is_none_or(|at| at.elapsed() > POD_TIMEOUT) {
            log("no pod runs FRR; starting it");
            // For example during an upgrade, while the new images are pulled.
            let keeps_routes = has_pods() && Path::new(CONFIGURATION).exists();
            let mut daemons = if keeps_routes {
                Daemons::start(Duration::ZERO)?
            } else {
                start(options)?
            };
            while !termination.requested()
                && !locks.successor_waits()?
                && (!keeps_routes || has_pods())
            {
                daemons.supervise()?;
                std::thread::sleep(2 * TICK);
            }
            log("stopping FRR");
            pod_seen = Some(system::now());
        }
        locks.release()?;
        std::thread::sleep(5 * TICK);
    }
    Ok(())
}

/// Whether the host has an interface that the CNI plugin created for a pod.
fn has_pods() -> bool {
    let mut links = std::fs::read_dir("/sys/class/net")
        .into_iter()
        .flatten()
        .flatten();
    links.any(|link| {
        let name = link.file_name();
        let suffix = name.to_str().and_then(|name| name.strip_prefix("pod"));
        suffix.is_some_and(|suffix| {
            suffix.len() == 12 && suffix.chars().all(|c| c.is_ascii_hexdigit())
        })
    })
}

fn start(options: &Options) -> Result<Daemons> {
    daemons::configure_vtysh()?;
    let mut agent = command("frr-agent --config /dev/null --bootstrap-only --node");
    agent
        .arg(&options.node)
        .arg("--bootstrap-file")
        .arg(&options.bootstrap_file);
    // The agent logs its own error.
    if agent.status().is_ok_and(|status| status.success()) {
        Daemons::start(Duration::ZERO)
    } else if Path::new(CONFIGURATION).exists() {
        log("keeping the saved configuration");
        Daemons::start(daemons::AGENT_TIMEOUT)
    } else {
        bail!(
            "frr-agent could not use {}, and no configuration is saved",
            options.bootstrap_file.display()
        )
    }
}
