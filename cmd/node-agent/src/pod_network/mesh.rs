//! Marks the kubelet's probes after a service mesh has given them its own source address.
//! Invariant: policies admit that address only with the mark, which only the host's own packets can have.

use std::net::IpAddr;

use agent_core::Context;
use agent_core::readiness::Check;
use host::nft::elements::{BaseChain, ElementTable, Elements};
use model::numbers::mark::TRUSTED_CLIENT;
use pod_network::Networks;

pub(super) const TABLE: &str = "noverlay-mesh";

pub(super) fn run(context: &Context, sources: Vec<IpAddr>) -> impl Future<Output = ()> + use<> {
    let check = Check::new("mesh-probes", &context.readiness);
    let plan = move |_: &std::sync::Arc<Networks>| (table(&sources), Elements::new());
    agent_core::nft::keep(TABLE, context.networks.clone(), plan, check)
}

fn table(sources: &[IpAddr]) -> ElementTable {
    let rules = |action: &str| {
        let rule = |source: &IpAddr| {
            let ip = if source.is_ipv4() { "ip" } else { "ip6" };
            format!("{ip} saddr {source} oifname \"ovn-k8s-mp0\" {action}")
        };
        sources.iter().map(rule).collect()
    };
    ElementTable {
        name: TABLE,
        sets: Vec::new(),
        chains: vec![
            BaseChain {
                name: "forward",
                hook: "type filter hook forward priority -300",
                rules: rules("drop"),
            },
            // It follows the mesh's SNAT. Only the host's own packets have no input interface.
            BaseChain {
                name: "postrouting",
                hook: "type filter hook postrouting priority 300",
                rules: rules(&format!(
                    "meta iif 0 meta mark set meta mark | {TRUSTED_CLIENT:#x}"
                )),
            },
        ],
    }
}
