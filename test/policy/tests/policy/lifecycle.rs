//! Admission of pods, restarts, repairs and invalid policies.

use std::collections::BTreeSet;

use ovsdb_tests::{Flow, Way};
use serde_json::{Value, json};

use crate::fixture::{Component, Fixture, PACKET, Packet, wait_for};

const STRANGER: Packet<'static> = Packet {
    peer: "10.0.0.99",
    ..PACKET
};

fn from_clients() -> Value {
    let app = |name| json!({"matchLabels": {"app": name}});
    json!({"podSelector": app("web"), "ingress": [{"from": [{"podSelector": app("client")}]}]})
}

/// The steps share one API server, which takes seconds to start.
#[test]
fn pods_stay_protected_through_admission_damage_and_restarts() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    fixture.namespace("shop", "sales");
    fixture.pod("shop", 20, "client");
    fixture.policy("shop", "web", &from_clients());
    let component = fixture.component("admin");

    fixture.attach(&component, "shop", 11, "other");
    assert_eq!(component.transactions(), 0, "no policy selects the pod");

    admission_waits_for_northd(&fixture, &component);
    admission_waits_for_the_southbound_database(&fixture, &component);
    admission_prefers_the_newer_pod(&fixture, &component);
    a_port_without_a_pod_is_isolated(&fixture);
    damage_is_repaired(&fixture);
    drop(component);
    let component = a_restart_writes_nothing(&fixture);
    an_invalid_policy_isolates_only_its_pods(&fixture, &component);
    turning_off_removes_only_the_components_rows(&fixture, component);
    let _component = fixture.component("admin");
    fixture.eventually(&STRANGER, false);

    fixture
        .api
        .kubectl(&["delete", "networkpolicies", "-n", "shop", "--all"]);
    let tables = ["Port_Group", "Address_Set", "ACL"];
    wait_for("no rows", || {
        tables
            .iter()
            .all(|table| fixture.list(table, "_uuid").is_empty())
    });
}

/// The second round recreates the port.
fn admission_waits_for_northd(fixture: &Fixture, component: &Component) {
    assert!(component.policies.may_exist_in("shop"));
    assert!(!component.policies.may_exist_in("kube-public"));
    let pod = fixture.pod("shop", 10, "web");
    for _ in 0..2 {
        fixture.northd.signal("STOP");
        let sequence = fixture.list("NB_Global", "nb_cfg");
        let (pod, port, policies) = (
            pod.clone(),
            fixture.port("shop", 10),
            component.policies.clone(),
        );
        let admission = fixture
            .runtime
            .spawn(async move { policies.admit(&pod, &[port]).await });
        wait_for("the transaction", || {
            fixture.list("NB_Global", "nb_cfg") != sequence
        });
        assert!(
            fixture
                .list("Port_Group", "ports")
                .contains(&port.to_string())
        );
        assert!(!admission.is_finished());
        fixture.northd.signal("CONT");
        fixture.runtime.block_on(admission).unwrap().unwrap();
        assert!(!fixture.passes(&STRANGER));
        assert!(fixture.passes(&PACKET));
    }
}

/// ovn-northd can advance `sb_cfg` before its Southbound transaction commits.
fn admission_waits_for_the_southbound_database(fixture: &Fixture, component: &Component) {
    fixture.south.flow(Way::Down, Flow::Held);
    let before = fixture.list("NB_Global", "sb_cfg");
    let (pod, port) = (fixture.pod("shop", 14, "web"), fixture.port("shop", 14));
    let policies = component.policies.clone();
    let admission = fixture
        .runtime
        .spawn(async move { policies.admit(&pod, &[port]).await });
    wait_for("the acknowledgment", || {
        fixture.list("NB_Global", "sb_cfg") != before
    });
    // After this admission, the loop has seen the acknowledgment.
    fixture.attach(component, "shop", 15, "other");
    assert!(!admission.is_finished());
    fixture.south.flow(Way::Down, Flow::Free);
    fixture.runtime.block_on(admission).unwrap().unwrap();
}

fn turning_off_removes_only_the_components_rows(fixture: &Fixture, component: Component) {
    let context = component.context.clone();
    drop(component);
    fixture.northd.nbctl(&["pg-add", "third_party"]);
    fixture.runtime.block_on(agent_policy::remove_rows(
        context.north,
        context.transactions,
    ));
    assert_eq!(fixture.list("Port_Group", "name").trim(), "third_party");
    assert_eq!(
        fixture.list("Address_Set", "name") + &fixture.list("ACL", "match"),
        ""
    );
    fixture.northd.nbctl(&["pg-del", "third_party"]);
    assert!(fixture.passes(&STRANGER));
}

