//! What the cluster-manager may write in adopt mode while OVN-Kubernetes' own route advertisements are, or may be, enabled.
//! In: the world, the fabric's plan. Out: a hold, or none. Invariant: under a hold no RouteAdvertisements is created, and no hold
//! keeps an object that is no longer wanted. Not here: how a node-agent detects the feature (`plan_node::beside::signs`).
//!
//! With the feature enabled, OVN-Kubernetes accepts the managed RouteAdvertisements and stops SNAT for the network. It restores SNAT
//! and removes its annotation and its FRRConfigurations when the object is deleted.

use std::collections::BTreeSet;

use model::node::OvnRouteAdvertisements::{Disabled, Enabled};
use model::node::annotation::OVN_ROUTE_ADVERTISEMENTS;
use model::node::{Node, OvnRouteAdvertisements};
use model::{NetworkName, NodeName, ObjectKey, Problem};

use crate::world::World;
use crate::{advertise, fabric, generated};

/// Reason of the problem: OVN-Kubernetes runs with `enable-route-advertisements`.
const ENABLED: &str = "RouteAdvertisementsEnabled";
/// Reason of the problem: no node-agent has reported whether it does.
const UNREPORTED: &str = "AwaitingNodeAgents";

/// Why writes are held.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// This node reports that the feature is enabled.
    Reported(NodeName),
    /// This NetworkAttachmentDefinition showed that OVN-Kubernetes accepted a managed RouteAdvertisements, and no node-agent is
    /// able to report on the feature.
    Accepted(ObjectKey),
    /// This NetworkAttachmentDefinition names a RouteAdvertisements. The annotation may be stale.
    Annotated(ObjectKey),
    /// A managed RouteAdvertisements is missing, and no node-agent has reported yet.
    Unreported,
}

/// While a hold lasts, subnets are only withdrawn and objects only deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// Why.
    pub cause: Cause,
    /// The same for the administrator.
    pub problem: Problem,
    /// The managed RouteAdvertisements that stay if they exist. All others are deleted.
    pub advertisements: BTreeSet<String>,
    /// The fabric's FRRConfigurations stay if they exist.
    pub keeps_fabric: bool,
}

impl Hold {
    /// The plan for a RouteAdvertisements, or for the fabric under its base object's name; `None` if the hold does not affect it.
    /// `complete` is the world of [`fabric::complete`].
    #[must_use]
    pub fn plan(&self, complete: &World, name: &str) -> Option<advertise::Plan> {
        let is_fabric = name == fabric::base_name();
        if self.cause == Cause::Unreported && !is_fabric && !self.advertisements.contains(name) {
            return None;
        }
        if (is_fabric && self.keeps_fabric) || complete.ras.contains_key(name) {
            return Some(advertise::only_withdrawn(complete, name));
        }
        let owned = generated::owned(complete, name);
        let mut plan = advertise::plan_of_gone(name);
        plan.surplus = owned.iter().map(|object| object.key.clone()).collect();
        Some(plan)
    }
}

/// The hold, if there is one.
///
/// `default` is the default network's NetworkAttachmentDefinition. `rolling_back`: the configuration says `transport = geneve`, and
/// the plan has the default network only because nodes have not rolled back yet. `before` is the last result.
#[must_use]
pub fn hold(
    world: &World,
    plan: &fabric::Plan,
    default: &ObjectKey,
    rolling_back: bool,
    before: Option<&Hold>,
) -> Option<Hold> {
    if !world.beside {
        return None;
    }
    if let Some((cause, problem)) = enabled(world, plan, default, before) {
        return Some(Hold {
            cause,
            problem,
            advertisements: BTreeSet::new(),
            // Nodes that still use the underlay need their routes until they have rolled back.
            keeps_fabric: plan.base.is_some() && !world.led().is_empty(),
        });
    }
    let mut advertisements: BTreeSet<String> = plan.advertisements.keys().cloned().collect();
    let annotated = super::advertises(world, default);
    let annotated = annotated.map(|(key, problem)| (Cause::Annotated(key), problem));
    // A rollback deletes the object at once, and the annotation goes with it. The object must not come back.
    let remembered =
        before.filter(|before| rolling_back && matches!(before.cause, Cause::Annotated(_)));
    let remembered = remembered.map(|before| (before.cause.clone(), before.problem.clone()));
    let (cause, problem) = match annotated.or(remembered) {
        Some(found) => {
            if rolling_back {
                advertisements.remove(&fabric::advertisement_name(&NetworkName::default_network()));
            }
            found
        }
        None => (Cause::Unreported, unreported(world, &advertisements)?),
    };
    Some(Hold {
        cause,
        problem,
        advertisements,
        keeps_fabric: plan.base.is_some(),
    })
}

