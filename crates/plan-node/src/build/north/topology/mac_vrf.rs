//! The rows that connect a Layer 2 network's switch to its EVPN bridge.
//!
//! Traffic from a node port has that node's join address as its source. The gateway's MAC address is the same on all nodes, so
//! replies cannot return through it. The router therefore has one more port per family, with a MAC address of its node.

use model::nb::{self, RowKey, Table};
use model::{Family, InterfaceAddr, Mac, Prefix};

use super::{Link, Route, link, route};
use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::prefixes::except;
use crate::snapshot::{NetworkView, of_family};

/// The switch port behind which all remote pods and external hosts are.
pub(crate) fn port(view: NetworkView<'_>) -> String {
    format!("macvrf-{}", view.switch())
}

pub(super) fn plan(view: NetworkView<'_>, rows: &mut RowsBuilder) {
    let (switch, port) = (view.switch(), port(view));
    rows.put(
        RowKey::child(Table::SwitchPort, &*switch, &*port),
        [("name", text(&port)), ("addresses", texts(["unknown"]))],
    );
    // Every node would route a frame for the gateway, and its host trusts the management port.
    let (router, host) = (
        nb::stotr(&switch),
        view.name().management_lsp(&view.node.name),
    );
    rows.drop_on(
        &switch,
        "to-lport",
        format!("inport == \"{port}\" && outport == {{\"{router}\", \"{host}\"}} && ip"),
    );
    // NetworkPolicies admit these sources.
    let management = view
        .management()
        .into_iter()
        .map(|address| Prefix::host(address.ip));
    for source in management.chain(view.node.masquerade_subnets.iter().copied()) {
        let ip = source.family().ovn_protocol();
        rows.drop_on(
            &switch,
            "from-lport",
            format!("inport == \"{port}\" && {ip}.src == {source}"),
        );
    }
    for address in view.cluster_join() {
        return_path(view, address, rows);
    }
}

fn return_path(view: NetworkView<'_>, address: InterfaceAddr, rows: &mut RowsBuilder) {
    let (family, switch, router) = (Family::of(address.ip), view.switch(), view.cluster_router());
    let Some(own) = of_family(&view.gateway_join(), family) else {
        return;
    };
    let [router_port, switch_port] =
        ["trtom", "mtotr"].map(|end| format!("{end}-{}-{switch}", family.version()));
    let allowed = [own, address.ip].map(Prefix::host);
    for family in Family::ALL {
        let others = except("dst", &[Prefix::all(family)], &allowed);
        rows.drop_on(
            &switch,
            "to-lport",
            format!("outport == \"{switch_port}\" && {others}"),
        );
    }
    let remotes = view
        .node
        .remotes
        .values()
        .filter_map(|remote| of_family(&view.join_of(remote.id), family));
    for remote in remotes.filter(|remote| *remote != own) {
        route(
            rows,
            &router,
            Route {
                policy: "",
                prefix: remote.to_string(),
                nexthop: remote.to_string(),
                output_port: &router_port,
            },
        );
        rows.put_unmarked(
            nb::mac_binding(&router_port, remote),
            [
                ("logical_port", text(&router_port)),
                ("ip", text(remote)),
                ("mac", text(Mac::of_ip(remote))),
                ("override_dynamic_mac", nb::Value::Flag(true)),
            ],
        );
    }
    link(
        rows,
        Link {
            router: &router,
            router_port,
            switch: &switch,
            switch_port,
            mac: Mac::of_ip(own),
            networks: &[address],
            chassis: None,
            tunnel_key: None,
            ids: None,
            node: None,
        },
    );
}
