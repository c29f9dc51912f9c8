//! The cluster-manager in adopt mode while OVN-Kubernetes' own route advertisements are, or may be, enabled.

use kube_tests::{ApiServer, tools, until};

use super::annotated::{mk_red, nodes};
use super::foreign::{announced, announces, beside};
use super::process::{Daemon, text, writes_of};
use crate::configuration::publish;

const REPORT: &str = "noverlay.io/ovn-route-advertisements";
const READY: &str =
    r#"noverlay.io/underlay-ready={"boot":"b","networks":{"default":["10.128.1.0/24"]}}"#;
const SUBNET: [&str; 1] = ["10.128.1.0/24"];
/// The template, and two objects for each of two nodes.
const FABRIC: usize = 5;
/// The route filter, which goes with the RouteAdvertisements.
const FILTER: usize = 1;

fn annotate(api: &ApiServer, node: &str, annotation: &str) {
    api.kubectl(&["annotate", "--overwrite", "node", node, annotation]);
}

/// Starts a manager on two nodes without a report.
fn start(api: &ApiServer) -> Daemon {
    nodes(api);
    annotate(api, "--all", &format!("{REPORT}-"));
    Daemon::start(api, "a", &api.kubeconfig("cluster-manager"), &beside())
}

/// Waits for these numbers of RouteAdvertisements and FRRConfigurations.
fn has(api: &ApiServer, wanted: [usize; 2]) {
    until(&format!("there are {wanted:?} objects"), 30, || {
        let seen = ["routeadvertisements", "frrconfigurations"].map(|kind| api.items(kind).len());
        (seen == wanted).then_some(()).ok_or(format!("{seen:?}"))
    });
}

/// Waits until a pass of the fabric has ended with this problem.
fn is_held(daemon: &Daemon, reason: &str) {
    until(&format!("the metrics have {reason}"), 30, || {
        let (_, metrics) = daemon.get("/metrics")?;
        let has = |line: &str| line.contains(reason) && line.ends_with(" 1");
        metrics.lines().any(has).then_some(()).ok_or(daemon.said())
    });
}

/// The manager's writes of RouteAdvertisements and FRRConfigurations.
fn writes(api: &ApiServer) -> Vec<(String, u64)> {
    let mut all = writes_of(api, "cluster-manager");
    all.retain(|(what, _)| {
        what.contains("routeadvertisements") || what.contains("frrconfigurations")
    });
    all
}

/// The annotation by which OVN-Kubernetes says that it has accepted the managed RouteAdvertisements.
fn acceptance(api: &ApiServer) -> String {
    let name = text(&api.items("routeadvertisements")[0], "/metadata/name");
    format!("k8s.ovn.org/route-advertisements=[{name:?}]")
}

fn annotate_attachment(api: &ApiServer, namespace: &str, name: &str, annotation: &str) {
    let kind = "network-attachment-definition";
    api.kubectl(&["annotate", kind, "-n", namespace, name, annotation]);
}

fn accept_for_the_default_network(api: &ApiServer) {
    api.apply(
        "{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: default, namespace: ovn-kubernetes}, spec: {config: '{}'}}",
    );
    annotate_attachment(api, "ovn-kubernetes", "default", &acceptance(api));
}

#[test]
fn the_fabric_exists_only_while_node_agents_report_the_feature_as_disabled() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let daemon = start(&api);
    is_held(&daemon, "AwaitingNodeAgents");
    annotate(&api, "n2", &format!("{REPORT}=enabled"));
    annotate(&api, "n1", &format!("{REPORT}=disabled"));
    is_held(&daemon, "RouteAdvertisementsEnabled");
    until("the Node has an event", 20, || {
        let events = api.items("events.events.k8s.io");
        let found = events.iter().any(|event| {
            event["reason"] == "RouteAdvertisementsEnabled" && event["regarding"]["name"] == "n2"
        });
        found.then_some(()).ok_or(daemon.said())
    });
    assert_eq!(writes(&api), []);

    annotate(&api, "n2", &format!("{REPORT}=disabled"));
    annotate(&api, "n1", READY);
    has(&api, [1, FABRIC + FILTER]);
    announces(&api, "n1", &SUBNET);

    // The feature is turned on later. Routes stay until the nodes have rolled back.
    annotate(&api, "n2", &format!("{REPORT}=enabled"));
    has(&api, [0, FABRIC]);
    assert_eq!(announced(&api, "n1"), SUBNET);
    annotate(&api, "n1", "noverlay.io/underlay-ready-");
    has(&api, [0, 0]);
}

#[test]
fn with_older_node_agents_an_advertisement_that_ovn_kubernetes_accepts_is_deleted() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let daemon = start(&api);
    annotate(&api, "n1", READY);
    has(&api, [1, FABRIC + FILTER]);
    announces(&api, "n1", &SUBNET);
    accept_for_the_default_network(&api);
    has(&api, [0, FABRIC]);
    is_held(&daemon, "RouteAdvertisementsEnabled");
    let removal = "k8s.ovn.org/route-advertisements-";
    annotate_attachment(&api, "ovn-kubernetes", "default", removal);
    annotate(&api, "n1", "noverlay.io/underlay-ready-");
    has(&api, [0, 0]);
    annotate(&api, "n1", &format!("{REPORT}=disabled"));
    has(&api, [1, FABRIC + FILTER]);
}

#[test]
fn a_tenants_annotation_holds_nothing_and_a_rollback_deletes_all_despite_a_real_one() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    nodes(&api);
    mk_red(&api);
    let daemon = Daemon::start(&api, "a", &api.kubeconfig("cluster-manager"), &beside());
    annotate(&api, "n1", READY);
    has(&api, [1, FABRIC + FILTER]);
    annotate_attachment(&api, "red", "red", &acceptance(&api));
    api.node("n3", "172.30.0.3");
    annotate(&api, "n3", "k8s.ovn.org/node-id=4");
    let subnets = r#"k8s.ovn.org/node-subnets={"default":["10.128.3.0/24"]}"#;
    annotate(&api, "n3", subnets);
    has(&api, [1, FABRIC + FILTER + 2]);

    accept_for_the_default_network(&api);
    is_held(&daemon, "AdvertisedByOvnKubernetes");
    let config = api.path("a.toml");
    let text = std::fs::read_to_string(&config).unwrap();
    publish(&config, &text.replace("\"no-overlay\"", "\"geneve\""));
    has(&api, [0, FABRIC + 2]);
    annotate(&api, "n1", "noverlay.io/underlay-ready-");
    has(&api, [0, 0]);
}
