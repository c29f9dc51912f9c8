//! Networks with `transport: NoOverlay` in adopt mode, and the policy for NodePorts, which needs a tunnel.
//! In: one node's snapshot. Out: failed tests. Invariant: no time passes. Not here: where the policies send packets (`test/ovn`).

use std::sync::Arc;
use std::time::Duration;

use model::nb::{self, Occupied, Owner, RowKey, Table, Value};
use model::network::Routing;
use model::ovnk::{Features, Signs};
use model::path::{PathPreference, PodPath};
use model::user_network::UserTransport;
use model::{Mac, NetworkName, NodeName, Prefix};
use plan_node::adopt::direct::Decision;
use plan_node::adopt::node_ports::NodePorts;
use plan_node::adopt::recovery::Leftovers;
use plan_node::adopt::requests::{ByNetwork, Tagged};
use plan_node::adopt::selection::Probes;
use plan_node::adopt::steps::Step;
use plan_node::adopt::{
    Observed, ObservedNetwork, Output, OwnNode, Routed, State, Translations, Wish, no_tunnel,
    plan_observed,
};
use plan_node::{Plan, Snapshot};
use probes::{Cause, Verdict};
use testkit::{mk_node, mk_snapshot, mk_user_network, mk_view};

const MAC: Mac = Mac([2, 0, 0, 0, 0, 2]);

fn red() -> NetworkName {
    "red".into()
}

fn peer() -> Prefix {
    "10.128.2.0/24".parse().unwrap()
}

/// Node n1 with network `red`, and a ready peer on its segment.
fn snapshot() -> Snapshot {
    let mut view = mk_view(1);
    view.share.network = mk_user_network("red", 3, &["10.128.0.0/16/24"], &["100.65.0.0/16"]);
    let mut snapshot = mk_snapshot(&view.node, &[view.share]);
    let (machine, n2) = (&mut snapshot.machine, NodeName::from("n2"));
    machine.claims.get_mut(&red()).unwrap().owners = [(peer(), n2.clone())].into_iter().collect();
    let ready = [(red(), vec![peer()])].into();
    machine.underlay_ready.insert(n2.clone(), ready);
    for node in [n2, "n1".into()] {
        machine.direct_macs.insert(node, [(red(), MAC)].into());
    }
    snapshot
}

fn observed(has_tunnel: bool) -> Observed {
    let wish = Wish {
        created: 0,
        transport: Ok(UserTransport::NoOverlay {
            outbound_snat: true,
            routing: Routing::Managed,
        }),
        external_access: false,
        has_tunnel,
    };
    // What OVN-Kubernetes builds for `transport: NoOverlay`.
    let network = ObservedNetwork {
        signs: Some(Signs {
            router: true,
            port: true,
            no_overlay_snat: true,
            own_subnet_route: true,
            ..Signs::default()
        }),
        occupied: Some(Ok(Occupied {
            router_port: ["10.128.1.1".parse().unwrap()].into(),
            management_port: ["10.128.1.2".parse().unwrap()].into(),
            ..Occupied::default()
        })),
        ..ObservedNetwork::default()
    };
    Observed {
        asked: [(red(), wish)].into(),
        networks: [(red(), network)].into(),
        ..Observed::default()
    }
}

fn answers<Q, A: Clone>(requests: &ByNetwork<Q>, value: &A) -> ByNetwork<A> {
    let answers = requests.iter().map(|(name, request)| {
        let (id, value) = (request.id, value.clone());
        (name.clone(), Tagged { id, value })
    });
    answers.collect()
}

/// The output of a new process once its requests are answered.
fn started(mut observed: Observed, leftovers: Leftovers) -> Output {
    let (mut state, snapshot) = (State::new(false), snapshot());
    let mut advance = |observed: &Observed| state.advance(Duration::ZERO, &snapshot, observed);
    observed.recovery = answers(&advance(&observed).requests.recovery, &Ok(leftovers));
    observed.preflight = answers(&advance(&observed).requests.preflight, &Default::default());
    advance(&observed)
}

