//! Watches Services, EndpointSlices and the pods of user-defined networks, and maps each change to the Services that it affects.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Api;
use kube_edge::cache::watch_labelled;
use kube_edge::{Cache, watch};
use model::{NodeName, ObjectKey};
use plan_services::{Claims, Cluster, Inputs, NodePorts, Service, ServicePlan, Slice};
use pod_network::{Networks, NodeNetwork};
use tokio::sync::Notify;

use crate::decode;
use crate::object::ServiceObject;

/// Excludes objects that another proxy handles, or that need none.
const PROXIED: &str = "!service.kubernetes.io/service-proxy-name,!service.kubernetes.io/headless";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Service,
    Slice,
    Pod,
}

/// The objects that changed since they were last taken. `None` stands for a completed listing.
#[derive(Debug, Default)]
struct Changes {
    keys: Mutex<BTreeSet<(Source, Option<ObjectKey>)>>,
    wake: Notify,
}

impl Changes {
    fn recorder(self: &Arc<Self>, source: Source) -> impl Fn(Option<&ObjectKey>) + Send + use<> {
        let changes = Arc::clone(self);
        move |key| {
            let mut keys = changes.keys.lock().unwrap_or_else(PoisonError::into_inner);
            keys.insert((source, key.cloned()));
            changes.wake.notify_one();
        }
    }

