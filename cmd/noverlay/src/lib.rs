//! The admin's command: tells what is true of a cluster, from API objects only, and what objects and changes would become.
//! In: a kubeconfig with the read-only role, a bundle, or files. Out: text; exit status 0, 1 (something is wrong) or 2 (cannot be read).
//! Invariant: but for the annotation of `uninstall-node` it writes nothing to the cluster.
//! Not here: how a state came about (daemons).
#![cfg_attr(test, allow(deprecated))]

mod budgets;
mod bundle;
mod check;
mod compat;
mod conf;
mod convert;
mod diagnosis;
mod examples;
mod facts;
mod flows;
mod kinds;
mod output;
mod pages;
mod plan;
mod raw_filters;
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

pub use bundle::BundleArguments;
pub use check::CheckArguments;
#[expect(deprecated, reason = "released names")]
pub use compat::{Arguments, Command, arguments, main};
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

/// The command line. Its fields are private, so that it can gain commands and flags.
#[derive(Debug, clap::Parser)]
#[command(
    name = "noverlay",
    about = "Inspect and troubleshoot BGP routing and no-overlay networks",
    after_help = examples::MAIN,
    version
)]
pub struct CommandLine {
    /// Path to the kubeconfig file. Defaults to $KUBECONFIG, ~/.kube/config, or the in-cluster configuration.
    #[arg(long, global = true, help_heading = source::GLOBAL_OPTIONS)]
    kubeconfig: Option<PathBuf>,
    /// The other global flags.
    #[command(flatten)]
    source: SourceArguments,
    /// What to do.
    #[command(subcommand)]
    command: Subcommand,
}

/// Commands.
#[derive(Debug, clap::Subcommand)]
enum Subcommand {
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
    /// Print the BGP settings that routers need for this cluster.
    #[command(after_help = router_config::EXAMPLES, display_order = 5)]
    RouterConfig(router_config::Arguments),
    /// Show the connections that policies allowed or denied, from all nodes.
    #[command(after_help = flows::EXAMPLES, display_order = 2)]
    Flows(flows::Arguments),
}

impl Subcommand {
    /// Whether `--from` passes the general check. `flows` rejects it with its own message.
    const fn accepts_from(&self) -> bool {
        matches!(
            self,
            Self::Status(_)
                | Self::Check(_)
                | Self::Why(_)
                | Self::Plan(_)
                | Self::Version(_)
                | Self::RouterConfig(_)
                | Self::Flows(_)
        )
    }
}

impl CommandLine {
    /// Runs the command. The exit status is 0 on success, 1 if it found a problem, and 2 if it could not run.
    pub fn run(self) -> ExitCode {
        match run(self).and_then(|well| output::finish().map(|()| well)) {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::from(1),
            Err(error) => {
                output::note(&format!("error: {}", source::one_line(&error)));
                ExitCode::from(2)
            }
        }
    }
}

/// Parses a command line and [runs](CommandLine::run) it. Invalid arguments end the process.
pub fn run_command_line(words: impl IntoIterator<Item = OsString>) -> ExitCode {
    parse::<CommandLine>(words).run()
}

/// Under the name `kubectl-noverlay`, the program is a kubectl plugin, and its help says `kubectl noverlay`.
fn parse<T: clap::Parser>(words: impl IntoIterator<Item = OsString>) -> T {
    let words: Vec<OsString> = words.into_iter().collect();
    let name = words.first().and_then(|word| Path::new(word).file_name());
    let mut command = T::command();
    if name.is_some_and(|name| name == "kubectl-noverlay") {
        command = command.bin_name("kubectl noverlay");
    }
    T::from_arg_matches(&command.get_matches_from(words)).unwrap_or_else(|error| error.exit())
}

fn run(arguments: CommandLine) -> anyhow::Result<bool> {
    let source = Source::new(arguments.kubeconfig, arguments.source)?;
    anyhow::ensure!(
        source.is_live() || arguments.command.accepts_from(),
        "--from works only with status, check, why, plan, router-config and version"
    );
    match arguments.command {
        Subcommand::Status(arguments) => status::run(&arguments, &source),
        Subcommand::Check(arguments) => check::run(&arguments, &source),
        Subcommand::Why(arguments) => why::run(&arguments, &source),
        Subcommand::Bundle(arguments) => bundle::run(&arguments, &source),
        Subcommand::Version(arguments) => version::run(&arguments, &source),
        Subcommand::Frr(FrrCommand::Render(render)) => Ok(shown(&conf::render(&render)?)),
        Subcommand::Frr(FrrCommand::Diff(diff)) => Ok(shown(&conf::diff(&diff, &source)?)),
        Subcommand::Plan(plan) => Ok(shown(&plan::plan(&plan, &source)?)),
        Subcommand::Convert(convert) => Ok(shown(&convert::convert(&convert)?)),
        Subcommand::RouterConfig(arguments) => Ok(shown(&router_config::run(arguments, &source)?)),
        Subcommand::Flows(arguments) => flows::run(&arguments, &source),
        Subcommand::UninstallNode(nodes) => {
            source.request(async |cluster| uninstall::uninstall(&nodes, cluster).await)
        }
        Subcommand::Completion { shell } => {
            output::print(&pages::completion(shell));
            Ok(true)
        }
        Subcommand::Man { folder } => {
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
