//! Watches the administrator policies, whose CRDs may be absent, and the Nodes while a policy has node peers.

use std::sync::Arc;
use std::time::Duration;

use kube::Api;
use kube::api::DynamicObject;
use kube_edge::{Cache, Installed};
use plan_policy::{AdminPolicy, Node, Planner};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::source::Source;
use crate::admission::Existing;
use crate::decode::{self, admin::Kind};

/// No event shows that a forbidden kind has turned out to have no CRD.
const RECHECK: Duration = Duration::from_secs(1);

pub(crate) struct AdminInputs {
    kube: kube::Client,
    wake: Arc<Notify>,
    policies: [(Kind, Source<Arc<AdminPolicy>>); 4],
    nodes: Option<Source<Node>>,
    pub(crate) existing: Existing,
}

impl AdminInputs {
    pub(super) fn watch(
        kube: &kube::Client,
        wake: &Arc<Notify>,
        namespaced: Cache<Arc<plan_policy::Policy>>,
    ) -> Self {
        let installed = Installed::start(kube);
        let policies = Kind::ALL.map(|kind| {
            let api = Api::all_with(kube.clone(), &kind.resource());
            let decode =
                move |object: &DynamicObject| Arc::new(decode::admin::decode(kind, object));
            (
                kind,
                Source::new(wake, |changed| installed.watch(api, None, decode, changed)),
            )
        });
        let admin = policies
            .iter()
            .map(|(kind, source)| (kind.resource(), source.cache.clone()));
        Self {
            existing: Existing {
                namespaced,
                admin: admin.collect(),
                installed,
            },
            kube: kube.clone(),
            wake: Arc::clone(wake),
            policies,
            nodes: None,
        }
    }

    pub(crate) fn recheck_at(&self) -> Option<Instant> {
        self.existing.unlisted().map(|_| Instant::now() + RECHECK)
    }

    /// Passes on the changes since the previous call. Returns what the next plan must wait for.
    pub(crate) fn update(&mut self, planner: &mut Planner) -> Option<String> {
        if let Some((resource, cache)) = self.existing.unlisted() {
            return Some(super::source::awaited(cache, &resource.plural));
        }
        for (kind, source) in self
            .policies
            .iter_mut()
            .filter(|(_, source)| source.cache.ready())
        {
            for key in source.take_changed() {
                let policy = source.cache.get(&key).map(|entry| entry.value);
                let key = kind.key(&key);
                for problem in policy.iter().flat_map(|policy| &policy.problems) {
                    tracing::warn!("{key}: {problem}");
                }
                planner.set_admin_policy(&key, policy);
            }
        }
        if !planner.needs_nodes() {
            self.nodes = None;
            planner.set_nodes([].into());
            return None;
        }
        let nodes = self.nodes.get_or_insert_with(|| {
            let api = Api::all(self.kube.clone());
            Source::new(&self.wake, |changed| {
                kube_edge::watch(api, None, decode::node, changed)
            })
        });
        let missing = nodes.missing("nodes");
        if missing.is_none() && !nodes.take_changed().is_empty() {
            planner.set_nodes(nodes.cache.with(|all| {
                all.iter()
                    .map(|(key, entry)| (key.name.clone(), entry.value.clone()))
                    .collect()
            }));
        }
        missing
    }
}
