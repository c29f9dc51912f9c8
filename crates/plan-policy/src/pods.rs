//! Pods by name, without a second copy of each name.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use model::ObjectKey;

use crate::pod::Pod;

#[derive(Debug, Default)]
pub(crate) struct Pods(BTreeSet<ByKey>);

impl Pods {
    pub(crate) fn get(&self, key: &ObjectKey) -> Option<&Arc<Pod>> {
        self.0.get(key).map(|pod| &pod.0)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Pod>> {
        self.0.iter().map(|pod| &pod.0)
    }

    pub(crate) fn insert(&mut self, pod: Arc<Pod>) {
        self.0.replace(ByKey(pod));
    }

    pub(crate) fn remove(&mut self, key: &ObjectKey) -> Option<Arc<Pod>> {
        self.0.take(key).map(|pod| pod.0)
    }

    pub(crate) fn in_namespace(&self, name: &str) -> impl Iterator<Item = &Pod> {
        let pods = self.0.range(ObjectKey::new(name, "")..).map(|pod| &*pod.0);
        pods.take_while(move |pod| pod.key.namespace == name)
    }

    /// The namespaces that have a pod.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &str> {
        let firsts = std::iter::successors(self.0.first(), |pod| {
            let after = ObjectKey::new(format!("{}\0", pod.0.key.namespace), "");
            self.0.range(after..).next()
        });
        firsts.map(|pod| pod.0.key.namespace.as_str())
    }
}

#[derive(Debug)]
struct ByKey(Arc<Pod>);

impl Borrow<ObjectKey> for ByKey {
    fn borrow(&self) -> &ObjectKey {
        &self.0.key
    }
}

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.key.cmp(&other.0.key)
    }
}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.key == other.0.key
    }
}

impl Eq for ByKey {}
