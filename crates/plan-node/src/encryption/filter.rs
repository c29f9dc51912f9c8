//! The nftables rules of encryption: source addresses, marks for replies, the segment size and the guard.

use std::net::IpAddr;

use model::encryption::{DEVICE_PREFIX, PORTS, Step};
use model::numbers::mark::{ENCRYPT, ENCRYPT_SMALL};
use model::{Family, Prefix};

use super::Site;
use super::routing::{GENEVE, of};

/// The conntrack label of connections on which another node's address has sent through a device. Other rules use the ct mark. OVN
/// reads the labels of packets that it does not track, but neither of these two.
const RECEIVED: u8 = 20;
/// The same for connections that this node has opened to such an address.
const SENT: u8 = 21;
/// Lower ports are never taken for node ports, because Kubernetes, etcd, BGP and SSH must work without a key.
const FIRST_NODE_PORT: u16 = 10260;

/// A chain's name, hook and rules.
pub type Chain = (&'static str, &'static str, Vec<String>);

/// The name of the set of other nodes' addresses.
#[must_use]
pub const fn hosts_set(family: Family) -> &'static str {
    match family {
        Family::V4 => "hosts-v4",
        Family::V6 => "hosts-v6",
    }
}

/// The match for WireGuard's own packets.
#[must_use]
pub fn outer_packets() -> String {
    let [first, last] = PORTS;
    format!("udp dport {first}-{last}")
}

/// The same for those that this node sends.
fn own_packets() -> String {
    let outer = outer_packets();
    format!("{outer} {}", outer.replace("dport", "sport"))
}

/// A family's word in matches.
#[must_use]
pub const fn keyword(family: Family) -> &'static str {
    match family {
        Family::V4 => "ip",
        Family::V6 => "ip6",
    }
}

fn list(items: impl Iterator<Item = impl ToString>) -> Option<String> {
    let words = Vec::from_iter(items.map(|item| item.to_string()));
    (!words.is_empty()).then(|| format!("{{ {} }}", words.join(", ")))
}

fn quoted(name: impl std::fmt::Display) -> String {
    format!("\"{name}\"")
}

/// Matches both devices.
fn devices() -> String {
    quoted(format!("{DEVICE_PREFIX}*"))
}

#[derive(Default)]
struct Rules {
    arriving: Vec<String>,
    marking: Vec<String>,
    own_marking: Vec<String>,
    leaving: Vec<String>,
    sources: Vec<String>,
}

impl Rules {
    fn into_chains(self) -> Vec<Chain> {
        let own_outer = own_packets() + " notrack";
        // The table of Services sets marks at priority -150, and translates sources at 80.
        vec![
            (
                "arriving",
                "type filter hook prerouting priority -310",
                self.arriving,
            ),
            (
                "own-untracked",
                "type filter hook output priority -310",
                vec![own_outer],
            ),
            (
                "marking",
                "type filter hook prerouting priority -149",
                self.marking,
            ),
            (
                "own-marking",
                "type route hook output priority -149",
                self.own_marking,
            ),
            (
                "leaving",
                "type filter hook postrouting priority 0",
                self.leaving,
            ),
            (
                "sources",
                "type nat hook postrouting priority 70",
                self.sources,
            ),
        ]
    }
}

impl Site {
    /// The elements of the sets of [`hosts_set`].
    pub fn host_elements(&self) -> impl Iterator<Item = (&'static str, IpAddr)> {
        self.hosts().map(|ip| (hosts_set(Family::of(ip)), ip))
    }

    /// The chains at a step. `exempt` names the VRF devices, and the links in the VRFs of [`Self::plain`].
    #[must_use]
    pub fn chains(&self, step: Step, exempt: &[String]) -> Vec<Chain> {
        let names = ["lo".to_owned(), self.bridge.clone()];
        let names = list(names.iter().chain(exempt).map(quoted)).unwrap_or_default();
        let inside = [names, quoted("ovn-k8s-*")];
        let mut rules = Rules::default();
        self.add_outer_packets(&mut rules);
        self.add_exceptions(&mut rules, &inside, step);
        for source in &self.sources {
            self.add_family(&mut rules, *source, step);
        }
        self.add_marks(&mut rules, &inside);
        if step == Step::Guarded {
            // Open vSwitch can have a tunnel to a node that has just joined or left.
            let tunnel = |end| counted(format!("udp dport {GENEVE} fib {end} type local"));
            rules.arriving.push(tunnel("daddr"));
            rules.leaving.push(tunnel("saddr"));
        }
        rules.into_chains()
    }

    /// WireGuard's own packets leave each chain first, because names of devices are expensive to compare. They are not tracked, so
    /// no Service or host port can capture them.
    fn add_outer_packets(&self, rules: &mut Rules) {
        let usual = self
            .sources
            .iter()
            .map(|source| format!("{} daddr {source}", keyword(Family::of(*source))));
        for local in usual.chain(["fib daddr type local".to_owned()]) {
            rules
                .arriving
                .push(format!("{} {local} notrack accept", outer_packets()));
        }
        rules
            .leaving
            .push(format!("{} meta iif 0 accept", own_packets()));
        for chain in [&mut rules.marking, &mut rules.own_marking] {
            chain.push("ct state untracked accept".to_owned());
        }
    }

