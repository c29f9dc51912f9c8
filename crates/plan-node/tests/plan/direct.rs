//! The direct path's peers, and when its router exists and is published.
//! In: views of `testkit`, and injected time. Out: failed tests. Invariant: nothing sleeps.
//! Not here: where the rows send packets (`test/ovn`).

use std::collections::BTreeSet;
use std::time::Duration;

use model::direct::{Existing, Localnet, Site};
use model::gateway::GatewayMode;
use model::nb::Table;
use model::{Mac, NetworkName, NodeName, Prefix};
use plan_node::Snapshot;
use plan_node::adopt::Overlay;
use plan_node::adopt::direct::{self, Decision, Inputs, Receiver, guard};
use plan_node::adopt::steps::Step;
use testkit::{mk_dual_view, mk_snapshot, mk_user_network, mk_view};

fn site(existing: Existing, nb_cfg: i64, hv_cfg: i64) -> Site {
    Site {
        join: vec!["100.64.0.1/16".parse().unwrap()],
        localnet: Some(Localnet {
            physical_network: "physnet".to_owned(),
            vlan: None,
        }),
        has_static_bindings: true,
        existing,
        nb_cfg,
        hv_cfg,
        ..Site::default()
    }
}

fn decide(
    receiver: &mut Receiver,
    second: u64,
    site: &Site,
    is_wanted: bool,
    published: Option<Mac>,
) -> Decision {
    receiver.observe(site);
    let inputs = Inputs {
        is_wanted,
        is_node_known: true,
        published,
    };
    receiver.advance(Duration::from_secs(second), mk_view(1).get(), inputs)
}

fn confirmed() -> Decision {
    decide(
        &mut Receiver::default(),
        0,
        &site(Existing::Complete, 1, 1),
        true,
        None,
    )
}

#[test]
fn the_mac_address_is_published_only_after_ovn_has_programmed_the_router() {
    let mut receiver = Receiver::default();
    for (site, is_published) in [
        (site(Existing::Nothing, 4, 4), false),
        (site(Existing::Complete, 5, 4), false),
        (site(Existing::Complete, 6, 5), true),
        // Later writes are not waited for.
        (site(Existing::Complete, 9, 5), true),
        (site(Existing::Router, 9, 9), false),
        (site(Existing::Complete, 10, 9), false),
    ] {
        let decision = decide(&mut receiver, 0, &site, true, None);
        assert!(decision.attachment.is_some());
        assert_eq!(decision.mac.is_some(), is_published, "{site:?}");
    }
    let (mac, behind) = (confirmed().mac, site(Existing::Complete, 10, 9));
    let restarted = decide(&mut Receiver::default(), 0, &behind, true, mac);
    assert_eq!(restarted.mac, mac, "a restart withdraws nothing");
}

#[test]
fn the_router_outlives_its_published_address_by_ten_seconds() {
    let (mut receiver, mac) = (Receiver::default(), confirmed().mac);
    let site = site(Existing::Complete, 1, 1);
    for (second, published, exists) in [
        (0, mac, true),
        (60, mac, true),
        (61, None, true),
        (70, None, true),
        (71, None, false),
    ] {
        let decision = decide(&mut receiver, second, &site, false, published);
        assert_eq!((decision.is_wanted, decision.mac), (false, None));
        assert_eq!(decision.attachment.is_some(), exists, "at {second} s");
        let rows = direct::rows(&peers(&[]), mk_view(1).get(), Step::Steering, &decision);
        assert!(
            !rows.keys().any(|key| key.table == Table::AddressSet),
            "nothing is steered"
        );
    }
    let never = Site {
        existing: Existing::Nothing,
        ..site
    };
    assert_eq!(
        decide(&mut Receiver::default(), 0, &never, false, None),
        Decision::default()
    );
}

#[test]
fn a_router_that_cannot_be_built_is_reported_and_not_planned() {
    let good = || site(Existing::Nothing, 0, 0);
    for (site, word) in [
        (
            Site {
                join: Vec::new(),
                ..good()
            },
            "no IPv4 address on Logical_Switch join",
        ),
        (
            Site {
                localnet: None,
                ..good()
            },
            "ext_n1",
        ),
        (
            Site {
                has_static_bindings: false,
                ..good()
            },
            "Static_MAC_Binding",
        ),
        (
            Site {
                conflict: Some("Logical_Switch x".to_owned()),
                ..good()
            },
            "Logical_Switch x",
        ),
    ] {
        let decision = decide(&mut Receiver::default(), 0, &site, true, None);
        assert_eq!((&decision.attachment, decision.mac), (&None, None));
        let problem = decision.problem.unwrap();
        assert!(problem.message.contains(word), "{problem}");
        assert_eq!(
            decide(&mut Receiver::default(), 0, &site, false, None).problem,
            None
        );
    }
}

#[test]
fn mac_addresses_are_stable_local_unicast_and_distinct() {
    assert_eq!(confirmed().mac, confirmed().mac);
    let mut seen = BTreeSet::new();
    let mut view = mk_view(1);
    for node in 0..1000 {
        view.node.name = NodeName::from(format!("n{node}"));
        for network in ["red", "blue", "red1"] {
            view.share.network = mk_user_network(network, 1, &["10.128.0.0/16/24"], &[]);
            let mut receiver = Receiver::default();
            receiver.observe(&site(Existing::Complete, 1, 1));
            let inputs = Inputs {
                is_wanted: true,
                is_node_known: true,
                published: None,
            };
            let mac = receiver
                .advance(Duration::ZERO, view.get(), inputs)
                .mac
                .unwrap();
            assert_eq!(mac.0[0] & 3, 2, "{mac}");
            assert!(seen.insert(mac), "{mac}");
        }
    }
}

