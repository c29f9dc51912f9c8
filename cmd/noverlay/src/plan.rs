//! `noverlay plan`: what the cluster-manager would make of a cluster, or of a change to it, before anybody applies it.
//! In: objects of files or of the cluster, the configuration file, a change. Out: what would be written, conditions, and how
//! each node's frr.conf would differ.
//! Invariant: it decides nothing; the passes are the manager's (`offline`), the text is frr-agent's (`frr`). Nothing is written.
//! Not here: reading and validating files (`files`); admission policies and webhooks, which only a cluster has.

mod files;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::PathBuf;

use anyhow::{Context, bail};
use model::intent::Condition;
use model::{NodeName, ObjectKey, Problem};
use offline::{Objects, Plans};
use serde_json::Value;
use settings::{File, InForce, Settings};
use similar::TextDiff;

use self::files::{Files, Role};
use crate::conf::documents::Documents;
use crate::conf::render::{Asked, Forecast, forecast};
use crate::conf::{Outcome, cluster};
use crate::output::{self, printable};
use crate::source::Source;
use crate::source::configuration::ConfigurationFile;

/// Arguments of `noverlay plan`.
#[derive(Debug, Clone, clap::Args)]
pub struct PlanArguments {
    /// YAML or JSON file with the cluster's objects; can be repeated. Use `-` for standard input. By default,
    /// the objects are read from the cluster.
    #[arg(long = "world", value_name = "FILE", requires = "config")]
    pub world: Vec<String>,
    /// The cluster-manager's configuration file; TOML if the name ends in .toml, otherwise ovnkube.conf (gcfg) syntax.
    /// By default, it is read from the cluster. Required with --world.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// YAML or JSON file with objects to add or change in the preview; can be repeated. Use `-` for standard input.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub change: Vec<String>,
    /// An object to delete in the preview, as `KIND/NAME` or `KIND/NAMESPACE/NAME`; can be repeated.
    #[arg(long, value_name = "OBJECT")]
    pub delete: Vec<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = PlanFormat::Text)]
    pub output: PlanFormat,
    /// Also print a diff of each object.
    #[arg(long)]
    pub diff: bool,
}

/// Forms of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum PlanFormat {
    /// Planned writes, conditions, and the changes to each node's frr.conf.
    Text,
    /// All resulting objects, as YAML.
    Yaml,
    /// All resulting objects, as JSON.
    Json,
}

/// Runs it; all is well where nothing is refused and every node's configuration loads.
pub(crate) fn plan(arguments: &PlanArguments, source: &Source) -> anyhow::Result<Outcome> {
    if !arguments.world.is_empty() && !source.is_live() {
        bail!("--world and --from cannot be used together");
    }
    let configuration = match &arguments.config {
        Some(path) if arguments.world.is_empty() => source.configuration_file(path)?,
        Some(path) => ConfigurationFile::load(path)?,
        None => source.configuration()?,
    };
    let settings = configuration.settings_with_warnings()?;
    let file = File {
        settings: &settings,
        text: Some((&configuration.name, &configuration.text)),
    };
    let mut files = Files::new(&settings);
    let mut world = Objects::default();
    if arguments.world.is_empty() {
        world = source.world(settings.openshift.is_some())?;
    }
    files.read(&arguments.world, Role::World, &mut world)?;
    let mut after = world.clone();
    let mut in_force = offline::in_force(file, &after, None);
    let changes = !arguments.change.is_empty() || !arguments.delete.is_empty();
    let before = if changes {
        // What is not yet as the manager wants it is not the change's doing.
        settle(&in_force, &mut after)?;
        after.clone()
    } else {
        world
    };
    files.read(&arguments.change, Role::Change, &mut after)?;
    for object in &arguments.delete {
        delete(&mut after, object)?;
    }
    if changes {
        in_force = offline::in_force(file, &after, Some(&in_force));
    }
    let plans = settle(&in_force, &mut after)?;
    let nodes = Nodes::of(&in_force.settings, &before, &after);
    let mut problems = files.problems;
    problems.extend(wrong(&in_force, &plans, &after));
    problems.extend(lint_lines(&nodes.blocking));
    // A lint that the cluster already has says nothing about a change.
    let lints = nodes
        .lints
        .iter()
        .filter(|(lint, _)| !changes || !nodes.earlier.contains(lint));
    let warnings = files.warnings.into_iter().chain(lint_lines(lints));
    let mut err: String = warnings.map(|line| format!("warning: {line}\n")).collect();
    let failures = failures(&problems, &nodes);
    let out = match arguments.output {
        PlanFormat::Yaml | PlanFormat::Json => {
            err.push_str(failures.trim_start());
            structured(arguments.output, &offline::state(&plans, &after))?
        }
        PlanFormat::Text => printable(&(text(arguments.diff, &before, &after, &nodes) + &failures)),
    };
    let well = nodes.broken.is_empty() && problems.is_empty();
    let err = printable(&err);
    Ok(Outcome { out, err, well })
}

