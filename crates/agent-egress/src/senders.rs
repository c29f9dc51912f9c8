//! Watches the pods, on all nodes, that may use this node's egress addresses.
//!
//! Invariant: the sources are unknown unless every watch has listed its objects and works.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use agent_core::{Context, attached};
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt};
use kube_edge::Cache;
use model::egress::{Request, Requests};
use model::selector::Labels;
use model::{NetworkName, ObjectKey};
use plan_egress::stale::{Sender, Source};

/// Each watch needs a connection. Above this number, one watch covers all namespaces.
const MAX_NAMESPACES: usize = 16;

pub(crate) struct Senders<'a> {
    context: &'a Context,
    namespaces: Cache<Labels>,
    /// By namespace. `None` stands for all.
    pods: BTreeMap<Option<String>, Cache<Option<Sender>>>,
    has_changed: Arc<AtomicBool>,
    /// The last result, and the requests that it is for.
    last: Option<(Requests, Arc<BTreeSet<Source>>)>,
}

impl<'a> Senders<'a> {
    pub(crate) fn watch(context: &'a Context) -> Self {
        let has_changed = Arc::new(AtomicBool::new(false));
        let namespaces: Api<PartialObjectMeta<Namespace>> = Api::all(context.kube.clone());
        let namespaces = kube_edge::watch(
            namespaces,
            None,
            |namespace| namespace.labels().clone(),
            setting(&has_changed),
        );
        Self {
            context,
            namespaces,
            pods: BTreeMap::new(),
            has_changed,
            last: None,
        }
    }

    /// The sources of the pods that the requests select, at this node's exits.
    pub(crate) fn sources(&mut self, requests: Requests) -> Option<Arc<BTreeSet<Source>>> {
        let has_changed = self.has_changed.swap(false, Ordering::AcqRel);
        let last = self.last.take();
        let sources = match last.filter(|(old, _)| !has_changed && *old == requests) {
            Some((_, sources)) => sources,
            None => Arc::new(self.select(&requests)?),
        };
        self.last = Some((requests, Arc::clone(&sources)));
        let is_failing = self.namespaces.failing() || self.pods.values().any(Cache::failing);
        (!is_failing).then_some(sources)
    }

    fn select(&mut self, requests: &Requests) -> Option<BTreeSet<Source>> {
        if !self.namespaces.ready() {
            return None;
        }
        let mut selecting: BTreeMap<String, Vec<&Request>> = BTreeMap::new();
        self.namespaces.with(|all| {
            for (key, entry) in all {
                for request in requests.values() {
                    if request.selects_namespace(&entry.value) {
                        selecting.entry(key.name.clone()).or_default().push(request);
                    }
                }
            }
        });
        self.follow(if selecting.len() > MAX_NAMESPACES {
            BTreeSet::from([None])
        } else {
            selecting.keys().cloned().map(Some).collect()
        });
        if !self.pods.values().all(Cache::ready) {
            return None;
        }
        let mut sources = BTreeSet::new();
        for cache in self.pods.values() {
            cache.with(|all| {
                for (key, entry) in all {
                    let Some((pod, own)) = entry.value.as_ref().zip(selecting.get(&key.namespace))
                    else {
                        continue;
                    };
                    for request in own {
                        sources.extend(pod.sources(request, &self.context.node));
                    }
                }
            });
        }
        Some(sources)
    }

    /// Starts and stops the watches of pods.
    fn follow(&mut self, needed: BTreeSet<Option<String>>) {
        self.pods.retain(|namespace, _| needed.contains(namespace));
        for namespace in needed {
            self.pods.entry(namespace).or_insert_with_key(|namespace| {
                let client = self.context.kube.clone();
                let pods: Api<Pod> = match namespace {
                    Some(name) => Api::namespaced(client, name),
                    None => Api::all(client),
                };
                kube_edge::watch(pods, None, decode, setting(&self.has_changed))
            });
        }
    }
}

fn setting(flag: &Arc<AtomicBool>) -> impl Fn(Option<&ObjectKey>) + Send + use<> {
    let flag = Arc::clone(flag);
    move |_: Option<&ObjectKey>| flag.store(true, Ordering::Release)
}

/// `None` if the pod has finished. It reads only the status, because anyone who can edit a pod can change its annotations.
fn decode(pod: &Pod) -> Option<Sender> {
    let status = pod.status.as_ref()?;
    if matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")) {
        return None;
    }
    let conditions = status.conditions.as_deref().unwrap_or_default();
    let (network, addresses) = match attached::find(conditions).and_then(attached::parse) {
        Some((network, addresses)) => (network, addresses.into_vec()),
        None => (
            NetworkName::default_network(),
            attached::reported_addresses(pod),
        ),
    };
    Some(Sender::new(pod.labels().clone(), network, addresses))
}
