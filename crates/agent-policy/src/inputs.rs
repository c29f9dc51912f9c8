//! Watches NetworkPolicies, Pods and Namespaces, and passes their changes to the planner.
//!
//! The pods of other nodes are watched only while the plan depends on them.
//!
//! Invariant: the planner never sees an older version of a pod than the one that was admitted.

mod admin;
mod remote;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::{Api, ResourceExt};
use model::{NodeName, ObjectKey};
use plan_policy::logging::Logging;
use plan_policy::{Labels, Planner, Pod, Policy};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::admin::AdminInputs;
use self::remote::{Pods, Remote};
use self::source::Source;
use crate::admission::Request;
use crate::decode;

/// Completed pods can outnumber running ones, and no longer own their addresses.
const NOT_COMPLETED: &str = "status.phase!=Succeeded,status.phase!=Failed";

impl<T: Clone> Source<T> {
    /// The UID of an object that policies cannot use, and the reason.
    fn problem<E: ToString>(
        &self,
        key: &ObjectKey,
        error: fn(T) -> Option<E>,
    ) -> Option<(String, String)> {
        let entry = self.cache.get(key)?;
        Some((entry.uid, error(entry.value)?.to_string()))
    }
}

fn watch_pods(
    kube: &kube::Client,
    namespace: Option<&str>,
    node_selector: &str,
    wake: &Arc<Notify>,
) -> Pods {
    let api = namespace.map_or_else(
        || Api::all(kube.clone()),
        |name| Api::namespaced(kube.clone(), name),
    );
    let fields = format!("{node_selector},{NOT_COMPLETED}");
    Source::watch(
        api,
        Some(&fields),
        wake,
        decode::pod::decoder(),
        |problem| Err(problem.into()),
    )
}

/// The Kubernetes objects that policies depend on.
pub(crate) struct Inputs {
    kube: kube::Client,
    node: NodeName,
    wake: Arc<Notify>,
    policies: Source<Arc<Policy>>,
    pub(crate) admin: AdminInputs,
    local: Pods,
    remote: Remote,
    pub(crate) address_reuse: watch::Sender<Option<bool>>,
    /// The address sets were planned without some pods, and must be built again when those are loaded.
    is_partial: bool,
    namespaces: Source<(Result<Labels, Box<str>>, Logging)>,
    /// The versions of admitted pods that are newer than the cache's.
    ahead: BTreeMap<ObjectKey, u64>,
}

impl Inputs {
    pub(crate) fn watch(kube: &kube::Client, node: &NodeName, wake: &Arc<Notify>) -> Self {
        let policy = |object: &NetworkPolicy| Arc::new(decode::policy::decode(object));
        let unreadable = |problem: &str| Arc::new(decode::policy::unreadable(problem));
        let labels = |object: &Namespace| {
            (
                decode::labels(object.labels()).map_err(Box::from),
                decode::logging::valid("Namespace", object),
            )
        };
        let policies = Source::watch(Api::all(kube.clone()), None, wake, policy, unreadable);
        Self {
            kube: kube.clone(),
            node: node.clone(),
            wake: Arc::clone(wake),
            admin: AdminInputs::watch(kube, wake, policies.cache.clone()),
            policies,
            local: watch_pods(kube, None, &format!("spec.nodeName={node}"), wake),
            remote: Remote::default(),
            address_reuse: watch::Sender::default(),
            is_partial: false,
            namespaces: Source::watch(Api::all(kube.clone()), None, wake, labels, |problem| {
                (Err(problem.into()), Logging::new())
            }),
            ahead: BTreeMap::new(),
        }
    }

    /// What the first plan is still waiting for.
    pub(crate) fn missing(&self) -> Option<String> {
        (self.policies.missing("networkpolicies"))
            .or_else(|| self.local.missing("pods"))
            .or_else(|| self.namespaces.missing("namespaces"))
    }

    /// Whether the plan has the pods of other nodes, or does not need them.
    pub(crate) fn is_complete(&self) -> bool {
        !self.is_partial
    }

    pub(crate) fn remote_pods(&self) -> usize {
        self.remote
            .sources()
            .map(|pods| pods.cache.with(BTreeMap::len))
            .sum()
    }

    /// When [`Self::adjust_remote`] will stop a watch.
    pub(crate) fn stop_at(&self) -> Option<Instant> {
        self.remote.stop_at()
    }

