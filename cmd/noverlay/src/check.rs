//! `noverlay check`: named checks of an installation, or with `--pre` of the prerequisites.
//! In: a snapshot. Out: each check's result, with a fix and a link for each failure.
//! Invariant: a check without evidence is reported as not checked, never as passed.
//! Not here: the path between two endpoints (`why`).

mod before;
mod definitions;
mod installation;
mod load_balancers;
mod other_networks;
mod ovn_kubernetes;
mod report;
mod requests;
mod routing;
mod shared_frr;

use std::path::PathBuf;

use report::{CheckState, Outcome, Report};

use crate::diagnosis::Diagnosis;
use crate::output::{self, Color, Output};
use crate::snapshot::{Kind, Scope, Snapshot};
use crate::source::Source;

const EXAMPLES: &str = "\
Examples:
  # Check the installation and the routing
  noverlay check

  # Check the prerequisites for the configuration that you plan to install
  noverlay check --pre --config noverlay.conf

Exit status:
  0  No check failed
  1  A check failed
  2  The cluster cannot be read";

/// Arguments of `noverlay check`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct CheckArguments {
    /// Check the prerequisites, before noverlay is installed.
    #[arg(long)]
    pub pre: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
    /// Namespace of the FRRConfigurations. Detected by default.
    #[arg(long)]
    pub frr_namespace: Option<String>,
    /// The cluster-manager's configuration file. Read from the cluster by default.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// Prints the results. Returns whether no check failed.
pub(crate) fn run(arguments: &CheckArguments, source: &Source) -> anyhow::Result<bool> {
    let config = arguments.config.as_deref();
    let snapshot = source.snapshot(&Scope {
        frr_namespace: arguments.frr_namespace.clone(),
        settings: config.map(|path| source.settings_file(path)).transpose()?,
        frr_configurations: true,
        environment: true,
        ..Scope::default()
    })?;
    let report = report(&snapshot, arguments.pre);
    let wide = arguments.output == Output::Wide;
    let text = arguments.output.structured(&report)?;
    output::print(&text.unwrap_or_else(|| report.text(Color::detect(), wide)));
    Ok(report.state != CheckState::Failed)
}

fn report(snapshot: &Snapshot, pre: bool) -> Report {
    if pre {
        return Report::new(before::checks(snapshot));
    }
    let diagnosis = Diagnosis::of(snapshot);
    let mut checks = installation::checks(snapshot, &diagnosis.verdict.findings);
    let is_installed = installation::is_installed(snapshot);
    checks.extend(requests::checks(snapshot));
    checks.extend(other_networks::foreign_policies(snapshot, false));
    checks.extend(load_balancers::checks(snapshot));
    checks.extend(shared_frr::checks(snapshot));
    checks.extend(routing::checks(snapshot, &diagnosis, is_installed));
    Report::new(checks)
}

/// Why a check cannot run, if the user may not read one of the kinds.
fn unreadable(snapshot: &Snapshot, kinds: &[Kind]) -> Option<Outcome> {
    let kind = kinds.iter().find(|kind| snapshot.denied.contains(kind))?;
    let reason = format!("permission to read {} was denied", kind.plural());
    Some(Outcome::not_checked(reason))
}

#[cfg(test)]
mod tests;
