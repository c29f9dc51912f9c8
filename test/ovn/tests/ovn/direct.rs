//! The direct path's rows in a real Northbound database, and where ovn-northd's flows send packets.
//!
//! In: a dual-stack topology like OVN-Kubernetes', and the planned rows. Out: the output ports of `ovn-trace`.
//! Invariant: removing the rows restores the database. Not here: real packets, and the bridge's flows.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test")]

use std::collections::BTreeSet;
use std::time::Duration;

use model::direct::{Existing, Names, Site};
use model::nb::{ByGateway, OWNER, Owner, Rows, Table, Value};
use model::{Family, Mac, NodeName, Prefix};
use ovn_tests::{Fixture, NORTHD_TOOLS, Northd, View};
use ovsdb_tests::absent;
use plan_node::adopt::direct::{self, Decision, Inputs, Receiver, guard};
use plan_node::adopt::node_ports::{self, NodePorts};
use plan_node::adopt::steps::Step;
use plan_node::adopt::{no_tunnel, north};
use testkit::{mk_dual_view, mk_snapshot, mk_user_network};

const PEER_MAC: &str = "02:00:00:00:00:02";
const TUNNEL: &str = "tstor-n2";
const POD: &str = "pod";
const DROPPED: &str = "";

/// Node n1 has subnet 1, n2 is a peer on the segment with subnet 2, and subnet 3 is reachable only through the tunnel.
struct Node {
    fixture: Fixture,
    northd: Northd,
    view: View,
    names: Names,
}

fn address(family: Family, subnet: u8, host: u8) -> String {
    match family {
        Family::V4 => format!("10.128.{subnet}.{host}"),
        Family::V6 => format!("fd01:0:0:{subnet}::{host}"),
    }
}

fn outsider(family: Family) -> String {
    match family {
        Family::V4 => "192.0.2.1".to_owned(),
        Family::V6 => "2001:db8::1".to_owned(),
    }
}

fn echo_request(family: Family) -> &'static str {
    match family {
        Family::V4 => "icmp4.type == 8",
        Family::V6 => "icmp6.type == 128",
    }
}

/// The join subnets have room for OVN-Kubernetes' own addresses only.
const TOPOLOGY: &str = "lr-add CR -- lrp-add CR rtos-SWITCH 0a:58:0a:80:01:01 10.128.1.1/24 fd01:0:0:1::1/64
    lrp-set-gateway-chassis rtos-SWITCH n1
    lrp-add CR rtots 0a:58:64:58:00:02 100.88.0.2/16 fd97::2/64
    lrp-add CR rtoj-CR 0a:58:64:40:00:01 100.64.0.1/30 fd98::1/126
    lr-route-add CR 10.128.0.0/16 100.88.0.3 -- lr-route-add CR fd01::/48 fd97::3
    lr-add GATEWAY -- set Logical_Router GATEWAY options:chassis=n1
    lrp-add GATEWAY rtoe-GATEWAY 0a:58:ac:1e:00:01 172.30.0.1/24 fd00:30::1/64
    lrp-add GATEWAY rtoj-GATEWAY 0a:58:64:40:00:02 100.64.0.2/30 fd98::2/126
    lr-route-add GATEWAY 10.128.0.0/16 100.64.0.1 -- lr-route-add GATEWAY fd01::/48 fd98::1
    lr-nat-add GATEWAY snat 172.30.0.1 100.64.0.2 -- lr-nat-add GATEWAY snat 172.30.0.1 10.128.0.0/16
    ls-add SWITCH -- ls-add JOIN -- ls-add EXTERNAL -- ls-add transit
    lsp-add SWITCH pod -- lsp-set-addresses pod 0a:58:0a:80:01:05,10.128.1.5,fd01:0:0:1::5
    lsp-add SWITCH mp -- lsp-set-addresses mp 0a:58:0a:80:01:02,10.128.1.2,fd01:0:0:1::2
    lsp-add transit tstor-n2 -- lsp-set-addresses tstor-n2 0a:58:64:58:00:03,100.88.0.3,fd97::3
    lsp-add EXTERNAL uplink -- set Logical_Switch_Port uplink type=localnet addresses=unknown options:network_name=fabric tag_request=7";

