//! `plan` shows the real effect of a change, and fails for input that cannot work.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod folder;
mod previewed;
mod ran;

use folder::{BUILD, FABRIC, Folder, assert_has, node, peer};
use ran::Ran;
use serde_json::{Value, json};

const ADVERTISEMENT: &str = "apiVersion: k8s.ovn.org/v1\nkind: RouteAdvertisements\nmetadata: {name: pods}\n\
    spec: {advertisements: [PodNetwork], nodeSelector: {}, frrConfigurationSelector: {}, networkSelectors: [{networkSelectionType: DefaultNetwork}]}\n";

#[track_caller]
fn plan(config: &str, world: &[&str], change: &str, status: i32) -> Ran {
    let ran = Folder::new().plan(config, &world.join("\n---\n"), change);
    assert_eq!(ran.status, Some(status), "{}{}", ran.out, ran.err);
    ran
}

fn allocated(subnet: &str) -> Value {
    let mut node = node(1);
    node["metadata"]["annotations"] = json!({"k8s.ovn.org/node-id": "2", "k8s.ovn.org/node-subnets": json!({"default": [subnet]}).to_string()});
    node
}

#[test]
fn a_label_is_removed_if_the_last_apply_set_it() {
    let advertisement = ADVERTISEMENT.replace(
        "ConfigurationSelector: {}",
        "ConfigurationSelector: {matchLabels: {a: b}}",
    );
    let with = |metadata: &str, status| {
        let source = peer("").replace(
            "name: tor",
            &format!("name: tor, labels: {{a: b}}{metadata}"),
        );
        plan(
            BUILD,
            &[&node(1).to_string(), &source, &advertisement],
            &peer(""),
            status,
        )
    };
    let managed = r#", managedFields: [{manager: kubectl, operation: Apply, fieldsV1: {"f:metadata": {"f:labels": {"f:a": {}}}}}]"#;
    let annotated = r#", annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"metadata":{"labels":{"a":"b"}}}'}"#;
    for metadata in [managed, annotated] {
        assert_has(
            &with(metadata, 1).out,
            &[
                "change RouteAdvertisements pods (status)",
                "no FRRConfigurations selected",
            ],
        );
    }
    let ran = with(&managed.replace("kubectl", "helm"), 0);
    assert_eq!(ran.out + &ran.err, "nothing would be written\n");
    assert_has(&with("", 0).err, &["omits metadata.labels.a,"]);
}

#[test]
fn adopt_mode_shows_the_advertisements_and_only_the_managers_writes() {
    let managed = FABRIC.replace("build", "adopt");
    let annotated = ADVERTISEMENT.replace(
        "name: pods",
        "name: pods, annotations: {noverlay.io/outbound-snat: enabled}",
    );
    let mut node = allocated("10.240.7.0/24");
    for (config, change) in [
        (managed.clone(), ""),
        (managed.replace("= managed", "= unmanaged"), ADVERTISEMENT),
        (managed.replace("= no-overlay", "= geneve"), &annotated),
    ] {
        let ran = plan(&config, &[&node.to_string(), &peer("")], change, 0);
        assert_has(&ran.out, &["+  network 10.240.7.0/24"]);
        assert_has(&ran.err, &["assumes that the node-agents"]);
        assert!(
            !ran.out.contains("NetworkAttachmentDefinition"),
            "{}",
            ran.out
        );
    }
    node["metadata"]["annotations"]["noverlay.io/ovn-route-advertisements"] = "enabled".into();
    assert!(
        !plan(&managed, &[&node.to_string()], "", 1)
            .out
            .contains("create ")
    );
}

#[test]
fn a_given_secret_must_be_usable() {
    let (node, source) = (node(1).to_string(), peer(", passwordSecret: {name: md5}"));
    plan(BUILD, &[&node], &source, 0);
    for (fields, status, words) in [
        (
            "type: kubernetes.io/basic-auth, stringData: {password: a}",
            0,
            "create Secret",
        ),
        ("stringData: {password: a}", 1, "of type Opaque"),
        (
            "type: kubernetes.io/basic-auth, stringData: {username: a}",
            1,
            "has no key password",
        ),
        (
            "type: kubernetes.io/basic-auth, data: {password: YQo=}",
            1,
            "control character",
        ),
    ] {
        let secret = format!(
            "{{apiVersion: v1, kind: Secret, metadata: {{name: md5, namespace: frr-k8s-system}}, {fields}}}"
        );
        assert_has(
            &plan(BUILD, &[&node, &source], &secret, status).out,
            &[words],
        );
        plan(BUILD, &[&node, &secret], &source, status);
    }
}

