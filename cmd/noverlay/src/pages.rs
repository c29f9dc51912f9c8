//! What the command line itself tells of: completion for shells, pages of the manual.
//! In: the arguments that the command has. Out: text, files. Not here: what the commands do.

use std::path::Path;

use anyhow::Context;
use clap::CommandFactory;
use clap_complete::Shell;

use crate::CommandLine;

/// The script that a shell sources.
pub(crate) fn completion(shell: Shell) -> String {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut CommandLine::command(), "noverlay", &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

/// Writes `noverlay.1` and a page for each command.
///
/// # Errors
/// When the folder or a file cannot be written.
pub(crate) fn manual(folder: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(CommandLine::command(), folder))
        .with_context(|| format!("cannot write man pages to {}", folder.display()))
}
