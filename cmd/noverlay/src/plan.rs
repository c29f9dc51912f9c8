//! `noverlay plan`: what the cluster-manager would make of a cluster, or of a change to it, before anybody applies it.
//! In: objects of files or of the cluster, the configuration file, a change. Out: what would be written, conditions, and how
//! each node's frr.conf would differ.
//! Invariant: it decides nothing; the passes are the manager's (`offline`), the text is frr-agent's (`frr`). Nothing is written.
//! Not here: reading and validating files (`files`); admission policies and webhooks, which only a cluster has.

mod configuration;
mod delete;
mod files;
mod kinds;
mod nodes;
mod services;
mod writes;

use std::fmt::Write;
use std::path::PathBuf;

use anyhow::bail;
use model::intent::Condition;
use offline::{Changes, Objects, Plans, Preview};
use serde_json::Value;
use settings::InForce;

use self::configuration::Configuration;
use self::files::{Files, Role};
use self::nodes::{Nodes, State, lint_lines};
use crate::conf::Outcome;
use crate::conf::documents::Documents;
use crate::output::{self, printable};
use crate::secrets;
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

impl PlanArguments {
    fn has_change(&self) -> bool {
        !self.change.is_empty() || !self.delete.is_empty()
    }
}

/// The objects of a cluster, and the settings in effect there.
#[derive(Clone)]
struct Cluster {
    objects: Objects,
    in_force: InForce,
    requested: InForce,
}

impl Cluster {
    fn settle(&mut self) -> anyhow::Result<(Preview, Changes)> {
        let (preview, changes) =
            offline::preview_changes(&self.in_force, &self.requested, &mut self.objects)
                .map_err(anyhow::Error::msg)?;
        self.in_force = changes.in_force.clone();
        Ok((preview, changes))
    }

    fn state(&self) -> State<'_> {
        State {
            objects: &self.objects,
            namespace: &self.in_force.settings.managed.frr_namespace,
        }
    }
}

/// Runs it; all is well where nothing is refused and every node's configuration loads.
pub(crate) fn plan(arguments: &PlanArguments, source: &Source) -> anyhow::Result<Outcome> {
    report(arguments, simulate(arguments, source)?)
}

/// A cluster before and after the cluster-manager's writes.
pub(crate) struct Simulation {
    files: Files,
    before: Cluster,
    after: Cluster,
    plans: Plans,
    changes: Changes,
}

impl Simulation {
    /// The inputs of the nodes' FRR afterwards.
    pub(crate) fn documents(&self) -> Documents {
        nodes::documents_of(&self.after.state(), &self.before.objects)
    }

    pub(crate) fn world(&self) -> plan_cluster::Cluster {
        offline::cluster(&self.after.in_force.settings, &self.after.objects)
    }

    pub(crate) const fn objects(&self) -> &Objects {
        &self.after.objects
    }

    /// What is rejected or cannot be done.
    pub(crate) fn problems(&self) -> Vec<String> {
        let conditions = wrong(&self.after.in_force, &self.plans, &self.after.objects);
        [
            &self.files.problems[..],
            &conditions,
            &self.changes.problems,
        ]
        .concat()
    }
}

/// Reads the configuration and the objects. `source` is absent with `--world`.
fn load(
    arguments: &PlanArguments,
    source: Option<&Source>,
) -> anyhow::Result<(Configuration, Files, Objects)> {
    let file = match (&arguments.config, source) {
        (Some(path), _) => ConfigurationFile::load(path)?,
        (None, Some(source)) => source.configuration()?,
        (None, None) => bail!("--world needs --config"),
    };
    let settings = file.settings()?;
    let (mut files, mut objects) = (Files::new(&settings), Objects::default());
    files.read(&arguments.world, Role::World, &mut objects)?;
    let configuration = match arguments.config {
        Some(_) => Configuration::with_ranges(file, &objects, source)?,
        None => Configuration::new(file)?,
    };
    if let Some(source) = source {
        objects = source.world(settings.openshift.is_some())?;
    }
    Ok((configuration, files, objects))
}

