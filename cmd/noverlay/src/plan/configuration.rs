//! The configuration that a plan uses.
//! In: a configuration file, or a change that contains noverlay's ConfigMap. Out: the settings in effect.
//! Invariant: a file with which the cluster-manager would not start is an error.

use anyhow::{Context, bail};
use offline::Objects;
use serde_json::Value;
use settings::{Config, Encryption, File, InForce, OvnTopology, Settings, kubeadm};

use crate::snapshot::NAMESPACE;
use crate::source::Source;
use crate::source::configuration::{ConfigurationFile, KubeadmData};

pub(super) struct Configuration {
    file: ConfigurationFile,
    pub(super) settings: Settings,
}

impl Configuration {
    /// Takes kubeadm's ranges from `objects`, or else from `source`.
    pub(super) fn with_ranges(
        file: ConfigurationFile,
        objects: &Objects,
        source: Option<&Source>,
    ) -> anyhow::Result<Self> {
        Self::new(match (kubeadm_data(objects), source) {
            (None, Some(source)) => source.with_ranges(file)?,
            (data, _) => file.with_ranges(data.as_ref())?,
        })
    }

    /// What is in force once the default network has changed its transport.
    pub(super) fn requested(&self, objects: &Objects) -> InForce {
        offline::requested(self.as_file(), objects)
    }

    /// Describes what happens if `next` turns encryption on or off.
    pub(super) fn encryption_change(&self, next: &Self) -> Option<String> {
        let is_on = |own: &Self| {
            let config = Config::parse(settings::Source::new(&own.file.name, &own.file.text, None));
            config.is_ok_and(|config| config.encryption != Encryption::None)
        };
        let effect = match (is_on(self), is_on(next)) {
            (false, true) => {
                "encrypts pod traffic between nodes, once all node-agents have restarted; a node needs the module wireguard to start pods, and UDP ports 6082 and 6083"
            }
            (true, false) => {
                "sends pod traffic between nodes in clear text again, once all node-agents have restarted"
            }
            _ => return None,
        };
        Some(format!("the new [encryption] type {effect}"))
    }

    fn as_file(&self) -> File<'_> {
        File {
            settings: &self.settings,
            text: Some((&self.file.name, &self.file.text)),
        }
    }

    /// Parses the file, and prints its warnings.
    pub(super) fn new(file: ConfigurationFile) -> anyhow::Result<Self> {
        let settings = file.settings_with_warnings()?;
        if let Some(conflict) = settings.ovn.conflict() {
            bail!("{}: {conflict}", file.name);
        }
        Ok(Self { file, settings })
    }

    /// `running` is what a cluster-manager that does not restart has used so far.
    pub(super) fn in_force(&self, objects: &Objects, running: Option<&InForce>) -> InForce {
        let file = self.as_file();
        let in_force = offline::in_force(file, objects, running);
        // Adopt mode can change the transport of a running cluster.
        if in_force.network_stays && self.settings.ovn.topology == OvnTopology::Adopt {
            return offline::in_force(file, objects, None);
        }
        in_force
    }

    /// The file in noverlay's ConfigMap, if the change adds or modifies that. New ranges from kubeadm count too.
    pub(super) fn replacement(
        &self,
        before: &Objects,
        after: &Objects,
    ) -> anyhow::Result<Option<ConfigurationFile>> {
        let mut maps = after.iter().filter(|((kind, key), map)| {
            // kustomize appends a hash to the name.
            kind == offline::kind::CONFIG_MAP
                && (key.starts_with(&format!("{NAMESPACE}/noverlay-config"))
                    || self.file.name.starts_with(&format!("{kind} {key} ")))
                && before.get(kind, key) != Some(*map)
        });
        let Some(((_, name), map)) = maps.next() else {
            let has_new_ranges =
                self.settings.use_kubeadm_subnets && kubeadm_data(before) != kubeadm_data(after);
            return Ok(has_new_ranges.then(|| ConfigurationFile {
                warnings: Some(Vec::new()),
                ..self.file.clone()
            }));
        };
        if let Some(((_, other), _)) = maps.next() {
            bail!("the change has two configurations, ConfigMaps {name} and {other}; remove one");
        }
        let entry = map.get("data").and_then(Value::as_object).and_then(|data| {
            let current = data.iter().find(|(key, _)| {
                data.len() == 1 || self.file.name.ends_with(&format!(" key {key}"))
            });
            current.or(data.get_key_value("noverlay.conf"))
        });
        let (key, text) =
            entry.with_context(|| format!("ConfigMap {name} has no key noverlay.conf"))?;
        Ok(Some(ConfigurationFile {
            name: format!("ConfigMap {name} key {key}"),
            text: text.as_str().unwrap_or_default().to_owned(),
            warnings: None,
        }))
    }
}

fn kubeadm_data(objects: &Objects) -> Option<KubeadmData> {
    let map = objects.get(
        offline::kind::CONFIG_MAP,
        &format!("{}/{}", kubeadm::NAMESPACE, kubeadm::CONFIG_MAP),
    )?;
    serde::Deserialize::deserialize(map.get("data")?).ok()
}
