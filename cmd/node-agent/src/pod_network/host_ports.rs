//! Keeps the SNAT rules of `hostPort` in place. Without them, a host port lets local pods bypass ingress policies.

use std::sync::Arc;

use agent_core::Context;
use agent_core::readiness::Check;
use host::nft::elements::{BaseChain, ElementTable, Elements};
use model::numbers::mark::PORTMAP;
use pod_network::Networks;
use pod_network::host_ports::{CHAIN, HOOK, TABLE, rules};

/// The table on a node with another Service proxy, where [`TABLE`] belongs to node-setup.
pub(super) const GUARD: &str = "noverlay-host-port-guard";

/// With another proxy, the rules match only what portmap would masquerade, so that the proxy can preserve client addresses.
pub(super) fn run(context: &Context, has_services: bool) -> impl Future<Output = ()> + use<> {
    let (name, scope) = if has_services {
        (TABLE, String::new())
    } else {
        (GUARD, format!("meta mark & {PORTMAP:#x} != 0 "))
    };
    let plan = move |networks: &Arc<Networks>| {
        let rules = networks
            .bridge_addresses
            .iter()
            .flat_map(|address| rules(address.ip));
        let chains = vec![BaseChain {
            name: CHAIN,
            hook: HOOK,
            rules: rules.map(|rule| format!("{scope}{rule}")).collect(),
        }];
        let sets = Vec::new();
        (ElementTable { name, sets, chains }, Elements::new())
    };
    let check = Check::new("host-ports", &context.readiness);
    agent_core::nft::keep(name, context.networks.clone(), plan, check)
}
