//! A route reflector whose clients share their filters.
#![expect(clippy::indexing_slicing, reason = "a missing field is null")]

use frr_agent_tests::{FAR, Fixture, NEAR, lacks_tools};
use kube_tests::until;
use serde_json::{Value, json};

/// The object that the cluster-manager generates for a client.
fn client(address: &str, accepted: &str) -> Value {
    let neighbor = json!({"address": address, "asn": 64512, "holdTime": "90s", "keepaliveTime": "30s", "enableGracefulRestart": true,
        "toReceive": {"allowed": {"prefixes": [{"prefix": accepted, "le": 24}]}}});
    let (ip, family) = if address.contains(':') {
        ("ipv6", "ipv6")
    } else {
        ("ip", "ipv4")
    };
    let raw = format!(
        "route-map {address}-out permit 60000\n match {ip} address prefix-list noverlay-announced\nexit\n\
         router bgp 64512\n address-family {family} unicast\n  neighbor {address} route-reflector-client\n exit-address-family\nexit\n"
    );
    json!({"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
        "metadata": {"name": address.replace(':', "-"), "namespace": "frr-k8s-system", "labels": {"noverlay.io/audience": "route-reflector"}},
        "spec": {"bgp": {"routers": [{"asn": 64512, "neighbors": [neighbor]}]}, "raw": {"priority": 20, "rawConfig": raw}}})
}

fn add(fixture: &Fixture, addresses: impl IntoIterator<Item = impl AsRef<str>>) {
    let items = Vec::from_iter(
        addresses
            .into_iter()
            .map(|address| client(address.as_ref(), "10.128.0.0/16")),
    );
    fixture
        .api
        .apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
}

/// Waits until the agent has loaded this many neighbors and outbound route-maps, and reports success.
fn loads(fixture: &Fixture, neighbors: usize, maps: usize) {
    until("the configuration is loaded", 30, || {
        let read = |name| std::fs::read_to_string(fixture.folder().join(name)).unwrap_or_default();
        let state = fixture.state();
        let counts =
            |text: &str| [" remote-as ", "permit 60000"].map(|part| text.matches(part).count());
        let found = [
            counts(&read("frr.conf.last-good")),
            counts(state["runningConfig"].as_str().unwrap_or_default()),
        ];
        let result = &state["lastReloadResult"];
        (found == [[neighbors, maps]; 2] && result == "success")
            .then_some(())
            .ok_or(format!("{found:?} {result}"))
    });
}

/// Waits until the near client has the far one's route, or lacks it. Returns the version of that route.
fn reflects(fixture: &Fixture, is_expected: bool) -> Value {
    until("the far route follows the filter", 30, || {
        let text = fixture
            .near()
            .ask("bgpd", "show bgp ipv4 10.128.11.0/24 json")
            .unwrap_or_default();
        let route: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        // A received route has version 0 until bgpd has selected it.
        let version = &route["paths"][0]["version"];
        (route["paths"].is_array() == is_expected && *version != 0)
            .then(|| version.clone())
            .ok_or(text)
    })
}

#[test]
fn filters_become_shared_without_a_reset_and_then_a_join_needs_no_reload() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    assert!(
        fixture
            .near()
            .ip("route add 172.31.11.0/24 via 172.31.10.1")
            .is_ok()
    );
    fixture.object(
        "own",
        "  raw: {rawConfig: 'ip prefix-list noverlay-announced seq 5 permit 10.128.0.0/16 le 24'}",
    );
    add(&fixture, [NEAR, FAR]);
    fixture.start_agent();
    loads(&fixture, 0, 0);
    fixture.api.kubectl(&[
        "label",
        "node",
        "fn1",
        "noverlay.io/bgp-fabric=route-reflector",
    ]);
    loads(&fixture, 2, 2);
    let (since, version) = (fixture.both_up(), reflects(&fixture, true));
    assert!(version.is_number());

    add(
        &fixture,
        (1..=31).flat_map(|host| [format!("192.0.2.{host}"), format!("2001:db8::{host}")]),
    );
    loads(&fixture, 64, 2);
    let reloads = || fixture.metric("noverlay_frr_reloads_total", "");
    let before = reloads();
    add(&fixture, ["2001:db8::32"]);
    loads(&fixture, 65, 2);
    fixture.delete("192.0.2.1");
    loads(&fixture, 64, 2);
    assert!(before > 0.0 && reloads() == before);

    fixture.delete("192.0.2.2");
    loads(&fixture, 63, 63);
    add(&fixture, ["192.0.2.2"]);
    loads(&fixture, 64, 2);
    assert_eq!(reflects(&fixture, true), version);

    fixture.api.apply(&client(FAR, "10.129.0.0/16").to_string());
    loads(&fixture, 64, 3);
    reflects(&fixture, false);
    fixture.far_is_undisturbed(since);
}
