//! Build mode: keeps the planned flows off an external bridge that they cannot serve.
//! In: the plan, and the VLAN settings in the Open vSwitch database. Out: the plan's flow table, and `Built` conditions.
//! Invariant: no flows are planned for a bridge whose VLAN settings cannot be read.
//! Not here: which bridges are supported (`plan_node::bridge::unsupported`).

use std::collections::BTreeMap;

use model::NetworkName;
use plan_node::{FlowTable, Plan, Snapshot, Unbuilt};

use super::{Outcome, World};

/// Reason of every network on a node whose external bridge is refused.
const BRIDGE_NOT_SUPPORTED: &str = "BridgeNotSupported";

impl World {
    /// The plan in build mode, its violations, and the networks that the external bridge keeps from being built.
    pub(super) fn plan_built(
        &self,
        snapshot: &Snapshot,
        declared: &plan_node::Declared,
    ) -> Outcome {
        let (own, mut request) = (self.own(), plan_node::Request::new(snapshot));
        request.declared = Some(declared);
        request.transports = &self.networks.transports;
        request.vteps = own.as_ref().map(|own| &own.vteps);
        let mut planned = plan_node::plan_node(request);
        let unbuilt = self.check_bridge(snapshot, &mut planned.plan);
        Outcome {
            plan: planned.plan,
            evpn: planned.evpn,
            violations: planned.violations,
            unbuilt,
            again: None,
        }
    }

    /// Replaces the plan's flow table if the bridge is not supported. Returns the networks that are then not built.
    fn check_bridge(&self, snapshot: &Snapshot, plan: &mut Plan) -> BTreeMap<NetworkName, Unbuilt> {
        let bridge = &snapshot.machine.bridge;
        if let Some(fact) = &snapshot.machine.ports {
            let read = |replica: &_| ovn::switch::vlan_settings(replica, bridge);
            let instead = match self.switch.with_replica(read) {
                Some(Ok(vlans)) => {
                    plan.flows.apply_vlan(bridge, &fact.ports, &vlans);
                    plan_node::bridge::unsupported(bridge, &fact.ports, &vlans)
                }
                Some(Err(_)) | None => Some(FlowTable::Unknown {
                    why: format!("cannot read the VLAN settings of bridge {bridge}"),
                }),
            };
            if let Some(table) = instead {
                plan.flows = table;
            }
        }
        let Some(why) = plan.flows.refusal() else {
            return BTreeMap::new();
        };
        for inputs in plan.learn.values_mut() {
            inputs.bypass = plan_node::PodBypass::Off;
        }
        let unbuilt = Unbuilt {
            reason: BRIDGE_NOT_SUPPORTED,
            message: why.to_owned(),
        };
        let networks = snapshot.networks.keys();
        networks
            .map(|name| (name.clone(), unbuilt.clone()))
            .collect()
    }
}
