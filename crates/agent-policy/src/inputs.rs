//! Watches NetworkPolicies, Pods and Namespaces, and passes their changes to the planner.
//!
//! Invariant: the planner never sees an older version of a pod than the one that was admitted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::{Api, ResourceExt};
use kube_edge::Cache;
use model::ObjectKey;
use plan_policy::{Labels, Planner, Pod, Policy};
use tokio::sync::Notify;

use crate::admission::Request;
use crate::decode;

/// Completed pods can outnumber running ones, and no longer own their addresses.
const NOT_COMPLETED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// A cache, and the keys that changed since they were last taken.
struct Source<T> {
    cache: Cache<T>,
    changed: Arc<Mutex<BTreeSet<ObjectKey>>>,
    is_loaded: bool,
}

impl<T: Clone + PartialEq + Send + Sync + 'static> Source<T> {
    fn watch<K>(
        api: Api<K>,
        fields: Option<&str>,
        wake: &Arc<Notify>,
        decode: impl Fn(&K) -> T + Send + 'static,
    ) -> Self
    where
        K: kube::Resource + Clone + serde::de::DeserializeOwned + std::fmt::Debug + Send + 'static,
    {
        let changed: Arc<Mutex<BTreeSet<ObjectKey>>> = Arc::default();
        let (keys, wake) = (Arc::clone(&changed), Arc::clone(wake));
        let cache = kube_edge::watch(api, fields, decode, move |key| {
            (keys.lock().unwrap_or_else(PoisonError::into_inner)).extend(key.cloned());
            wake.notify_one();
        });
        Self {
            cache,
            changed,
            is_loaded: false,
        }
    }

    /// The first call returns every key, so the cache must be ready.
    fn take_changed(&mut self) -> BTreeSet<ObjectKey> {
        let mut keys =
            std::mem::take(&mut *self.changed.lock().unwrap_or_else(PoisonError::into_inner));
        if !std::mem::replace(&mut self.is_loaded, true) {
            self.cache.with(|all| keys.extend(all.keys().cloned()));
        }
        keys
    }

    fn missing(&self, resource: &str) -> Option<String> {
        let refusal = self.cache.refused().map(|code| format!(" (status {code})"));
        let refusal = refusal.unwrap_or_default();
        (!self.cache.ready()).then(|| format!("the API server to list {resource}{refusal}"))
    }
}

/// The Kubernetes objects that policies depend on.
pub(crate) struct Inputs {
    policies: Source<Arc<Policy>>,
    pods: Source<Option<Arc<Pod>>>,
    namespaces: Source<Labels>,
    /// The versions of admitted pods that are newer than the cache's.
    ahead: BTreeMap<ObjectKey, u64>,
}

impl Inputs {
    pub(crate) fn watch(kube: &kube::Client, wake: &Arc<Notify>) -> Self {
        let policy = |object: &NetworkPolicy| Arc::new(decode::policy::decode(object));
        let labels = |object: &Namespace| Labels::from(object.labels());
        Self {
            policies: Source::watch(Api::all(kube.clone()), None, wake, policy),
            pods: Source::watch(
                Api::all(kube.clone()),
                Some(NOT_COMPLETED),
                wake,
                decode::pod::decode,
            ),
            namespaces: Source::watch(Api::all(kube.clone()), None, wake, labels),
            ahead: BTreeMap::new(),
        }
    }

    /// What the first plan is still waiting for.
    pub(crate) fn missing(&self) -> Option<String> {
        (self.policies.missing("networkpolicies"))
            .or_else(|| self.pods.missing("pods"))
            .or_else(|| self.namespaces.missing("namespaces"))
    }

    pub(crate) fn policies(&self) -> Cache<Arc<Policy>> {
        self.policies.cache.clone()
    }

    pub(crate) fn policy_uid(&self, key: &ObjectKey) -> Option<String> {
        self.policies.cache.get(key).map(|entry| entry.uid)
    }

    /// Passes on the changes since the previous call.
    pub(crate) fn update(&mut self, planner: &mut Planner) {
        for key in self.namespaces.take_changed() {
            let labels = self.namespaces.cache.get(&key).map(|entry| entry.value);
            planner.set_namespace(&key.name, labels);
        }
        for key in self.pods.take_changed() {
            let (version, pod) = self.cached_pod(&key);
            if self
                .ahead
                .get(&key)
                .is_none_or(|admitted| version >= *admitted)
            {
                self.ahead.remove(&key);
                planner.set_pod(&key, pod);
            }
        }
        for key in self.policies.take_changed() {
            planner.set_policy(&key, self.policies.cache.get(&key).map(|entry| entry.value));
        }
    }

    /// The version is 0 if the cache does not have the pod.
    fn cached_pod(&self, key: &ObjectKey) -> (u64, Option<Arc<Pod>>) {
        let entry = self.pods.cache.get(key);
        entry.map_or((0, None), |entry| {
            (decode::version(Some(&entry.version)), entry.value)
        })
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
