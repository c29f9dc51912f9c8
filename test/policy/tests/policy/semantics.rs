//! Every form of ACL that the planner renders, as OVN evaluates it.

use serde_json::{Value, json};

use crate::fixture::Way::{In, InFromHost, Out};
use crate::fixture::{Fixture, PACKET, Packet, Way};

const SOLICITATION: &str =
    "icmp6.type == 135 && icmp6.code == 0 && ip.ttl == 255 && nd.target == fd00::99";

/// The way, peer, remaining fields and verdict of new connections of `shop/p10`.
const CASES: &[(Way, &str, &str, bool)] = &[
    (In, "10.0.0.20", "tcp.dst == 80", true),
    (In, "fd00::20", "tcp.dst == 80", true),
    (In, "10.0.0.20", "tcp.dst == 81", false),
    (In, "10.0.0.20", "tcp.dst == 1000", true),
    (In, "10.0.0.20", "tcp.dst == 1100", true),
    (In, "10.0.0.20", "tcp.dst == 1101", false),
    (In, "10.0.0.20", "tcp.dst == 8010", true),
    (In, "10.0.0.20", "udp.dst == 80", false),
    (In, "10.0.0.20", "sctp.dst == 7", true),
    (In, "10.0.0.20", "icmp4.type == 8", false),
    (In, "10.0.0.21", "tcp.dst == 80", false),
    (In, "10.0.0.22", "tcp.dst == 80", true),
    (In, "192.0.2.1", "icmp4.type == 8", true),
    (In, "192.0.2.9", "icmp4.type == 8", false),
    (In, "2001:db8::2", "udp.dst == 9", true),
    (In, "2001:db8::1", "udp.dst == 9", false),
    (InFromHost, "10.0.0.2", "tcp.dst == 9", true),
    (InFromHost, "fd00::2", "tcp.dst == 9", true),
    (InFromHost, "10.0.0.21", "tcp.dst == 9", false),
    (In, "10.0.0.2", "tcp.dst == 9", true),
    (In, "fe80::1", SOLICITATION, true),
    (Out, "fe80::1", SOLICITATION, true),
    (Out, "10.0.0.20", "tcp.dst == 8020", true),
    (Out, "fd00::21", "tcp.dst == 8021", true),
    (Out, "10.0.0.20", "tcp.dst == 8021", false),
    (Out, "10.0.0.22", "tcp.dst == 8022", true),
    (Out, "fd00::22", "tcp.dst == 8022", false),
    (Out, "192.0.2.1", "udp.dst == 53", true),
    (Out, "192.0.2.1", "tcp.dst == 53", false),
];

fn spec() -> Value {
    let clients = json!({"matchExpressions": [{"key": "app", "operator": "In", "values": ["client", "tool"]}]});
    json!({
        "podSelector": {"matchLabels": {"app": "web"}},
        "ingress": [
            {
                "from": [{"podSelector": clients}, {"namespaceSelector": {"matchLabels": {"team": "ops"}}}],
                "ports": [{"port": 80}, {"port": 443}, {"port": 1000, "endPort": 1100}, {"port": "http"}, {"protocol": "SCTP"}],
            },
            {"from": [
                {"ipBlock": {"cidr": "192.0.2.0/24", "except": ["192.0.2.8/29"]}},
                {"ipBlock": {"cidr": "2001:db8::/64", "except": ["2001:db8::1/128"]}},
            ]},
        ],
        "egress": [
            {"to": [{"podSelector": {}}, {"ipBlock": {"cidr": "10.0.0.22/32"}}], "ports": [{"port": "http"}]},
            {"ports": [{"protocol": "UDP", "port": 53}]},
        ],
    })
}

#[test]
fn ovn_allows_exactly_what_the_policies_allow() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    for (namespace, team) in [("shop", "sales"), ("monitoring", "ops"), ("red", "ops")] {
        fixture.namespace(namespace, team);
    }
    for (namespace, number, app) in [
        ("shop", 20, "client"),
        ("shop", 21, "other"),
        ("monitoring", 22, "other"),
        ("red", 23, "client"),
    ] {
        fixture.pod(namespace, number, app);
    }
    fixture.policy("shop", "web", &spec());
    fixture.policy("red", "web", &spec());
    let component = fixture.component("admin");
    fixture.attach(&component, "shop", 10, "web");
    fixture.attach(&component, "red", 11, "web");

    for &(way, peer, rest, passes) in CASES {
        let packet = Packet {
            way,
            peer,
            rest,
            ..PACKET
        };
        assert_eq!(fixture.passes(&packet), passes, "{packet:?}");
    }
    replies_and_icmp_errors_pass(&fixture);
    selectors_match_only_pods_on_the_same_network(&fixture);
    label_changes_apply(&fixture);
    assert_eq!(fixture.northd.complaints(), Vec::<String>::new());
}

fn replies_and_icmp_errors_pass(fixture: &Fixture) {
    for way in [In, Out] {
        for (state, rest) in [("est,rpl", "tcp.dst == 9"), ("rel,rpl", "icmp4.type == 3")] {
            let packet = Packet {
                way,
                peer: "198.51.100.1",
                rest,
                state,
                ..PACKET
            };
            assert!(fixture.passes(&packet), "{packet:?}");
        }
    }
}

fn selectors_match_only_pods_on_the_same_network(fixture: &Fixture) {
    let red = Packet {
        namespace: "red",
        pod: 11,
        ..PACKET
    };
    assert!(fixture.passes(&Packet {
        peer: "10.0.0.23",
        ..red
    }));
    assert!(!fixture.passes(&Packet {
        peer: "10.0.0.22",
        ..red
    }));
    assert!(!fixture.passes(&Packet {
        peer: "10.0.0.23",
        ..PACKET
    }));
}

fn label_changes_apply(fixture: &Fixture) {
    fixture.namespace("monitoring", "sales");
    fixture.eventually(
        &Packet {
            peer: "10.0.0.22",
            ..PACKET
        },
        false,
    );
    fixture.pod("shop", 21, "tool");
    fixture.eventually(
        &Packet {
            peer: "10.0.0.21",
            ..PACKET
        },
        true,
    );
}
