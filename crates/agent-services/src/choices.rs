//! The part of the nftables table that translates external frontends straight to endpoints.
//!
//! Local pods see the first address of the join subnet. The management port's address would make NetworkPolicies take the client
//! for the host. Other nodes' pods see the node's address.

use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;

use host::nft::elements::{BaseChain, Elements};
use model::{Family, Prefix};
use netlink::conntrack::Entry;
use plan_services::{Frontend, OnHost, Protocol};
use pod_network::{Networks, NodeNetwork};

const TO_ENDPOINT: &str = "to-endpoint";

/// One chain for each number of endpoints, because `numgen` takes only a constant modulus.
static CHAINS: LazyLock<Vec<String>> =
    LazyLock::new(|| (1..=OnHost::MAX_CHOICES).map(chain_name).collect());

fn chain_name(count: usize) -> String {
    format!("choose-{count}")
}

fn keyword(family: Family) -> &'static str {
    match family {
        Family::V4 => "ip",
        Family::V6 => "ip6",
    }
}

fn key(family: Family) -> String {
    format!("{} daddr . meta l4proto . th dport", keyword(family))
}

/// The source address that the node's own pods see.
pub(crate) fn local_source(network: &NodeNetwork, family: Family) -> Option<IpAddr> {
    let mut subnets = network.join.iter().map(|address| address.subnet());
    Some(subnets.find(|subnet| subnet.family() == family)?.network())
}

/// How the host translates the connections whose endpoint it has chosen.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sources {
    rules: Vec<String>,
    ranges: Vec<Prefix>,
    own_subnets: Vec<Prefix>,
    local: Vec<IpAddr>,
}

impl Sources {
    /// `uplinks` are those of a node with a loopback address.
    pub(crate) fn new(networks: &Networks, uplinks: &[String]) -> Self {
        let Some(network) = networks.default_network() else {
            return Self::default();
        };
        let local = Family::ALL.map(|family| local_source(network, family));
        Self {
            rules: snat_rules(networks, network, uplinks),
            ranges: network.network.prefixes().collect(),
            own_subnets: network.subnets.clone(),
            local: local.into_iter().flatten().collect(),
        }
    }

    /// Whether a conntrack entry has such a translation. That of a host port leads to a local pod from another address.
    pub(crate) fn made(&self, entry: &Entry) -> bool {
        let (server, source) = entry.reply;
        let holds = |all: &[Prefix]| all.iter().any(|one| one.contains_ip(server.ip()));
        server != entry.original.1
            && holds(&self.ranges)
            && (self.local.contains(&source.ip()) || !holds(&self.own_subnets))
    }
}

fn snat_rules(networks: &Networks, network: &NodeNetwork, uplinks: &[String]) -> Vec<String> {
    let snat = |to: &Prefix, source: IpAddr| {
        let ip = keyword(to.family());
        format!("{ip} daddr {to} snat {ip} to {source}")
    };
    let own = network.subnets.iter();
    let own = own.filter_map(|own| Some(snat(own, local_source(network, own.family())?)));
    let mut rules = Vec::from_iter(own);
    for range in network.network.prefixes() {
        let mut addresses = networks.bridge_addresses.iter().map(|address| address.ip);
        let node = addresses.find(|ip| Family::of(*ip) == range.family());
        // The kernel deletes a masqueraded connection when its route moves to another link.
        rules.extend(uplinks.iter().filter_map(|link| {
            let link = model::nft::interface(link);
            Some(format!("oifname {link} {}", snat(&range, node?)))
        }));
        rules.push(format!(
            "{} daddr {range} masquerade",
            keyword(range.family())
        ));
    }
    rules
}

pub(crate) fn sets() -> impl Iterator<Item = String> {
    Family::ALL.into_iter().flat_map(|family| {
        let (ip, v, key) = (keyword(family), family.version(), key(family));
        [
            format!("set chosen-{v} {{ typeof {key}; }}"),
            format!("map choosers-{v} {{ typeof {key} : verdict; }}"),
            format!(
                "map choices-{v} {{ typeof {key} . numgen random mod 1 : {ip} daddr . th dport; }}"
            ),
        ]
    })
}

/// The rule for the prerouting chain. Pods keep the path through the gateway router.
pub(crate) fn dispatch(family: Family) -> String {
    let (key, v) = (key(family), family.version());
    format!("iifname != \"ovn-k8s-mp*\" {key} vmap @choosers-{v}")
}

pub(crate) fn chains(sources: &Sources) -> Vec<BaseChain> {
    let chain = |name, hook, rules| BaseChain { name, hook, rules };
    let choose = CHAINS.iter().zip(1..).map(|(name, count)| {
        let rules = Family::ALL.map(|family| {
            let (ip, v, key) = (keyword(family), family.version(), key(family));
            format!("meta l4proto {{ tcp, udp, sctp }} dnat {ip} to {key} . numgen random mod {count} map @choices-{v}")
        });
        chain(name.as_str(), "", rules.into())
    });
    let mut select = vec!["ct status & dnat == 0 accept".to_owned()];
    for family in Family::ALL {
        let (ip, v) = (keyword(family), family.version());
        // nft knows the type of `proto-dst` only for a single protocol.
        select.extend([Protocol::Tcp, Protocol::Udp, Protocol::Sctp].map(|protocol| {
            format!(
                "meta l4proto {} ct original {ip} daddr . meta l4proto . ct original proto-dst @chosen-{v} goto {TO_ENDPOINT}",
                protocol as u8
            )
        }));
    }
    // The first translation ends the hook, so the host port guard does not see these connections.
    let postrouting = "type nat hook postrouting priority 80";
    let translate = [
        chain(TO_ENDPOINT, "", sources.rules.clone()),
        chain("nat-postrouting", postrouting, select),
    ];
    choose.chain(translate).collect()
}

pub(crate) fn elements(frontend: Frontend, endpoints: &[SocketAddr]) -> Elements {
    if endpoints.is_empty() {
        return Elements::new();
    }
    let Frontend { ip, protocol, port } = frontend;
    let key = format!("{ip} . {} . {port}", protocol as u8);
    let element = |set: &str, key: String, value: String| {
        ((format!("{set}-{}", Family::of(ip).version()), key), value)
    };
    let choices = endpoints.iter().enumerate().map(|(index, to)| {
        let endpoint = format!("{} . {}", to.ip(), to.port());
        element("choices", format!("{key} . {index}"), endpoint)
    });
    let verdict = format!("goto {}", chain_name(endpoints.len()));
    let fixed = [
        element("chosen", key.clone(), String::new()),
        element("choosers", key.clone(), verdict),
    ];
    choices.chain(fixed).collect()
}
