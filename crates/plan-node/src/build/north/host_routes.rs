//! Northbound rows that make the default network's pods follow the host's routes in shared gateway mode.

use model::nb::{self, RowKey, Rows, Table, Value};

use super::rows_builder::{RowsBuilder, text, texts};
use super::services::put_route;
use crate::host_paths::Exit;
use crate::snapshot::{NetworkView, of_family};

/// The prefix length is added to it. Static routes cannot be used, because the route for the pods' source would beat shorter ones.
const PRIORITY: i64 = model::numbers::policy::HOST_ROUTES;

pub(super) fn plan(view: NetworkView<'_>) -> Rows {
    let mut rows = RowsBuilder::of(view);
    let (management, port) = (view.management(), view.switch_router_port());
    for (prefix, is_host) in view.node.host_paths.through_host() {
        let Some(next_hop) = of_family(&management, prefix.family()) else {
            continue;
        };
        let priority = PRIORITY + i64::from(prefix.bits());
        let ip = prefix.family().ovn_protocol();
        let matches = format!("inport == \"{port}\" && {ip}.dst == {prefix}");
        let id = nb::policy_id(priority, &matches);
        rows.put(
            RowKey::child(Table::Policy, view.cluster_router().as_str(), id),
            [
                ("priority", Value::Number(priority)),
                ("match", text(matches)),
                ("action", text(if is_host { "reroute" } else { "allow" })),
                ("nexthops", texts(is_host.then_some(next_hop))),
            ],
        );
    }
    let router = view.gateway_router();
    let port = nb::rtoe(&router);
    for (prefix, exit) in &view.node.host_paths.routes {
        if let Exit::Routers(next_hops) = exit
            && view.gateway_address(prefix.family()).is_some()
        {
            for next_hop in next_hops {
                let route = (prefix.to_string(), next_hop.to_string(), port.as_str());
                put_route(&mut rows, (router.as_str(), ""), route, None);
            }
        }
    }
    rows.into_rows()
}