fn admission_prefers_the_newer_pod(fixture: &Fixture, component: &Component) {
    let mut pod = fixture.pod("shop", 12, "other");
    pod.metadata.labels = Some([("app".to_owned(), "web".to_owned())].into());
    let version: u64 = pod.metadata.resource_version.unwrap().parse().unwrap();
    pod.metadata.resource_version = Some((version + 1).to_string());
    let port = fixture.port("shop", 12);
    fixture
        .runtime
        .block_on(component.policies.admit(&pod, &[port]))
        .unwrap();
    assert!(!fixture.passes(&Packet {
        pod: 12,
        ..STRANGER
    }));
    fixture.pod("shop", 12, "newest");
    fixture.eventually(
        &Packet {
            pod: 12,
            ..STRANGER
        },
        true,
    );
}

fn a_port_without_a_pod_is_isolated(fixture: &Fixture) {
    let port = fixture.port("shop", 13).to_string();
    wait_for("the isolation", || {
        fixture.list("Port_Group", "ports").contains(&port)
    });
    fixture.northd.nbctl(&["sync"]);
    assert!(!fixture.passes(&Packet { pod: 13, ..PACKET }));
    fixture.pod("shop", 13, "other");
    fixture.eventually(&Packet { pod: 13, ..PACKET }, true);
}

/// The rows without their UUIDs.
fn contents(fixture: &Fixture) -> Vec<String> {
    let tables = [
        ("Port_Group", "name,ports,external_ids"),
        ("Address_Set", "name,addresses,external_ids"),
        ("ACL", "direction,priority,match,action,options"),
    ];
    let text = tables
        .map(|(table, columns)| fixture.list(table, columns))
        .join("\n\n");
    let mut rows: Vec<String> = text
        .split("\n\n")
        .map(|row| row.trim().to_owned())
        .collect();
    rows.sort();
    rows
}

fn damage_is_repaired(fixture: &Fixture) {
    let before = contents(fixture);
    let first = |table, column| {
        fixture
            .list(table, column)
            .lines()
            .next()
            .unwrap()
            .to_owned()
    };
    let (acl, group, set) = (
        first("ACL", "_uuid"),
        first("Port_Group", "name"),
        first("Address_Set", "name"),
    );
    for damage in [
        format!("set ACL {acl} priority=7"),
        format!("acl-add {group} to-lport 2000 ip allow"),
        format!("clear Port_Group {group} ports -- clear Port_Group {group} external_ids"),
        format!("pg-del {group}"),
        format!("set Address_Set {set} addresses=10.0.0.99"),
        format!("destroy Address_Set {set}"),
        "create Address_Set name=noverlay_np_unused".to_owned(),
    ] {
        fixture.northd.nbctl(&damage.split(' ').collect::<Vec<_>>());
        wait_for(&damage, || contents(fixture) == before);
    }
}

fn a_restart_writes_nothing(fixture: &Fixture) -> Component {
    let rows = || {
        ["Port_Group", "Address_Set", "ACL"].map(|table| {
            fixture
                .list(table, "_uuid")
                .lines()
                .map(str::to_owned)
                .collect::<BTreeSet<_>>()
        })
    };
    let before = rows();
    // This account may not list anything, so its caches stay empty.
    let forbidden = fixture.component("node-agent");
    let component = fixture.component("admin");
    wait_for("readiness", || {
        component.context.readiness.missing().is_empty()
    });
    assert_eq!(rows(), before);
    assert_eq!(forbidden.context.readiness.missing(), ["network-policy"]);
    assert_eq!((forbidden.transactions(), component.transactions()), (0, 0));
    component
}

fn an_invalid_policy_isolates_only_its_pods(fixture: &Fixture, component: &Component) {
    let hosts: Vec<String> = (1..700).map(|n| format!("{n:x}::1/128")).collect();
    let large = json!({"from": [{"ipBlock": {"cidr": "::/0", "except": hosts}}]});
    fixture.policy(
        "shop",
        "large",
        &json!({"podSelector": {}, "ingress": [{}, large]}),
    );
    fixture.eventually(&Packet { pod: 11, ..PACKET }, false);
    assert!(
        fixture.passes(&PACKET),
        "the other policy still allows this"
    );
    wait_for("the event", || {
        fixture.api.items("events").iter().any(|event| {
            event["reason"] == "InvalidNetworkPolicy"
                && event["involvedObject"]["name"] == "large"
                && event["message"]
                    .as_str()
                    .unwrap()
                    .contains("spec.ingress[1].from[0].ipBlock")
        })
    });
    assert!(component.context.readiness.missing().is_empty());
}
