//! Lists the objects that explain a log: pods, policies, their logging settings, and the events about dropped records.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use agent_policy::RECORDS_DROPPED;
use agent_policy::decode::admin::Kind;
use agent_policy::decode::logging::{self, ANNOTATION};
use anyhow::{Context, bail};
use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams};
use model::ObjectKey;
use plan_policy::Action;
use plan_policy::logging::Names;
use serde::de::DeserializeOwned;

use super::owner::Owner;
use crate::diagnosis::list as listed;
use crate::snapshot::{APP_LABEL, NAMESPACE};
use crate::source::answer::Answer;
use crate::source::cluster::Cluster;

const PAGE: u32 = 500;

#[derive(Default)]
pub(super) struct Directory {
    /// The API server's time.
    pub(super) time: Timestamp,
    /// Networks may overlap, so an address can have several.
    pub(super) owners: BTreeMap<IpAddr, Vec<Owner>>,
    /// By node.
    pub(super) ovn_pods: BTreeMap<String, String>,
    pub(super) names: Names,
    /// The namespaces that have policies, and the cluster-scoped policies.
    settings: Vec<Setting>,
}

struct Setting {
    namespace: Option<String>,
    /// As kubectl names it.
    object: String,
    logs_denials: bool,
    problem: Option<String>,
}

impl Setting {
    fn new(kind: &str, object: &DynamicObject) -> Self {
        let (logging, problem) = logging::decode(object);
        Self {
            namespace: (kind == "Namespace").then(|| object.name_any()),
            object: format!("{}/{}", kind.to_lowercase(), object.name_any()),
            logs_denials: logging.contains_key(&Action::Deny),
            problem,
        }
    }
}

impl Directory {
    pub(super) async fn read(cluster: &Cluster) -> anyhow::Result<Self> {
        let (mut all, mut policies) = (Self::default(), Vec::new());
        let key = |object: &DynamicObject| {
            ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any())
        };
        all.time = list(cluster, "/api/v1/pods", "", |pod| all.add_pod(&pod)).await?;
        list(
            cluster,
            "/apis/networking.k8s.io/v1/networkpolicies",
            "",
            |object| policies.push(key(&object)),
        )
        .await?;
        for kind in Kind::ALL {
            let resource = kind.resource();
            let path = format!("/apis/{}/{}", resource.api_version, resource.plural);
            list(cluster, &path, "", |object| {
                policies.push(kind.key(&key(&object)));
                all.settings.extend(
                    (kind != Kind::Firewall).then(|| Setting::new(&resource.kind, &object)),
                );
            })
            .await?;
        }
        let used = BTreeSet::from_iter(policies.iter().map(|key| &key.namespace));
        list(
            cluster,
            "/api/v1/namespaces",
            "",
            |object: DynamicObject| {
                all.settings.extend(
                    used.contains(&object.name_any())
                        .then(|| Setting::new("Namespace", &object)),
                );
            },
        )
        .await?;
        all.names = policies.into_iter().collect();
        Ok(all)
    }

    pub(super) fn add_pod(&mut self, object: &Pod) {
        let Some(node) = object
            .spec
            .as_ref()
            .and_then(|spec| spec.node_name.as_ref())
        else {
            return;
        };
        if object.namespace().as_deref() == Some(NAMESPACE)
            && object
                .labels()
                .get(APP_LABEL)
                .is_some_and(|name| name == "ovn")
        {
            self.ovn_pods.insert(node.clone(), object.name_any());
        }
        let Some(owner) = Owner::of(object, node) else {
            return;
        };
        for address in &owner.pod.addresses {
            self.owners.entry(*address).or_default().push(owner.clone());
        }
    }

    /// Why the verdicts of this namespace, or of any, may be missing.
    pub(super) fn warnings(&self, namespace: Option<&str>) -> Vec<String> {
        let settings = self.settings.iter().filter(|setting| {
            setting
                .namespace
                .as_deref()
                .zip(namespace)
                .is_none_or(|(a, b)| a == b)
        });
        if settings.clone().next().is_none() {
            let scope = namespace.map_or_else(
                || "the cluster".to_owned(),
                |name| format!("namespace {name}"),
            );
            return vec![format!(
                "{scope} has no policies, and only policies log connections"
            )];
        }
        let off = Vec::from_iter(
            settings
                .clone()
                .filter(|setting| !setting.logs_denials)
                .map(|setting| &setting.object),
        );
        let advice = off.first().map(|first| {
            format!(
                "denials are not logged for {}; to turn logging on: kubectl annotate --overwrite {first} {ANNOTATION}='{{\"deny\": \"alert\", \"allow\": \"notice\"}}'",
                listed(&off)
            )
        });
        let problems = settings.filter_map(|setting| {
            Some(format!("{}: {}", setting.object, setting.problem.as_ref()?))
        });
        problems.chain(advice).collect()
    }
}

/// The nodes that have dropped records since `start`, each with its message.
pub(super) async fn drops(
    cluster: &Cluster,
    start: Timestamp,
) -> anyhow::Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    list(
        cluster,
        "/api/v1/namespaces/default/events",
        &format!("reason={RECORDS_DROPPED}"),
        |event: Event| {
            let time = event
                .series
                .and_then(|series| series.last_observed_time)
                .or(event.event_time);
            if time.is_some_and(|time| time.0 >= start) {
                found.extend(event.involved_object.name.zip(event.message));
            }
        },
    )
    .await?;
    Ok(found)
}

/// Returns the API server's time. An unreadable object only costs its name in the output.
async fn list<T: DeserializeOwned>(
    cluster: &Cluster,
    path: &str,
    fields: &str,
    mut visit: impl FnMut(T),
) -> anyhow::Result<Timestamp> {
    let params = ListParams::default().limit(PAGE).fields(fields);
    let answer = cluster
        .list(path, params, &mut |text| {
            serde_json::from_str(text.get())
                .into_iter()
                .for_each(&mut visit);
            Ok(())
        })
        .await;
    match answer.with_context(|| format!("cannot list {path}"))? {
        Answer::Read(Some(time)) => Ok(time),
        Answer::Read(None) | Answer::NotInstalled => Ok(Timestamp::now()),
        Answer::Denied(message) => bail!(message),
    }
}
