//! Released items that have a successor. No product code calls them.

use futures::{Stream, StreamExt};
use kube::Resource;
use kube::runtime::watcher::{self, Event};
use model::ObjectKey;

use super::{Cache, Follower, Item, Unserved, map_event};

/// Keeps the objects of any stream of watch events; `what` names it in the log.
#[deprecated(note = "use `watch`")]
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
