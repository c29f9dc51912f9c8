//! The default network's subnets and MTU, as OVN-Kubernetes has written them to a node's Northbound database.
//! In: a replica of [`super::monitor_beside`]. Out: what was found. Invariant: a missing or malformed row contributes nothing.
//! Not here: which prefixes are cluster subnets (`plan_node`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::direct::named;
use model::discovery::Northbound;
use model::nb::{self, Table};
use model::{InterfaceAddr, NetworkName, NodeName};
use ovsdb::{AccessError, Replica, Uuid};

/// The cluster router's port on the join switch.
pub(super) fn join_port() -> String {
    nb::rtoj(&NetworkName::default_network().cluster_router())
}

/// Reads the rows.
///
/// In both gateway modes, with or without SNAT rows and other nodes, the gateway router has one route per cluster subnet to the
/// cluster router. Those routes have no `external_ids`, unlike the hybrid overlay's.
///
/// # Errors
/// If a table or column is not monitored, or a column has an unexpected type.
pub fn discover(replica: &Replica, node: &NodeName) -> Result<Northbound, AccessError> {
    let network = NetworkName::default_network();
    let mut found = Northbound::default();
    if let Some(port) = named(replica, Table::RouterPort, &nb::rtos(&network.switch(node)))? {
        let options = port.get::<BTreeMap<&str, &str>>("options")?;
        found.mtu = options.get("gateway_mtu").and_then(|mtu| mtu.parse().ok());
    }
    let gateway = network.gateway_router(node);
    let gateway = named(replica, Table::Router, gateway.as_str())?;
    let Some((gateway, port)) = gateway.zip(named(replica, Table::RouterPort, &join_port())?)
    else {
        return Ok(found);
    };
    let addresses = port.get::<BTreeSet<&str>>("networks")?;
    let addresses: Vec<InterfaceAddr> = addresses.iter().flat_map(|text| text.parse()).collect();
    found.join_subnets = addresses.iter().map(InterfaceAddr::subnet).collect();
    let routes = replica.table(Table::StaticRoute.name())?;
    let ids = gateway.get::<BTreeSet<Uuid>>("static_routes")?;
    for route in ids.iter().filter_map(|id| routes.get(id)) {
        let next_hop = route.get::<&str>("nexthop")?.parse::<IpAddr>().ok();
        let markers = route.get::<BTreeMap<&str, &str>>("external_ids")?;
        if addresses.iter().any(|address| Some(address.ip) == next_hop)
            && markers.is_empty()
            && route.get::<Option<&str>>("policy")? != Some("src-ip")
            && let Ok(prefix) = route.get::<&str>("ip_prefix")?.parse()
        {
            found.routed.push(prefix);
        }
    }
    found.routed.sort();
    found.routed.dedup();
    Ok(found)
}
