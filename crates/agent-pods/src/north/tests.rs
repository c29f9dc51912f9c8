//! Tests of the Northbound writer against a real ovsdb-server and ovn-northd.

use std::path::Path;
use std::sync::Arc;

use cni_protocol::Code;
use futures::future::join_all;
use ovn_tests::{NORTHD_TOOLS, Northd};
use ovsdb::{Client, ClientConfig};
use ovsdb_tests::{FaultProxy, Server, Way, absent, mk_config};
use prometheus::{IntCounterVec, Opts};
use tokio::sync::watch;

use super::*;
use crate::database::{Database, Schema};
use crate::port::tests::port;
use crate::testing::networks;

const RED: &str = "cluster_udn_red";

fn servers() -> Option<(Server, Northd)> {
    let server = (!absent(NORTHD_TOOLS)).then(Server::start)?;
    let northd = Northd::over(&server);
    northd.nbctl(&["ls-add", "n1", "--", "ls-add", "cluster_udn_red_n1"]);
    Some((server, northd))
}

fn writer() -> Writer {
    Writer::new(watch::channel(Some(Arc::new(networks()))).1)
}

fn client(socket: &Path) -> Client {
    let tables = monitor();
    Client::connect(ClientConfig {
        tables,
        ..mk_config(socket)
    })
}

/// The writer of a newly started node-agent, and its count of transactions.
fn agent(socket: &Path) -> (Arc<Database<Writer>>, IntCounterVec) {
    let counter = IntCounterVec::new(Opts::new("test", "test"), &["database", "result"]).unwrap();
    let (database, task) = Database::new(client(socket), writer(), counter.clone());
    tokio::spawn(task);
    (database, counter)
}

/// Creates a pod on the default network, or on both networks.
fn create(name: &str, is_red: bool) -> Change {
    let mut ports = vec![port("default", Role::Primary, &[])];
    if is_red {
        let locked = port("default", Role::InfrastructureLocked, &[]);
        ports = vec![locked, port(RED, Role::Primary, &[])];
    }
    for port in &mut ports {
        port.pod.key.name = name.to_owned();
        port.sandbox.container_id = name.to_owned();
    }
    let reserved = Vec::new();
    Change::Create { ports, reserved }
}

/// The number of ports in the database, which must all have different addresses.
async fn count_ports(socket: &Path) -> usize {
    let view = agent(socket).0.view().await.unwrap();
    let ips: Vec<IpAddr> = view.ports.values().flat_map(|row| row.port.ips()).collect();
    assert_eq!(BTreeSet::from_iter(&ips).len(), ips.len(), "{ips:?}");
    view.ports.len()
}

#[tokio::test]
async fn concurrent_pods_share_a_transaction_and_fail_separately() {
    let Some((server, northd)) = servers() else {
        return;
    };
    let (database, counter) = agent(&server.socket());
    let pods = (0..110).map(|n| database.apply(create(&format!("p{n}"), n < 6)));
    let results = join_all(pods).await;
    let failures = results.iter().filter_map(|result| result.as_ref().err());
    let codes: Vec<Code> = failures.map(|failure| failure.code).collect();
    assert_eq!(codes, [Code::SUBNET_EXHAUSTED; 2]);
    assert_eq!(count_ports(&server.socket()).await, 108 + 4);
    assert_eq!(counter.with_label_values(&["north", "success"]).get(), 1);

    // The writer does not monitor this port, so the server rejects the name.
    let taken = "my-shop_taken";
    northd.nbctl(&[
        "lsp-add",
        "n1",
        taken,
        "--",
        "lsp-set-type",
        taken,
        "remote",
    ]);
    let results = join_all(["taken", "free"].map(|name| database.apply(create(name, false)))).await;
    assert!(results[0].as_ref().unwrap_err().msg.contains(taken));
    assert!(results[1].is_ok());
}

#[tokio::test]
async fn a_transaction_from_a_stale_view_gives_no_address_twice() {
    let Some((server, northd)) = servers() else {
        return;
    };
    let client = client(&server.socket());
    let mac = "0a:00:00:00:00:01";
    for (command, expected) in [
        (vec!["lsp-add", "n1", "foreign"], "10.128.0.3"),
        (
            vec!["lsp-set-addresses", "foreign", &format!("{mac} 10.128.0.4")],
            "10.128.0.5",
        ),
    ] {
        let (database, _) = agent(&server.socket());
        let stale = database.view().await.unwrap();
        let change = create(expected, false);
        let (transaction, _) = writer().plan(&stale, &[&change]);
        northd.nbctl(&command);
        ovsdb_tests::until_synced(&client).await;
        let error = client.transact(&transaction.unwrap()).await.unwrap_err();
        assert!(error.to_string().contains("timed out"), "{error}");
        let ports = database.apply(change).await.unwrap();
        assert_eq!(ports[0].addresses[0].ip.to_string(), expected);
    }
}

