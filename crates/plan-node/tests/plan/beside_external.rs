//! Traffic between pods and the outside beside OVN-Kubernetes, and which overlays are advertised.

use model::gateway::GatewayMode;
use model::intent::{NetworkSelector, OverlayAdvertisement, RouteAdvertisements, TargetVrf};
use model::nb::{ByGateway, Owner, Table, Value};
use model::network::Transport;
use model::selector::{LabelSelector, Labels};
use model::{Family, NetworkName, Prefix};
use plan_node::Plan;
use plan_node::beside::steps::Step;
use plan_node::beside::{self, Overlay, Routed, host, north, overlays};
use testkit::{View, mk_snapshot, mk_view};

use crate::beside_users::{mk_red, recorded};

/// The plan of a network, beside the default one, whose pods others know the way to.
fn planned(view: &View, step: Step, change: impl FnOnce(&mut Routed)) -> Plan {
    let name = &view.share.network.name;
    let mut shares = vec![view.share.clone()];
    shares.extend((!name.is_default()).then(|| mk_view(1).share));
    let mut routed = Routed::default();
    routed.own.insert(name.clone());
    routed.by_host.insert(name.clone());
    change(&mut routed);
    let (steps, rows) = ([(name.clone(), step)], [(name.clone(), vec![recorded()])]);
    beside::plan(
        &mk_snapshot(&view.node, &shares),
        &steps.into(),
        &routed,
        &rows.into(),
    )
}

/// Matches of the policies of a priority.
fn policies(plan: &Plan, priority: i64) -> Vec<&Value> {
    let rows = plan.north.values().flatten();
    let rows = rows.filter(|(key, row)| {
        key.table == Table::Policy && row["priority"] == Value::Number(priority)
    });
    rows.map(|(_, row)| &row["match"]).collect()
}

/// Whether outsiders are let in, pods keep their addresses, the host masquerades, and a policy leads to it.
fn effects(plan: &Plan) -> [bool; 4] {
    let has = |chain: &str, word: &str| {
        let chain = plan.nft.chains.get(chain);
        chain.is_some_and(|chain| chain.rules[0].contains(word))
    };
    [
        has("guard", "@internal-v4 accept"),
        has("keep", "br-ex"),
        has("masq", "masquerade"),
        !policies(plan, 90).is_empty(),
    ]
}

#[test]
fn external_access_opens_only_its_own_network_and_only_while_it_is_steered() {
    let view = mk_view(1);
    let open = |name: &str, step| {
        effects(&planned(&view, step, |routed| {
            routed.external_access.insert(name.into());
        }))
    };
    assert_eq!(open("default", Step::Steering), [true, false, true, true]);
    assert_eq!(open("default", Step::Host), [false, false, true, false]);
    assert_eq!(open("red", Step::Steering), [false, false, true, false]);
}

#[test]
fn without_an_overlay_pods_keep_their_addresses_where_it_is_asked_for_and_nobody_comes_in() {
    let mut view = mk_view(1);
    assert_eq!(
        effects(&planned(&view, Step::Steering, |routed| routed
            .by_host
            .clear())),
        [false; 4]
    );
    view.no_overlay(|options| options.outbound_snat = false);
    let plan = planned(&view, Step::Steering, |routed| {
        routed.overlays.insert(
            NetworkName::default_network(),
            Overlay {
                outbound_snat: true,
            },
        );
    });
    assert_eq!(effects(&plan), [false, true, true, true]);
    assert_eq!(
        host::between(&plan.nft),
        ["10.128.0.0/16".parse().unwrap()],
        "what others' chains have to accept"
    );
    let unknown = planned(&view, Step::Steering, |routed| routed.own.clear());
    assert_eq!(effects(&unknown), [false, false, true, false]);
    view.node.mode = GatewayMode::Local;
    assert_eq!(
        effects(&planned(&view, Step::Steering, |_| ())),
        [false, true, false, false]
    );
}

#[test]
fn an_advertised_overlay_opens_last_and_the_host_masquerades_before_and_after() {
    let mut view = mk_view(1);
    view.share.network.transport = Transport::Geneve;
    for (step, outbound_snat, wanted) in [
        (Step::Ready, Some(false), [false, false, true, false]),
        (Step::Steering, Some(true), [true, false, true, true]),
        (Step::Steering, Some(false), [true, true, true, true]),
        (Step::Steering, None, [false, false, true, false]),
    ] {
        let overlay = outbound_snat
            .map(|outbound_snat| (NetworkName::default_network(), Overlay { outbound_snat }));
        let plan = planned(&view, step, |routed| routed.overlays.extend(overlay));
        assert_eq!(effects(&plan), wanted, "{step:?} {outbound_snat:?}");
    }
    // The tunnels are no other way for these packets.
    let repaired = planned(&view, Step::Ready, |routed| {
        let default = NetworkName::default_network();
        routed.overlays.insert(
            default.clone(),
            Overlay {
                outbound_snat: false,
            },
        );
        routed.wanted.insert(default);
    });
    assert_eq!(
        effects(&repaired),
        [true; 4],
        "while something is put right"
    );
}

