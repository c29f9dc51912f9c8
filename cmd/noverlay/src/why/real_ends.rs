//! Finds the addresses that hide the real server of a connection: host ports and chained endpoints.

use std::net::SocketAddr;

use agent_services::decode;
use model::ObjectKey;
use plan_services::{Cluster, NodePorts};

use super::endpoint::{Endpoint, Place, key_of};
use super::flow::Port;
use super::frontend::{Entry, Frontend};
use crate::diagnosis::node_ports;
use crate::snapshot::Snapshot;

/// The frontend at a destination, unless it is reserved for the API server or a node.
fn unreserved(snapshot: &Snapshot, to: &Endpoint, port: Port) -> Option<plan_services::Frontend> {
    let ip = *to.addresses.first()?;
    let mut cluster = Cluster::default();
    cluster.node_addresses.extend(to.is_host().then_some(ip));
    let api = ObjectKey::new("default", "kubernetes");
    if let Some(object) = snapshot.slices.iter().find(|slice| key_of(*slice) == api) {
        let slice = decode::slice(object, "");
        for target in &slice.ports {
            let servers = slice.endpoints.iter();
            cluster
                .api_endpoints
                .extend(servers.map(|server| SocketAddr::new(server.ip, target.port)));
        }
    }
    let frontend = plan_services::Frontend {
        ip,
        protocol: port.protocol,
        port: port.number,
    };
    (!cluster.is_reserved(&frontend)).then_some(frontend)
}

/// The pod to which the client's switch sends a connection for a `hostPort`.
pub(super) fn host_port(
    snapshot: &Snapshot,
    [client, to]: [&Endpoint; 2],
    port: Port,
) -> Option<SocketAddr> {
    // The annotation outlasts `services = false`.
    let is_off = (snapshot.settings.iter()).any(|settings| !settings.pod_network.services);
    if is_off || !to.is_host() || !client.network()?.is_default() {
        return None;
    }
    node_ports::index(snapshot).host_port(&unreserved(snapshot, to, port)?)
}

/// Whether an endpoint is a frontend itself. The external and load-balancer IPs of `exempt` do not count.
pub(super) fn is_chained(
    snapshot: &Snapshot,
    nodes: &NodePorts,
    (to, port): (&Endpoint, Port),
    exempt: Option<&ObjectKey>,
) -> bool {
    if !to.is_host() && to.place != Place::External {
        return to.place == Place::Service;
    }
    unreserved(snapshot, to, port).is_some_and(|frontend| {
        nodes.host_port(&frontend).is_some()
            || Frontend::at(snapshot, to, port).is_some_and(|found| {
                matches!(found.entry, Entry::NodePort(_)) || Some(&found.key) != exempt
            })
    })
}
