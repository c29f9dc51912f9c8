//! `frr-agent`: arguments in, exit status out; everything else is wired in `lib.rs`.

use std::path::{Path, PathBuf};

use clap::Parser;
use frr_agent::Arguments;
use frr_edge::Frr;

#[derive(Debug, Parser)]
#[command(name = "frr-agent")]
struct CommandLine {
    #[command(flatten)]
    arguments: Arguments,
    /// File with FRRConfigurations that apply without the API server, in addition to the cluster's. It need not exist.
    #[arg(long, value_name = "FILE")]
    bootstrap_file: Option<PathBuf>,
    /// Replace the saved FRR configuration with that of the bootstrap file, and exit. Fails if an agent is running.
    #[arg(long, requires = "bootstrap_file")]
    bootstrap_only: bool,
    /// Only keep the bootstrap file's API server address on lo while the local API server is ready.
    #[arg(long, requires = "bootstrap_file", conflicts_with = "bootstrap_only")]
    api_server_address_only: bool,
}

/// This runs alongside the host's frr-agent, which `daemon::run` would forbid.
fn hold_address(config: &Path, file: PathBuf, node: &str) -> anyhow::Result<()> {
    let settings = settings::Config::load(config, settings::Daemon::FrrAgent)?;
    // The client would log each refused connection.
    let filter = format!("{},kube_client=off", settings.logging.level);
    telemetry::init_logging(&filter, settings.logging.text);
    let saved = settings
        .frr
        .config_file
        .with_file_name("api-server-address");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(frr_agent::hold_api_server_address(file, &saved, node))
}

fn run(line: CommandLine) -> anyhow::Result<()> {
    let Arguments { config, node } = line.arguments;
    let (file, exits) = (line.bootstrap_file, line.bootstrap_only);
    if line.api_server_address_only
        && let Some(file) = file
    {
        return hold_address(&config, file, &node);
    }
    daemon::run(
        &config,
        settings::Daemon::FrrAgent,
        |configuration| async move {
            match file {
                Some(file) if exits => {
                    let paths = configuration.config().frr.clone();
                    frr_agent::save_bootstrap(
                        &file,
                        &node,
                        &Frr::new(paths.vty_socket, paths.config_file),
                    )
                    .await
                }
                file => {
                    let mut inputs = frr_agent::Inputs::new(&node, configuration);
                    inputs.bootstrap_file = file;
                    frr_agent::run_until(inputs, telemetry::ended()).await
                }
            }
        },
    )
}

fn main() -> std::process::ExitCode {
    telemetry::exit_code(run(CommandLine::parse()))
}