#[test]
fn what_needs_the_gateway_router_keeps_its_way_in_its_own_network_alone() {
    let mut view = mk_view(1);
    view.no_overlay(|options| options.outbound_snat = false);
    let all = [
        ("default", "10.128.1.5", Some("tcp")),
        ("default", "10.128.1.6", Some("tcp")),
        ("default", "10.128.1.5", Some("udp")),
        ("default", "10.128.1.7", None),
        ("default", "169.254.0.2", Some("tcp")),
        ("cluster_udn_red", "10.128.1.8", Some("tcp")),
    ];
    let by_gateway = all.map(|(network, pod, protocol)| ByGateway {
        network: network.into(),
        pod: pod.parse().unwrap(),
        port: protocol.map(|protocol| (protocol.to_owned(), 80)),
    });
    let plan = planned(&view, Step::Steering, |routed| {
        routed.by_gateway = by_gateway.into()
    });
    let found = policies(&plan, 91);
    assert_eq!(found.len(), 4);
    for wanted in [
        "ip4.src == 10.128.1.0/24 && ip4.dst == $noverlay_internal_default_v4",
        "ip4.src == {10.128.1.5, 10.128.1.6} && tcp.src == 80",
        "ip4.src == {10.128.1.7}",
        "ip4.src == {10.128.1.5} && udp.src == 80",
    ] {
        let wanted = Value::Text(format!("inport == \"rtos-n1\" && {wanted}"));
        assert!(found.contains(&&wanted), "{found:?}");
    }
}

#[test]
fn a_network_of_users_stays_translated_towards_the_cluster_and_no_further() {
    let mut red = mk_red();
    red.node.service_cidrs = vec!["172.31.0.0/16".parse().unwrap()];
    red.no_overlay(|options| options.outbound_snat = false);
    let (name, plan) = (
        &red.share.network.name,
        planned(&red, Step::Steering, |_| ()),
    );
    let set = &plan.north[&Owner::Network(name.clone())][&north::pods(name, Family::V4)];
    let Value::Set(exempted) = &set["addresses"] else {
        panic!("{set:?}");
    };
    let is_exempted = |ip: &str| {
        let mut all = exempted.iter().map(|text| text.parse::<Prefix>().unwrap());
        all.any(|prefix| prefix.contains_ip(ip.parse().unwrap()))
    };
    for ip in [
        "10.150.2.5",
        "0.0.0.1",
        "172.30.0.0",
        "172.30.0.4",
        "172.32.0.0",
        "223.255.255.255",
    ] {
        assert!(is_exempted(ip), "{ip}");
    }
    for ip in [
        "172.30.0.1",
        "172.30.0.3",
        "172.31.255.255",
        "10.128.2.5",
        "100.65.0.2",
        "224.0.0.1",
    ] {
        assert!(!is_exempted(ip), "{ip}");
    }
}

#[test]
fn external_access_admits_only_api_servers_that_are_outside_the_cluster() {
    let mut view = mk_view(1);
    let (remote, on_node, in_pod) = ("172.30.0.250", "172.30.0.2", "10.128.2.9");
    view.node.api_servers = [remote, on_node, in_pod]
        .map(|ip| ip.parse().unwrap())
        .into();
    view.no_overlay(|options| options.outbound_snat = false);
    let name = NetworkName::default_network();
    let by_gateway_router = |plan: &Plan, ip: &str| {
        let mut rows = plan.north.values().flatten();
        let (_, set) = rows
            .find(|(key, _)| key.id == "noverlay_internal_default_v4")
            .unwrap();
        matches!(&set["addresses"], Value::Set(all) if all.contains(&format!("{ip}/32")))
    };
    let closed = planned(&view, Step::Steering, |_| ());
    assert!(by_gateway_router(&closed, remote));
    assert!(!effects(&closed)[0]);

    let open = planned(&view, Step::Steering, |routed| {
        routed.external_access.insert(name);
    });
    assert!(!by_gateway_router(&open, remote) && by_gateway_router(&open, on_node));
    let is_in = |set: &str, ip: &str| {
        let mut all = open.nft.sets[set].elements.iter();
        all.any(|prefix| prefix.contains_ip(ip.parse().unwrap()))
    };
    assert_eq!(
        [remote, on_node, in_pod].map(|ip| is_in("internal-v4", ip)),
        [false, true, true]
    );

    // The pods' own connections to it are still masqueraded.
    assert!(is_in("api-servers-v4", remote));
    for plan in [&closed, &open] {
        assert!(plan.nft.chains["keep"].rules[0].ends_with("daddr @api-servers-v4 accept"));
    }
}

