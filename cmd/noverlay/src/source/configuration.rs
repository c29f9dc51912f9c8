//! Finds the cluster-manager's configuration file in the cluster.
//! In: the cluster-manager's pods and the ConfigMaps of its namespace. Out: the file's name and text.
//! Invariant: if several ConfigMaps could be meant and no pod mounts one, none is used.

use std::path::Path;

use anyhow::{Context, bail};
use k8s_openapi::api::core::v1::{ConfigMap, Container, Pod, PodSpec};
use kube::ResourceExt;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use settings::{Settings, kubeadm};

use super::answer::{Answer, failure};
use super::cluster::Cluster;
use crate::snapshot::{APP_LABEL, Kind, NAMESPACE};

/// The ConfigMap of the manifests. kustomize appends a hash.
const CONFIG_MAP: &str = "noverlay-config";

/// The data of kubeadm's ConfigMap.
pub(crate) type KubeadmData = std::collections::BTreeMap<String, String>;

/// The result of the search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Configuration {
    Found(ConfigurationFile),
    NotFound,
    Denied,
    /// A bundle leaves out a file that it cannot parse, because it cannot tell which parts are secret.
    Invalid,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConfigurationFile {
    /// For messages. Its extension selects the syntax.
    pub(crate) name: String,
    pub(crate) text: String,
    /// In a bundle, the warnings about the original text, whose unknown keys are left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) warnings: Option<Vec<String>>,
}

impl Configuration {
    pub(super) fn into_file(self) -> anyhow::Result<ConfigurationFile> {
        let reason = match self {
            Self::Found(file) => return Ok(file),
            Self::NotFound => "no cluster-manager pod mounts it from a ConfigMap",
            Self::Denied => "listing pods or configmaps is forbidden",
            Self::Invalid => "it was not valid when the bundle was created",
        };
        bail!("cannot read the configuration in namespace {NAMESPACE}: {reason}; use --config")
    }
}

impl ConfigurationFile {
    pub(crate) fn load(path: &Path) -> anyhow::Result<Self> {
        let text = input::read_path(path, input::limits::CONFIGURATION_FILE)
            .with_context(|| format!("cannot read configuration file {}", path.display()))?;
        let name = path.display().to_string();
        Ok(Self {
            name,
            text,
            warnings: None,
        })
    }

    pub(crate) fn uses_kubeadm(&self) -> bool {
        self.settings()
            .is_ok_and(|settings| settings.use_kubeadm_subnets)
    }

    /// The file with kubeadm's ranges if it asks for them, or with a warning if they are unknown.
    pub(crate) fn with_ranges(mut self, data: Option<&KubeadmData>) -> anyhow::Result<Self> {
        if self.uses_kubeadm() {
            let mut warnings = self.settings()?.warnings;
            match data {
Some(data) => self.text = kubeadm::ClusterConfiguration::decode(data)?.apply(&self.name, &self.text)?,
None => warnings.push(format!("{} sets use-kubeadm-subnets, but the input has no ConfigMap kube-system/kubeadm-config; using the file's ranges", self.name)),
}
            self.warnings = Some(warnings);
        }
        Ok(self)
    }

    pub(crate) fn settings(&self) -> anyhow::Result<Settings> {
        let source = settings::Source::new(&self.name, &self.text, None);
        let mut settings = settings::Config::parse(source)?.settings;
        if let Some(warnings) = &self.warnings {
            settings.warnings.clone_from(warnings);
        }
        Ok(settings)
    }

    /// The settings. The warnings that the daemons would log go to standard error.
    pub(crate) fn settings_with_warnings(&self) -> anyhow::Result<Settings> {
        let settings = self.settings()?;
        for warning in &settings.warnings {
            crate::output::note(&format!("warning: {warning}"));
        }
        Ok(settings)
    }
}

pub(super) async fn read(cluster: &Cluster) -> anyhow::Result<Configuration> {
    let managers = format!("{APP_LABEL}=cluster-manager");
    let (pods, maps) = futures::join!(
        list(cluster, Kind::DaemonPod, &managers),
        list(cluster, Kind::Configuration, ""),
    );
    let (Some(pods), Some(maps)) = (pods?, maps?) else {
        return Ok(Configuration::Denied);
    };
    match find(&pods, &maps) {
        Some(file) => with_kubeadm_ranges(cluster, file).await,
        None => Ok(Configuration::NotFound),
    }
}

/// The file as the daemons would use it in this cluster.
pub(super) async fn with_kubeadm_ranges(
    cluster: &Cluster,
    file: ConfigurationFile,
) -> anyhow::Result<Configuration> {
    if !file.uses_kubeadm() {
        return Ok(Configuration::Found(file));
    }
    match read_kubeadm(cluster).await? {
        Some(data) => file.with_ranges(Some(&data)).map(Configuration::Found),
        None => Ok(Configuration::Denied),
    }
}

/// The ranges in kubeadm's ConfigMap. `None` if the read is denied.
pub(crate) async fn read_kubeadm(cluster: &Cluster) -> anyhow::Result<Option<KubeadmData>> {
    let mut map = ConfigMap::default();
    let mut visit = |object: &RawValue| {
        map = serde_json::from_str(object.get())?;
        Ok(())
    };
    let path = Kind::Configuration.path(Some(kubeadm::NAMESPACE));
    if let Answer::Denied(_) = cluster.get(&path, kubeadm::CONFIG_MAP, &mut visit).await? {
        return Ok(None);
    }
    let ranges = kubeadm::ClusterConfiguration::decode(&map.data.unwrap_or_default())?;
    Ok(Some(ranges.ranges_only()))
}

