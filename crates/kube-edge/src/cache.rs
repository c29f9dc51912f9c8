//! A cache of one kind of object, decoded on arrival: what planners see, and nothing else, is kept.
//! In: a watch. Out: a map of decoded values, and a call for every key whose value changed.
//! Invariant: a restart of the watch replaces the map in one step; between, the old one is served.
//! Not here: raw objects; they are dropped once decoded.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, PoisonError, RwLock};

use futures::{Stream, StreamExt};
use kube::api::ListParams;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Resource};
use model::ObjectKey;
use serde::de::DeserializeOwned;
use tokio::sync::watch as channel;
use tokio::task::AbortHandle;

use crate::installed::Unserved;

mod health;
mod item;
pub mod relay;
mod source;
mod store;

pub use health::broken_watches;
use health::{Health, refusal};
use item::Item;
use source::{Collection, Text};
use store::Store;
pub use store::unreadable_objects;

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
    fn says(&self, other: &Self) -> bool {
        self.uid == other.uid && self.value == other.value
    }
}

#[derive(Debug)]
struct Inner<T> {
    map: BTreeMap<ObjectKey, Entry<T>>,
    ready: bool,
    /// Grows with every change.
    revision: u64,
    /// 403 or 404, with which the listing was refused the last time.
    refused: Option<u16>,
}

/// The cache; cheap to clone. Its watch ends when the last clone is dropped.
#[derive(Debug)]
pub struct Cache<T> {
    inner: Arc<RwLock<Inner<T>>>,
    /// True from a failure of the watch to what shows that it works.
    failing: channel::Receiver<bool>,
    watch: Arc<Watch>,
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
struct Watch(AbortHandle);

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

/// Watches objects and keeps them decoded. `changed` is called after the map has the new state: with the key of a changed
/// object, or with `None` when a first or repeated listing is complete, or is refused.
///
/// An object that does not fit `K` is logged and keeps its last value. If it has none, only its metadata is decoded.
pub fn watch<K, T>(
    api: Api<K>,
    fields: Option<&str>,
    decode: impl Fn(&K) -> T + Send + 'static,
    changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
) -> Cache<T>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Clone + PartialEq + Send + Sync + 'static,
{
    start(
        api,
        selecting(fields),
        Unserved::new(None),
        decode,
        None,
        changed,
    )
}

/// Like [`watch`], if an outdated value would be unsafe: `unreadable` gets the reason and returns the object's value.
pub fn watch_or<K, T>(
    api: Api<K>,
    fields: Option<&str>,
    decode: impl Fn(&K) -> T + Send + 'static,
    unreadable: fn(&str) -> T,
    changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
) -> Cache<T>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Clone + PartialEq + Send + Sync + 'static,
{
    let (selectors, unserved) = (selecting(fields), Unserved::new(None));
    start(api, selectors, unserved, decode, Some(unreadable), changed)
}

pub(crate) fn selecting(fields: Option<&str>) -> ListParams {
    fields
        .into_iter()
        .fold(ListParams::default(), ListParams::fields)
}

/// The same for the objects that a label selector chooses.
pub fn watch_labelled<K, T>(
    api: Api<K>,
    labels: &str,
    decode: impl Fn(&K) -> T + Send + 'static,
    changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
) -> Cache<T>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Clone + PartialEq + Send + Sync + 'static,
{
    let selectors = ListParams::default().labels(labels);
    start(api, selectors, Unserved::new(None), decode, None, changed)
}

/// The same over any stream of watch events; `what` names it in the log.
pub fn follow<K, T>(
    what: String,
    stream: impl Stream<Item = Result<Event<K>, watcher::Error>> + Send + 'static,
    decode: impl Fn(&K) -> T + Send + 'static,
    changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
) -> Cache<T>
where
    K: Resource + Send + 'static,
    T: Clone + PartialEq + Send + Sync + 'static,
{
    follow_kind(what, stream, Unserved::new(None), decode, changed)
}

/// The same with what is waited for while the kind is not served.
pub(crate) fn follow_kind<K, T>(
    what: String,
    stream: impl Stream<Item = Result<Event<K>, watcher::Error>> + Send + 'static,
    unserved: Unserved,
    decode: impl Fn(&K) -> T + Send + 'static,
    changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
) -> Cache<T>
where
    K: Resource + Send + 'static,
    T: Clone + PartialEq + Send + Sync + 'static,
{
    Follower::spawn(
        what,
        unserved,
        Box::new(changed),
        |mut follower| async move {
            let events =
                stream.map(move |event| Ok(map_event(event?, |object| Item::of(&object, &decode))));
            follower.run(&mut events.boxed()).await;
        },
    )
}

pub(crate) fn start<K, T>(
    api: Api<K>,
    selectors: ListParams,
    unserved: Unserved,
    decode: impl Fn(&K) -> T + Send + 'static,
    unreadable: Option<fn(&str) -> T>,
    changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
) -> Cache<T>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Clone + PartialEq + Send + Sync + 'static,
{
    let what = api.resource_url().to_owned();
    let collection = Collection {
        url: what.clone(),
        client: api.into_client(),
        is_metadata: K::metadata_api(),
        selectors,
    };
    let mut deletions = unserved.deletions();
    let mut read = move |event: Result<Event<Text>, watcher::Error>| {
        Ok(map_event(event?, |text| {
            Item::read(text.get(), &decode, unreadable)
        }))
    };
    Follower::spawn(
        what,
        unserved,
        Box::new(changed),
        |mut follower| async move {
            loop {
                let mut events = collection.events().map(&mut read);
                // The API server leaves the watches of a deleted CRD open, even if the CRD is created again.
                tokio::select! {
                    () = follower.run(&mut events) => {}
                    () = deletions.next() => {}
                }
                drop(events);
                tracing::warn!(what = collection.url, "the kind's CRD was deleted");
                let status = kube::core::Status::failure("the CRD was deleted", "");
                let error = kube::Error::Api(status.with_code(404).boxed());
                follower
                    .fail(&watcher::Error::InitialListFailed(error))
                    .await;
            }
        },
    )
}

fn map_event<A, B>(event: Event<A>, convert: impl FnOnce(A) -> B) -> Event<B> {
    match event {
        Event::Init => Event::Init,
        Event::InitApply(object) => Event::InitApply(convert(object)),
        Event::InitDone => Event::InitDone,
        Event::Apply(object) => Event::Apply(convert(object)),
        Event::Delete(object) => Event::Delete(convert(object)),
    }
}

/// The `changed` callback of [`watch`].
pub(crate) type Changed = Box<dyn Fn(Option<&ObjectKey>) + Send>;

/// The state of the task that fills a cache.
struct Follower<T> {
    inner: Arc<RwLock<Inner<T>>>,
    store: Store<T>,
    health: Health,
    changed: Changed,
}

impl<T: Clone + PartialEq> Follower<T> {
    fn spawn<F>(
        what: String,
        unserved: Unserved,
        changed: Changed,
        task: impl FnOnce(Self) -> F,
    ) -> Cache<T>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let inner = Arc::new(RwLock::new(Inner {
            map: BTreeMap::new(),
            ready: false,
            revision: 0,
            refused: None,
        }));
        let (failing, failures) = channel::channel(false);
        let task = tokio::spawn(task(Self {
            inner: Arc::clone(&inner),
            store: Store::new(what.clone()),
            health: Health::new(what, unserved, failing),
            changed,
        }));
        Cache {
            inner,
            failing: failures,
            watch: Arc::new(Watch(task.abort_handle())),
        }
    }

