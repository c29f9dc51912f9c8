//! Values of single fields that frr-k8s or FRR rejects, changes or ignores, each with the closest value that works.

use std::collections::BTreeSet;

use model::frr::{BfdProfile, FrrConfiguration, Neighbor, Peer, RemoteAs};

use crate::builders::{
    PEER, merged, mk_asn, mk_neighbor, mk_object, mk_peering, mk_prefixes, mk_raw, mk_router,
};
use crate::lint::{lint, refused};
use crate::render::render;

const PREFIX: &str = "10.1.0.0/24";

type Change = fn(&mut FrrConfiguration);

/// A dual-stack eBGP session that advertises one prefix, after a change.
fn object(change: impl Fn(&mut FrrConfiguration)) -> FrrConfiguration {
    let mut neighbor = mk_neighbor(PEER);
    neighbor.session.remote_as = RemoteAs::Number(mk_asn(65001));
    neighbor.session.dual_stack = true;
    neighbor.advertise.prefixes = mk_prefixes(&[PREFIX]);
    let mut object = mk_peering("c1", &[PREFIX], neighbor);
    change(&mut object);
    object
}

fn neighbor(object: &mut FrrConfiguration) -> &mut Neighbor {
    &mut object.routers[0].neighbors[0]
}

fn timers(object: &mut FrrConfiguration, hold: u64, keepalive: u64) {
    let session = &mut neighbor(object).session;
    (session.hold_time, session.keepalive_time) = (Some(hold), Some(keepalive));
}

fn profile<'a>(object: &'a mut FrrConfiguration, name: &str) -> &'a mut BfdProfile {
    neighbor(object).session.bfd_profile = Some(name.to_owned());
    object.bfd_profiles = vec![BfdProfile {
        name: name.to_owned(),
        ..BfdProfile::default()
    }];
    &mut object.bfd_profiles[0]
}

/// Conflicts or lints, each as `Reason: message`.
fn found(objects: &[FrrConfiguration]) -> Vec<String> {
    let problems = merged(objects).map_or_else(|all| all, |config| lint(&config, &BTreeSet::new()));
    let texts = problems
        .iter()
        .map(|p| format!("{}: {}", p.reason, p.message));
    texts.collect()
}

#[track_caller]
fn assert_one(objects: &[FrrConfiguration], reason: &str, words: &str) {
    let found = found(objects);
    let is_it = |text: &String| {
        text.starts_with(reason) && text.contains(words) && text.contains("frr-k8s-system/c")
    };
    assert!(found.len() == 1 && is_it(&found[0]), "{words}: {found:?}");
}

#[test]
fn values_next_to_the_limits_have_no_lint() {
    let rows: [Change; 10] = [
        |o| timers(o, 92, 30),
        |o| timers(o, 0, 0),
        |o| timers(o, 65535, 30),
        |o| neighbor(o).session.local_as = Some(mk_asn(65002)),
        |o| neighbor(o).session.ebgp_multi_hop = true,
        |o| neighbor(o).session.source = Some("enp129s0f0.1000".into()),
        |o| neighbor(o).advertise.next_hops = vec!["169.254.0.1".parse().unwrap()],
        |o| profile(o, &"p".repeat(63)).echo_mode = true,
        |o| o.routers[0].vrf = "v".repeat(15),
        |o| {
            neighbor(o).session.remote_as = RemoteAs::Internal;
            neighbor(o).advertise.local_prefs = vec![(200, mk_prefixes(&[PREFIX]))];
        },
    ];
    for (at, change) in rows.into_iter().enumerate() {
        assert_eq!(found(&[object(change)]), [""; 0], "row {at}");
    }
}

#[test]
fn local_asn_needs_an_ebgp_session() {
    for (remote, reason) in [
        (RemoteAs::Number(mk_asn(64512)), "LocalAsn"),
        (RemoteAs::Internal, "LineRejected"),
        (RemoteAs::Number(mk_asn(65002)), "LineRejected"),
    ] {
        let object = object(|o| {
            neighbor(o).session.remote_as = remote;
            neighbor(o).session.local_as = Some(mk_asn(65002));
        });
        assert_one(&[object], reason, "localASN 65002");
    }
}

#[test]
fn values_that_invalidate_the_file_block_the_update() {
    let mut rows = vec![
        (
            object(|o| timers(o, 65536, 30)),
            "TimerRange",
            "holdTime 65536s",
        ),
        (
            object(|o| o.bfd_profiles.push(BfdProfile::default())),
            "BfdProfileName",
            "empty",
        ),
    ];
    for hop in [
        "0.0.0.0",
        "127.0.0.1",
        "224.0.0.1",
        "240.0.0.1",
        "::",
        "::1",
        "fe80::1",
        "ff02::1",
    ] {
        let object = object(|o| neighbor(o).advertise.next_hops = vec![hop.parse().unwrap()]);
        rows.push((object, "NextHopInvalid", hop));
    }
    for (object, reason, words) in rows {
        let objects = [object];
        assert_one(&objects, reason, words);
        assert_eq!(refused(&merged(&objects).unwrap()).len(), 1, "{words}");
    }
}

