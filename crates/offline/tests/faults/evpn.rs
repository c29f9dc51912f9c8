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

const ACTIVATE: &str = "neighbor 172.30.0.100 activate";

/// What the nodes read.
fn applied(objects: &Objects) -> Vec<Value> {
    let specs = objects.all(FRR).map(|object| object["spec"].clone());
    let annotated = objects.all(NODE).chain(objects.all(NAD));
    specs
        .chain(annotated.map(|object| object["metadata"]["annotations"].clone()))
        .collect()
}

fn unmanaged() -> Objects {
    let mut objects = guide("[198.18.10.0/24]", "[172.30.0.0/24]\n  mode: Unmanaged");
    settled(&mut objects);
    objects
}

#[test]
fn a_typo_in_an_unmanaged_vtep_is_reported_and_stops_no_tenant() {
    for (typo, expected) in [
        (
            "172.31.0.0/24",
            "no address in spec.cidrs, so it keeps 172.30.0.3",
        ),
        (
            "172.30.0.0/31",
            "no address in spec.cidrs, so it keeps 172.30.0.3",
        ),
        ("10.128.0.0/16", "a subnet of the default network"),
        ("0.0.0.0/0", "a subnet of the default network"),
        ("fd00:1::/64", "allowed: IPv4 ranges"),
        ("172.30.0/24", "spec.cidrs[0]"),
    ] {
        let mut objects = unmanaged();
        let before = applied(&objects);
        objects.get_mut(VTEP, "fabric").unwrap()["spec"]["cidrs"] = json!([typo]);
        let plans = format!("{:?}", settled(&mut objects));
        assert!(plans.contains(expected), "{typo}");
        assert_eq!(addresses(&objects), [Some(1), Some(2), Some(3)], "{typo}");
        assert_eq!(nodes_with(&objects, "vni 170"), 3, "{typo}");
        assert_eq!(nodes_with(&objects, "172.30.0.0/24"), 3, "{typo}");
        if !typo.starts_with("172.3") {
            assert_eq!(applied(&objects), before, "{typo}");
        }
        objects.get_mut(VTEP, "fabric").unwrap()["spec"]["cidrs"] = json!(["172.30.0.0/24"]);
        settled(&mut objects);
        assert_eq!(applied(&objects), before, "{typo}");
    }
}

#[test]
fn an_unmanaged_vtep_moves_each_node_once_it_has_a_new_address() {
    let mut objects = unmanaged();
    objects.get_mut(VTEP, "fabric").unwrap()["spec"]["cidrs"] = json!(["198.18.10.0/24"]);
    for (node, expected, old_ranges) in [
        (1, [11, 2, 3], 3),
        (2, [11, 12, 3], 3),
        (3, [11, 12, 13], 0),
    ] {
        let metadata = &mut objects.get_mut(NODE, &format!("n0{node}")).unwrap()["metadata"];
        metadata["annotations"][model::node::annotation::OTHER_ADDRESSES] =
            format!(r#"["198.18.10.1{node}"]"#).into();
        settled(&mut objects);
        assert_eq!(addresses(&objects), expected.map(Some));
        assert_eq!(nodes_with(&objects, "172.30.0.0/24"), old_ranges);
    }
}

#[test]
fn an_unreadable_attachment_is_rewritten_and_changes_no_route() {
    for pointer in ["/spec/config", "/metadata/annotations/noverlay.io~1evpn"] {
        let mut objects = guide("", "");
        settled(&mut objects);
        let before = (
            applied(&objects),
            objects.get(NAD, "depot/depot").unwrap()["spec"].clone(),
        );
        let attachment = objects.get_mut(NAD, "depot/depot").unwrap();
        *attachment.pointer_mut(pointer).unwrap() = "{".into();
        // Nodes wait for such a network. They would remove one with an unsupported transport.
        let why = api::read_attachment(attachment).undescribed;
        assert!(
            matches!(why, Some(model::user_network::Undescribed::Config(_))),
            "{why:?}"
        );
        settled(&mut objects);
        let spec = objects.get(NAD, "depot/depot").unwrap()["spec"].clone();
        assert_eq!((applied(&objects), spec), before, "{pointer}");
    }
}

fn take_networks(objects: &mut Objects) -> [Value; 2] {
    ["depot", "plant"].map(|name| {
        let network = objects.get(CUDN, name).unwrap().clone();
        objects.remove(CUDN, name);
        network
    })
}

#[test]
fn the_address_family_is_active_before_the_first_network_and_after_the_last() {
    let default = "  networkSelectors:\n  - networkSelectionType: DefaultNetwork\n";
    for (old, new) in [("", ""), ("  networkSelectors:\n", default)] {
        let mut objects = guide(old, new);
        let networks = take_networks(&mut objects);
        settled(&mut objects);
        let before = Vec::from_iter(objects.all(FRR).map(|object| object["spec"].clone()));
        assert_eq!(nodes_with(&objects, ACTIVATE), 3);
        assert_eq!(nodes_with(&objects, "vni"), 0);
        for network in networks {
            objects.put(network).unwrap();
        }
        settled(&mut objects);
        assert_eq!(nodes_with(&objects, ACTIVATE), 3);
        assert_eq!(nodes_with(&objects, "vni 170"), 3);
        take_networks(&mut objects);
        settled(&mut objects);
        assert!(objects.all(FRR).map(|object| &object["spec"]).eq(&before));
        objects.remove(VTEP, "fabric");
        settled(&mut objects);
        assert_eq!(nodes_with(&objects, "l2vpn"), 0);
    }
}

#[test]
fn sessions_that_may_serve_vrf_lite_get_the_family_only_with_a_network() {
    let vrf_lite = "    routers:\n    - {asn: 64512, vrf: red, neighbors: [{address: 192.0.2.1, asn: 65000}]}\n";
    let mut objects = guide("    routers:\n", vrf_lite);
    let [depot, _] = take_networks(&mut objects);
    settled(&mut objects);
    assert_eq!(nodes_with(&objects, "l2vpn"), 0);
    objects.put(depot).unwrap();
    settled(&mut objects);
    objects.remove(CUDN, "depot");
    settled(&mut objects);
    assert_eq!(nodes_with(&objects, ACTIVATE), 3);
    assert_eq!(nodes_with(&objects, "vni"), 0);
}