    async fn run(
        &mut self,
        events: &mut (impl Stream<Item = Result<Event<Item<T>>, watcher::Error>> + Unpin),
    ) {
        while let Some(event) = self.health.next(events).await {
            match event {
                Ok(event) => self.apply(event),
                Err(error) => self.fail(&error).await,
            }
        }
    }

    fn apply(&mut self, event: Event<Item<T>>) {
        let is_current = !matches!(event, Event::Init | Event::InitApply(_));
        let mut inner = self.inner.write().unwrap_or_else(PoisonError::into_inner);
        let keys = self.store.step(&mut inner, event);
        drop(inner);
        if is_current {
            self.health.works();
        }
        for key in keys {
            (self.changed)(key.as_ref());
        }
    }

    async fn fail(&mut self, error: &watcher::Error) {
        self.health.fails(error);
        if refusal(error).is_some_and(|code| is_news(&self.inner, code)) {
            self.health.tells_refusal(error);
            (self.changed)(None);
        }
        self.health.pauses.after(error).await;
    }
}

/// An error with all its causes, in one line; what says no more than the one above it is left out.
pub(crate) fn telling(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        next = cause.source();
    }
    text
}

/// Remembers that a listing was refused; true where that is news.
fn is_news<T>(inner: &RwLock<Inner<T>>, code: u16) -> bool {
    let mut inner = inner.write().unwrap_or_else(PoisonError::into_inner);
    inner.refused.replace(code) != Some(code)
}

#[cfg(test)]
mod tests;
