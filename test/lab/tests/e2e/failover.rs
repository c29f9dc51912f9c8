//! What a dead bgpd and a cut uplink cost.

use std::net::IpAddr;
use std::time::Duration;

use journal::Journal;

use crate::frr_k8s::Binary;
use crate::harness::{Said, Standing, able, call, wait};
use crate::records::Record;
use crate::routing;

/// How long OVN may keep routes to a node behind a cut uplink: BFD's 750 ms, and the time to import the withdrawal.
const LIMIT_MS: f64 = 2000.0;

/// How soon sessions are steady.
const STEADY: Duration = Duration::from_secs(60);
/// Changes without networks of users: outbound SNAT, node-agents killed and ended by SIGTERM, ovn-controllers.
const CHANGES: usize = 4;
/// Steps of each demonstration under pings.
const STEPS: usize = 3;

fn fail_over(what: &str) -> Said {
    call(&["failover", "--only", what])
}

/// How many times a node's kernel or OVN was missing a route during an event.
fn gaps(event: &Record, node: &str, side: &str) -> u64 {
    event
        .detail(&format!("/route_gaps/{node}/{side}"))
        .as_u64()
        .unwrap()
}

#[test]
fn a_bgpd_that_dies_and_comes_back_costs_no_ping_between_pods() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&["--families", "dual"]);
    for event in fail_over("bgpd").assert_events(1) {
        assert_eq!(event.detail("/pings/lost"), 0);
        assert_eq!(gaps(event, &lab.node(0), "ovn"), 0);
    }
    lab.prove(&["--only", "5,8"]).assert_all_hold();
}

#[test]
fn the_rows_of_a_node_stay_while_its_bgpd_is_dead_although_zebra_removes_its_routes() {
    if !able() {
        return;
    }
    // Without graceful restart zebra removes everything at once.
    let lab = Standing::up_with_default_bfd(&["--profile", "compat", "--wait", "200"]);
    let said = fail_over("bgpd");
    let node = lab.node(0);
    let event = said.one("event", "bgpd-killed");
    assert_ne!(gaps(event, &node, "kernel"), 0);
    assert_eq!(gaps(event, &node, "ovn"), 0);
    // Held no longer than needed: what FRR takes away afterwards is obeyed.
    lab.prove(&["--only", "8"]).assert_all_hold();
}

#[test]
fn the_fabric_gets_route_reflectors_another_one_for_one_that_is_drained_and_is_a_mesh_again() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&["--nodes", "5"]);
    under_pings("topology", [20; STEPS]);
    lab.recovers("1,5");
}

#[test]
fn with_auto_a_mesh_that_grows_gets_route_reflectors_and_is_a_mesh_again_when_nodes_leave() {
    if !able() {
        return;
    }
    let numbers = [
        "--auto-reflectors-above",
        "5",
        "--auto-full-mesh-below",
        "5",
    ];
    let words = [&["--nodes", "5", "--topology", "auto"], &numbers[..]].concat();
    let lab = Standing::up_with_default_bfd(&words);
    // The reflector that leaves in the last step is not among its four.
    under_pings("auto", [20, 20, 12]);
    lab.recovers("1,5");
}

/// Runs a scenario of three events, each under pings between this many pod pairs.
fn under_pings(what: &str, pairs: [usize; STEPS]) {
    for (event, pairs) in fail_over(what).assert_events(STEPS).iter().zip(pairs) {
        assert_eq!(event.detail("/pings/pairs"), pairs, "{event:?}");
    }
}

#[test]
fn with_a_stand_in_for_frr_k8s_reflectors_come_up_become_a_mesh_come_back_and_are_exchanged() {
    if !able() {
        return;
    }
    let binary = Binary::new(0o755);
    let words = ["--nodes", "5", "--topology", "route-reflector"];
    let lab = Standing::up_with_default_bfd(&[&words[..], &["--frr-k8s", binary.path()]].concat());
    under_pings("topology", [20; STEPS]);
    lab.recovers("1,5");
}

#[test]
fn two_routers_share_the_load_and_one_of_them_may_lose_its_link() {
    if !able() {
        return;
    }
    let lab = routing::standing("two-routers");
    routing::rows_lead_over(&lab, |_| vec![lab.host(101), lab.host(102)]);
    lab.prove(&["--only", "1,2,3"]).assert_all_hold();
    call(&["failover", "--only", "router"]).assert_events(1);
    routing::rows_lead_over(&lab, |_| vec![lab.host(101), lab.host(102)]);
    lab.recovers("1,2");
}

#[test]
fn with_route_reflectors_a_node_joins_and_leaves_and_a_reflector_may_die_be_cut_off_or_drained() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&["--nodes", "5", "--topology", "route-reflector"]);
    // Not line 8: a withdrawn route is looked for at the other reflectors first, and is back for a moment.
    lab.prove(&["--only", "1,2,5,6"]).assert_all_hold();
    // Between the four that are not the reflector in question.
    under_pings("reflector", [12; STEPS]);
    lab.recovers("1,5");
}