#[tokio::test]
async fn a_cut_connection_creates_all_ports_of_a_pod_or_none() {
    let Some((server, _northd)) = servers() else {
        return;
    };
    let proxy = FaultProxy::start(server.path("proxy.sock"), server.socket());
    let (database, _) = agent(proxy.socket());
    // The server loses the request, or the client loses the reply.
    for (way, name, total) in [(Way::Up, "a", 0), (Way::Down, "b", 2)] {
        database.view().await.unwrap();
        let sessions = database.watch().borrow().sessions;
        proxy.cut_after(Some((way, proxy.relayed(way) + 50)));
        let failure = database.apply(create(name, true)).await.unwrap_err();
        assert!(failure.msg.contains("Northbound database is not answering"));
        proxy.cut_after(None);
        let mut status = database.watch();
        drop(status.wait_for(|now| now.sessions > sessions).await);
        assert_eq!(count_ports(&server.socket()).await, total);
    }
    database.apply(create("c", true)).await.unwrap();
    assert_eq!(count_ports(&server.socket()).await, 4);
}

#[tokio::test]
async fn a_lost_port_is_restored_disabled_and_keeps_its_address() {
    let Some((server, northd)) = servers() else {
        return;
    };
    let (database, _) = agent(&server.socket());
    let lost = database.apply(create("lost", false)).await.unwrap();
    // ovn-northd 26.03.1 crashes if one transaction replaces a switch.
    northd.nbctl(&["ls-del", "n1"]);
    northd.nbctl(&["ls-add", "n1"]);

    let (database, _) = agent(&server.socket());
    let mut other = create("other", false);
    if let Change::Create { reserved, .. } = &mut other {
        reserved.extend(lost[0].ips().map(|ip| (lost[0].network.clone(), ip)));
    }
    database.apply(other).await.unwrap();
    let state = || northd.nbctl(&["lsp-get-enabled", "my-shop_lost"]);
    database.apply(Change::Restore(lost.clone())).await.unwrap();
    assert_eq!(state().trim(), "disabled");
    database.apply(Change::Enable(lost.clone())).await.unwrap();
    assert_eq!(state().trim(), "enabled");
    assert_eq!(database.now().unwrap().row(&lost[0]).unwrap().port, lost[0]);
    assert_eq!(count_ports(&server.socket()).await, 2);
}

#[tokio::test]
async fn only_the_management_port_reaches_a_locked_port() {
    let Some((server, northd)) = servers() else {
        return;
    };
    let (database, _) = agent(&server.socket());
    let locked = database
        .apply(create("locked", true))
        .await
        .unwrap()
        .remove(0);
    let plain = database
        .apply(create("plain", false))
        .await
        .unwrap()
        .remove(0);
    let mut host = port(
        "default",
        Role::Primary,
        &["10.128.0.2/24", "fd01:0:0:1::2/64"],
    );
    host.pod.key.name = "host".to_owned();
    northd.nbctl(&["lsp-add", "n1", &host.name()]);
    northd.nbctl(&["lsp-set-addresses", &host.name(), &host.address_column()]);
    let trace = |from: &Port, to: &Port, mark: u32| {
        northd.nbctl(&["--wait=sb", "sync"]);
        let families = ["ip4", "ip6"].into_iter().zip(from.ips().zip(to.ips()));
        let delivered = families.map(|(ip, (source, destination))| {
            let flow = format!(
                "inport == {:?} && eth.src == {} && eth.dst == {} && {ip}.src == {source} && {ip}.dst == {destination} && ip.ttl == 64 && tcp.dst == 80 && pkt.mark == {mark}",
                from.name(), from.mac(), to.mac(),
            );
            northd.traced("n1", &flow, &["new"; 4]).contains("/* output to")
        });
        delivered.collect::<Vec<bool>>()
    };
    let reaches = |from, to| trace(from, to, model::numbers::mark::TRUSTED_CLIENT);
    for _ in 0..2 {
        assert_eq!(trace(&host, &locked, 0), [false; 2]);
        assert_eq!(reaches(&host, &locked), [true; 2]);
        assert_eq!(reaches(&plain, &host), [true; 2]);
        for (from, to) in [(&plain, &locked), (&locked, &plain), (&locked, &host)] {
            assert_eq!(
                reaches(from, to),
                [false; 2],
                "{} {}",
                from.name(),
                to.name()
            );
        }
        northd.nbctl(&["pg-del", "noverlay_infrastructure_locked"]);
        assert_eq!(reaches(&plain, &locked), [true; 2]);
        database
            .until(|view| view.group.is_none().then_some(()))
            .await;
        database.apply(Change::Isolate).await.unwrap();
    }
}
