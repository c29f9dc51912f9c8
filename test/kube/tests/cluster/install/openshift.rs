//! The commands of docs/install-openshift.md, on an API server with the kinds that OpenShift's network operator installs.

use kube_tests::{ApiServer, tools, top, until};
use serde_json::{Value, json};

use super::{SYSTEM, configured_manager, container, follow, foreign};
use crate::guides::announces;
use crate::page::{AGENT_REPORT, blocks, run};

const SECTION: &str = "Install on OpenShift";
const RA_CRD: &str = "routeadvertisements.k8s.ovn.org";

const MACHINE_CONFIG: &str = "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, \
    metadata: {name: machineconfigs.machineconfiguration.openshift.io}, spec: {group: machineconfiguration.openshift.io, scope: Cluster, \
    names: {kind: MachineConfig, plural: machineconfigs}, versions: [{name: v1, served: true, storage: true, \
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}";

fn set_operator_object(api: &ApiServer, config: &Value) {
    let object = json!({"apiVersion": "operator.openshift.io/v1", "kind": "Network", "metadata": {"name": "cluster"},
        "spec": {"defaultNetwork": {"type": "OVNKubernetes", "ovnKubernetesConfig": config},
        "additionalRoutingCapabilities": {"providers": ["FRR"]}}});
    until("the kind is served", 20, || {
        api.try_kubectl_with(&["apply", "-f", "-"], &object.to_string())
    });
}

/// Whether RBAC allows one of noverlay's ServiceAccounts a request.
fn is_allowed(api: &ApiServer, account: &str, attributes: &Value) -> bool {
    let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": {
        "user": format!("system:serviceaccount:{SYSTEM}:{account}"), "resourceAttributes": attributes}});
    let words = ["create", "-f", "-", "-o", "jsonpath={.status.allowed}"];
    api.try_kubectl_with(&words, &review.to_string()).unwrap() == "true"
}

fn pods_can_start(api: &ApiServer) {
    let may_use = |account: &str, name: &str| {
        let attributes = json!({"namespace": SYSTEM, "verb": "use", "group": "security.openshift.io",
            "resource": "securitycontextconstraints", "name": name});
        is_allowed(api, account, &attributes)
    };
    assert!(may_use("node-agent", "privileged"));
    assert!(may_use("cluster-manager", "hostnetwork-v2"));
    assert!(!may_use("cluster-manager", "privileged"));
    let agent = &api.items("daemonsets")[0];
    let context = &container(agent)["securityContext"];
    assert_eq!(context["seLinuxOptions"]["type"], "spc_t");
    assert_eq!(context["capabilities"]["add"][2], "DAC_OVERRIDE");
    let manager = &api.items("deployments")[0];
    let context = &container(manager)["securityContext"];
    assert_eq!(context["runAsUser"], Value::Null);
    assert_eq!(context["runAsNonRoot"], true);
    let volumes = agent["spec"]["template"]["spec"]["volumes"].as_array();
    for map in volumes.unwrap().iter().map(|volume| &volume["configMap"]) {
        if let Some(name) = map["name"].as_str().filter(|_| map["optional"] != true) {
            api.kubectl(&["get", "configmap", name, "-n", SYSTEM]);
        }
    }
}

fn both_pools_get_loose_reverse_path_filtering(api: &ApiServer) {
    let objects = api.items("machineconfigs");
    assert_eq!(objects.len(), 2);
    for (object, role) in objects.iter().zip(["master", "worker"]) {
        let labels = &object["metadata"]["labels"];
        assert_eq!(labels["machineconfiguration.openshift.io/role"], role);
        let file = &object["spec"]["config"]["storage"]["files"][0];
        assert_eq!(file["path"], "/etc/sysctl.d/90-noverlay.conf");
        let source = file["contents"]["source"].as_str().unwrap();
        let source = source.replace("%20", " ").replace("%3D", "=");
        assert_eq!(source, "data:,net.ipv4.conf.br-ex.rp_filter = 2%0A");
    }
}

#[test]
fn the_page_installs_noverlay_while_the_operators_route_advertisements_are_off() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    foreign(&api);
    api.apply(MACHINE_CONFIG);
    let prepare = blocks("install-openshift.md", SECTION, "sh").remove(0);
    set_operator_object(&api, &json!({"routeAdvertisements": "Enabled"}));
    run(&api, &top(), &prepare).unwrap_err();
    // In this state, the operator does not install the kind.
    set_operator_object(&api, &json!({"routeAdvertisements": "Disabled"}));
    api.delete_crd(RA_CRD);
    run(&api, &top(), &prepare).unwrap();
    follow(&api, SECTION, &[None, None, Some(0), Some(1)], || {
        let node = [
            "k8s.ovn.org/node-id=2",
            r#"k8s.ovn.org/node-subnets={"default":["10.128.0.0/23"]}"#,
            r#"noverlay.io/underlay-ready={"boot":"b","networks":{"default":["10.128.0.0/23"]}}"#,
        ];
        api.kubectl(&[&["annotate", "node", "n1"][..], &node].concat());
        announces(&api, &["10.128.0.0/23"]);
        for object in api.items("frrconfigurations") {
            assert_eq!(object["metadata"]["namespace"], "openshift-frr-k8s");
        }
        assert_eq!(api.items("validatingadmissionpolicybindings").len(), 6);
        let annotate = json!({"verb": "annotate-gateway", "resource": "nodes"});
        assert!(!is_allowed(&api, "node-agent", &annotate));
        pods_can_start(&api);
        both_pools_get_loose_reverse_path_filtering(&api);
    });
    let remaining = api.items("routeadvertisements,frrconfigurations,machineconfigs");
    assert!(remaining.is_empty(), "{remaining:?}");
}

#[test]
fn the_overlay_still_takes_its_settings_from_the_operators_object() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    foreign(&api);
    let config = json!({"routeAdvertisements": "Enabled", "transport": "NoOverlay",
        "noOverlayConfig": {"outboundSNAT": "Enabled", "routing": "Managed"}, "bgpManagedConfig": {"bgpTopology": "FullMesh"}});
    set_operator_object(&api, &config);
    api.node("n1", "192.0.2.1");
    api.kubectl(&["annotate", "node", "n1", AGENT_REPORT]);
    let apply = "kubectl apply --server-side -k manifests/overlays/openshift";
    run(&api, &top(), apply).unwrap();
    let _running = configured_manager(&api);
    until("the operator's settings are applied", 30, || {
        api.try_kubectl(&["get", "configmap", "noverlay-operator", "-n", SYSTEM])?;
        let names = api.try_kubectl(&["get", RA_CRD, "-o", "name"])?;
        (names.lines().count() == 1).then_some(()).ok_or(names)
    });
    pods_can_start(&api);
}
