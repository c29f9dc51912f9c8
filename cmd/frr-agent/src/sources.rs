//! Watches the FRRConfigurations that may select this node.
//!
//! Invariant: objects that were listed for other labels of the Node are never used.

use std::sync::{Arc, Mutex, PoisonError};

use api::frr_configuration::FRRConfiguration;
use kube::core::DynamicObject;
use kube_edge::{Cache, Installed, untyped};
use model::ObjectKey;
use model::frr::Source;
use model::selector::Labels;
use reconcile::WorkQueue;

use crate::key::Configuration;

/// An object and its generation.
pub(crate) type Versioned = (Source, Option<i64>);

#[derive(Debug)]
struct Watch {
    selector: String,
    cache: Cache<Versioned>,
}

/// Clones share the watch.
#[derive(Debug, Clone)]
pub(crate) struct Sources {
    api: kube::Api<DynamicObject>,
    installed: Installed,
    queue: WorkQueue<Configuration>,
    watch: Arc<Mutex<Option<Watch>>>,
}

impl Sources {
    pub(crate) fn new(
        (client, installed): (&kube::Client, &Installed),
        namespace: &str,
        queue: &WorkQueue<Configuration>,
    ) -> Self {
        Self {
            api: untyped::<FRRConfiguration>(client.clone(), Some(namespace)),
            installed: installed.clone(),
            queue: queue.clone(),
            watch: Arc::default(),
        }
    }

    /// The objects for a Node with these labels. A new hostname or role starts a new watch, which is not ready at first.
    pub(crate) fn for_node(&self, labels: &Labels) -> Cache<Versioned> {
        let selector = api::audience::selector(labels);
        let mut watch = self.watch.lock().unwrap_or_else(PoisonError::into_inner);
        watch.take_if(|watch| watch.selector != selector);
        let start = || {
            let queue = self.queue.clone();
            let cache = self.installed.watch_labeled(
                self.api.clone(),
                &selector,
                |object: &DynamicObject| (decode(object), object.metadata.generation),
                move |_| queue.enqueue(Configuration),
            );
            Watch { selector, cache }
        };
        watch.get_or_insert_with(start).cache.clone()
    }

    pub(crate) fn get(&self, key: &ObjectKey) -> Option<Source> {
        let watch = self.watch.lock().unwrap_or_else(PoisonError::into_inner);
        Some(watch.as_ref()?.cache.get(key)?.value.0)
    }
}

pub(crate) fn decode(object: &DynamicObject) -> Source {
    let key = ObjectKey::new(
        object.metadata.namespace.clone().unwrap_or_default(),
        object.metadata.name.clone().unwrap_or_default(),
    );
    api::decode_source(key, api::read_source(object))
}
