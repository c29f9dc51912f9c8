//! A node whose address stays on its NIC, with a bridge that has no uplink.

use model::kernel::{KernelEntry, RouteTarget};
use model::route::{ForeignRoute, KernelRoute, MAIN_TABLE, RouteKind, RoutePath};

use super::*;

fn routed() -> Facts {
    let mut facts = whole();
    let nic = LinkFact {
        addresses: vec!["172.30.0.1/24".parse().unwrap()],
        mtu: 1450,
        ..mk_link(20, "eth0")
    };
    facts.links = Ok(vec![bridge("169.254.0.2/17"), nic]);
    facts.ports.as_mut().unwrap().ports.remove(0);
    facts
}

fn local_memory(allowed: bool) -> Memory {
    let config = NodeConfig {
        mode: GatewayMode::Local,
        ..config(BgpDefault::Ignore)
    };
    let memory = Memory::new(config).with_load_balancers(true);
    memory.with_optional_uplink(allowed)
}

fn snapshot(facts: Facts, allowed: bool) -> Snapshot {
    local_memory(allowed).snapshot(facts)
}

/// The node's address is on `device` (index 20). Links 21 and 22 are unnumbered, and 23 is for management.
fn dual_homed(device: &str) -> Facts {
    let link = |index, name, mtu, addresses: &[&str]| LinkFact {
        addresses: addresses.iter().map(|text| text.parse().unwrap()).collect(),
        mtu,
        ..mk_link(index, name)
    };
    let links = vec![
        bridge("169.254.0.2/17"),
        link(20, device, 1500, &["10.0.0.53/32", "172.30.0.1/32"]),
        link(21, "eth0", 9100, &[]),
        link(22, "eth1", 9000, &[]),
        link(23, "mgmt0", 1400, &["192.0.2.1/24"]),
    ];
    Facts {
        links: Ok(links),
        ..routed()
    }
}

#[test]
fn a_loopback_address_takes_its_mtu_and_snat_rules_from_the_links_with_bgp_routes() {
    for device in ["lo", "dummy0"] {
        let (mut memory, facts) = (local_memory(true), dual_homed(device));
        assert_eq!(memory.routed_ranges(&facts).len(), 2);
        memory.add_routed_links([21, 22].into());
        let (plan, violations) = plan_node::sound_plan(memory.snapshot(facts.clone()));
        assert_eq!(violations, []);
        let annotations = plan.annotations.as_ref().unwrap();
        assert_eq!(annotations["noverlay.io/host-mtu"], "9000");
        assert_eq!(
            annotations["k8s.ovn.org/host-cidrs"].contains("10.0.0.53"),
            device != "lo"
        );
        assert_eq!(
            plan.nft.chains["ovn-kube-pod-subnet-masq"].rules[1..],
            [
                "oifname \"eth0\" ip saddr 10.128.1.0/24 snat ip to 172.30.0.1",
                "oifname \"eth1\" ip saddr 10.128.1.0/24 snat ip to 172.30.0.1",
                "ip saddr 10.128.1.0/24 masquerade",
            ]
        );
        memory.add_routed_links([21].into());
        assert_eq!(
            plan_node::sound_plan(memory.snapshot(facts)).0,
            plan,
            "a link failed"
        );
    }
}

#[test]
fn an_address_on_lo_waits_for_a_route_and_one_on_a_nic_does_not() {
    let waiting = snapshot(dual_homed("lo"), true);
    assert_eq!(stale(&waiting).unwrap().reason(), Some("NoRoutedLink"));
    let mut memory = local_memory(true);
    assert_eq!(memory.routed_ranges(&routed()), []);
    let before = memory.snapshot(dual_homed("ens4"));
    assert_eq!(stale(&before), None);
    memory.add_routed_links([20, 21].into());
    assert_eq!(memory.snapshot(dual_homed("ens4")), before);
}

#[test]
fn the_gateway_router_sends_everything_to_the_host_and_the_nic_is_left_alone() {
    let (plan, violations) = plan_node::sound_plan(snapshot(routed(), true));
    assert_eq!(violations, []);
    let rows = format!("{:?}", plan.north);
    assert!(rows.contains("172.30.0.1/32"), "{rows}");
    for absent in ["172.30.0.1/24", "172.30.0.100", "discard"] {
        assert!(!rows.contains(absent), "{absent} in {rows}");
    }
    let FlowTable::Internal {
        flows,
        complete: true,
    } = &plan.flows
    else {
        panic!("{:?}", plan.flows);
    };
    let flows = format!("{flows:?}");
    assert!(
        flows.contains("172.31.0.0/16") && !flows.contains("65535"),
        "{flows}"
    );
    assert!(!format!("{:?}", plan.kernel).contains("eth0"));
    let default = NetworkName::default_network();
    assert_eq!(plan.ports[&default].mtu, 1450);
    assert!(plan.learn[&default].is_host_routed);
    let annotations = plan.annotations.unwrap();
    assert_eq!(
        annotations["k8s.ovn.org/node-primary-ifaddr"],
        r#"{"ipv4":"172.30.0.1/24"}"#
    );
}

