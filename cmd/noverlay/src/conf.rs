//! `noverlay frr`: what FRR on a node gets, before anybody loads it.
//! In: files of objects, or the cluster's. Out: frr.conf, and what stands against it or will not work.
//! Invariant: it decides nothing; merge, text and lints are those that frr-agent uses (`frr`).
//! Not here: loading.

use std::path::PathBuf;

use anyhow::Context;
use model::names::NodeName;
use model::selector::Labels;

pub(crate) mod bootstrap;
pub(crate) mod cluster;
pub(crate) mod documents;
pub(crate) mod known;
mod namespace;
pub(crate) mod render;

use documents::Documents;
use render::{Asked, forecast};

use crate::output::printable;
use crate::secrets;
use crate::snapshot::DEFAULT_FRR_NAMESPACE;
use crate::source::Source;

/// What `noverlay frr` can do.
#[derive(Debug, clap::Subcommand)]
pub enum FrrCommand {
    /// Print the frr.conf that FRRConfigurations in files produce for a node, or the errors that prevent it.
    #[command(after_help = crate::examples::RENDER)]
    Render(RenderArguments),
    /// Compare a node's running FRR configuration with its FRRConfigurations, ignoring formatting.
    #[command(after_help = crate::examples::DIFF)]
    Diff(DiffArguments),
}

/// Where the objects come from and for which node.
#[derive(Debug, Clone, clap::Args)]
pub struct Objects {
    /// YAML or JSON file with FRRConfigurations, Nodes and Secrets; can be repeated. Use `-` for standard input.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub files: Vec<String>,
    /// Name of the node.
    #[arg(long, value_name = "NAME")]
    pub node: String,
    /// Node labels in addition to kubernetes.io/hostname. Used only if the input does not contain the Node.
    #[arg(long, value_name = "KEY=VALUE,...", value_delimiter = ',')]
    pub labels: Vec<String>,
    /// YAML or JSON file with Secrets.
    #[arg(long, value_name = "FILE")]
    pub secrets: Option<PathBuf>,
    /// Namespace of the FRRConfigurations. Objects in other namespaces are ignored. Detected by default.
    #[arg(
        long,
        visible_alias = "frr-namespace",
        default_value = "",
        hide_default_value = true
    )]
    pub namespace: String,
    /// Nodes whose bgpd does not accept connections (started with -p 0); use `*` for all nodes.
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    pub not_listening: Vec<String>,
}

/// Arguments of `noverlay frr render`.
#[derive(Debug, Clone, clap::Args)]
pub struct RenderArguments {
    /// What goes in.
    #[command(flatten)]
    pub objects: Objects,
    /// Print passwords in clear text.
    #[arg(long)]
    pub show_passwords: bool,
}

/// Arguments of `noverlay frr diff`.
#[derive(Debug, Clone, clap::Args)]
pub struct DiffArguments {
    /// What goes in; without files the cluster's own objects.
    #[command(flatten)]
    pub objects: Objects,
    /// An frr.conf or saved running configuration to compare with. Defaults to the node's running configuration.
    #[arg(long, value_name = "FILE")]
    pub against: Option<String>,
}

impl Objects {
    /// The objects of the files, and the namespace that counts.
    fn read(&self) -> anyhow::Result<(Documents, String)> {
        let mut names = self.files.clone();
        if let Some(file) = &self.secrets {
            names.push(file.to_str().context("--secrets is not UTF-8")?.to_owned());
        }
        let names = documents::expand(&names)?;
        let files = names.iter().map(|name| documents::load(name));
        let files = files.collect::<anyhow::Result<Vec<_>>>()?;
        let read = |namespace: &str| {
            let mut documents = Documents::default();
            for file in &files {
                documents.read(file, namespace)?;
            }
            anyhow::Ok((documents, namespace.to_owned()))
        };
        if !self.namespace.is_empty() {
            return read(&self.namespace);
        }
        let (documents, assumed) = read(DEFAULT_FRR_NAMESPACE)?;
        let namespace = namespace::among(documents.namespaces())?;
        if namespace == assumed || documents.homeless.is_empty() {
            return Ok((documents, namespace));
        }
        read(&namespace)
    }

