//! The cache of VTEPs.

use api::vtep::{VTEP, VtepStatus};
use kube::ResourceExt;
use kube::core::DynamicObject;
use kube_edge::{Cache, Installed, untyped};
use model::evpn::{ANNOTATION, NodeVteps, Vtep};
use plan_cluster::World;
use plan_cluster::vteps::Vteps;
use reconcile::WorkQueue;
use settings::Settings;

use super::decode::{planned_conditions, status_of};
use super::{Caches, ExistingCondition};
use crate::key::Key;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Object {
    spec: Vtep,
    pub(crate) generation: i64,
    pub(crate) is_deleting: bool,
    pub(crate) finalizers: Vec<String>,
    pub(crate) conditions: Vec<ExistingCondition>,
}

fn decode(object: &DynamicObject) -> Object {
    let status: VtepStatus = serde_json::from_value(status_of(object)).unwrap_or_default();
    Object {
        spec: api::vtep::read(object),
        generation: object.metadata.generation.unwrap_or(0),
        is_deleting: object.metadata.deletion_timestamp.is_some(),
        finalizers: object.finalizers().to_vec(),
        conditions: planned_conditions(status.conditions),
    }
}

pub(super) fn watch(
    client: &kube::Client,
    installed: &Installed,
    settings: &Settings,
    queue: &WorkQueue<Key>,
) -> Option<Cache<Object>> {
    let objects = untyped::<VTEP>(client.clone(), None);
    settings
        .pod_network
        .cni
        .then(|| installed.watch(objects, None, decode, super::everything(queue)))
}

impl Caches {
    /// An earlier release's role lacks this kind. It must not count as empty while EVPN networks run.
    pub(super) fn vtep_kind(&self) -> (&'static str, bool, Option<u16>) {
        let is_needed = || {
            !self.installed.lacks::<VTEP>()
                && self.attachments.with(|all| {
                    all.values()
                        .any(|entry| entry.value.annotations.contains_key(ANNOTATION))
                })
                && self.nodes.with(|all| {
                    all.values()
                        .any(|entry| !entry.value.vteps.recorded.is_empty())
                })
        };
        let refusal = self
            .vteps
            .as_ref()
            .and_then(Cache::refused)
            .filter(|_| !is_needed());
        (
            "vteps",
            self.vteps.as_ref().is_none_or(Cache::ready),
            refusal,
        )
    }

    pub(super) fn plan_vteps(&self, world: &World) -> Vteps {
        let Some(cache) = self.vteps.as_ref().filter(|cache| cache.ready()) else {
            return Vteps::default();
        };
        let objects = cache.with(|all| {
            all.iter()
                .map(|(key, entry)| (key.name.clone(), entry.value.spec.clone()))
                .collect()
        });
        let nodes = self.nodes.with(|all| {
            let entries = all
                .values()
                .map(|entry| &entry.value)
                .filter(|entry| entry.vteps != NodeVteps::default());
            entries
                .map(|entry| (entry.node.name.clone(), entry.vteps.clone()))
                .collect()
        });
        Vteps::plan(world, objects, &nodes)
    }
}
