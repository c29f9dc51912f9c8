//! Adopt mode: keeps BGP's routes to pods out of the kernel of nodes that lack the node-agent's ip rules.
//! In: the world. Out: one FRRConfiguration, in a plan of its own.
//! Invariant: it selects no node that reports its rules, and filters nothing outside the cluster subnets.
//! Not here: the label that exempts a node (`node_marks`).
//!
//! Without the rules, the host follows such a route with its own address as the source, and the peer's guard drops the packet.
//! The filter is zebra's, so it also covers routes that the user's objects accept, and a route reflector still reflects them.

use std::collections::BTreeSet;

use model::frr::{FrrConfiguration, Raw};
use model::node::{HOST_RULES_LABEL, HOSTNAME_LABEL, Node, OvnRouteAdvertisements};
use model::selector::{LabelSelector, Labels, Operator, Requirement};
use model::{Family, ObjectKey, Prefix};

use crate::generated::{self, is_generated};
use crate::node_marks::is_ready;
use crate::world::World;
use crate::{MANAGED_BY, RA_KEY};

/// The name of its plan, which no RouteAdvertisements can have. An older cluster-manager takes it for a deleted one, and deletes
/// the object.
pub(super) const PLAN: &str = "RouteFilter";
/// The start of the names of the prefix lists and route-maps.
const NAME: &str = "noverlay-no-host-rules";
/// The priority of the other generated raw configuration.
const PRIORITY: i64 = 10;
/// Changes nothing, but makes zebra commit the route-maps above it. FRR before 10.1 otherwise finds them only after 5 s, and if the
/// filter is removed sooner, the routes that arrived in the meantime stay inactive.
const COMMIT: &str = "line vty\nexit\n";

/// The FRRConfiguration, if the cluster needs it.
pub(super) fn wanted(world: &World) -> Option<FrrConfiguration> {
    config(world).map(|config| object(world, config))
}

/// FRR's configuration, if the cluster needs the filter.
fn config(world: &World) -> Option<String> {
    let network = world.default_network().filter(|_| world.beside)?;
    network.transport.no_overlay()?;
    world.covering_default_network().first()?;
    // If OVN-Kubernetes routes the network itself, it depends on these routes.
    let disabled = Some(OvnRouteAdvertisements::Disabled);
    let mut nodes = world.nodes.values();
    nodes.find(|node| node.ovn_route_advertisements == disabled || is_ready(node))?;
    // Until the nodes agree on the cluster subnets, the network has the defaults, which may be in use elsewhere.
    let is_in_use = |prefix: &Prefix| {
        let subnets = world.nodes.values();
        let subnets = subnets.filter_map(|node| world.subnets(node, &network.name));
        subnets.flatten().any(|subnet| prefix.contains(subnet))
    };
    let prefixes: Vec<Prefix> = network.prefixes().filter(is_in_use).collect();
    let families = Family::ALL.map(|family| of_family(world, family, &prefixes));
    let (filters, uses): (String, String) = families.into_iter().flatten().unzip();
    (!filters.is_empty()).then(|| format!("{filters}{COMMIT}{uses}"))
}

/// The definition of a family's filter, and the line that applies it.
fn of_family(world: &World, family: Family, prefixes: &[Prefix]) -> Option<(String, String)> {
    let ip = match family {
        Family::V4 => "ip",
        Family::V6 => "ipv6",
    };
    let (name, longest) = (format!("{NAME}-{}", family.version()), family.host_len());
    let prefixes = prefixes.iter().filter(|prefix| prefix.family() == family);
    let entries = prefixes.zip(1_u32..).map(|(prefix, number)| {
        format!("{ip} prefix-list {name} seq {number} permit {prefix} le {longest}\n")
    });
    let list: String = entries.collect();
    if list.is_empty() || has_other_filter(world, ip) {
        return None;
    }
    let filter = format!(
        "{list}route-map {name} deny 1\n match {ip} address prefix-list {name}\nexit\n\
         route-map {name} permit 2\nexit\n"
    );
    Some((filter, format!("{ip} protocol bgp route-map {name}\n")))
}

/// zebra has one route-map per family for BGP's routes. The user's may set a source address that the node depends on.
fn has_other_filter(world: &World, ip: &str) -> bool {
    let objects = world.frr.values().flatten();
    let others = objects.filter(|o| o.key.namespace == world.frr_namespace && !is_generated(o));
    let mut lines = others
        .flat_map(|o| &o.raw)
        .flat_map(|raw| raw.config.lines());
    lines.any(|line| {
        let words = Vec::from_iter(line.split_whitespace().take(3));
        matches!(words.as_slice(), [family, "protocol", "bgp" | "any"] if *family == ip)
    })
}

fn object(world: &World, config: String) -> FrrConfiguration {
    let namespace = &world.frr_namespace;
    let name = generated::name(PLAN, &ObjectKey::new(namespace, NAME), "");
    let labels = [(RA_KEY, PLAN), MANAGED_BY];
    FrrConfiguration {
        key: ObjectKey::new(namespace, name),
        labels: labels
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        annotations: [(RA_KEY.to_owned(), format!("{PLAN}/{NAME}/"))].into(),
        node_selector: selector(world),
        routers: Vec::new(),
        bfd_profiles: Vec::new(),
        raw: Some(Raw {
            priority: PRIORITY,
            config,
        }),
    }
}

/// Selects by the absence of a label, so that a new node has the filter from its first configuration on. Ready nodes are exempt by
/// name until they have the label, because they would otherwise lose their routes when the cluster-manager is upgraded.
fn selector(world: &World) -> LabelSelector {
    let awaits_label = |node: &&Node| is_ready(node) && !node.labels.contains_key(HOST_RULES_LABEL);
    let exempt = world.nodes.values().filter(awaits_label);
    let exempt: BTreeSet<String> = exempt.map(|node| node.hostname().to_owned()).collect();
    let requirement = |key: &str, operator, values| Requirement {
        key: key.to_owned(),
        operator,
        values,
    };
    let mut requirements = vec![requirement(
        HOST_RULES_LABEL,
        Operator::DoesNotExist,
        Vec::new(),
    )];
    if !exempt.is_empty() {
        let names = exempt.into_iter().collect();
        requirements.push(requirement(HOSTNAME_LABEL, Operator::NotIn, names));
    }
    LabelSelector {
        match_labels: Labels::new(),
        match_expressions: requirements,
    }
}

#[cfg(test)]
mod tests;
