//! Live-migrated virtual machines: where `ovn-trace` sends packets while the subnet of their first node is steered.
//!
//! In: node n1, and routes for a machine from n2's subnet that runs on n1 and for one that runs on n3. Out: the output ports.
//! Not here: KubeVirt and OVN-Kubernetes themselves.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test")]

use model::nb::Rows;
use ovn_tests::{Fixture, Northd, View};
use plan_node::adopt::{migrated, north};
use testkit::mk_dual_view;

use crate::beside::{leaves_by, mk_fixture, route_both};

const POD: [&str; 2] = ["10.128.1.5", "fd01:0:0:1::5"];
const PEER_POD: [&str; 2] = ["10.128.2.9", "fd01:0:0:2::9"];
const VM_HERE: [&str; 2] = ["10.128.2.50", "fd01:0:0:2::50"];
const VM_ON_N3: [&str; 2] = ["10.128.2.60", "fd01:0:0:2::60"];

fn nbctl(northd: &Northd, words: &str) {
    northd.nbctl(&words.split_whitespace().collect::<Vec<_>>());
}

fn migrate(northd: &Northd) {
    nbctl(northd, "lsp-add n1 vm -- lsp-add transit_switch tstor-n3");
    let vm = format!("0a:58:0a:80:02:32 {}", VM_HERE.join(" "));
    northd.nbctl(&["lsp-set-addresses", "vm", &vm]);
    let n3 = "0a:58:64:58:00:04 100.88.0.4 fd97::4";
    northd.nbctl(&["lsp-set-addresses", "tstor-n3", n3]);
    let add = "lr-route-add ovn_cluster_router";
    let router = "external_ids:name=ovn_cluster_router";
    let router = northd.found("Datapath_Binding", "_uuid", router);
    for address in VM_HERE {
        // The address is outside the router port's subnet, so the router learns it by ARP or neighbor discovery.
        let learned = format!(
            "create MAC_Binding logical_port=rtos-n1 datapath={router} ip=\"{address}\" mac=\"0a:58:0a:80:02:32\""
        );
        northd.sbctl(&learned.split(' ').collect::<Vec<_>>());
        nbctl(northd, &format!("{add} {address} {address} rtos-n1"));
    }
    for (address, n3) in VM_ON_N3.into_iter().zip(["100.88.0.4", "fd97::4"]) {
        nbctl(northd, &format!("{add} {address} {n3}"));
    }
}

/// The output port, which must be the same in both families.
fn output(northd: &Northd, from: [&str; 2], to: [&str; 2]) -> String {
    let ([from4, from6], [to4, to6]) = (from, to);
    let port = leaves_by(northd, to4, from4);
    assert_eq!(port, leaves_by(northd, to6, from6), "{from:?} to {to:?}");
    port
}

async fn read_routes(fixture: &Fixture) -> migrated::PodRoutes {
    fixture.settle().await;
    let routes = fixture.client.with_replica(ovn::north::pod_routes);
    routes.unwrap().unwrap()
}

async fn apply(fixture: &Fixture, northd: &Northd, view: &View) {
    let mut rows = north::plan(view.get(), true, &[]);
    rows.extend(migrated::rows(view.get(), &read_routes(fixture).await));
    fixture.pass_over(&rows).await;
    assert_eq!(fixture.pass(&rows).await, 0);
    nbctl(northd, "sync");
}

#[tokio::test]
async fn a_migrated_machine_is_reached_on_its_new_node_and_replies_through_the_tunnel() {
    let Some((fixture, northd)) = mk_fixture().await else {
        return;
    };
    let view = mk_dual_view(1);
    let routes = read_routes(&fixture).await;
    assert_eq!(migrated::rows(view.get(), &routes), Rows::new());
    apply(&fixture, &northd, &view).await;
    route_both(&fixture, &view).await;
    migrate(&northd);
    nbctl(&northd, "sync");
    assert_eq!(output(&northd, POD, VM_ON_N3), "k8s-n1", "no exemption");

    apply(&fixture, &northd, &view).await;
    assert_eq!(output(&northd, POD, VM_ON_N3), "tstor-n3");
    assert_eq!(output(&northd, POD, VM_HERE), "vm");
    assert_eq!(output(&northd, POD, PEER_POD), "k8s-n1");
    assert_eq!(output(&northd, VM_HERE, PEER_POD), "tstor-n2");
    assert_eq!(output(&northd, VM_HERE, VM_ON_N3), "tstor-n3");
    assert_eq!(northd.complaints(), Vec::<String>::new());

    for address in VM_HERE.into_iter().chain(VM_ON_N3) {
        let delete = format!("lr-route-del ovn_cluster_router {address}");
        nbctl(&northd, &delete);
    }
    apply(&fixture, &northd, &view).await;
    assert_eq!(output(&northd, POD, VM_ON_N3), "k8s-n1");
    let policies = northd.nbctl(&["find", "Logical_Router_Policy", "priority=1013"]);
    assert_eq!(policies.trim(), "");
}

#[test]
fn the_host_uses_ovn_for_migrated_addresses_but_not_for_probe_addresses() {
    let view = mk_dual_view(1);
    let routes = [
        "10.128.2.60/32",
        "10.128.3.0/29",
        "10.128.1.7/32",
        "10.128.4.0/24",
        "192.0.2.1/32",
    ];
    let routes = routes.map(|to| to.parse().unwrap());
    let routes = [("ovn_cluster_router".to_owned(), routes.into())].into();
    let rules = migrated::entries(view.get(), &routes).rules;
    let rules: Vec<String> = rules.iter().map(ToString::to_string).collect();
    let expected = ["10.128.2.60/32", "10.128.3.3/32", "10.128.3.4/30"];
    let expected = expected.map(|to| format!("rule 2897 to {to} iif lo lookup 2900000000"));
    assert_eq!(rules, expected);
}
