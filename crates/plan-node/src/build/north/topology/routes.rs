//! The static routes and policies of the cluster and gateway routers.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::address::{Family, InterfaceAddr, Prefix};
use model::names::RouterName;
use model::nb::{self, RowKey, Table, Value};

use crate::datapath::Exit;
use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::snapshot::{NetworkView, of_family};

/// Priority of the policy that keeps traffic to the own node's addresses on the node (OVN-Kubernetes: 1004).
const HOST_POLICY_PRIORITY: i64 = model::numbers::policy::OWN_HOST;

/// The columns of a static route; `""` leaves an optional one empty.
pub(super) struct Route<'a> {
    pub(super) policy: &'a str,
    pub(super) prefix: String,
    pub(super) nexthop: String,
    pub(super) output_port: &'a str,
}

pub(super) fn route(rows_builder: &mut RowsBuilder, router: &RouterName, route: Route<'_>) {
    let id = nb::route_id(
        route.policy,
        &route.prefix,
        &route.nexthop,
        route.output_port,
    );
    rows_builder.put(
        RowKey::child(Table::StaticRoute, router.as_str(), id),
        [
            ("policy", optional(route.policy)),
            ("ip_prefix", text(route.prefix)),
            ("nexthop", text(route.nexthop)),
            ("output_port", optional(route.output_port)),
        ],
    );
}

fn optional(value: &str) -> Value {
    texts(Some(value).filter(|value| !value.is_empty()))
}

/// Cluster router: the gateway router's join address, and local pods by their source: to the gateway router, or in local
/// gateway mode to the management port, behind which the kernel routes.
pub(super) fn cluster_routes(view: NetworkView<'_>, rows_builder: &mut RowsBuilder) {
    let router = view.cluster_router();
    let gateways = view.gateway_join();
    for gateway in &gateways {
        route(
            rows_builder,
            &router,
            Route {
                policy: "",
                prefix: gateway.ip.to_string(),
                nexthop: gateway.ip.to_string(),
                output_port: "",
            },
        );
    }
    let out = match view.datapath().exit {
        Exit::GatewayRouter => gateways,
        Exit::Host => view.management(),
    };
    for subnet in &view.share.host_subnets {
        if let Some(gateway) = of_family(&out, subnet.family()) {
            route(
                rows_builder,
                &router,
                Route {
                    policy: "src-ip",
                    prefix: subnet.to_string(),
                    nexthop: gateway.to_string(),
                    output_port: "",
                },
            );
        }
    }
}

/// Pods reach their own node's addresses through the management port, with the pod's address.
pub(super) fn host_policies(view: NetworkView<'_>, rows_builder: &mut RowsBuilder) {
    let router = view.cluster_router();
    let switch = view.switch();
    let management = view.management();
    let shared = view.gateway_addresses();
    let shared = shared.iter().map(|address| address.ip);
    let unpublished = view.node.host_paths.addresses.iter();
    let unpublished = unpublished.filter(|_| view.name().is_default());
    let host = view.node.host_addresses.iter().chain(unpublished).copied();
    // Of a layer-2 network OVN-Kubernetes has none for the gateway router's own.
    let masquerade = view.gateway_masquerade().into_iter();
    let masquerade = masquerade.filter(|_| view.layer2().is_none());
    let addresses: BTreeSet<IpAddr> = host.chain(shared).chain(masquerade).collect();
    for address in addresses {
        let family = Family::of(address);
        // A VTEP address may be in the join subnet, to which pods send their replies for node ports.
        let mut subnets = view
            .share
            .network
            .prefixes()
            .chain(view.share.network.join_subnets.iter().copied());
        let inside = subnets.any(|subnet| subnet.contains_ip(address));
        let Some(nexthop) = of_family(&management, family).filter(|_| !inside) else {
            continue;
        };
        let ip = family.ovn_protocol();
        let port = view.switch_router_port();
        let matches = format!("inport == \"{port}\" && {ip}.dst == {address} /* {switch} */");
        rows_builder.put(
            RowKey::child(
                Table::Policy,
                router.as_str(),
                nb::policy_id(HOST_POLICY_PRIORITY, &matches),
            ),
            [
                ("priority", Value::Number(HOST_POLICY_PRIORITY)),
                ("match", text(matches)),
                ("action", text("reroute")),
                ("nexthops", texts([nexthop])),
            ],
        );
    }
}

