//! Where a command's objects come from: a live cluster, or a bundle.
//! In: the global flags. Out: a snapshot, the objects for `plan`, or an error.
//! Invariant: it only reads, and both origins go through the same decoding.
//! Not here: the bundle's format and redaction (`bundle`).

pub(crate) mod answer;
mod assemble;
pub(crate) mod cluster;
pub(crate) mod configuration;
pub(crate) mod environment;
mod kubeconfig;
mod login;
pub(crate) mod store;
pub(crate) mod world;

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use settings::Settings;
use tokio::runtime::Runtime;

use self::cluster::Cluster;
use self::configuration::ConfigurationFile;
use self::store::Store;
use crate::bundle::archive::Archive;
use crate::snapshot::{Scope, Snapshot};

/// Flags that every command accepts, in addition to `--kubeconfig`.
#[derive(Debug, Clone, clap::Args)]
pub struct SourceArguments {
    /// Name of the kubeconfig context to use.
    #[arg(long, global = true, value_name = "NAME", help_heading = GLOBAL_OPTIONS)]
    pub context: Option<String>,
    /// Time limit for each API request, such as 5s or 1m; 0 means no limit.
    #[arg(long, global = true, value_name = "DURATION", default_value = "10s", value_parser = timeout, help_heading = GLOBAL_OPTIONS)]
    pub request_timeout: Duration,
    /// Read a bundle instead of a cluster (status, check, why, plan, router-config and version).
    #[arg(long, global = true, value_name = "FILE", help_heading = GLOBAL_OPTIONS)]
    pub from: Option<PathBuf>,
}

/// The heading of the global flags in `--help`.
pub(crate) const GLOBAL_OPTIONS: &str = "Global options";

/// kubectl's syntax: a Go duration, or a number of seconds.
pub(crate) fn timeout(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse::<u32>().ok().map(u64::from);
    let duration = seconds.map(Duration::from_secs);
    duration
        .or_else(|| api::duration::exact(text))
        .ok_or("expected a number of seconds or a duration such as 500ms, 5s or 1m")
}

/// A cluster or a bundle. It is opened on first use, so a command that works on files needs no kubeconfig.
pub(crate) struct Source {
    kubeconfig: Option<PathBuf>,
    arguments: SourceArguments,
    store: OnceCell<Store>,
    runtime: Runtime,
}

impl Source {
    pub(crate) fn new(
        kubeconfig: Option<PathBuf>,
        arguments: SourceArguments,
    ) -> anyhow::Result<Self> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build();
        Ok(Self {
            kubeconfig,
            arguments,
            store: OnceCell::new(),
            runtime: runtime.context("cannot start the runtime")?,
        })
    }

    /// Whether a second snapshot can differ from the first.
    pub(crate) fn is_live(&self) -> bool {
        self.arguments.from.is_none()
    }

    /// Reads the objects. Connections are reused by later calls.
    pub(crate) fn snapshot(&self, scope: &Scope) -> anyhow::Result<Snapshot> {
        self.read(async |store| assemble::snapshot(store, scope).await)
    }

    /// Everything that the cluster-manager plans from; with `openshift`, also the operator's settings.
    pub(crate) fn world(&self, openshift: bool) -> anyhow::Result<offline::Objects> {
        self.read(async |store| world::read(store, openshift).await)
    }

    /// The cluster-manager's configuration file.
    pub(crate) fn configuration(&self) -> anyhow::Result<ConfigurationFile> {
        let found = self.read(async |store| store.configuration().await)?;
        found.into_file()
    }

    /// The file with the ranges that it takes from the cluster or the bundle.
    pub(crate) fn with_ranges(&self, file: ConfigurationFile) -> anyhow::Result<ConfigurationFile> {
        if !file.uses_kubeadm() {
            return Ok(file);
        }
        self.read(async |store| match store {
            Store::Cluster(cluster) => configuration::with_kubeadm_ranges(cluster, file)
                .await?
                .into_file(),
            Store::Bundle(archive) => file.with_ranges(archive.manifest.kubeadm.as_ref()),
        })
    }

    /// Reads the file of `--config`, and prints its warnings.
    pub(crate) fn settings_file(&self, path: &Path) -> anyhow::Result<Settings> {
        self.with_ranges(ConfigurationFile::load(path)?)?
            .settings_with_warnings()
    }

    /// The namespace of the kubeconfig context, or `default`.
    pub(crate) fn default_namespace(&self) -> String {
        match self.store() {
            Ok(Store::Cluster(cluster)) => cluster.client.default_namespace().to_owned(),
            Ok(Store::Bundle(_)) | Err(_) => "default".to_owned(),
        }
    }

    /// Runs reads of the cluster or the bundle.
    pub(crate) fn read<T>(
        &self,
        read: impl AsyncFnOnce(&Store) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let store = self.store()?;
        self.runtime.block_on(read(store))
    }

    /// Runs requests that need a live cluster.
    pub(crate) fn request<T>(
        &self,
        request: impl AsyncFnOnce(&Cluster) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        match self.store()? {
            Store::Cluster(cluster) => self.runtime.block_on(request(cluster)),
            Store::Bundle(_) => bail!("this command needs a cluster and cannot use --from"),
        }
    }

    fn store(&self) -> anyhow::Result<&Store> {
        if let Some(store) = self.store.get() {
            return Ok(store);
        }
        let store = match &self.arguments.from {
            Some(path) => Store::Bundle(Box::new(Archive::open(path)?)),
            None => {
                let connect = Cluster::connect(self.kubeconfig.as_deref(), &self.arguments);
                Store::Cluster(self.runtime.block_on(connect)?)
            }
        };
        Ok(self.store.get_or_init(|| store))
    }
}

/// An error and its causes as one printable line. Libraries often quote a cause in their own message; it appears once.
pub(crate) fn one_line(error: &anyhow::Error) -> String {
    let mut line = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !line.ends_with(&cause) {
            line = format!("{line}: {cause}");
        }
    }
    crate::status::escape::cell(&line)
}

#[cfg(test)]
mod tests;
