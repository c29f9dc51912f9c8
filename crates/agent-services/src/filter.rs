//! The nftables table `inet noverlay-services`, which translates external frontends that reach the host.
//!
//! The rules do not depend on any Service. Each frontend is an element, keyed by address, protocol and port.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use host::nft::elements::{BaseChain, ElementTable, Elements};
use model::address::{Family, Prefix};
use model::gateway::GatewayMode;
use model::kernel::SERVICE_MARK;
use model::numbers::mark::NETWORKS;
use plan_services::{Exposure, Frontend};
use pod_network::Networks;

use crate::{choices, host_port_guard};

/// What the rules depend on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Routing {
    /// Whether pods reply to each prefix through the management port. The last match wins.
    clients: Vec<(Prefix, bool)>,
    masquerade_subnets: Vec<Prefix>,
    service_cidrs: Vec<Prefix>,
    /// The MTU of the route to those.
    mtu: u32,
    uplinks: Vec<String>,
    is_migrating: bool,
    /// This node's subnets of the default network.
    subnets: Vec<Prefix>,
    pub(crate) sources: choices::Sources,
}

impl Routing {
    pub(crate) fn new(
        networks: &Networks,
        through_host: &[(Prefix, bool)],
        underlay: &crate::Underlay,
    ) -> Self {
        let mut clients = match networks.gateway_mode {
            GatewayMode::Local => Family::ALL.map(|family| (Prefix::all(family), true)).into(),
            GatewayMode::Shared => through_host.to_vec(),
        };
        clients.sort_by_key(|(prefix, _)| prefix.bits());
        Self {
            clients,
            masquerade_subnets: networks.masquerade_subnets.clone(),
            service_cidrs: networks.service_cidrs.clone(),
            mtu: networks.default_network().map_or(0, |built| built.mtu),
            uplinks: underlay.links.clone(),
            is_migrating: underlay.is_migrating,
            sources: choices::Sources::new(networks, &underlay.links),
            subnets: (networks.default_network().iter())
                .flat_map(|built| built.subnets.clone())
                .collect(),
        }
    }
}

#[derive(Default)]
struct Rules {
    sets: Vec<String>,
    filter: Vec<String>,
    translate: Vec<String>,
    untranslated: Vec<String>,
    mark_own: Vec<String>,
    translate_own: Vec<String>,
}

impl Rules {
    fn add(&mut self, family: Family, routing: &Routing) {
        let v = family.version();
        // nft 1.0.6 cannot look up `meta l4proto` in a set of intervals.
        let (ip, protocol) = match family {
            Family::V4 => ("ip", "ip protocol"),
            Family::V6 => ("ip6", "ip6 nexthdr"),
        };
        let key = format!("{ip} daddr . meta l4proto . th dport");
        let source = format!("{ip} daddr . {protocol} . th dport . {ip} saddr");
        let random = format!("{key} . numgen random mod {}", Exposure::SLOTS);
        // nft can load its own listing of a masked field only if that field comes first.
        let by_client = format!(
            "{ip} saddr & {} . {key}",
            slot_address(family, Exposure::SLOTS - 1)
        );
        self.sets.extend([
            format!("map targets-{v} {{ typeof {key} : {ip} daddr . th dport; }}"),
            format!("map host-targets-{v} {{ typeof {key} : {ip} daddr . th dport; }}"),
            format!("map tenant-targets-{v} {{ typeof {key} : {ip} daddr . th dport; }}"),
            format!("map spread-{v} {{ typeof {random} : {ip} daddr . th dport; }}"),
            format!("map sticky-{v} {{ typeof {ip} saddr . {key} : {ip} daddr . th dport; }}"),
            format!("map marks-{v} {{ typeof {key} : meta mark; }}"),
            format!("set local-{v} {{ typeof {key}; }}"),
            format!("set restricted-{v} {{ typeof {key}; }}"),
            format!("set sources-{v} {{ typeof {source}; flags interval; }}"),
            format!("set addresses-{v} {{ typeof {ip} daddr; }}"),
        ]);
        let restrict =
            format!("ct direction original {key} @restricted-{v} {source} != @sources-{v} drop");
        // OVN reads the host's ct mark in replies that it does not track itself, and takes bit 0 for a denial.
        let pods = model::names::management_device(0);
        let mark = format!(
            "ct direction original meta mark set {key} map @marks-{v} iifname != \"{pods}\" ct mark set meta mark"
        );
        let clients = routing.clients.iter().filter(|(c, _)| c.family() == family);
        self.filter.extend(clients.map(|(client, through_host)| {
            let mark = if *through_host { SERVICE_MARK } else { 0 };
            format!(
                "{ip} saddr {client} ct direction original {key} @local-{v} meta mark set {mark:#x}"
            )
        }));
        self.filter.extend([restrict.clone(), mark.clone()]);
        self.mark_own.extend([restrict, mark]);
        let dnat = |key: &str, map: &str| {
            format!("meta l4proto {{ tcp, udp, sctp }} dnat {ip} to {key} map @{map}-{v}")
        };
        self.translate.extend([
            // A tenant's VRF has no route back to the pods of other networks.
            format!(
                "iifname != \"ovn-k8s-mp*\" {}",
                dnat(&key, "tenant-targets")
            ),
            choices::dispatch(family),
            dnat(&random, "spread"),
            dnat(&by_client, "sticky"),
            dnat(&key, "targets"),
        ]);
        self.translate_own
            .extend([dnat(&key, "host-targets"), dnat(&key, "targets")]);
    }