/// Load balancers SNAT to the router port's first address in text order, which must not be a floating one. This removes the
/// `addresses` that sort before the node's own, and keeps their subnets on the link with routes.
pub(super) fn keep_primary_first(
    view: NetworkView<'_>,
    addresses: &mut Vec<InterfaceAddr>,
    rows_builder: &mut RowsBuilder,
) {
    let sorts_first = |address: &mut InterfaceAddr| {
        view.gateway_address(Family::of(address.ip))
            .is_some_and(|own| address.to_string() < format!("{own}/"))
    };
    let router = view.gateway_router();
    for address in Vec::from_iter(addresses.extract_if(.., sorts_first)) {
        let subnet = address.subnet();
        if subnet != Prefix::host(address.ip)
            && !addresses.iter().any(|kept| kept.subnet().contains(&subnet))
        {
            let columns = Route {
                policy: "",
                prefix: subnet.to_string(),
                nexthop: String::new(),
                output_port: &nb::rtoe(&router),
            };
            route(rows_builder, &router, columns);
        }
    }
}

/// Gateway router: back to local pods.
pub(super) fn gateway_pod_routes(view: NetworkView<'_>, rows_builder: &mut RowsBuilder) {
    let router = view.gateway_router();
    let inside = view.cluster_join();
    let subnets: Vec<Prefix> = if !view.datapath().carrier.is_routed() {
        // The cluster router knows the way to the others.
        view.share.network.prefixes().collect()
    } else {
        view.share.host_subnets.clone()
    };
    for subnet in &subnets {
        if let Some(nexthop) = of_family(&inside, subnet.family()) {
            route(
                rows_builder,
                &router,
                Route {
                    policy: "",
                    prefix: subnet.to_string(),
                    nexthop: nexthop.to_string(),
                    output_port: "",
                },
            );
        }
    }
}

/// Gateway router: out by the default routers, and nowhere for pods without a route.
pub(super) fn gateway_routes(view: NetworkView<'_>, rows_builder: &mut RowsBuilder) {
    let router = view.gateway_router();
    let port = nb::rtoe(&router);
    for nexthop in &view.node.gateway.next_hops {
        if view.gateway_address(Family::of(*nexthop)).is_none() {
            continue;
        }
        let everything = match Family::of(*nexthop) {
            Family::V4 => "0.0.0.0/0",
            Family::V6 => "::/0",
        };
        route(
            rows_builder,
            &router,
            Route {
                policy: "",
                prefix: everything.to_owned(),
                nexthop: nexthop.to_string(),
                output_port: &port,
            },
        );
    }
    for subnet in view.share.network.prefixes() {
        if let Some(nexthop) = last_resort(view, subnet.family()) {
            route(
                rows_builder,
                &router,
                Route {
                    policy: "",
                    prefix: subnet.to_string(),
                    nexthop,
                    output_port: "",
                },
            );
        }
    }
}

/// The next hop for remote pods without a route, unless that is the default router.
fn last_resort(view: NetworkView<'_>, family: Family) -> Option<String> {
    let gateway = &view.node.gateway;
    if view.balances_through_vrf() {
        return of_family(&view.cluster_join(), family).map(|inside| inside.to_string());
    }
    if !gateway.has_uplink() {
        // No route is imported, and the kernel drops what it cannot route.
        return None;
    }
    if !view.share.network.has_fallback() {
        return view.discards().then(|| nb::DISCARD.to_owned());
    }
    // OVN applies policies only to packets that have a route.
    let has_default = gateway.next_hops.iter().any(|ip| Family::of(*ip) == family);
    let inside = of_family(&view.cluster_join(), family)?;
    (view.discards() || !has_default).then(|| inside.to_string())
}
