//! Finds and merges kubeconfig files as kubectl does.
//! In: `--kubeconfig`, `$KUBECONFIG`, `~/.kube/config` or the pod's service account, in this order. Out: a client configuration.
//! Invariant: no error quotes a value that may be a credential.
//! Not here: tokens and login programs (`login`).

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use serde_json::{Map, Value};

const LARGEST_FILE: usize = 64 * input::limits::MIB;
/// Fields that are relative to the directory of their kubeconfig.
const PATHS: [&str; 4] = [
    "certificate-authority",
    "client-certificate",
    "client-key",
    "tokenFile",
];

/// No kubeconfig was given or found.
#[derive(Debug)]
pub(crate) struct NotConfigured;

impl std::fmt::Display for NotConfigured {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(
            "cannot find a cluster: set --kubeconfig or $KUBECONFIG, or create ~/.kube/config",
        )
    }
}

impl std::error::Error for NotConfigured {}

pub(super) async fn load(
    flag: Option<&Path>,
    context: Option<String>,
) -> anyhow::Result<kube::Config> {
    let variable = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let listed = std::env::split_paths(&variable).filter(|path| !path.as_os_str().is_empty());
    let mut paths: Vec<PathBuf> = flag.map_or_else(|| listed.collect(), |path| vec![path.into()]);
    let is_named = !paths.is_empty();
    if !is_named {
        paths.extend(std::env::home_dir().map(|home| home.join(".kube/config")));
    }
    let merged = merge(&paths, flag.is_none())?;
    let context = context.filter(|name| !name.is_empty());
    let context = context.or_else(|| merged.as_ref()?.current_context.clone());
    if context.is_none() && flag.is_none() {
        if let Ok(config) = kube::Config::incluster() {
            return Ok(config);
        }
        ensure!(is_named, NotConfigured);
    }
    let names: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
    let names = names.join(":");
    let merged = merged.with_context(|| format!("cannot read kubeconfig {names}: no such file"))?;
    let config = select(merged, context).await;
    config.with_context(|| format!("cannot use kubeconfig {names}"))
}

/// The first file that sets a name or value wins. `None` if no file exists.
fn merge(paths: &[PathBuf], skips_absent: bool) -> anyhow::Result<Option<Kubeconfig>> {
    let mut merged: Option<Kubeconfig> = None;
    for path in paths {
        let name = path.display();
        let text = match input::read_path(path, LARGEST_FILE) {
            Err(error) if skips_absent && error.kind() == ErrorKind::NotFound => continue,
            result => result.with_context(|| format!("cannot read kubeconfig {name}"))?,
        };
        let file = parse(&text, path.parent().unwrap_or(path));
        let both = file.and_then(|file| Ok(merged.unwrap_or_default().merge(file)?));
        merged = Some(both.with_context(|| format!("cannot use kubeconfig {name}"))?);
    }
    Ok(merged)
}

fn parse(text: &str, directory: &Path) -> anyhow::Result<Kubeconfig> {
    let mut file = serde_json::to_value(Kubeconfig::from_yaml(text).map_err(describe)?)?;
    for (list, member) in [
        ("clusters", "cluster"),
        ("users", "user"),
        ("contexts", "context"),
    ] {
        let entries = file.get_mut(list).and_then(Value::as_array_mut);
        for entry in entries.into_iter().flatten() {
            if let Some(Value::Object(fields)) = entry.get_mut(member) {
                normalize(fields, directory);
            }
        }
    }
    if let Value::Object(fields) = &mut file {
        normalize(fields, directory);
    }
    serde_json::from_value(file).map_err(|_| anyhow!("a value has the wrong type"))
}

/// For kubectl, an empty string is an unset field, and base64 data may span lines.
fn normalize(fields: &mut Map<String, Value>, directory: &Path) {
    let resolve = |path: &mut String| *path = directory.join(&*path).display().to_string();
    // A context cannot be decoded without `cluster`.
    fields.retain(|name, value| name == "cluster" || value.as_str() != Some(""));
    for (name, value) in fields {
        if let Value::String(text) = value {
            if name.ends_with("-data") {
                text.retain(|c| !c.is_whitespace());
            } else if PATHS.contains(&name.as_str()) {
                resolve(text);
            }
        } else if let Some(Value::String(command)) = value.get_mut("command")
            && command.contains('/')
        {
            resolve(command);
        }
    }
}

async fn select(file: Kubeconfig, context: Option<String>) -> anyhow::Result<kube::Config> {
    if context.is_none() {
        bail!("it has no current-context; use --context");
    }
    let options = KubeConfigOptions {
        context,
        ..KubeConfigOptions::default()
    };
    kube::Config::from_custom_kubeconfig(file, &options)
        .await
        .map_err(describe)
}

fn describe(error: KubeconfigError) -> anyhow::Error {
    if let KubeconfigError::LoadContext(context) = &error {
        return anyhow!("it has no context {context:?}");
    }
    let syntax = kube_edge::client::syntax_error(&error);
    anyhow!(syntax.unwrap_or_else(|| error.to_string()))
}
