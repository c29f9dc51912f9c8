//! EVPN sessions and flood lists, with a node's FRR and a router's.

#![allow(
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "a test program: whatever is unexpected ends it"
)]

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Duration;

use frr_tests::{Frr, missing};
use netlink::evpn::Kernel;
use netns_tests::{in_namespace_of, run};
use offline::Objects;
use offline::kind::{CUDN, FRR};

const NODE: Ipv4Addr = Ipv4Addr::new(172, 31, 1, 1);
const ROUTER: Ipv4Addr = Ipv4Addr::new(172, 31, 1, 2);
const DEPARTED: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 9);
const SETTINGS: &str = "[default]\ncluster-subnets = 10.128.0.0/16/24\n[ovn]\ntopology = build\nnetworks = own\n\
    [pod-network]\ncni = true\n[gateway]\nmode = local\nallow-no-uplink = true\n";
const ROUTER_CONFIG: &str = "router bgp 65000\n no bgp ebgp-requires-policy\n neighbor 172.31.1.1 remote-as 64512\n \
    address-family l2vpn evpn\n  neighbor 172.31.1.1 activate\n  advertise-all-vni\n exit-address-family\nexit\n";

/// The objects of docs/evpn.md without the routed network, whose VRF needs a kernel module.
fn guide() -> Objects {
    let mut objects = Objects::default();
    let text = include_str!("../../../../docs/evpn.md")
        .replace("172.30.0.100", "172.31.1.2")
        // FRR 8 reports an error when a reload repeats this setting.
        .replace("enableGracefulRestart: true", "")
        .replace("[198.18.10.0/24]", "[172.31.1.0/24]\n  mode: Unmanaged")
        .replace(
            "  labels: {k8s.ovn.org/primary",
            "  labels: {kubernetes.io/metadata.name: plant, k8s.ovn.org/primary",
        );
    for block in text.split("<<'END'\n").skip(1) {
        let block = block.split_once("\nEND\n").unwrap().0;
        if !block.contains("depot") {
            objects.read(block).unwrap();
        }
    }
    let node = "{apiVersion: v1, kind: Node, metadata: {name: n1, labels: {kubernetes.io/hostname: n1}}, \
        status: {addresses: [{type: InternalIP, address: 172.31.1.1}]}}";
    objects.read(node).unwrap();
    objects
}

/// Loads what the cluster-manager plans for the node, and returns that text.
fn load(node: &Frr, objects: &mut Objects) -> String {
    let settings = settings::parse(
        "noverlay.conf",
        SETTINGS,
        (Ipv4Addr::LOCALHOST, 9160).into(),
    );
    let settings = settings.unwrap();
    offline::settle(&settings, objects).unwrap();
    let cluster = offline::cluster(&settings, objects);
    let all = Vec::from_iter(cluster.frr.values().flatten().cloned());
    assert_eq!(all.len(), objects.all(FRR).count());
    let input = frr::NodeInput {
        name: "n1".into(),
        labels: &cluster.nodes.values().next().unwrap().labels,
        hostname: "n1".to_owned(),
        objects: &all,
        passwords: &Default::default(),
    };
    let text = frr::render(&frr::merge(&input).unwrap());
    let reload = node.load(&text).unwrap();
    assert!(reload.clean, "{}", reload.output);
    text
}

/// A node and a router, each with the devices of the guide's MAC-VRF.
fn pair() -> Option<(Frr, Frr)> {
    let lacking = missing();
    if !lacking.is_empty() {
        assert!(std::env::var_os("REQUIRE_TOOLS").is_none(), "{lacking:?}");
        eprintln!("skipped: {lacking:?}");
        return None;
    }
    // With this option, as in FRR's pod, zebra 10.7 adopts the kernel's entries.
    let node = Frr::start_with("--graceful_restart=120").unwrap();
    let router = Frr::start().unwrap();
    node.connect(&router, 1).unwrap();
    for (frr, local) in [(&node, NODE), (&router, ROUTER)] {
        let vxlan = format!("vxlan id 171 local {local} dstport 4789 nolearning");
        frr.ip("link add ovn-k8s-lb7 up type bridge").unwrap();
        frr.ip(&format!("link add ovn-k8s-lx7 type {vxlan}"))
            .unwrap();
        frr.ip("link set ovn-k8s-lx7 master ovn-k8s-lb7 up")
            .unwrap();
    }
    assert!(router.load(ROUTER_CONFIG).unwrap().clean);
    Some((node, router))
}

