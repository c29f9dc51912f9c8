//! `router-config` from files, also for objects that `convert` has translated. `hack/bird` loads the output.

use crate::folder::{FABRIC, Folder, assert_has, node, peer};
use crate::ran::noverlay;
use crate::{ADVERTISEMENT, plan};

fn unmanaged() -> String {
    FABRIC.replace("= managed", "= unmanaged")
}

#[track_caller]
fn router_config(objects: &str, flags: &str, status: i32) -> String {
    let folder = Folder::new();
    let (config, world) = (
        folder.write("c.conf", unmanaged()),
        folder.write("w.json", format!("{}{}", node(1), node(2))),
    );
    let words = [
        "router-config",
        "--config",
        &config,
        "--world",
        &world,
        "-f",
        "-",
    ];
    let ran = noverlay(
        &Vec::from_iter(words.into_iter().chain(flags.split_whitespace())),
        objects,
    );
    assert_eq!(ran.status, Some(status), "{}{}", ran.out, ran.err);
    ran.out + &ran.err
}

#[test]
fn every_format_has_the_neighbors_and_filters_but_no_password() {
    let objects =
        peer(", password: hush, holdTime: 9s, keepaliveTime: 3s") + "---\n" + ADVERTISEMENT;
    for (flags, parts) in [
        (
            "",
            [
                "192.0.2.2, AS 64512 (n2)",
                "10.240.0.0/16 ge 24 le 24",
                "hold 9 s",
                "TCP MD5",
            ],
        ),
        (
            "--format frr",
            [
                "192.0.2.2 remote-as 64512",
                "permit 10.240.0.0/16 ge 24 le 24",
                "timers 3 9",
                "PASSWORD",
            ],
        ),
        (
            "--format bird",
            [
                "192.0.2.2 as 64512",
                "10.240.0.0/16{24,24}",
                "hold time 9",
                "PASSWORD",
            ],
        ),
    ] {
        let text = router_config(&objects, flags, 0);
        assert_has(&text, &parts);
        assert!(!text.contains("hush"), "{text}");
    }
}

#[test]
fn a_prefix_list_gets_a_new_name_when_its_entries_change() {
    let names = |receive: &str| {
        let objects = peer(&format!(
            ", toReceive: {{allowed: {{prefixes: [{receive}]}}}}"
        ));
        let text = router_config(&(objects + "---\n" + ADVERTISEMENT), "--format frr", 0);
        ["in", "out"].map(|direction| {
            let name = text.lines().find_map(|line| {
                line.strip_prefix("  neighbor 192.0.2.1 prefix-list ")?
                    .strip_suffix(&format!(" {direction}"))
            });
            let name = name.unwrap();
            assert_has(&text, &[&format!("\nip prefix-list {name} seq 1 permit ")]);
            name.to_owned()
        })
    };
    let before = names("{prefix: 198.51.100.0/24}, {prefix: 203.0.113.0/24}");
    let reordered = names("{prefix: 203.0.113.0/24}, {prefix: 198.51.100.0/24}");
    let shorter = names("{prefix: 198.51.100.0/24}");
    assert_eq!(before, reordered);
    assert_eq!(before[0], shorter[0]);
    assert_ne!(before[1], shorter[1]);
}

#[test]
fn the_examples_of_the_peering_guide_are_valid_and_rendered() {
    let page = include_str!("../../../../docs/peering.md").replace("10.244.", "10.240.");
    let (_, rest) = page.split_once("<<'END'\n").unwrap();
    let (objects, _) = rest.split_once("   END\n").unwrap();
    let objects = objects
        .lines()
        .map(|line| line.strip_prefix("   ").unwrap());
    let objects = Vec::from_iter(objects).join("\n");
    let (source, advertisement) = objects.split_once("---\n").unwrap();
    let (head, first) = source.split_at(source.find("spec:").unwrap());
    let options = page.split("```yaml\n").skip(1);
    let options = options.map(|rest| rest.split_once("```").unwrap().0);
    let specs = Vec::from_iter(std::iter::once(first).chain(options));
    // A line of the node's frr.conf, and one of the router's summary.
    let expected = [
        ("permit 198.51.100.0/24", "Router 172.30.0.101, AS 65000"),
        ("172.30.0.101 remote-as 65000", "TCP MD5"),
        ("172.30.0.101 bfd profile edge", "receive 300 ms"),
        ("172.30.0.101 timers 3 9", "hold 9 s"),
        (
            "community-prefixes seq 2 permit 10.240.0.0/24",
            "10.240.0.0/16\n",
        ),
        ("172.31.0.1 ebgp-multihop", "multihop"),
    ];
    assert_eq!(specs.len(), expected.len());
    for (spec, (on_node, on_router)) in specs.into_iter().zip(expected) {
        let objects = format!("{head}{spec}---\n{advertisement}\n");
        let planned = plan(FABRIC, &[&node(1).to_string()], &objects, 0);
        assert_has(&planned.out, &[on_node]);
        assert_has(&router_config(&objects, "", 0), &[on_router]);
    }
}

