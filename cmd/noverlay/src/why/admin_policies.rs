//! Administrator policies and EgressFirewalls in `why --port`.
//! In: a snapshot, and the planner's decision. Out: the planner's inputs, and a check that names the rule.
//! Not here: NetworkPolicies, and doubts about the result (`policies`).

use std::collections::BTreeMap;

use agent_policy::decode;
use kube::ResourceExt;
use model::{NetworkName, Prefix};
use plan_policy::{AdminDecision, Planner};

use super::flow::Check;
use crate::snapshot::Snapshot;

pub(super) fn load(snapshot: &Snapshot, planner: &mut Planner) {
    // A node whose OVN has no tiers is unready if that changes a result.
    planner.set_has_tiers(true);
    for (key, policy) in &snapshot.admin_policies {
        planner.set_admin_policy(key, Some(policy.clone()));
    }
    let nodes = snapshot.nodes.iter();
    planner.set_nodes(
        nodes
            .map(|node| (node.name_any(), decode::node(node)))
            .collect(),
    );
    let mut subnets: BTreeMap<NetworkName, Vec<Prefix>> = BTreeMap::new();
    for node in snapshot.nodes.iter().map(api::decode_node) {
        for (network, own) in node.subnets.known().into_iter().flatten() {
            subnets.entry(network.clone()).or_default().extend(own);
        }
    }
    planner.set_subnets(&subnets);
}

/// `name` is that of the check, and `field` that of the policy's rules.
pub(super) fn describe(
    snapshot: &Snapshot,
    decision: &AdminDecision,
    (name, field): (&'static str, &str),
) -> Check {
    let key = &decision.policy;
    let rule = format!("{key} ({field}[{}])", decision.rule);
    let mut check = match decision.allows {
        Some(true) => Check::allowed(name, format!("allowed by {rule}")),
        None => Check::unknown(
            name,
            format!("{rule} depends on an address that is not known"),
        ),
        Some(false) => {
            let mut evidence = format!("denied by {rule}");
            let policy = snapshot.admin_policies.get(key);
            for problem in policy.iter().flat_map(|policy| &policy.problems) {
                evidence += &format!("; {problem}");
            }
            let fix = format!("To allow it, an administrator must add a rule before {rule}.");
            Check::denied(name, "AdminPolicyDenied", evidence, fix)
        }
    };
    check.policies = vec![key.to_string()];
    check
}
