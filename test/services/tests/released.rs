//! A program that was written against release 1703e8cd. `released.txt` has its output with that release, and never changes.

#![expect(
    clippy::unwrap_used,
    reason = "tests stop at the first unexpected value"
)]
#![allow(deprecated, reason = "the released functions are the subject")]

use std::fmt::Write;
use std::sync::Arc;

use agent_core::Context;
use agent_services::{Options, decode};
use kube_tests::ApiServer;
use model::ObjectKey;
use plan_services::{Claims, Cluster, Inputs, NodePorts};
use pod_network::{Networks, NodeNetwork};
use prometheus::{IntCounterVec, Opts, Registry};
use serde_json::json;
use settings::{Daemon, Settings};
use tokio::sync::watch;

const FILE: &str = "[default]\ncluster-subnets = 10.128.0.0/16/24\n[ovn]\ntopology = build\n[gateway]\nfast-path = false\n\
    [pod-network]\ncni = true\nmigrate = true\ndns-resolvers = dns/main, 192.0.2.53\ntypo = 1\n[logging]\nacl-logging-rate-limit = 7\n";

fn configure(out: &mut String) -> Settings {
    let metrics = "127.0.0.1:1".parse().unwrap();
    let over = ("operator", "[default]\nmtu = 1300\n");
    for text in [
        FILE,
        "[logging]\nacl-logging-rate-limit = 0\n",
        "[default]\nmtu = 1\n",
    ] {
        for result in [
            settings::parse("a.conf", text, metrics),
            settings::parse_for("a.conf", text, Daemon::NodeAgent),
            settings::parse_over("a.conf", text, over, Daemon::FrrAgent),
        ] {
            let read = result.map(|s| (s.network.mtu, s.metrics.address, s.warnings));
            writeln!(out, "{:?}", read.map_err(|error| error.to_string())).unwrap();
        }
        let hosts = settings::parse_hosts("a.conf", text).unwrap();
        let resolvers = settings::parse_resolvers("a.conf", text).unwrap();
        let rate = settings::parse_log_rate("a.conf", text).ok();
        let parts = (
            hosts.migrate,
            hosts.fast_path,
            resolvers.services,
            resolvers.addresses,
        );
        writeln!(out, "{parts:?} {rate:?}").unwrap();
    }
    settings::parse_for("a.conf", FILE, Daemon::NodeAgent).unwrap()
}

fn networks(settings: &Settings) -> Networks {
    let (node, network) = ("n1".into(), settings.default_network());
    let name = network.name.clone();
    let built = NodeNetwork {
        switch: name.switch(&node),
        gateway_router: name.gateway_router(&node),
        management_port: name.management_lsp(&node),
        subnets: vec!["10.128.1.0/24".parse().unwrap()],
        gateways: Vec::new(),
        management: Vec::new(),
        join: Vec::new(),
        mtu: 1500,
        network,
    };
    Networks {
        built: [(name, built)].into(),
        node,
        chassis: "n1".to_owned(),
        gateway_mode: settings.gateway.mode,
        bridge_addresses: vec!["172.30.0.1/24".parse().unwrap()],
        host_addresses: vec!["172.30.0.1".parse().unwrap()],
        masquerade_subnets: settings.gateway.masquerade_subnets.clone(),
        service_cidrs: vec!["10.96.0.0/16".parse().unwrap()],
        primary: [].into(),
    }
}

fn plan(networks: &Networks, out: &mut String) {
    let service = json!({"metadata": {"name": "web"}, "spec": {
        "clusterIP": "10.96.0.5", "clusterIPs": ["10.96.0.5"], "externalIPs": ["192.0.2.9"], "ports": [{"port": 22, "protocol": "TCP"}],
    }});
    let slice = json!({
        "addressType": "IPv4", "ports": [{"port": 2222, "protocol": "TCP"}],
        "endpoints": [{"addresses": ["10.128.1.3"], "nodeName": "n1"}],
    });
    let service = decode::service(&serde_json::from_value(service).unwrap());
    let slice = decode::slice(&serde_json::from_value(slice).unwrap(), "n1");
    let (key, mut claims) = (ObjectKey::new("shop", "web"), Claims::default());
    claims.update(&key, Some(&service), networks);
    let inputs = Inputs {
        networks,
        claims: &claims,
        key: &key,
        service: &service,
        slices: &[&slice],
        pod_addresses: &|_| Vec::new(),
    };
    // With it, the external IP is a node's, whose SSH port no Service may take.
    let cluster = Cluster {
        internal_ips: ["192.0.2.9".parse().unwrap()].into(),
        ..Cluster::default()
    };
    let (network, ports) = (networks.default_network().unwrap(), NodePorts::default());
    for plan in [
        plan_services::plan(&inputs, network),
        plan_services::plan_in(&inputs, network, &cluster),
        plan_services::plan_with_node_ports(&inputs, network, &cluster, &ports),
        plan_services::plan_for_all_networks(&inputs, network, &cluster, &ports).0,
    ] {
        let vips = Vec::from_iter(plan.load_balancers.iter().map(|row| &row.vips));
        let problems = Vec::from_iter(plan.problems.iter().map(|problem| problem.reason));
        writeln!(out, "{vips:?} {problems:?}").unwrap();
    }
}

/// A registry takes the component's metrics only once.
async fn start(api: &ApiServer, networks: Networks, out: &mut String) {
    let north = ovsdb_tests::mk_config(&api.path("no-database"));
    let mut context = Context {
        node: "n1".into(),
        kube: kube_edge::connect(Some(&api.kubeconfig("admin")))
            .await
            .unwrap(),
        networks: watch::channel(Some(Arc::new(networks))).1,
        switch: north.clone(),
        north,
        registry: Registry::new(),
        readiness: telemetry::Readiness::default(),
        transactions: IntCounterVec::new(Opts::new("t", "test"), &["database", "result"]).unwrap(),
    };
    let options = || Options {
        ovs_rundir: api.path("no-switch"),
        bridge: "br-ex".to_owned(),
    };
    let (node, underlay) = (watch::channel(None).1, watch::channel(None).1);
    for _ in 0..2 {
        let plain = agent_services::start(&context, options()).is_ok();
        context.registry = Registry::new();
        let on = agent_services::start_on(&context, options(), node.clone()).is_ok();
        context.registry = Registry::new();
        let all = agent_services::start_with_underlay(
            &context,
            options(),
            node.clone(),
            underlay.clone(),
        );
        writeln!(out, "{plain} {on} {}", all.is_ok()).unwrap();
    }
}

#[test]
fn a_program_of_release_1703e8cd_gives_the_same_results() {
    let Some(api) = kube_tests::tools().map(ApiServer::start_empty) else {
        return;
    };
    let mut out = String::new();
    let networks = networks(&configure(&mut out));
    plan(&networks, &mut out);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(start(&api, networks, &mut out));
    assert!(out == include_str!("released.txt"), "it now prints:\n{out}");
}
