//! Plans the VTEPs among objects in memory, and records the nodes' addresses.

use plan_cluster::World;
use plan_cluster::vteps::Vteps;
use serde_json::Value;
use settings::Settings;

use crate::kind::{NODE, VTEP};
use crate::objects::{Objects, key_of};

/// The plan, which is empty unless noverlay attaches the pods.
#[must_use]
pub fn plan(settings: &Settings, world: &World, objects: &Objects) -> Vteps {
    if !settings.pod_network.cni {
        return Vteps::default();
    }
    let vteps = objects
        .all(VTEP)
        .filter_map(|object| Some((key_of(object)?, api::vtep::read(object))));
    let nodes = objects.all(NODE).filter_map(|node| {
        let metadata = serde_json::from_value(node.get("metadata")?.clone()).ok()?;
        Some((key_of(node)?.into(), api::vtep::read_node(&metadata)))
    });
    Vteps::plan(world, vteps.collect(), &nodes.collect())
}

pub(crate) fn write(vteps: &Vteps, objects: &mut Objects) {
    for (name, addresses) in &vteps.changes {
        if let Some(node) = objects.get_mut(NODE, name.as_str()) {
            crate::apply::three_way(node, &Value::Null, &api::vtep::node_patch(addresses));
        }
    }
}
