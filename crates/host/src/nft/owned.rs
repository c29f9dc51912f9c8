//! Tables that exist only while this process does.
//!
//! The kernel deletes a table with the flag `owner` when the socket that created it closes. An interactive nft holds that socket,
//! and exits at the end of its input.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};

use super::command::{DEADLINE, NftError};
use super::is_before_1_1;

/// A command without effect, and the start of its output. They mark the end of the previous command.
const MARKER: (&str, &str) = ("describe meta length", "meta expression");

/// Dropping it deletes its tables.
#[derive(Debug)]
pub struct Owner {
    child: Child,
    output: BufReader<Receiver>,
}

impl Owner {
    /// Starts nft.
    ///
    /// # Errors
    /// If it cannot be run.
    pub fn start() -> Result<Self, NftError> {
        let start = || {
            let (reader, writer) = std::io::pipe()?;
            let child = Command::new("nft")
                .arg("--interactive")
                // It would keep a history file there.
                .env("HOME", "/dev/null")
                .stdin(Stdio::piped())
                .stdout(writer.try_clone()?)
                .stderr(writer)
                .kill_on_drop(true)
                .spawn()?;
            let output = BufReader::new(Receiver::from_owned_fd(reader.into())?);
            Ok(Self { child, output })
        };
        start().map_err(NftError::Run)
    }

    /// Creates a table, given with its family. Each item is a declaration on one line.
    ///
    /// # Errors
    /// If nft or the kernel rejects it. Earlier tables stay.
    pub async fn create(&mut self, table: &str, items: &[String]) -> Result<(), NftError> {
        self.change(
            table,
            format!("table {table} {{ flags owner; {}; }}", items.join("; ")),
        )
        .await
    }

    /// Runs one line of commands for a table, as one transaction.
    ///
    /// # Errors
    /// If nft or the kernel rejects it.
    pub async fn change(&mut self, table: &str, mut line: String) -> Result<(), NftError> {
        // See `confined`.
        if is_before_1_1().await? {
            line += &format!("; list table {table}");
        }
        let error = tokio::time::timeout(DEADLINE, self.run(&line)).await;
        let error = error
            .map_err(|_| NftError::Deadline)?
            .map_err(NftError::Run)?;
        error.map_or(Ok(()), |message| Err(NftError::Failed(message)))
    }

    /// Returns nft's first error.
    async fn run(&mut self, line: &str) -> std::io::Result<Option<String>> {
        if let Some(input) = &mut self.child.stdin {
            input
                .write_all(format!("{line}\n{}\n", MARKER.0).as_bytes())
                .await?;
        }
        let (mut lines, mut error) = ((&mut self.output).lines(), None);
        while let Some(line) = lines.next_line().await? {
            if line.starts_with(MARKER.1) {
                return Ok(error);
            }
            error = error.or(line.contains("Error").then_some(line));
        }
        Ok(error.or(Some("it exited".to_owned())))
    }

    /// Whether nft still runs, so that the tables exist.
    pub fn is_alive(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits until nft has exited. It can be canceled.
    pub async fn exited(&mut self) {
        // Not `Child::wait`, which would close its input.
        drop(tokio::io::copy_buf(&mut self.output, &mut tokio::io::sink()).await);
    }

    /// Deletes the tables, and waits until they are gone.
    pub async fn stop(mut self) {
        // It fails only if nft has exited.
        drop(self.child.kill().await);
    }
}
