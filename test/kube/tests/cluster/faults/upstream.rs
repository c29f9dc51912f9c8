//! Adopt mode with the CRDs that OVN-Kubernetes and frr-k8s publish, and with a status as OVN-Kubernetes writes it.
//!
//! The CRDs are built from the schemas recorded in `crates/api/tests/data`, which have no CEL rules. To use the published files
//! instead, set `NOVERLAY_UPSTREAM_CRDS` to their directories, separated by colons.

use kube_tests::{ApiServer, tools, top, until};
use serde_json::{Value, json};

use super::annotated::{ASKED, READY, mk_red, nodes, red, says};
use super::foreign::{announces, beside};
use super::process::{Daemon, text, writes_of};

const CUDN: &str = "clusteruserdefinednetworks";

/// A schema from a table of field paths, in which `[]` stands for list items and `{}` for map values.
fn schema(fields: &Value) -> Value {
    let mut root = json!({});
    for (path, attributes) in fields.as_object().unwrap() {
        let path = path.replace("[]", ".[]").replace("{}", ".{}");
        let steps = path.split('.').filter(|step| !step.is_empty());
        let field = steps.fold(&mut root, |parent, step| match step {
            "[]" => &mut parent["items"],
            "{}" => &mut parent["additionalProperties"],
            name => &mut parent["properties"][name],
        });
        for (name, value) in attributes.as_object().unwrap() {
            field[name] = value.clone();
        }
    }
    root
}

fn recorded(project: &str, plural: &str) -> String {
    let file = top().join(format!("crates/api/tests/data/{project}/{plural}.json"));
    let facts: Value = serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
    let kind = facts.get("kind").unwrap_or(&facts["names"]["kind"]);
    let schema = facts.get("fields").map_or(facts["schema"].clone(), schema);
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{}", text(&facts, "/group"))},
        "spec": {
            "group": facts["group"], "scope": facts["scope"], "names": {"kind": kind, "plural": plural},
            "versions": [{
                "name": facts["version"], "served": true, "storage": true,
                "subresources": facts["subresources"], "schema": {"openAPIV3Schema": schema},
            }],
        },
    });
    definition.to_string()
}

fn published(plural: &str) -> Option<String> {
    let directories = std::env::var_os("NOVERLAY_UPSTREAM_CRDS")?;
    let entries = std::env::split_paths(&directories).flat_map(|d| d.read_dir().unwrap());
    let mut files = entries.map(|entry| entry.unwrap().path());
    let file = files.find(|file| file.to_string_lossy().ends_with(&format!("_{plural}.yaml")));
    Some(std::fs::read_to_string(file.unwrap()).unwrap())
}

fn install(api: &ApiServer, project: &str, plurals: &[&str]) {
    for plural in plurals {
        let definition = published(plural).unwrap_or_else(|| recorded(project, plural));
        let apply = ["apply", "--server-side", "-f", "-"];
        api.try_kubectl_with(&apply, &definition).unwrap();
    }
}

/// Waits until the API server serves every kind and field that a daemon needs.
fn nothing_is_lacking(api: &ApiServer) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let kubeconfig = api.kubeconfig("cluster-manager");
    let client = runtime
        .block_on(kube_edge::connect(Some(&kubeconfig)))
        .unwrap();
    until("the CRDs lack nothing", 20, || {
        let lacking = runtime.block_on(daemon::crds::lacking(&client));
        let nothing = lacking == daemon::crds::Lacking::default();
        nothing.then_some(()).ok_or(format!("{lacking:?}"))
    });
}

/// OVN-Kubernetes applies its own condition together with all that it finds, without `observedGeneration`.
fn write_status_as_ovn_kubernetes(api: &ApiServer) {
    let mut conditions = red(api)["status"]["conditions"].as_array().unwrap().clone();
    for condition in &mut conditions {
        condition
            .as_object_mut()
            .unwrap()
            .remove("observedGeneration");
    }
    conditions.push(json!({
        "type": "NetworkCreated", "status": "True", "reason": "NetworkAttachmentDefinitionCreated",
        "message": "created", "lastTransitionTime": "2026-01-01T00:00:00Z",
    }));
    let object = json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": "ClusterUserDefinedNetwork",
        "metadata": {"name": "red"}, "status": {"conditions": conditions},
    });
    let manager = "--field-manager=user-defined-network-controller";
    let apply = [
        "apply",
        "--server-side",
        "--subresource=status",
        manager,
        "-f",
        "-",
    ];
    api.try_kubectl_with(&apply, &object.to_string()).unwrap();
}

fn status_writes(api: &ApiServer) -> usize {
    let writes = writes_of(api, "cluster-manager").into_iter();
    writes.filter(|(write, _)| write.contains(CUDN)).count()
}

#[test]
fn adopt_mode_works_with_the_published_crds_and_beside_a_second_field_manager() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    install(
        &api,
        "ovn-kubernetes",
        &["routeadvertisements", "egressips"],
    );
    let of_frr = ["frrconfigurations", "frrnodestates", "bgpsessionstates"];
    install(&api, "frr-k8s", &of_frr);
    for namespace in ["frr-k8s-system", "ovn-kubernetes"] {
        api.kubectl(&["create", "namespace", namespace]);
    }
    let overlay = top().join("manifests/overlays/with-ovn-kubernetes");
    api.kubectl(&["apply", "--server-side", "-k", overlay.to_str().unwrap()]);
    nodes(&api);
    api.kubectl(&["annotate", "node", "n1", READY]);

    // The default network needs neither NetworkAttachmentDefinitions nor ClusterUserDefinedNetworks.
    let daemon = Daemon::start(&api, "a", &api.kubeconfig("cluster-manager"), &beside());
    announces(&api, "n1", &["10.128.1.0/24"]);
    until("it is ready and says what to install", 20, || {
        let (log, (ready, _)) = (daemon.said(), daemon.get("/readyz")?);
        let advice = ["install Multus", "enable network segmentation"];
        let advised = advice.iter().all(|advice| log.contains(advice));
        (advised && ready.contains(" 200 "))
            .then_some(())
            .ok_or(log)
    });

    install(&api, "ovn-kubernetes", &[CUDN]);
    api.install("k8s.cni.cncf.io_network-attachment-definitions.yaml");
    nothing_is_lacking(&api);
    mk_red(&api);
    api.kubectl(&["annotate", CUDN, "red", ASKED]);
    announces(&api, "n1", &["10.128.1.0/24", "10.150.1.0/24"]);
    says(&api, "True NoOverlayTransportAccepted");

    write_status_as_ovn_kubernetes(&api);
    api.kubectl(&["annotate", CUDN, "red", "noverlay.io/no-overlay-"]);
    says(&api, "");
    let status = &red(&api)["status"];
    assert_eq!(status["conditions"].as_array().unwrap().len(), 1);
    assert_eq!(status["conditions"][0]["type"], "NetworkCreated");
    api.kubectl(&["annotate", "node", "n1", "noverlay.io/underlay-ready-"]);
    announces(&api, "n1", &[]);
    let before = status_writes(&api);
    let ready = r#"noverlay.io/underlay-ready={"boot":"b","networks":["default"]}"#;
    api.kubectl(&["annotate", "node", "n1", ready]);
    announces(&api, "n1", &["10.128.1.0/24"]);
    assert_eq!(status_writes(&api), before, "the status is final");
}
