//! Keeps the host out of an advertised network's management port while its nftables rules are missing.
//!
//! NetworkPolicies admit the management address, so this path must not open during a firewall reload. The host's route into the
//! port has a next hop that discards packets. An nftables rule marks replies, which selects the real route.

use std::net::IpAddr;

use model::address::{Family, Mac, Prefix};
use model::kernel::{
    Entries, KernelEntry, KernelKey, POD_RULE_TABLE, RouteTarget, RuleSelector, route_metric,
};
use model::names::management_device;
use model::nft::{Chain, HOST_REPLIES, Hook, Ruleset};
use model::numbers::mark::NETWORKS;
use model::numbers::rule::{HOST_GUARD, HOST_GUARD_EXEMPT};

use super::nft_syntax::nft_family;
use crate::snapshot::NetworkView;

fn mark(view: NetworkView<'_>) -> u32 {
    NETWORKS + u32::from(view.share.network.id)
}

fn is_guarded(view: NetworkView<'_>) -> bool {
    let has_port = view.share.vrf.is_some() && !view.share.host_subnets.is_empty();
    has_port && view.share.network.advertised.default_vrf && view.node.has_load_balancers()
}

/// Adds the next hop to each subnet. Its address is unique to the network, and no port of the switch has its MAC address.
fn with_sinks(
    view: NetworkView<'_>,
    subnets: impl Iterator<Item = Prefix>,
) -> Vec<(Prefix, IpAddr)> {
    let sinks = view.gateway_masquerade();
    let with_sink = |subnet: Prefix| {
        let sink = sinks.iter().find(|ip| Family::of(**ip) == subnet.family());
        Some((subnet, *sink?))
    };
    subnets.filter_map(with_sink).collect()
}

pub(super) fn entries(view: NetworkView<'_>) -> Entries {
    let mut entries = Entries::new();
    let Some(vrf) = view.share.vrf.as_ref().filter(|_| is_guarded(view)) else {
        return entries;
    };
    let device = management_device(view.share.network.id);
    let route = |to: Prefix, via| {
        let (table, metric) = (POD_RULE_TABLE, route_metric(to.family(), 0));
        let target = RouteTarget::Device {
            device: Some(device.clone()),
            via,
            source: None,
            mtu: None,
        };
        let key = KernelKey::Route { table, to, metric };
        (key, KernelEntry::Route(target))
    };
    let rule = |preference, selector, table| {
        let key = KernelKey::Rule {
            preference,
            selector,
            table,
        };
        (key, KernelEntry::Rule { local: true })
    };
    let exempt = |selector| rule(HOST_GUARD_EXEMPT, selector, vrf.table);
    // Reverse path filters also use these routes, so they cannot cover subnets behind other links.
    let guarded = if !view.datapath().carrier.is_routed() {
        with_sinks(view, view.share.network.prefixes())
    } else {
        with_sinks(view, view.share.host_subnets.iter().copied())
    };
    for (subnet, sink) in guarded {
        let (device, mac) = (device.clone(), Mac::of_ip(sink));
        let neighbor = KernelKey::Neighbor { device, ip: sink };
        let replies = RuleSelector::Mark(subnet.family(), mark(view));
        entries.extend([
            (neighbor, KernelEntry::Neighbor { mac }),
            route(Prefix::host(sink), None),
            route(subnet, Some(sink)),
            exempt(replies),
            rule(HOST_GUARD, RuleSelector::To(subnet), POD_RULE_TABLE),
        ]);
        // As in the chain that drops, nodes and API servers stay reachable.
        let needed = view.node.always_translated().into_iter();
        let needed = needed.filter(|ip| subnet.contains_ip(*ip));
        entries.extend(needed.map(|ip| exempt(RuleSelector::To(Prefix::host(ip)))));
    }
    entries
}

pub(super) fn ruleset(views: &[NetworkView<'_>]) -> Ruleset {
    let (mut marking, mut clearing) = (Vec::new(), Vec::new());
    for view in views.iter().filter(|view| is_guarded(**view)) {
        let (network, mark) = (&view.share.network, mark(*view));
        let device = management_device(network.id);
        for (subnet, sink) in with_sinks(*view, network.prefixes()) {
            let ip = nft_family(subnet.family());
            // A packet first passes this hook on the VRF device, and has no conntrack state there.
            let to_pods = format!("oifname \"{device}\" {ip} daddr {subnet}");
            marking.push(format!(
                "{to_pods} rt {ip} nexthop {sink} ct state ! new meta mark set {mark:#010x}"
            ));
            // The mark would also select the route of a Geneve packet.
            clearing.push(format!(
                "{to_pods} meta mark {mark:#010x} meta mark set 0x00000000"
            ));
        }
    }
    // Both follow NAT, which can change a reply's destination. Only a route chain looks the route up again.
    let chains = [
        ("", "route", 1, marking),
        ("-unmark", "filter", 2, clearing),
    ];
    let chains = chains.into_iter().filter(|(.., rules)| !rules.is_empty());
    let chains = chains.map(|(suffix, kind, priority, rules)| {
        let hook = Some(Hook {
            kind,
            hook: "output",
            priority,
        });
        (format!("{HOST_REPLIES}{suffix}"), Chain { hook, rules })
    });
    Ruleset {
        chains: chains.collect(),
        ..Ruleset::default()
    }
}
