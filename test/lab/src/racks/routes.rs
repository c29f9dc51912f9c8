//! Reads routes in a lab with racks, where next hops are routers and not the nodes that the checks expect.

use std::net::{IpAddr, Ipv4Addr};

use anyhow::Result;
use ipnet::IpNet;
use serde_json::Value;

use crate::family::Family;
use crate::run::tool;
use crate::state::Lab;

/// With racks, keeps only the routes to the default network's pods, and replaces each next hop with the subnet's node.
pub(crate) fn to_nodes<T: FromIterator<(IpNet, IpAddr)>>(
    lab: &Lab,
    routes: impl IntoIterator<Item = (IpNet, IpAddr)>,
) -> Result<T> {
    if !lab.values.layout.has_racks() {
        return Ok(routes.into_iter().collect());
    }
    let ranges = &lab.values.default_network()?.ranges;
    let owner = |subnet: IpNet| {
        let family = Family::of(subnet.addr());
        let found = lab.nodes.iter().find_map(|node| {
            lab.pod(&node.name)?
                .in_family(family)
                .filter(|own| own.subnet == subnet)?;
            lab.values.address_of(node.index, family).ok()
        });
        (subnet, found.unwrap_or(Ipv4Addr::UNSPECIFIED.into()))
    };
    let subnets = routes.into_iter().map(|(subnet, _)| subnet);
    let of_pods = subnets.filter(|subnet| ranges.iter().any(|range| range.subnet.contains(subnet)));
    Ok(of_pods.map(owner).collect())
}

/// Whether the node has BGP routes in each family, and each one to a router has this many next hops.
pub(crate) fn have_next_hops(lab: &Lab, node: &str, count: usize) -> bool {
    let hops = |route: &Value| match route.get("nexthops").and_then(Value::as_array) {
        Some(hops) => Some(hops.len()),
        None => route.get("dev")?.as_str()?.starts_with("eth").then_some(1),
    };
    lab.values.families().iter().all(|family| {
        let command = tool("ip")
            .args(["-json", family.option()])
            .words("route show proto bgp");
        let shown = command
            .inside(&lab.namespace(node))
            .run()
            .unwrap_or_default();
        let routes: Vec<Value> = serde_json::from_str(&shown).unwrap_or_default();
        !routes.is_empty() && routes.iter().filter_map(hops).all(|hops| hops == count)
    })
}
