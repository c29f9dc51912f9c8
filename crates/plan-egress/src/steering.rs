//! The Northbound rows that lead selected pods to their egress ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::{Exit, Pod, Request, Requests};
use model::nb::priority::{EGRESS_DROP, EGRESS_INTERNAL, EGRESS_REROUTE};
use model::qos::Rule;
use model::{Family, Mac, NetworkName, Prefix, hash};
use plan_node::north::shared::node_ips;

use crate::site::{Network, Site, port_name};

/// A row. `P` identifies a pod's switch port.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are the columns of ovn-nb(5)")]
pub enum Row<P> {
    /// A port group, for its address sets.
    Group { name: String, ports: BTreeSet<P> },
    /// A port of the transit switch. It is remote if it has a chassis.
    Port {
        switch: String,
        name: String,
        addresses: String,
        key: u32,
        chassis: Option<String>,
    },
    /// A router policy.
    Policy {
        router: String,
        priority: i64,
        matches: String,
        action: &'static str,
        next_hop: Option<IpAddr>,
    },
    /// A QoS rule that sets the packet mark.
    Mark {
        switch: String,
        direction: &'static str,
        priority: i64,
        matches: String,
        mark: i64,
    },
    /// An ACL that matches nothing, but makes a switch without Services track connections.
    Tracking { switch: String },
}

/// A node's rows.
#[derive(Debug)]
pub struct Plan<P> {
    /// The rows of each known network.
    pub rows: BTreeMap<NetworkName, Vec<Row<P>>>,
    /// The ports of all selected pods.
    pub selected: BTreeSet<P>,
}

/// Plans the rows for the node's pods and for the addresses that it hosts.
#[must_use]
pub fn plan<P: Ord + Copy>(site: &Site, requests: &Requests, pods: &BTreeMap<P, Pod>) -> Plan<P> {
    let hosted = requests
        .values()
        .flat_map(Request::exits)
        .filter(|exit| *exit.node == site.node);
    let mut exits: BTreeMap<Exit<'_>, BTreeSet<P>> =
        hosted.map(|exit| (exit, BTreeSet::new())).collect();
    let mut selected: BTreeMap<&NetworkName, BTreeSet<P>> = BTreeMap::new();
    for (port, pod) in pods {
        for (_, exit) in Family::ALL
            .into_iter()
            .filter_map(|family| pod.exit(requests, family))
        {
            selected.entry(&pod.network).or_default().insert(*port);
            if let Some(exit) = exit {
                exits.entry(exit).or_default().insert(*port);
            }
        }
    }
    let mut plan = Plan {
        rows: BTreeMap::new(),
        selected: selected.values().flatten().copied().collect(),
    };
    for (name, ports) in selected {
        if let Some(network) = site.networks.get(name) {
            let mut rows = confine(site, name, network, ports.clone());
            for family in BTreeSet::from_iter(network.subnets.iter().map(Prefix::family)) {
                let unselected = ports.iter().filter(|port| {
                    pods.get(port)
                        .is_some_and(|pod| pod.exit(requests, family).is_none())
                });
                rows.extend(
                    spare(name, network, family, unselected.copied().collect())
                        .into_iter()
                        .flatten(),
                );
            }
            plan.rows.insert(name.clone(), rows);
        }
    }
    // A copied object has the slots of its original until the cluster-manager corrects it.
    let mut slots = BTreeSet::new();
    for (exit, ports) in exits
        .into_iter()
        .filter(|(exit, _)| slots.insert(exit.slot))
    {
        plan.rows
            .entry(exit.network.clone())
            .or_default()
            .extend(reroute(site, exit, ports).into_iter().flatten());
    }
    plan
}