impl Node {
    async fn start(view: View) -> Option<Self> {
        if absent(NORTHD_TOOLS) {
            return None;
        }
        let (name, node) = (&view.share.network.name, &view.node.name);
        let subnets: Vec<Prefix> = view.share.network.prefixes().collect();
        let keys = [north::keys(name, node), direct::keys(name, &subnets, node)].concat();
        let fixture = Fixture::following(ovn::north::monitor_beside(&keys)).await;
        let northd = Northd::over(&fixture.server);
        northd.sbctl(&["chassis-add", "n1", "geneve", "172.30.0.1"]);
        let mut script = TOPOLOGY.replace('\n', " -- ");
        for (switch, port, peer) in [
            ("SWITCH", "stor", "rtos-SWITCH"),
            ("transit", "tstor", "rtots"),
            ("JOIN", "jtor-CR", "rtoj-CR"),
            ("JOIN", "jtor-GATEWAY", "rtoj-GATEWAY"),
            ("EXTERNAL", "etor-GATEWAY", "rtoe-GATEWAY"),
        ] {
            script += &format!(
                " -- lsp-add {switch} {port} -- set Logical_Switch_Port {port} type=router addresses=router options:router-port={peer}"
            );
        }
        for (word, value) in [
            ("CR", name.cluster_router().to_string()),
            ("GATEWAY", name.gateway_router(node).to_string()),
            ("SWITCH", name.switch(node)),
            ("JOIN", name.join_switch()),
            ("EXTERNAL", name.external_switch(node)),
        ] {
            script = script.replace(word, &value);
        }
        let words: Vec<String> = script
            .split_whitespace()
            .map(|word| word.replace(',', " "))
            .collect();
        northd.nbctl(&words.iter().map(String::as_str).collect::<Vec<_>>());
        fixture.settle().await;
        let names = Names::of(name);
        Some(Self {
            fixture,
            northd,
            view,
            names,
        })
    }

    fn site(&self) -> Site {
        let (network, node) = (&self.view.share.network, &self.view.node.name);
        let read = |replica: &_| ovn::north::direct_site(replica, network, node);
        self.fixture.client.with_replica(read).unwrap().unwrap()
    }

    fn decision(&self) -> Decision {
        let mut receiver = Receiver::default();
        receiver.observe(&self.site());
        let inputs = Inputs {
            is_wanted: true,
            is_node_known: true,
            published: None,
        };
        receiver.advance(Duration::ZERO, self.view.get(), inputs)
    }

    fn rows(&self) -> Rows {
        let (name, peer) = (self.view.share.network.name.clone(), NodeName::from("n2"));
        let mut snapshot = mk_snapshot(&self.view.node, std::slice::from_ref(&self.view.share));
        let subnets =
            ["10.128.2.0/24", "fd01:0:0:2::/64"].map(|text| text.parse::<Prefix>().unwrap());
        let machine = &mut snapshot.machine;
        let owners = subnets.iter().map(|subnet| (*subnet, peer.clone()));
        machine.claims.get_mut(&name).unwrap().owners = owners.collect();
        machine
            .underlay_ready
            .insert(peer.clone(), [(name.clone(), subnets.to_vec())].into());
        machine
            .direct_macs
            .insert(peer, [(name, PEER_MAC.parse::<Mac>().unwrap())].into());
        direct::rows(&snapshot, self.view.get(), Step::Steering, &self.decision())
    }

    async fn write(&self, rows: &Rows) {
        self.fixture.pass_over(rows).await;
        self.northd.nbctl(&["sync"]);
        self.fixture.settle().await;
    }

