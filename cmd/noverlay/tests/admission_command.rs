//! `plan` and `frr render` admit objects as the API server would, and report what is wrong with files and configurations.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod folder;
mod ran;

use folder::{BUILD, FABRIC, Folder, assert_has, node, peer};
use ran::{Ran, noverlay};
use serde_json::{Value, json};

const SCHEMA_CASE: &str = "../../crates/offline/tests/ra-conformance/33-rejected-by-schema";

const NETWORK: &str = "\
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: shop}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}
  network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.60.0.0/16, hostSubnet: 24}]}}
---
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels:
    k8s.ovn.org/primary-user-defined-network:
";

fn plan(change: &str) -> Ran {
    Folder::new().plan(BUILD, &node(1).to_string(), change)
}

fn render(objects: &str) -> Ran {
    noverlay(&["frr", "render", "--node", "n1", "-f", "-"], objects)
}

#[test]
fn plan_rejects_the_objects_that_the_recorded_api_server_rejected() {
    let read = |name: &str| std::fs::read_to_string(format!("{SCHEMA_CASE}/{name}")).unwrap();
    let expected: Value = serde_saphyr::from_str(&read("expected.yaml")).unwrap();
    let rejected = expected["rejected"].as_array().unwrap();
    assert_eq!(rejected.len(), 12);
    let world = read("world.yaml");
    let adopt = "[ovn]\ntopology = adopt\n";
    for (ran, is_adopt_mode) in [
        (Folder::new().plan(adopt, &world, ""), true),
        (Folder::new().plan(adopt, "", &world), true),
        (plan(&world), false),
    ] {
        assert_eq!(ran.status, Some(1), "{}", ran.err);
        for object in rejected {
            let subject = format!(
                "{} {}",
                object["kind"].as_str().unwrap(),
                object["name"].as_str().unwrap()
            );
            // In build mode the cluster has noverlay's CRD, which allows `transport: Geneve`.
            let is_rejected = is_adopt_mode || object["name"] != "tunnel";
            let line = format!("{subject} would be rejected: spec");
            assert_eq!(ran.out.contains(&line), is_rejected, "{line}\n{}", ran.out);
            assert!(!is_rejected || !ran.out.contains(&format!("create {subject}\n")));
        }
    }
}

#[test]
fn a_decoding_error_names_the_file_the_object_and_the_field() {
    let mut labelled = node(2);
    labelled["metadata"]["labels"]["rack"] = 7.into();
    let mut addressed = node(2);
    addressed["status"]["addresses"][0]["address"] = json!(["192.0.2.2"]);
    let secret =
        "{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: a}, data: {password: '?'}}";
    for (object, name, field) in [
        (
            labelled.to_string(),
            "Node (n2)",
            "metadata.labels[rack]: must be a string, but is 7",
        ),
        (
            addressed.to_string(),
            "Node (n2)",
            "status.addresses[0].address: must be a string",
        ),
        (secret.to_owned(), "Secret (a/s)", "data.password: "),
        (
            peer(", toReceive: {allowed: {prefixes: [10.0.0.0/8]}}"),
            "FRRConfiguration (frr-k8s-system/tor)",
            "neighbors[0].toReceive.allowed.prefixes[0]: must be a map, but is \"10.0.0.0/8\"; allowed fields: ge, le, prefix",
        ),
    ] {
        let world = format!("{}\n{}", node(1), node(2));
        for (ran, file) in [
            (render(&object), "standard input, document 1"),
            (
                Folder::new().plan(FABRIC, &object, ""),
                "world.yaml, document 1",
            ),
            (
                Folder::new().plan(FABRIC, &world, &object),
                "change.yaml, document 1",
            ),
        ] {
            assert_eq!((ran.status, ran.out.as_str()), (Some(2), ""), "{}", ran.err);
            assert_has(&ran.err, &[file, name, field]);
        }
    }
}

