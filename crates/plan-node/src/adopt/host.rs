//! The host's side beside OVN-Kubernetes: rules and a route, and a table of the packet filter of our own.
//! In: a network's share of the node. Out: entries, sets and chains.
//! Invariant: nobody reaches a pod from outside who did not before, and nothing that is steered is translated: `guard` and `post` are
//! part of it, never left out.
//! Not here: BGP's routes, which others write; OVN (`north`); what goes between pods and the outside (`external`).
//!
//! ```text
//!  2898  from NET to NET iif MP main, routes longer than NET    pods' packets on the host path
//!  2900  to S                   main, routes longer than NET    own pods, whoever asks
//!  2901  to NET                 own table: NET via .1 of S dev MP   what else is for pods: by way of OVN
//! ```
//! NET: a subnet of the network; S: one of the node's; MP: the management port.
//! The host's own packets for remote pods match 2901. A BGP route would give them the uplink's MTU and source address.
//!
//! A network of users has a VRF, whose table OVN-Kubernetes leads to its pods. What comes out of the management port is routed by that
//! table, and the host itself has no way to pods: there is one rule per link, for what comes from the wire.
//! ```text
//!  2900  to S iif LINK          table of the VRF, routes longer than NET
//! ```
//! What came out of the management port and has no other way than back into it would circle in OVN: the packet filter drops it (a rule
//! that refused it would also be met where the kernel asks for the way back to a peer's pod, rp_filter, and drop what peers send
//! while this node has no route to them).

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::address::{Family, Prefix};
use model::names::management_device;
use model::nft::{AddressSet, Chain, Hook, Ruleset, Table};
use model::route::MAIN_TABLE;
use model::steering::{Entries, Route, Rule, TABLE, preference};

use crate::nft::nft_family;
use crate::snapshot::NetworkView;

/// Rules and routes. Each subnet of the network that the node has pods of has a group of its own.
#[must_use]
pub fn entries(view: NetworkView<'_>) -> Entries {
    if !view.name().is_default() {
        return into_vrf(view);
    }
    let mut entries = Entries::default();
    let device = management_device(view.share.network.id);
    let networks: Vec<Prefix> = view.share.network.prefixes().collect();
    for own in &view.share.host_subnets {
        let of_family = networks.iter().filter(|net| net.family() == own.family());
        for net in of_family.clone() {
            let main = |preference| Rule {
                preference,
                from: None,
                to: *net,
                device: None,
                table: MAIN_TABLE,
                suppress: Some(net.bits()),
            };
            let pods = of_family.clone().map(|from| Rule {
                from: Some(*from),
                device: Some(device.clone()),
                ..main(preference::PODS)
            });
            entries.rules.extend(pods);
            if net.contains(own) {
                entries.rules.insert(Rule {
                    to: *own,
                    ..main(preference::OWN)
                });
            }
            entries.rules.insert(Rule {
                table: TABLE,
                suppress: None,
                ..main(preference::TUNNEL)
            });
            // Of several subnets of a family the first leads: one route for each destination.
            let has_one = entries.routes.iter().any(|route| route.to == *net);
            if let Some(via) = own.nth(1).filter(|_| !has_one) {
                entries.routes.insert(Route {
                    table: TABLE,
                    to: *net,
                    via,
                    device: device.clone(),
                });
            }
        }
    }
    entries
}

/// The rules of a network of users.
fn into_vrf(view: NetworkView<'_>) -> Entries {
    let networks: Vec<Prefix> = view.share.network.prefixes().collect();
    let vrf = view.share.vrf.iter();
    let rules = vrf.flat_map(|vrf| {
        let own = view.share.host_subnets.iter();
        own.filter_map(|own| {
            let net = networks.iter().find(|net| net.contains(own))?;
            Some(Rule {
                preference: preference::OWN,
                from: None,
                to: *own,
                device: None,
                table: vrf.table,
                suppress: Some(net.bits()),
            })
        })
    });
    let rules = rules.flat_map(|rule| {
        external_links(view).map(move |link| Rule {
            device: Some(link.clone()),
            ..rule.clone()
        })
    });
    Entries {
        rules: rules.collect(),
        ..Entries::default()
    }
}