/// Drops the external traffic of all selected pods, unless a policy of [`reroute`] matches first.
fn confine<P>(
    site: &Site,
    name: &NetworkName,
    network: &Network,
    ports: BTreeSet<P>,
) -> Vec<Row<P>> {
    let group = format!("noverlay_egress_pods_{}", hash::fnv1a64(name.as_str()));
    let switch = || network.switch.clone();
    let mut internal = [network.subnets.as_slice(), &network.join].concat();
    internal.extend(network.transit.iter().map(model::InterfaceAddr::subnet));
    let mut rows = vec![Row::Tracking { switch: switch() }];
    for family in BTreeSet::from_iter(network.subnets.iter().map(Prefix::family)) {
        let ip = family.ovn_protocol();
        let from = format!("{ip}.src == ${group}_{ip}");
        let to = |list: Vec<String>| format!("{from} && {ip}.dst == {{{}}}", list.join(", "));
        let mark = |rule| mark_row(network, rule);
        let policy = |priority, matches, action| Row::Policy {
            router: network.router.clone(),
            priority,
            matches,
            action,
            next_hop: None,
        };
        let mut exempt = texts(&site.exempt, family);
        exempt.push(format!("${}", node_ips(family).id));
        let port = &network.switch_port;
        // Unlike an `allow` policy, a mark leaves lower router policies in effect.
        rows.extend([
            mark(Rule::exempt(port, &format!("{from} && ct.trk && ct.rpl"))),
            mark(Rule::exempt(port, &to(exempt))),
            mark(Rule::unmarked(port, &to(texts(&internal, family)))),
            policy(EGRESS_INTERNAL, to(texts(&internal, family)), "allow"),
            policy(EGRESS_DROP, outbound(network, &group, family), "drop"),
        ]);
    }
    rows.push(Row::Group { name: group, ports });
    rows
}

fn mark_row<P>(network: &Network, rule: Rule) -> Row<P> {
    Row::Mark {
        switch: network.switch.clone(),
        direction: rule.direction,
        priority: rule.priority,
        matches: rule.matches,
        mark: rule.mark.unwrap_or_default().into(),
    }
}

/// Exempts the pods of an EgressService in a family in which it has no address.
fn spare<P>(
    name: &NetworkName,
    network: &Network,
    family: Family,
    ports: BTreeSet<P>,
) -> Option<[Row<P>; 2]> {
    let ip = family.ovn_protocol();
    let group = format!(
        "noverlay_egress_spared_{ip}_{}",
        hash::fnv1a64(name.as_str())
    );
    let rule = Rule::exempt(&network.switch_port, &format!("{ip}.src == ${group}_{ip}"));
    (!ports.is_empty()).then(|| [mark_row(network, rule), Row::Group { name: group, ports }])
}

/// `None` if the egress node cannot be reached yet.
fn reroute<P>(site: &Site, exit: Exit<'_>, ports: BTreeSet<P>) -> Option<[Row<P>; 3]> {
    let network = site.networks.get(exit.network)?;
    let key = exit.slot.tunnel_key();
    let next_hop = network
        .transit_for(exit.address)?
        .subnet()
        .nth(key.into())?;
    let chassis = if *exit.node == site.node {
        None
    } else {
        Some(site.chassis.get(exit.node)?.clone())
    };
    let group = format!("noverlay_egress_{}", exit.slot.number());
    // With this MAC address, a node that has another address in the slot ignores the packets.
    let addresses = format!("{} {next_hop}", Mac::of_ip(exit.address));
    Some([
        Row::Port {
            switch: exit.network.transit_switch(),
            name: port_name(exit),
            addresses,
            key,
            chassis,
        },
        Row::Policy {
            router: network.router.clone(),
            priority: EGRESS_REROUTE,
            matches: outbound(network, &group, Family::of(exit.address)),
            action: "reroute",
            next_hop: Some(next_hop),
        },
        Row::Group { name: group, ports },
    ])
}

fn outbound(network: &Network, group: &str, family: Family) -> String {
    let ip = family.ovn_protocol();
    format!(
        "inport == \"{}\" && {ip}.src == ${group}_{ip} && pkt.mark == 0",
        network.router_port
    )
}

fn texts<'a>(prefixes: impl IntoIterator<Item = &'a Prefix>, family: Family) -> Vec<String> {
    prefixes
        .into_iter()
        .filter(|prefix| prefix.family() == family)
        .map(ToString::to_string)
        .collect()
}