#[test]
fn a_node_with_invalid_metadata_is_never_planned_as_deleted() {
    let mut invalid = node(2);
    invalid["metadata"]["labels"]["rack"] = "row 7".into();
    let ran = Folder::new().plan(
        FABRIC,
        &format!("{}{}", node(1), node(2)),
        &invalid.to_string(),
    );
    assert_eq!(ran.status, Some(1));
    assert_has(
        &ran.out,
        &[
            "nothing would be written",
            "Node n2 would be rejected: metadata.labels[rack]",
        ],
    );
    let ran = Folder::new().plan(FABRIC, &invalid.to_string(), "");
    assert_eq!((ran.status, ran.out.as_str()), (Some(2), ""));
}

#[test]
fn an_unknown_field_is_named_and_the_change_is_not_planned() {
    for (object, field) in [
        (
            peer("") + "  nodeSelector: {labelSelector: {rack: a}}\n",
            "spec.nodeSelector.labelSelector",
        ),
        (peer("") + "  nodeselector: {}\n", "spec.nodeselector"),
        (
            peer("").replace("name: tor", "name: tor, lables: {a: b}"),
            "metadata.lables",
        ),
        (peer("").replace("spec:", "specs:"), "specs"),
    ] {
        let wanted = format!(" {field}: unknown field; allowed: ");
        let ran = plan(&object);
        assert_eq!(ran.status, Some(1));
        assert_has(&ran.out, &["nothing would be written", &wanted]);
        let ran = render(&object);
        assert_eq!(ran.status, Some(1));
        assert_has(&ran.err, &["lint: UnknownField: ", &wanted]);
    }
}

#[test]
fn render_reports_what_the_api_server_would_reject() {
    for (object, wanted) in [
        (peer(", port: 70000"), "neighbors[0].port: must be at most"),
        (peer(", connectTime: 1500ms"), "neighbors[0].connectTime: "),
        (
            peer(", toAdvertise: {allowed: {mode: All}}"),
            "allowed: \"all\", \"filtered\"",
        ),
        (
            peer("").replace("name: tor", "name: ToR_1"),
            "metadata.name: \"ToR_1\" is invalid",
        ),
    ] {
        let ran = render(&object);
        assert_eq!((ran.status, ran.out.as_str()), (Some(1), ""), "{}", ran.err);
        assert_has(&ran.err, &["conflict: Rejected: ", wanted]);
    }
    let elsewhere = render(&(peer(", port: 70000") + "  nodeSelector: {matchLabels: {a: b}}\n"));
    assert_eq!(elsewhere.status, Some(1));
    assert_has(&elsewhere.err, &["lint: Rejected: "]);
}

#[test]
fn plan_applies_the_defaults_of_the_api_server() {
    // The namespace gets its name as a label, and a cluster-scoped object loses its namespace.
    let ran = plan(&NETWORK.replace("{name: shop}", "{name: shop, namespace: a}"));
    assert_eq!(ran.status, Some(0), "{}{}", ran.out, ran.err);
    assert_has(
        &ran.out,
        &[
            "create ClusterUserDefinedNetwork shop\n",
            "create NetworkAttachmentDefinition shop/shop\n",
        ],
    );
    let ran = plan(&peer("").replace(", namespace: frr-k8s-system", ""));
    assert_has(
        &ran.out,
        &[
            "create FRRConfiguration frr-k8s-system/tor",
            "frr.conf of node n1",
        ],
    );
    assert_has(&ran.err, &["has no namespace; assuming frr-k8s-system"]);
}

#[test]
fn plan_rejects_a_change_of_an_immutable_field() {
    let ran = Folder::new().plan(
        BUILD,
        NETWORK,
        &NETWORK.replace("role: Primary", "role: Secondary"),
    );
    assert_eq!(ran.status, Some(1));
    assert_has(
        &ran.out,
        &[
            "nothing would be written",
            "shop would be rejected: spec.network",
            "immutable",
        ],
    );
}