    /// Other traffic for an external address would return to the fabric that sent it, and loop. Traffic from OVN also enters
    /// and leaves through one interface, but has a masquerade address.
    fn drop_loops(&mut self, family: Family, routing: &Routing) {
        let (ip, v) = (
            if family == Family::V4 { "ip" } else { "ip6" },
            family.version(),
        );
        // A multihomed node can return it through a different uplink.
        self.untranslated.extend(routing.uplinks.iter().map(|link| {
            let link = model::nft::interface(link);
            format!("iifname {link} {ip} daddr @addresses-{v} ct state new ct status & dnat == 0 fib daddr type != local drop")
        }));
        let subnets = routing
            .masquerade_subnets
            .iter()
            .filter(|s| s.family() == family);
        self.untranslated.extend(subnets.map(|subnet| {
            // nft 1.0 cannot save a newer nft's `oif exists`.
            format!("{ip} daddr @addresses-{v} {ip} saddr != {subnet} ct state new ct status & dnat == 0 fib daddr type != local fib daddr . iif oif != 0 drop")
        }));
    }
}

/// The address whose last bits are `slot`.
fn slot_address(family: Family, slot: u8) -> IpAddr {
    match family {
        Family::V4 => Ipv4Addr::from_bits(slot.into()).into(),
        Family::V6 => Ipv6Addr::from_bits(slot.into()).into(),
    }
}

pub(crate) fn table(routing: &Routing) -> ElementTable {
    // The packets that these chains cannot change skip the lookups.
    let skip = |established: &str| {
        ["ct state untracked accept", established]
            .map(str::to_owned)
            .into()
    };
    let mut rules = Rules {
        filter: skip("ct state established ct status & dnat == 0 accept"),
        untranslated: skip("ct state established accept"),
        ..Rules::default()
    };
    for family in Family::ALL {
        rules.add(family, routing);
        rules.drop_loops(family, routing);
    }
    // A client chooses its segment size for the route to the frontend, which can have a larger MTU than that to the cluster IP.
    rules
        .filter
        .extend(routing.service_cidrs.iter().map(|range| {
            let (ip, headers) = match range.family() {
                Family::V4 => ("ip", 40),
                Family::V6 => ("ip6", 60),
            };
            let size = routing.mtu.saturating_sub(headers);
            format!("{ip} saddr {range} tcp flags syn tcp option maxseg size set {size}")
        }));
    // An ICMP error matches no frontend, but must take its connection's path.
    let mark = format!("{SERVICE_MARK:#x}");
    let to_network = format!(
        "ct state related ct direction original ct status dnat ct mark {NETWORKS:#x}-{:#x} meta mark set ct mark",
        2 * NETWORKS - 1
    );
    let to_local =
        format!("ct state related ct direction original ct mark {mark} meta mark set {mark}");
    rules.filter.extend([
        format!("meta mark {mark} ct state new ct mark set {mark}"),
        to_local.clone(),
        to_network.clone(),
    ]);
    // The host itself reports a reply that is too large for its route to the client.
    rules.mark_own.extend([to_local, to_network]);
    rules
        .sets
        .extend(host_port_guard::sets().chain(choices::sets()));
    let mut table = chains(rules, routing.is_migrating);
    table.chains.push(host_port_guard::chain(&routing.subnets));
    table.chains.extend(choices::chains(&routing.sources));
    table
}

fn chains(rules: Rules, is_migrating: bool) -> ElementTable {
    let Rules {
        sets,
        filter,
        translate,
        untranslated,
        mark_own,
        translate_own,
    } = rules;
    // kube-proxy's chains have priority -100, and the first translation wins.
    let (prerouting, output) = if is_migrating {
        (
            "type nat hook prerouting priority -99",
            "type nat hook output priority -99",
        )
    } else {
        (
            "type nat hook prerouting priority -100",
            "type nat hook output priority -100",
        )
    };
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
            chain("nat-prerouting", prerouting, translate),
            chain(
                "untranslated",
                "type filter hook prerouting priority 0",
                untranslated,
            ),
            // DNAT routes the packet again. A route chain would look the frontend up in a VRF that may have no default route.
            chain(
                "mark-output",
                "type filter hook output priority -150",
                mark_own,
            ),
            chain("nat-output", output, translate_own),
        ],
    }
}

/// The elements for the addresses that are routed to this node. Services may share them, so `exposures` must be complete.
pub(crate) fn addresses<'a>(exposures: impl Iterator<Item = &'a Exposure>) -> Elements {
    let routed = exposures.filter(|exposure| !exposure.is_node_address);
    let routed: BTreeSet<IpAddr> = routed.map(|exposure| exposure.frontend.ip).collect();
    let element = |ip: IpAddr| {
        let set = format!("addresses-{}", Family::of(ip).version());
        ((set, ip.to_string()), String::new())
    };
    routed.into_iter().map(element).collect()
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
        for (slot, to) in (0..Exposure::SLOTS).zip(exposure.spread.iter().cycle()) {
            if exposure.sticky.is_some() {
                let client = slot_address(Family::of(ip), slot);
                add("sticky", &format!("{client} . {key}"), target(*to));
            } else {
                add("spread", &format!("{key} . {slot}"), target(*to));
            }
        }
        if let Some(own) = exposure.host_target {
            add("host-targets", &key, target(own));
        }
        if let Some(mark) = exposure.mark {
            add("marks", &key, format!("{mark:#010x}"));
            if let Some(vip) = exposure.keeps_client {
                add("tenant-targets", &key, target(vip));
            }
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
