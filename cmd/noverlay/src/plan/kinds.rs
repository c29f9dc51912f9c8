//! How `plan` previews each kind that noverlay installs or watches.
//! In: the objects after the cluster-manager's writes. Out: what the daemons would reject or ignore.
//! Invariant: the checks are the daemons' own decoders, and a test fails if a watched kind has no preview in `crate::kinds`.

use std::collections::BTreeMap;
use std::sync::Arc;

use agent_policy::decode::{admin, logging, policy};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use model::{Cause, NetworkName, ObjectKey};
use offline::Objects;
use plan_cluster::World;
use plan_cluster::unsupported::{self, Feature};
use plan_policy::{Planner, Pod, Selector};
use serde::de::DeserializeOwned;
use serde_json::Value;
use settings::{OvnTopology, Settings};

use super::services;
use crate::kinds::{Kind, Preview};

const NOT_IN_BUILD_MODE: &str = "build mode does not implement this kind, so it has no effect";

impl Preview {
    fn under(self, settings: &Settings) -> Self {
        if matches!(self, Self::EgressService)
            && !(settings.pod_network.cni && settings.features.egress_ip)
        {
            return Self::Overlay(Feature::EgressService, api::features::egress_service);
        }
        self
    }
}

#[derive(Default)]
pub(super) struct Review {
    /// These make the exit status 1.
    pub(super) problems: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Checks the objects, except those that are the same in `unchanged`.
pub(super) fn review(
    settings: &Settings,
    objects: &Objects,
    unchanged: Option<&Objects>,
) -> Review {
    let (mut out, mut world) = (Review::default(), offline::cluster(settings, objects));
    let mut has_policies = false;
    for ((kind, name), object) in objects.iter() {
        let is_new = unchanged.is_none_or(|old| old.get(kind, name) != Some(object));
        if let Some(why) = without_effect(kind, object, settings).filter(|_| is_new) {
            out.warnings.push(format!("{kind} {name}: {why}"));
        }
        let Some(preview) = preview_of(kind, object).filter(|_| is_new) else {
            continue;
        };
        let preview = preview.under(settings);
        has_policies |= matches!(preview, Preview::Policy);
        let line = |text: &str| format!("{kind} {name}: {text}");
        if settings.pod_network.network_policy {
            out.warnings
                .extend(logging_problem(kind, preview, object).map(|text| line(&text)));
        }
        match (preview, settings.ovn.topology) {
            (Preview::Report, _) if unchanged.is_some() => out.warnings.push(line(
                "the daemons own this kind, and may overwrite the object",
            )),
            (Preview::Overlay(..), OvnTopology::Build) => {
                out.warnings.push(line(NOT_IN_BUILD_MODE))
            }
            (Preview::Overlay(feature, decode), _) => drop(
                world
                    .features_used
                    .insert((feature, key_of(name)), decode(object)),
            ),
            (Preview::Policy | Preview::Admin(_), OvnTopology::Build)
                if !settings.pod_network.network_policy && unchanged.is_some() =>
            {
                out.warnings.push(line(
                    "[pod-network] network-policy is off, so noverlay does not enforce it",
                ));
            }
            _ => {
                let problems =
                    check(preview, object, settings, &world).unwrap_or_else(|why| vec![why]);
                out.problems.extend(problems.iter().map(|text| line(text)));
            }
        }
    }
    out.problems
        .extend(vtep_problems(settings, &world, objects));
    for ((feature, key), text) in unsupported::plan(&world) {
        out.warnings
            .push(format!("{} {}: {text}", feature.kind().1, key.name));
    }
    if has_policies && settings.pod_network.network_policy {
        out.warnings.extend(budgets(objects));
    }
    out
}

fn vtep_problems(settings: &Settings, world: &World, objects: &Objects) -> Vec<String> {
    let conditions = offline::vteps(settings, world, objects)
        .conditions
        .into_iter();
    let refused = conditions.filter(|(_, accepted)| !accepted.status);
    refused
        .map(|(name, accepted)| format!("VTEP {name}: {}: {}", accepted.reason, accepted.message))
        .collect()
}

fn logging_problem(kind: &str, preview: Preview, object: &Value) -> Option<String> {
    object
        .pointer("/metadata/annotations")?
        .get(logging::ANNOTATION)?;
    if kind == "Namespace"
        || matches!(preview, Preview::Admin(kind) if kind != admin::Kind::Firewall)
    {
        return logging::decode(&typed::<kube::api::DynamicObject>(object).ok()?).1;
    }
    Some(format!(
        "annotation {} has no effect on this kind; annotate the Namespace",
        logging::ANNOTATION
    ))
}

/// Why a kind of another pod network's API group has no effect.
fn without_effect(kind: &str, object: &Value, settings: &Settings) -> Option<&'static str> {
    let own = group(object.get("apiVersion")?.as_str()?);
    let has_row = Kind::all()
        .map(Kind::row)
        .any(|row| row.name == kind && group(row.version) == own);
    match own {
        "k8s.ovn.org" if !has_row && settings.ovn.topology == OvnTopology::Build => {
            Some(NOT_IN_BUILD_MODE)
        }
        "projectcalico.org" | "crd.projectcalico.org" | "cilium.io" => Some(
            "this kind of another pod network has no effect; noverlay convert translates its BGP objects",
        ),
        _ => None,
    }
}

