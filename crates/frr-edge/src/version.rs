//! Whether our vtysh belongs to the FRR release that the node runs.
//! In: `vtysh --help` and bgpd's `show version`. Out: an error that names both versions.
//! Invariant: patch levels may differ; a version that cannot be parsed is no mismatch.
//! Not here: what follows from a mismatch (the frr-agent).
//!
//! vtysh decides which daemon gets each command, and that changes between releases. A mismatched one loads part of a file.

use std::time::Duration;

use crate::Frr;
use crate::program::{self, ProgramError};
use crate::vty::VtyError;

const DEADLINE: Duration = Duration::from_secs(20);

/// Why vtysh must not be used on this FRR.
#[derive(Debug, thiserror::Error)]
pub enum VersionError {
    /// bgpd did not answer.
    #[error(transparent)]
    Vty(#[from] VtyError),
    /// vtysh cannot run.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// They belong to different releases.
    #[error(
        "the node runs FRR {daemon}, but frr-agent has vtysh {vtysh}; FRR is left unchanged; use an frr-agent image with the node's major and minor FRR version"
    )]
    Mismatch {
        /// bgpd's version.
        daemon: String,
        /// vtysh's version.
        vtysh: String,
    },
}

impl Frr {
    /// Checks that vtysh and bgpd have the same major and minor version.
    ///
    /// # Errors
    /// If they differ, or if one of them does not answer.
    pub async fn check_version(&self) -> Result<(), VersionError> {
        let shown = self.ask("bgpd", "show version").await?;
        let help = program::run("vtysh", self.vtysh().arg("--help"), DEADLINE).await?;
        compare(&shown, &help.text)
    }
}

fn compare(show_version: &str, help: &str) -> Result<(), VersionError> {
    let daemon = show_version.split_whitespace().nth(1).unwrap_or_default();
    let vtysh = help.split("(version ").nth(1).unwrap_or_default();
    let vtysh = vtysh.split(')').next().unwrap_or_default();
    match (release(daemon), release(vtysh)) {
        (Some(a), Some(b)) if a != b => Err(VersionError::Mismatch {
            daemon: daemon.to_owned(),
            vtysh: vtysh.to_owned(),
        }),
        _ => Ok(()),
    }
}

/// Major and minor number of `8.4.4`, `10.3` or `10.4_git`.
pub(crate) fn release(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split(|c: char| !c.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(daemon: &str, vtysh: &str) -> Result<(), VersionError> {
        compare(
            &format!("FRRouting {daemon} (n1) on Linux(6.1.0).\n"),
            &format!("Usage : vtysh\n\nIntegrated shell for FRR (version {vtysh}). \n"),
        )
    }

    #[test]
    fn another_release_is_an_error_that_names_both_versions() {
        for (daemon, vtysh) in [("10.3", "8.4.4"), ("10.4.1", "10.3"), ("8.4_git", "9.4")] {
            let error = check(daemon, vtysh).unwrap_err().to_string();
            let both = format!("FRR {daemon}, but frr-agent has vtysh {vtysh};");
            assert!(error.contains(&both), "{error}");
        }
    }

    #[test]
    fn patch_levels_suffixes_and_unknown_formats_are_accepted() {
        for (daemon, vtysh) in [("8.4.7", "8.4.4"), ("10.3-dev", "10.3.1"), ("x", "10.3")] {
            check(daemon, vtysh).unwrap();
        }
        compare("", "").unwrap();
    }
}
