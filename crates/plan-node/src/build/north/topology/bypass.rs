//! A router for pod-to-pod traffic, parallel to the gateway router.
//!
//! OVN sends every packet through conntrack on a gateway router that has NAT or load balancers. This router has neither. It shares
//! the node's addresses, and gets copies of the imported routes to pods. The gateway router handles all other destinations.

use model::address::Prefix;
use model::bypass::{self, ROUTER, SWITCH};
use model::names::RouterName;
use model::nb::{self, RowKey, Table, Value, priority};

use super::{LEARN_SELDOM, Link, Route, link, put_localnet, put_switch, route};
use crate::north::rows_builder::{RowsBuilder, text};
use crate::snapshot::{NetworkView, mac_of, of_family};
use crate::steering::{Action, on_every_node, put_policy};

pub(super) fn plan(view: NetworkView<'_>, rows: &mut RowsBuilder) {
    let (router, gateway) = (RouterName::from(ROUTER), &view.node.gateway);
    let (join_switch, join) = (view.name().join_switch(), view.underlay_join());
    let Some(mac) = mac_of(&join) else {
        return;
    };
    let options = Value::entries([
        ("chassis", gateway.chassis.as_str()),
        LEARN_SELDOM,
        ("dynamic_neigh_routers", "false"),
        ("mac_binding_age_threshold", "300"),
        ("disable_garp_rarp", "true"),
    ]);
    let columns = [("name", text(ROUTER)), ("options", options)];
    rows.put(RowKey::root(Table::Router, ROUTER), columns);
    put_switch(SWITCH, None, rows);
    put_localnet(view, SWITCH, &bypass::localnet_port(&gateway.bridge), rows);
    let inside = Link {
        router: &router,
        router_port: nb::rtoj(&router),
        switch: &join_switch,
        switch_port: nb::jtor(&router),
        mac,
        networks: &join,
        chassis: None,
        tunnel_key: None,
        ids: None,
        node: None,
    };
    let outside = Link {
        router_port: nb::rtoe(&router),
        switch: SWITCH,
        switch_port: nb::etor(&router),
        mac: gateway.mac,
        networks: &view.gateway_addresses(),
        chassis: None,
        ..inside
    };
    link(rows, inside);
    link(rows, outside);
    for subnet in &view.share.host_subnets {
        steer(view, &router, *subnet, rows);
    }
}

fn steer(view: NetworkView<'_>, router: &RouterName, subnet: Prefix, rows: &mut RowsBuilder) {
    let family = subnet.family();
    let joins = [
        view.cluster_join(),
        view.gateway_join(),
        view.underlay_join(),
    ];
    let ([Some(cluster), Some(gateway), Some(own)], Some(pods)) = (
        joins.map(|join| of_family(&join, family)),
        on_every_node(view, family, |all| Some(all.cidr.to_string())),
    ) else {
        return;
    };
    for (prefix, next_hop) in [(subnet, cluster), (Prefix::all(family), gateway)] {
        let columns = Route {
            policy: "",
            prefix: prefix.to_string(),
            nexthop: next_hop.to_string(),
            output_port: "",
        };
        route(rows, router, columns);
    }
    let (ip, from) = (family.ovn_protocol(), view.cluster_router());
    let port = nb::rtoj(&from);
    let matches = format!("outport == \"{port}\" && {ip}.src == {subnet} && {ip}.dst == {pods}");
    put_policy(
        rows,
        &from,
        priority::BYPASS,
        &matches,
        Action::Reroute(own),
    );
}
