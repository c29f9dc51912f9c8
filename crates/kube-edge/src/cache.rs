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

use crate::installed::{Installed, Unserved};

mod compat;
pub(crate) mod handle;
mod health;
mod item;
pub mod relay;
mod source;
mod store;

#[cfg(test)]
pub(crate) use compat::follow_kind;
pub use compat::*;
pub use handle::{Cache, Entry};
use handle::{Changed, Inner, Watch};
pub use health::broken_watches;
use health::{Health, refusal};
use item::Item;
use source::{Collection, Text};
use store::Store;
pub use store::unreadable_objects;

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

fn selecting(fields: Option<&str>) -> ListParams {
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

impl Installed {
    /// Begins to watch the definitions, of which only the metadata are asked for.
    #[must_use]
    pub fn start(client: &kube::Client) -> Self {
        Self::of(|changed| watch(Api::all(client.clone()), None, Self::version, changed))
    }

    /// [`watch`] of a kind that may not be installed: it is asked for again when its definition comes or changes.
    pub fn watch<K, T>(
        &self,
        api: Api<K>,
        fields: Option<&str>,
        decode: impl Fn(&K) -> T + Send + 'static,
        changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
    ) -> Cache<T>
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
        T: Clone + PartialEq + Send + Sync + 'static,
    {
        let unserved = self.unserved(api.resource_url());
        start(api, selecting(fields), unserved, decode, None, changed)
    }

    /// Like [`Self::watch`], for the objects that a label selector matches.
    pub fn watch_labeled<K, T>(
        &self,
        api: Api<K>,
        labels: &str,
        decode: impl Fn(&K) -> T + Send + 'static,
        changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
    ) -> Cache<T>
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
        T: Clone + PartialEq + Send + Sync + 'static,
    {
        let unserved = self.unserved(api.resource_url());
        let selectors = ListParams::default().labels(labels);
        start(api, selectors, unserved, decode, None, changed)
    }
}

fn start<K, T>(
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