/// `None` if the read is denied.
async fn list<K: DeserializeOwned>(
    cluster: &Cluster,
    kind: Kind,
    selector: &str,
) -> anyhow::Result<Option<Vec<K>>> {
    let mut objects = Vec::new();
    let mut visit = |object: &RawValue| {
        objects.extend(serde_json::from_str::<K>(object.get()).ok());
        Ok(())
    };
    let (path, params) = (kind.path(Some(NAMESPACE)), kind.page().labels(selector));
    let answer = cluster.list(&path, params, &mut visit).await;
    let answer = answer.with_context(|| failure(kind))?;
    Ok((!matches!(answer, Answer::Denied(_))).then_some(objects))
}

fn find(pods: &[Pod], maps: &[ConfigMap]) -> Option<ConfigurationFile> {
    let mounts = pods.iter().filter_map(|pod| {
        let spec = pod.spec.as_ref()?;
        let mount = spec.containers.iter().find_map(|c| mounted(spec, c))?;
        Some(((is_ready(pod), &pod.metadata.creation_timestamp), mount))
    });
    // During a rollout, the newest pod that works has the configuration that will stay.
    let (map, key) = match mounts.max() {
        Some((_, (name, key))) => (maps.iter().find(|map| map.name_any() == name)?, key),
        None => {
            let map = single(maps.iter().filter(|m| m.name_any().starts_with(CONFIG_MAP)))?;
            (map, single(map.data.as_ref()?.keys())?.clone())
        }
    };
    Some(ConfigurationFile {
        name: format!("ConfigMap {NAMESPACE}/{} key {key}", map.name_any()),
        text: map.data.as_ref()?.get(&key)?.clone(),
        warnings: None,
    })
}

fn single<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod
        .status
        .iter()
        .flat_map(|s| s.conditions.iter().flatten());
    pod.metadata.deletion_timestamp.is_none()
        && conditions.any(|c| c.type_ == "Ready" && c.status == "True")
}

/// The ConfigMap and key of the file that the container's `--config` names.
fn mounted(spec: &PodSpec, container: &Container) -> Option<(String, String)> {
    let words = container.command.iter().chain(&container.args).flatten();
    let mut words = words.skip_while(|word| *word != "--config" && !word.starts_with("--config="));
    let path = match words.next()?.split_once('=') {
        Some((_, path)) => Path::new(path),
        None => Path::new(words.next()?),
    };
    let mounts = container.volume_mounts.iter().flatten();
    let mounts = mounts.filter(|mount| path.starts_with(&mount.mount_path));
    let mount = mounts.max_by_key(|mount| mount.mount_path.len())?;
    let sub_path = Path::new(mount.sub_path.as_deref().unwrap_or_default());
    let inside = path.strip_prefix(&mount.mount_path).ok()?;
    let file: std::path::PathBuf = sub_path.iter().chain(inside).collect();
    let volume = spec
        .volumes
        .as_ref()?
        .iter()
        .find(|v| v.name == mount.name)?;
    let source = volume.config_map.as_ref()?;
    let key = match &source.items {
        Some(items) => &items.iter().find(|item| Path::new(&item.path) == file)?.key,
        None => file.to_str()?,
    };
    Some((source.name.clone(), key.to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn map(name: &str) -> ConfigMap {
        let map = json!({"metadata": {"name": name}, "data": {"a.conf": name}});
        serde_json::from_value(map).unwrap()
    }

    fn pod(ready: &str, arguments: &[&str], mut mount: Value, source: &Value) -> Pod {
        mount["name"] = "config".into();
        serde_json::from_value(json!({
            "spec": {
                "containers": [{"command": ["cluster-manager"], "args": arguments, "volumeMounts": [mount]}],
                "volumes": [{"name": "config", "configMap": source}],
            },
            "status": {"conditions": [{"type": "Ready", "status": ready}]},
        }))
        .unwrap()
    }

    #[test]
    fn the_file_is_the_one_that_a_ready_pod_mounts() {
        let maps = ["noverlay-config-a", "noverlay-config-b"].map(map);
        let (a, b) = (
            json!({"name": "noverlay-config-a"}),
            json!({"name": "noverlay-config-b"}),
        );
        let folder = || json!({"mountPath": "/etc/n"});
        let failing = pod("False", &["--config", "/etc/n/a.conf"], folder(), &b);
        let renamed =
            json!({"name": "noverlay-config-a", "items": [{"key": "a.conf", "path": "x.conf"}]});
        let file = json!({"mountPath": "/x.conf", "subPath": "a.conf"});
        for ready in [
            pod("True", &["--config", "/etc/n/a.conf"], folder(), &a),
            pod("True", &["--config=/etc/n/x.conf"], folder(), &renamed),
            pod("True", &["--config", "/x.conf"], file, &a),
        ] {
            let found = find(&[ready, failing.clone()], &maps).unwrap();
            assert_eq!(found.text, "noverlay-config-a");
            assert_eq!(
                found.name,
                "ConfigMap noverlay-system/noverlay-config-a key a.conf"
            );
        }
    }

    #[test]
    fn without_a_pod_the_config_map_must_be_unambiguous() {
        let one = ["kube-root-ca.crt", "noverlay-config-a"].map(map);
        assert_eq!(find(&[], &one).unwrap().text, "noverlay-config-a");
        assert_eq!(
            find(&[], &["noverlay-config-a", "noverlay-config-b"].map(map)),
            None
        );
    }
}
