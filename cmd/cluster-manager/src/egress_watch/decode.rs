//! Reduces the watched objects to what the placement needs, so that other changes cause no pass.

use std::net::IpAddr;

use api::frr_state::BGPSessionState;
use api::node_routes::{AGENT_READY, CONTROLLER_STALLED, NOT_READY, NodeRoutes, OVN_APPLIED};
use api::reports;
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use kube::core::{DynamicObject, PartialObjectMeta};
use model::node::annotation::L3_GATEWAY;
use model::{Cause, NetworkName, NodeName};
use plan_cluster::egress::NodeReport;
use serde_json::Value;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServiceAddresses {
    /// Cluster IPs and load-balancer IPs.
    pub(super) allocated: Vec<IpAddr>,
    pub(super) external: Vec<IpAddr>,
}

fn parsed(texts: impl Iterator<Item = impl AsRef<str>>) -> Vec<IpAddr> {
    texts
        .filter_map(|text| text.as_ref().parse().ok())
        .collect()
}

pub(super) fn service(object: &Service) -> ServiceAddresses {
    let balancers = object
        .status
        .iter()
        .flat_map(|status| &status.load_balancer);
    let ingress = balancers.flat_map(|balancer| &balancer.ingress).flatten();
    let cluster = object
        .spec
        .iter()
        .flat_map(|spec| &spec.cluster_ips)
        .flatten();
    ServiceAddresses {
        allocated: parsed(ingress.flat_map(|entry| &entry.ip).chain(cluster)),
        external: parsed(
            object
                .spec
                .iter()
                .flat_map(|spec| &spec.external_ips)
                .flatten(),
        ),
    }
}

pub(super) fn endpoints(slice: &EndpointSlice) -> Vec<IpAddr> {
    parsed(
        slice
            .endpoints
            .iter()
            .flat_map(|endpoint| &endpoint.addresses),
    )
}

pub(super) fn next_hops(node: &PartialObjectMeta<Node>) -> Vec<IpAddr> {
    let text = node.annotations().get(L3_GATEWAY);
    let gateway: Value = text
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let hops = gateway
        .pointer("/default/next-hops")
        .and_then(Value::as_array);
    let hops = hops
        .into_iter()
        .flatten()
        .chain(gateway.pointer("/default/next-hop"));
    parsed(hops.filter_map(Value::as_str))
}

/// The node and peer of an established session in the default VRF.
pub(super) fn established(object: &DynamicObject) -> Option<(NodeName, String)> {
    let status = object.clone().try_parse::<BGPSessionState>().ok()?.status?;
    let is_default = matches!(status.vrf.as_deref(), None | Some("" | "default"));
    status
        .bgp_status
        .filter(|state| is_default && state == "Established")?;
    let peer = status.peer?;
    Some((
        status.node?.into(),
        reports::peer_address(&peer).map_or(peer, |ip| ip.to_string()),
    ))
}

pub(super) fn report(object: &DynamicObject) -> NodeReport {
    let typed = object.clone().try_parse::<NodeRoutes>().ok();
    let status = typed.and_then(|typed| typed.status).unwrap_or_default();
    let failed = |kind| reports::condition(&status.conditions, kind, "False");
    let is_unprogrammed =
        reports::readiness_causes(&status).contains(&Cause::EgressIpsNotProgrammed);
    let agent = failed(AGENT_READY).filter(|c| c.reason != NOT_READY || is_unprogrammed);
    let mut report = NodeReport::default();
    report.addresses = reports::egress::services(&status);
    let tunnels = reports::tunnels::Report::decode(&status);
    report.unnamed_tunnels = tunnels.as_ref().map_or(0, |tunnels| tunnels.unnamed);
    (report.probed_network, report.lost_tunnels) = tunnels.map(|t| (t.network, t.lost)).unzip();
    // This is also how a stopped ovs-vswitchd appears.
    report.broken = failed(OVN_APPLIED)
        .filter(|c| c.reason == CONTROLLER_STALLED)
        .map(|c| c.message.clone());
    report.frozen = agent.or(failed(OVN_APPLIED)).map(|c| c.message.clone());
    for network in &status.networks {
        let is_default = NetworkName::from(network.name.as_str()).is_default();
        report.has_lost_routes |= is_default && network.expected > 0 && network.in_kernel == 0;
        let Some(paths) = &network.paths else {
            continue;
        };
        let tunnels = paths
            .failures
            .iter()
            .filter(|failure| failure.cause == Cause::TunnelDown.name());
        let unreachable = paths.unreachable_nodes.iter().filter(|_| is_default);
        let peers = tunnels.map(|failure| &failure.node).chain(unreachable);
        report
            .lost_peers
            .get_or_insert_default()
            .extend(peers.map(|name| NodeName::from(name.as_str())));
    }
    report
}
