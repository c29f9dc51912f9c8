//! Traffic between pods and the outside of the cluster, beside OVN-Kubernetes: pods' own addresses outside, and connections from outside
//! to the pods of an advertised overlay.
//! In: a network's share of the node, what is asked for, which addresses are the cluster's. Out: rows, sets and chains.
//! Invariant: what goes to or comes from an address of the cluster keeps its NAT and access, but API servers that are not nodes may
//! connect like external hosts; an external client keeps its source address, so that
//! NetworkPolicies see it; both directions of a connection pass the host.
//! Not here: traffic between pods (`north`, `host`), when it begins (`plan`).
//!
//! ```text
//!  pod -- cluster router --policy 90 (shared gateway mode)--> management port -- host: `keep`, else `masq` --> the wire
//!              '-- policies 91: to the cluster's addresses, what needs the gateway router --> as OVN-Kubernetes has it
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::address::{Family, Prefix};
use model::gateway::GatewayMode;
use model::names::management_device;
use model::nb::priority::{EXCEPTION, TO_HOST};
use model::nb::{self, BESIDE, ByGateway, Owner, RowKey, Rows, Table, Value};
use model::nft::{AddressSet, Ruleset};

use super::steps::Step;
use super::{Steps, host, north};
use crate::nft::nft_family;
use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::prefixes::{complement, except};
use crate::snapshot::{NetworkView, Snapshot};

/// Multicast (RFC 5771, RFC 4291 2.7) and IPv6 link-local addresses, which the host does not forward.
const NOT_FORWARDED: [&str; 3] = ["224.0.0.0/4", "ff00::/8", "fe80::/10"];

/// What is in force for a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct External<'a> {
    /// Hosts outside may open connections to the node's pods.
    pub ingress: bool,
    /// Connections that pods open to the outside bear the pods' addresses.
    pub own_addresses: bool,
    /// The host masquerades what rows send to it: they are about to, do, or did.
    pub masquerade: bool,
    /// Of [`internal`].
    pub internal: &'a BTreeSet<Prefix>,
}

impl External<'_> {
    /// The part that passes the host. With per-pod SNAT, external connections enter through the gateway router, and OVN drops
    /// replies that leave another way.
    pub(super) fn through_host(self, per_pod_snat: bool) -> Self {
        Self {
            ingress: self.ingress && !per_pod_snat,
            ..self
        }
    }

    fn is_by_host(self) -> bool {
        self.ingress || self.own_addresses
    }

    /// The sources that ingress does not admit. An API server that is not a node connects to pods like any external host.
    pub(super) fn not_admitted(self, view: NetworkView<'_>) -> BTreeSet<Prefix> {
        self.internal - &remote_api_servers(view)
    }

    /// The destinations for which OVN's path is unchanged. Replies to an admitted source must pass the host.
    fn unchanged(self, view: NetworkView<'_>, family: Family) -> Vec<Prefix> {
        if self.ingress {
            of_family(&self.not_admitted(view), family).collect()
        } else {
            of_family(self.internal, family).collect()
        }
    }
}

fn of_family(all: &BTreeSet<Prefix>, family: Family) -> impl Iterator<Item = Prefix> {
    let all = all.iter().copied();
    all.filter(move |prefix| prefix.family() == family)
}

/// The API servers that are not nodes.
fn remote_api_servers(view: NetworkView<'_>) -> BTreeSet<Prefix> {
    let remote = view.node.api_servers.difference(&view.node.node_addresses);
    remote.copied().map(Prefix::host).collect()
}

/// The cluster's addresses: nodes, API servers, Services, OVN's own subnets, and the pods of all networks that have begun on any node,
/// so that none of them comes in to another as if from outside. Pods of other networks bear a node's or a masquerade address, and their
/// subnets may be in use outside.
#[must_use]
pub fn internal(snapshot: &Snapshot, steps: &Steps) -> BTreeSet<Prefix> {
    let mut all: BTreeSet<Prefix> = NOT_FORWARDED.iter().flat_map(|text| text.parse()).collect();
    if let Some(node) = &snapshot.node {
        all.extend(node.always_translated().into_iter().map(Prefix::host));
        all.extend(&node.service_cidrs);
        all.extend(node.masquerade_subnets.iter().chain(&node.transit_subnets));
    }
    let here = snapshot.here().map(|(_, view)| &view.share.network);
    let unknown = snapshot.unknown();
    for network in here.chain(unknown.filter_map(|(_, share)| share.network.as_ref())) {
        let name = &network.name;
        if name.is_default()
            || steps.get(name) != Some(&Step::Absent)
            || snapshot.machine.reported.contains(name)
        {
            all.extend(network.prefixes());
        }
        all.extend(&network.join_subnets);
    }
    all
}

/// The node's subnets, each with the address of the management port.
fn subnets(view: NetworkView<'_>) -> impl Iterator<Item = (Prefix, IpAddr)> {
    let own = view.share.host_subnets.iter();
    own.filter_map(|subnet| Some((*subnet, subnet.nth(2)?)))
}

