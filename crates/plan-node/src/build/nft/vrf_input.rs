//! Keeps clients outside a user-defined network from reaching the host's services through its VRF.
//!
//! `tcp_l3mdev_accept` and `udp_l3mdev_accept` let a network's pods reach their node, but apply to every link of its VRF.

use model::address::{Family, Prefix};
use model::kernel::LinkFact;
use model::names::management_device;
use model::nft::{Chain, Hook, Ruleset, VRF_INPUT};

use super::nft_family;
use crate::snapshot::NetworkView;

/// BGP and the health checks of load balancers, then DHCP and BFD. Each rule is complete, because they may be added in any order.
const CLOSED: [&str; 3] = [
    "tcp dport != { 179, 10256, 30000-32767 }",
    "udp dport != { 68, 546, 3784, 3785, 4784 }",
    "sctp dport != 0",
];

pub(super) fn plan(views: &[NetworkView<'_>], links: &[LinkFact]) -> Ruleset {
    let mut sources = Vec::new();
    for (network, vrf) in views
        .iter()
        .filter_map(|view| Some((&view.share.network, view.share.vrf.as_ref()?)))
    {
        let own = Vec::from_iter(crate::vrf::links_in(network, links));
        if network.advertised.own_vrf || !own.is_empty() {
            let (vrf, port) = (&vrf.device, management_device(network.id));
            sources.push(format!("iifname \"{vrf}\" meta sdifname != \"{port}\""));
        }
        // Link-local packets can keep their link's name.
        sources.extend(
            own.iter()
                .map(|link| format!("iifname {}", model::nft::interface(&link.name))),
        );
    }
    let drops = |from: &String| {
        CLOSED.map(|ports| {
            format!("{from} {ports} ct state ! established,related ct status ! dnat drop")
        })
    };
    let mut rules = Vec::from_iter(sources.iter().flat_map(drops));
    rules.extend((views.iter()).flat_map(|view| management_address(*view, views)));
    let hook = Some(Hook {
        kind: "filter",
        hook: "input",
        priority: 0,
    });
    let chain = (!rules.is_empty()).then(|| (VRF_INPUT.to_owned(), Chain { hook, rules }));
    Ruleset {
        chains: chain.into_iter().collect(),
        ..Ruleset::default()
    }
}

/// Routers lead to an advertised network's management address. Other networks' pods could use it to get around their policies
/// for nodes and the fabric guard, which do not know that address.
fn management_address(view: NetworkView<'_>, all: &[NetworkView<'_>]) -> Vec<String> {
    let is_routed = view.is_advertised() && view.node.has_load_balancers();
    let Some(vrf) = view.share.vrf.as_ref().filter(|_| is_routed) else {
        return Vec::new();
    };
    let (network, mut rules) = (&view.share.network, Vec::new());
    for address in view.management().iter().map(|address| address.ip) {
        let (family, own) = (Family::of(address), network.prefixes());
        let ip = nft_family(family);
        let own = own.filter(|subnet| subnet.family() == family);
        let outside = Vec::from_iter(own.map(|net| format!("{ip} saddr != {net}"))).join(" ");
        let links = if network.advertised.default_vrf {
            // An ip rule delivers packets from any link of the default VRF. Other networks may have the same address.
            let others = all.iter().map(|other| other.share).filter(|other| {
                other.network.id != network.id && other.network.holds(&Prefix::host(address))
            });
            let others = others.filter_map(|other| Some(other.vrf.as_ref()?.device.as_str()));
            let exempt = std::iter::once("lo").chain(others);
            Vec::from_iter(exempt.map(|link| format!("iifname != {}", model::nft::interface(link))))
                .join(" ")
        } else {
            format!("iifname \"{}\"", vrf.device)
        };
        rules.push(format!(
            "{links} {ip} daddr {address} {outside} ct state new ct status ! dnat drop"
        ));
    }
    rules
}