/// The same where the node is not led past the tunnels and BGP's routes to pods of other nodes are in main all the same, because
/// others are: what is for pods goes by way of OVN whoever sends it, as without those routes. By them the host's own packets would
/// come from the node's address, which the other node lets nobody in by. Of a network of users the host has no way to pods.
#[must_use]
pub fn by_tunnel(view: NetworkView<'_>) -> Entries {
    if !view.name().is_default() {
        return Entries::default();
    }
    let mut entries = entries(view);
    let stays = [preference::OWN, preference::TUNNEL];
    entries
        .rules
        .retain(|rule| stays.contains(&rule.preference));
    entries
}

/// Names of sets of networks' subnets begin so.
const PODS: &str = "pods-";

/// Names of the sets that a table of ours has of a network, by its id.
#[must_use]
pub fn sets_of(network_id: u16) -> [String; 2] {
    Family::ALL.map(|family| pods_of(network_id, family))
}

/// The set of a network's subnets: of networks of users by their ids, since names of sets are not as long as those of networks.
fn pods_of(network_id: u16, family: Family) -> String {
    let version = family.version();
    match network_id {
        0 => format!("{PODS}{version}"),
        id => format!("{PODS}{id}-{version}"),
    }
}

/// The subnets between which a table of ours lets packets be.
#[must_use]
pub fn between(ruleset: &Ruleset) -> Vec<Prefix> {
    let sets = ruleset.sets.iter();
    let of_pods = sets.filter(|(name, _)| name.starts_with(PODS));
    of_pods
        .flat_map(|(_, set)| set.elements.iter().copied())
        .collect()
}

/// A table of the packet filter in which nothing is wanted.
#[must_use]
pub fn no_rules() -> Ruleset {
    Ruleset {
        table: Table::Own,
        ..Ruleset::default()
    }
}

/// The table of the packet filter; empty while the node has no pods. `uplinks`: devices of the network's VRF beside its management port.
///
/// - `raw`: what goes between pods passes no chain that translates, whoever has one: it is not tracked. What is for the host itself
///   is, so that answers find their way back through `post`.
/// - `post`: what the host sends to pods of another node bears the address of its management port, as over the tunnel. With the
///   node's address the other node would give it the address of its own port, which every policy lets in. To pods of a network of users
///   the host has no way.
/// - `guard`: where pods' subnets are announced, anybody outside could open connections to pods, which come in as the node itself;
///   and what OVN handed over for a subnet whose route has just gone must not go back into OVN, where it would circle. What somebody
///   else translated to a pod of this node (a port of the host) is tracked, and passes.
#[must_use]
pub fn ruleset(view: NetworkView<'_>, uplinks: &[String]) -> Ruleset {
    let mut ruleset = no_rules();
    let (mut raw, mut post, mut guard) = (Vec::new(), Vec::new(), Vec::new());
    let families = view.share.host_subnets.iter().map(Prefix::family);
    for family in families.collect::<BTreeSet<Family>>() {
        let pods = pods(view, family);
        let subnets = view.share.network.prefixes();
        let elements = subnets.filter(|subnet| subnet.family() == family).collect();
        let set = AddressSet { family, elements };
        ruleset.sets.insert(pods.clone(), set);
        raw.extend(untracked(view, family, uplinks));
        guard.extend(guarded(view, family));
        if view.name().is_default() {
            post.extend(of_the_host(view, family));
        }
    }
    put_chain(&mut ruleset, ("raw", "filter", "prerouting", -300), raw);
    put_chain(&mut ruleset, ("post", "nat", "postrouting", 99), post);
    put_chain(&mut ruleset, GUARD, guard);
    ruleset
}

