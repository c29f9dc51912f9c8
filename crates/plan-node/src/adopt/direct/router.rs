//! The direct path's gateway router and external switch.
//! In: where they attach, and the peers' MAC addresses. Out: rows with the direct path's owner marker.
//! Invariant: from the underlay, the router forwards only from the network's remote subnets to the node's. It has no NAT and no
//! load balancer, so it tracks no connections and the two directions may take different paths.
//! Not here: the cluster router's policies (`policies`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::address::{InterfaceAddr, Mac, Prefix};
use model::direct::{Names, OWNER};
use model::hash::fnv1a64;
use model::nb::{self, BESIDE, Columns, RowKey, Rows, Table, Value};
use model::path::probe_target;

use super::{Attachment, cluster_subnets, constants, own_addresses, own_subnets, policy};
use crate::adopt::north::families;
use crate::north::rows_builder::{text, texts};
use crate::snapshot::{NetworkView, mac_of};

/// The router's MAC address on the underlay: unicast and locally administered. It depends on the chassis, so that clusters that
/// share a segment and node names do not collide.
pub(super) fn mac(view: NetworkView<'_>) -> Mac {
    let (node, chassis) = (&view.node.name, &view.node.gateway.chassis);
    let hash = fnv1a64(&format!("{node}/{}/{chassis}", view.name()));
    let [_, _, a, b, c, d, e, f] = (hash ^ (hash >> 48)).to_be_bytes();
    Mac([a & 0xfc | 0x02, b, c, d, e, f])
}

pub(super) fn rows(
    view: NetworkView<'_>,
    attachment: &Attachment,
    peers: &BTreeMap<Prefix, Mac>,
) -> Rows {
    let names = Names::of(view.name());
    let mut rows = router(view, &names, attachment);
    rows.extend(switch(view, &names, attachment));
    rows.extend(policies(view, &names));
    for join in &attachment.join {
        for subnet in cluster_subnets(view, join.subnet().family()) {
            rows.extend([route(&names, subnet, join.ip, &names.rtoj)]);
        }
    }
    let mut bindings = Rows::new();
    for (subnet, mac) in peers {
        // The next hop only selects the binding, so any address of the peer's will do.
        let Some(next_hop) = probe_target(*subnet) else {
            continue;
        };
        rows.extend([route(&names, *subnet, next_hop, &names.rtoe)]);
        let columns = [
            ("logical_port", text(&names.rtoe)),
            ("ip", text(next_hop)),
            ("mac", text(mac)),
            // Otherwise a binding that OVN has learned would win.
            ("override_dynamic_mac", Value::Flag(true)),
        ];
        bindings.insert(nb::mac_binding(&names.rtoe, next_hop), columns.into());
    }
    let marker = Value::entries([(OWNER, view.name().as_str()), BESIDE]);
    for columns in rows.values_mut() {
        columns.insert("external_ids", marker.clone());
    }
    rows.extend(bindings);
    rows
}

fn router(view: NetworkView<'_>, names: &Names, attachment: &Attachment) -> Rows {
    let options = Value::entries([
        ("chassis", view.node.gateway.chassis.as_str()),
        ("always_learn_from_arp_request", "false"),
    ]);
    let columns = [("name", text(&names.router)), ("options", options)];
    let mut rows = Rows::from([(RowKey::root(Table::Router, &names.router), columns.into())]);
    let join: Vec<InterfaceAddr> = attachment.own_join().collect();
    // OVN needs an address of each family on the port. IPAM never assigns a subnet's last one.
    let last = |subnet: &Prefix| {
        let len = subnet.family().host_len();
        let ip = subnet.nth(subnet.subnet_count(len).saturating_sub(1))?;
        Some(InterfaceAddr { ip, len })
    };
    let external = view.share.host_subnets.iter().filter_map(last).collect();
    for (name, mac, addresses) in [
        (&names.rtoj, mac_of(&join).unwrap_or(mac(view)), join),
        (&names.rtoe, mac(view), external),
    ] {
        let columns = [
            ("name", text(name)),
            ("mac", text(mac)),
            ("networks", texts(addresses)),
        ];
        rows.insert(
            RowKey::child(Table::RouterPort, &names.router, name),
            columns.into(),
        );
    }
    rows
}

