//! The last good configuration comes back after a restart of FRR whatever the objects say meanwhile.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::time::Duration;

use frr_agent_tests::{Fixture, NEAR, lacks_tools};
use kube_tests::until;
use serde_json::{Value, json};

/// Kills bgpd, which restarts with nothing configured, and waits until both sessions stand again.
fn bgpd_comes_back(fixture: &Fixture) {
    fixture.frr.signal("bgpd", "KILL").unwrap();
    until("bgpd is another one", 10, || {
        if fixture.established(NEAR) {
            Err("the session stands".to_owned())
        } else {
            Ok(())
        }
    });
    let _ = fixture.both_up();
}

#[test]
fn a_frr_that_restarts_gets_the_last_good_configuration_while_the_wanted_one_is_refused() {
    let Some(fixture) = crate::last_good::refused() else {
        return;
    };
    bgpd_comes_back(&fixture);
    fixture.state_says("lastReloadResult", "ip prefix-lost x", 10);
    // What somebody does by hand is no more wanted than before.
    fixture
        .frr
        .vtysh("configure\nrouter bgp 64512\nneighbor 172.31.10.2 shutdown")
        .unwrap();
    until("what was done by hand is gone", 20, || {
        if fixture.has_line("neighbor 172.31.10.2 shutdown") {
            Err("still there".to_owned())
        } else {
            Ok(())
        }
    });
    fixture.delete("typo");
    fixture.state_says("lastReloadResult", "success", 10);

    fixture.object(
        "other-asn",
        "  bgp: {routers: [{asn: 64999, prefixes: [10.95.0.0/24]}]}",
    );
    fixture.state_says("lastConversionResult", "64999", 10);
    bgpd_comes_back(&fixture);
    fixture.state_says("lastConversionResult", "64999", 10);
    fixture.delete("other-asn");
    fixture.state_says("lastConversionResult", "success", 10);

    fixture.peer_with(", passwordSecret: {name: nowhere}", "");
    fixture.state_says("lastConversionResult", "there is no Secret", 10);
    bgpd_comes_back(&fixture);
    fixture.peer_with("", "");
    fixture.state_says("lastConversionResult", "success", 10);
}

/// Waits until bfdd has one session, to the near peer, which is up and has the intervals of the profile.
fn watched_as_the_profile_says(fixture: &Fixture) {
    until("the near peer is watched by BFD", 20, || {
        let shown = fixture.frr.ask("bfdd", "show bfd peers json");
        let shown = shown.unwrap_or_default();
        let peers: Value = serde_json::from_str(shown.trim()).unwrap_or_default();
        let of = |key: &str| peers.pointer(&format!("/0/{key}")).cloned();
        let seen = ["peer", "status", "receive-interval", "transmit-interval"].map(of);
        let wanted = [json!(NEAR), json!("up"), json!(250), json!(260)].map(Some);
        if seen == wanted && peers.as_array().is_some_and(|all| all.len() == 1) {
            Ok(())
        } else {
            Err(shown)
        }
    });
}

/// FRR takes what is said of BFD also where nobody does it.
#[test]
fn a_bfdd_that_does_not_run_is_told_where_a_session_is_to_be_watched_and_nowhere_else() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.start_agent();
    fixture.peer_with("", "");
    let far = fixture.both_up();
    fixture.state_says("lastReloadResult", "success", 10);
    fixture.frr.hold("bfdd", true).unwrap();
    fixture.frr.signal("bfdd", "KILL").unwrap();
    // It is noticed within five seconds, and costs nobody anything.
    std::thread::sleep(Duration::from_secs(8));
    fixture.state_says("lastReloadResult", "success", 1);
    let watched = "  bgp: {bfdProfiles: [{name: fast, receiveInterval: 250, transmitInterval: 260}], routers: [{asn: 64512, neighbors: [{address: NEAR, asn: 64512, connectTime: 1s, bfdProfile: fast}]}]}";
    fixture.object("watched", &watched.replace("NEAR", NEAR));
    fixture.state_says("lastReloadResult", "bfdd is not running", 20);
    fixture.runs(&format!("neighbor {NEAR} bfd profile fast"), 5);
    until("it is counted as behind", 10, || {
        let behind = fixture.metric("noverlay_frr_out_of_sync_seconds", "");
        if behind >= 1.0 {
            Ok(())
        } else {
            Err(behind.to_string())
        }
    });
    // Nothing is loaded again and again for it.
    let reloads = fixture.metric("noverlay_frr_reloads_total", "");
    std::thread::sleep(Duration::from_secs(12));
    assert!((fixture.metric("noverlay_frr_reloads_total", "") - reloads).abs() < 0.5);
    // One that dies under watched sessions is missed as well, however briefly it ran, and while the objects are of no use.
    for _ in 0..3 {
        fixture.frr.hold("bfdd", false).unwrap();
        fixture.state_says("lastReloadResult", "success", 30);
        fixture.frr.hold("bfdd", true).unwrap();
        fixture.frr.signal("bfdd", "KILL").unwrap();
        fixture.state_says("lastReloadResult", "bfdd is not running", 20);
    }
    fixture.object("contradicts", "  bgp: {routers: [{asn: 64999}]}");
    fixture.state_says("lastConversionResult", "failed", 10);
    fixture.state_says("lastReloadResult", "bfdd is not running", 5);
    fixture.delete("contradicts");
    fixture.state_says("lastConversionResult", "success", 10);
    fixture.frr.hold("bfdd", false).unwrap();
    fixture.state_says("lastReloadResult", "success", 30);
    fixture.far_is_undisturbed(far);
}

