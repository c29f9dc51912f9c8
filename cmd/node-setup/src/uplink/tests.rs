//! Uplink selection and the order of the steps. `tests/node` runs the steps on a real kernel.

use serde_json::{from_value, json};

use super::steps::{Datapath, Kind, Record, Step};
use super::*;

fn links() -> Vec<Link> {
    let link = |name: &str, kind: &str, address: &str| {
        json!({"ifname": name, "link_type": kind, "address": "02:00:00:00:00:01", "mtu": 9000, "addr_info": [
            {"local": address, "prefixlen": 24, "scope": "global"},
            {"local": "fe80::1", "prefixlen": 64, "scope": "link"},
            {"local": "fd00::99", "prefixlen": 64, "scope": "global", "temporary": true},
        ]})
    };
    from_value(json!([
        link("wg0", "none", "10.1.0.1"),
        link("eth0", "ether", "192.0.2.1"),
        link("eth1", "ether", "198.51.100.1"),
    ]))
    .unwrap()
}

fn routes() -> Vec<Route> {
    from_value(json!([
        {"dst": "default", "gateway": "198.51.100.254", "dev": "eth1", "metric": 200},
        {"dst": "default", "gateway": "192.0.2.254", "dev": "eth0", "metric": 100},
        {"dst": "default", "gateway": "fe80::9", "dev": "eth0", "ipv6": true},
        {"dst": "10.244.1.0/24", "gateway": "192.0.2.2", "dev": "eth0", "protocol": "186"},
        {"dst": "192.0.2.0/24", "dev": "eth0", "protocol": "2", "scope": "253"},
        {"type": "2", "dst": "192.0.2.1", "dev": "eth0", "table": "255"},
    ]))
    .unwrap()
}

fn select(routes: &[Route], node: &str) -> Result<Uplink> {
    Uplink::select(&links(), routes, node.parse().unwrap())
}

pub(crate) fn record(datapath: Datapath) -> Record {
    Record {
        bridge: "br-ex".to_owned(),
        kind: Kind::Moved,
        datapath,
        uplink: select(&routes(), "192.0.2.1").unwrap(),
        ipv6: true,
        keeps_link_local: false,
        offloads: vec!["gro".to_owned()],
        verified: true,
    }
}

#[test]
fn the_node_address_selects_the_uplink_before_the_default_route() {
    assert_eq!(select(&routes(), "198.51.100.1").unwrap().name, "eth1");
    assert_eq!(select(&routes(), "203.0.113.1").unwrap().name, "eth0");
}

#[test]
fn only_what_the_kernel_and_frr_do_not_recreate_is_moved() {
    let uplink = record(Datapath::Kernel).uplink;
    let addresses: Vec<String> = uplink
        .addresses
        .iter()
        .map(|address| address.local.to_string())
        .collect();
    assert_eq!(addresses, ["192.0.2.1"]);
    let routes: Vec<&str> = uplink
        .routes
        .iter()
        .map(|route| route.dst.as_str())
        .collect();
    assert_eq!(routes, ["192.0.2.0/24", "default", "default"]);
}

#[test]
fn unusable_interfaces_are_refused_with_the_reason() {
    let multipath: Vec<Route> =
        from_value(json!([{"dst": "default", "nexthops": [{"dev": "eth0"}, {"dev": "eth1"}]}]))
            .unwrap();
    for (routes, node, message) in [
        (
            routes(),
            "10.1.0.1",
            "interface wg0 as the uplink: its type is none",
        ),
        (
            Vec::new(),
            "203.0.113.1",
            "no interface has the node's address 203.0.113.1",
        ),
        (
            multipath,
            "192.0.2.1",
            "route to default has several next hops",
        ),
    ] {
        let error = format!("{:#}", select(&routes, node).unwrap_err());
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn the_address_is_added_before_it_is_removed_with_either_datapath() {
    let position = |steps: &[Step], text: &str| {
        let found = steps
            .iter()
            .position(|step| format!("{step:?}").contains(text));
        found.unwrap_or_else(|| panic!("no {text} in {steps:#?}"))
    };
    for (datapath, removal) in [
        (Datapath::Kernel, "del-if system@ovs-system br-ex"),
        (Datapath::Userspace, "link del dev br-ex"),
    ] {
        let (create, rollback) = (record(datapath).create(), record(datapath).rollback());
        assert!(
            position(&create, "replace 192.0.2.1/24 dev br-ex")
                < position(&create, "del 192.0.2.1/24 dev eth0")
        );
        assert!(
            position(&rollback, "replace 192.0.2.1/24 dev eth0") < position(&rollback, removal)
        );
    }
}

#[test]
fn a_dummy_interface_and_a_default_route_on_another_nic_are_reported() {
    let mut links = links();
    links[1].linkinfo = json!({"info_kind": "dummy"});
    let error = Uplink::named(&links, &routes(), "eth0").unwrap_err();
    assert!(format!("{error:#}").contains("--uplink"), "{error:#}");

    let problem = |routes: &[Route]| {
        select(routes, "192.0.2.1")
            .unwrap()
            .missing_default_route(routes, false)
    };
    assert!(problem(&routes()[..1]).unwrap().contains("uses eth1"));
    assert_eq!((problem(&routes()), problem(&[])), (None, None));
}

#[test]
fn a_record_without_a_kind_describes_a_moved_uplink() {
    let mut stored = serde_json::to_value(record(Datapath::Kernel)).unwrap();
    stored.as_object_mut().unwrap().remove("kind").unwrap();
    assert_eq!(
        from_value::<Record>(stored).unwrap(),
        record(Datapath::Kernel)
    );
}

#[test]
fn virtual_and_slaac_addresses_are_reported() {
    for (ip, length, dynamic, expected) in [
        ("192.0.2.9", 24, false, Some("virtual IP")),
        ("203.0.113.9", 32, false, Some("virtual IP")),
        ("fd00::9", 64, true, Some("SLAAC")),
        ("203.0.113.9", 24, false, None),
        ("fd00::9", 64, false, None),
    ] {
        let mut uplink = record(Datapath::Kernel).uplink;
        let address =
            json!({"local": ip, "prefixlen": length, "scope": "global", "dynamic": dynamic});
        uplink.addresses.push(from_value(address).unwrap());
        let problem = uplink.transient_address(&["192.0.2.1".parse().unwrap()]);
        assert_eq!(problem.is_some(), expected.is_some(), "{ip}/{length}");
        if let Some((problem, word)) = problem.zip(expected) {
            assert!(
                problem.starts_with(ip) && problem.contains(word),
                "{problem}"
            );
        }
    }
}
