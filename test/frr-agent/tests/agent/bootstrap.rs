//! A node that starts from its bootstrap file.
#![expect(clippy::unwrap_used, reason = "test helpers")]

use frr_agent_tests::{FAR, Fixture, NEAR, lacks_tools};
use kube_tests::until;

const OWN: &str = "198.18.0.1/32";
const PODS: &str = "10.128.1.0/24";

fn write_file(fixture: &Fixture, prefix: &str) {
    let neighbors = [NEAR, FAR].map(|address| {
        serde_json::json!({"address": address, "asn": 64512, "connectTime": "1s", "toAdvertise": {"allowed": {"mode": "all"}}})
    });
    let object = serde_json::json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration", "metadata": {"name": "base"},
        "spec": {"bgp": {"routers": [{"asn": 64512, "id": "172.31.10.1", "prefixes": [prefix], "neighbors": neighbors}]}},
    });
    std::fs::write(fixture.bootstrap_file(), object.to_string()).unwrap();
}

fn peer_learns(fixture: &Fixture, prefixes: &[&str]) {
    until("the peer has the routes", 30, || {
        let table = fixture.near().ask("bgpd", "show bgp ipv4 unicast").unwrap();
        prefixes
            .iter()
            .all(|prefix| table.contains(prefix))
            .then_some(())
            .ok_or(table)
    });
}

#[test]
fn the_file_applies_before_and_with_the_clusters_objects() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.peer_with("", "");
    fixture.signal_api("STOP");
    write_file(&fixture, OWN);
    fixture.start_agent();
    let (far, near) = (fixture.both_up(), fixture.near_since());
    peer_learns(&fixture, &[OWN]);
    assert!(!fixture.conf().contains(PODS));

    fixture.signal_api("CONT");
    peer_learns(&fixture, &[OWN, PODS]);
    fixture.state_says("lastReloadResult", "success", 30);

    let merged = fixture.conf();
    write_file(&fixture, "198.18.0.1/33");
    fixture.state_says("lastConversionResult", "invalid bootstrap file", 30);
    assert_eq!(fixture.conf(), merged);
    write_file(&fixture, OWN);
    fixture.state_says("lastConversionResult", "success", 30);

    // The restarted agent repairs frr.conf, which shows the configuration that it has chosen.
    fixture.kill_agent();
    fixture.signal_api("STOP");
    std::fs::write(fixture.folder().join("frr.conf"), "").unwrap();
    fixture.start_agent();
    let restored = until("frr.conf is restored", 30, || {
        Some(fixture.conf())
            .filter(|text| !text.is_empty())
            .ok_or(String::new())
    });
    assert_eq!(restored, merged);
    peer_learns(&fixture, &[OWN, PODS]);

    fixture.signal_api("CONT");
    fixture.delete("base");
    fixture.bgpd_loses(&format!("network {PODS}"), 60);
    peer_learns(&fixture, &[OWN]);
    fixture.both_stay_up(near, far, 1);
}

#[test]
fn saving_the_file_replaces_the_last_good_configuration_only_if_it_is_valid() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.peer_with("", "");
    write_file(&fixture, OWN);
    fixture.start_agent();
    fixture.loads(&format!("network {PODS}"));
    fixture.kill_agent();
    fixture.object("conflict", "  bgp: {routers: [{asn: 64999}]}");
    let frr = frr_edge::Frr::new(fixture.frr.dir().into(), fixture.folder().join("frr.conf"));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for (prefix, is_valid) in [("198.18.0.1/33", false), (OWN, true)] {
        write_file(&fixture, prefix);
        let saved = runtime.block_on(frr_agent::save_bootstrap(
            &fixture.bootstrap_file(),
            "fn1",
            &frr,
        ));
        assert_eq!(saved.is_ok(), is_valid, "{saved:?}");
        assert_eq!(fixture.conf().contains(PODS), !is_valid);
    }
    fixture.signal_api("STOP");
    fixture.start_agent();
    fixture.bgpd_loses(&format!("network {PODS}"), 60);
    peer_learns(&fixture, &[OWN]);
    fixture.signal_api("CONT");
    fixture.state_says("lastConversionResult", "64999", 60);
    assert!(fixture.bgpd_has(&format!("network {PODS}")));
}
