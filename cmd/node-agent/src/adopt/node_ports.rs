//! Watches Services for NodePorts outside Kubernetes' default range.
//! In: all Services. Out: their ports. Invariant: a plan is requested only if the set of ports changes.
//! Not here: the policy that keeps these ports on Geneve (`plan_node::adopt::node_ports`).

use std::sync::Arc;

use agent_services::ServiceObject;
use kube_edge::Cache;
use plan_node::adopt::node_ports::{DEFAULT_RANGE, NodePorts};
use telemetry::Readiness;
use tokio::sync::{Notify, watch};

use crate::planned::FactsChanged;

/// The readiness check that fails while the Services may not be listed.
const CHECK: &str = "service access";
const DENIED: &str = "the node-agent may not list Services, so all TCP, UDP and SCTP traffic stays on Geneve; apply the ClusterRole noverlay-node-agent-adopt and its binding";

/// Keeps `ports` current. It stays `None` until the Services have been listed, or the API server has refused that.
pub(super) async fn run(
    kube: kube::Client,
    ports: watch::Sender<Option<NodePorts>>,
    facts: FactsChanged,
    readiness: Option<Readiness>,
) {
    let changed = Arc::new(Notify::new());
    let notify = Arc::clone(&changed);
    let cache = kube_edge::watch(kube::Api::all(kube), None, unusual_ports, move |_| {
        notify.notify_one();
    });
    loop {
        changed.notified().await;
        let now = read(&cache);
        if let Some(readiness) = &readiness {
            let is_denied = now == Some(NodePorts::Unknown);
            readiness.explain(CHECK, is_denied.then_some(DENIED));
            readiness.set(CHECK, !is_denied);
        }
        if ports.send_replace(now.clone()) != now {
            facts.note();
        }
    }
}

fn read(cache: &Cache<Vec<u16>>) -> Option<NodePorts> {
    if !cache.ready() {
        return cache.refused().map(|_| NodePorts::Unknown);
    }
    Some(NodePorts::Allocated(cache.with(|services| {
        let ports = services.values().flat_map(|service| &service.value);
        ports.copied().collect()
    })))
}

/// A Service's NodePorts outside the default range. Its `healthCheckNodePort` gets no flow on the bridge.
fn unusual_ports(service: &ServiceObject) -> Vec<u16> {
    let ports = service
        .spec
        .iter()
        .flat_map(|spec| spec.ports.iter().flatten());
    ports
        .filter_map(|port| u16::try_from(port.node_port?).ok())
        .filter(|port| *port != 0 && !DEFAULT_RANGE.contains(port))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_node_ports_outside_the_default_range_count() {
        let ports = [0, 8080, 29_999, 30_000, 32_767, 32_768, 70_000];
        let ports = ports.map(|port| json!({"port": 80, "nodePort": port}));
        let service = json!({"spec": {"ports": ports, "healthCheckNodePort": 9000}});
        let service = serde_json::from_value(service).unwrap();
        assert_eq!(unusual_ports(&service), [8080, 29_999, 32_768]);
        assert!(unusual_ports(&ServiceObject::default()).is_empty());
    }
}
