//! Packet marks that a gateway router sets on Service traffic, and the SNAT that depends on them.
//!
//! OVN applies a load balancer's SNAT to the first packet of a connection, and to all packets once there is a reply. It omits those
//! in between, such as a retransmitted SYN or a one-way UDP stream. A NAT row translates them on their way to pods, and the
//! external bridge does so for the default network's other endpoints.
//!
//! No marked packet enters a tunnel, where the userspace datapath would drop it.

use std::net::IpAddr;

use model::address::{Family, Prefix};
use model::nb::{self, RowKey, Rows, Table, Value};
use model::numbers::policy::{MARK_OWN_NODE, MARK_UNANSWERED};

use super::rows_builder::{RowsBuilder, text};
use crate::prefixes::except;
use crate::snapshot::{NetworkView, Reserved, of_family};

/// The host's own connections to local pods. NetworkPolicies admit this mark (`plan-policy`).
const OWN_NODE: u32 = model::numbers::mark::OWN_NODE;
/// Load-balanced packets that need SNAT and have had no reply.
pub(crate) const UNANSWERED: u32 = model::numbers::mark::UNANSWERED;

pub(super) fn plan(view: NetworkView<'_>) -> Rows {
    let mut rows = RowsBuilder::of(view);
    let Some(external) = view.gateway_port() else {
        return Rows::new();
    };
    let is_default = view.name().is_default();
    if !is_default && !view.node.nat_has_match {
        return Rows::new();
    }
    let router = view.gateway_router();
    let mut mark = |priority, matches: String, mark: u32| {
        rows.put(
            RowKey::child(
                Table::Policy,
                router.as_str(),
                nb::policy_id(priority, &matches),
            ),
            [
                ("priority", Value::Number(priority)),
                ("match", text(matches)),
                ("action", text("allow")),
                ("options", Value::entries([("pkt_mark", mark.to_string())])),
            ],
        );
    };
    let unanswered = "ct.new && ct.dnat && ct_mark.force_snat == 1";
    mark(
        MARK_UNANSWERED,
        format!("{unanswered} && outport == \"{external}\""),
        UNANSWERED,
    );
    // A Layer 2 subnet also contains the pods behind tunnels.
    let subnets = view.share.host_subnets.iter();
    for subnet in subnets.filter(|_| view.layer2().is_none()) {
        let ip = subnet.family().ovn_protocol();
        mark(
            MARK_UNANSWERED,
            format!("{unanswered} && {ip}.dst == {subnet}"),
            UNANSWERED,
        );
        if let Some(host) = view
            .node
            .reserved(Reserved::Host, subnet.family())
            .filter(|_| is_default)
        {
            mark(
                MARK_OWN_NODE,
                format!("{ip}.src == {} && {ip}.dst == {subnet}", host.ip),
                OWN_NODE,
            );
        }
    }
    if view.node.nat_has_match {
        for subnet in &view.share.host_subnets {
            snat_to_pods(view, *subnet, &mut rows);
            snat_to_bridge(view, subnet.family(), &external, &mut rows);
        }
    }
    rows.into_rows()
}

fn snat_to_pods(view: NetworkView<'_>, subnet: Prefix, rows: &mut RowsBuilder) {
    let family = subnet.family();
    let Some(join) = of_family(&view.gateway_join(), family) else {
        return;
    };
    let router = view.gateway_router();
    let mut balanced = format!("pkt.mark == {{{OWN_NODE}, {UNANSWERED}}}");
    let mut inside = nb::rtoj(&router);
    if view.layer2().is_some() {
        let from_host = [Reserved::Host, Reserved::Forwarded]
            .into_iter()
            .filter_map(|which| Some(view.node.reserved(which, family)?.ip.to_string()));
        let from_host = Vec::from_iter(from_host);
        if from_host.is_empty() {
            return;
        }
        balanced = format!(
            "{}.src == {{{}}}",
            family.ovn_protocol(),
            from_host.join(", ")
        );
        inside = nb::rtotr(&router);
    } else if view.has_tunnels() || view.balances_through_vrf() {
        // Only a load balancer sends traffic from the bridge to the pods of other nodes.
        let (remote, external) = (
            except("dst", &[Prefix::all(family)], &[subnet]),
            nb::rtoe(&router),
        );
        balanced = format!("({balanced} || (inport == \"{external}\" && {remote}))");
    }
    let matches = format!("outport == \"{inside}\" && {balanced}");
    put_snat(view, Prefix::all(family), join, &matches, rows);
}

/// Only for Layer 3 user-defined networks, whose conntrack zones the bridge does not know.
fn snat_to_bridge(view: NetworkView<'_>, family: Family, port: &str, rows: &mut RowsBuilder) {
    let source = view
        .gateway_masquerade()
        .into_iter()
        .find(|ip| Family::of(*ip) == family);
    let Some(source) = source.filter(|_| view.layer2().is_none()) else {
        return;
    };
    let matches = format!("outport == \"{port}\" && pkt.mark == {UNANSWERED}");
    // A row is identified by its prefix, and the one toward pods has the whole address space.
    for half in (0..2).filter_map(|index| Prefix::all(family).subnet(index, 1)) {
        put_snat(view, half, source, &matches, rows);
    }
}

fn put_snat(
    view: NetworkView<'_>,
    from: Prefix,
    to: IpAddr,
    matches: &str,
    rows: &mut RowsBuilder,
) {
    let (router, any) = (view.gateway_router(), from.to_string());
    rows.put(
        RowKey::child(Table::Nat, router.as_str(), nb::nat_id("snat", &any, None)),
        [
            ("type", text("snat")),
            ("external_ip", text(to)),
            ("logical_ip", text(any)),
            ("match", text(matches)),
        ],
    );
}