/// The external switch, and the router's port on the join switch.
fn switch(view: NetworkView<'_>, names: &Names, attachment: &Attachment) -> Rows {
    let port = |switch: &str, name: &str, kind: &str, addresses: &str, option: (&str, &str)| {
        let columns = [
            ("name", text(name)),
            ("type", text(kind)),
            ("addresses", texts([addresses])),
            ("options", Value::entries([option])),
        ];
        (
            RowKey::child(Table::SwitchPort, switch, name),
            Columns::from(columns),
        )
    };
    let to_router =
        |switch, name, peer| port(switch, name, "router", "router", ("router-port", peer));
    let physical = (
        "network_name",
        attachment.localnet.physical_network.as_str(),
    );
    let (key, mut localnet) = port(
        &names.switch,
        &names.localnet,
        "localnet",
        "unknown",
        physical,
    );
    // ovn-northd copies a request to `tag`, but some versions do not clear it when the request goes.
    let vlan = attachment.localnet.vlan;
    let vlan = vlan.map_or(Value::Set(BTreeSet::new()), Value::Number);
    localnet.extend([("tag_request", vlan.clone()), ("tag", vlan)]);
    // All neighbors are static. Without this, every broadcast on the segment would traverse one more router per network.
    let (direction, priority, matches) = ("from-lport", 1000, "eth.mcast");
    let acl = [
        ("direction", text(direction)),
        ("priority", Value::Number(priority)),
        ("match", text(matches)),
        ("action", text("drop")),
    ];
    let acl_id = nb::acl_id(direction, priority, matches);
    let join = view.name().join_switch();
    Rows::from([
        (
            RowKey::root(Table::Switch, &names.switch),
            [("name", text(&names.switch))].into(),
        ),
        (RowKey::child(Table::Acl, &names.switch, acl_id), acl.into()),
        (key, localnet),
        to_router(join.as_str(), names.jtor.as_str(), names.rtoj.as_str()),
        to_router(&names.switch, &names.etor, &names.rtoe),
    ])
}

fn policies(view: NetworkView<'_>, names: &Names) -> Rows {
    let Names {
        router, rtoe, rtoj, ..
    } = names;
    let from_underlay = format!("inport == \"{rtoe}\"");
    let mut rows = Rows::from([policy(router, 10, from_underlay.clone(), "drop")]);
    for family in families(view) {
        let ip = family.ovn_protocol();
        let own = constants(own_subnets(view, family));
        let cluster = constants(cluster_subnets(view, family));
        let spoofed = format!("{from_underlay} && {ip}.src == {own}");
        let for_pods = format!("{from_underlay} && {ip}.src == {cluster} && {ip}.dst == {own}");
        // A probe or reply for an unknown peer must not return to the cluster router: it would verify the tunnel, or loop.
        let (port, management) = (
            own_addresses(view, family, 1),
            own_addresses(view, family, 2),
        );
        let stray = format!(
            "inport == \"{rtoj}\" && outport == \"{rtoj}\" && ({ip}.src == {port} || {ip}.src == {management})"
        );
        rows.extend([
            policy(router, 30, spoofed, "drop"),
            policy(router, 20, for_pods, "allow"),
            policy(router, 10, stray, "drop"),
        ]);
    }
    rows
}

fn route(names: &Names, to: Prefix, next_hop: IpAddr, port: &str) -> (RowKey, Columns) {
    let id = nb::route_id("", &to.to_string(), &next_hop.to_string(), port);
    let columns = [
        ("ip_prefix", text(to)),
        ("nexthop", text(next_hop)),
        ("output_port", texts([port])),
    ];
    (
        RowKey::child(Table::StaticRoute, &names.router, id),
        columns.into(),
    )
}