    /// Starts or stops watching the pods of other nodes, as the last plan requires.
    pub(crate) fn adjust_remote(&mut self, planner: &mut Planner) {
        let needs_all = *self.address_reuse.borrow() == Some(true);
        let has_ended = self.remote.adjust(planner, needs_all, |namespace| {
            watch_pods(
                &self.kube,
                namespace,
                &format!("spec.nodeName!={}", self.node),
                &self.wake,
            )
        });
        if !self.remote.is_complete() {
            self.is_partial = true;
        } else if self.is_partial {
            self.wake.notify_one();
        }
        if has_ended {
            for pod in planner.pods() {
                self.update_pod(&pod.key, planner);
            }
            self.wake.notify_one();
        }
    }

    /// The UID and problem of each unusable local pod, and of each unusable namespace that has a local pod.
    pub(crate) fn problems(&self) -> BTreeMap<ObjectKey, (String, String)> {
        let mut problems = BTreeMap::new();
        for pod in self
            .local
            .cache
            .with(|all| Vec::from_iter(all.keys().cloned()))
        {
            let namespace = ObjectKey::new("", pod.namespace.as_str());
            problems.extend(
                self.namespaces
                    .problem(&namespace, |(labels, _)| labels.err())
                    .map(|found| (namespace, found)),
            );
            problems.extend(
                self.local
                    .problem(&pod, Result::err)
                    .map(|found| (pod, found)),
            );
        }
        problems
    }

    /// Changes whenever [`Self::problems`] may have.
    pub(crate) fn problems_revision(&self) -> u64 {
        self.local.cache.revision() + self.namespaces.cache.revision()
    }

    pub(crate) fn policy_uid(&self, key: &ObjectKey) -> Option<String> {
        self.policies.cache.get(key).map(|entry| entry.uid)
    }

    /// Passes on the changes since the previous call.
    pub(crate) fn update(&mut self, planner: &mut Planner) {
        for key in self.namespaces.take_changed() {
            let (labels, logging) = self
                .namespaces
                .cache
                .get(&key)
                .map(|entry| entry.value)
                .unzip();
            planner.set_namespace(&key.name, labels.and_then(Result::ok));
            planner.set_logging(&key.name, logging.unwrap_or_default());
        }
        let mut pods = self.local.take_changed();
        let mut listed = Vec::new();
        for remote in self.remote.listed() {
            if !std::mem::replace(&mut remote.is_loaded, true) {
                listed.push(remote.cache.clone());
            }
            pods.append(&mut remote.take_changed());
        }
        if self.remote.is_complete() && std::mem::take(&mut self.is_partial) {
            planner.rebuild_sets(BTreeSet::new());
        }
        for cache in listed {
            cache.with(|all| {
                for (key, entry) in all {
                    if self.ahead.contains_key(key) || self.local.cache.get(key).is_some() {
                        pods.insert(key.clone());
                    } else {
                        planner.set_pod(key, decode::pod::planned(entry.value.clone()));
                    }
                }
            });
        }
        for key in pods {
            self.update_pod(&key, planner);
        }
        for key in self.policies.take_changed() {
            planner.set_policy(&key, self.policies.cache.get(&key).map(|entry| entry.value));
        }
    }

    fn update_pod(&mut self, key: &ObjectKey, planner: &mut Planner) {
        let (version, pod) = self.cached_pod(key);
        if self
            .ahead
            .get(key)
            .is_none_or(|admitted| version >= *admitted)
        {
            self.ahead.remove(key);
            planner.set_pod(key, pod);
        }
    }

    /// The version is 0 if no cache has the pod. Both have it for a moment after it is scheduled, or recreated on another node.
    fn cached_pod(&self, key: &ObjectKey) -> (u64, Option<Arc<Pod>>) {
        let sources = self.remote.sources().chain([&self.local]);
        let entries = sources.filter_map(|source| source.cache.get(key));
        let pods = entries.map(|entry| {
            (
                decode::version(Some(&entry.version)),
                decode::pod::planned(entry.value),
            )
        });
        pods.max_by_key(|(version, _)| *version).unwrap_or_default()
    }

    /// Passes on the newest known version of a pod that is being admitted.
    pub(crate) fn admit(&mut self, request: &Request, planner: &mut Planner) {
        let key = &request.key;
        if self
            .ahead
            .get(key)
            .is_some_and(|newer| *newer >= request.version)
        {
            return;
        }
        let (version, cached) = self.cached_pod(key);
        if version >= request.version {
            self.ahead.remove(key);
            planner.set_pod(key, cached);
        } else {
            self.ahead.insert(key.clone(), request.version);
            planner.set_pod(key, request.pod.clone());
        }
    }

    /// Returns to the cache's version of admitted pods that no longer have a port. The cache may never list them.
    pub(crate) fn forget_detached(&mut self, planner: &mut Planner) {
        let detached = self.ahead.extract_if(.., |key, _| !planner.has_port(key));
        for (key, _) in Vec::from_iter(detached) {
            planner.set_pod(&key, self.cached_pod(&key).1);
        }
    }
}
