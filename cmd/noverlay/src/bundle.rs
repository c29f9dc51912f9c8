//! `noverlay bundle`: saves what `status`, `check`, `why` and `plan` read, for use with `--from`.
//! In: a live cluster. Out: one archive.
//! Invariant: only allowed fields are saved (`kinds::fields`), and their secrets are removed (`redact`). No Secret is read.
//! Not here: the file format (`archive`).

pub(crate) mod archive;
mod labels;
mod redact;
pub(crate) mod text;
mod unpack;

use std::path::PathBuf;

use futures::future::join_all;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use k8s_openapi::jiff::Timestamp;
use serde_json::value::RawValue;

use self::archive::{Archive, FORMAT, Manifest};
use self::redact::Redactor;
use crate::output;
use crate::snapshot::Kind;
use crate::source::Source;
use crate::source::answer::Answer;
use crate::source::configuration::Configuration;
use crate::source::store::{List, Store};
use crate::status::escape;

/// Arguments of `noverlay bundle`.
#[derive(Debug, Clone, clap::Args)]
pub struct BundleArguments {
    /// The file to write. Defaults to noverlay-bundle-DATE-TIME.tar.gz.
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

pub(crate) fn run(arguments: &BundleArguments, source: &Source) -> anyhow::Result<bool> {
    // The kinds, then the configuration, the environment, the CRDs and the file.
    let steps = u64::try_from(Kind::bundled().count())? + 4;
    // It draws nothing unless standard error is a terminal.
    let progress = ProgressBar::new(steps)
        .with_style(
            ProgressStyle::with_template("[{bar:30}] {pos}/{len} {msg}")?.progress_chars("=> "),
        )
        .with_finish(ProgressFinish::AndClear)
        .with_message("reading the cluster");
    progress.tick();
    let (archive, count) = source.read(async |store| collect(store, &progress).await)?;
    let manifest = &archive.manifest;
    let path = arguments.output.clone().unwrap_or_else(|| {
        let time = manifest.created.strftime("%Y%m%d-%H%M%S");
        format!("noverlay-bundle-{time}.tar.gz").into()
    });
    progress.set_message("writing the archive");
    archive.save(&path)?;
    progress.finish_and_clear();
    for gap in gaps(manifest) {
        output::note(&format!("warning: the bundle lacks {gap}"));
    }
    output::print(&escape::line(&format!(
        "wrote {} ({count} objects)",
        path.display()
    )));
    Ok(true)
}

/// The bundle, and the number of its objects.
async fn collect(store: &Store, progress: &ProgressBar) -> anyhow::Result<(Archive, usize)> {
    let list = |kind: Kind| step(progress, kind.plural(), store.list(kind, None));
    let (lists, configuration, survey, definitions) = futures::join!(
        join_all(Kind::bundled().map(|(kind, _)| list(kind))),
        step(progress, "the configuration", store.configuration()),
        step(progress, "workloads", store.environment()),
        step(progress, "CRDs", store.definitions()),
    );
    let lists: Vec<List<Box<RawValue>>> = lists.into_iter().collect::<anyhow::Result<_>>()?;
    let time_of = |kind| lists.iter().find(|list| list.kind == kind)?.answer.time();
    let created = time_of(Kind::Lease).or_else(|| time_of(Kind::Node));
    let kubeadm = match store {
        // A command that needs the ranges warns if the bundle lacks them.
        Store::Cluster(cluster) => crate::source::configuration::read_kubeadm(cluster)
            .await
            .unwrap_or_default(),
        Store::Bundle(archive) => archive.manifest.kubeadm.clone(),
    };
    let mut archive = Archive::new(Manifest {
        kubeadm,
        format: FORMAT,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        created: created.unwrap_or_else(Timestamp::now),
        not_installed: Vec::new(),
        denied: Vec::new(),
        definitions,
        configuration: redact::configuration(configuration?),
        survey: survey?,
    });
    let (mut redactor, mut count) = (Redactor::default(), 0);
    for list in lists {
        match list.answer {
            Answer::NotInstalled => archive.manifest.not_installed.push(list.kind),
            Answer::Denied(_) if !list.kind.row().is_required => {
                archive.manifest.denied.push(list.kind)
            }
            answer @ (Answer::Read(_) | Answer::Denied(_)) => {
                answer.permitted(list.kind)?;
                count += list.objects.len();
                let objects = list.objects.into_iter();
                archive.insert(list.kind, objects.map(|o| redactor.object(list.kind, &o)))?;
            }
        }
    }
    Ok((archive, count))
}

async fn step<T>(progress: &ProgressBar, what: &str, read: impl Future<Output = T>) -> T {
    let result = read.await;
    progress.set_message(format!("read {what}"));
    progress.inc(1);
    result
}

/// What exists in the cluster but could not be saved.
fn gaps(manifest: &Manifest) -> Vec<String> {
    let is_denied = manifest.configuration == Configuration::Denied;
    let denied = manifest
        .denied
        .iter()
        .chain(&manifest.survey.denied)
        .copied();
    let denied = denied.chain(is_denied.then_some(Kind::Configuration));
    let mut names: Vec<&str> = denied.map(Kind::plural).collect();
    names.sort_unstable();
    names.dedup();
    let denied = (!names.is_empty()).then(|| format!("{}: permission denied", names.join(", ")));
    let invalid = (manifest.configuration == Configuration::Invalid)
        .then(|| "the cluster-manager's configuration file: it is not valid".to_owned());
    denied.into_iter().chain(invalid).collect()
}
