//! Packet marks that the default network's gateway router sets on Service traffic, and the SNAT that depends on them.
//!
//! OVN applies a load balancer's SNAT to the first packet of a connection, and to all packets once there is a reply. It omits those
//! in between, such as a retransmitted SYN or a one-way UDP stream. A NAT row translates them on their way to pods, and the
//! external bridge does so for all other endpoints.
//!
//! No marked packet enters a tunnel, where the userspace datapath would drop it.

use model::address::Prefix;
use model::nb::{self, RowKey, Rows, Table, Value};

use super::rows_builder::{RowsBuilder, text};
use crate::snapshot::{NetworkView, Reserved, of_family};

/// The host's own connections to local pods. NetworkPolicies admit this mark (`plan-policy`).
const OWN_NODE: u32 = 0x3f8;
/// Load-balanced packets that need SNAT and have had no reply.
pub(crate) const UNANSWERED: u32 = 0x3f9;

pub(super) fn plan(view: NetworkView<'_>) -> Rows {
    let mut rows = RowsBuilder::of(view);
    let Some(external) = view.gateway_port() else {
        return Rows::new();
    };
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
        10,
        format!("{unanswered} && outport == \"{external}\""),
        UNANSWERED,
    );
    for subnet in &view.share.host_subnets {
        let ip = subnet.family().ovn_protocol();
        mark(
            10,
            format!("{unanswered} && {ip}.dst == {subnet}"),
            UNANSWERED,
        );
        if let Some(host) = view.node.reserved(Reserved::Host, subnet.family()) {
            mark(
                11,
                format!("{ip}.src == {} && {ip}.dst == {subnet}", host.ip),
                OWN_NODE,
            );
        }
    }
    if view.node.nat_has_match {
        for subnet in &view.share.host_subnets {
            snat_to_pods(view, *subnet, &mut rows);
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
    if view.has_tunnels() {
        // Only a load balancer sends traffic from the bridge to the pods of other nodes.
        let (ip, external) = (family.ovn_protocol(), nb::rtoe(&router));
        balanced = format!("({balanced} || (inport == \"{external}\" && {ip}.dst != {subnet}))");
    }
    let matches = format!("outport == \"{}\" && {balanced}", nb::rtoj(&router));
    let any = Prefix::all(family).to_string();
    rows.put(
        RowKey::child(Table::Nat, router.as_str(), nb::nat_id("snat", &any, None)),
        [
            ("type", text("snat")),
            ("external_ip", text(join)),
            ("logical_ip", text(any)),
            ("match", text(matches)),
        ],
    );
}