#[test]
fn what_the_cluster_cannot_know_is_asked_for() {
    let objects = peer("}, {interface: eth1, dynamicASN: external") + "---\n" + ADVERTISEMENT;
    for (flags, status, part) in [
        ("", 2, "select one router with --router"),
        ("--router 192.0.2.7", 2, "allowed: 192.0.2.254"),
        ("--router 192.0.2.254 --asn 7", 2, "expects AS 65000"),
        ("--router eth1", 2, "with --asn"),
        ("--router eth1 --asn 7", 2, "--interface n1=NAME"),
        (
            "--router eth1 --asn 7 --interface n1=swp1",
            0,
            "neighbor swp1 interface remote-as 64512",
        ),
    ] {
        assert_has(
            &router_config(&objects, &format!("--format frr {flags}"), status),
            &[part],
        );
    }
}

#[test]
fn an_unknown_source_address_is_not_guessed() {
    for (neighbor, status, part) in [
        (peer(", sourceaddress: lo"), 2, "sourceaddress"),
        (
            peer("").replace("192.0.2.254", "'fe80::1'"),
            1,
            "link-local",
        ),
    ] {
        for format in ["--format frr", "--format bird"] {
            assert_has(
                &router_config(&format!("{neighbor}---\n{ADVERTISEMENT}"), format, status),
                &[part],
            );
        }
    }
}

#[test]
fn a_rejected_object_is_named_before_the_error_that_it_causes() {
    let objects = peer(", holdTimme: 9s") + "---\n" + ADVERTISEMENT;
    for flags in ["--format frr", "--router 192.0.2.254"] {
        assert_has(
            &router_config(&objects, flags, 1),
            &["holdTimme", "error: "],
        );
    }
}

