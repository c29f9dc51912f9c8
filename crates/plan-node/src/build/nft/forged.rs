//! Drops forwarded connections that claim one of the node's internal addresses.
//!
//! The host would masquerade a source from the masquerade subnet to the management port's address, which NetworkPolicies admit.

use model::nft::{Chain, Hook, Ruleset, interface};

use crate::build::nft_syntax::nft_family;
use crate::snapshot::{NetworkView, NodeView};

const CHAIN: &str = "noverlay-forged";

pub(super) fn plan(node: &NodeView, views: &[NetworkView<'_>]) -> Ruleset {
    if !node.has_load_balancers() {
        return Ruleset::default();
    }
    let egress = model::egress::DEVICE_PREFIX;
    let drop = format!(
        "iifname != \"ovn-k8s-mp*\" iifname != \"{egress}*\" meta sdifname != \"ovn-k8s-mp*\" ct state new,untracked drop"
    );
    // The bridge's flows guard its uplink.
    let bridge = interface(&node.gateway.bridge);
    let masquerade = node.masquerade_subnets.iter().map(|subnet| {
        let ip = nft_family(subnet.family());
        format!("{ip} saddr {subnet} iifname != {bridge} {drop}")
    });
    // IPv4 already refuses a local source address.
    let management = views.iter().filter(|view| view.name().is_default());
    let management = management.flat_map(NetworkView::management);
    let management = management.filter(|own| own.ip.is_ipv6());
    let management = management.map(|own| format!("ip6 saddr {} {drop}", own.ip));
    let hook = Some(Hook {
        kind: "filter",
        hook: "forward",
        priority: 0,
    });
    let rules = masquerade.chain(management).collect();
    Ruleset {
        chains: [(CHAIN.to_owned(), Chain { hook, rules })].into(),
        ..Ruleset::default()
    }
}
