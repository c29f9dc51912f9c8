//! The admin's command: tells what is true of a cluster, from API objects only, and what objects and changes would become.
//! In: a kubeconfig with the read-only role, a bundle, or files. Out: text; exit status 0, 1 (something is wrong) or 2 (cannot be read).
//! Invariant: but for the annotation of `uninstall-node` it writes nothing to the cluster.
//! Not here: how a state came about (daemons).

mod budgets;
mod bundle;
mod check;
mod conf;
mod convert;
mod diagnosis;
mod examples;
mod facts;
mod flows;
mod output;
mod pages;
mod plan;
mod router_config;
mod secrets;
mod snapshot;
mod source;
mod status;
mod uninstall;
mod version;
mod why;

use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};

pub use bundle::BundleArguments;
pub use check::CheckArguments;
pub use conf::{DiffArguments, FrrCommand, Objects, RenderArguments};
pub use convert::ConvertArguments;
pub use output::Output;
pub use plan::{PlanArguments, PlanFormat};
use source::Source;
pub use source::SourceArguments;
pub use status::{
    AdvertisementLine, FabricLine, Format, NetworkLine, NodeLine, Report, StatusArguments,
};
pub use uninstall::UninstallArguments;
pub use version::VersionArguments;
pub use why::WhyArguments;

/// Command line.
#[derive(Debug, clap::Parser)]
#[command(
    name = "noverlay",
    about = "Inspect and troubleshoot BGP routing and no-overlay networks",
    after_help = examples::MAIN,
    version
)]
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

/// Commands.
#[derive(Debug, clap::Subcommand)]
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

/// The arguments, or the end of the process with what is wrong with them. Under the name `kubectl-noverlay`, which makes it a plugin of
/// kubectl, it calls itself as kubectl does.
pub fn arguments(words: impl IntoIterator<Item = OsString>) -> Arguments {
    decode(&parse(Arguments::command(), words))
}

/// [`Command`] is exhaustive and released, so newer commands are added here.
fn all_commands() -> clap::Command {
    Arguments::command()
        .subcommand(router_config::Arguments::command())
        .subcommand(flows::Arguments::command())
}

/// Parses and runs any command, including those that [`Command`] lacks. The exit status is that of [`main`].
pub fn run_command_line(words: impl IntoIterator<Item = OsString>) -> ExitCode {
    let matches = parse(all_commands(), words);
    let Some((name @ (router_config::NAME | flows::NAME), own)) = matches.subcommand() else {
        return main(decode(&matches));
    };
    let source = Source::new(matches.get_one("kubeconfig").cloned(), decode(&matches));
    exit_code(source.and_then(|source| match name {
        flows::NAME => flows::run(&decode(own), &source),
        _ => Ok(shown(&router_config::run(decode(own), &source)?)),
    }))
}

fn decode<T: FromArgMatches>(matches: &clap::ArgMatches) -> T {
    T::from_arg_matches(matches).unwrap_or_else(|error| error.exit())
}

fn parse(command: clap::Command, words: impl IntoIterator<Item = OsString>) -> clap::ArgMatches {
    let words: Vec<OsString> = words.into_iter().collect();
    let name = words.first().and_then(|word| Path::new(word).file_name());
    let is_plugin = name.is_some_and(|name| name == "kubectl-noverlay");
    let command = if is_plugin {
        command.bin_name("kubectl noverlay")
    } else {
        command
    };
    command.get_matches_from(words)
}

/// Runs a command: 0 where all is well, 1 where something is wrong, 2 where the cluster cannot be read.
pub fn main(arguments: Arguments) -> ExitCode {
    exit_code(run(arguments))
}

fn exit_code(result: anyhow::Result<bool>) -> ExitCode {
    match result.and_then(|well| output::finish().map(|()| well)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            output::note(&format!("error: {}", source::one_line(&error)));
            ExitCode::from(2)
        }
    }
}

impl Command {
    const fn reads_bundles(&self) -> bool {
        matches!(
            self,
            Self::Status(_) | Self::Check(_) | Self::Why(_) | Self::Plan(_) | Self::Version(_)
        )
    }
}

fn run(arguments: Arguments) -> anyhow::Result<bool> {
    let source = Source::new(arguments.kubeconfig, arguments.source)?;
    anyhow::ensure!(
        source.is_live() || arguments.command.reads_bundles(),
        "--from works only with status, check, why, plan, router-config and version"
    );
    match arguments.command {
        Command::Status(arguments) => status::run(&arguments, &source),
        Command::Check(arguments) => check::run(&arguments, &source),
        Command::Why(arguments) => why::run(&arguments, &source),
        Command::Bundle(arguments) => bundle::run(&arguments, &source),
        Command::Version(arguments) => version::run(&arguments, &source),
        Command::Frr(FrrCommand::Render(render)) => Ok(shown(&conf::render(&render)?)),
        Command::Frr(FrrCommand::Diff(diff)) => Ok(shown(&conf::diff(&diff, &source)?)),
        Command::Plan(plan) => Ok(shown(&plan::plan(&plan, &source)?)),
        Command::Convert(convert) => Ok(shown(&convert::convert(&convert)?)),
        Command::UninstallNode(nodes) => {
            source.request(async |cluster| uninstall::uninstall(&nodes, cluster).await)
        }
        Command::Completion { shell } => {
            output::print(&pages::completion(shell));
            Ok(true)
        }
        Command::Man { folder } => {
            pages::manual(&folder)?;
            Ok(true)
        }
    }
}

/// Prints what a command has to say; whether all is well.
fn shown(outcome: &conf::Outcome) -> bool {
    // A file or a pipe gets the exact text, because FRR or kubectl may read it.
    if std::io::stdout().is_terminal() {
        output::print(&output::printable(&outcome.out));
    } else {
        output::print(&outcome.out);
    }
    drop(std::io::stderr().write_all(output::printable(&outcome.err).as_bytes()));
    outcome.well
}
