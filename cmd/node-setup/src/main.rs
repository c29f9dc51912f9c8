//! Prepares a node for the overlays `cni` and `cni-routed`, and runs Open vSwitch and FRR in their containers.
//! In: a subcommand from a pod template. Out: daemons, the external bridge, and files for the other containers.
//! Invariant: every subcommand can be killed at any point and run again.
//! Not here: anything that needs the Kubernetes API; this program only checks that the server accepts connections.
#![cfg_attr(test, allow(deprecated))]

mod agent_config;
mod api_server;
mod bridge;
mod bus;
mod children;
mod database;
mod frr;
mod host_ports;
mod options;
mod plugin;
mod resolver;
mod sysctls;
mod system;
mod uplink;
mod vswitch;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;

#[derive(Debug, Parser)]
#[command(
    name = "node-setup",
    version,
    about = "Prepare a node for noverlay's pod network"
)]
enum Command {
    /// Write a kubeconfig with the kubelet's API server address and the pod's own ServiceAccount.
    Kubeconfig {
        /// The kubelet's kubeconfig. Its credentials are not copied.
        #[arg(long)]
        kubelet_config: PathBuf,
        /// The file to write.
        #[arg(long)]
        output: PathBuf,
    },
    /// Run ovsdb-server and ovs-vswitchd, and create the external bridge.
    Openvswitch(options::Options),
    /// Remove the external bridge if no pod runs Open vSwitch. `openvswitch` starts this on the host.
    Guard(vswitch::guard::Options),
    /// Check that `openvswitch` in this container is working or is on standby.
    Probe(options::Directories),
    /// Wait until the external bridge works.
    WaitForBridge(options::Directories),
    /// Create or convert a database, then run ovsdb-server on it.
    Database(database::Options),
    /// Run the FRR daemons.
    Frr(options::Directories),
    /// Run the FRR daemons on the host whenever no pod does.
    FrrStandby(frr::standby::Options),
    /// Check that FRR has loaded its configuration and established its BGP sessions.
    FrrStarted,
    /// Wait for the external bridge, then add this node's settings to the node-agent's configuration.
    AgentConfig(agent_config::Options),
    /// Install the CNI plugin, and its network configuration when the node-agent can attach pods. Runs until it is stopped.
    InstallPlugin(plugin::Options),
}

fn run(command: Command) -> Result<()> {
    system::set_file_limit()?;
    match command {
        Command::Kubeconfig {
            kubelet_config,
            output,
        } => api_server::write_kubeconfig(&kubelet_config, &output),
        Command::Openvswitch(options) => {
            vswitch::run(&options).inspect_err(|error| options.report(error))
        }
        Command::Guard(options) => vswitch::guard::run(&options),
        Command::FrrStarted => frr::sessions::check(),
        Command::Probe(directories) => vswitch::probe(&directories),
        Command::WaitForBridge(directories) => bridge::wait(&directories).map(drop),
        Command::Database(options) => database::serve(&options),
        Command::Frr(directories) => frr::run(&directories),
        Command::FrrStandby(options) => frr::standby::run(&options),
        Command::AgentConfig(options) => agent_config::write(&options),
        Command::InstallPlugin(options) => plugin::install(&options),
    }
}

fn main() -> ExitCode {
    match run(Command::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            system::log(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}