/// Name, type, hook and priority of a base chain.
type BaseChain = (&'static str, &'static str, &'static str, i32);

pub(super) const GUARD: BaseChain = ("guard", "filter", "forward", 0);

/// Adds a chain, unless it has no rules.
pub(super) fn put_chain(ruleset: &mut Ruleset, chain: BaseChain, rules: Vec<String>) {
    let (name, kind, hook, priority) = chain;
    let hook = Some(Hook {
        kind,
        hook,
        priority,
    });
    if !rules.is_empty() {
        ruleset
            .chains
            .insert(name.to_owned(), Chain { hook, rules });
    }
}

pub(super) fn pods(view: NetworkView<'_>, family: Family) -> String {
    pods_of(view.share.network.id, family)
}

/// The node's address on the management port.
fn port_address(view: NetworkView<'_>, family: Family) -> Option<IpAddr> {
    let addresses = view.management();
    let mut addresses = addresses.iter().map(|address| address.ip);
    addresses.find(|ip| Family::of(*ip) == family)
}

/// The links of the main table by which pod traffic enters and leaves the node.
pub(super) fn external_links(view: NetworkView<'_>) -> impl Iterator<Item = &String> {
    let gateway = &view.node.gateway;
    std::iter::once(&gateway.bridge).chain(&gateway.routed_links)
}

/// Exempts traffic between pods from conntrack.
///
/// The default network's rule covers all links, because a peer can use a link before this node has a route over it. User-defined
/// networks may overlap, so they get one rule per device: the order in which nft lists a set of names depends on its version.
/// A packet that enters a VRF is seen twice, on its device and on the VRF's.
fn untracked(view: NetworkView<'_>, family: Family, uplinks: &[String]) -> Vec<String> {
    let (ip, pods) = (nft_family(family), pods(view, family));
    let between = format!("{ip} saddr @{pods} {ip} daddr @{pods}");
    if view.name().is_default() {
        return vec![format!("{between} fib daddr type != local notrack")];
    }
    // Only the VRF's table knows this address as local.
    let Some(own) = port_address(view, family) else {
        return Vec::new();
    };
    let port = management_device(view.share.network.id);
    let vrf = view.share.vrf.as_ref().map(|vrf| &vrf.device);
    let devices = external_links(view)
        .chain([&port])
        .chain(vrf)
        .chain(uplinks);
    let rule = |device: &String| {
        format!(
            "iifname {} {between} {ip} daddr != {own} notrack",
            model::nft::interface(device)
        )
    };
    devices.map(rule).collect()
}

/// What the host sends to pods of other nodes.
fn of_the_host(view: NetworkView<'_>, family: Family) -> Vec<String> {
    let (ip, pods) = (nft_family(family), pods(view, family));
    let rule = |link: &String| {
        let (link, address) = (model::nft::interface(link), port_address(view, family)?);
        Some(format!(
            "oifname {link} {ip} daddr @{pods} fib saddr type local snat {ip} to {address}"
        ))
    };
    external_links(view).filter_map(rule).collect()
}

/// What must not come to pods, and what must not go back. To a network of users leads its VRF, by which device whatever comes: what
/// came by the management port bears its name as that of the VRF's device (`sdif`).
fn guarded(view: NetworkView<'_>, family: Family) -> Vec<String> {
    let (ip, pods) = (nft_family(family), pods(view, family));
    let device = management_device(view.share.network.id);
    let (from_outside, from_port) = if view.name().is_default() {
        let links =
            external_links(view).map(|link| format!("iifname {}", model::nft::interface(link)));
        (links.collect(), format!("iifname \"{device}\""))
    } else {
        (
            vec![format!("meta sdifname != \"{device}\"")],
            format!("meta sdifname \"{device}\""),
        )
    };
    let to_port = format!("oifname \"{device}\"");
    let external = from_outside.iter().map(|from| {
        format!("{from} {to_port} {ip} daddr @{pods} {ip} saddr != @{pods} ct state new drop")
    });
    let looping = format!(
        "{from_port} {to_port} {ip} saddr @{pods} {ip} daddr @{pods} ct state untracked drop"
    );
    // A container runtime, such as CRI-O, translates host ports to pod addresses.
    let host_ports = (view.name().is_default())
        .then(|| format!("{to_port} {ip} daddr @{pods} ct status dnat accept"));
    let rules = host_ports.into_iter().chain(external);
    rules.chain([looping]).collect()
}
