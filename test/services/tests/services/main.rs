//! Tests the Services component between a real API server and a real ovn-northd. The lab tests what it writes on the host.
#![allow(deprecated, reason = "tests may call the released functions")]
#![allow(clippy::unwrap_used, reason = "a test")]

mod fixture;

use serde_json::json;

use crate::fixture::{Fixture, networks};

#[test]
fn service_on_a_user_defined_network_follows_its_pods_and_its_network() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    fixture.service("red", "web", 10);
    fixture.endpoint("red", "web", "10.128.1.3");
    fixture.pod("red", None);
    fixture.service("default", "web", 11);
    fixture.endpoint("default", "web", "10.128.1.4");
    let component = fixture.component(&networks());
    fixture.eventually("red", 10, Some("reject"));
    fixture.pod("red", Some("10.20.1.7"));
    fixture.eventually("red", 10, Some("backends=10.20.1.7:8080"));
    fixture.eventually("GR_red", 10, Some("backends=10.20.1.7:8080"));
    fixture.eventually("default", 11, Some("backends=10.128.1.4:8080"));
    for (datapath, number) in [
        ("default", 10),
        ("GR_default", 10),
        ("red", 11),
        ("GR_red", 11),
    ] {
        fixture.eventually(datapath, number, None);
    }

    // ovn-northd 26.03.1 crashes if one transaction replaces a switch.
    fixture.northd.nbctl(&["ls-del", "red"]);
    fixture.northd.nbctl(&["ls-add", "red"]);
    fixture.eventually("red", 10, Some("backends=10.20.1.7:8080"));

    // A network that is declared but not built keeps its rows.
    let mut next = networks();
    next.built.remove(&"red".into());
    component.set(&next);
    fixture.endpoint("default", "web", "10.128.1.5");
    fixture.eventually("default", 11, Some("backends=10.128.1.5:8080"));
    fixture.eventually("red", 10, Some("backends=10.20.1.7:8080"));

    next.primary.clear();
    component.set(&next);
    fixture.eventually("default", 10, Some("backends=10.128.1.3:8080"));
    fixture.eventually("red", 10, None);
    assert!(
        !fixture
            .northd
            .nbctl(&["list", "Load_Balancer_Group"])
            .contains("_red_")
    );
}

#[test]
fn endpoint_change_is_one_transaction_and_a_restart_is_none() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    for (name, number) in [("a", 10), ("b", 11), ("c", 12)] {
        fixture.service("default", name, number);
        fixture.endpoint("default", name, "10.128.1.3");
    }
    // A pod watch would add a full pass when its listing completes.
    let mut networks = networks();
    networks.primary.clear();
    let first = fixture.component(&networks);
    first.wait_until_ready();
    drop(first);

    let component = fixture.component(&networks);
    component.wait_until_ready();
    assert_eq!(component.transactions(), 0);
    fixture.endpoint("default", "b", "10.128.1.4");
    fixture.eventually("default", 11, Some("backends=10.128.1.4:8080"));
    fixture.api.kubectl(&[
        "patch",
        "service",
        "a",
        "-p",
        &json!({"metadata": {"labels": {"a": "b"}}}).to_string(),
    ]);
    fixture.api.kubectl(&[
        "label",
        "service",
        "c",
        "service.kubernetes.io/service-proxy-name=other",
    ]);
    fixture.eventually("default", 12, None);
    assert_eq!(component.transactions(), 2);
    assert_eq!(component.full_passes(), 1);
}

/// After a restart, the agent knows the default network before the others.
#[test]
fn a_network_that_is_not_built_keeps_the_frontends_of_other_networks() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    fixture.service("default", "web", 10);
    let patch = json!({"spec": {"externalIPs": ["198.51.100.9"]}}).to_string();
    (fixture.api).kubectl(&["patch", "service", "web", "-p", &patch]);
    fixture.endpoint("default", "web", "203.0.113.7");
    let is_on_red = || (fixture.northd.sbctl(&["lflow-list", "red"])).contains("198.51.100.9");
    let component = fixture.component(&networks());
    fixture.eventually("default", 10, Some("backends=203.0.113.7:8080"));
    assert!(is_on_red());

    let mut next = networks();
    next.built.remove(&"red".into());
    component.set(&next);
    fixture.endpoint("default", "web", "203.0.113.8");
    fixture.eventually("default", 10, Some("backends=203.0.113.8:8080"));
    assert!(is_on_red());

    fixture.api.kubectl(&["delete", "service", "web"]);
    fixture.eventually("default", 10, None);
    assert!(!is_on_red());
}
