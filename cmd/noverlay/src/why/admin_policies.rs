//! Administrator policies and EgressFirewalls in `why --port`.
//! In: a snapshot, and the planner's decision. Out: the planner's inputs, and a check that names the rule.
//! Not here: NetworkPolicies, and doubts about the result (`policies`).

use std::collections::BTreeMap;

use agent_policy::decode;
use kube::ResourceExt;
use model::NetworkName;
use model::address::ClusterSubnet;
use model::node::addresses::NodeAddresses;
use plan_policy::{AdminDecision, Planner};

use super::flow::Check;
use crate::snapshot::Snapshot;

pub(super) fn load(snapshot: &Snapshot, client_node: Option<&str>, planner: &mut Planner) {
    // A node whose OVN has no tiers is unready if that changes a result.
    planner.set_has_tiers(true);
    for (key, policy) in &snapshot.admin_policies {
        planner.set_admin_policy(key, Some(policy.clone()));
    }
    for (key, names) in &snapshot.dns_names {
        planner.set_dns_names(key, names.clone());
    }
    let nodes = snapshot.nodes.iter();
    planner.set_nodes(
        nodes
            .map(|node| (node.name_any(), decode::node(node)))
            .collect(),
    );
    let addresses = BTreeMap::from_iter(
        snapshot
            .nodes
            .iter()
            .map(|node| (node.name_any(), decode::node_addresses(node))),
    );
    let local = local_addresses(snapshot);
    let mut ranges: BTreeMap<NetworkName, Vec<ClusterSubnet>> = BTreeMap::new();
    for (network, own) in addresses
        .values()
        .chain([&local])
        .flat_map(|node| &node.subnets)
    {
        let own = own.iter().map(|&cidr| ClusterSubnet {
            cidr,
            host_len: cidr.bits(),
        });
        ranges.entry(network.clone()).or_default().extend(own);
    }
    planner.set_pod_ranges(&ranges);
    planner.set_node_addresses(addresses);
    planner.set_local_node(client_node.unwrap_or_default(), local);
}

/// The addresses that every node has, including the management ports of Layer 2 networks.
pub(super) fn local_addresses(snapshot: &Snapshot) -> NodeAddresses {
    let layer2 = snapshot
        .networks
        .iter()
        .map(api::read_cudn)
        .filter_map(|object| {
            let name = object.network_name();
            let network = object
                .network
                .into_iter()
                .find(|network| network.topology == model::network::Topology::Layer2)?;
            Some((
                name,
                network.subnets.iter().map(|subnet| subnet.cidr).collect(),
            ))
        });
    let masquerade = snapshot
        .settings
        .iter()
        .flat_map(|settings| settings.gateway.masquerade_subnets.clone());
    decode::local_addresses(&Vec::from_iter(masquerade), layer2.collect())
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
