//! Build mode: collects what the choice between underlay and tunnel depends on.

use api::node_routes::TunnelStep;
use model::{Family, NetworkName};
use ovsdb::{AccessError, Replica};
use plan_node::Snapshot;
use plan_node::build::selection::{Evidence, Installed, Results, Selector};
use plan_node::steering::routed;

use super::World;

impl World {
    /// Records the choice in the snapshot, and returns the report for the cluster-manager.
    pub(super) fn select_paths(
        &self,
        selector: &mut Selector,
        snapshot: &mut Snapshot,
    ) -> Vec<TunnelStep> {
        if self.adopt.is_some() {
            return Vec::new();
        }
        let read = |name: &NetworkName| {
            self.north
                .with_replica(|replica| installed(replica, name))?
                .ok()
        };
        let progress = selector
            .select(snapshot, &self.evidence(), read)
            .into_iter();
        let steps = progress.map(|(name, progress)| TunnelStep {
            network: name.to_string(),
            step: progress.step.to_string(),
            waiting: progress.waiting,
        });
        steps.collect()
    }

    fn evidence(&self) -> Evidence {
        let mut evidence = Evidence::default();
        for (name, results) in &self.probes.borrow().networks {
            let results = Results {
                underlay: results.verdicts.clone(),
                tunnels: results.tunnels.clone(),
                expiring: results.expiring.clone(),
            };
            evidence.results.insert(name.clone(), results);
        }
        self.nodes.with(|nodes| {
            for node in nodes.values().map(|entry| &entry.value.node) {
                evidence
                    .drained
                    .extend(node.is_drained().then(|| node.name.clone()));
                evidence
                    .unready
                    .extend((node.ready == Some(false)).then(|| node.name.clone()));
            }
        });
        evidence
    }
}

fn installed(replica: &Replica, network: &NetworkName) -> Result<Installed, AccessError> {
    if !ovn::north::has_transit_switch(replica, network)? {
        return Ok(Installed::Underlay);
    }
    let mut addresses = Vec::new();
    for family in Family::ALL {
        let set = ovn::north::addresses(replica, network, &routed(network, family).id)?;
        addresses.extend(set.into_iter().flat_map(|(_, addresses)| addresses));
    }
    let subnets = addresses.iter().filter_map(|text| text.parse().ok());
    Ok(Installed::TunnelsExcept(subnets.collect()))
}