/// The first node with this report. A node that is not ready counts too: OVN-Kubernetes may still run on it.
fn reporting(world: &World, report: OvnRouteAdvertisements) -> Option<&NodeName> {
    let mut nodes = world.nodes.values();
    let node = nodes.find(|node| node.ovn_route_advertisements == Some(report))?;
    Some(&node.name)
}

/// What shows that the feature is enabled.
fn enabled(
    world: &World,
    plan: &fabric::Plan,
    default: &ObjectKey,
    before: Option<&Hold>,
) -> Option<(Cause, Problem)> {
    if let Some(node) = reporting(world, Enabled) {
        let text = format!(
            "node {node} reports that OVN-Kubernetes has its own route advertisements enabled (annotation {OVN_ROUTE_ADVERTISEMENTS}), so a RouteAdvertisements would make it stop SNAT for pods; noverlay deletes its managed RouteAdvertisements and advertises nothing new; set enable-route-advertisements=false in OVN-Kubernetes, wait for its rollout, then delete the Address_Set advertised-network-subnets on each node; see docs/migration.md"
        );
        let problem = Problem::new(format!("Node/{node}"), ENABLED, text);
        return Some((Cause::Reported(node.clone()), problem));
    }
    if plan.advertisements.is_empty() || reporting(world, Disabled).is_some() {
        return None;
    }
    // Deleting the object removes the evidence. Forgetting it would create the object again, in a loop.
    if let Some(before) = before.filter(|before| matches!(before.cause, Cause::Accepted(_))) {
        return Some((before.cause.clone(), before.problem.clone()));
    }
    let is_managed = |name: &String| plan.advertisements.contains_key(name);
    let mut served = super::served(world, default).into_iter();
    let (key, _) = served.find(|(_, names)| names.iter().any(is_managed))?;
    let text = format!(
        "OVN-Kubernetes has its own route advertisements enabled: it accepted a managed RouteAdvertisements, which stops SNAT for pods; noverlay deletes its managed RouteAdvertisements until a node-agent reports {OVN_ROUTE_ADVERTISEMENTS}=disabled; set enable-route-advertisements=false in OVN-Kubernetes, upgrade the node-agents, and delete the Address_Set advertised-network-subnets on each node; see docs/migration.md"
    );
    let problem = Problem::new(format!("NetworkAttachmentDefinition/{key}"), ENABLED, text);
    Some((Cause::Accepted(key.clone()), problem))
}

/// The problem if one of these RouteAdvertisements would have to be created without the word of a node-agent. Older node-agents do
/// not report on the feature, and their `underlay-ready` annotation stands in for the report.
fn unreported(world: &World, wanted: &BTreeSet<String>) -> Option<Problem> {
    let missing = wanted.iter().find(|name| !world.ras.contains_key(*name))?;
    let has_reported =
        |node: &Node| node.ovn_route_advertisements.is_some() || !node.underlay_ready.is_empty();
    if world.nodes.values().any(has_reported) {
        return None;
    }
    let text = format!(
        "waiting for a node-agent to report that OVN-Kubernetes' own route advertisements are disabled (Node annotation {OVN_ROUTE_ADVERTISEMENTS}); if this persists, check that the node-agents run and reach OVN_Northbound"
    );
    let subject = format!("RouteAdvertisements/{missing}");
    Some(Problem::new(subject, UNREPORTED, text))
}

#[cfg(test)]
mod tests;
