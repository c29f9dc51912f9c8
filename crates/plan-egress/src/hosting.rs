//! The devices and nftables rules of an egress node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::egress::{DEVICE_PREFIX, Exit, Hosted, Request, Requests, Slot, TransitLink};
use model::{Family, Mac};

pub use crate::compat::*;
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

/// The name, hook and rules of each chain.
type Chains = [(&'static str, &'static str, Vec<String>); 7];

/// The contents of [`TABLE`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Table {
    /// The declarations of the maps, with their elements.
    pub maps: Vec<String>,
    /// The name, hook and rules of each chain.
    pub chains: Chains,
}

/// `hosted` must not be empty. The `balanced` addresses belong to Services, and therefore also accept connections.
#[must_use]
pub fn table(hosted: &[Hosted], balanced: &BTreeSet<IpAddr>) -> Table {
    let mut maps = Vec::new();
    let chains = build(hosted, balanced, |name, types, elements| {
        maps.push(format!(
            "map {name} {{ typeof {types}; elements = {elements}; }}"
        ));
        format!("@{name}")
    });
    Table { maps, chains }
}

/// `map` takes a map's name, types and elements, and returns how a rule refers to it.
pub(crate) fn build(
    hosted: &[Hosted],
    balanced: &BTreeSet<IpAddr>,
    mut map: impl FnMut(&str, &str, String) -> String,
) -> Chains {
    let from_pods = format!("iifname \"{DEVICE_PREFIX}*\"");
    let is_egress = format!("ct mark {}-{}", Slot::FIRST_MARK, Slot::LAST.mark());
    // Networks may share pod addresses, so each device has its own zone. Replies are unique, and use zone 0.
    let zones = by_device(hosted, |slot| slot.zone().into());
    let zones = map("device-zones", "iifname : ct zone", zones);
    let zones = vec![format!("ct original zone set iifname map {zones}")];
    let restore = vec![format!("{is_egress} meta mark set ct mark accept")];
    let unmark = vec![format!("{is_egress} meta mark set 0")];
    let drop = vec![format!("{from_pods} drop")];
    let marks = map(
        "device-marks",
        "iifname : ct mark",
        by_device(hosted, Slot::mark),
    );
    let mut mark = vec![format!("ct mark set iifname map {marks}")];
    mark.extend(restore.iter().chain(&drop).cloned());
    mark.push("icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept".to_owned());
    let mut forward = vec![
        format!("{from_pods} oifname \"ovn-k8s-*\" drop"),
        "tcp flags & syn == 0 accept".to_owned(),
    ];
    forward.extend(hosted.iter().filter_map(clamp_segments));
    let mut snat = Vec::new();
    for (is_ipv4, ip) in [(true, "ip"), (false, "ip6")] {
        let own = || hosted.iter().filter(|one| one.address.is_ipv4() == is_ipv4);
        if own().next().is_none() {
            continue;
        }
        // Anything but a reply would reach the host's services, or loop between the node and its router.
        let mut closed = own()
            .filter(|one| !balanced.contains(&one.address))
            .map(|one| one.address.to_string())
            .peekable();
        if closed.peek().is_some() {
            mark.push(format!("{ip} daddr {} drop", list(closed)));
        }
        let by_mark = list(own().map(|one| format!("{} : {}", one.slot.mark(), one.address)));
        let by_mark = map(
            &format!("sources-{ip}"),
            &format!("ct mark : {ip} saddr"),
            by_mark,
        );
        snat.push(format!("snat {ip} to ct mark map {by_mark}"));
    }
    // The table of Services sets marks at priority -150.
    [
        ("zones", "type filter hook prerouting priority -300", zones),
        ("marks", "type filter hook prerouting priority -149", mark),
        ("input", "type filter hook input priority 0", drop),
        ("forward", "type filter hook forward priority 0", forward),
        (
            "icmp-errors",
            "type route hook output priority -149",
            restore,
        ),
        ("translate", "type nat hook postrouting priority 90", snat),
        (
            "unmark",
            "type filter hook postrouting priority 110",
            unmark,
        ),
    ]
}

fn by_device(hosted: &[Hosted], value: fn(Slot) -> u32) -> String {
    let elements = hosted
        .iter()
        .map(|one| format!("\"{}\" : {}", one.slot.device(), value(one.slot)));
    list(elements)
}

/// External servers often filter the ICMP errors of path MTU discovery.
fn clamp_segments(hosted: &Hosted) -> Option<String> {
    let headers = if hosted.address.is_ipv4() { 40 } else { 60 };
    let size = hosted.link.as_ref()?.mtu.saturating_sub(headers);
    Some(format!(
        "ct mark {} tcp option maxseg size set {size}",
        hosted.slot.mark()
    ))
}

fn list(elements: impl Iterator<Item = String>) -> String {
    let unique = BTreeSet::from_iter(elements);
    format!("{{ {} }}", Vec::from_iter(unique).join(", "))
}
