//! A cache as its readers see it. The parent module fills it.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use model::ObjectKey;
use tokio::sync::watch as channel;
use tokio::task::AbortHandle;

/// A decoded object with what writes need to know of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry<T> {
    /// `metadata.uid`.
    pub uid: String,
    /// `metadata.resourceVersion`. A change of it alone is no change.
    pub version: String,
    /// What it says.
    pub value: T,
}

impl<T: PartialEq> Entry<T> {
    /// The same object that says the same.
    pub(super) fn says(&self, other: &Self) -> bool {
        self.uid == other.uid && self.value == other.value
    }
}

#[derive(Debug)]
pub(super) struct Inner<T> {
    pub(super) map: BTreeMap<ObjectKey, Entry<T>>,
    pub(super) ready: bool,
    /// Grows with every change.
    pub(super) revision: u64,
    /// 403 or 404, with which the listing was refused the last time.
    pub(super) refused: Option<u16>,
}

/// The cache; cheap to clone. Its watch ends when the last clone is dropped.
#[derive(Debug)]
pub struct Cache<T> {
    pub(super) inner: Arc<RwLock<Inner<T>>>,
    /// True from a failure of the watch to what shows that it works.
    pub(super) failing: channel::Receiver<bool>,
    pub(super) watch: Arc<Watch>,
}

impl<T> Clone for Cache<T> {
    fn clone(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            failing: self.failing.clone(),
            watch: Arc::clone(&self.watch),
        }
    }
}

/// The task that follows the watch.
#[derive(Debug)]
pub(super) struct Watch(pub(super) AbortHandle);

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl<T: Clone> Cache<T> {
    /// True once the first listing is complete.
    #[must_use]
    pub fn ready(&self) -> bool {
        self.inner
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .ready
    }

    /// 404 where the server has no such kind, 403 where it may not be listed; until a listing is complete.
    #[must_use]
    pub fn refused(&self) -> Option<u16> {
        self.inner
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .refused
    }

    /// Whether the map may be old: the watch has failed, and has neither said anything since nor been silent for long enough.
    #[must_use]
    pub fn failing(&self) -> bool {
        *self.failing.borrow()
    }

    /// Tells every change of [`Self::failing`].
    pub(crate) fn failures(&self) -> channel::Receiver<bool> {
        self.failing.clone()
    }

    /// Another number after every change of what objects say: whoever has made something of the map asks whether it is still
    /// of this one.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.inner
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .revision
    }

    /// Looks into the map.
    pub fn with<R>(&self, f: impl FnOnce(&BTreeMap<ObjectKey, Entry<T>>) -> R) -> R {
        f(&self
            .inner
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .map)
    }

    /// One object.
    #[must_use]
    pub fn get(&self, key: &ObjectKey) -> Option<Entry<T>> {
        self.with(|map| map.get(key).cloned())
    }
}

/// The `changed` callback of [`super::watch`].
pub(crate) type Changed = Box<dyn Fn(Option<&ObjectKey>) + Send>;
