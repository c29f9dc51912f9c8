//! Confirms a new route reflector without its running configuration.
//!
//! frr-k8s stops updating an FRRNodeState above 1 MiB, which a reflector reaches with some hundred clients. Its sessions are then
//! the evidence: a node has an ordinary client as a neighbor only after it has loaded a reflector's configuration.

use std::time::Duration;

use model::NodeName;

use super::members::{own_key, peer_key};
use super::roles::ROLE_LABEL;
use crate::cluster::Cluster;
pub use crate::compat::inferred::*;

/// With fewer clients, the running configuration fits, and is better evidence.
const MIN_CLIENTS: usize = 100;

/// How long the sessions must last. The prefix list can arrive one reload after the neighbors, and a reload for 1,000 nodes takes
/// up to 100 s.
pub const SETTLING: Duration = Duration::from_secs(300);

impl Cluster {
    /// Whether FRR's running configuration is that of a node that reflects.
    #[must_use]
    pub fn reflects(&self, running: &str) -> bool {
        let cluster = self.clone().map(super::complete);
        let received = super::received(
            crate::advertise::taken_in(&cluster),
            &crate::ranges::Ranges::all(&cluster),
        );
        super::members::passes_on(running, &received)
    }

    /// Whether sessions with all live members, after [`SETTLING`], show that `node` reflects.
    #[must_use]
    pub fn sessions_suffice(&self, node: &NodeName) -> bool {
        let Some(settings) = &self.fabric else {
            return false;
        };
        let stored = |key| self.frr.get(&key)?.as_ref().ok();
        let peers = self
            .nodes
            .keys()
            .filter_map(|name| stored(peer_key(settings, name)));
        let clients = peers.filter(|peer| peer.node_selector.match_labels.contains_key(ROLE_LABEL));
        let own = stored(own_key(settings, node)).and_then(|own| own.raw.as_ref());
        clients.count() >= MIN_CLIENTS && own.is_some_and(|raw| self.reflects(&raw.config))
    }
}