#[test]
#[rustfmt::skip]
fn rejected_changed_and_ignored_values_are_reported_without_blocking_the_update() {
    let rows: [(Change, &str, &str); 25] = [
        (|o| { o.routers[0].imports = vec!["route-map".into()]; o.routers.push(mk_router("route-map", &[], Vec::new())) }, "LineRejected", "keyword"),
        (|o| timers(o, 92, 31), "KeepaliveLowered", "lowers it to 30s"),
        (|o| neighbor(o).session.source = Some("10.0.0.1/24".into()), "LineRejected", "sourceaddress"),
        (|o| o.routers[0].imports = vec!["default".into()], "LineRejected", "into itself"),
        (|o| o.routers[0].prefixes.extend(mk_prefixes(&["fe80::/64"])), "LineRejected", "fe80::/64"),
        (|o| profile(o, &"p".repeat(64)).passive_mode = true, "LineRejected", "64 bytes"),
        (|o| o.raw = mk_raw("", 0, "router bgp 1 vrf default").raw, "LineRejected", "has asn 64512"),
        (|o| { neighbor(o).peer = Peer::Interface("eth1".into()); neighbor(o).session.ebgp_multi_hop = true }, "LineRejected", "ebgpMultiHop"),
        (|o| { neighbor(o).session.remote_as = RemoteAs::Internal; neighbor(o).session.ebgp_multi_hop = true }, "NoEffect", "ebgpMultiHop"),
        (|o| neighbor(o).advertise.local_prefs = vec![(200, mk_prefixes(&[PREFIX]))], "NoEffect", "withLocalPref 200"),
        (|o| neighbor(o).advertise.all = true, "NoEffect", "toAdvertise.allowed.prefixes"),
        (|o| o.routers[0].id = Some("0.0.0.0".into()), "NoEffect", "id 0.0.0.0"),
        (|o| o.routers[0].vrf = "v".repeat(16), "NoEffect", "15 bytes"),
        (|o| profile(o, "p").minimum_ttl = Some(250), "NoEffect", "minimumTtl"),
        (|o| { profile(o, "p").echo_mode = true; neighbor(o).session.ebgp_multi_hop = true }, "NoEffect", "echoMode"),
        (|o| neighbor(o).peer = Peer::Address("224.0.0.5".into()), "NoSession", "not a unicast"),
        (|o| neighbor(o).peer = Peer::Address("0.0.0.0".into()), "NoSession", "not a unicast"),
        (|o| neighbor(o).peer = Peer::Address("fe80::1".into()), "NoSession", "link-local"),
        (|o| neighbor(o).peer = Peer::Interface("e".repeat(16)), "NoSession", "interface name"),
        (|o| neighbor(o).peer = Peer::Interface(PEER.into()), "NoSession", "interface name"),
        (|o| neighbor(o).session.source = Some("fd00::1".into()), "NoSession", "IP families"),
        (|o| neighbor(o).session.source = Some("10.0.0.256".into()), "NoSession", "sourceaddress"),
        (|o| neighbor(o).advertise.communities = vec![("1:2".into(), mk_prefixes(&[PREFIX, PREFIX]))], "FrrK8sRejects", "twice"),
        (|o| { neighbor(o).session.dual_stack = false; neighbor(o).advertise.communities = vec![("1:2".into(), mk_prefixes(&["fd00::/64"]))] }, "FrrK8sRejects", "ipv4 only"),
        (|o| { neighbor(o).session.remote_as = RemoteAs::Internal; neighbor(o).advertise.local_prefs = vec![(9, mk_prefixes(&[PREFIX, PREFIX]))] }, "FrrK8sRejects", "withLocalPref 9"),
    ];
    for (change, reason, words) in rows {
        let objects = [object(change)];
        assert_one(&objects, reason, words);
        assert_eq!(refused(&merged(&objects).unwrap()), [], "{words}");
    }
}

fn explicit_default(object: &mut FrrConfiguration) {
    object.key.name = "c2".into();
    object.routers[0].vrf = "default".into();
}

#[test]
fn vrf_default_and_no_vrf_are_one_router() {
    let silent = object(|o| {
        explicit_default(o);
        neighbor(o).advertise.prefixes.clear();
    });
    let objects = [object(|_| {}), silent];
    let text = render(&merged(&objects).unwrap());
    let routers: Vec<&str> = text.lines().filter(|l| l.starts_with("router ")).collect();
    assert_eq!(routers, ["router bgp 64512"]);
    assert_eq!(text.matches("remote-as").count(), 1);
    let permit = format!("prefix-list {PEER}-default-allowed-ipv4 seq 1 permit {PREFIX}\n");
    assert!(text.contains(&permit), "{text}");
    assert_one(&objects, "TwoSpellings", "vrf: default");

    let other = object(|o| {
        explicit_default(o);
        o.routers[0].asn = mk_asn(64513);
    });
    assert_one(&[object(|_| {}), other], "RouterAsnConflict", "64513");
}

#[test]
fn raw_configuration_finds_neighbors_under_both_spellings_of_the_default_vrf() {
    for header in ["router bgp 64512", "router bgp 64512 vrf default"] {
        for object in [object(|_| {}), object(explicit_default)] {
            let raw = mk_raw("raw", 0, &format!("{header}\n neighbor {PEER} passive\n"));
            assert_eq!(found(&[object, raw]), [""; 0], "{header}");
        }
    }
}

#[test]
fn an_import_of_default_finds_a_router_with_vrf_default() {
    let mut blue = object(|o| o.routers[0].prefixes.clear()).routers.remove(0);
    (blue.vrf, blue.imports) = ("blue".into(), vec!["default".into()]);
    let routers = vec![blue, mk_router("default", &[PREFIX], Vec::new())];
    let objects = [mk_object("c1", routers)];
    let config = merged(&objects).unwrap();
    assert_eq!(config.routers[1].neighbors[0].advertise.prefixes.len(), 1);
    assert_one(&objects, "FrrK8sRejects", "imports");
}