#[test]
fn it_needs_the_key_a_bridge_without_an_uplink_and_the_nodes_address() {
    let waiting = NotYet::NoAddress("br-ex".to_owned());
    assert_eq!(stale(&snapshot(routed(), false)), Some(&waiting));
    assert_eq!(snapshot(whole(), true), snapshot(whole(), false));
    let before_dhcp = Facts {
        ports: whole().ports,
        ..routed()
    };
    assert_eq!(stale(&snapshot(before_dhcp, true)), Some(&waiting));
    let mut translated = routed();
    own(&mut translated).internal_ips = vec!["198.51.100.1".parse().unwrap()];
    let message = stale(&snapshot(translated, true)).unwrap().to_string();
    assert!(
        message.contains("198.51.100.1") && message.contains("--node-ip"),
        "{message}"
    );
}

#[test]
fn a_vrf_continues_in_the_main_table_except_for_other_networks() {
    let share = |name: &str, id: u16| {
        let subnets = format!("10.20{id}.0.0/16/24");
        let mut network = mk_user_network(name, id, &[&subnets], &["100.65.0.0/16"]);
        network.advertised.default_vrf = true;
        plan_node::NetworkShare {
            network,
            host_subnets: vec![prefix(&format!("10.20{id}.1.0/24"))],
            vrf: Some(Vrf {
                device: name.to_owned(),
                table: 1000 + u32::from(id),
            }),
            ..testkit::mk_view(1).share
        }
    };
    let node = snapshot(routed(), true).node.unwrap();
    let shares = [testkit::mk_view(1).share, share("red", 1), share("blue", 2)];
    let plan = plan_node::plan(&testkit::mk_snapshot(&node, &shares));
    let route = |address: &str| {
        let found = plan.kernel.iter().find(|(key, _)| {
            matches!(key, KernelKey::Route { table: 1001, to, .. } if to.contains_ip(address.parse().unwrap()))
        });
        found.map(|(_, entry)| entry.clone())
    };
    assert_eq!(route("203.0.113.1"), None);
    for other in ["10.128.1.5", "10.202.1.5"] {
        assert_eq!(
            route(other),
            Some(KernelEntry::Route(RouteTarget::Unreachable)),
            "{other}"
        );
    }
}

fn static_route(number: usize) -> ForeignRoute {
    let route = KernelRoute {
        table: MAIN_TABLE,
        prefix: prefix(&format!("11.{}.{}.0/24", number / 256, number % 256)),
        metric: 0,
        kind: RouteKind::Unicast,
        paths: vec![RoutePath {
            gateway: "172.30.0.9".parse().ok(),
            oif: 20,
        }],
    };
    ForeignRoute { protocol: 4, route }
}

#[test]
fn host_routes_that_a_vrf_does_not_get_are_reported() {
    for (count, is_advertised, copied, reports) in
        [(256, true, 256, 0), (257, true, 256, 1), (257, false, 0, 0)]
    {
        let mut red = mk_user_network("red", 5, &["10.200.0.0/16/24"], &["100.65.0.0/16"]);
        red.advertised.default_vrf = is_advertised;
        let mut facts = routed();
        facts.networks.push(red);
        let links = facts.links.as_mut().unwrap();
        links.push(mk_link(30, "ovn-k8s-mp5"));
        let subnets = [
            ("default", &["10.128.1.0/24"][..]),
            ("red", &["10.200.1.0/24"]),
        ];
        own(&mut facts).subnets = mk_node("n1", &subnets).subnets;
        let mut memory = local_memory(true);
        memory.set_host_routes((0..count).map(static_route).collect());
        let snapshot = memory.snapshot(facts);
        let mut entries = plan_node::plan(&snapshot).kernel;
        let before = entries.len();
        memory.copy_host_routes(&snapshot, &mut entries);
        assert_eq!(entries.len() - before, copied, "{count} {is_advertised}");
        let problems = format!("{:?}", snapshot.problems);
        assert_eq!(problems.matches("TooManyHostRoutes").count(), reports);
    }
}