    fn take(&self) -> BTreeSet<(Source, Option<ObjectKey>)> {
        std::mem::take(&mut self.keys.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

pub(crate) struct Caches {
    kube: kube::Client,
    changes: Arc<Changes>,
    pub(crate) services: Cache<Service>,
    slices: Cache<Slice>,
    /// By namespace.
    pods: BTreeMap<String, Cache<Box<[IpAddr]>>>,
    slice_index: SliceIndex,
    /// The names of the Services whose last plan looked up each pod.
    pod_users: BTreeMap<ObjectKey, BTreeSet<String>>,
}

impl Caches {
    pub(crate) fn start(kube: kube::Client, node: NodeName) -> Self {
        let changes = Arc::<Changes>::default();
        let services = watch_labelled(
            Api::<ServiceObject>::all(kube.clone()),
            PROXIED,
            decode::service,
            changes.recorder(Source::Service),
        );
        let slices = watch_labelled(
            Api::<EndpointSlice>::all(kube.clone()),
            &format!("{},{PROXIED}", decode::SERVICE_NAME),
            move |slice| decode::slice(slice, node.as_str()),
            changes.recorder(Source::Slice),
        );
        Self {
            kube,
            changes,
            services,
            slices,
            pods: BTreeMap::new(),
            slice_index: SliceIndex::default(),
            pod_users: BTreeMap::new(),
        }
    }

    /// Watches the pods of exactly those namespaces that have a primary user-defined network.
    pub(crate) fn watch_pods(&mut self, networks: &Networks) {
        self.pods
            .retain(|namespace, _| networks.primary.contains_key(namespace));
        for namespace in networks.primary.keys() {
            self.pods.entry(namespace.clone()).or_insert_with(|| {
                let api = Api::<core::Pod>::namespaced(self.kube.clone(), namespace);
                watch(
                    api,
                    None,
                    decode::pod_addresses,
                    self.changes.recorder(Source::Pod),
                )
            });
        }
    }

    pub(crate) async fn changed(&self) {
        self.changes.wake.notified().await;
    }

    pub(crate) fn is_filled(&self) -> bool {
        self.services.ready() && self.slices.ready()
    }

    /// Whether the addresses of a namespace's endpoints are known.
    pub(crate) fn knows_pods(&self, namespace: &str) -> bool {
        self.pods.get(namespace).is_none_or(Cache::ready)
    }

    /// Takes the Services that are affected by changes. `None` means all of them.
    pub(crate) fn take_changed(&mut self) -> Option<BTreeSet<ObjectKey>> {
        let mut affected = BTreeSet::new();
        for (source, key) in self.changes.take() {
            let key = key?;
            let names = match source {
                Source::Service => BTreeSet::from([key.name]),
                Source::Pod => self.pod_users.remove(&key).unwrap_or_default(),
                Source::Slice => self.slices.with(|slices| {
                    let service = slices.get(&key).map(|entry| &*entry.value.service);
                    self.slice_index.update(&key, service)
                }),
            };
            let in_namespace = |name| ObjectKey::new(key.namespace.as_str(), name);
            affected.extend(names.into_iter().map(in_namespace));
        }
        Some(affected)
    }

    /// Rebuilds the indexes, and returns all Services.
    pub(crate) fn take_all(&mut self) -> BTreeSet<ObjectKey> {
        self.changes.take();
        self.pod_users.clear();
        self.slice_index = SliceIndex::default();
        self.slices.with(|slices| {
            for (key, entry) in slices {
                self.slice_index.update(key, Some(&entry.value.service));
            }
        });
        self.services
            .with(|services| services.keys().cloned().collect())
    }

    /// The node ports to serve on 127.0.0.1. A host-network endpoint that listens on its own node port must be able to bind it.
    pub(crate) fn relayed_ports(&self, key: &ObjectKey) -> Vec<u16> {
        let mut ports = self.services.with(|all| {
            let ports = all
                .get(key)
                .into_iter()
                .flat_map(|entry| &entry.value.ports);
            Vec::from_iter(ports.filter_map(|port| port.node_port))
        });
        self.slices.with(|all| {
            for slice in self.slice_index.of(key).filter_map(|slice| all.get(&slice)) {
                ports.retain(|port| slice.value.ports.iter().all(|own| own.port != *port));
            }
        });
        ports
    }

    /// The endpoints of Service `default/kubernetes`.
    pub(crate) fn api_endpoints(&self) -> BTreeSet<SocketAddr> {
        let key = ObjectKey::new("default", "kubernetes");
        self.slices.with(|all| {
            // The API server writes exactly this slice. Others with its label may come from any user of the namespace.
            let slice = all.get(&key).map(|entry| &entry.value);
            let endpoints = slice.into_iter().flat_map(|slice| {
                let port = slice.ports.first().map(|port| port.port);
                slice
                    .endpoints
                    .iter()
                    .filter_map(move |endpoint| Some(SocketAddr::new(endpoint.ip, port?)))
            });
            endpoints.collect()
        })
    }

    /// The Services that have external or load-balancer IPs.
    pub(crate) fn with_listed_addresses(&self) -> Vec<ObjectKey> {
        self.services.with(|all| {
            let has_any = |service: &Service| {
                !service.external_ips.is_empty() || !service.load_balancer_ips.is_empty()
            };
            let services = all.iter().filter(|(_, entry)| has_any(&entry.value));
            services.map(|(key, _)| key.clone()).collect()
        })
    }

    /// Plans a Service from the cached EndpointSlices and pods.
    pub(crate) fn plan(
        &mut self,
        (key, service): (&ObjectKey, &Service),
        (networks, network): (&Networks, &NodeNetwork),
        (claims, cluster, node_ports): (&Claims, &Cluster, &NodePorts),
        host_chooses: bool,
    ) -> ServicePlan {
        let pods = self.pods.get(&key.namespace);
        let used = RefCell::new(BTreeSet::new());
        let pod_addresses = |name: &str| {
            let pod = ObjectKey::new(key.namespace.as_str(), name);
            let addresses =
                pods.and_then(|pods| pods.with(|all| Some(all.get(&pod)?.value.to_vec())));
            used.borrow_mut().insert(pod);
            addresses.unwrap_or_default()
        };
        let plan = self.slices.with(|all| {
            let slices = self.slice_index.of(key).filter_map(|slice| all.get(&slice));
            let slices: Vec<&Slice> = slices.map(|entry| &entry.value).collect();
            let inputs = Inputs {
                networks,
                claims,
                key,
                service,
                slices: &slices,
                pod_addresses: &pod_addresses,
            };
            let mut request = plan_services::Request::new(&inputs, network);
            (request.cluster, request.node_ports) = (cluster, node_ports);
            request.host_chooses = host_chooses;
            plan_services::plan_service(request)
        });
        for pod in used.into_inner() {
            self.pod_users
                .entry(pod)
                .or_default()
                .insert(key.name.clone());
        }
        plan
    }
}

/// Relates EndpointSlices and Services. Both are named `namespace/name`, and the two collections share the strings.
#[derive(Debug, Default)]
struct SliceIndex {
    service_of: BTreeMap<Arc<str>, Arc<str>>,
    /// Pairs of Service and EndpointSlice.
    pairs: BTreeSet<(Arc<str>, Arc<str>)>,
}

impl SliceIndex {
    /// Records the Service of a slice, or the slice's deletion. Returns the names of its old and new Service.
    fn update(&mut self, key: &ObjectKey, service: Option<&str>) -> BTreeSet<String> {
        let slice: Arc<str> = key.to_string().into();
        let mut affected = BTreeSet::new();
        if let Some(old) = self.service_of.remove(&slice) {
            affected.insert(name_of(&old).to_owned());
            self.pairs.remove(&(old, Arc::clone(&slice)));
        }
        if let Some(name) = service {
            affected.insert(name.to_owned());
            let service: Arc<str> = format!("{}/{name}", key.namespace).into();
            self.service_of
                .insert(Arc::clone(&slice), Arc::clone(&service));
            self.pairs.insert((service, slice));
        }
        affected
    }

    fn of<'a>(&'a self, key: &'a ObjectKey) -> impl Iterator<Item = ObjectKey> + 'a {
        let service: Arc<str> = key.to_string().into();
        let pairs = self.pairs.range((Arc::clone(&service), Arc::from(""))..);
        let own = pairs.take_while(move |(other, _)| *other == service);
        own.map(|(_, slice)| ObjectKey::new(key.namespace.as_str(), name_of(slice)))
    }
}

fn name_of(key: &str) -> &str {
    key.split_once('/').map_or(key, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relabeled_slice_affects_both_services_and_moves() {
        let key = |name: &str| ObjectKey::new("shop", name);
        let slices = |index: &SliceIndex, name: &str| index.of(&key(name)).collect::<Vec<_>>();
        let mut index = SliceIndex::default();
        index.update(&key("a"), Some("web"));
        index.update(&key("b"), Some("web"));
        index.update(&ObjectKey::new("other", "c"), Some("web"));
        let affected = index.update(&key("a"), Some("web2"));
        assert_eq!(affected, ["web".to_owned(), "web2".to_owned()].into());
        assert_eq!(slices(&index, "web"), [key("b")]);
        assert_eq!(slices(&index, "web2"), [key("a")]);
        assert_eq!(index.update(&key("b"), None), ["web".to_owned()].into());
        assert_eq!(slices(&index, "web"), []);
    }
}