    /// The ports that a packet leaves by. A packet for the underlay must be addressed to the peer.
    fn trace(
        &self,
        (switch, port, mac): (&str, &str, &str),
        family: Family,
        (from, to): (&str, &str),
        rest: &str,
    ) -> String {
        let ip = family.ovn_protocol();
        let packet = format!(
            "inport == \"{port}\" && eth.src == 02:00:00:00:00:99 && eth.dst == {mac} && {ip}.src == {from} && {ip}.dst == {to} && ip.ttl == 64 && {rest}"
        );
        let trace = self.northd.trace(switch, &packet);
        let outputs = trace
            .lines()
            .filter_map(|line| line.trim().strip_prefix("output(\""));
        let ports: Vec<&str> = outputs.filter_map(|rest| rest.split('"').next()).collect();
        let is_for_peer = trace.contains(&format!("eth.dst = {PEER_MAC};"));
        assert_eq!(
            is_for_peer,
            ports == [self.names.localnet.as_str()],
            "{trace}"
        );
        ports.join(",")
    }

    fn sent(&self, family: Family, (port, from): (&str, u8), to: (u8, u8), rest: &str) -> String {
        let switch = self.view.get().switch();
        let addresses = (address(family, 1, from), address(family, to.0, to.1));
        self.trace(
            (&switch, port, "0a:58:0a:80:01:01"),
            family,
            (&addresses.0, &addresses.1),
            rest,
        )
    }

    fn received(&self, family: Family, from: &str, to: &str, rest: &str) -> String {
        let find = [
            "--bare",
            "--columns=mac",
            "list",
            "Logical_Router_Port",
            &self.names.rtoe,
        ];
        let mac = self.northd.nbctl(&find);
        self.trace(
            (&self.names.switch, &self.names.localnet, mac.trim()),
            family,
            (from, to),
            rest,
        )
    }

    /// `ovn-trace` reads only learned bindings, so it gets a copy of the static ones that ovn-northd has accepted.
    fn copy_bindings(&self) {
        let columns = "ip,mac,datapath";
        let found = self
            .northd
            .found("Static_MAC_Binding", columns, "override_dynamic_mac=true");
        let words: Vec<&str> = found.split_whitespace().collect();
        for row in words.chunks(3) {
            let [ip, mac, datapath] = row else {
                panic!("{found}")
            };
            let port = &self.names.rtoe;
            let command = format!(
                "create MAC_Binding logical_port={port} ip={ip:?} mac={mac:?} datapath={datapath}"
            );
            self.northd.sbctl(&command.split(' ').collect::<Vec<_>>());
        }
    }

    fn steer(&self, family: Family, subnets: &str) {
        let set = direct::set(&self.view.share.network.name, family).id;
        self.northd
            .nbctl(&["set", "Address_Set", &set, &format!("addresses={subnets}")]);
    }
}

fn mk_red() -> View {
    let mut view = mk_dual_view(1);
    let subnets = ["10.128.0.0/16/24", "fd01::/48/64"];
    view.share.network = mk_user_network("cluster_udn_red-1", 1, &subnets, &["100.65.0.0/16"]);
    view
}

