//! Watches the administrator policies, whose CRDs may be absent, and the Nodes while a policy has node peers.

use std::sync::Arc;

use kube::Api;
use kube::api::DynamicObject;
use kube_edge::{Cache, Installed};
use model::node::addresses::NodeAddresses;
use plan_policy::{Node, Planner};
use tokio::sync::Notify;

use super::source::Source;
use crate::admission::Existing;
use crate::decode::{self, admin::Kind};

pub(crate) struct AdminInputs {
    kube: kube::Client,
    wake: Arc<Notify>,
    policies: [(Kind, Source<decode::admin::Watched>); 4],
    nodes: Option<Source<(Node, NodeAddresses)>>,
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
            let decode = move |object: &DynamicObject| decode::admin::watched(kind, object);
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

    /// What new pods must wait for, because any policy of an unknown kind might select them.
    pub(crate) fn unlisted(&self) -> Option<String> {
        let (resource, cache) = self.existing.unlisted()?;
        Some(super::source::awaited(cache, &resource.plural))
    }

    /// Passes on the changes since the previous call. Returns what the next plan must wait for.
    ///
    /// A refused kind holds up the others only if it `has_rows` that a plan without it would delete.
    pub(crate) fn update(
        &mut self,
        planner: &mut Planner,
        has_rows: impl Fn(&str) -> bool,
    ) -> Option<String> {
        for (resource, cache) in self.existing.all_unlisted() {
            if !cache.ready() && (cache.refused().is_none() || has_rows(&resource.kind)) {
                return Some(super::source::awaited(cache, &resource.plural));
            }
        }
        for (kind, source) in self
            .policies
            .iter_mut()
            .filter(|(_, source)| source.cache.ready())
        {
            for key in source.take_changed() {
                let (policy, rest) = source
                    .cache
                    .get(&key)
                    .map(|entry| (entry.value.policy, (entry.value.logging, entry.value.names)))
                    .unzip();
                let key = kind.key(&key);
                for problem in policy.iter().flat_map(|policy| &policy.problems) {
                    tracing::warn!("{key}: {problem}");
                }
                planner.set_admin_policy(&key, policy);
                let (logging, names) = rest.unwrap_or_default();
                planner.set_dns_names(&key, names);
                if key.namespace.is_empty() {
                    planner.set_logging(&key.name, logging);
                }
            }
        }
        if !planner.needs_nodes() {
            self.nodes = None;
            planner.set_nodes([].into());
            planner.set_node_addresses([].into());
            return None;
        }
        let nodes = self.nodes.get_or_insert_with(|| {
            Source::new(&self.wake, |changed| {
                kube_edge::cache::relay::watch_nodes(
                    &self.kube,
                    |node| (decode::node(node), decode::node_addresses(node)),
                    changed,
                )
            })
        });
        let missing = nodes.missing("nodes");
        if missing.is_none() && !nodes.take_changed().is_empty() {
            let (labels, addresses) = nodes.cache.with(|all| {
                let nodes = all
                    .iter()
                    .map(|(key, entry)| (&key.name, entry.value.clone()));
                nodes
                    .map(|(name, (node, addresses))| {
                        ((name.clone(), node), (name.clone(), addresses))
                    })
                    .unzip()
            });
            planner.set_nodes(labels);
            planner.set_node_addresses(addresses);
        }
        missing
    }
}
