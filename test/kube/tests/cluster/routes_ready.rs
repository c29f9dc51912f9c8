//! The condition `RoutesReady` and the printer columns, with the real cluster-manager on a real API server.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::collections::{BTreeMap, BTreeSet};

use kube_tests::{ApiServer, tools, until};
use model::{NodeName, Prefix, route_digest};
use serde_json::{Value, json};

use crate::harness::{Manager, planned_writes};

const BLUE: &str = "\
{apiVersion: v1, kind: Namespace, metadata: {name: blue, labels: {tenant: blue, k8s.ovn.org/primary-user-defined-network: ''}}}
---
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: blue}
spec:
  namespaceSelector: {matchLabels: {tenant: blue}}
  network:
    topology: Layer3
    layer3: {role: Primary, subnets: [{cidr: 10.60.0.0/16, hostSubnet: 24}]}
    transport: NoOverlay
    noOverlay: {outboundSNAT: Enabled, routing: Managed}
";

/// Complete reports of both networks, as soon as the nodes have their subnets.
fn complete_reports(api: &ApiServer) -> Result<Vec<Value>, String> {
    let nodes = api.items("nodes").into_iter();
    let nodes = nodes.map(|node| api::decode_node(&serde_json::from_value(node).unwrap()));
    let nodes: Vec<_> = nodes.collect();
    let mut entries: BTreeMap<NodeName, Vec<Value>> = BTreeMap::new();
    for network in ["default", "cluster_udn_blue"] {
        let mut subnets: BTreeMap<NodeName, BTreeSet<Prefix>> = BTreeMap::new();
        for node in &nodes {
            let own = node
                .subnets
                .known()
                .and_then(|all| all.get(&network.into()));
            let own = own.ok_or(format!("{} has no subnet of {network}", node.name))?;
            subnets.insert(node.name.clone(), own.iter().copied().collect());
        }
        for (node, digest) in route_digest::complete(&subnets) {
            let entry = json!({"name": network, "expected": 1, "inKernel": 1, "inOvn": 1, "imported": 1, "digest": digest});
            entries.entry(node).or_default().push(entry);
        }
    }
    let reports = entries.into_iter().map(|(node, networks)| {
        json!({"apiVersion": "noverlay.io/v1alpha1", "kind": "NodeRoutes", "metadata": {"name": node.as_str()},
            "spec": {}, "status": {"networks": networks, "version": "0.1.0"}})
    });
    Ok(reports.collect())
}

fn write_status(api: &ApiServer, report: &Value) {
    let apply = ["apply", "--server-side", "--subresource=status", "-f", "-"];
    api.try_kubectl_with(&apply, &report.to_string()).unwrap();
}

fn heartbeat(api: &ApiServer, renew_time: &str, seconds: u32) {
    api.apply(&format!(
        "{{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {{name: node-agent-n1, namespace: noverlay-system, \
         labels: {{app.kubernetes.io/name: node-agent}}}}, spec: {{holderIdentity: n1, renewTime: '{renew_time}', leaseDurationSeconds: {seconds}}}}}"
    ));
}

/// The output of `kubectl get`, with single spaces.
fn table(api: &ApiServer, kinds: &str) -> String {
    let text = api.output(&["get", kinds, "-A", "-o", "wide"]);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn shows(api: &ApiServer, texts: &[&str]) {
    until(&format!("kubectl get shows {texts:?}"), 10, || {
        let table = table(api, "cudn,ra");
        let has_all = texts.iter().all(|text| table.contains(text));
        has_all.then_some(()).ok_or(table)
    });
}

fn wait_for_all(api: &ApiServer) {
    let condition = "--for=condition=RoutesReady";
    api.kubectl(&["wait", condition, "cudn,ra", "--all", "--timeout=60s"]);
}

/// The writes of the main loop, other than those of its Lease and events.
fn main_loop_writes(api: &ApiServer) -> usize {
    let writes = api.audited().into_iter().filter(|event| {
        let uri = event["requestURI"].as_str().unwrap();
        uri.contains("fieldManager=noverlay-cluster-manager") && !uri.contains("/leases")
    });
    writes.count()
}

#[test]
fn the_condition_follows_reports_and_heartbeats_and_disturbs_no_other_writer() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    api.node("n1", "172.30.0.1");
    api.node("n2", "172.30.0.2");
    api.apply(BLUE);
    let manager = Manager::start(&api, "a");
    let reports = until("the nodes have subnets", 30, || complete_reports(&api));
    api.apply(&format!("{}\n{}", reports[0], reports[1]));
    write_status(&api, &reports[0]);
    shows(&api, &["1/2 nodes; n2 has no NodeRoutes report"]);
    write_status(&api, &reports[1]);
    wait_for_all(&api);
    let header = "NAME STATUS READY SESSIONS AGE ROUTES";
    shows(&api, &["blue Layer3 True True", "Accepted True", header]);
    assert!(table(&api, "frrconfigurations").contains(" n2 "));
    let before = main_loop_writes(&api);

    let mut broken = reports[1].clone();
    broken["status"]["networks"][1]["inOvn"] = json!(0);
    broken["status"]["networks"][1]["missing"] = json!(["n1 10.60.0.0/24: in kernel, not in OVN"]);
    write_status(&api, &broken);
    let gap = "1/2 nodes; n2 lacks 10.60.0.0/24: in kernel, not in OVN";
    let summary = "0/1 user-defined networks; see ClusterUserDefinedNetwork blue";
    shows(&api, &["blue Layer3 True False", gap, summary, "2/2 nodes"]);

    // The node's clock is far ahead, and only a timer can notice the expiry.
    heartbeat(&api, "2100-01-01T00:00:00.000000Z", 2);
    shows(&api, &["1/2 nodes; n1 has stopped reporting"]);
    // After a downgrade, the node-agent reports no version and its Lease is a leftover.
    let mut older = reports[0].clone();
    older["status"].as_object_mut().unwrap().remove("version");
    write_status(&api, &older);
    write_status(&api, &reports[1]);
    wait_for_all(&api);
    write_status(&api, &reports[0]);
    shows(&api, &["1/2 nodes; n1 has stopped reporting"]);
    heartbeat(&api, "2000-01-01T00:00:00.000000Z", 600);
    wait_for_all(&api);
    assert_eq!(main_loop_writes(&api), before);
    assert_eq!(planned_writes(&api), [""; 0]);

    // A RouteAdvertisements that advertises nothing loses the condition.
    api.apply(
        "{apiVersion: k8s.ovn.org/v1, kind: RouteAdvertisements, metadata: {name: idle}, spec: {advertisements: [PodNetwork], \
         nodeSelector: {}, frrConfigurationSelector: {matchLabels: {use: none}}, networkSelectors: [{networkSelectionType: DefaultNetwork}]}}",
    );
    let stale = json!({"type": "RoutesReady", "status": "True", "reason": "RoutesReady", "message": "2/2 nodes", "lastTransitionTime": "2000-01-01T00:00:00Z"});
    let idle = json!({"apiVersion": "k8s.ovn.org/v1", "kind": "RouteAdvertisements", "metadata": {"name": "idle"}, "status": {"conditions": [stale]}});
    write_status(&api, &idle);
    until("only the main loop's conditions are left", 10, || {
        let path = "jsonpath={.status.conditions[*].type}";
        let kinds = api.output(&["get", "ra", "idle", "-o", path]);
        (kinds == "Accepted Complete").then_some(()).ok_or(kinds)
    });
    manager.stop();
}
