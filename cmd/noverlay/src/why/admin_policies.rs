//! Administrator policies and EgressFirewalls in `why --port`.
//! In: a snapshot, and the planner's decision. Out: the planner's inputs, and a check that names the rule.
//! Not here: NetworkPolicies, and doubts about the result (`policies`).

use std::collections::BTreeMap;

use agent_policy::decode;
use kube::ResourceExt;
use model::NetworkName;
use model::address::ClusterSubnet;
use model::node::addresses::NodeAddresses;
use model::pod_addresses::PodAddresses;
use plan_policy::{AdminDecision, Connection, Planner};

use super::flow::Check;
use super::network::segments;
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
    for (network, own) in addresses.values().flat_map(|node| &node.subnets) {
        let own = own.iter().map(|&cidr| ClusterSubnet {
            cidr,
            host_len: cidr.bits(),
        });
        ranges.entry(network.clone()).or_default().extend(own);
    }
    let mut networks = BTreeMap::new();
    for (name, own) in ranges {
        networks.insert(name, PodAddresses::new(own, &[]));
    }
    for (name, segment) in segments(snapshot) {
        networks.insert(name, segment.pods);
    }
    planner.set_pod_addresses(networks);
    planner.set_node_addresses(addresses);
    planner.set_local_node(client_node.unwrap_or_default(), local);
}

/// The addresses that every node has, including the management ports of Layer 2 networks.
pub(super) fn local_addresses(snapshot: &Snapshot) -> NodeAddresses {
    let layer2 = segments(snapshot).into_iter().map(|(name, segment)| {
        let subnets = segment.pods.ranges().iter().map(|range| range.cidr);
        (name, subnets.collect())
    });
    let masquerade = snapshot
        .settings
        .iter()
        .flat_map(|settings| settings.gateway.masquerade_subnets.clone());
    decode::local_addresses(&Vec::from_iter(masquerade), layer2.collect())
}

/// The check for a client that nodes take for an unknown pod, such as an external host whose address is not reserved.
pub(super) fn free_address(
    planner: &Planner,
    connection: &Connection<'_>,
    name: &'static str,
) -> Option<Check> {
    let (key, rule) = planner.denies_free_address(connection)?;
    let evidence = format!(
        "denied by {key} (ingress[{rule}]), which drops all unknown pods; {} is among the network's pod addresses, but no pod has it",
        connection.peer.network()
    );
    let fix = "Give an external host an address in the network's reservedSubnets.".to_owned();
    let mut check = Check::denied(name, "AdminPolicyDenied", evidence, fix);
    check.policies = vec![key.to_string()];
    Some(check)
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