#[test]
fn the_config_map_in_a_change_replaces_the_configuration() {
    let with = |more: &str, status| {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "noverlay-config-7h2", "namespace": "noverlay-system"},
            "data": {"noverlay.conf": format!("{FABRIC}{more}")}});
        plan(FABRIC, &[&node(1).to_string()], &map.to_string(), status)
    };
    assert_has(
        &with("[bgp-managed]\nas-number = 64600", 0).out,
        &["-router bgp 64512", "+router bgp 64600"],
    );
    assert_has(
        &with("[default]\nmtu = large", 2).err,
        &["noverlay-config-7h2", "mtu"],
    );
    assert_has(
        &plan("[ovn]\nnetworks = own", &[], "", 2).err,
        &["networks = own cannot be used"],
    );
}

#[test]
fn a_misspelled_kind_or_group_is_an_error_and_a_real_one_is_not() {
    for (version, kind, status) in [
        ("k8s.ovn.org/v1", "RouterAdvertisements", 2),
        ("k8s.ovn.org/v1", "CUDN", 2),
        ("k8s.ovn.io/v1", "EgressIP", 2),
        ("frrk8s.metallb.io/v1beta1", "FRRConfig", 2),
        ("metallb.io/v1beta1", "FRRConfiguration", 2),
        ("v1", "Ndoe", 2),
        ("v1", "Pod", 0),
        ("k8s.ovn.org/v1", "NetworkQoS", 0),
        ("frrk8s.metallb.io/v1beta1", "FRRK8sConfiguration", 0),
    ] {
        plan(
            BUILD,
            &[],
            &format!("{{apiVersion: {version}, kind: {kind}, metadata: {{name: a}}}}"),
            status,
        );
    }
}

#[test]
fn all_ranges_are_compared_with_each_other_and_with_the_nodes() {
    for (keys, words) in [
        (
            "[kubernetes]\nservice-cidrs = 192.0.0.0/16",
            "service-cidrs 192.0.0.0/16 overlaps 192.0.2.1",
        ),
        (
            "[kubernetes]\nservice-cidrs = 100.64.0.0/20",
            "overlaps [gateway] v4-join-subnet",
        ),
        (
            "[kubernetes]\nservice-cidrs = 100.88.0.0/20",
            "overlaps [clustermanager] v4-transit-subnet",
        ),
        (
            "[gateway]\nv4-masquerade-subnet = 100.64.0.0/17",
            "overlaps [gateway] v4-masquerade-subnet",
        ),
        (
            "[gateway]\nv4-join-subnet = 192.0.0.0/16",
            "an address of node n1",
        ),
    ] {
        assert_has(
            &plan(&format!("{BUILD}{keys}"), &[&node(1).to_string()], "", 1).out,
            &[words],
        );
    }
    // OVN-Kubernetes may use another join subnet than the default.
    assert_has(
        &plan("[kubernetes]\nservice-cidrs = 100.64.0.0/20", &[], "", 0).err,
        &["v4-join-subnet"],
    );
}

#[test]
fn a_new_subnet_contains_no_node_address_and_an_existing_one_stays() {
    let config = FABRIC.replace("10.240.0.0/16/24", "192.0.2.0/24/26")
        + "[kubernetes]\nno-hostsubnet-nodes = kubernetes.io/hostname=n70\n";
    let ran = plan(
        &config,
        &[&node(1).to_string(), &node(70).to_string()],
        "",
        1,
    );
    assert_has(&ran.out, &["network 192.0.2.128/26"]);
    let ran = plan(&config, &[&allocated("192.0.2.0/26").to_string()], "", 1);
    assert_has(&ran.out, &["network 192.0.2.0/26"]);
}

#[test]
fn the_content_of_an_unrelated_kind_is_not_shown() {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "app", "namespace": "shop"}, "data": {"dsn": "hush"}});
    let folder = Folder::new();
    let config = folder.write("noverlay.conf", FABRIC);
    let world = folder.write("world.json", node(1).to_string());
    let file = folder.write("change.json", map.to_string());
    let ran = ran::noverlay(
        &[
            "plan", "--diff", "--config", &config, "--world", &world, "-f", &file,
        ],
        "",
    );
    assert_has(&ran.out, &["ConfigMap shop/app"]);
    assert!(!ran.out.contains("hush"), "{}", ran.out);
}