fn preview_of(kind: &str, object: &Value) -> Option<Preview> {
    let version = object.get("apiVersion")?.as_str()?;
    let rows = Kind::all().map(Kind::row);
    rows.filter(|row| row.name == kind && group(row.version) == group(version))
        .find_map(|row| row.preview)
}

fn group(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

fn key_of(name: &str) -> ObjectKey {
    let (namespace, name) = name.split_once('/').unwrap_or(("", name));
    ObjectKey::new(namespace, name)
}

fn typed<T: DeserializeOwned>(object: &Value) -> Result<T, String> {
    serde_path_to_error::deserialize(object).map_err(|error| error.to_string())
}

fn check(
    preview: Preview,
    object: &Value,
    settings: &Settings,
    world: &World,
) -> Result<Vec<String>, String> {
    let closed = |why: String| format!("{}: {why}", Cause::PolicyFailsClosed.name());
    let enabled = &settings.pod_network;
    Ok(match (preview, enabled.network_policy, enabled.services) {
        (Preview::Admin(kind), true, _) => admin::decode(kind, &typed(object)?)
            .problems
            .into_iter()
            .map(closed)
            .collect(),
        (Preview::Policy, true, _) => Vec::from_iter(
            policy::decode(&typed(object)?)
                .problem
                .map(|why| closed(why + "; the policy allows nothing")),
        ),
        (Preview::Pod, true, _) => {
            let labels = object
                .pointer("/metadata/labels")
                .map(typed)
                .transpose()?
                .flatten();
            Vec::from_iter(agent_policy::decode::labels(&labels.unwrap_or_default()).err())
        }
        (Preview::Qos, ..) if enabled.cni => api::egress_qos::read(object).problems,
        (Preview::EgressService, ..) => Vec::from_iter(api::egress_service::read(object).error),
        (Preview::Service, _, true) => services::service(typed(object)?, settings),
        (Preview::Slice, _, true) => agent_services::decode::slice(&typed(object)?, "")
            .invalid
            .to_vec(),
        (Preview::ServiceRange, _, true) => services::range(object, settings, world),
        _ => Vec::new(),
    })
}

/// The namespaces that exceed their budget if all of their policies select one pod.
fn budgets(objects: &Objects) -> Vec<String> {
    let mut planners: BTreeMap<String, Planner> = BTreeMap::new();
    for ((_, name), object) in objects
        .iter()
        .filter(|((kind, _), _)| kind == "NetworkPolicy")
    {
        let (key, mut policy) = (
            key_of(name),
            policy::decode(&typed::<NetworkPolicy>(object).unwrap_or_default()),
        );
        policy.selector = Selector::default();
        planners
            .entry(key.namespace.clone())
            .or_default()
            .set_policy(&key, Some(Arc::new(policy)));
    }
    let found = planners.into_iter().filter_map(|(namespace, mut planner)| {
        let pod = Arc::new(Pod {
            key: ObjectKey::new(namespace, "any"),
            labels: (&BTreeMap::new()).into(),
            network: NetworkName::default_network(),
            addresses: Box::default(),
            attached_at: 0,
            ports: Box::default(),
        });
        planner.set_pod(&pod.key, Some(Arc::clone(&pod)));
        let excess = crate::budgets::excess(&mut planner, &[pod])?;
        Some(format!(
            "some NetworkPolicies allow nothing if their pods share a node: {excess}"
        ))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// The groups and resources that the roles in a directory may watch.
    fn watched(path: &Path, out: &mut Vec<(String, String)>) {
        if path.is_dir() {
            return path
                .read_dir()
                .unwrap()
                .for_each(|entry| watched(&entry.unwrap().path(), out));
        }
        if path.extension().is_none_or(|extension| extension != "yaml") {
            return;
        }
        for document in
            serde_saphyr::from_multiple::<Value>(&std::fs::read_to_string(path).unwrap()).unwrap()
        {
            let patches = document
                .as_array()
                .into_iter()
                .flatten()
                .map(|patch| &patch["value"]);
            for rule in document["rules"]
                .as_array()
                .into_iter()
                .flatten()
                .chain(patches)
            {
                let list = |key: &str| typed::<Vec<String>>(&rule[key]).unwrap_or_default();
                if list("verbs").contains(&"watch".to_owned()) {
                    out.extend(
                        list("resources")
                            .into_iter()
                            .map(|name| (list("apiGroups").remove(0), name)),
                    );
                }
            }
        }
    }

    #[test]
    fn every_installed_or_watched_kind_has_a_preview() {
        let mut resources = Vec::new();
        watched(Path::new("../../manifests"), &mut resources);
        assert!(resources.len() > Kind::all().count());
        resources.extend(
            api::crds::all()
                .into_iter()
                .map(|crd| (crd.spec.group, crd.spec.names.plural)),
        );
        for row in Kind::all()
            .map(Kind::row)
            .filter(|row| row.preview.is_some())
        {
            resources.retain(|found| found.0 != group(row.version) || found.1 != row.plural);
        }
        assert_eq!(resources, []);
    }

    #[test]
    fn every_crd_that_users_write_is_validated() {
        for name in api::crds::all().into_iter().map(|crd| crd.spec.names.kind) {
            let is_report = Kind::all()
                .map(Kind::row)
                .any(|row| row.name == name && matches!(row.preview, Some(Preview::Report)));
            assert!(
                is_report || admission::Kind::named(&name).is_some(),
                "{name}"
            );
        }
    }
}
