//! The frontends whose endpoints the host chooses.

use model::gateway::GatewayMode;
use model::network::Transport;
use plan_services::{OnHost, TrafficPolicy};

use crate::fixture::{Case, ready, slice};

fn on_host(edit: impl FnOnce(&mut Case)) -> OnHost {
    let mut case = Case::node_port(&[ready("10.128.1.3"), ready("10.128.2.3")]);
    case.networks.gateway_mode = GatewayMode::Local;
    for built in case.networks.built.values_mut() {
        built.subnets = vec!["10.128.1.0/24".parse().unwrap()];
    }
    edit(&mut case);
    case.whole_plan(true).on_host
}

fn choices(edit: impl FnOnce(&mut Case)) -> Vec<String> {
    let all = on_host(edit).choices.into_iter();
    all.map(|(from, to)| format!("{from} {to:?}")).collect()
}

fn with_geneve(case: &mut Case) {
    for built in case.networks.built.values_mut() {
        built.network.transport = Transport::Geneve;
    }
}

#[test]
fn the_host_chooses_among_the_pods_that_it_routes_to() {
    let expected = "172.30.0.1:30080/TCP [10.128.1.3:8080, 10.128.2.3:8080]";
    assert_eq!(choices(|_| {}), [expected]);
    let tunneled = choices(|case| {
        with_geneve(case);
        case.slices = vec![slice(&[ready("10.128.1.3")])];
    });
    assert_eq!(tunneled, ["172.30.0.1:30080/TCP [10.128.1.3:8080]"]);
}

#[test]
fn every_other_service_is_left_to_ovn() {
    let edits: [fn(&mut Case); 8] = [
        with_geneve,
        |case| case.networks.gateway_mode = GatewayMode::Shared,
        |case| case.service.external_policy = TrafficPolicy::Local,
        |case| case.service.affinity = Some(600),
        |case| case.key.namespace = "tenant".into(),
        |case| case.slices.clear(),
        |case| case.slices.push(slice(&[ready("172.30.0.2")])),
        |case| {
            let many = (3..67).map(|n| ready(&format!("10.128.3.{n}")));
            case.slices.push(slice(&Vec::from_iter(many)));
        },
    ];
    for (number, edit) in edits.into_iter().enumerate() {
        assert!(choices(edit).is_empty(), "{number}");
    }
}

#[test]
fn a_local_service_on_a_high_port_stays_tracked_without_ready_endpoints() {
    let needs = |policy, port| {
        let planned = on_host(|case| {
            case.service.external_policy = policy;
            case.slices = vec![slice(&[])];
            case.slices[0].ports[0].port = port;
        });
        planned.needs_client_ports
    };
    assert!(needs(TrafficPolicy::Local, 50051));
    assert!(!needs(TrafficPolicy::Local, 8080) && !needs(TrafficPolicy::Cluster, 50051));
}
