//! The devices and nftables rules of an egress node.

use model::egress::{DEVICE_PREFIX, Exit, Hosted, Request, Requests, Slot, TransitLink};
use model::{Family, Mac};

use crate::site::{Site, port_name};

/// The nftables table, in family `inet`.
pub const TABLE: &str = "noverlay-egress";

/// The exits on this node, by slot.
#[must_use]
pub fn plan(site: &Site, requests: &Requests) -> Vec<Hosted> {
    let own = requests
        .values()
        .flat_map(Request::exits)
        .filter(|exit| *exit.node == site.node);
    let mut hosted = Vec::from_iter(own.filter_map(|exit| {
        let link = link(site, exit);
        (link.is_some() || site.unknown.contains(exit.network)).then_some(Hosted {
            address: exit.address,
            slot: exit.slot,
            link,
        })
    }));
    hosted.sort_by_key(|hosted| (hosted.slot, hosted.address));
    hosted.dedup_by_key(|hosted| hosted.slot);
    hosted
}

fn link(site: &Site, exit: Exit<'_>) -> Option<TransitLink> {
    let network = site.networks.get(exit.network)?;
    // A router port takes its MAC address from IPv4 if it can.
    let mac = Mac::of_ip(network.transit.iter().map(|own| own.ip).min()?);
    Some(TransitLink {
        port: port_name(exit),
        mtu: network.tunnel_mtu,
        router: (network.transit_for(exit.address)?.ip, mac),
        subnets: network
            .subnets
            .iter()
            .copied()
            .filter(|subnet| subnet.family() == Family::of(exit.address))
            .collect(),
    })
}

/// The name, hook and rules of each chain. `hosted` must not be empty.
#[must_use]
pub fn chains(hosted: &[Hosted]) -> [(&'static str, &'static str, Vec<String>); 7] {
    let from_pods = format!("iifname \"{DEVICE_PREFIX}*\"");
    let is_egress = format!("ct mark {}-{}", Slot::FIRST_MARK, Slot::LAST.mark());
    let by_device = |value: fn(Slot) -> u32| {
        list(
            hosted
                .iter()
                .map(|one| format!("\"{}\" : {}", one.slot.device(), value(one.slot))),
        )
    };
    // Networks may share pod addresses, so each device has its own zone. Replies are unique, and use zone 0.
    let zones = vec![format!(
        "ct original zone set iifname map {}",
        by_device(|slot| slot.zone().into())
    )];
    let restore_mark = format!("{is_egress} meta mark set ct mark accept");
    let mut arrivals = vec![
        format!("ct mark set iifname map {}", by_device(Slot::mark)),
        restore_mark.clone(),
        format!("{from_pods} drop"),
        "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept".to_owned(),
    ];
    let mut forward = vec![
        format!("{from_pods} oifname \"ovn-k8s-*\" drop"),
        "tcp flags & syn == 0 accept".to_owned(),
    ];
    let mut snat = Vec::new();
    for (family, ip, headers) in [(Family::V4, "ip", 40), (Family::V6, "ip6", 60)] {
        let own = Vec::from_iter(
            hosted
                .iter()
                .filter(|one| Family::of(one.address) == family),
        );
        if own.is_empty() {
            continue;
        }
        // Anything but a reply would reach the host's services, or loop between the node and its router.
        arrivals.push(format!(
            "{ip} daddr {} drop",
            list(own.iter().map(|one| one.address.to_string()))
        ));
        let addresses = list(
            own.iter()
                .map(|one| format!("{} : {}", one.slot.mark(), one.address)),
        );
        snat.push(format!("snat {ip} to ct mark map {addresses}"));
        // External servers often filter the ICMP errors of path MTU discovery.
        forward.extend(own.iter().filter_map(|one| {
            let size = one.link.as_ref()?.mtu.saturating_sub(headers);
            Some(format!(
                "ct mark {} tcp option maxseg size set {size}",
                one.slot.mark()
            ))
        }));
    }
    [
        ("zones", "type filter hook prerouting priority -300", zones),
        (
            "prerouting",
            "type filter hook prerouting priority -149",
            arrivals,
        ),
        (
            "input",
            "type filter hook input priority 0",
            vec![format!("{from_pods} drop")],
        ),
        ("forward", "type filter hook forward priority 0", forward),
        (
            "icmp-errors",
            "type route hook output priority -149",
            vec![restore_mark],
        ),
        ("translate", "type nat hook postrouting priority 90", snat),
        (
            "unmark",
            "type filter hook postrouting priority 110",
            vec![format!("{is_egress} meta mark set 0")],
        ),
    ]
}

fn list(elements: impl Iterator<Item = String>) -> String {
    let unique = std::collections::BTreeSet::from_iter(elements);
    format!("{{ {} }}", Vec::from_iter(unique).join(", "))
}