#[tokio::test]
async fn a_user_defined_network_sends_and_receives_only_between_its_pods() {
    let Some(node) = Node::start(mk_red()).await else {
        return;
    };
    // Newer versions of ovn-northd copy `tag_request` to `tag` only when they next recompute.
    let tag = ["set", "Logical_Switch_Port", "uplink", "tag=7"];
    node.fixture.nbctl(&tag).await;
    let before = node.fixture.others();
    node.write(&node.rows()).await;
    node.copy_bindings();
    let wire = node.names.localnet.as_str();
    for (family, steered) in [
        (Family::V4, r#""10.128.2.0/24","10.128.3.0/24""#),
        (Family::V6, r#""fd01:0:0:2::/64","fd01:0:0:3::/64""#),
    ] {
        let (tcp, ping) = ("tcp.dst == 80", echo_request(family));
        assert_eq!(
            node.sent(family, (POD, 5), (2, 9), tcp),
            TUNNEL,
            "not steered"
        );
        assert_eq!(node.sent(family, ("mp", 2), (2, 1), ping), wire, "a probe");
        assert_eq!(
            node.sent(family, ("mp", 2), (3, 1), ping),
            DROPPED,
            "a stray probe"
        );
        node.steer(family, steered);
        assert_eq!(node.sent(family, (POD, 5), (2, 9), tcp), wire);
        assert_eq!(node.sent(family, (POD, 5), (3, 9), tcp), TUNNEL, "no route");
        assert_eq!(
            node.sent(family, ("mp", 2), (2, 9), tcp),
            TUNNEL,
            "the host"
        );
        let at = |subnet, host| address(family, subnet, host);
        for (from, to, rest, expected) in [
            (at(2, 9), at(1, 5), tcp, POD),
            (at(2, 2), at(1, 1), ping, wire),
            (at(3, 2), at(1, 1), ping, DROPPED),
            (outsider(family), at(1, 5), tcp, DROPPED),
            (at(1, 2), at(1, 5), tcp, DROPPED),
            (at(2, 9), at(3, 9), tcp, DROPPED),
        ] {
            assert_eq!(
                node.received(family, &from, &to, rest),
                expected,
                "{from} to {to}"
            );
        }
    }
    assert_eq!(node.northd.complaints(), Vec::<String>::new());
    node.fixture
        .remove(&Owner::Network(node.view.share.network.name.clone()))
        .await;
    assert_eq!(node.fixture.others(), before);
}

#[tokio::test]
async fn node_ports_keep_the_tunnel_and_without_a_tunnel_unsteered_traffic_is_dropped() {
    let Some(node) = Node::start(mk_red()).await else {
        return;
    };
    let (view, wire) = (node.view.get(), node.names.localnet.as_str());
    let allocated = NodePorts::Allocated([8080, 40_000].into());
    node.write(&node.rows()).await;
    node.copy_bindings();
    // Subnet 2 is steered, subnet 3 is steered but has no route, and subnet 4 is not steered.
    node.steer(Family::V4, r#""10.128.2.0/24","10.128.3.0/24""#);
    node.steer(Family::V6, r#""fd01:0:0:2::/64","fd01:0:0:3::/64""#);
    for (more, cases) in [
        (
            node_ports::rows(view, &allocated),
            &[
                (2, "tcp.dst == 8080", TUNNEL),
                (2, "udp.dst == 30080", TUNNEL),
                (2, "tcp.dst == 8081", wire),
            ][..],
        ),
        (
            node_ports::rows(view, &NodePorts::Unknown),
            &[(2, "tcp.dst == 8081", TUNNEL)],
        ),
        (
            no_tunnel::rows(view),
            &[
                (2, "udp.dst == 30080", wire),
                (3, "tcp.dst == 80", DROPPED),
                (4, "tcp.dst == 80", DROPPED),
            ],
        ),
    ] {
        node.write(&node.rows().into_iter().chain(more).collect())
            .await;
        for family in Family::ALL {
            for (subnet, rest, expected) in cases {
                let sent = node.sent(family, (POD, 5), (*subnet, 9), rest);
                assert_eq!(sent, *expected, "{family:?} subnet {subnet}, {rest}");
            }
            let (from, to) = (address(family, 2, 9), address(family, 1, 5));
            assert_eq!(node.received(family, &from, &to, "tcp.dst == 80"), POD);
        }
    }
    assert_eq!(node.northd.complaints(), Vec::<String>::new());
}

#[tokio::test]
async fn the_rows_follow_ovn_kubernetes_localnet_port_and_yield_to_third_party_rows() {
    let Some(node) = Node::start(mk_dual_view(1)).await else {
        return;
    };
    let rows = node.rows();
    node.write(&rows).await;
    let localnet = || {
        let port = format!("logical_port={}", node.names.localnet);
        node.northd
            .found("Port_Binding", "options,tag", &port)
            .replace('\n', " ")
    };
    assert_eq!(localnet(), "network_name=fabric 7");
    assert_eq!(node.site().existing, Existing::Complete);
    let clear = [
        "clear",
        "Logical_Switch_Port",
        "uplink",
        "tag_request",
        "tag",
    ];
    node.fixture.nbctl(&clear).await;
    node.write(&node.rows()).await;
    assert_eq!(localnet(), "network_name=fabric");

    // An older node-agent deletes the rows with its own marker, and refuses to run if a router or switch has it.
    for (key, columns) in &rows {
        let steers =
            key.table == Table::AddressSet || key.parent_name() == Some("ovn_cluster_router");
        let is_marked = matches!(columns.get("external_ids"), Some(Value::Entries(ids)) if ids.contains_key(OWNER));
        assert_eq!(is_marked, steers, "{key}");
    }

    // The static bindings outlive a deleted router, and are still removed.
    node.fixture
        .nbctl(&[
            "lr-del",
            &node.names.router,
            "--",
            "lr-add",
            &node.names.router,
        ])
        .await;
    let problem = node.decision().problem.unwrap();
    assert!(
        problem
            .message
            .contains("Logical_Router noverlay_gr_default exists"),
        "{problem}"
    );
    node.fixture.pass_over(&node.rows()).await;
    assert!(node.fixture.decode().owned.is_empty());
}

#[tokio::test]
async fn per_pod_snat_is_detected_by_the_missing_snat_row() {
    let Some(node) = Node::start(mk_dual_view(1)).await else {
        return;
    };
    assert!(!node.site().per_pod_snat);
    let mut wider = node.view.share.network.clone();
    wider.subnets = vec!["10.128.0.0/14/24".parse().unwrap()];
    let read = |replica: &_| ovn::north::direct_site(replica, &wider, &node.view.node.name);
    assert!(
        !node
            .fixture
            .client
            .with_replica(read)
            .unwrap()
            .unwrap()
            .per_pod_snat
    );
    node.fixture
        .nbctl(&["lr-nat-del", "GR_n1", "snat", "10.128.0.0/16"])
        .await;
    assert!(node.site().per_pod_snat);
}

#[tokio::test]
async fn with_per_pod_snat_the_external_switch_admits_only_pods() {
    let Some(node) = Node::start(mk_dual_view(1)).await else {
        return;
    };
    node.northd
        .nbctl(&["lr-nat-del", "GR_n1", "snat", "10.128.0.0/16"]);
    let arrives = |family, from: &str| {
        let addresses = (from, address(family, 1, 5));
        node.trace(
            ("ext_n1", "uplink", "0a:58:ac:1e:00:01"),
            family,
            (addresses.0, &addresses.1),
            "tcp.dst == 80",
        )
    };
    node.write(&node.rows()).await;
    assert_eq!(arrives(Family::V4, "192.0.2.1"), POD, "the control");
    let with_guard = |exempt: &[ByGateway], internal: Option<&BTreeSet<Prefix>>| {
        let mut rows = node.rows();
        rows.extend(guard::rows(
            node.view.get(),
            &exempt.iter().cloned().collect(),
            internal,
        ));
        rows
    };
    node.write(&with_guard(&[], None)).await;
    for family in Family::ALL {
        assert_eq!(arrives(family, &address(family, 2, 9)), POD);
        assert_eq!(arrives(family, &outsider(family)), DROPPED);
        assert_eq!(arrives(family, &address(family, 1, 2)), DROPPED);
    }
    let internal = ["10.128.0.0/16", "172.30.0.2/32"].map(|text| text.parse().unwrap());
    node.write(&with_guard(&[], Some(&internal.into()))).await;
    for (from, expected) in [
        ("192.0.2.1", POD),
        ("10.128.2.9", POD),
        ("10.128.1.2", DROPPED),
        ("172.30.0.2", DROPPED),
    ] {
        assert_eq!(
            arrives(Family::V4, from),
            expected,
            "with external access, from {from}"
        );
    }
    let exempt = ByGateway {
        network: node.view.share.network.name.clone(),
        pod: "10.128.1.5".parse().unwrap(),
        port: None,
    };
    node.write(&with_guard(&[exempt], None)).await;
    assert_eq!(
        arrives(Family::V4, &outsider(Family::V4)),
        POD,
        "a pod with an external gateway"
    );
}