#[test]
fn with_per_pod_snat_the_node_receives_at_its_own_address_or_refuses() {
    let site = Site {
        per_pod_snat: true,
        ..site(Existing::Complete, 1, 1)
    };
    let decision = decide(&mut Receiver::default(), 0, &site, true, None);
    assert_eq!(decision.mac, Some(mk_view(1).node.gateway.mac));
    for (mode, outbound_snat, is_open, is_refused) in [
        (GatewayMode::Shared, true, false, false),
        (GatewayMode::Shared, true, true, false),
        (GatewayMode::Shared, false, true, true),
        (GatewayMode::Shared, false, false, true),
        (GatewayMode::Local, true, false, false),
        (GatewayMode::Local, true, true, true),
        (GatewayMode::Local, false, false, true),
    ] {
        let mut view = mk_dual_view(1);
        view.node.mode = mode;
        view.no_overlay(|options| options.outbound_snat = outbound_snat);
        let refusal = guard::refusal(view.get(), None, is_open);
        assert_eq!(
            refusal.is_some(),
            is_refused,
            "{mode:?} {outbound_snat} {is_open}"
        );
    }
}

#[test]
fn with_per_pod_snat_an_advertised_overlay_needs_outbound_snat_and_the_shared_gateway() {
    for (mode, outbound_snat, advice) in [
        (GatewayMode::Shared, true, None),
        (
            GatewayMode::Shared,
            false,
            Some("annotation noverlay.io/outbound-snat=enabled"),
        ),
        (GatewayMode::Local, true, Some("use shared gateway mode")),
        (GatewayMode::Local, false, Some("use shared gateway mode")),
    ] {
        let mut view = mk_view(1);
        view.node.mode = mode;
        view.share.network.transport = model::network::Transport::Geneve;
        let refusal = guard::refusal(view.get(), Some(Overlay { outbound_snat }), false);
        assert_eq!(
            refusal.is_some(),
            advice.is_some(),
            "{mode:?} {outbound_snat}"
        );
        if let Some((problem, advice)) = refusal.zip(advice) {
            assert_eq!(problem.reason, guard::PER_POD_SNAT);
            assert!(problem.message.contains(advice), "{problem}");
        }
    }
}

/// A snapshot of n1 in which each of these nodes is ready for its subnet and has published this MAC address.
fn peers(nodes: &[(&str, &str, &str)]) -> Snapshot {
    let (view, default) = (mk_view(1), NetworkName::default_network());
    let mut snapshot = mk_snapshot(&view.node, std::slice::from_ref(&view.share));
    let (machine, mut owners) = (&mut snapshot.machine, Vec::new());
    for (node, subnet, mac) in nodes {
        let (node, subnet) = (NodeName::from(*node), subnet.parse::<Prefix>().unwrap());
        machine
            .underlay_ready
            .insert(node.clone(), [(default.clone(), vec![subnet])].into());
        let macs = mac.parse().ok().map(|mac| (default.clone(), mac));
        machine
            .direct_macs
            .insert(node.clone(), macs.into_iter().collect());
        owners.push((subnet, node));
    }
    machine.claims.get_mut(&default).unwrap().owners = owners.into_iter().collect();
    snapshot
}

#[test]
fn only_a_subnet_with_one_remote_receiver_is_a_peer() {
    let nodes = [
        ("n1", "10.128.1.0/24", "02:00:00:00:00:01"),
        ("good", "10.128.2.0/24", "02:00:00:00:00:02"),
        ("older", "10.128.3.0/24", ""),
        ("twin-a", "10.128.4.0/24", "02:00:00:00:00:04"),
        ("twin-b", "10.128.4.0/24", "02:00:00:00:00:05"),
        ("own-mac", "10.128.6.0/24", "0a:58:ac:1e:00:01"),
        ("outside", "10.200.0.0/24", "02:00:00:00:00:07"),
        ("overlapping", "10.128.0.0/23", "02:00:00:00:00:08"),
    ];
    let (view, snapshot) = (mk_view(1), peers(&nodes));
    assert_eq!(
        direct::peers(&snapshot, view.get()),
        ["10.128.2.0/24".parse().unwrap()].into()
    );
    let count = |snapshot: &Snapshot| {
        direct::rows(snapshot, view.get(), Step::Steering, &confirmed()).len()
    };
    assert_eq!(
        count(&snapshot),
        count(&peers(&[])) + 2,
        "a route and a binding"
    );
    let unpublished = peers(&nodes[1..]);
    assert_eq!(direct::peers(&unpublished, view.get()), BTreeSet::new());
    assert_eq!(count(&unpublished), count(&snapshot));
}

#[test]
fn only_ready_nodes_in_the_bridges_subnet_are_receivers() {
    let default = NetworkName::default_network();
    let mut facts = crate::facts::whole();
    for (name, address, is_ready) in [
        ("near", "172.30.0.4", true),
        ("routed", "172.30.1.5", true),
        ("rebooted", "172.30.0.6", false),
    ] {
        let mut node = testkit::mk_node(name, &[]);
        node.internal_ips = vec![address.parse().unwrap()];
        node.direct_macs
            .insert(default.clone(), Mac([2, 0, 0, 0, 0, 9]));
        node.underlay_ready
            .extend(is_ready.then(|| (default.clone(), Vec::new())));
        facts.nodes.as_mut().unwrap().push(node.into());
    }
    let macs = crate::facts::memory().snapshot(facts).machine.direct_macs;
    assert_eq!(
        macs.into_keys().collect::<Vec<_>>(),
        [NodeName::from("near")]
    );
}