/// Sets and chains; their rules come before those of [`host::ruleset`].
///
/// - `keep`: translates a source to what it is, so that no later chain is asked (`nat` chains see a connection once) and conntrack
///   knows the way back.
/// - `guard`: lets in exactly those whose address `keep` keeps.
/// - `masq`: what OVN would have translated, and nobody on the host has. It stands before rows send anything there, and after.
#[must_use]
pub fn ruleset(view: NetworkView<'_>, external: External<'_>) -> Ruleset {
    let mut ruleset = host::no_rules();
    let (mut keep, mut guard, mut masq) = (Vec::new(), Vec::new(), Vec::new());
    let device = management_device(view.share.network.id);
    let ovn_translates = view.node.mode == GatewayMode::Shared || !view.name().is_default();
    let (not_admitted, servers) = (external.not_admitted(view), remote_api_servers(view));
    for (subnet, port) in subnets(view) {
        let (family, ip) = (subnet.family(), nft_family(subnet.family()));
        let set = format!("internal-{}", family.version());
        let of_pods = format!("{ip} saddr {subnet} {ip} saddr != {port}");
        let unchanged = format!("snat {ip} to {ip} saddr");
        let leaves = format!("{of_pods} {ip} daddr != @{set}");
        let comes = format!("oifname \"{device}\" {ip} daddr {subnet} {ip} saddr != @{set}");
        let mut put = |chain: &mut Vec<String>, is_wanted: bool, rule: String| {
            if is_wanted {
                chain.push(rule);
            } else {
                ruleset.revoked.insert(rule);
            }
        };
        // Connections to API servers go on to the chains that masquerade. Both sets are safe if they only grow.
        let server_set = format!("api-servers-{}", family.version());
        let has_servers = external.own_addresses && of_family(&servers, family).next().is_some();
        let rule = format!("{of_pods} {ip} daddr @{server_set} accept");
        put(&mut keep, has_servers, rule);
        for link in host::external_links(view) {
            let rule = format!(
                "oifname {} {leaves} {unchanged}",
                model::nft::interface(link)
            );
            put(&mut keep, external.own_addresses, rule);
        }
        put(
            &mut keep,
            external.ingress,
            format!("{comes} fib saddr type != local {unchanged}"),
        );
        put(&mut guard, external.ingress, format!("{comes} accept"));
        if ovn_translates && external.masquerade {
            let pods = host::pods(view, family);
            masq.push(format!(
                "oifname != \"{device}\" {of_pods} {ip} daddr != @{pods} masquerade"
            ));
        }
        if has_servers {
            let elements = of_family(&servers, family).collect();
            let servers = AddressSet { family, elements };
            ruleset.sets.insert(server_set, servers);
        }
        if external.is_by_host() {
            let elements = of_family(&not_admitted, family).collect();
            ruleset.sets.insert(set, AddressSet { family, elements });
        }
    }
    host::put_chain(&mut ruleset, ("keep", "nat", "postrouting", 98), keep);
    // After OVN-Kubernetes' chains of EgressIP and EgressService (100) and of local gateway mode (101).
    host::put_chain(&mut ruleset, ("masq", "nat", "postrouting", 102), masq);
    host::put_chain(&mut ruleset, host::GUARD, guard);
    ruleset
}

/// Adds to the rows of [`north::plan`] what brings pods' packets for the outside to the host as they are. What is `by_gateway` keeps its way.
pub fn add_rows(
    view: NetworkView<'_>,
    external: External<'_>,
    by_gateway: &BTreeSet<ByGateway>,
    rows: &mut Rows,
) {
    if !external.is_by_host() {
        return;
    }
    for family in north::families(view) {
        // What the cluster router of a network of users does not translate on the way to the host.
        let exempted = rows.get_mut(&north::pods(view.name(), family));
        if let Some(Value::Set(addresses)) = exempted.and_then(|set| set.get_mut("addresses")) {
            let outside = complement(Prefix::all(family), &external.unchanged(view, family));
            addresses.extend(outside.iter().map(ToString::to_string));
        }
    }
    if view.node.mode == GatewayMode::Shared {
        rows.extend(policies(view, external, by_gateway));
    }
}

fn policies(
    view: NetworkView<'_>,
    external: External<'_>,
    by_gateway: &BTreeSet<ByGateway>,
) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    for (subnet, port) in subnets(view) {
        let (family, ip) = (subnet.family(), subnet.family().ovn_protocol());
        let set = north::internal(view.name(), family);
        let addresses = texts(external.unchanged(view, family));
        builder.put(
            set.clone(),
            [("name", text(&set.id)), ("addresses", addresses)],
        );
        let mut put = |priority, matches: String, hop: Option<IpAddr>| {
            let matches = format!("inport == \"{}\" && {matches}", view.switch_router_port());
            let id = nb::policy_id(priority, &matches);
            builder.put(
                RowKey::child(Table::Policy, view.cluster_router().as_str(), id),
                [
                    ("priority", Value::Number(priority)),
                    ("match", text(matches)),
                    ("action", text(hop.map_or("allow", |_| "reroute"))),
                    ("nexthops", texts(hop)),
                ],
            );
        };
        put(
            TO_HOST,
            except("src", &[subnet], &[Prefix::host(port)]),
            Some(port),
        );
        // A policy of its own: OVN expands `!=` of a set into a product of its members' bits.
        put(
            EXCEPTION,
            format!("{ip}.src == {subnet} && {ip}.dst == ${}", set.id),
            None,
        );
        let mut by_port: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for ByGateway { network, pod, port } in by_gateway {
            if network == view.name() && subnet.contains_ip(*pod) {
                by_port.entry(port).or_default().push(pod.to_string());
            }
        }
        for (port, pods) in by_port {
            let of_port = port
                .as_ref()
                .map(|(protocol, number)| format!(" && {protocol}.src == {number}"));
            let (pods, of_port) = (pods.join(", "), of_port.unwrap_or_default());
            put(EXCEPTION, format!("{ip}.src == {{{pods}}}{of_port}"), None);
        }
    }
    builder.into_rows()
}
