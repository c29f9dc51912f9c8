//! A session in graceful restart returns although the peer never connects.

use frr_agent_tests::{Fixture, NEAR, lacks_tools, peer};
use kube_tests::until;

#[test]
fn a_session_returns_before_the_restart_time_if_the_peer_waits_too() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    let graceful = "bgp graceful-restart\n bgp graceful-restart restart-time 3600\n address-family";
    let near = peer(10, "10.128.10.0/24").replacen("address-family", graceful, 1);
    assert!(fixture.near().load(&near).is_ok_and(|loaded| loaded.clean));
    fixture.peer_with(
        ", enableGracefulRestart: true, holdTime: 9s, keepaliveTime: 3s",
        "",
    );
    fixture.start_agent();
    let far = fixture.both_up();
    let running = fixture.running().ok();

    // The hold timer expires, and the only connection attempt fails.
    let rule = |verb| {
        let command = format!("rule {verb} to {NEAR} ipproto tcp dport 179 prohibit");
        assert!(fixture.frr.ip(&command).is_ok());
    };
    let shows = |field: &str, value: &str| {
        let found = fixture.neighbor(NEAR)[field].clone();
        (found == value).then_some(()).ok_or(found.to_string())
    };
    rule("add");
    until("bgpd waits", 30, || shows("bgpStateIs", "passiveNSF"));
    rule("delete");

    // By itself, bgpd would wait for the peer's restart time of an hour.
    until("the session is back", 60, || {
        shows("bgpState", "Established")
    });
    assert!(running.is_some() && fixture.running().ok() == running);
    fixture.far_is_undisturbed(far);
}
