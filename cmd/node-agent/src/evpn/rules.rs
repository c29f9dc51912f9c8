//! The nftables tables of EVPN networks. OVN's ACLs stop pods; these rules cover what does not pass a switch. No I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use host::nft::elements::{BaseChain, ElementTable};
use model::Family;
use model::evpn::{Device, PORT};
use plan_node::evpn::Site;

pub(super) const TABLE: &str = "noverlay-evpn";

/// The table of each family, if it is needed.
pub(super) fn tables(site: &Site) -> [(&'static str, Option<ElementTable>); 2] {
    let table = |sets, chains| ElementTable {
        name: TABLE,
        sets,
        chains,
    };
    let mut all = site
        .tenants
        .values()
        .map(|tenant| &tenant.evpn)
        .chain(site.unknown.values());
    [
        (
            "inet",
            (!site.is_empty()).then(|| table(vec![pod_sources(site)], packets(site))),
        ),
        (
            "bridge",
            all.any(|evpn| evpn.mac_vrf.is_some())
                .then(|| table(Vec::new(), frames(site))),
        ),
    ]
}

/// The set is never empty, because nft rejects an empty list.
fn pod_sources(site: &Site) -> String {
    let sources = String::from_iter(site.pod_sources.iter().map(|source| format!(", {source}")));
    format!(
        "set pods {{ typeof ip saddr; flags interval; auto-merge; elements = {{ 0.0.0.0{sources} }}; }}"
    )
}

fn chain(name: &'static str, hook: &'static str, rules: Vec<String>) -> BaseChain {
    BaseChain { name, hook, rules }
}

fn packets(site: &Site) -> Vec<BaseChain> {
    let vxlan = format!("udp dport {PORT}");
    // The kernel's VXLAN socket listens on all addresses, and in all VRFs.
    let mut input = vec![
        format!("{vxlan} meta iifkind \"vrf\" drop"),
        format!("{vxlan} iifname \"ovn-k8s-*\" drop"),
        format!("{vxlan} ct status dnat drop"),
    ];
    for tenant in site.tenants.values() {
        let misaddressed = |vni| {
            format!(
                "{vxlan} @th,96,24 {vni} ip daddr != {} drop",
                tenant.address
            )
        };
        input.extend(tenant.evpn.vrfs().map(|vrf| misaddressed(vrf.vni)));
    }
    // A node whose agent is stopped or outdated lacks the ACLs.
    input.push(format!("{vxlan} ip saddr @pods drop"));
    // The ACLs also admit the management addresses, which are inside the pods' ranges.
    let ipv6 = site.ipv6_pods.iter();
    input.extend(ipv6.map(|range| format!("{vxlan} ip6 saddr {range} drop")));
    // A Service's endpoint can be a VTEP.
    let balanced = site
        .masquerade
        .iter()
        .filter(|subnet| subnet.family() == Family::V4);
    let mut arriving =
        Vec::from_iter(balanced.map(|subnet| format!("{vxlan} ip saddr {subnet} drop")));
    // This also keeps Services and host ports from capturing the packets.
    let addresses = BTreeSet::from_iter(site.tenants.values().map(|tenant| tenant.address));
    arriving.extend(
        addresses
            .iter()
            .map(|own| format!("{vxlan} ip daddr {own} notrack")),
    );
    // With br_netfilter, the frames of all MAC-VRFs would share the host's conntrack zone and NAT rules.
    arriving.push(format!(
        "iifname \"{}*\" notrack",
        Device::MacBridge.prefix()
    ));
    // The replies of such a connection would reach the VXLAN socket.
    let translated = format!("udp sport {PORT} ct status snat drop");
    let leaving = addresses
        .iter()
        .map(|own| format!("{vxlan} ip saddr {own} notrack"));
    vec![
        chain(
            "prerouting",
            "type filter hook prerouting priority -301",
            arriving,
        ),
        chain("input", "type filter hook input priority -1", input),
        chain(
            "postrouting",
            "type filter hook postrouting priority 200",
            vec![translated],
        ),
        chain(
            "output",
            "type filter hook output priority -300",
            leaving.collect(),
        ),
    ]
}

fn frames(site: &Site) -> Vec<BaseChain> {
    // The host meets the segment only through the management port.
    let ports = |field: &str| {
        [Device::MacVxlan, Device::MacPort]
            .map(|device| format!("{field} \"{}*\" drop", device.prefix()))
    };
    // Duplicate address detection would find the other nodes' management ports.
    let mut forward = vec![format!(
        "iifname \"{}*\" ip6 saddr :: drop",
        Device::MacPort.prefix()
    )];
    for tenant in site.tenants.values() {
        let from = format!("iifname \"{}\"", Device::MacVxlan.name(tenant.id));
        // Every node would answer.
        forward.extend(
            tenant
                .segment
                .iter()
                .flat_map(|segment| &segment.shared)
                .map(|address| match address {
                    IpAddr::V4(ip) => {
                        format!("{from} arp operation request arp daddr ip {ip} drop")
                    }
                    IpAddr::V6(ip) => format!(
                        "{from} icmpv6 type nd-neighbor-solicit @th,64,128 {:#x} drop",
                        ip.to_bits()
                    ),
                }),
        );
    }
    vec![
        chain(
            "input",
            "type filter hook input priority -200",
            ports("iifname").into(),
        ),
        chain("forward", "type filter hook forward priority -200", forward),
        chain(
            "output",
            "type filter hook output priority -200",
            ports("oifname").into(),
        ),
    ]
}
