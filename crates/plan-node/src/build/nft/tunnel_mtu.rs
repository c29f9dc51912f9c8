//! Keeps the host's traffic from lowering the path MTU between nodes, which the tunnels depend on.
//!
//! A node answers "fragmentation needed" if a packet for its node port, or a reply to one of its pods, does not fit a tunneled
//! network. The sender's kernel would apply that MTU to all traffic for the node, and drop full-size Geneve packets for ten
//! minutes. Errors from routers still count.
//!
//! These rules skip the nodes in [`segment_set`], because the tunnels have their own route to them (`tunnel_routes`).

use std::collections::BTreeSet;

use model::address::{Family, Prefix};
use model::nft::{AddressSet, Chain, Hook, Ruleset};

use super::nft_family;
use crate::snapshot::{NetworkView, NodeView, Reserved};

const FRAGMENTS: &str = "noverlay-node-port-fragments";
const CHAIN: &str = "noverlay-tunnel-mtu";

/// The TCP segment that fits IPv6's minimum MTU, and in practice every IPv4 path.
const SAFE_SEGMENT: u32 = 1220;

/// The set of the directly connected subnets to which the tunnels have their own route.
pub(crate) fn segment_set(family: Family) -> String {
    format!("noverlay-tunnel-segments-{}", family.version())
}

fn applies(node: &NodeView, views: &[NetworkView<'_>]) -> bool {
    node.has_load_balancers() && views.iter().any(NetworkView::has_tunnels)
}

/// Rules for the SNAT chain, which sees only a connection's first packet.
///
/// A Service's endpoint on another host replies to this node's address, and would apply the client's path MTU to it.
pub(super) fn limit_relayed_segments(node: &NodeView, views: &[NetworkView<'_>]) -> Vec<String> {
    let families = Family::ALL.into_iter().filter(|_| applies(node, views));
    let rule = |family: Family| {
        let (ip, v) = (nft_family(family), family.version());
        let router = node.reserved(Reserved::Ovn, family)?.ip;
        let segments = segment_set(family);
        Some(format!(
            "{ip} saddr {router} {ip} daddr @noverlay-tunnel-peers-{v} {ip} daddr != @{segments} tcp flags syn tcp option maxseg size set {SAFE_SEGMENT}"
        ))
    };
    families.filter_map(rule).collect()
}

pub(super) fn plan(node: &NodeView, views: &[NetworkView<'_>]) -> Ruleset {
    let mut ruleset = Ruleset::default();
    if !applies(node, views) {
        return ruleset;
    }
    // These pods announce a segment size that their tunnels cannot carry, and TCP would need the errors.
    let narrowed = views
        .iter()
        .filter(|view| view.has_tunnels() && view.tunnel_mtu() < view.share.mtu);
    let narrowest = narrowed.map(NetworkView::tunnel_mtu).min();
    let mut rules = Vec::new();
    for family in Family::ALL {
        let (ip, set) = (
            nft_family(family),
            format!("noverlay-tunnel-peers-{}", family.version()),
        );
        // nft 1.0 and 1.1 list ICMP codes differently, but only "fragmentation needed" has an MTU.
        // The offset is that of the protocol in the quoted packet.
        let (too_big, headers, offset) = match family {
            Family::V4 => ("icmp mtu != 0", 40, 136),
            Family::V6 => ("icmpv6 type packet-too-big", 60, 112),
        };
        let (segments, elements) = (segment_set(family), BTreeSet::new());
        rules.push(format!("{ip} saddr @{segments} accept"));
        ruleset
            .sets
            .insert(segments, AddressSet { family, elements });
        // The host's replies to another node's pods. Their TCP segments already fit, so such an error is a relayed one.
        rules.push(format!(
            "{ip} saddr @{set} {too_big} ct original {ip} saddr @{set} @th,{offset},8 != 0x6 drop"
        ));
        rules.push(format!(
            "{ip} saddr @{set} {too_big} ct original {ip} daddr @{set} drop"
        ));
        rules.extend(narrowest.map(|mtu| {
            let size = mtu.saturating_sub(headers);
            format!("{ip} saddr @{set} tcp flags syn ct direction reply tcp sport > 1023 tcp option maxseg size set {size}")
        }));
        // Path MTU discovery keeps working for the nodes' other addresses.
        let peers = node.remotes.values().flat_map(|remote| &remote.encap_ips);
        let elements = peers
            .filter(|ip| Family::of(**ip) == family)
            .map(|ip| Prefix::host(*ip))
            .collect();
        ruleset.sets.insert(set, AddressSet { family, elements });
    }
    let hook = Some(Hook {
        kind: "filter",
        hook: "input",
        priority: 0,
    });
    ruleset
        .chains
        .insert(CHAIN.to_owned(), Chain { hook, rules });
    ruleset
        .chains
        .insert(FRAGMENTS.to_owned(), allow_fragments());
    ruleset
}

/// Without the errors, the host cannot learn that a datagram is too large. IPv4 lets the other node fragment it instead.
fn allow_fragments() -> Chain {
    let hook = Some(Hook {
        kind: "filter",
        hook: "output",
        priority: 0,
    });
    let rules = ["udp", "sctp"].into_iter().flat_map(|protocol| {
        ["30000-32767", "!= 6081 ct direction reply"].map(|ports| {
            format!(
                "{protocol} dport {ports} ip daddr @noverlay-tunnel-peers-v4 ip frag-off set 0x0"
            )
        })
    });
    Chain {
        hook,
        rules: rules.collect(),
    }
}
