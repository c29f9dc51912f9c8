//! The rows that divide a no-overlay network's traffic between the underlay and its tunnels.

use model::address::{Family, Prefix};
use model::nb::{self, RowKey, Rows, Table, priority};
use model::path::{PodPath, probe_target, probe_targets};
use probes::frame::TUNNEL_TTL;

use super::rows_builder::{RowsBuilder, text, texts};
use crate::snapshot::{NetworkView, of_family};
use crate::steering::{self, Action, echo_types, put_policy};

pub(super) fn plan(view: NetworkView<'_>) -> Rows {
    let mut rows = RowsBuilder::of(view);
    steering::put_pod_policies(view, view.pod_path(), &mut rows);
    steering::put_probe_policies(view, view.pod_path(), &mut rows);
    for family in view.share.network.families() {
        let routed = view.share.tunnels.routed.iter().copied();
        put_set(
            &mut rows,
            steering::routed(view.name(), family),
            family,
            routed,
        );
        put_service_policy(view, family, &mut rows);
    }
    for subnet in &view.share.host_subnets {
        put_probe_exceptions(view, *subnet, &mut rows);
    }
    rows.into_rows()
}

fn put_set(
    rows: &mut RowsBuilder,
    key: RowKey,
    family: Family,
    subnets: impl Iterator<Item = Prefix>,
) {
    let subnets = subnets.filter(|subnet| subnet.family() == family);
    let columns = [("name", text(&key.id)), ("addresses", texts(subnets))];
    rows.put(key, columns);
}

/// Node port traffic, and the host's traffic to Services, starts at the gateway router. A policy overrides even a retained route.
fn put_service_policy(view: NetworkView<'_>, family: Family, rows: &mut RowsBuilder) {
    let Some((port, inside)) = view
        .gateway_port()
        .zip(of_family(&view.cluster_join(), family))
    else {
        return;
    };
    let set = format!(
        "noverlay_tunneled_{}_{}",
        steering::identifier(view.name()),
        family.version()
    );
    let matches = format!(
        "inport == \"{port}\" && {}.dst == ${set}",
        family.ovn_protocol()
    );
    put_set(
        rows,
        RowKey::root(Table::AddressSet, set),
        family,
        view.tunneled(),
    );
    put_policy(
        rows,
        &view.gateway_router(),
        priority::PODS,
        &matches,
        Action::Reroute(inside),
    );
}

fn put_probe_exceptions(view: NetworkView<'_>, subnet: Prefix, rows: &mut RowsBuilder) {
    let family = subnet.family();
    let (Some(source), Some(target), Some(management), Some(routers)) = (
        view.pod_path().probe_source(subnet),
        probe_target(subnet),
        PodPath::Direct.probe_source(subnet),
        steering::on_every_node(view, family, probe_targets),
    ) else {
        return;
    };
    let (ip, (request, reply)) = (family.ovn_protocol(), echo_types(family));
    let requests = format!("{request} && {ip}.src == {source} && {ip}.dst == {routers}");
    // A policy for one of the host's routes could cover the transit subnet.
    let of_tunnel = format!(
        "{request} && {ip}.src == {management} && ip.ttl == {}",
        TUNNEL_TTL - 1
    );
    put_policy(
        rows,
        &view.cluster_router(),
        priority::PROBES,
        &of_tunnel,
        Action::Allow,
    );
    // The gateway router returns packets without a route to the tunnel. A probe would then pass for one of the underlay.
    let router = view.gateway_router();
    let port = nb::rtoj(&router);
    let returned = format!(
        "inport == \"{port}\" && outport == \"{port}\" && (({requests}) || ({reply} && {ip}.src == {target}))"
    );
    put_policy(rows, &router, priority::PROBES, &returned, Action::Drop);
}