#[test]
fn evpn_has_a_policy_and_the_exported_route_target() {
    let objects = format!(
        "{}---\n{}---
{{apiVersion: k8s.ovn.org/v1, kind: VTEP, metadata: {{name: fabric}}, spec: {{cidrs: [198.18.0.0/24]}}}}
---
{{apiVersion: v1, kind: Namespace, metadata: {{name: a, labels: {{k8s.ovn.org/primary-user-defined-network: ''}}}}}}
---
{{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {{name: NAME, uid: a, resourceVersion: '1'}}, spec: {{namespaceSelector: {{}},
 network: {{transport: EVPN, topology: Layer3, layer3: {{role: Primary, subnets: [{{cidr: 10.9.0.0/16}}]}}, evpn: {{vtep: fabric, ipVRF: {{vni: 77}}}}}}}}}}",
        peer(""),
        ADVERTISEMENT.replace("DefaultNetwork}]", "ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], targetVRF: auto"),
    );
    let print = |name: &str| {
        let folder = Folder::new();
        let config = format!(
            "{FABRIC}[pod-network]\ncni = true\n[gateway]\nmode = local\nallow-no-uplink = true\n"
        );
        let world = format!("{}\n---\n{}", node(1), objects.replace("NAME", name));
        let (config, world) = (
            folder.write("c.conf", config),
            folder.write("w.yaml", world),
        );
        let ran = noverlay(
            &[
                "router-config",
                "--format=frr",
                "--config",
                &config,
                "--world",
                &world,
            ],
            "",
        );
        ran.out + &ran.err
    };
    assert_has(
        &print("red"),
        &[
            "route-map noverlay-evpn permit",
            "route-map noverlay-evpn in\n",
            "route-map noverlay-evpn out\n",
            "export 64512:77",
        ],
    );
    assert_has(
        &print(r#""red\nno router bgp""#),
        &[r"! EVPN network cluster_udn_red\nno router bgp"],
    );
}

const CALICO: &str = "
{apiVersion: projectcalico.org/v3, kind: BGPConfiguration, metadata: {name: default}, spec: {asNumber: 64700, nodeToNodeMeshEnabled: false}}
---
{apiVersion: projectcalico.org/v3, kind: BGPPeer, metadata: {name: tor},
 spec: {peerIP: '192.0.2.254:1179', asNumber: 64800, nodeSelector: has(kubernetes.io/hostname)}}";
const CILIUM: &str = "
{apiVersion: cilium.io/v2, kind: CiliumBGPClusterConfig, metadata: {name: all},
 spec: {bgpInstances: [{name: a, localASN: 64700, peers: [{name: b, peerAddress: 192.0.2.254, peerASN: 64800, peerConfigRef: {name: tor}}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumBGPPeerConfig, metadata: {name: tor},
 spec: {transport: {peerPort: 1179}, families: [{afi: ipv4, safi: unicast, advertisements: {matchLabels: {a: b}}}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumBGPAdvertisement, metadata: {name: pods, labels: {a: b}}, spec: {advertisements: [{advertisementType: PodCIDR}]}}";
const CILIUM_POLICY: &str = "
{apiVersion: cilium.io/v2alpha1, kind: CiliumBGPPeeringPolicy, metadata: {name: all},
 spec: {virtualRouters: [{localASN: 64700, exportPodCIDR: true, neighbors: [{peerAddress: 192.0.2.254/32, peerASN: 64800, peerPort: 1179}]}]}}";

#[test]
fn converted_objects_give_the_same_sessions() {
    for input in [CALICO, CILIUM, CILIUM_POLICY] {
        let ran = noverlay(&["convert", "-f", "-"], input);
        let notes = Vec::from_iter(
            ran.err
                .lines()
                .map(|line| line.contains("set ebgpMultiHop")),
        );
        assert_eq!(
            (ran.status, notes),
            (Some(0), vec![true; usize::from(input == CALICO)])
        );
        plan(&unmanaged(), &[&node(1).to_string()], &ran.out, 0);
        assert_has(
            &router_config(&ran.out, "", 0),
            &[
                "Router 192.0.2.254, AS 64800",
                "AS 64700 (n2)",
                "port 1179",
                "10.240.0.0/16",
            ],
        );
    }
}

#[test]
fn convert_names_each_field_that_it_cannot_translate() {
    for (input, old, new, field) in [
        (
            CALICO,
            "64800",
            "64800, future: {depth: 1}",
            "BGPPeer tor: spec.future.depth",
        ),
        (
            CALICO,
            "projectcalico.org/v3, kind: BGPPeer",
            "v1, kind: bgpPeer",
            "bgpPeer tor: spec",
        ),
        (
            CILIUM,
            "labels: {a: b}",
            "labels: {}",
            "Advertisement pods: spec",
        ),
        (CALICO, "64800", "-1", "spec.asNumber"),
        (CALICO, "has(", "global(", "spec.nodeSelector"),
        (CALICO, "nodeSelector", "peerSelector", "spec.peerSelector"),
        (CILIUM, "PodCIDR", "Service", "spec.advertisements[0]"),
        (
            CILIUM,
            "Ref: {name: tor",
            "Ref: {name: other",
            "peers[0].peerConfigRef",
        ),
        (
            CILIUM_POLICY,
            "192.0.2.254/32",
            "router",
            "neighbors[0].peerAddress",
        ),
    ] {
        let ran = noverlay(&["convert", "-f", "-"], &input.replace(old, new));
        assert_eq!(ran.status, Some(1), "{}", ran.err);
        assert_has(&ran.err, &[&format!("{field} is not translated")]);
    }
}

#[test]
fn an_advertised_address_stands_for_its_whole_pool() {
    let pool = |name: &str, addresses: &str| {
        format!(
            "---\napiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {{name: {name}, namespace: metallb-system}}\nspec: {{addresses: [{addresses}]}}\n"
        )
    };
    let speaker = peer(", toAdvertise: {allowed: {mode: all}}").replace(
        "neighbors:",
        "prefixes: [198.51.100.7/32, 203.0.113.200/32], neighbors:",
    );
    let routed = pool(
        "routed",
        "198.51.100.0/24, 203.0.113.8 - 203.0.113.12, 2001:db8::/64",
    );
    let objects = speaker.clone() + &routed + &pool("idle", "198.18.0.0/24");
    let text = router_config(&objects, "--format frr", 0);
    assert_has(
        &text,
        &[
            "permit 198.51.100.0/24 ge 32 le 32",
            "permit 203.0.113.8/30 ge 32 le 32",
            "permit 203.0.113.12/32",
            "permit 203.0.113.200/32",
            "maximum-prefix 4196 ",
            "no node advertises an address of IPAddressPool idle",
        ],
    );
    for absent in [
        "198.51.100.7",
        "198.18.0.0",
        "2001:db8",
        "IPAddressPool routed",
    ] {
        assert!(!text.contains(absent), "{absent} is in\n{text}");
    }
    let objects = speaker + &pool("wrong", "198.51.100.9-198.51.100.1");
    assert_has(
        &router_config(&objects, "", 1),
        &["IPAddressPool wrong: spec.addresses has \"198.51.100.9-198.51.100.1\"; allowed:"],
    );
}
