//! The nftables table `inet noverlay-services`, which translates external frontends that reach the host.
//!
//! The rules are fixed. Each frontend is an element, keyed by address, protocol and port.

use std::net::SocketAddr;

use host::nft::elements::{BaseChain, ElementTable, Elements};
use model::address::{Family, Prefix};
use model::kernel::SERVICE_MARK;
use plan_services::{Exposure, Frontend};

pub(crate) fn table() -> ElementTable {
    let mut sets = Vec::new();
    let [mut filter, mut translate, mut mark_own, mut translate_own] = [const { Vec::new() }; 4];
    for family in Family::ALL {
        let v = family.version();
        // nft 1.0.6 cannot look up `meta l4proto` in a set of intervals.
        let (ip, protocol) = match family {
            Family::V4 => ("ip", "ip protocol"),
            Family::V6 => ("ip6", "ip6 nexthdr"),
        };
        let key_type = format!("typeof {ip} daddr . meta l4proto . th dport");
        sets.extend([
            format!("map targets-{v} {{ {key_type} : {ip} daddr . th dport; }}"),
            format!("map host-targets-{v} {{ {key_type} : {ip} daddr . th dport; }}"),
            format!("map marks-{v} {{ {key_type} : meta mark; }}"),
            format!("set local-{v} {{ {key_type}; }}"),
            format!("set restricted-{v} {{ {key_type}; }}"),
            format!("set sources-{v} {{ typeof {ip} daddr . {protocol} . th dport . {ip} saddr; flags interval; }}"),
        ]);
        let key = format!("{ip} daddr . meta l4proto . th dport");
        let source = format!("{ip} daddr . {protocol} . th dport . {ip} saddr");
        let mark = format!("ct direction original meta mark set {key} map @marks-{v}");
        let dnat = |map: &str| {
            format!("meta l4proto {{ tcp, udp, sctp }} dnat {ip} to {key} map @{map}-{v}")
        };
        filter.extend([
            format!("ct direction original {key} @restricted-{v} {source} != @sources-{v} drop"),
            format!("ct direction original {key} @local-{v} meta mark set {SERVICE_MARK:#x}"),
            mark.clone(),
        ]);
        translate.push(dnat("targets"));
        mark_own.push(mark);
        translate_own.extend([dnat("host-targets"), dnat("targets")]);
    }
    let chain = |name, hook, rules| BaseChain { name, hook, rules };
    ElementTable {
        name: "noverlay-services",
        sets,
        chains: vec![
            chain(
                "filter-prerouting",
                "type filter hook prerouting priority -150",
                filter,
            ),
            chain(
                "nat-prerouting",
                "type nat hook prerouting priority -100",
                translate,
            ),
            chain(
                "mark-output",
                "type route hook output priority -150",
                mark_own,
            ),
            chain(
                "nat-output",
                "type nat hook output priority -100",
                translate_own,
            ),
        ],
    }
}

pub(crate) fn elements<'a>(exposures: impl Iterator<Item = &'a Exposure>) -> Elements {
    let mut elements = Elements::new();
    for exposure in exposures {
        let Frontend { ip, protocol, port } = exposure.frontend;
        let key = format!("{ip} . {} . {port}", protocol as u8);
        let mut add = |set: &str, key: &str, value: String| {
            let set = format!("{set}-{}", Family::of(ip).version());
            elements.insert((set, key.to_owned()), value);
        };
        let target = |target: SocketAddr| format!("{} . {}", target.ip(), target.port());
        add("targets", &key, target(exposure.target));
        if let Some(own) = exposure.host_target {
            add("host-targets", &key, target(own));
        }
        if let Some(mark) = exposure.mark {
            add("marks", &key, format!("{mark:#010x}"));
        }
        if exposure.via_management_port {
            add("local", &key, String::new());
        }
        if let Some(sources) = &exposure.sources {
            add("restricted", &key, String::new());
            for source in sources {
                add(
                    "sources",
                    &format!("{key} . {}", range(source)),
                    String::new(),
                );
            }
        }
    }
    elements
}

fn range(prefix: &Prefix) -> String {
    if *prefix == Prefix::host(prefix.network()) {
        prefix.network().to_string()
    } else {
        prefix.to_string()
    }
}
