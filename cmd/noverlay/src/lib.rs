//! The admin's command: tells what is true of a cluster, from API objects only, and what objects and changes would become.
//! In: a kubeconfig with the read-only role, or files. Out: text; exit status 0, 1 (something is wrong) or 2 (cannot be read).
//! Invariant: but for the annotation of `uninstall-node` it writes nothing to the cluster.
//! Not here: how a state came about (daemons).

mod conf;
mod convert;
mod examples;
mod output;
mod pages;
mod plan;
mod snapshot;
mod status;
mod uninstall;

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{CommandFactory, FromArgMatches};
use settings::Settings;

pub use conf::{DiffArguments, FrrCommand, Objects, RenderArguments};
pub use convert::ConvertArguments;
pub use plan::{PlanArguments, PlanFormat};
pub use status::{AdvertisementLine, FabricLine, NetworkLine, NodeLine, Report};
pub use uninstall::UninstallArguments;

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
    #[arg(long, global = true)]
    pub kubeconfig: Option<PathBuf>,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// Commands.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show networks, RouteAdvertisements, the managed fabric, and each node's BGP sessions and default network routes.
    #[command(after_help = examples::STATUS)]
    Status {
        /// Output format.
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
        /// Namespace of the FRRConfigurations.
        #[arg(long, default_value = "frr-k8s-system")]
        frr_namespace: String,
        /// The cluster-manager's configuration file; TOML if the name ends in .toml, otherwise ovnkube.conf (gcfg) syntax.
        /// Needed to show the default network's transport if its routing is not managed.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Render or compare a node's FRR configuration.
    #[command(subcommand, after_help = examples::FRR)]
    Frr(FrrCommand),
    /// Preview what the cluster-manager would write, without changing the cluster.
    #[command(after_help = examples::PLAN)]
    Plan(PlanArguments),
    /// Convert objects written for earlier API drafts to the current API.
    #[command(after_help = examples::CONVERT)]
    Convert(ConvertArguments),
    /// Roll nodes back to Geneve, remove noverlay's state from them, and wait for completion (adopt mode only).
    #[command(after_help = examples::UNINSTALL)]
    UninstallNode(UninstallArguments),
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

/// Forms of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Human-readable tables.
    Table,
    /// One JSON object.
    Json,
    /// One YAML document.
    Yaml,
}

/// The arguments, or the end of the process with what is wrong with them. Under the name `kubectl-noverlay`, which makes it a plugin of
/// kubectl, it calls itself as kubectl does.
pub fn arguments(words: impl IntoIterator<Item = OsString>) -> Arguments {
    let words: Vec<OsString> = words.into_iter().collect();
    let name = words.first().and_then(|word| Path::new(word).file_name());
    let is_plugin = name.is_some_and(|name| name == "kubectl-noverlay");
    let command = Arguments::command();
    let command = if is_plugin {
        command.bin_name("kubectl noverlay")
    } else {
        command
    };
    Arguments::from_arg_matches(&command.get_matches_from(words))
        .unwrap_or_else(|error| error.exit())
}

/// Runs a command: 0 where all is well, 1 where something is wrong, 2 where the cluster cannot be read.
pub fn main(arguments: Arguments) -> ExitCode {
    match run(arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            let _ = writeln!(
                std::io::stderr(),
                "error: {}",
                telemetry::Chain(error.as_ref())
            );
            ExitCode::from(2)
        }
    }
}

fn run(arguments: Arguments) -> anyhow::Result<bool> {
    match arguments.command {
        Command::Status {
            output,
            frr_namespace,
            config,
        } => {
            let read = |path: &Path| {
                let (name, text) = plan::file_of(path)?;
                plan::settings_of(&name, &text)
            };
            let settings = config.as_deref().map(read).transpose()?;
            let kubeconfig = arguments.kubeconfig.as_deref();
            status(kubeconfig, output, &frr_namespace, settings.as_ref())
        }
        Command::Frr(command) => {
            let outcome = match command {
                FrrCommand::Render(render) => conf::render(&render)?,
                FrrCommand::Diff(diff) => conf::diff(&diff, arguments.kubeconfig.as_deref())?,
            };
            Ok(shown(&outcome))
        }
        Command::Plan(plan) => {
            let outcome = plan::plan(&plan, arguments.kubeconfig.as_deref())?;
            Ok(shown(&outcome))
        }
        Command::Convert(convert) => Ok(shown(&convert::convert(&convert)?)),
        Command::UninstallNode(nodes) => runtime()?.block_on(uninstall::uninstall(
            &nodes,
            arguments.kubeconfig.as_deref(),
        )),
        Command::Completion { shell } => {
            print(&pages::completion(shell));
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
    print(&outcome.out);
    drop(std::io::stderr().write_all(outcome.err.as_bytes()));
    outcome.well
}

fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot start the runtime")
}

fn status(
    kubeconfig: Option<&Path>,
    output: Format,
    frr_namespace: &str,
    settings: Option<&Settings>,
) -> anyhow::Result<bool> {
    let report = runtime()?.block_on(async {
        let client = kube_edge::connect(kubeconfig).await?;
        let report = status::gather(client.clone(), frr_namespace, settings).await;
        // A kind that is not installed is seldom the only one.
        if report.as_ref().is_err_and(status::lacks_a_kind) {
            for line in status::definitions(&client).await {
                drop(writeln!(std::io::stderr(), "{line}"));
            }
        }
        report
    })?;
    let text = match output {
        Format::Table => report.table(),
        Format::Json => report.json()?,
        Format::Yaml => serde_saphyr::to_string(&report)?,
    };
    print(&text);
    Ok(report.is_well())
}

/// A closed pipe is the reader's choice, not a failure of ours.
fn print(text: &str) {
    drop(std::io::stdout().write_all(text.as_bytes()));
}