/// An accepted object that advertises the default network with `disabled`, but for what `change` makes of it.
fn asked(change: fn(&mut OverlayAdvertisement)) -> OverlayAdvertisement {
    let mut asked = OverlayAdvertisement {
        object: RouteAdvertisements {
            name: "outside".to_owned(),
            generation: 1,
            created: 0,
            target_vrf: TargetVrf::Default,
            networks: vec![NetworkSelector::DefaultNetwork],
            node_selector: LabelSelector::default(),
            frr_selector: LabelSelector::default(),
            pod_network: true,
            egress_ip: false,
        },
        accepted: true,
        outbound_snat: Ok(false),
    };
    change(&mut asked);
    asked
}

#[test]
fn only_a_sound_object_begins_an_advertisement_and_a_mistake_ends_none() {
    let default = NetworkName::default_network();
    let snat = |objects: &[&OverlayAdvertisement], in_force: &[NetworkName]| {
        let found = overlays(objects, &[], in_force).advertised.remove(&default);
        found.map(|overlay| overlay.outbound_snat)
    };
    let wrong = asked(|ra| ra.outbound_snat = Err("wrong".to_owned()));
    assert_eq!(overlays(&[&wrong], &[], &[]).invalid[&default], "wrong");
    for (object, anew, in_force) in [
        (asked(|_| ()), Some(false), Some(false)),
        (asked(|ra| ra.accepted = false), None, Some(false)),
        (wrong, None, Some(true)),
        (asked(|ra| ra.object.pod_network = false), None, None),
        (asked(|ra| ra.object.networks.clear()), None, None),
    ] {
        assert_eq!(snat(&[&object], &[]), anew, "{object:?}");
        assert_eq!(
            snat(&[&object], std::slice::from_ref(&default)),
            in_force,
            "{object:?}"
        );
    }
    let (enabled, disabled) = (asked(|ra| ra.outbound_snat = Ok(true)), asked(|_| ()));
    assert_eq!(snat(&[&enabled, &disabled], &[]), Some(true));
    assert_eq!(snat(&[&disabled, &enabled], &[]), Some(true));
    let refused = asked(|ra| (ra.accepted, ra.outbound_snat) = (false, Ok(true)));
    assert_eq!(
        snat(&[&disabled, &refused], std::slice::from_ref(&default)),
        Some(false)
    );
}

#[test]
fn a_network_of_users_is_advertised_into_the_default_vrf_alone() {
    let (red, labels) = (NetworkName::from("cluster_udn_red"), Labels::new());
    let mut object = asked(|ra| {
        ra.object.networks = vec![NetworkSelector::ClusterUserDefinedNetworks(
            LabelSelector::default(),
        )];
    });
    for (vrf, wanted) in [
        (TargetVrf::Default, vec![&red]),
        (TargetVrf::Auto, Vec::new()),
    ] {
        object.object.target_vrf = vrf;
        let found = overlays(&[&object], &[(&red, &labels)], &[]).advertised;
        assert_eq!(found.keys().collect::<Vec<_>>(), wanted);
    }
}

#[test]
fn subnets_of_a_network_that_has_begun_nowhere_are_the_outsides() {
    let (default, red) = (mk_view(1), mk_red());
    let name = red.share.network.name.clone();
    let subnet = red.share.network.prefixes().next().unwrap();
    let mut snapshot = mk_snapshot(&default.node, &[default.share.clone(), red.share]);
    let is_internal = |snapshot: &_, step| {
        let steps = [(name.clone(), step)].into();
        beside::external::internal(snapshot, &steps).contains(&subnet)
    };
    assert!(!is_internal(&snapshot, Step::Absent));
    assert!(is_internal(&snapshot, Step::Untracked));
    snapshot.machine.reported.insert(name.clone());
    assert!(is_internal(&snapshot, Step::Absent), "on another node");
}
