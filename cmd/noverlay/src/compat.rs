//! Released items that [`CommandLine`] replaces. They cannot gain a command or a flag, and the product does not use them.
#![expect(deprecated, reason = "the adapters refer to each other")]

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::{
    BundleArguments, CheckArguments, CommandLine, ConvertArguments, FrrCommand, PlanArguments,
    SourceArguments, StatusArguments, Subcommand, UninstallArguments, VersionArguments,
    WhyArguments, examples, source,
};

/// Command line.
#[derive(Debug, clap::Parser)]
#[command(
    name = "noverlay",
    about = "Inspect and troubleshoot BGP routing and no-overlay networks",
    after_help = examples::MAIN,
    version
)]
#[deprecated(note = "use `CommandLine`")]
pub struct Arguments {
    /// Path to the kubeconfig file. Defaults to $KUBECONFIG, ~/.kube/config, or the in-cluster configuration.
    #[arg(long, global = true, help_heading = source::GLOBAL_OPTIONS)]
    pub kubeconfig: Option<PathBuf>,
    /// The other global flags.
    #[command(flatten)]
    pub source: SourceArguments,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands, except for `router-config`, `flows` and any newer ones.
#[derive(Debug, clap::Subcommand)]
#[deprecated(note = "use `CommandLine`")]
pub enum Command {
    /// Show whether pods can reach each other, and the state of nodes, networks and BGP sessions.
    Status(StatusArguments),
    /// Check the installation, or with --pre whether the cluster is ready for it.
    Check(CheckArguments),
    /// Explain step by step whether two pods, nodes or addresses can reach each other.
    Why(WhyArguments),
    /// Save what status, check, why and plan read to one archive, without secrets.
    #[command(after_help = examples::BUNDLE)]
    Bundle(BundleArguments),
    /// Render or compare a node's FRR configuration.
    #[command(subcommand, after_help = examples::FRR)]
    Frr(FrrCommand),
    /// Preview what the cluster-manager would write, without changing the cluster.
    #[command(after_help = examples::PLAN)]
    Plan(PlanArguments),
    /// Convert Calico's and Cilium's BGP objects, and those of earlier API drafts, to the current API.
    #[command(after_help = examples::CONVERT)]
    Convert(ConvertArguments),
    /// Roll nodes back to Geneve, remove noverlay's state from them, and wait for completion (adopt mode only).
    #[command(after_help = examples::UNINSTALL)]
    UninstallNode(UninstallArguments),
    /// Print the versions of this command and of the daemons.
    #[command(after_help = examples::VERSION)]
    Version(VersionArguments),
    /// Print a shell completion script.
    #[command(after_help = examples::COMPLETION)]
    Completion {
        /// The shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Write man pages (section 1), one file per command.
    #[command(after_help = examples::MAN)]
    Man {
        /// Output directory; created if it does not exist.
        #[arg(value_name = "DIRECTORY")]
        folder: PathBuf,
    },
}

/// Parses a command line. Invalid arguments end the process.
#[deprecated(note = "use `run_command_line`")]
pub fn arguments(words: impl IntoIterator<Item = OsString>) -> Arguments {
    crate::parse(words)
}

/// Runs a command, and returns its exit status.
#[deprecated(note = "use `CommandLine::run`")]
pub fn main(arguments: Arguments) -> ExitCode {
    command_line(arguments).run()
}

fn command_line(arguments: Arguments) -> CommandLine {
    let command = match arguments.command {
        Command::Status(arguments) => Subcommand::Status(arguments),
        Command::Check(arguments) => Subcommand::Check(arguments),
        Command::Why(arguments) => Subcommand::Why(arguments),
        Command::Bundle(arguments) => Subcommand::Bundle(arguments),
        Command::Frr(arguments) => Subcommand::Frr(arguments),
        Command::Plan(arguments) => Subcommand::Plan(arguments),
        Command::Convert(arguments) => Subcommand::Convert(arguments),
        Command::UninstallNode(arguments) => Subcommand::UninstallNode(arguments),
        Command::Version(arguments) => Subcommand::Version(arguments),
        Command::Completion { shell } => Subcommand::Completion { shell },
        Command::Man { folder } => Subcommand::Man { folder },
    };
    CommandLine {
        kubeconfig: arguments.kubeconfig,
        source: arguments.source,
        command,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn released_command_lines_mean_the_same_to_both_parsers() {
        let mut compared = 0;
        for file in std::fs::read_dir("../../test/compat/releases").unwrap() {
            let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
            for line in text
                .lines()
                .filter(|line| line.starts_with("command noverlay "))
            {
                let words = || line.split_whitespace().skip(1);
                if let Ok(released) = Arguments::try_parse_from(words()) {
                    let current = CommandLine::try_parse_from(words()).unwrap();
                    assert_eq!(
                        format!("{:?}", command_line(released)),
                        format!("{current:?}")
                    );
                    compared += 1;
                }
            }
        }
        assert!(compared > 0);
    }
}
