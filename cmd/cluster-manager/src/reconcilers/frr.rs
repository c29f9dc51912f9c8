//! FRRConfigurations: which have to be written.
//! In: wanted objects, the cache. Out: jobs. Invariant: what stands there as it is wanted is not written.
//! Not here: their content.

use std::sync::Arc;

use model::NodeName;
use model::frr::FrrConfiguration;
use plan_cluster::{RA_KEY, generated};

use super::ClusterReconciler;
use super::writes::{Job, What};

impl ClusterReconciler {
    /// The write that an object needs, if it needs one.
    pub(super) fn frr_job(&self, wanted: &Arc<FrrConfiguration>) -> Option<Job> {
        let existing = self.caches.frr.get(&wanted.key);
        let audience = api::audience::labels(&wanted.node_selector);
        let is_labeled = |object: &FrrConfiguration| {
            audience
                .iter()
                .all(|(key, value)| object.labels.get(key) == Some(value))
        };
        if existing.is_some_and(|e| {
            e.value
                .object
                .is_ok_and(|s| generated::is_as_wanted(&s, wanted) && is_labeled(&s))
        }) {
            return None;
        }
        Some(Job {
            key: wanted.key.clone(),
            node: node_of(wanted),
            what: What::Configure(Arc::clone(wanted)),
        })
    }
}

/// The node that an object was generated for.
pub(super) fn node_of(object: &FrrConfiguration) -> Option<NodeName> {
    let identity = object.annotations.get(RA_KEY)?;
    identity.split('/').nth(2).map(NodeName::from)
}
