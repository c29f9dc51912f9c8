//! `noverlay flows`: the policy verdicts that the nodes have logged.
//!
//! It reads ovn-controller's logs through the API server, with the user's own permissions.

mod directory;
mod file;
mod flow;
mod logs;
mod owner;
mod record;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::StreamExt;
use futures::stream::SelectAll;
use k8s_openapi::jiff::Timestamp;
use tokio::time::{Instant, timeout_at};

use self::directory::Directory;
use self::flow::{Filter, Flow};
use self::logs::{Item, Readers};
use self::record::Record;
use crate::output;
use crate::source::cluster::Cluster;
use crate::source::{Source, one_line};
use crate::status::escape;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # What policies denied in the last five minutes
  noverlay flows --denied

  # Follow the connections of one pod
  noverlay flows -n shop --pod web -f";
const PARALLEL_LOGS: usize = 16;
/// With `--follow`, records wait this long, so that the list of pods is newer than they are.
const BATCH: Duration = Duration::from_secs(1);
/// How often `--follow` looks for new nodes and dropped records.
const RECHECK: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    filter: Filter,
    /// Read only this node's log.
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// How far back to read, such as 30s or 1h.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = crate::source::timeout)]
    since: Duration,
    /// Keep printing new verdicts.
    #[arg(short, long)]
    follow: bool,
    /// Read all of this log of ovn-controller, instead of the pods' logs. --node says which node wrote it.
    #[arg(long, value_name = "FILE", requires = "node", conflicts_with_all = ["follow", "since"])]
    log_file: Option<PathBuf>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Format {
    /// One line per verdict.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Returns whether every log could be read.
pub(crate) fn run(arguments: &Arguments, source: &Source) -> anyhow::Result<bool> {
    source.request(async |cluster| {
        let directory = Directory::read(cluster).await?;
        let start = directory
            .time
            .checked_sub(arguments.since)
            .unwrap_or_default()
            .max(Timestamp::UNIX_EPOCH);
        let mut session = Session {
            arguments,
            cluster,
            directory,
            start,
            warned: BTreeSet::new(),
        };
        session.warn(session.directory.warnings(arguments.filter.namespace()));
        if let Some((path, node)) = arguments.log_file.as_ref().zip(arguments.node.as_ref()) {
            let records = file::read(path, node, |record| session.flow(record).is_some());
            session.print(records.with_context(|| format!("cannot read {}", path.display()))?)?;
            session.warn_of_drops().await;
            return Ok(true);
        }
        ensure!(
            session.pods().next().is_some(),
            "found no ovn pod in noverlay-system{}; if OVN runs elsewhere, use --log-file",
            arguments
                .node
                .as_ref()
                .map(|node| format!(" on node {node}"))
                .unwrap_or_default()
        );
        if arguments.follow {
            session.follow().await
        } else {
            session.once().await
        }
    })
}

struct Session<'a> {
    arguments: &'a Arguments,
    cluster: &'a Cluster,
    directory: Directory,
    start: Timestamp,
    warned: BTreeSet<String>,
}

impl Session<'_> {
    fn is_selected(&self, node: &str) -> bool {
        self.arguments
            .node
            .as_ref()
            .is_none_or(|wanted| wanted == node)
    }

    fn pods(&self) -> impl Iterator<Item = (&String, &String)> {
        self.directory
            .ovn_pods
            .iter()
            .filter(|(node, _)| self.is_selected(node))
    }

    async fn once(&mut self) -> anyhow::Result<bool> {
        let streams = Readers::new(self.start, false).open(self.cluster, self.pods());
        let mut items = futures::stream::iter(streams).flatten_unordered(PARALLEL_LOGS);
        let (mut records, mut is_complete) = (Vec::new(), true);
        while let Some(item) = items.next().await {
            is_complete &= !matches!(item, Item::End(_, Some(_)));
            records.extend(
                self.take(item)?
                    .filter(|record| self.flow(record).is_some()),
            );
        }
        self.print(records)?;
        self.warn_of_drops().await;
        Ok(is_complete)
    }

    async fn follow(&mut self) -> anyhow::Result<bool> {
        let (mut readers, mut items) = (Readers::new(self.start, true), SelectAll::new());
        items.push(futures::stream::pending().boxed_local());
        let (mut next_check, mut next_list) = (Instant::now(), Instant::now());
        loop {
            if Instant::now() >= next_check {
                items.extend(readers.open(self.cluster, self.pods()));
                self.warn_of_drops().await;
                next_check = Instant::now() + RECHECK;
            }
            let (mut records, due) = (Vec::new(), Instant::now() + BATCH);
            while Instant::now() < due
                && let Ok(Some(item)) = timeout_at(due, items.next()).await
            {
                readers.note(&item);
                records.extend(self.take(item)?);
            }
            if due >= next_list && (due >= next_check || !records.is_empty()) {
                match Directory::read(self.cluster).await {
                    Ok(directory) => self.directory = directory,
                    Err(error) => self.warn([format!(
                        "pod names may be out of date: {}",
                        one_line(&error)
                    )]),
                }
                // This bounds the load on the API server of a large cluster.
                next_list = Instant::now() + 10 * due.elapsed();
            }
            if !self.print(records)? {
                return Ok(true);
            }
        }
    }

    fn take(&mut self, item: Item) -> anyhow::Result<Option<Record>> {
        match item {
            Item::Record(record) => return Ok(Some(record)),
            Item::Gap(warning) => self.warn([warning]),
            Item::Forbidden(message) => anyhow::bail!("cannot read the policy logs: {message}"),
            Item::End(node, error) => self.warn(
                error.map(|error| format!("records of {node} are missing: {}", one_line(&error))),
            ),
        }
        Ok(None)
    }

    fn flow<'a>(&'a self, record: &'a Record) -> Option<Flow<'a>> {
        Flow::new(record, &self.directory).filter(|flow| self.arguments.filter.matches(flow))
    }

    /// Returns false once standard output is closed.
    fn print(&self, mut records: Vec<Record>) -> anyhow::Result<bool> {
        records.sort_by_key(|record| record.time);
        let mut text = String::new();
        for flow in records.iter().filter_map(|record| self.flow(record)) {
            text += &match self.arguments.output {
                Format::Text => escape::line(&flow.to_string()),
                Format::Json => escape::json(&serde_json::to_string(&flow)?) + "\n",
            };
        }
        Ok(output::print(&text))
    }

    async fn warn_of_drops(&mut self) {
        match directory::drops(self.cluster, self.start).await {
            Ok(mut drops) => {
                drops.retain(|(node, _)| self.is_selected(node));
                self.warn(
                    drops
                        .iter()
                        .map(|(node, message)| format!("{node}: {message}")),
                );
            }
            Err(error) => self.warn([format!(
                "cannot check for dropped records: {}",
                one_line(&error)
            )]),
        }
    }

    fn warn(&mut self, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings {
            if self.warned.insert(warning.clone()) {
                output::note(&format!("warning: {warning}"));
            }
        }
    }
}
