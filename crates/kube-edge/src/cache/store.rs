//! Applies the events of a watch to a cache's map.
//!
//! Invariant: a list takes effect in one step, and until then holds only the objects that differ from the map.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering};

use kube::runtime::watcher::Event;
use model::ObjectKey;

use super::item::Item;
use super::{Entry, Inner};

static UNREADABLE: AtomicUsize = AtomicUsize::new(0);

/// The number of objects that this process's watches cannot decode.
#[must_use]
pub fn unreadable_objects() -> usize {
    UNREADABLE.load(Ordering::Relaxed)
}

/// Why an object is unreadable. It is counted until it is dropped.
struct Unreadable(String);

impl Unreadable {
    fn new(problem: String) -> Self {
        UNREADABLE.fetch_add(1, Ordering::Relaxed);
        Self(problem)
    }
}

impl Drop for Unreadable {
    fn drop(&mut self) {
        UNREADABLE.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(super) struct Store<T> {
    what: String,
    /// The new and changed objects of the current list.
    pub(super) staged: BTreeMap<ObjectKey, Entry<T>>,
    /// Keyed hashes of the names and UIDs in the current list, which are much smaller than copies.
    listed: HashSet<u64>,
    hasher: RandomState,
    /// With the object's hash.
    unreadable: BTreeMap<ObjectKey, (u64, Unreadable)>,
}

impl<T: Clone + PartialEq> Store<T> {
    pub(super) fn new(what: String) -> Self {
        Self {
            what,
            staged: BTreeMap::new(),
            listed: HashSet::new(),
            hasher: RandomState::new(),
            unreadable: BTreeMap::new(),
        }
    }

    /// Returns the arguments for the cache's `changed` callback.
    pub(super) fn step(
        &mut self,
        inner: &mut Inner<T>,
        event: Event<Item<T>>,
    ) -> Vec<Option<ObjectKey>> {
        let (key, entry) = match event {
            Event::Init => {
                self.staged.clear();
                self.listed.clear();
                return Vec::new();
            }
            Event::InitApply(item) => {
                self.stage(inner, item);
                return Vec::new();
            }
            Event::InitDone => return self.commit(inner),
            Event::Apply(item) => self.entry(inner, item),
            Event::Delete(Item { identity, .. }) => {
                let key = ObjectKey::new(identity.namespace, identity.name);
                self.unreadable.remove(&key);
                (key, None)
            }
        };
        let is_changed = match (inner.map.get_mut(&key), entry) {
            (Some(old), Some(new)) if old.says(&new) => {
                old.version = new.version;
                false
            }
            (_, Some(new)) => {
                inner.map.insert(key.clone(), new);
                true
            }
            (_, None) => inner.map.remove(&key).is_some(),
        };
        inner.revision += u64::from(is_changed);
        Vec::from_iter(is_changed.then_some(Some(key)))
    }

    /// Reports an unreadable object, and chooses its value.
    fn entry(&mut self, inner: &Inner<T>, item: Item<T>) -> (ObjectKey, Option<Entry<T>>) {
        let key = ObjectKey::new(item.identity.namespace, item.identity.name);
        let (uid, version) = (item.identity.uid, item.identity.resource_version);
        let reported = self.unreadable.remove(&key);
        if let Some(problem) = item.problem {
            if reported.is_none_or(|(_, reported)| reported.0 != problem) {
                tracing::warn!(what = self.what, object = %key, problem, "cannot decode an object");
            }
            let hash = self.hasher.hash_one((&key.namespace, &key.name, &uid));
            self.unreadable
                .insert(key.clone(), (hash, Unreadable::new(problem)));
        }
        // The earlier version stays too, so that a write based on the earlier value conflicts.
        let earlier = item.is_partial.then(|| inner.map.get(&key)).flatten();
        let earlier = earlier.filter(|earlier| earlier.uid == uid).cloned();
        let current = item.value.map(|value| Entry {
            uid,
            version,
            value,
        });
        (key, earlier.or(current))
    }

    fn stage(&mut self, inner: &mut Inner<T>, item: Item<T>) {
        let id = &item.identity;
        self.listed
            .insert(self.hasher.hash_one((&id.namespace, &id.name, &id.uid)));
        let (key, Some(new)) = self.entry(inner, item) else {
            return;
        };
        match inner.map.get_mut(&key) {
            // The old value may be shared with a planner, so an equal one must not replace it.
            Some(old) if old.says(&new) => old.version.clone_from(&new.version),
            _ => drop(self.staged.insert(key, new)),
        }
    }

    fn commit(&mut self, inner: &mut Inner<T>) -> Vec<Option<ObjectKey>> {
        let listed = std::mem::take(&mut self.listed);
        self.unreadable.retain(|_, (hash, _)| listed.contains(hash));
        let was_refused = inner.refused.take().is_some();
        let deleted = inner.map.extract_if(.., |key, entry| {
            !listed.contains(
                &self
                    .hasher
                    .hash_one((&key.namespace, &key.name, &entry.uid)),
            )
        });
        let mut changed: Vec<_> = deleted.map(|(key, _)| Some(key)).collect();
        if !std::mem::replace(&mut inner.ready, true) {
            // Sorted insertions leave a tree half empty. Merging two trees packs the result.
            inner.map.extend(self.staged.pop_first());
            inner.map.append(&mut self.staged);
            inner.revision += 1;
            return vec![None];
        }
        changed.extend(self.staged.keys().cloned().map(Some));
        changed.sort();
        changed.dedup();
        inner.map.extend(std::mem::take(&mut self.staged));
        inner.revision += u64::from(!changed.is_empty());
        changed.extend(was_refused.then_some(None));
        changed
    }
}
