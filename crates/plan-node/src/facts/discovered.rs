//! Puts OVN-Kubernetes' settings in place of the defaults, before a snapshot is taken in adopt mode.
//! In: the facts, the keys that the file sets, Northbound rows. Out: the facts and the node's configuration with the values in effect.
//! Invariant: nothing changes until the node's own object is known. Not here: the rules (`adopt::discovery`, `model::discovery`).

use model::discovery::{MISMATCH, Northbound, Parameters, per_family, resolve};
use model::problem::Problem;

use super::{Facts, Memory};
use crate::adopt::discovery::observe;

impl Memory {
    /// Call it before each [`Memory::snapshot`] in adopt mode. `northbound` is `None` if the database cannot be read.
    pub fn discover(
        &mut self,
        facts: &mut Facts,
        explicit: &Parameters,
        northbound: Option<&Northbound>,
    ) {
        let nodes = facts.nodes.as_deref().or(self.nodes.as_deref());
        let nodes = nodes.unwrap_or_default();
        if let Some(own) = nodes.iter().find(|node| node.name == self.config.node) {
            let links = facts.links.as_deref().unwrap_or_default();
            self.discovered = observe(own, nodes, northbound, links, &self.discovered);
        }
        let resolved = resolve(explicit, &self.discovered);
        let (effective, config) = (resolved.effective, &mut self.config);
        config.mode = effective.mode.unwrap_or(config.mode);
        config.masquerade_subnets =
            per_family(&effective.masquerade_subnets, &config.masquerade_subnets);
        let mut networks = facts.networks.iter_mut();
        if let Some(network) = networks.find(|network| network.name.is_default()) {
            effective.apply_to(network);
        }
        self.contradictions = resolved.contradictions;
    }

    /// Adopt mode: replaces the configured external bridge with the one that OVN-Kubernetes uses.
    pub fn set_bridge(&mut self, bridge: String) {
        self.config.bridge = bridge;
    }

    /// The external bridge in effect.
    #[must_use]
    pub fn bridge(&self) -> &str {
        &self.config.bridge
    }

    /// One problem per wrong key, so that it is logged while all networks still use Geneve.
    pub(super) fn mismatches(&self) -> impl Iterator<Item = Problem> {
        let all = self.contradictions.iter();
        all.map(|found| Problem::new("configuration", MISMATCH, found.to_string()))
    }
}
