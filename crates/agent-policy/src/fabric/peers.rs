//! Watches the nodes' BGP peers: those of FRRConfigurations, and those that frr-agents report from their bootstrap files.

use api::frr_configuration::FRRConfiguration;
use api::frr_state::FRRNodeState;
use api::frr_state::peers::{BOOTSTRAP_PEERS, Peer, decode, from_annotations};
use kube::core::{ApiResource, DynamicObject, PartialObjectMeta};
use kube::{Api, ResourceExt};
use kube_edge::{Cache, Installed};
use model::ObjectKey;

/// Generated objects exist for each node, and name only nodes or the neighbors of other objects.
const NOT_GENERATED: &str =
    "!k8s.ovn.org/route-advertisements,!k8s.ovn.org/managed-internal-fabric";

pub(super) struct Peers {
    installed: Installed,
    kinds: Vec<(ApiResource, Cache<Vec<Peer>>)>,
}

impl Peers {
    /// Only build mode has bootstrap files.
    pub(super) fn watch(
        kube: &kube::Client,
        installed: &Installed,
        namespace: &str,
        is_build_mode: bool,
        changed: impl Fn(Option<&ObjectKey>) + Clone + Send + 'static,
    ) -> Self {
        let api = kube_edge::untyped::<FRRConfiguration>(kube.clone(), Some(namespace));
        let declared = |object: &DynamicObject| decode(&object.data);
        let cache = installed.watch_labeled(api, NOT_GENERATED, declared, changed.clone());
        let mut kinds = vec![(ApiResource::erase::<FRRConfiguration>(&()), cache)];
        if is_build_mode {
            // The status holds FRR's entire configuration.
            let api = Api::<PartialObjectMeta<FRRNodeState>>::all(kube.clone());
            let reported = |state: &PartialObjectMeta<FRRNodeState>| {
                Vec::from_iter(from_annotations(state.annotations()))
            };
            let cache = installed.watch_labeled(api, BOOTSTRAP_PEERS, reported, changed);
            kinds.push((ApiResource::erase::<FRRNodeState>(&()), cache));
        }
        Self {
            installed: installed.clone(),
            kinds,
        }
    }

    pub(super) fn revision(&self) -> u64 {
        self.kinds.iter().map(|(_, cache)| cache.revision()).sum()
    }

    /// Without duplicates, because all nodes of a rack report the same leaf.
    pub(super) fn all(&self) -> Vec<Peer> {
        let mut peers: Vec<Peer> = Vec::new();
        for (_, cache) in &self.kinds {
            cache.with(|all| peers.extend(all.values().flat_map(|entry| &entry.value)));
        }
        peers.sort_unstable();
        peers.dedup();
        peers
    }

    /// A resource that may have unknown objects, and the status code of its refusal.
    pub(super) fn unlisted(&self) -> Option<(&str, Option<u16>)> {
        let mut kinds = self.kinds.iter();
        let (resource, cache) =
            kinds.find(|(resource, cache)| !self.installed.is_complete(resource, cache))?;
        Some((resource.plural.as_str(), cache.refused()))
    }
}