/// FRR's shell shows what any of the daemons holds. Filters are held by several, so one that lost them looks as if it had
/// them; a bgpd without its filters accepts and announces nothing, with every session established.
#[test]
fn a_daemon_that_restarts_gets_all_of_its_own_configuration_though_others_hold_the_same() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.start_agent();
    fixture.peer_with("", "");
    fixture.object(
        "watched",
        &format!(
            "  bgp: {{bfdProfiles: [{{name: fast, receiveInterval: 250, transmitInterval: 260}}], routers: [{{asn: 64512, neighbors: [{{address: {NEAR}, asn: 64512, connectTime: 1s, bfdProfile: fast}}]}}]}}"
        ),
    );
    let peer = "configure\nrouter bgp 64512\nneighbor 172.31.10.1 bfd";
    fixture.near().vtysh(peer).unwrap();
    let _ = fixture.both_up();
    fixture.state_says("lastReloadResult", "success", 10);
    watched_as_the_profile_says(&fixture);
    // bfdd drops its sessions when it connects to a new zebra, and gets them back only if bgpd has reconnected first. So bgpd restarts
    // after zebra, as under watchfrr, and BFD is checked then.
    for (daemon, filled) in [
        ("bgpd", "prefix-list"),
        ("bfdd", "interval 2"),
        ("zebra", "prefix-list"),
        ("bgpd", "prefix-list"),
    ] {
        let holds = || {
            let shown = fixture
                .frr
                .ask(daemon, "show running-config")
                .unwrap_or_default();
            let lines = shown.lines().filter(|line| !line.trim().is_empty());
            let mut lines: Vec<String> = lines.map(str::to_owned).collect();
            lines.sort();
            lines
        };
        let before = holds();
        fixture.frr.signal(daemon, "KILL").unwrap();
        std::thread::sleep(Duration::from_secs(2));
        until(&format!("{daemon} holds what it held"), 20, || {
            let now = holds();
            let lost: Vec<&String> = before.iter().filter(|line| !now.contains(line)).collect();
            if lost.is_empty() {
                Ok(())
            } else {
                Err(format!("{lost:#?}"))
            }
        });
        let counted = before.iter().filter(|line| line.contains(filled));
        assert!(counted.count() > 1, "{daemon}: {before:#?}");
        if daemon != "zebra" {
            watched_as_the_profile_says(&fixture);
        }
    }
    let _ = fixture.both_up();
}

#[test]
fn restoring_is_tried_again_until_it_succeeds() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("reload-timeout = 5");
    fixture.start_agent();
    fixture.peer_with("", "");
    let _ = fixture.both_up();
    fixture.state_says("lastReloadResult", "success", 10);
    fixture.api.stop();
    fixture.kill_agent();
    fixture.frr.signal("bfdd", "STOP").unwrap();
    fixture.frr.signal("bgpd", "KILL").unwrap();
    std::thread::sleep(Duration::from_secs(1));
    fixture.start_agent();
    until("a first attempt fails", 20, || {
        let failed = fixture.metric("noverlay_frr_reloads_total", "failure");
        if failed > 0.5 {
            Ok(())
        } else {
            Err(failed.to_string())
        }
    });
    assert!(fixture.metric("noverlay_frr_reloads_total", "success") < 0.5);
    fixture.frr.signal("bfdd", "CONT").unwrap();
    let _ = fixture.both_up();
    until("a later attempt succeeds", 20, || {
        let succeeded = fixture.metric("noverlay_frr_reloads_total", "success");
        if succeeded > 0.5 {
            Ok(())
        } else {
            Err(succeeded.to_string())
        }
    });

    // The same after a text that FRR took in part: it lies on the disk, and nothing says that it was loaded.
    fixture.api.start_again();
    fixture.object(
        "reflector",
        "  raw: {priority: 5, rawConfig: \"router bgp 64512\\n neighbor 9.9.9.9 route-reflector-client\\nip prefix-list still seq 1 permit any\\n\"}",
    );
    fixture.state_says("lastReloadResult", "neighbor 9.9.9.9", 30);
    fixture.api.stop();
    fixture.kill_agent();
    fixture.frr.signal("bgpd", "KILL").unwrap();
    std::thread::sleep(Duration::from_secs(1));
    fixture.start_agent();
    let _ = fixture.both_up();
    fixture.runs("ip prefix-list still seq 1 permit any", 10);
}

#[test]
fn bgpd_gets_new_filters_if_another_daemon_restarted_at_the_same_time() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.start_agent();
    fixture.state_says("lastReloadResult", "success", 20);
    fixture.kill_agent();
    fixture.frr.signal("bfdd", "KILL").unwrap();
    fixture.peer_with("", "");
    until("bfdd is back", 20, || {
        fixture
            .frr
            .ask("bfdd", "show version")
            .map(drop)
            .map_err(|error| error.to_string())
    });
    fixture.start_agent();
    let _ = fixture.both_up();
    let running = fixture.frr.ask("bgpd", "show running-config").unwrap();
    assert!(
        running.contains(&format!("\nip prefix-list {NEAR}-")),
        "{running}"
    );
}
