//! Released items that have a successor. No product code calls them.

use std::path::PathBuf;

use crate::{Arguments, Inputs, run_until};

/// Serves one node with the default [`Inputs`].
///
/// # Errors
/// If it cannot start.
#[deprecated(note = "use `run_until`")]
pub async fn serve(
    node: &str,
    configuration: impl Into<daemon::Configuration>,
    ended: impl Future<Output = std::io::Result<()>>,
) -> anyhow::Result<()> {
    run_until(Inputs::new(node, configuration), ended).await
}

/// Also sets [`Inputs::bootstrap_file`].
///
/// # Errors
/// If it cannot start.
#[deprecated(note = "use `run_until`")]
pub async fn serve_with_bootstrap(
    node: &str,
    bootstrap_file: Option<PathBuf>,
    configuration: impl Into<daemon::Configuration>,
    ended: impl Future<Output = std::io::Result<()>>,
) -> anyhow::Result<()> {
    run_until(
        Inputs {
            bootstrap_file,
            ..Inputs::new(node, configuration)
        },
        ended,
    )
    .await
}

/// Runs the daemon until it is asked to stop.
///
/// # Errors
/// At start only: configuration, client, metrics address, frr-k8s on the same node.
#[deprecated(note = "use `run_until`")]
pub fn run(arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { config, node } = arguments;
    daemon::run(
        &config,
        settings::Daemon::FrrAgent,
        |configuration| async move {
            run_until(Inputs::new(&node, configuration), telemetry::ended()).await
        },
    )
}
