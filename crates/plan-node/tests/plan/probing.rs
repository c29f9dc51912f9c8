//! How probes change the plan: address sets, the host's fallback, policies and targets.

use std::sync::Arc;

use model::gateway::GatewayMode;
use model::nb::{Owner, Value, priority};
use model::path::{PathPreference, PodPath};
use model::{NetworkName, Prefix};
use plan_node::Plan;
use plan_node::adopt::selection::Probes;
use plan_node::adopt::steps::Step;
use plan_node::adopt::{Observed, Routed, Translations, plan_observed};
use plan_node::probing::Routing;
use probes::{Cause, Verdict};

use crate::beside::snapshot_with;

const FAILED: Verdict = Verdict::Failed(Cause::NoReply);

fn peer() -> Prefix {
    "10.128.2.0/24".parse().unwrap()
}

fn probes(verdict: Verdict) -> Probes {
    let verdicts = Arc::new([((peer(), PodPath::Host), verdict)].into());
    Probes {
        verdicts: [(NetworkName::default_network(), verdicts)].into(),
        ..Probes::default()
    }
}

/// n2 is ready, and n3 is not.
fn plan(step: Step, probes: Probes) -> Plan {
    let observed = Observed {
        probes: Some(probes),
        ..Observed::default()
    };
    let steps = [(NetworkName::default_network(), step)].into();
    let (routed, translations) = (Routed::default(), Translations::new());
    plan_observed(
        &snapshot_with(&["n2"]),
        &steps,
        &routed,
        &translations,
        &observed,
    )
}

fn may_hold_peer(plan: &Plan) -> bool {
    let sets = plan.learn[&NetworkName::default_network()].sets.as_ref();
    sets.unwrap()["noverlay_routed_default_v4"].contains_key(&peer())
}

#[test]
fn a_set_gains_a_subnet_only_if_its_path_works() {
    for (verdict, expected) in [
        (Verdict::Working, "gains"),
        (Verdict::Unknown, "keeps"),
        (Verdict::Silent, "loses"),
        (Verdict::Held, "loses"),
        (FAILED, "loses"),
    ] {
        let plan = plan(Step::Steering, probes(verdict));
        let selection = &plan.learn[&NetworkName::default_network()].selection;
        let outcome = match (may_hold_peer(&plan), selection.unverified.is_empty()) {
            (true, true) => "gains",
            (true, false) => "keeps",
            (false, _) => "loses",
        };
        assert_eq!(outcome, expected, "{verdict:?}");
        assert_eq!(selection.rejected.contains(&peer()), expected == "loses");
    }
}

#[test]
fn with_path_direct_the_host_path_is_probed_but_not_steered() {
    let probes = Probes {
        preference: PathPreference::Direct,
        ..probes(Verdict::Working)
    };
    let plan = plan(Step::Steering, probes);
    assert!(!may_hold_peer(&plan));
    let peers = &plan.probing[&NetworkName::default_network()].peers;
    assert_eq!(Vec::from_iter(peers.keys()), [&(peer(), PodPath::Host)]);
}

#[test]
fn only_packets_from_the_management_port_follow_bgp_routes() {
    for step in [Step::Host, Step::Ready, Step::Steering] {
        let plan = plan(step, probes(Verdict::Working));
        let rules = plan.steering.rules.iter();
        let to_peer = rules.filter(|rule| rule.to.contains(&peer()));
        assert_eq!(
            Vec::from_iter(to_peer.map(ToString::to_string)),
            [
                "rule 2898 from 10.128.0.0/16 to 10.128.0.0/16 iif ovn-k8s-mp0 lookup main suppress_prefixlength 16",
                "rule 2901 to 10.128.0.0/16 lookup 2900000000",
            ]
        );
        let peers = &plan.probing[&NetworkName::default_network()].peers;
        assert_eq!(!peers.is_empty(), step == Step::Steering);
    }
}

#[test]
fn reachability_covers_peers_that_are_not_ready_at_every_step() {
    for (step, routing, source) in [
        (Step::Absent, Routing::Tunnel, PodPath::Direct),
        (Step::Untracked, Routing::Tunnel, PodPath::Direct),
        (Step::Filtered, Routing::Transition, PodPath::Host),
        (Step::Steering, Routing::Steered, PodPath::Host),
    ] {
        let plan = plan(step, Probes::default());
        let probes = &plan.probing[&NetworkName::default_network()];
        assert_eq!((probes.routing, routing.pod_source()), (routing, source));
        let owners: Vec<&str> = probes.owners.values().map(|node| node.as_str()).collect();
        assert_eq!(owners, ["n2", "n3"]);
    }
}

#[test]
fn the_probe_policy_precedes_readiness_and_names_no_peer() {
    let plan = plan(Step::Untracked, Probes::default());
    let rows = plan.north[&Owner::Network(NetworkName::default_network())].values();
    let matches: Vec<&Value> = rows
        .filter(|row| row.get("priority") == Some(&Value::Number(priority::PROBES)))
        .map(|row| &row["match"])
        .collect();
    let expected = "(icmp4.type == 8 && ip4.src == 10.128.1.0 && ip4.dst == {10.128.0.1/255.255.0.255} && ip.ttl == 63) || (inport == \"rtos-n1\" && icmp4.type == 0 && ip4.src == 10.128.1.1 && ip4.dst == {10.128.0.0/255.255.0.255}) || (inport == {\"rtots-n1\", \"rtoj-ovn_cluster_router\"} && icmp4.type == 0 && ip4.src == {10.128.0.1/255.255.0.255} && ip4.dst == 10.128.1.0)";
    assert!(
        matches.contains(&&Value::Text(expected.to_owned())),
        "{matches:?}"
    );
}

#[test]
fn build_mode_probes_every_other_node_on_the_path_of_its_gateway_mode() {
    for (mode, path) in [
        (GatewayMode::Shared, PodPath::Direct),
        (GatewayMode::Local, PodPath::Host),
    ] {
        let mut snapshot = snapshot_with(&[]);
        snapshot.machine.mode = mode;
        let plan = plan_node::plan(&snapshot);
        let peers = plan.probing[&NetworkName::default_network()].peers.iter();
        let peers: Vec<_> = peers
            .map(|((_, path), node)| (node.as_str(), *path))
            .collect();
        assert_eq!(peers, [("n2", path), ("n3", path)]);
        let inputs = &plan.learn[&NetworkName::default_network()];
        assert_eq!(inputs.is_local_gateway, path == PodPath::Host);
    }
}

#[test]
fn a_capture_on_the_uplink_cannot_see_probes_that_wireguard_carries() {
    let has_other_links = |snapshot: &plan_node::Snapshot| {
        let steps = [(NetworkName::default_network(), Step::Steering)].into();
        let observed = Observed {
            probes: Some(Probes::default()),
            ..Observed::default()
        };
        let (routed, translations) = (Routed::default(), Translations::new());
        let plan = plan_observed(snapshot, &steps, &routed, &translations, &observed);
        plan.probing[&NetworkName::default_network()].has_other_links
    };
    let mut snapshot = snapshot_with(&["n2"]);
    assert!(!has_other_links(&snapshot));
    let links = snapshot.machine.links.get_or_insert_default();
    links.push(testkit::mk_link(90, "noverlay-wg0"));
    assert!(has_other_links(&snapshot));
}
