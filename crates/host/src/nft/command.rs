//! Runs nft or another packet filter command with a deadline.

use std::process::{Output, Stdio};
use std::time::Duration;

use model::Family;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// How long one call may take. A large table needs many seconds on a busy node, and a retry would need the same.
pub(super) const DEADLINE: Duration = Duration::from_secs(60);

/// What nft says of a table that is not there.
pub(crate) const NO_TABLE: &str = "No such file or directory";

/// Why the table could not be read or written. All of them are tried again.
#[derive(Debug, thiserror::Error)]
pub enum NftError {
    /// nft cannot be run.
    #[error("cannot run nft")]
    Run(#[source] std::io::Error),
    /// It did not end in time.
    #[error("nft timed out after {DEADLINE:?}")]
    Deadline,
    /// It ended with an error.
    #[error("nft failed: {0}")]
    Failed(String),
}

pub(crate) fn protocol(family: Family) -> &'static str {
    match family {
        Family::V4 => "ip",
        Family::V6 => "ip6",
    }
}

pub(crate) async fn run(arguments: &[&str], input: Option<String>) -> Result<String, NftError> {
    run_program("nft", arguments, input).await
}

pub(crate) async fn run_program(
    program: &str,
    arguments: &[&str],
    input: Option<String>,
) -> Result<String, NftError> {
    let mut command = Command::new(program);
    let whole = output(command.args(arguments), input.unwrap_or_default());
    let output = tokio::time::timeout(DEADLINE, whole)
        .await
        .map_err(|_| NftError::Deadline)?
        .map_err(NftError::Run)?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        let said = String::from_utf8_lossy(&output.stderr);
        Err(NftError::Failed(match said.trim() {
            "" => output.status.to_string(),
            said => said.replace('\n', "; "),
        }))
    }
}

/// Runs a command with this standard input. It is killed if the future is dropped.
pub(crate) async fn output(command: &mut Command, input: String) -> std::io::Result<Output> {
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = piped.stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A broken pipe means that it ended early; its own words tell why.
        drop(stdin.write_all(input.as_bytes()).await);
    }
    child.wait_with_output().await
}
