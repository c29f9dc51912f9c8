//! Puts OVN-Kubernetes' settings into a world in adopt mode, for the cluster-manager and `noverlay plan` alike.
//! In: a world with its Nodes, the settings. Out: the world with the values in effect, and a problem per contradicting key.
//! Invariant: a value that the nodes do not agree on stays as the file or the default has it.
//! Not here: the vote (`plan_cluster::discovery`), the comparison (`model::discovery`).

use model::discovery::{Contradiction, MISMATCH, per_family, resolve};
use model::gateway::GatewayMode;
use model::{NetworkName, Problem};
use plan_cluster::World;
use plan_cluster::discovery::agreed;
use settings::Settings;

/// Call it once the Nodes are in the world, and before user-defined networks are checked against the default network.
pub fn discover(world: &mut World, settings: &Settings) {
    if !world.beside {
        return;
    }
    let resolved = resolve(&settings.explicit, &agreed(world.nodes.values()));
    let effective = resolved.effective;
    let mut settings = settings.clone();
    let gateway = &mut settings.gateway;
    gateway.mode = effective.mode.unwrap_or(gateway.mode);
    gateway.join_subnets = per_family(&effective.join_subnets, &gateway.join_subnets);
    gateway.masquerade_subnets =
        per_family(&effective.masquerade_subnets, &gateway.masquerade_subnets);
    world.features.shared_gateway = gateway.mode == GatewayMode::Shared;
    world.reserved = crate::worlds::reserved(&settings);
    if let Some(network) = world.networks.get_mut(&NetworkName::default_network()) {
        effective.apply_to(network);
    }
    let problem =
        |found: &Contradiction| Problem::new("configuration", MISMATCH, found.to_string());
    world.mismatches = resolved.contradictions.iter().map(problem).collect();
}
