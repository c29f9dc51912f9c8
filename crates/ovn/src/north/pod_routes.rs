//! Third-party routes on cluster routers, such as those that OVN-Kubernetes adds for live-migrated virtual machines.
//! In: a replica. Out: destinations by router. Invariant: the routes to other nodes' subnets are left out, so a new node changes nothing.
//! Not here: which destinations are exempt from steering (`plan_node::adopt::migrated`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::Prefix;
use model::nb::Table;
use ovsdb::{AccessError, Atom, Replica, Uuid};

use super::external_id;

/// The end of the name of every network's cluster router.
const CLUSTER_ROUTER: &str = "ovn_cluster_router";

/// The destinations of each cluster router's routes, by `Logical_Router.name`.
///
/// # Errors
/// If a table is not monitored or a column has an unexpected type.
pub fn pod_routes(replica: &Replica) -> Result<BTreeMap<String, BTreeSet<Prefix>>, AccessError> {
    let to_node: Atom = "ic-node".into();
    let routes = replica.table(Table::StaticRoute.name())?;
    let mut found: BTreeMap<String, BTreeSet<Prefix>> = BTreeMap::new();
    for router in replica.table(Table::Router.name())?.values() {
        let name = router.get::<&str>("name")?;
        if !name.ends_with(CLUSTER_ROUTER) {
            continue;
        }
        let ids = router.get::<Vec<Uuid>>("static_routes")?;
        for route in ids.iter().filter_map(|id| routes.get(id)) {
            if external_id(route, &to_node)?.is_some()
                || route.get::<Option<&str>>("policy")? == Some("src-ip")
            {
                continue;
            }
            let text = route.get::<&str>("ip_prefix")?;
            let host = text.parse::<IpAddr>().map(Prefix::host).ok();
            if let Some(to) = host.or_else(|| text.parse().ok()) {
                found.entry(name.to_owned()).or_default().insert(to);
            }
        }
    }
    Ok(found)
}
