//! Lost links, skipped routes, and underlays that do not carry pod traffic.

use serde_json::json;

use super::{Broken, Cluster, Degraded, NOT_IN_OVN, causes, probes_fail, verdict};

/// Each node has the sessions 101 and 102, with the peer that `peer` gives for the node and link.
fn dual_homed(peer: fn(u8, u8) -> String) -> Cluster {
    let mut cluster = Cluster::noverlay("build", "unmanaged", 3, |_| vec![101, 102]);
    for (n, link) in (1..=3).flat_map(|n| [(n, 1), (n, 2)]) {
        cluster.get("BGPSessionState", &format!("{n}-10{link}"))["status"]["peer"] =
            json!(peer(n, link));
    }
    cluster
}

fn unnumbered() -> Cluster {
    dual_homed(|_, link| format!("eth{link}"))
}

#[test]
fn a_lost_link_is_degraded_and_named() {
    for (mut cluster, text) in [
        (
            unnumbered(),
            "n1 has lost BGP on link eth2; link eth1 is still up",
        ),
        (
            dual_homed(|n, link| format!("10.0.{n}.{link}")),
            "n1 has lost BGP on the link to external peer 10.0.1.2;",
        ),
    ] {
        cluster.session(1, 102, "Idle", "Down");
        let lost = verdict(&cluster);
        assert_eq!(lost.state, Degraded);
        assert_eq!(causes(&lost), ["n1 BgpSessionsDown"]);
        assert!(lost.findings[0].message.starts_with(text), "{lost:?}");
        probes_fail(&mut cluster, "NoPeerReplies", "NoReply");
        let both = verdict(&cluster);
        assert_eq!((both.state, both.findings.len()), (Broken, 2));
    }
}

#[test]
fn a_lost_leaf_is_one_finding() {
    let mut cluster = unnumbered();
    (1..=2).for_each(|n| cluster.session(n, 101, "Idle", "Down"));
    let lost = verdict(&cluster);
    assert_eq!((lost.state, lost.findings.len()), (Degraded, 1));
    assert!(
        lost.findings[0]
            .message
            .starts_with("n1, n2 have lost BGP on link eth1;")
    );
}

#[test]
fn a_session_that_is_down_or_in_another_vrf_is_no_replacement() {
    for (field, value) in [("bgpStatus", "Idle"), ("vrf", "red")] {
        let mut cluster = unnumbered();
        cluster.session(1, 101, "Idle", "Down");
        cluster.get("BGPSessionState", "1-102")["status"][field] = json!(value);
        let message = verdict(&cluster).findings.remove(0).message;
        assert!(message.contains("the router on link eth1"), "{message}");
    }
}

#[test]
fn advice_follows_the_skip_reason() {
    for (reason, count, example, advice) in [
        ("other_link", 1, "10.128.2.0/24", "cni-routed"),
        ("family_mismatch", 9, "192.0.2.0/24", "unnumbered"),
        ("not_unicast", 1, "10.128.0.0/16", "blackhole"),
        ("other_link", 1, "192.0.2.0/24", "noverlay why"),
    ] {
        let mut cluster = Cluster::managed("build");
        cluster.route_missing(1, 2, NOT_IN_OVN);
        cluster.report(1)["skipped"] =
            json!([{"reason": reason, "count": count, "examples": [example]}]);
        let finding = verdict(&cluster).findings.remove(0);
        assert!(finding.fix.contains(advice), "{finding:?}");
        assert!(finding.docs.ends_with("#a-route-is-missing-from-ovn"));
    }
}

#[test]
fn the_fallback_is_suggested_for_lost_probes_in_build_mode() {
    for (mode, cause, is_suggested) in [
        ("build", "NoReply", true),
        ("build", "LargePacketsLost", false),
        ("adopt", "NoReply", false),
    ] {
        let mut cluster = Cluster::managed(mode);
        probes_fail(&mut cluster, cause, cause);
        let fix = verdict(&cluster).findings.remove(0).fix;
        assert_eq!(
            fix.contains("fallback = geneve"),
            is_suggested,
            "{mode}: {fix}"
        );
    }
}

#[test]
fn the_fallback_is_suggested_if_managed_routing_fails_between_subnets() {
    for (peer, is_suggested) in [(2, false), (3, true)] {
        let mut cluster = Cluster::managed("build");
        cluster.get("Node", "n3")["metadata"]["annotations"]["k8s.ovn.org/node-primary-ifaddr"] =
            json!(r#"{"ipv4":"172.30.1.3/24"}"#);
        assert_eq!(verdict(&cluster).findings, []);
        cluster.route_lost(1, peer);
        let finding = verdict(&cluster).findings.remove(0);
        assert_eq!(finding.fix.contains("fallback = geneve"), is_suggested);
        assert_eq!(
            finding.message.ends_with("172.30.0.0/24, 172.30.1.0/24"),
            is_suggested
        );
    }
}
