//! One lock per pod name, so that the requests and repairs for one pod run one at a time, in the order of arrival.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use model::ObjectKey;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// Holds a pod's lock until it is dropped.
pub(crate) type Guard = OwnedMutexGuard<()>;

#[derive(Debug, Default)]
pub(crate) struct Locks(Mutex<BTreeMap<ObjectKey, Weak<AsyncMutex<()>>>>);

impl Locks {
    pub(crate) async fn lock(&self, pod: &ObjectKey) -> Guard {
        self.of(pod).lock_owned().await
    }

    pub(crate) fn try_lock(&self, pod: &ObjectKey) -> Option<Guard> {
        self.of(pod).try_lock_owned().ok()
    }

    fn of(&self, pod: &ObjectKey) -> Arc<AsyncMutex<()>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(pod).and_then(Weak::upgrade).unwrap_or_else(|| {
            all.retain(|_, lock| lock.strong_count() > 0);
            let lock = Arc::default();
            all.insert(pod.clone(), Arc::downgrade(&lock));
            lock
        })
    }
}
