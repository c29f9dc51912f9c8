//! The admin's command: tells what is true of a cluster, from API objects only, and what objects and changes would become.
//! In: a kubeconfig with the read-only role, or files. Out: text; exit status 0, 1 (something is wrong) or 2 (cannot be read).
//! Invariant: but for the annotation of `uninstall-node` it writes nothing to the cluster.
//! Not here: how a state came about (daemons).

mod conf;
mod convert;
mod pages;
mod plan;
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
    about = "What is true of no-overlay networks",
    version
)]
pub struct Arguments {
    /// Kubeconfig; by default $KUBECONFIG, ~/.kube/config, or the pod's own.
    #[arg(long, global = true)]
    pub kubeconfig: Option<PathBuf>,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// Commands.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Networks, RouteAdvertisements, the managed fabric, and of each node sessions and routes of the default network.
    Status {
        /// How to print it.
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
        /// Namespace of the FRRConfigurations.
        #[arg(long, default_value = "frr-k8s-system")]
        frr_namespace: String,
        /// The cluster-manager's configuration file; TOML where its name ends in .toml, ovnkube.conf (gcfg) syntax otherwise.
        /// No object says what it declares of the default network's transport where that one is not managed.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// What FRR on a node gets from FRRConfigurations.
    #[command(subcommand)]
    Frr(FrrCommand),
    /// What the cluster-manager would write, and what a change would do, before it is applied.
    Plan(PlanArguments),
    /// Objects in older forms of the design documents, in the current one.
    Convert(ConvertArguments),
    /// Beside OVN-Kubernetes: have node-agents remove all that they added to their nodes, and wait until they have.
    UninstallNode(UninstallArguments),
    /// Completion of this command for a shell, to be sourced or put where the shell looks for it.
    Completion {
        /// Of which shell.
        shell: clap_complete::Shell,
    },
    /// The pages of the manual (section 1), one file for each command.
    Man {
        /// Where to write them; the folder is made where it is missing.
        folder: PathBuf,
    },
}

/// Forms of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// For people.
    Table,
    /// One JSON object.
    Json,
    /// The same as YAML.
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
        Format::Json => serde_json::to_string_pretty(&report)? + "\n",
        Format::Yaml => serde_saphyr::to_string(&report)?,
    };
    print(&text);
    Ok(report.is_well())
}

/// A closed pipe is the reader's choice, not a failure of ours.
fn print(text: &str) {
    drop(std::io::stdout().write_all(text.as_bytes()));
}
