//! The command line of `noverlay status`.
//! In: the arguments and a source. Out: a report on standard output, and whether the verdict is Healthy.
//! Invariant: every format comes from the same diagnosis, so the exit status does not depend on the format.
//! Not here: layout (`text`, `dot`), and repeated reads (`poll`).

use std::path::PathBuf;
use std::time::Duration;

use super::poll::{self, Frame, Polling, Terminal};
use super::view::View;
use super::{dot, text};
use crate::diagnosis::{Diagnosis, State};
use crate::output::{self, Color};
use crate::snapshot::{Kind, Scope, Snapshot};
use crate::source::Source;

const EXAMPLES: &str = "\
Examples:
  # Show the state of the cluster
  noverlay status

  # Show one node with its networks and BGP sessions
  noverlay status worker-7

  # Wait until the cluster is healthy
  noverlay status --wait --timeout 2m

  # Draw the BGP sessions
  noverlay status -o dot | dot -Tsvg > fabric.svg

Exit status:
  0  Healthy
  1  Degraded, Broken or Unknown
  2  The cluster cannot be read";

const WAIT_TIMEOUT: Duration = Duration::from_secs(300);

/// The kinds without which there is no report.
const REQUIRED: [Kind; 4] = [
    Kind::NodeRoutes,
    Kind::FrrNodeState,
    Kind::BgpSessionState,
    Kind::RouteAdvertisements,
];

/// Arguments of `noverlay status`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = clap::ArgGroup::new("repeat").multiple(true))]
pub struct StatusArguments {
    /// Show only this node, with its networks and BGP sessions.
    node: Option<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    /// Wait until the verdict is Healthy, and the nodes have loaded their FRRConfigurations.
    #[arg(long, group = "repeat")]
    wait: bool,
    /// Print the report again whenever it changes.
    #[arg(short, long, group = "repeat")]
    watch: bool,
    /// Stop waiting or watching after this time, such as 30s or 2m. Defaults to 5m for --wait, and no limit for --watch.
    #[arg(long, value_name = "DURATION", requires = "repeat", value_parser = duration)]
    timeout: Option<Duration>,
    /// Namespace of the FRRConfigurations. Detected by default.
    #[arg(long, value_name = "NAMESPACE")]
    pub frr_namespace: Option<String>,
    /// The cluster-manager's configuration file; TOML if the name ends in .toml, otherwise ovnkube.conf (gcfg) syntax.
    /// Read from the cluster by default.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// Values of `noverlay status --output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// The verdict, the findings and tables.
    #[value(alias = "text")]
    Table,
    /// The same with more columns, all findings, and each node's networks.
    Wide,
    /// One JSON object.
    Json,
    /// One YAML document.
    Yaml,
    /// The nodes and BGP sessions as a Graphviz graph.
    Dot,
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse::<u32>().ok().map(u64::from);
    (seconds.map(Duration::from_secs))
        .or_else(|| api::duration::exact(text))
        .ok_or("expected a number of seconds or a duration such as 30s or 2m")
}

pub(crate) fn run(arguments: &StatusArguments, source: &Source) -> anyhow::Result<bool> {
    anyhow::ensure!(
        source.is_live() || !(arguments.wait || arguments.watch),
        "--wait and --watch need a cluster and cannot use --from"
    );
    let settings = arguments
        .config
        .as_deref()
        .map(|path| source.settings_file(path));
    let scope = Scope {
        frr_namespace: arguments.frr_namespace.clone(),
        settings: settings.transpose()?,
        frr_configurations: arguments.wait,
        ..Scope::default()
    };
    let color = Color::detect();
    let read = || {
        let mut snapshot = source.snapshot(&scope)?;
        let objects = std::mem::take(&mut snapshot.frr_configurations);
        if let Err(error) = snapshot.require(&REQUIRED) {
            // A missing CRD is seldom the only one.
            for line in &snapshot.definitions {
                output::note(line);
            }
            return Err(error);
        }
        let mut frame = arguments.frame(&snapshot, color)?;
        if frame.is_healthy
            && arguments.wait
            && let Some(why) = super::pending::describe(&snapshot, &objects)
        {
            (frame.is_healthy, frame.summary) = (false, why);
        }
        Ok(frame)
    };
    let polling = Polling {
        wait: arguments.wait,
        watch: arguments.watch,
        timeout: arguments.timeout.or(arguments.wait.then_some(WAIT_TIMEOUT)),
    };
    poll::run(polling, &mut Terminal::new(), read)
}

impl StatusArguments {
    pub(super) fn frame(&self, snapshot: &Snapshot, color: Color) -> anyhow::Result<Frame> {
        let diagnosis = Diagnosis::of(snapshot);
        let node = self.node.as_deref();
        let node = node.map(|name| name.strip_prefix("node/").unwrap_or(name));
        let mut view = View::of(&diagnosis, node)?;
        let text = match self.output {
            Format::Table => text::render(&view, false, color),
            Format::Wide => text::render(&view, true, color),
            Format::Json => output::json(&view)?,
            Format::Yaml => output::yaml(&view)?,
            Format::Dot => dot::render(&diagnosis, &view),
        };
        let separator = match self.output {
            Format::Table | Format::Wide => format!("\n--- {:.0}\n", snapshot.now),
            Format::Yaml => "---\n".to_owned(),
            Format::Json | Format::Dot => String::new(),
        };
        view.forget_ages();
        Ok(Frame {
            is_healthy: view.verdict.state == State::Healthy,
            summary: text::verdict_line(&view.verdict, Color(false)),
            content: self.watch.then(|| serde_json::to_vec(&view)).transpose()?,
            separator,
            text,
        })
    }
}
