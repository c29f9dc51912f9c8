//! OVN-Kubernetes' settings, read with the node-agent's monitor conditions from a real database that holds recorded rows.
#![allow(clippy::unwrap_used, reason = "a test")]

use model::discovery::Parameters;
use model::{NetworkName, NodeName};
use ovn::north::{discover, monitor_beside};
use ovn_tests::{Fixture, NORTHD_TOOLS, Northd};
use ovsdb_tests::absent;
use plan_node::beside::discovery::observe;
use plan_node::beside::north::keys;
use testkit::mk_node;

const RECORDINGS: [&str; 7] = [
    "geneve-shared",
    "geneve-local",
    "geneve-shared-dual",
    "geneve-shared-advertised",
    "users-local",
    "users-shared-dual",
    "no-overlay-snat-shared",
];

/// The `ovn-nbctl` arguments that create a recording's routers with their ports and static routes.
fn commands(recording: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut add = |text: &str| words.extend(text.split(' ').map(str::to_owned));
    for (number, row) in recording.replace("\n  ", "\t").lines().enumerate() {
        let mut lines = row.split('\t');
        let (table, id) = lines.next().unwrap().split_once(' ').unwrap_or_default();
        let column = match table {
            "Logical_Router" => {
                add(&format!("-- lr-add {id}"));
                continue;
            }
            "Logical_Router_Port" => "ports",
            "Logical_Router_Static_Route" => "static_routes",
            _ => continue,
        };
        add(&format!("-- --id=@r{number} create {table}"));
        let fields: Vec<(&str, &str)> = lines.filter_map(|line| line.split_once(" = ")).collect();
        let networks = fields.iter().filter(|(key, _)| *key == "networks");
        let networks: Vec<String> = networks.map(|(_, value)| format!("{value:?}")).collect();
        if !networks.is_empty() {
            add(&format!("networks={}", networks.join(",")));
        }
        for (key, value) in fields {
            let name = key.split(':').next().unwrap();
            let copied = "name mac ip_prefix nexthop policy options external_ids";
            if copied.split(' ').any(|column| column == name) {
                add(&format!("{key}={value:?}"));
            }
        }
        let (router, _) = id.split_once('/').unwrap();
        add(&format!(
            "-- add Logical_Router {router} {column} @r{number}"
        ));
    }
    words
}

fn given<'a>(recording: &'a str, what: &str) -> Vec<&'a str> {
    let lines = recording.lines();
    lines.filter_map(|line| line.strip_prefix(what)).collect()
}

fn texts(items: &[impl ToString]) -> Vec<String> {
    items.iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn recorded_rows_give_the_settings_that_ovn_kubernetes_ran_with() {
    if absent(NORTHD_TOOLS) {
        return;
    }
    let node = NodeName::from("n1");
    for name in RECORDINGS {
        let path = format!("../../crates/plan-node/tests/ovnk/{name}.rows");
        let recording = std::fs::read_to_string(path).unwrap();
        let tables = monitor_beside(&keys(&NetworkName::default_network(), &node));
        let fixture = Fixture::following(tables).await;
        let mut words = commands(&recording);
        // A route as the hybrid overlay writes it; it would hide the cluster subnet inside it.
        let hybrid = "-- --id=@hybrid create Logical_Router_Static_Route ip_prefix=10.0.0.0/8 nexthop=100.64.0.1 \
                      external_ids:name=hybrid-subnet-n1-gr -- add Logical_Router GR_n1 static_routes @hybrid";
        words.extend(hybrid.split(' ').map(str::to_owned));
        let northd = Northd::over(&fixture.server);
        northd.nbctl(&words.iter().map(String::as_str).collect::<Vec<_>>());
        fixture.settle().await;
        let rows = fixture
            .client
            .with_replica(|replica| discover(replica, &node));
        let rows = rows.unwrap().unwrap();
        let subnets = given(&recording, "given node n1 subnet default ");
        let own = mk_node("n1", &[("default", &subnets)]);
        let found = observe(&own, &[], Some(&rows), &[], &Parameters::default());
        if name.starts_with("no-overlay") {
            assert_eq!(found, Parameters::default(), "{name}");
            continue;
        }
        let expected = |what: &str| given(&recording, &format!("given network default {what} "));
        assert_eq!(texts(&found.cluster_subnets), expected("subnet"), "{name}");
        assert_eq!(texts(&found.join_subnets), expected("join"), "{name}");
        assert_eq!(found.mtu, Some(1400), "{name}");
    }
}
