//! `noverlay why`: whether packets pass between two endpoints, and which step fails if they do not.
//! In: two pods, nodes or addresses, and a snapshot. Out: the steps of both directions, with their evidence.
//! Invariant: evidence that is stale or incomplete never passes a step.
//! Not here: network policies, and Services.

mod answer;
pub(crate) mod causes;
mod configuration;
mod endpoint;
mod explain;
mod external;
mod network;
mod probes;
mod routes;
mod section;
mod sessions;
mod text;
mod walk;

use std::path::PathBuf;

pub(crate) use answer::{StepName, listed};
pub(crate) use section::Section;

use crate::diagnosis::State;
use crate::output::{self, Color, Output};
use crate::snapshot::{Scope, Snapshot};
use crate::source::Source;

const EXAMPLES: &str = "\
Examples:
  # Between two pods
  noverlay why shop/web-0 shop/db-0

  # Between the pods of two nodes
  noverlay why worker-1 worker-2

  # From a pod to an external host, using a bundle
  noverlay why -n shop pod/web-0 203.0.113.7 --from bundle.tar.gz

Exit status:
  0  Packets pass, and no step fails
  1  A step fails, or the reports do not show that packets pass
  2  An endpoint does not exist, or the cluster cannot be read";

/// Arguments of `noverlay why`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct WhyArguments {
    /// `NAMESPACE/POD`, `pod/NAME`, `node/NAME`, a node's name or an IP address. A node stands for its pods.
    pub source: String,
    /// The other endpoint, in any of the same forms.
    pub destination: String,
    /// Namespace of `pod/NAME`. Defaults to that of the current context.
    #[arg(short, long)]
    pub namespace: Option<String>,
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

/// Prints the answer. Returns whether packets pass and no step fails.
pub(crate) fn run(arguments: &WhyArguments, source: &Source) -> anyhow::Result<bool> {
    let config = arguments.config.as_deref();
    let ends = [&*arguments.source, &*arguments.destination];
    let snapshot = source.snapshot(&Scope {
        frr_namespace: arguments.frr_namespace.clone(),
        settings: config.map(|path| source.settings_file(path)).transpose()?,
        frr_configurations: true,
        pods: !ends.iter().all(|end| end.starts_with("node/")),
        environment: true,
        ..Scope::default()
    })?;
    let namespace = arguments.namespace.clone();
    let namespace = namespace.unwrap_or_else(|| source.default_namespace());
    let answer = answer(&snapshot, ends, &namespace)?;
    let wide = arguments.output == Output::Wide;
    let text = arguments.output.structured(&answer)?;
    output::print(&text.unwrap_or_else(|| text::text(&answer, Color::detect(), wide)));
    Ok(answer.state == State::Healthy)
}

fn answer(
    snapshot: &Snapshot,
    [source, destination]: [&str; 2],
    namespace: &str,
) -> anyhow::Result<answer::Answer> {
    let source = endpoint::resolve(snapshot, source, namespace)?;
    let destination = endpoint::resolve(snapshot, destination, namespace)?;
    explain::explain(snapshot, &source, &destination)
}

#[cfg(test)]
pub(crate) mod tests;
