//! Whether anything in OVN_Northbound conflicts with a network's rows beside OVN-Kubernetes'.
//! In: what stands where they are to go. Out: why nothing is begun, if anything.
//! Invariant: it is asked before the first row is written; a network that has begun does not go back for it.
//! Not here: what also ends what was begun (`signs`), the host.

use model::nb::{Occupied, priority};
use model::problem::Problem;

use crate::snapshot::NetworkView;

/// Reason of a problem: somebody else uses a name, priority, rule preference or routing table that is to be ours.
pub const IN_USE: &str = "InUseByOthers";

/// Why the network's rows cannot be written; `by_host`: its traffic to the outside is to go by the host.
#[must_use]
pub fn refusal(view: NetworkView<'_>, found: &Occupied, by_host: bool) -> Option<Problem> {
    let name = view.name();
    let problem = |reason, text| Some(Problem::new(format!("network {name}"), reason, text));
    let router_port = format!("Logical_Router_Port {}", view.switch_router_port());
    let management_port = name.management_lsp(&view.node.name);
    let management_port = format!("Logical_Switch_Port {management_port}");
    for subnet in &view.share.host_subnets {
        for (port, has, nth) in [
            (&router_port, &found.router_port, 1),
            (&management_port, &found.management_port, 2),
        ] {
            if let Some(address) = subnet.nth(nth).filter(|address| !has.contains(address)) {
                let text = format!(
                    "OVN_Northbound has no {port} with address {address}: OVN-Kubernetes has not created it yet, or its version uses an unsupported topology; the router port and management port must have the first and second address of the node's subnet {subnet}"
                );
                return problem("UnknownTopology", text);
            }
        }
    }
    if let Some(key) = found.names.first() {
        let (table, row) = (key.table.name(), &key.id);
        let text =
            format!("{table} {row} exists but is not managed by noverlay; remove or rename it");
        return problem(IN_USE, text);
    }
    let is_ours = |of: &&i64| {
        **of == priority::PODS || (by_host && [priority::TO_HOST, priority::EXCEPTION].contains(of))
    };
    if let Some(taken) = found.policies.iter().find(is_ours) {
        let router = view.cluster_router();
        let text = format!(
            "Logical_Router {router} has a third-party policy with priority {taken}, and OVN does not define which of two equal priorities wins; remove the policy or change its priority"
        );
        return problem(IN_USE, text);
    }
    if found.acl {
        let text = format!(
            "a third-party ACL has priority {} in tier 0, and OVN does not define which of two equal priorities wins; remove the ACL or change its priority",
            priority::ACL
        );
        return problem(IN_USE, text);
    }
    None
}
