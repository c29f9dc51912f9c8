//! Keeps external hosts away from pods if OVN-Kubernetes runs with `disable-snat-multiple-gws`.
//! In: a network's share of the node. Out: ACLs on OVN-Kubernetes' external switch, or why the network is refused.
//! Invariant: the ACLs are stateless and precede the gateway router's NAT, so Services and replies to SNAT are unaffected.
//! Not here: the guard for traffic that reaches the host (`host`). With this option, no traffic from the uplink to a pod does.

use std::collections::BTreeSet;

use model::address::{Family, Prefix};
use model::gateway::GatewayMode;
use model::names::{NetworkName, NodeName};
use model::nb::{self, BESIDE, ByGateway, Owner, RowKey, Rows, Table, Value};
use model::problem::Problem;

use super::{cluster_subnets, constants, own_subnets};
use crate::adopt::Overlay;
use crate::adopt::north::{families, identifier};
use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::snapshot::NetworkView;

/// The reason of a network that cannot work with the option.
pub const PER_POD_SNAT: &str = "PerPodSnatNotSupported";

const DROP: i64 = model::numbers::acl::DIRECT_DROP;
const ALLOW: i64 = model::numbers::acl::DIRECT_ALLOW;

/// The external switch's port to OVN-Kubernetes' gateway router.
pub(super) fn port(network: &NetworkName, node: &NodeName) -> RowKey {
    RowKey::root(Table::SwitchPort, nb::etor(&network.gateway_router(node)))
}

/// Why the network cannot work with the option. `overlay`: what is requested for it as an advertised overlay.
/// `external_access`: external hosts may connect to its no-overlay pods.
#[must_use]
pub fn refusal(
    view: NetworkView<'_>,
    overlay: Option<Overlay>,
    external_access: bool,
) -> Option<Problem> {
    let (is_open, outbound_snat, setting) = match view.no_overlay() {
        Some(options) => (
            external_access,
            options.outbound_snat,
            "[no-overlay] outbound-snat = enabled",
        ),
        None => (
            true,
            overlay?.outbound_snat,
            "annotation noverlay.io/outbound-snat=enabled on its RouteAdvertisements",
        ),
    };
    let own_addresses = !outbound_snat;
    let why = if view.node.mode == GatewayMode::Local && (is_open || own_addresses) {
        "in local gateway mode, traffic from external hosts to pod IPs would enter through the gateway router and leave through the host, and OVN would drop it; use shared gateway mode, or keep outbound SNAT enabled and neither advertise the overlay nor enable external access".to_owned()
    } else if own_addresses {
        format!(
            "with outbound SNAT disabled, external traffic would leave through the host and return through the gateway router, and OVN would drop it; set {setting}"
        )
    } else {
        return None;
    };
    let text = format!(
        "OVN-Kubernetes runs with disable-snat-multiple-gws ({} has no SNAT row for the cluster subnet): {why}",
        view.gateway_router()
    );
    Some(Problem::new(
        format!("network {}", view.name()),
        PER_POD_SNAT,
        text,
    ))
}

/// Drops packets for the node's pods unless they come from another node's subnet. Pods with external gateways are exempt, because
/// they use their own addresses outside, and so are the ICMP errors of path MTU discovery.
///
/// If external hosts may connect, `internal` has the cluster's own addresses, and only sources among those are dropped.
#[must_use]
pub fn rows(
    view: NetworkView<'_>,
    by_gateway: &BTreeSet<ByGateway>,
    internal: Option<&BTreeSet<Prefix>>,
) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    let group = format!("noverlay_guard_{}", identifier(view.name()));
    let port = port(view.name(), &view.node.name);
    let to_router = format!("outport == \"{}\"", port.id);
    let columns = [("name", text(&group)), ("ports", Value::Ref(port))];
    builder.put(RowKey::root(Table::PortGroup, &group), columns);
    for family in families(view) {
        let ip = family.ovn_protocol();
        let set = format!("{group}_exempt_{}", family.version());
        let exempt = by_gateway.iter().filter(|of| {
            of.network == *view.name() && of.port.is_none() && Family::of(of.pod) == family
        });
        let columns = [
            ("name", text(&set)),
            ("addresses", texts(exempt.map(|of| of.pod))),
        ];
        builder.put(RowKey::root(Table::AddressSet, &set), columns);
        let own = constants(own_subnets(view, family));
        let cluster = cluster_subnets(view, family);
        let refused = if let Some(internal) = internal {
            let set = format!("{group}_internal_{}", family.version());
            let others = internal.iter().filter(|prefix| {
                prefix.family() == family && !cluster.iter().any(|pods| pods.overlaps(prefix))
            });
            let columns = [("name", text(&set)), ("addresses", texts(others))];
            builder.put(RowKey::root(Table::AddressSet, &set), columns);
            format!("{ip}.src == ${set}")
        } else {
            format!("{ip}.src != {}", constants(cluster))
        };
        let too_big = match family {
            Family::V4 => "icmp4.type == 3 && icmp4.code == 4",
            Family::V6 => "icmp6.type == 2",
        };
        for (priority, action, condition) in [
            (DROP, "drop", format!("{refused} || {ip}.src == {own}")),
            (ALLOW, "allow", format!("{ip}.dst == ${set} || ({too_big})")),
        ] {
            let matches = format!("{to_router} && {ip}.dst == {own} && ({condition})");
            let id = nb::acl_id("to-lport", priority, &matches);
            let columns = [
                ("direction", text("to-lport")),
                ("priority", Value::Number(priority)),
                ("match", text(matches)),
                ("action", text(action)),
            ];
            builder.put(RowKey::child(Table::GroupAcl, &group, id), columns);
        }
    }
    builder.into_rows()
}
