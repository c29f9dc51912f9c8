//! The condition `RoutesReady` as the API server has it, and the writes that change it.
//! In: watches of both kinds, and the wanted conditions. Out: updates. Invariant: no other condition is read or written.
//! Not here: when to write (`super`).

use std::collections::BTreeMap;

use api::cluster_user_defined_network::ClusterUserDefinedNetwork;
use api::route_advertisements::RouteAdvertisements;
use api::user_defined_network::UserDefinedNetwork;
use k8s_openapi::jiff::Timestamp;
use kube::core::DynamicObject;
use kube_edge::{Cache, Installed, WriteError, Writer, untyped};
use model::ObjectKey;
use model::intent::Condition;
use model::user_network::tenant;
use plan_cluster::routes_ready::{CONDITION, Object};
use reconcile::WorkQueue;
use serde_json::{Value, json};

use super::Assignment;

/// The caches hold only this condition, so the main loop and this one do not wake each other.
pub(super) struct Conditions {
    networks: Cache<Option<Value>>,
    tenants: Option<Cache<Option<Value>>>,
    advertisements: Cache<Option<Value>>,
}

impl Conditions {
    pub(super) fn start(
        client: &kube::Client,
        installed: &Installed,
        queue: &WorkQueue<()>,
        has_tenants: bool,
    ) -> Self {
        let watch = |api: kube::Api<DynamicObject>| {
            let queue = queue.clone();
            installed.watch(api, None, decode, move |_| queue.enqueue(()))
        };
        Self {
            networks: watch(untyped::<ClusterUserDefinedNetwork>(client.clone(), None)),
            tenants: has_tenants
                .then(|| watch(untyped::<UserDefinedNetwork>(client.clone(), None))),
            advertisements: watch(untyped::<RouteAdvertisements>(client.clone(), None)),
        }
    }

    /// The updates of the objects that the main loop has seen. The condition is added only if `may_add` is true.
    pub(super) fn updates(
        &self,
        assignment: &Assignment,
        mut wanted: BTreeMap<Object, Condition>,
        may_add: bool,
    ) -> BTreeMap<Object, Update> {
        let now = Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        let mut updates = BTreeMap::new();
        let mut compare = |cache: &Cache<Option<Value>>, kind: fn(String) -> Object| {
            for (key, entry) in cache.with(Clone::clone) {
                let object = kind(key.to_string());
                let planned = assignment.planned(&object);
                let Some(planned) = planned.filter(|planned| planned.uid == entry.uid) else {
                    continue;
                };
                let wanted = wanted.remove(&object);
                let wanted = wanted.filter(|_| may_add || entry.value.is_some());
                let stored = entry.value.as_ref();
                let update = Update::of(stored, wanted.as_ref(), planned.generation, &now);
                updates.extend(update.map(|update| (object, update)));
            }
        };
        for networks in self.tenants.iter().chain([&self.networks]) {
            compare(networks, Object::Network);
        }
        compare(&self.advertisements, Object::Advertisement);
        updates
    }
}

fn decode(object: &DynamicObject) -> Option<Value> {
    let conditions = object.data.pointer("/status/conditions")?.as_array()?;
    let is_ours = |c: &&Value| c.get("type").is_some_and(|kind| kind == CONDITION);
    conditions.iter().find(is_ours).cloned()
}

/// A change to one object's condition.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Update {
    Set(Value),
    Remove,
}

impl Update {
    fn of(
        stored: Option<&Value>,
        wanted: Option<&Condition>,
        generation: i64,
        now: &str,
    ) -> Option<Self> {
        let Some(wanted) = wanted else {
            return stored.map(|_| Self::Remove);
        };
        let same_status = stored.filter(|c| c.get("status").is_some_and(|s| s == wanted.word()));
        let since = same_status.and_then(|c| c.get("lastTransitionTime")?.as_str());
        let condition = json!({
            "type": CONDITION, "status": wanted.word(), "reason": wanted.reason, "message": wanted.message,
            "observedGeneration": generation, "lastTransitionTime": since.unwrap_or(now),
        });
        (stored != Some(&condition)).then_some(Self::Set(condition))
    }

    pub(super) async fn write(self, object: Object, writer: &Writer) -> Result<(), WriteError> {
        let (conditions, obsolete) = match self {
            Self::Set(condition) => (vec![condition], None),
            Self::Remove => (Vec::new(), Some(CONDITION)),
        };
        let (status, obsolete) = (json!({"conditions": conditions}), obsolete.as_slice());
        match object {
            Object::Network(name) if tenant::kind_of(&name) == tenant::KIND => {
                writer
                    .apply_status_without::<UserDefinedNetwork>(
                        &tenant::key_of(&name),
                        status,
                        obsolete,
                    )
                    .await
            }
            Object::Network(name) => {
                let key = ObjectKey::new("", name);
                writer
                    .apply_status_without::<ClusterUserDefinedNetwork>(&key, status, obsolete)
                    .await
            }
            Object::Advertisement(name) => {
                let key = ObjectKey::new("", name);
                writer
                    .apply_status_without::<RouteAdvertisements>(&key, status, obsolete)
                    .await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use plan_cluster::routes_ready::unknown;

    use super::*;

    #[test]
    fn only_a_difference_is_written_and_only_a_new_status_gets_a_new_time() {
        let set =
            |stored: Option<&Value>, wanted: &Condition, generation, now: &str| match Update::of(
                stored,
                Some(wanted),
                generation,
                now,
            )? {
                Update::Set(condition) => Some(condition),
                Update::Remove => panic!("a wanted condition is removed"),
            };
        let mut wanted = unknown("why".to_owned());
        let stored = set(None, &wanted, 1, "first").unwrap();
        assert_eq!(set(Some(&stored), &wanted, 1, "later"), None);
        let next = set(Some(&stored), &wanted, 2, "later").unwrap();
        assert_eq!(next["lastTransitionTime"], "first");
        wanted.reason = "RouteMissing".to_owned();
        let next = set(Some(&stored), &wanted, 1, "later").unwrap();
        assert_eq!(next["lastTransitionTime"], "later");
        assert_eq!(Update::of(Some(&stored), None, 1, ""), Some(Update::Remove));
        assert_eq!(Update::of(None, None, 1, ""), None);
    }
}
