//! Runs FRR as a service of the host whenever no pod does, for a node that reaches the API server only over BGP.
//! Invariant: it stops as soon as a pod wants to run FRR. Unless the node has pods, it starts from the bootstrap file alone,
//! so that a rebooted or removed node advertises no pod subnet or load-balancer IP.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use model::frr::API_SERVER_ADDRESS;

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
    supervise_api_server_address(options);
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

fn agent(options: &Options, task: &str) -> Command {
    let mut agent = command("frr-agent --config /dev/null");
    agent
        .args([task, "--node", &options.node, "--bootstrap-file"])
        .arg(&options.bootstrap_file);
    agent
}

/// The check runs whether or not a pod runs FRR, and ends with the service's control group.
fn supervise_api_server_address(options: &Options) {
    let (mut check, file) = (
        agent(options, "--api-server-address-only"),
        options.bootstrap_file.clone(),
    );
    std::thread::spawn(move || {
        loop {
            let is_wanted = input::read_path(&file, 1 << 20)
                .is_ok_and(|text| text.contains(API_SERVER_ADDRESS));
            if is_wanted && let Err(error) = check.status() {
                log(&format!("error: cannot run frr-agent: {error}"));
            }
            std::thread::sleep(10 * TICK);
        }
    });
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
    // The agent logs its own error.
    if agent(options, "--bootstrap-only")
        .status()
        .is_ok_and(|status| status.success())
    {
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