fn plan(step: Step, observed: &Observed) -> Plan {
    let direct = Decision {
        is_wanted: true,
        mac: Some(MAC),
        ..Decision::default()
    };
    let routed = Routed {
        direct: [(red(), direct)].into(),
        ..Routed::default()
    };
    let steps = [(red(), step)].into();
    plan_observed(&snapshot(), &steps, &routed, &Translations::new(), observed)
}

/// The matches of the policies with this action.
fn matches(plan: &Plan, action: &str) -> Vec<String> {
    let rows = plan.north[&Owner::Network(red())].iter();
    let policies = rows.filter(|(key, row)| {
        key.table == Table::Policy && row["action"] == Value::Text(action.to_owned())
    });
    policies.map(|(key, _)| key.id.clone()).collect()
}

#[test]
fn the_topology_of_the_spec_is_no_sign_that_ovn_kubernetes_routes_the_network() {
    let output = started(observed(false), Leftovers::default());
    assert_eq!(output.plan.steps[&red()], Step::Untracked);
    assert_eq!(output.plan.without_tunnel, [red()].into());
    let message = &output.unbuilt[&red()].message;
    assert!(
        message.contains("there is no tunnel") && !message.contains("Geneve"),
        "{message}"
    );
    let annotated = started(observed(true), Leftovers::default());
    assert_eq!(annotated.unbuilt[&red()].reason, "OvnKubernetesRoutes");
}

#[test]
fn ovn_kubernetes_keeps_the_network_while_its_route_advertisements_are_on() {
    let mut observed = observed(false);
    observed.node = Some(own_node(|_| ()));
    observed.northbound.features = Some(Features {
        routers: true,
        advertised_set: true,
        ..Features::default()
    });
    let output = started(observed, Leftovers::default());
    assert_eq!(output.plan.steps[&red()], Step::Absent);
    let why = &output.unbuilt[&red()];
    assert_eq!(why.reason, "RouteAdvertisementsEnabled");
    assert!(!why.message.contains("cannot reach"), "{}", why.message);
}

fn own_node(change: impl FnOnce(&mut OwnNode)) -> OwnNode {
    let mut own = OwnNode {
        node: Arc::new(mk_node("n1", &[])),
        published: Default::default(),
        ready: Default::default(),
        uninstall: false,
    };
    change(&mut own);
    own
}

#[test]
fn a_drain_skips_the_network_and_an_uninstall_reports_its_effect() {
    let mut observed = observed(false);
    observed.node = Some(own_node(|own| {
        let node = Arc::make_mut(&mut own.node);
        (node.drain, node.cordoned) = (true, true);
    }));
    let drained = started(observed.clone(), Leftovers::default());
    assert_eq!(drained.plan.steps[&red()], Step::Untracked);
    observed.node = Some(own_node(|own| own.uninstall = true));
    let output = started(observed, Leftovers::default());
    let why = &output.unbuilt[&red()];
    assert_eq!(why.reason, "Uninstalled");
    assert!(why.message.contains("cannot reach other nodes"), "{why:?}");
}

#[test]
fn unsteered_traffic_is_dropped_from_the_first_step_which_a_restart_recognizes() {
    let matched = "ip4.dst == {10.128.0.0/24, 10.128.2.0/23, 10.128.4.0/22, 10.128.8.0/21, 10.128.16.0/20, 10.128.32.0/19, 10.128.64.0/18, 10.128.128.0/17}";
    let id = nb::policy_id(no_tunnel::PRIORITY, matched);
    for step in [Step::Untracked, Step::Steering] {
        assert_eq!(matches(&plan(step, &observed(false)), "drop"), [&*id]);
        assert!(matches(&plan(step, &observed(true)), "drop").is_empty());
    }
    let leftovers = Leftovers {
        rows: [RowKey::child(Table::Policy, "red_ovn_cluster_router", id)].into(),
        ..Leftovers::default()
    };
    let output = started(observed(false), leftovers);
    assert_eq!(output.plan.steps[&red()], Step::Untracked);
}

