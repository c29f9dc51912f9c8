//! Watches the Service and the endpoints of each EgressService.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Api;
use kube_edge::cache::watch_labelled;
use kube_edge::{Cache, watch};
use model::egress_service::EgressService;
use model::{NodeName, ObjectKey};
use plan_cluster::egress::services::{Backing, Services};
use reconcile::WorkQueue;

use crate::key::Key;

struct Watches {
    service: Cache<Option<Backing>>,
    slices: Cache<BTreeSet<NodeName>>,
}

#[derive(Default)]
pub(crate) struct Backings(BTreeMap<ObjectKey, Watches>);

impl Backings {
    /// Leaves out the objects whose Service has not been listed yet.
    pub(crate) fn follow(
        &mut self,
        client: &kube::Client,
        queue: &WorkQueue<Key>,
        objects: BTreeMap<ObjectKey, EgressService>,
    ) -> Services {
        let changed = || {
            let queue = queue.clone();
            move |_: Option<&ObjectKey>| queue.enqueue(Key::EgressIps)
        };
        self.0.retain(|key, _| objects.contains_key(key));
        let listed = objects.into_iter().filter_map(|(key, object)| {
            if object.error.is_some() {
                return Some((key, (object, None)));
            }
            let ObjectKey { namespace, name } = &key;
            let Watches { service, slices } =
                self.0.entry(key.clone()).or_insert_with(|| Watches {
                    service: watch(
                        Api::namespaced(client.clone(), namespace),
                        Some(&format!("metadata.name={name}")),
                        backing,
                        changed(),
                    ),
                    slices: watch_labelled(
                        Api::namespaced(client.clone(), namespace),
                        &format!("kubernetes.io/service-name={name}"),
                        ready_nodes,
                        changed(),
                    ),
                });
            (service.ready() && slices.ready()).then_some(())?;
            let mut backing = service.get(&key).and_then(|entry| entry.value);
            if let Some(nodes) = backing
                .as_mut()
                .and_then(|backing| backing.only_on.as_mut())
            {
                slices.with(|all| nodes.extend(all.values().flat_map(|entry| entry.value.clone())));
            }
            Some((key, (object, backing)))
        });
        listed.collect()
    }
}

fn backing(service: &Service) -> Option<Backing> {
    let spec = service
        .spec
        .as_ref()
        .filter(|spec| spec.type_.as_deref() == Some("LoadBalancer"))?;
    let ingress = service
        .status
        .iter()
        .flat_map(|status| &status.load_balancer)
        .flat_map(|balancer| &balancer.ingress)
        .flatten();
    let mut backing = Backing::default();
    backing.addresses = ingress
        .filter_map(|entry| entry.ip.as_ref()?.parse().ok())
        .collect();
    backing.pods = spec.selector.clone().unwrap_or_default();
    backing.only_on =
        (spec.external_traffic_policy.as_deref() == Some("Local")).then(BTreeSet::new);
    Some(backing)
}

fn ready_nodes(slice: &EndpointSlice) -> BTreeSet<NodeName> {
    let ready = slice
        .endpoints
        .iter()
        .filter(|endpoint| endpoint.conditions.as_ref().and_then(|all| all.ready) != Some(false));
    ready
        .filter_map(|endpoint| Some(endpoint.node_name.as_deref()?.into()))
        .collect()
}