fn until(what: &str, is_true: impl Fn() -> bool) {
    for _ in 0..600 {
        if is_true() {
            return;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    assert!(is_true(), "{what}");
}

fn bridge(frr: &Frr, arguments: &str) -> String {
    run(Command::new("bridge")
        .args(["-n", frr.namespace()])
        .args(arguments.split(' ')))
}

fn floods_to(frr: &Frr, vtep: Ipv4Addr) -> bool {
    bridge(frr, "fdb show dev ovn-k8s-lx7").contains(&format!("00:00:00:00:00:00 dst {vtep} "))
}

#[test]
fn the_first_and_the_last_network_reset_no_session() {
    let Some((node, router)) = pair() else { return };
    let mut objects = guide();
    let network = objects.get(CUDN, "plant").unwrap().clone();
    objects.remove(CUDN, "plant");
    assert!(!load(&node, &mut objects).contains("advertise-all-vni"));
    let session = || router.ask("bgpd", "show bgp neighbors 172.31.1.1").unwrap();
    until("the session", || {
        session().contains("BGP state = Established")
    });
    let counts = || {
        session()
            .lines()
            .find(|line| line.contains("; dropped "))
            .unwrap()
            .to_owned()
    };
    let before = counts();
    objects.put(network).unwrap();
    load(&node, &mut objects);
    until("the network's route", || floods_to(&router, NODE));
    objects.remove(CUDN, "plant");
    load(&node, &mut objects);
    until("the withdrawal", || !floods_to(&router, NODE));
    assert_eq!(counts(), before);
}

#[test]
fn a_flood_entry_from_before_a_restart_is_found_and_removed() {
    let Some((node, router)) = pair() else { return };
    bridge(
        &node,
        &format!("fdb append 00:00:00:00:00:00 dev ovn-k8s-lx7 dst {DEPARTED}"),
    );
    load(&node, &mut guide());
    let is_connected = || floods_to(&node, ROUTER) && floods_to(&router, NODE);
    until("the routes", is_connected);
    let edge = frr_edge::Frr::new(node.dir().to_owned(), node.dir().join("frr.conf"));
    in_namespace_of(node.namespace(), move || async move {
        assert_eq!(
            edge.evpn_flood_list(171).await.unwrap(),
            [NODE, ROUTER].into()
        );
        assert_eq!(
            edge.evpn_flood_list(172).await.unwrap_or_default(),
            BTreeSet::new()
        );
        let kernel = Kernel::open().await.unwrap();
        let installed = kernel.flood_lists().await.unwrap();
        assert_eq!(installed, [(7, [ROUTER, DEPARTED].into())].into());
        kernel.stop_flooding(7, &[DEPARTED].into()).await.unwrap();
    });
    until("zebra forgets the VTEP", || {
        let shown = node.ask("zebra", "show evpn vni 171").unwrap();
        shown.contains(&format!("{ROUTER} flood")) && !shown.contains(&DEPARTED.to_string())
    });
    until("the routes after the removal", is_connected);
    assert!(!floods_to(&node, DEPARTED));
}

#[test]
fn a_vni_identifies_the_devices_of_an_unreadable_network() {
    let Some((node, _router)) = pair() else {
        return;
    };
    let alias = [
        "link",
        "set",
        "ovn-k8s-lx7",
        "alias",
        "VNI 171 of plant at 172.31.1.1",
    ];
    run(Command::new("ip")
        .args(["-n", node.namespace()])
        .args(alias));
    in_namespace_of(node.namespace(), || async {
        let kernel = Kernel::open().await.unwrap();
        assert_eq!([171, 17].map(|vni| kernel.id_of(vni)), [Some(7), None]);
    });
}