#[test]
fn a_failed_path_is_left_only_for_one_that_works() {
    let (works, fails) = (Verdict::Working, Verdict::Failed(Cause::NoReply));
    for preference in [PathPreference::Auto, PathPreference::Direct] {
        for (direct, host, expected) in [
            (works, fails, ["gains", "gains"]),
            (fails, works, ["loses", "gains"]),
            (fails, fails, ["keeps", "gains"]),
            (Verdict::Unknown, Verdict::Unknown, ["keeps", "gains"]),
        ] {
            let verdicts = [(PodPath::Direct, direct), (PodPath::Host, host)];
            let verdicts = verdicts.map(|(path, verdict)| ((peer(), path), verdict));
            let mut observed = observed(false);
            observed.probes = Some(Probes {
                preference,
                verdicts: [(red(), Arc::new(verdicts.into()))].into(),
                ..Probes::default()
            });
            let inputs = &plan(Step::Steering, &observed).learn[&red()];
            let outcome = |(path, set): (PodPath, &str)| {
                let may_hold = inputs.sets.as_ref().unwrap()[set].contains_key(&peer());
                match (
                    may_hold,
                    inputs.selection.unverified.contains(&(peer(), path)),
                ) {
                    (true, false) => "gains",
                    (true, true) => "keeps",
                    (false, _) => "loses",
                }
            };
            let sets = [
                (PodPath::Direct, "noverlay_direct_red_v4"),
                (PodPath::Host, "noverlay_routed_red_v4"),
            ];
            assert_eq!(sets.map(outcome), expected, "{direct:?} {host:?}");
        }
    }
}

#[test]
fn node_ports_and_fragments_stay_on_the_tunnel_with_any_path_if_there_is_one() {
    for (has_tunnel, step, expected) in [
        (true, Step::Steering, 1),
        (true, Step::Ready, 0),
        (false, Step::Steering, 0),
    ] {
        // Without probes, only the host path is used.
        let mut observed = observed(has_tunnel);
        observed.node_ports = NodePorts::Allocated([8080].into());
        let allowed = matches(&plan(step, &observed), "allow");
        assert_eq!(allowed.len(), 2 * expected, "{has_tunnel} {step:?}");
        for part in ["udp.dst == {8080}", "ip.is_frag"] {
            let found = allowed.iter().filter(|matched| matched.contains(part));
            assert_eq!(found.count(), expected, "{part} in {allowed:?}");
        }
    }
}

#[test]
fn a_network_with_a_link_in_its_vrf_takes_the_host_path_whatever_is_configured() {
    for preference in [PathPreference::Auto, PathPreference::Direct] {
        for (member, is_annotated, is_vrf_lite) in [
            ("ovn-k8s-mp3", false, false),
            ("eth1.100", false, true),
            ("eth1.100", true, true),
        ] {
            let mut snapshot = snapshot();
            snapshot.machine.mode = model::gateway::GatewayMode::Local;
            // A migration can leave OVN-Kubernetes' annotation on the NetworkAttachmentDefinition.
            if let Some(plan_node::Share::Here(share)) = snapshot.networks.get_mut(&red()) {
                share.network.advertised = model::network::Advertised {
                    default_vrf: false,
                    own_vrf: is_annotated,
                };
            }
            let links = snapshot.machine.links.get_or_insert_default();
            let vrf = links.iter().find(|link| link.vrf_table.is_some()).unwrap();
            let mut link = testkit::mk_link(90, member);
            link.master = Some(vrf.index);
            links.push(link);
            let working = PodPath::ALL.map(|path| ((peer(), path), Verdict::Working));
            let mut observed = observed(true);
            observed.probes = Some(Probes {
                preference,
                verdicts: [(red(), Arc::new(working.into()))].into(),
                ..Probes::default()
            });
            let routed = Routed {
                direct: [(red(), Decision::default())].into(),
                ..Routed::default()
            };
            let steps = [(red(), Step::Steering)].into();
            let plan = plan_observed(&snapshot, &steps, &routed, &Translations::new(), &observed);
            let expected = if is_vrf_lite {
                PathPreference::Host
            } else {
                preference
            };
            assert_eq!(plan.probing[&red()].preference, expected, "{member}");
            assert!(plan.learn[&red()].scope.gateway_link.is_some());
        }
    }
}