    fn asked(&self) -> anyhow::Result<Asked> {
        Ok(Asked {
            node: NodeName::from(self.node.as_str()),
            labels: labels(&self.labels)?,
            namespace: self.namespace.clone(),
            not_listening: self.not_listening.iter().cloned().collect(),
        })
    }
}

/// `key=value` texts as labels.
fn labels(given: &[String]) -> anyhow::Result<Labels> {
    let mut out = Labels::new();
    for text in given {
        let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
        let (key, value) = pair.with_context(|| {
            format!("--labels {text:?} is not a label; use KEY=VALUE, separated by commas")
        })?;
        if let Some(other) = out.insert(key.to_owned(), value.to_owned())
            && other != value
        {
            anyhow::bail!("--labels gives {key} two values, {other:?} and {value:?}");
        }
    }
    Ok(out)
}

/// Text for standard output and for standard error, and whether all is well.
pub(crate) struct Outcome {
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) well: bool,
}

/// `noverlay frr render`.
pub(crate) fn render(arguments: &RenderArguments) -> anyhow::Result<Outcome> {
    let asked = arguments.objects.asked()?;
    if arguments.objects.files.is_empty() {
        anyhow::bail!("no objects given; name a file with -f (or - for standard input)");
    }
    let (documents, namespace) = arguments.objects.read()?;
    let forecast = forecast(&documents, &Asked { namespace, ..asked });
    let mut err = forecast.messages();
    let out = match &forecast.text {
        None => String::new(),
        Some(text) if arguments.show_passwords => text.clone(),
        Some(text) => {
            let hidden = secrets::in_text(text);
            if hidden != *text {
                err.push_str("note: passwords are hidden; use --show-passwords to print them\n");
            }
            hidden
        }
    };
    Ok(Outcome {
        out,
        err,
        well: forecast.is_well(),
    })
}

/// `noverlay frr diff`; the cluster is asked only for what no file gives.
pub(crate) fn diff(arguments: &DiffArguments, source: &Source) -> anyhow::Result<Outcome> {
    let asked = arguments.objects.asked()?;
    let from_cluster = arguments.objects.files.is_empty();
    let (mut documents, namespace) = if from_cluster {
        let namespace = match asked.namespace.as_str() {
            "" => source.read(async |store| namespace::detect(store).await)?,
            given => given.to_owned(),
        };
        (
            cluster::documents(source, &namespace, asked.node.as_str())?,
            namespace,
        )
    } else {
        arguments.objects.read()?
    };
    if from_cluster || arguments.against.is_none() {
        documents.bootstrap.insert(
            asked.node.clone(),
            cluster::bootstrap(source, asked.node.as_str())?,
        );
    }
    let running = match &arguments.against {
        Some(file) => documents::load_within(file, input::limits::FRR_FILE)?.text,
        None => cluster::running(source, asked.node.as_str())?,
    };
    let forecast = forecast(&documents, &Asked { namespace, ..asked });
    let err = printable(&forecast.messages());
    let Some(text) = &forecast.text else {
        return Ok(Outcome {
            out: String::new(),
            err,
            well: false,
        });
    };
    // frr-k8s and older frr-agents share no filters.
    let shared = forecast
        .config
        .as_ref()
        .filter(|_| running.contains(frr::fabric::SHARED))
        .map(frr::render_shared);
    let text = frr::keep_sequence_numbers(shared.as_ref().unwrap_or(text), &running);
    let differences = frr::compare::compare(&running, &text);
    Ok(Outcome {
        out: printable(&secrets::in_text(&frr::compare::unified(&differences))),
        err,
        well: differences.is_empty(),
    })
}

#[cfg(test)]
mod tests;
