//! A watch that remembers which objects the planner has not seen yet.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use kube::Api;
use kube_edge::Cache;
use model::ObjectKey;
use tokio::sync::Notify;

type Changed = Box<dyn Fn(Option<&ObjectKey>) + Send>;

/// A cache, and the keys that changed since they were last taken.
pub(super) struct Source<T> {
    pub(super) cache: Cache<T>,
    changed: Arc<Mutex<BTreeSet<ObjectKey>>>,
    pub(super) is_loaded: bool,
}

impl<T: Clone + PartialEq + Send + Sync + 'static> Source<T> {
    pub(super) fn watch<K>(
        api: Api<K>,
        fields: Option<&str>,
        wake: &Arc<Notify>,
        decode: impl Fn(&K) -> T + Send + 'static,
        unreadable: fn(&str) -> T,
    ) -> Self
    where
        K: kube::Resource + Clone + serde::de::DeserializeOwned + std::fmt::Debug + Send + 'static,
    {
        Self::new(wake, |changed| {
            kube_edge::cache::watch_or(api, fields, decode, unreadable, changed)
        })
    }

    pub(super) fn new(wake: &Arc<Notify>, start: impl FnOnce(Changed) -> Cache<T>) -> Self {
        let changed: Arc<Mutex<BTreeSet<ObjectKey>>> = Arc::default();
        let (keys, wake) = (Arc::clone(&changed), Arc::clone(wake));
        let cache = start(Box::new(move |key| {
            (keys.lock().unwrap_or_else(PoisonError::into_inner)).extend(key.cloned());
            wake.notify_one();
        }));
        Self {
            cache,
            changed,
            is_loaded: false,
        }
    }

    /// The first call returns every key, so the cache must be ready.
    pub(super) fn take_changed(&mut self) -> BTreeSet<ObjectKey> {
        let mut keys =
            std::mem::take(&mut *self.changed.lock().unwrap_or_else(PoisonError::into_inner));
        if !std::mem::replace(&mut self.is_loaded, true) {
            self.cache.with(|all| keys.extend(all.keys().cloned()));
        }
        keys
    }

    pub(super) fn missing(&self, resource: &str) -> Option<String> {
        (!self.cache.ready()).then(|| awaited(&self.cache, resource))
    }
}

pub(super) fn awaited<T: Clone>(cache: &Cache<T>, resource: &str) -> String {
    if cache.refused() == Some(403) {
        return format!(
            "permission to list {resource} (status 403); apply the ClusterRole noverlay-pod-network from this release's manifests"
        );
    }
    if cache.refused() == Some(404) {
        return format!(
            "the API server to list {resource} (status 404); its CRD must serve the version in docs/admin-policies.md"
        );
    }
    format!("the API server to list {resource}")
}
