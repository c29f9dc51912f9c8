//! The requirements of each router, for people.

use std::collections::BTreeSet;

use super::peering::{Filters, Options, Peering, Range};

pub(super) fn render(peerings: &[Peering]) -> String {
    if peerings.is_empty() {
        return "No node has a router as its BGP neighbor, so no router needs BGP settings.\n"
            .to_owned();
    }
    let groups = peerings.chunk_by(|a, b| (&a.router, &a.options) == (&b.router, &b.options));
    Vec::from_iter(groups.filter_map(section)).join("\n")
}

fn section(group: &[Peering]) -> Option<String> {
    let (first, filters) = (group.first()?, Filters::of(group));
    let options = &first.options;
    let place = first.router_ip().map_or("on the nodes' interface ", |_| "");
    let mut out = format!(
        "Router {place}{}, {}\n",
        first.router,
        options.router_as_text()
    );
    let mut row = |mut label: &str, text: &str| {
        for line in text.lines() {
            out += &format!("  {:18}{line}\n", std::mem::take(&mut label));
        }
    };
    row("Neighbors", &String::from_iter(group.iter().map(neighbor)));
    option_rows(options, &mut row);
    row("Accept", &ranges(&filters.accept));
    row(
        "Prefix limit",
        &format!("{} per neighbor and family", filters.limit),
    );
    if filters.has_pod_routes {
        row(
            "Host routes",
            "prefer the lowest MED, also between different ASes",
        );
    }
    row("Send", &ranges(&filters.send));
    if !filters.send.is_empty() {
        row(
            "Between nodes",
            either(
                first.is_internal(),
                "make the nodes route reflector clients",
                "send routes back to the AS that they came from, or use as-override",
            ),
        );
    }
    Some(out)
}

fn option_rows(options: &Options, row: &mut impl FnMut(&str, &str)) {
    row("VRF on the nodes", &options.vrf);
    let families = options
        .families
        .iter()
        .map(|family| format!("IP{} unicast", family.version()))
        .chain(
            options
                .has_evpn
                .then(|| "L2VPN EVPN (keep next hops and extended communities)".to_owned()),
        );
    row("Families", &Vec::from_iter(families).join(", "));
    row(
        "Connection",
        &format!(
            "TCP port {}, {}",
            options.port.unwrap_or(179),
            either(options.multihop, "multihop", "single hop")
        ),
    );
    row(
        "Timers",
        &format!(
            "keepalive {} s, hold {} s",
            options.timers.0, options.timers.1
        ),
    );
    row(
        "Password",
        either(
            options.has_password,
            "TCP MD5; ask the cluster's administrator",
            "none",
        ),
    );
    let bfd = options.bfd.map(|bfd| {
        format!(
            "receive {} ms, transmit {} ms, multiplier {}",
            bfd.receive, bfd.transmit, bfd.multiplier
        )
    });
    row("BFD", bfd.as_deref().unwrap_or("off"));
    row(
        "Graceful restart",
        either(options.graceful_restart, "act as a helper", "not used"),
    );
}

fn either(is_on: bool, on: &'static str, off: &'static str) -> &'static str {
    if is_on { on } else { off }
}

fn neighbor(one: &Peering) -> String {
    let unknown = one.router_ip().map_or("unnumbered", |_| "address unknown");
    format!(
        "{}, AS {} ({})\n",
        one.neighbor.as_deref().unwrap_or(unknown),
        one.node_as,
        one.node
    )
}

fn ranges(all: &BTreeSet<Range>) -> String {
    if all.is_empty() {
        return "nothing".to_owned();
    }
    all.iter().map(|range| format!("{range}\n")).collect()
}