fn structured(format: PlanFormat, state: &Value) -> anyhow::Result<String> {
    if format == PlanFormat::Json {
        return output::json(state);
    }
    output::yaml_or_json(input::to_yaml(state)?, state)
}

fn settle(in_force: &InForce, objects: &mut Objects) -> anyhow::Result<Plans> {
    offline::settle_refusing(in_force, objects).map_err(anyhow::Error::msg)
}

/// Deletes an object as a person would: one with a finalizer waits for whoever put that there.
fn delete(objects: &mut Objects, object: &str) -> anyhow::Result<()> {
    let (kind, name) = object
        .split_once('/')
        .with_context(|| format!("--delete {object:?}: use KIND/NAME or KIND/NAMESPACE/NAME"))?;
    let Some(found) = objects.get_mut(kind, name) else {
        bail!("--delete {object:?}: there is no {kind} {name}");
    };
    let finalizers = found
        .pointer("/metadata/finalizers")
        .and_then(Value::as_array);
    if finalizers.is_some_and(|list| !list.is_empty()) {
        if let Some(metadata) = found.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.insert(
                "deletionTimestamp".to_owned(),
                "1970-01-01T00:00:00Z".into(),
            );
        }
    } else {
        objects.remove(kind, name);
    }
    Ok(())
}

/// What each node's FRR gets, before and after.
#[derive(Default)]
struct Nodes {
    /// Differences of frr.conf in meaning, by node.
    differs: BTreeMap<String, String>,
    /// Why a node loads nothing.
    broken: BTreeMap<String, Vec<String>>,
    /// Lints that keep an object or a whole file from loading, with their nodes.
    blocking: BTreeMap<Problem, Vec<NodeName>>,
    /// The other lints, with their nodes.
    lints: BTreeMap<Problem, Vec<NodeName>>,
    /// The lints before the plan.
    earlier: BTreeSet<Problem>,
}

impl Nodes {
    fn of(settings: &Settings, before: &Objects, after: &Objects) -> Self {
        let namespace = &settings.managed.frr_namespace;
        let (old, new) = (documents_of(before), documents_of(after));
        let mut out = Self::default();
        let names: BTreeSet<&NodeName> = old.nodes.keys().chain(new.nodes.keys()).collect();
        for name in names {
            let of = |documents: &Documents| -> Forecast {
                let asked = Asked {
                    node: name.clone(),
                    labels: BTreeMap::new(),
                    namespace: namespace.clone(),
                    not_listening: BTreeSet::new(),
                };
                if documents.nodes.contains_key(name) {
                    forecast(documents, &asked)
                } else {
                    Forecast::default()
                }
            };
            let (was, is) = (of(&old), of(&new));
            let text = |f: &Forecast| f.text.clone().unwrap_or_default();
            let running = text(&was);
            let wanted = frr::keep_sequence_numbers(&text(&is), &running);
            let differences = frr::compare::compare(&running, &wanted);
            if is.text.is_some() && !differences.is_empty() {
                out.differs
                    .insert(name.to_string(), frr::compare::unified(&differences));
            }
            if !is.conflicts.is_empty() {
                let reasons = is.conflicts.iter().map(ToString::to_string).collect();
                out.broken.insert(name.to_string(), reasons);
            }
            out.earlier.extend(was.lints);
            for lint in is.lints {
                let group = if is.blocking.contains(&lint) {
                    &mut out.blocking
                } else {
                    &mut out.lints
                };
                group.entry(lint).or_default().push(name.clone());
            }
        }
        out
    }
}

/// One line for each lint, however many nodes have it.
fn lint_lines<'a>(
    lints: impl IntoIterator<Item = (&'a Problem, &'a Vec<NodeName>)>,
) -> Vec<String> {
    let line = |(lint, nodes): (&Problem, &Vec<NodeName>)| {
        let nodes = match nodes.as_slice() {
            [node] => format!("node {node}"),
            nodes => format!("{} nodes", nodes.len()),
        };
        format!("{}: {lint} (on {nodes})", lint.reason)
    };
    lints.into_iter().map(line).collect()
}