    /// Accepts what is encrypted, and what stays on the devices `inside` the node.
    fn add_exceptions(&self, rules: &mut Rules, inside: &[String], step: Step) {
        if let Some(known) = list(self.ports.iter().map(quoted)).filter(|_| step == Step::Guarded) {
            // No rule covers a network that is new, or whose definition cannot be read.
            rules.arriving.push(counted(format!(
                "iifname \"ovn-k8s-mp*\" iifname != {known}"
            )));
        }
        for (version, headers) in [("ipv4", 40), ("ipv6", 60)] {
            let size = self.mtu.saturating_sub(self.overhead() + headers);
            rules.leaving.push(format!("oifname {} meta nfproto {version} tcp flags & (syn | rst) == syn tcp option maxseg size set {size}", devices()));
        }
        rules.leaving.push(format!(
            "oifname {} ct direction original ct label set {SENT}",
            devices()
        ));
        let others = [
            devices(),
            quoted(format!("{}*", model::egress::DEVICE_PREFIX)),
        ];
        for names in inside.iter().chain(&others) {
            rules.arriving.push(format!("iifname {names} accept"));
            rules.leaving.push(format!("oifname {names} accept"));
        }
        rules
            .sources
            .extend(inside.iter().map(|names| format!("oifname {names} accept")));
        let plain = list(self.plain.values().map(quoted));
        rules
            .sources
            .extend(plain.map(|names| format!("iifname {names} accept")));
    }

    /// Marks the packets between two hosts' addresses that belong to a pod's connection.
    fn add_marks(&self, rules: &mut Rules, inside: &[String]) {
        let (mark, reply) = (
            format!("meta mark set {ENCRYPT:#x}"),
            format!("ct label {RECEIVED} ct direction reply"),
        );
        rules
            .marking
            .push(format!("{reply} iifname != {} {mark}", devices()));
        rules
            .own_marking
            .push(format!("ct label {RECEIVED} {mark}"));
        let (first, last) = (self.node_ports.0.max(FIRST_NODE_PORT), self.node_ports.1);
        if first <= last {
            let outside =
                Vec::from_iter(inside.iter().map(|names| format!("oifname != {names}"))).join(" ");
            rules.own_marking.push(format!("meta l4proto {{ tcp, udp, sctp }} th dport {first}-{last} meta mark 0 {outside} ct direction original {mark}"));
        }
        rules.own_marking.push(format!("meta mark {ENCRYPT:#x} meta nfproto ipv6 meta l4proto udp meta mark set {ENCRYPT_SMALL:#x}"));
    }

    fn add_family(&self, rules: &mut Rules, source: IpAddr, step: Step) {
        let family = Family::of(source);
        let (ip, hosts) = (keyword(family), format!("@{}", hosts_set(family)));
        let listed = |prefixes: Vec<Prefix>| list(of(&prefixes, family));
        let own = self.networks.iter().filter(|network| network.vrf.is_none());
        let own = listed(own.flat_map(|network| network.own.clone()).collect());
        let (pods, masquerade) = (listed(self.ranges()), listed(self.masquerade.clone()));
        // Masquerading would choose a wrong address on a device, and forget a connection that changes its link.
        let snat = format!("snat {ip} to {source}");
        for from in own.iter().chain(&masquerade) {
            rules
                .sources
                .push(format!("{ip} saddr {from} {ip} daddr {hosts} {snat}"));
        }
        let Some(pods) = pods else {
            return;
        };
        rules
            .sources
            .push(format!("{ip} daddr {pods} ct status dnat {snat}"));
        rules
            .sources
            .extend(masquerade.map(|from| format!("{ip} saddr {from} {ip} daddr {pods} {snat}")));
        rules.marking.push(format!(
            "iifname \"{DEVICE_PREFIX}*\" {ip} saddr != {pods} ct label set {RECEIVED}"
        ));
        if step < Step::Guarded {
            return;
        }
        // Its server has lost the label, or its table.
        rules.marking.push(counted(format!(
            "ct label {SENT} ct direction reply iifname != \"{DEVICE_PREFIX}*\" {ip} saddr {hosts}"
        )));
        let arriving = [
            format!("{ip} saddr {pods}"),
            format!("{ip} saddr {hosts} {ip} daddr {pods}"),
        ];
        rules.arriving.extend(arriving.map(counted));
        let leaving = [
            format!("{ip} daddr {pods}"),
            format!("{ip} saddr {pods} {ip} daddr {hosts}"),
            format!("meta mark {{ {ENCRYPT:#x}, {ENCRYPT_SMALL:#x} }} {ip} daddr {hosts}"),
            format!("meta iifkind \"vrf\" {ip} daddr {hosts}"),
        ];
        rules.leaving.extend(leaving.map(counted));
    }
}

/// The part of [`Site::chains`] that needs neither the sets nor NAT. A second table with an owner repeats it, because a flush of the
/// ruleset skips such a table, and no ip rule can tell a host's replies to a pod from those to the pod's node.
#[must_use]
pub fn owned_part(chains: &[Chain]) -> Vec<Chain> {
    let needed = chains
        .iter()
        .filter(|(name, ..)| !["sources", "own-untracked"].contains(name));
    let without_sets = |(name, hook, rules): &Chain| {
        let kept = rules.iter().filter(|rule| !rule.contains('@'));
        (*name, *hook, kept.cloned().collect())
    };
    needed.map(without_sets).collect()
}

fn counted(matches: String) -> String {
    matches + " counter drop"
}
