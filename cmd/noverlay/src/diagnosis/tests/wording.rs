//! Results depend on the typed fields of NodeRoutes, and reports without those fields give the same results.

use serde_json::{Value, json};

use super::{Cluster, Diagnosis, FAULTS, NOT_IN_OVN, adopt, causes, pod_network, verdict};
use crate::snapshot::Snapshot;
use crate::why::tests::cluster::{ROUTER, condition};

/// Calls `change` for every value, children first.
fn visit(value: &mut Value, change: &impl Fn(&mut Value)) {
    if let Value::Array(items) = value {
        items.iter_mut().for_each(|item| visit(item, change));
    } else if let Value::Object(fields) = value {
        fields.values_mut().for_each(|field| visit(field, change));
    }
    change(value);
}

fn remove(value: &mut Value, keys: &[&str]) {
    if let Value::Object(fields) = value {
        fields.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

fn edit_reports(cluster: &Cluster, change: impl Fn(&mut Value)) -> Cluster {
    let mut cluster = cluster.clone();
    let reports = cluster
        .objects
        .iter_mut()
        .filter(|o| o["kind"] == "NodeRoutes");
    reports.for_each(|report| visit(report, &change));
    cluster
}

/// The reports of a node-agent that has no typed fields.
fn older(cluster: &Cluster) -> Cluster {
    edit_reports(cluster, |value| {
        remove(value, &["missingRoutes", "narrowPaths", "failingChecks"])
    })
}

/// The reports with typed fields, and with `x` for every message and `missing` entry.
fn reworded(cluster: &Cluster) -> Cluster {
    let typed = |entry: &mut Value| {
        let text = std::mem::replace(entry, json!("x"));
        let (destination, place) = text.as_str().unwrap().split_once(": ").unwrap();
        let (node, subnet) = destination.split_once(' ').unwrap();
        json!({"node": node, "subnet": subnet, "inKernel": place == NOT_IN_OVN, "inOvn": false})
    };
    edit_reports(cluster, |value| {
        if let Some(message) = value.get_mut("message") {
            *message = json!("x");
        }
        if let Some(Value::Array(entries)) = value.get_mut("missing") {
            value["missingRoutes"] = entries.iter_mut().map(typed).collect();
        }
    })
}

fn narrow(cluster: &mut Cluster, n: u8, peers: &[u8]) {
    let nodes: Vec<String> = peers
        .iter()
        .take(10)
        .map(|peer| format!("n{peer}"))
        .collect();
    let paths = nodes
        .iter()
        .map(|node| format!("node {node} (IPv4): 1500 bytes do not pass"));
    let message = format!("from node n{n} to {}", Vec::from_iter(paths).join("; "));
    let report = cluster.report(n);
    report["narrowPaths"] = json!({"count": peers.len(), "nodes": nodes});
    report["conditions"] = json!([condition(
        "PathsCarryMtu",
        "False",
        "PathTooNarrow",
        &message
    )]);
}

fn narrow_around_n1(cluster: &mut Cluster) {
    narrow(cluster, 1, &[2, 3]);
    narrow(cluster, 2, &[1]);
    narrow(cluster, 3, &[1]);
}

/// Faults whose details an older node-agent gives only as text, and some with a long message.
#[rustfmt::skip]
const DETAILED: &[fn(&mut Cluster)] = &[
    narrow_around_n1,
    |c| c.route_lost(1, 2),
    |c| c.around_n1(Cluster::route_lost),
    |c| c.route_missing(1, 2, NOT_IN_OVN),
    |c| c.network_fails(1, "Built", "MtuTooLarge"),
    |c| c.agent_fails("PodsAttachable", "PodAddressesExhausted"),
    |c| pod_network::unready(c, &["services"]),
    |c| pod_network::unready(c, &["flows", "network-policy", "pods"]),
    adopt::enable_ovn_advertisements,
    |c| c.around_n1(adopt::filter_direct_path),
];

/// Asserts that a command's result, apart from its prose, is the same for older and for reworded reports of each fault.
pub(crate) fn assert_independent(command: impl Fn(&Snapshot) -> Value) {
    let result = |cluster: Cluster| {
        let mut result = command(&cluster.snapshot());
        visit(&mut result, &|value| {
            remove(value, &["message", "evidence"])
        });
        result
    };
    for (index, fault) in DETAILED
        .iter()
        .chain(FAULTS.iter().map(|row| &row.1))
        .enumerate()
    {
        for mode in ["build", "adopt"] {
            let mut cluster = Cluster::managed(mode);
            fault(&mut cluster);
            assert_eq!(
                result(reworded(&cluster)),
                result(older(&cluster)),
                "fault {index}, {mode} mode"
            );
        }
    }
}

#[test]
fn status_does_not_depend_on_wording() {
    assert_independent(|snapshot| {
        let diagnosis = Diagnosis::of(snapshot);
        let nodes = diagnosis
            .evidence
            .nodes()
            .map(|node| (diagnosis.state_of(node.name), diagnosis.verdict_for(node)));
        json!([diagnosis.verdict, Vec::from_iter(nodes)])
    });
}

#[test]
fn either_the_fields_or_the_text_identify_the_node_with_a_narrow_link() {
    let mut cluster = Cluster::managed("build");
    narrow_around_n1(&mut cluster);
    for reports in [older(&cluster), reworded(&cluster)] {
        assert_eq!(causes(&verdict(&reports)), ["n1 PathTooNarrow"]);
    }
    let neither = older(&reworded(&cluster));
    assert_eq!(verdict(&neither).findings.len(), 3);
}

#[test]
fn a_narrow_underlay_is_not_blamed_on_the_nodes_that_are_listed_first() {
    let mut cluster = Cluster::noverlay("build", "unmanaged", 30, |_| vec![ROUTER]);
    for n in 1..=30 {
        narrow(
            &mut cluster,
            n,
            &Vec::from_iter((1..=30).filter(|peer| *peer != n)),
        );
    }
    assert_eq!(causes(&verdict(&cluster)), ["PathTooNarrow"]);
}
