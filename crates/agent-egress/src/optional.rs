//! Watches a kind that an earlier release's CRDs and roles lack.

use kube::Resource;
use kube::core::{ApiResource, DynamicObject};
use kube_edge::{Cache, Installed, untyped};
use model::ObjectKey;
use tokio::sync::watch;

use crate::error::Error;

#[derive(Debug, Clone)]
pub(crate) struct Optional<T> {
    cache: Cache<T>,
    installed: Installed,
    resource: ApiResource,
}

impl<T: Clone + PartialEq + Send + Sync + 'static> Optional<T> {
    pub(crate) fn watch<K: Resource<DynamicType = ()>>(
        kube: &kube::Client,
        installed: &Installed,
        decode: fn(&DynamicObject) -> T,
        changed: watch::Sender<()>,
    ) -> Self {
        let cache = installed.watch(untyped::<K>(kube.clone(), None), None, decode, move |_| {
            changed.send_replace(())
        });
        Self {
            cache,
            installed: installed.clone(),
            resource: ApiResource::erase::<K>(&()),
        }
    }

    /// Fails unless the objects are known. There are none if the CRD is not installed.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.installed.is_complete(&self.resource, &self.cache) {
            return Ok(());
        }
        let status = self
            .cache
            .refused()
            .map(|code| format!(" (status {code})"))
            .unwrap_or_default();
        Err(Error::Waiting(format!(
            "the API server to list {}{status}",
            self.resource.plural
        )))
    }

    pub(crate) fn may_exist(&self) -> bool {
        self.check().is_err() || self.cache.with(|all| !all.is_empty())
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.cache.refused().is_some()
    }

    pub(crate) fn map<U>(&self, each: impl Fn(&ObjectKey, &T) -> U) -> Vec<U> {
        self.cache.with(|all| {
            all.iter()
                .map(|(key, entry)| each(key, &entry.value))
                .collect()
        })
    }
}
