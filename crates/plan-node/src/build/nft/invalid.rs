//! Drops the packets that the host would masquerade if conntrack did not consider them invalid.
//!
//! They would leave the node with an internal source address.

use model::Family;
use model::nft::{Chain, Hook, Ruleset};

use crate::build::nft_syntax::nft_family;
use crate::datapath::Exit;
use crate::snapshot::{NetworkView, NodeView};

const CHAIN: &str = "noverlay-invalid";

/// The set of the destinations that see pods' own addresses.
pub(super) fn exempt_set(family: Family) -> String {
    format!("no-overlay-snat-exempt-{}", family.version())
}

pub(super) fn plan(node: &NodeView, views: &[NetworkView<'_>]) -> Ruleset {
    let mut rules = Vec::new();
    // With a tunnel, the host may see only the replies of a connection from another node.
    let default = views
        .iter()
        .filter(|view| view.name().is_default() && view.outbound_snat() && !view.has_tunnels());
    for subnet in default.flat_map(|view| &view.share.host_subnets) {
        let (ip, exempt) = (nft_family(subnet.family()), exempt_set(subnet.family()));
        rules.push(format!(
            "ct state invalid {ip} saddr {subnet} {ip} daddr != @{exempt} drop"
        ));
    }
    if Exit::of(node.mode).is_host() && node.has_load_balancers() {
        rules.extend(node.masquerade_subnets.iter().map(|subnet| {
            format!(
                "ct state invalid {} saddr {subnet} drop",
                nft_family(subnet.family())
            )
        }));
    }
    let hook = Some(Hook {
        kind: "filter",
        hook: "forward",
        priority: 0,
    });
    let chain = (!rules.is_empty()).then(|| (CHAIN.to_owned(), Chain { hook, rules }));
    Ruleset {
        chains: chain.into_iter().collect(),
        ..Ruleset::default()
    }
}
