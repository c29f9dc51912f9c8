//! A node's snapshot in adopt mode, with settings read from OVN-Kubernetes.

use std::sync::Arc;

use model::discovery::{MISMATCH, Northbound, Parameters};
use model::gateway::GatewayMode;
use model::kernel::LinkFact;
use model::{NetworkName, Prefix};
use plan_node::beside::discovery::{mismatch, published};
use plan_node::{Facts, Memory, NetworkView, Snapshot};
use testkit::{mk_link, mk_node};

use crate::facts::{memory, whole};

fn prefixes(texts: &[&str]) -> Vec<Prefix> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn rows(routed: &[&str]) -> Northbound {
    Northbound {
        routed: prefixes(routed),
        join_subnets: prefixes(&["100.70.0.0/16"]),
        mtu: Some(1400),
    }
}

/// The facts with a default network whose subnet is not the cluster's, and these values in the node's own annotations.
fn facts(annotated: Parameters) -> Facts {
    let mut facts = whole();
    facts.networks[0].subnets = vec!["10.0.0.0/16/23".parse().unwrap()];
    Arc::make_mut(&mut facts.nodes.as_mut().unwrap()[0]).discovered = annotated;
    facts
}

fn snapshot(
    memory: &mut Memory,
    mut facts: Facts,
    file: &Parameters,
    rows: Option<&Northbound>,
) -> Snapshot {
    memory.discover(&mut facts, file, rows);
    memory.snapshot(facts)
}

fn view(snapshot: &Snapshot) -> NetworkView<'_> {
    snapshot.here().next().unwrap().1
}

fn subnets(snapshot: &Snapshot) -> Vec<String> {
    let subnets = view(snapshot).share.network.subnets.iter();
    subnets.map(ToString::to_string).collect()
}

fn local() -> Parameters {
    Parameters {
        mode: Some(GatewayMode::Local),
        masquerade_subnets: prefixes(&["169.254.169.0/29"]),
        ..Parameters::default()
    }
}

#[test]
fn omitted_keys_take_the_observed_values_and_are_published() {
    let rows = rows(&["10.128.0.0/16"]);
    let none = Parameters::default();
    let snapshot = snapshot(&mut memory(), facts(local()), &none, Some(&rows));
    let view = view(&snapshot);
    assert_eq!((view.share.mtu, view.node.mode), (1400, GatewayMode::Local));
    assert_eq!(view.share.network.join_subnets, rows.join_subnets);
    let masquerade = prefixes(&["169.254.169.0/29", "fd69::/112"]);
    assert_eq!(view.node.masquerade_subnets, masquerade);
    assert_eq!(subnets(&snapshot), ["10.128.0.0/16/24"]);
    assert_eq!(mismatch(view), None);
    assert_eq!(
        published(&snapshot.machine.discovered).unwrap().1,
        r#"{"clusterSubnets":["10.128.0.0/16/24"],"joinSubnets":["100.70.0.0/16"],"mtu":1400}"#
    );
}

#[test]
fn cluster_subnets_are_the_widest_routed_prefixes_that_a_node_uses() {
    let mut facts = facts(local());
    let nodes = facts.nodes.as_mut().unwrap();
    nodes.push(mk_node("n4", &[("default", &["10.200.2.0/23"])]).into());
    nodes.push(mk_node("n5", &[("default", &["192.0.2.0/25"])]).into());
    let rows = rows(&[
        "10.128.0.0/14",
        "10.128.0.0/16",
        "10.200.0.0/16",
        "10.210.0.0/16",
    ]);
    let snapshot = snapshot(&mut memory(), facts, &Parameters::default(), Some(&rows));
    assert_eq!(subnets(&snapshot), ["10.128.0.0/14/24", "10.200.0.0/16/23"]);
}

#[test]
fn values_outlast_an_empty_database_and_a_restart() {
    let (none, mut running) = (Parameters::default(), memory());
    let complete = rows(&["10.128.0.0/16"]);
    let first = snapshot(&mut running, facts(local()), &none, Some(&complete));
    for rows in [None, Some(&Northbound::default())] {
        assert_eq!(snapshot(&mut running, facts(local()), &none, rows), first);
        let annotated = facts(first.machine.discovered.clone());
        assert_eq!(snapshot(&mut memory(), annotated, &none, rows), first);
    }
}

#[test]
fn the_management_port_gives_the_mtu_if_the_router_port_has_none() {
    let mut facts = facts(local());
    facts.links.as_mut().unwrap().push(LinkFact {
        mtu: 1380,
        ..mk_link(77, "ovn-k8s-mp0")
    });
    let rows = Northbound {
        mtu: None,
        ..rows(&["10.128.0.0/16"])
    };
    let snapshot = snapshot(&mut memory(), facts, &Parameters::default(), Some(&rows));
    assert_eq!(view(&snapshot).share.mtu, 1380);
}

#[test]
fn a_contradiction_is_reported_for_the_networks_that_the_key_applies_to() {
    let subnets = Parameters {
        cluster_subnets: vec!["10.0.0.0/16/23".parse().unwrap()],
        ..Parameters::default()
    };
    let mode = Parameters {
        mode: Some(GatewayMode::Shared),
        ..Parameters::default()
    };
    let rows = rows(&["10.128.0.0/16"]);
    for (file, key, is_node_wide) in [(subnets, "cluster-subnets", false), (mode, "mode", true)] {
        let snapshot = snapshot(&mut memory(), facts(local()), &file, Some(&rows));
        // A stale network could not be rolled back.
        assert!(snapshot.stale.is_empty(), "{:?}", snapshot.stale);
        assert!(snapshot.problems.iter().any(|p| p.reason == MISMATCH));
        let default = view(&snapshot);
        assert!(mismatch(default).unwrap().message.contains(key));
        let mut share = default.share.clone();
        share.network.name = NetworkName::from("cluster_udn_red");
        let red = NetworkView {
            node: default.node,
            share: &share,
        };
        assert_eq!(mismatch(red).is_some(), is_node_wide, "{key}");
    }
}