#[test]
fn routes_to_a_node_behind_a_cut_uplink_are_gone_soon_and_back_when_it_is_mended() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&[]);
    nothing_is_held(&lab);
    let said = fail_over("cut");
    said.assert_all_hold();
    let took = said
        .one("event", "uplink-cut")
        .detail("/withdrawn_ms/ovn")
        .as_f64()
        .unwrap();
    assert!(
        took <= LIMIT_MS,
        "OVN kept the routes for {took} ms; the limit is {LIMIT_MS} ms"
    );
    lab.recovers("1,5");
}

/// Waits until the node-agents have seen steady sessions: after a start of theirs or of FRR they keep rows until then, and
/// a cut would be measured together with the rest of that time.
fn nothing_is_held(lab: &Standing) {
    for number in 0..3 {
        let log = lab.dir(&lab.node(number)).join("node-agent.log");
        let steady = wait(STEADY, || {
            let text = std::fs::read_to_string(&log).unwrap_or_default();
            let last = text.lines().rfind(|line| line.contains("\"restarting\":"));
            last.is_some_and(|line| line.contains("\"restarting\":false"))
        });
        assert!(steady, "{} does not tell of steady sessions", log.display());
    }
}

#[test]
fn an_frr_with_a_thousand_routes_that_is_ended_in_good_order_costs_no_row() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&[]);
    let words = ["--only", "frr-stop", "--rounds", "2", "--routes", "1000"];
    let said = call(&[&["failover"], &words[..]].concat());
    for event in said.assert_events(4) {
        assert_eq!(gaps(event, &lab.node(0), "ovn"), 0, "{event:?}");
        // The kernel did lose its routes, so the test can fail. zebra 10.7 keeps them if only bgpd stops.
        if event.name != "bgpd-terminated" {
            assert_ne!(gaps(event, &lab.node(0), "kernel"), 0, "{event:?}");
        }
        assert_eq!(event.detail("/routes"), 1002);
    }
    lab.recovers("1,5");
}

#[test]
fn what_changes_of_a_node_translates_no_flow_between_pods_in_either_gateway_mode() {
    if !able() {
        return;
    }
    for mode in ["shared", "local"] {
        let words = ["--nodes", "2", "--families", "dual", "--gateway-mode", mode];
        let lab = Standing::up_with_default_bfd(&words);
        assert_untranslated(&fail_over("change"), CHANGES);
        lab.recovers("1,3,5");
        // With local gateway mode the packet filter is what is switched.
        let least = if mode == "shared" { 7 } else { 2 };
        no_transaction_translated(&lab, least);
    }
}

/// Addresses of the default network's pods, one of each family on each node.
fn pods_of(lab: &Standing) -> Vec<IpAddr> {
    let mut all = Vec::new();
    for number in 0..lab.nodes() {
        all.extend(lab.pod_addresses(number));
    }
    assert!(all.len() >= 2, "{all:?}");
    all
}

/// Of all transactions since the databases were made; one by hand shows that it would be seen.
fn no_transaction_translated(lab: &Standing, least: usize) {
    let pods = pods_of(lab);
    let file = |number: usize| lab.dir(&lab.node(number)).join("ovs/ovnnb.db");
    for number in 0..lab.nodes() {
        let journal = Journal::of_file(&file(number), &pods);
        println!(
            "{}: {} transactions, {} of them on translation, after {} of which pods' packets to pods would have been translated",
            lab.node(number),
            journal.transactions,
            journal.of_nat,
            journal.wrong.len()
        );
        assert!(journal.wrong.is_empty(), "{:?}", journal.wrong);
        // The first rows, and one or two for each change of what is translated.
        assert!(journal.of_nat >= least, "{}", journal.of_nat);
    }
    let node = lab.node(0);
    let rows = [
        "ovn-nbctl",
        "--bare",
        "--columns=_uuid",
        "find",
        "nat",
        "type=snat",
    ];
    for row in lab.exec(&node, &rows).split_whitespace() {
        for column in ["exempted_ext_ips", "allowed_ext_ips"] {
            lab.exec(&node, &["ovn-nbctl", "clear", "nat", row, column]);
        }
        // OVN 23.03 has no such column.
        if lab
            .exec(&node, &["ovn-nbctl", "list", "nat", row])
            .contains("\nmatch ")
        {
            lab.exec(&node, &["ovn-nbctl", "set", "nat", row, "match=\"\""]);
        }
    }
    let journal = Journal::of_file(&file(0), &pods);
    assert!(
        !journal.wrong.is_empty(),
        "what was done by hand is not seen"
    );
    lab.recovers("3,5");
}

/// Asserts that this many events passed, each with enough answered UDP flows to show that none was SNATed.
pub(crate) fn assert_untranslated(said: &Said, events: usize) {
    for event in said.assert_events(events) {
        let count = |key: &str| event.detail(key).as_u64().unwrap();
        assert!(
            count("/udp/flows") - count("/udp/unanswered") > 100,
            "{event:?}"
        );
        assert_eq!(count("/udp/translated"), 0, "{event:?}");
    }
}