#[test]
fn a_dump_from_a_cluster_with_newer_crds_is_usable() {
    let stored = peer(", futureField: 1, port: 70000")
        .replace("name: tor", "name: tor, uid: u, resourceVersion: '7'");
    let mut node = node(1);
    node["metadata"]["uid"] = "v".into();
    node["spec"] = json!({"futureField": 1});
    let world = format!("{node}\n---\n{}", stored.replace(", port: 70000", ""));
    let ran = Folder::new().plan(BUILD, &world, "");
    assert_eq!(ran.status, Some(0), "{}{}", ran.out, ran.err);
    assert_has(
        &ran.err,
        &["warning: ", "neighbors[0].futureField: unknown field"],
    );
    // Only what a change touches is validated.
    let labelled = stored.replace("name: tor", "name: tor, labels: {a: b}");
    let ran = Folder::new().plan(BUILD, &stored, &labelled);
    assert_eq!(
        (ran.status, ran.out.as_str()),
        (Some(0), "change FRRConfiguration frr-k8s-system/tor\n")
    );
}

#[test]
fn a_kind_of_another_api_group_does_not_replace_ours() {
    let operator = json!({
        "apiVersion": "operator.openshift.io/v1", "kind": "Network", "metadata": {"name": "cluster"},
        "spec": {"additionalRoutingCapabilities": {"providers": ["FRR"]}, "defaultNetwork": {"ovnKubernetesConfig": {
            "transport": "NoOverlay", "routeAdvertisements": "Enabled",
            "noOverlayConfig": {"outboundSNAT": "Enabled", "routing": "Managed"},
            "bgpManagedConfig": {"asNumber": 64800, "bgpTopology": "FullMesh"},
        }}},
    });
    let config = json!({"apiVersion": "config.openshift.io/v1", "kind": "Network", "metadata": {"name": "cluster"}});
    let storage = json!({"apiVersion": "storage.example/v1", "kind": "Node", "metadata": {"name": "n1", "namespace": "a"}});
    let world = format!("{}{operator}{config}{storage}", node(1));
    let ran = Folder::new().plan(&format!("{BUILD}[openshift]\nenable = true\n"), &world, "");
    assert_eq!(ran.status, Some(0), "{}{}", ran.out, ran.err);
    assert_has(&ran.out, &["router bgp 64800"]);
    assert_has(
        &ran.err,
        &["Node objects of storage.example/v1 are ignored"],
    );
    for (from, to, wanted) in [
        ("/v1beta1", "/v1", "unknown apiVersion"),
        ("FRRConf", "FrrConf", "unknown kind"),
    ] {
        let object = peer("").replace(from, to);
        for ran in [plan(&object), render(&object)] {
            assert_eq!(ran.status, Some(2));
            assert_has(&ran.err, &[wanted]);
        }
    }
}

#[test]
fn plan_reports_lints_and_fails_if_something_would_not_load() {
    for (more, reason) in [
        (
            ", toReceive: {allowed: {prefixes: [{prefix: 10.0.0.0/8, le: 64}]}}",
            "PrefixLength: ",
        ),
        (", password: two words", "PasswordWhitespace: "),
    ] {
        let ran = plan(&peer(more));
        assert_eq!(ran.status, Some(1), "{}", ran.out);
        assert_has(&ran.out, &["problems:\n", reason, "(on node n1)"]);
    }
    let ran = plan(&peer(
        ", toReceive: {allowed: {prefixes: [{prefix: 10.0.0.1/8}]}}",
    ));
    assert_eq!(ran.status, Some(0), "{}", ran.out);
    assert_has(&ran.err, &["warning: PrefixSpelling: "]);
}

#[test]
fn plan_with_yaml_output_reports_problems_on_standard_error() {
    let folder = Folder::new();
    let config = folder.write("noverlay.conf", BUILD);
    let words = ["plan", "--config", &config, "--world", "-", "-o", "yaml"];
    let ran = noverlay(&words, &peer(", port: 70000"));
    assert_eq!(ran.status, Some(1));
    assert_has(&ran.err, &["would be rejected"]);
}

#[test]
fn plan_prints_the_warnings_of_the_configuration_file() {
    let ran = Folder::new().plan(
        &format!("{BUILD}[default]\ncluster-subnet = 10.0.0.0/16/24\n[defualt]\nmtu = 1\n"),
        "",
        "",
    );
    assert_eq!(ran.status, Some(0));
    assert_has(&ran.err, &["warning: ", "cluster-subnet", "defualt"]);
}
