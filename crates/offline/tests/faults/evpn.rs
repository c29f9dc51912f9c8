//! The objects of docs/evpn.md, and mistakes in them.

use offline::kind::{CUDN, FRR, NAD, NODE, RA, VTEP};
use offline::{Objects, Plans, settle};
use serde_json::{Value, json};
use settings::Settings;

use crate::cluster::{cluster, grow};

fn settings() -> Settings {
    let mut settings = crate::cluster::settings("full-mesh");
    settings.pod_network.cni = true;
    settings
}

fn guide(old: &str, new: &str) -> Objects {
    let mut objects = cluster(3);
    let text = include_str!("../../../../docs/evpn.md").replace(old, new);
    for block in text.split("<<'END'\n").skip(1) {
        objects
            .read(block.split_once("\nEND\n").unwrap().0)
            .unwrap();
    }
    for name in ["depot", "plant"] {
        objects.get_mut("Namespace", name).unwrap()["metadata"]["labels"]["kubernetes.io/metadata.name"] =
            name.into();
    }
    objects
}

fn settled(objects: &mut Objects) -> Plans {
    settle(&settings(), objects).unwrap()
}

/// The last byte of each node's address.
fn addresses(objects: &Objects) -> Vec<Option<u8>> {
    let last = |node: &Value| {
        let text = node["metadata"]["annotations"]["k8s.ovn.org/vteps"].as_str()?;
        let all: Value = serde_json::from_str(text).unwrap();
        all["fabric"]["ips"][0]
            .as_str()?
            .rsplit('.')
            .next()?
            .parse()
            .ok()
    };
    objects.all(NODE).map(last).collect()
}

fn nodes_with(objects: &Objects, line: &str) -> usize {
    objects
        .all(FRR)
        .filter(|object| object["spec"].to_string().contains(line))
        .count()
}

#[test]
fn nodes_keep_their_addresses_while_others_come_and_go() {
    let mut objects = guide("", "");
    assert!(format!("{:?}", settled(&mut objects)).contains("EVPNTransportAccepted"));
    assert_eq!(nodes_with(&objects, "route-target export 65000:170"), 3);
    objects.remove(NODE, "n01");
    grow(&mut objects, 4);
    settled(&mut objects);
    assert_eq!(addresses(&objects), [Some(2), Some(3), Some(1)]);
}

#[test]
fn an_unmanaged_vtep_skips_only_the_node_without_an_address() {
    let mut objects = guide("[198.18.10.0/24]", "[172.30.0.2/31]\n  mode: Unmanaged");
    assert!(
        format!("{:?}", settled(&mut objects)).contains("node n01 has no address in spec.cidrs")
    );
    assert_eq!(addresses(&objects), [None, Some(2), Some(3)]);
    assert_eq!(nodes_with(&objects, "vni 170"), 2);
    assert_eq!(nodes_with(&objects, "172.30.0.2/32"), 0);
}

#[test]
fn a_mistake_is_named_and_advertises_no_tenant() {
    for (old, new, expected) in [
        ("vtep: fabric", "vtep: other", "VTEPNotFound"),
        (
            "198.18.10.0/24",
            "10.128.5.0/24",
            "a subnet of the default network",
        ),
        ("198.18.10.0/24", "172.30.0.0/25", "an address of node n01"),
        ("198.18.10.0/24", "'fd00:1::/64'", "allowed: IPv4 ranges"),
        ("targetVRF: auto", "", "needs spec.targetVRF auto"),
        ("172.30.0.100", "fd00:30::64", "IPv4 or unnumbered neighbor"),
        (
            "{name: depot, labels: {fabric: evpn}}",
            "{name: depot}",
            "EVPNRouteAdvertisementsIsMissing",
        ),
    ] {
        let mut objects = guide(old, new);
        assert!(
            format!("{:?}", settled(&mut objects)).contains(expected),
            "{expected}"
        );
        assert_eq!(nodes_with(&objects, "10.170."), 0, "{expected}");
    }
}

#[test]
fn a_running_network_keeps_its_vni_and_its_vtep() {
    let mut objects = guide("vni: 171", "vni: 170");
    let rival = objects.get(CUDN, "plant").unwrap().clone();
    objects.remove(CUDN, "plant");
    settled(&mut objects);
    objects.put(rival).unwrap();
    objects.get_mut(VTEP, "fabric").unwrap()["spec"]["cidrs"] =
        json!(["198.18.10.0/24", "10.128.0.0/16"]);
    assert!(
        format!("{:?}", settled(&mut objects))
            .contains("which ClusterUserDefinedNetwork depot uses")
    );
    assert_eq!(objects.get(NAD, "plant/plant"), None);
    assert_eq!(nodes_with(&objects, "vni 170"), 3);
    objects.remove(RA, "evpn");
    settled(&mut objects);
    assert_eq!(nodes_with(&objects, "evpn"), 0);
}