pub(crate) fn simulate(arguments: &PlanArguments, source: &Source) -> anyhow::Result<Simulation> {
    let is_from_cluster = arguments.world.is_empty();
    if !is_from_cluster && !source.is_live() {
        bail!("--world and --from cannot be used together");
    }
    let source = is_from_cluster.then_some(source);
    let (mut configuration, mut files, objects) = load(arguments, source)?;
    let mut before = Cluster {
        in_force: configuration.in_force(&objects, None),
        requested: configuration.requested(&objects),
        objects,
    };
    let mut after = before.clone();
    if arguments.has_change() {
        // What is not yet as the manager wants it is not the change's doing.
        let assumptions = after.settle()?.0.assumptions;
        files
            .warnings
            .extend(assumptions.into_iter().map(assumption));
        if is_from_cluster && after.objects != before.objects {
            let text = "the configuration causes writes even without this change; to see them, omit -f and --delete";
            files.warnings.insert(text.to_owned());
        }
        before = after.clone();
        files.read(&arguments.change, Role::Change, &mut after.objects)?;
        for object in &arguments.delete {
            delete::delete(&mut after.objects, object)?;
        }
        after.in_force = match configuration.replacement(&before.objects, &after.objects)? {
            Some(file) => {
                let next = Configuration::with_ranges(file, &after.objects, source)?;
                files
                    .warnings
                    .extend(configuration.encryption_change(&next));
                configuration = next;
                configuration.in_force(&after.objects, None)
            }
            None => configuration.in_force(&after.objects, Some(&before.in_force)),
        };
        after.requested = configuration.requested(&after.objects);
    }
    let (preview, changes) = after.settle()?;
    files
        .warnings
        .extend(preview.assumptions.into_iter().map(assumption));
    Ok(Simulation {
        files,
        before,
        after,
        plans: preview.plans,
        changes,
    })
}

fn assumption(text: &str) -> String {
    format!("the plan assumes that {text}")
}

fn report(arguments: &PlanArguments, simulation: Simulation) -> anyhow::Result<Outcome> {
    let mut problems = simulation.problems();
    let (before, after, plans) = (&simulation.before, &simulation.after, &simulation.plans);
    let unchanged = arguments.has_change().then_some(&before.objects);
    let review = kinds::review(&after.in_force.settings, &after.objects, unchanged);
    let nodes = Nodes::of(&before.state(), &after.state());
    let overlaps = offline::overlaps(&after.in_force.settings, &after.objects.nodes());

    let advice = ", so traffic can be misrouted; allowed: a range that the cluster does not use";
    problems.extend(overlaps.errors.into_iter().map(|overlap| overlap + advice));
    problems.extend(review.problems);
    problems.extend(lint_lines(&nodes.blocking));
    // A lint that the cluster already has says nothing about a change.
    let lints = nodes
        .lints
        .iter()
        .filter(|(lint, _)| !arguments.has_change() || !nodes.earlier.contains(lint));
    let warnings = simulation
        .files
        .warnings
        .into_iter()
        .chain(review.warnings)
        .chain(overlaps.warnings)
        .chain(lint_lines(lints));
    let mut err: String = warnings.map(|line| format!("warning: {line}\n")).collect();
    let failures = failures(&problems, &nodes);
    let out = match arguments.output {
        PlanFormat::Yaml | PlanFormat::Json => {
            err.push_str(failures.trim_start());
            structured(arguments.output, offline::state(plans, &after.objects))?
        }
        PlanFormat::Text => {
            let mut out = writes::list(
                &before.objects,
                &after.objects,
                arguments.diff,
                arguments.world.is_empty(),
            );
            out.extend(
                simulation
                    .changes
                    .effects
                    .iter()
                    .map(|line| format!("{line}\n")),
            );
            for (node, lines) in &nodes.differs {
                put(&mut out, &format!("\nfrr.conf of node {node}:\n{lines}"));
            }
            printable(&(out + &failures))
        }
    };
    let well = nodes.broken.is_empty() && problems.is_empty();
    Ok(Outcome { out, err, well })
}

fn structured(format: PlanFormat, mut state: Value) -> anyhow::Result<String> {
    secrets::in_object(&mut state);
    if format == PlanFormat::Json {
        return output::json(&state);
    }
    output::yaml_or_json(input::to_yaml(&state)?, &state)
}

/// What of the settings is not in force, conditions that are not True, and what could not be allocated.
fn wrong(in_force: &InForce, plans: &Plans, objects: &Objects) -> Vec<String> {
    let of_ras = plans.advertisements.iter();
    let of_ras = of_ras.filter(|(name, _)| objects.get(offline::kind::RA, name).is_some());
    let of_ras = of_ras.map(|(name, plan)| (offline::kind::RA, name, &plan.conditions));
    let of_cudns = plans.conditions.iter();
    let of_cudns =
        of_cudns.map(|(name, list)| (model::user_network::tenant::kind_of(name), name, list));
    let of_cudns = of_cudns.filter(|(kind, name, _)| objects.get(kind, name).is_some());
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
    // `offline::overlaps` reports these in full.
    let problems = problems.filter(|problem| problem.reason != plan_cluster::networks::IN_USE);
    let problems = problems.chain(&plans.hold);
    let refused = in_force.refused.iter().cloned();
    refused
        .chain(conditions)
        .chain(problems.map(ToString::to_string))
        .collect()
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

fn put(out: &mut String, text: &str) {
    // A String takes everything.
    let _ = out.write_str(text);
}