/// Nodes and FRRConfigurations, with a stand-in for every Secret: passwords are not compared.
fn documents_of(objects: &Objects) -> Documents {
    let mut out = Documents::default();
    for node in objects.nodes() {
        out.nodes.insert(node.name.clone(), node);
    }
    for object in objects.all(offline::kind::FRR) {
        let text = |path: &str| {
            let text = object.pointer(path).and_then(Value::as_str);
            text.unwrap_or_default().to_owned()
        };
        let key = ObjectKey::new(text("/metadata/namespace"), text("/metadata/name"));
        out.add_value(key, object);
    }
    for name in cluster::secret_names(&out) {
        for namespace in out.namespaces() {
            let key = ObjectKey::new(namespace, &name);
            out.secrets.insert(key, Ok("of-a-secret".to_owned()));
        }
    }
    out
}

/// What of the settings is not in force, conditions that are not True, and what could not be allocated.
fn wrong(in_force: &InForce, plans: &Plans, objects: &Objects) -> Vec<String> {
    let of_ras = plans.advertisements.iter();
    let of_ras = of_ras.filter(|(name, _)| objects.get(offline::kind::RA, name).is_some());
    let of_ras = of_ras.map(|(name, plan)| (offline::kind::RA, name, &plan.conditions));
    let of_cudns = plans.conditions.iter();
    let of_cudns = of_cudns.filter(|(name, _)| objects.get(offline::kind::CUDN, name).is_some());
    let of_cudns = of_cudns.map(|(name, list)| (offline::kind::CUDN, name, list));
    let is_bad = |c: &&Condition| !c.status;
    let conditions = of_ras.chain(of_cudns).flat_map(|(kind, name, list)| {
        list.iter().filter(is_bad).map(move |c| {
            format!(
                "{kind} {name}: {} is {}, {}: {}",
                c.kind,
                c.word(),
                c.reason,
                c.message
            )
        })
    });
    let problems = plans.networks.problems.iter().chain(&plans.fabric.problems);
    let problems = problems.chain(&plans.hold);
    let refused = in_force.refused.iter().cloned();
    refused
        .chain(conditions)
        .chain(problems.map(ToString::to_string))
        .collect()
}

fn text(diff: bool, before: &Objects, after: &Objects, nodes: &Nodes) -> String {
    let mut out = String::new();
    let keys: BTreeSet<&(String, String)> = before
        .iter()
        .chain(after.iter())
        .map(|(key, _)| key)
        .collect();
    let mut count = 0_usize;
    for (kind, name) in keys {
        let (was, is) = (before.get(kind, name), after.get(kind, name));
        let verb = match (was, is) {
            (None, Some(_)) => "create",
            (Some(_), None) => "delete",
            (Some(was), Some(is)) if was != is => "change",
            _ => continue,
        };
        count += 1;
        put(
            &mut out,
            &format!("{verb} {kind} {name}{}\n", of_node(is.or(was))),
        );
        if diff {
            let yaml = |value: Option<&Value>| {
                value.map_or_else(String::new, |v| input::to_yaml(v).unwrap_or_default())
            };
            let (was, is) = (yaml(was), yaml(is));
            let lines = TextDiff::from_lines(&was, &is);
            put(
                &mut out,
                &lines.unified_diff().context_radius(2).to_string(),
            );
        }
    }
    if count == 0 {
        put(&mut out, "nothing would be written\n");
    }
    for (node, lines) in &nodes.differs {
        put(&mut out, &format!("\nfrr.conf of node {node}:\n{lines}"));
    }
    out
}

/// Everything that makes the exit status 1.
fn failures(wrong: &[String], nodes: &Nodes) -> String {
    let mut out = String::new();
    for (node, reasons) in &nodes.broken {
        put(&mut out, &format!("\nnode {node} would load nothing:\n"));
        for reason in reasons {
            put(&mut out, &format!("  {reason}\n"));
        }
    }
    if !wrong.is_empty() {
        put(&mut out, "\nnot as it is asked for:\n");
    }
    for line in wrong {
        put(&mut out, &format!("  {line}\n"));
    }
    out
}

/// The node that a generated object is for.
fn of_node(object: Option<&Value>) -> String {
    let labels = object.and_then(|o| o.pointer("/spec/nodeSelector/matchLabels"));
    let host = labels
        .and_then(|l| l.get("kubernetes.io/hostname"))
        .and_then(Value::as_str);
    host.map_or_else(String::new, |host| format!(" (node {host})"))
}

fn put(out: &mut String, text: &str) {
    // A String takes everything.
    let _ = out.write_str(text);
}
