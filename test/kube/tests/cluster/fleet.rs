//! What the agents of a large cluster receive.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

use std::cell::Cell;
use std::collections::BTreeMap;

use kube_edge::cache::relay;
use kube_tests::{ApiServer, tools, until};
use model::ObjectKey;
use serde_json::{Value, json};
use testkit::labels::selects;

use crate::harness::{Manager, configuration};

const NODES: usize = 152;

#[test]
fn agents_receive_only_what_they_use_and_do_not_depend_on_the_manager() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let nodes = (1..=NODES).map(|n| {
        json!({"apiVersion": "v1", "kind": "Node",
            "metadata": {"name": format!("n{n}"), "labels": {"kubernetes.io/hostname": format!("host{n}")}},
            "status": {"addresses": [{"type": "InternalIP", "address": format!("192.0.2.{n}")}]}})
    });
    api.apply(
        &json!({"apiVersion": "v1", "kind": "List", "items": Vec::from_iter(nodes)}).to_string(),
    );
    let file = api.path("noverlay.toml");
    std::fs::write(
        &file,
        configuration(&api).replace("full-mesh", "route-reflector"),
    )
    .unwrap();
    let manager = Manager::follow("a", &file);
    selectors_pass_all_that_a_node_loads(&api);
    node_changes_are_relayed(&api, manager);
}

fn selectors_pass_all_that_a_node_loads(api: &ApiServer) {
    let role = |node: &Value| node["metadata"]["labels"]["noverlay.io/bgp-fabric"].clone();
    let (nodes, all) = until("the fabric is written", 60, || {
        let (nodes, all) = (api.items("nodes"), api.items("frrconfigurations"));
        let count = all.len();
        (count == 2 * NODES + 1 && nodes.iter().all(|node| role(node).is_string()))
            .then_some((nodes, all))
            .ok_or(count.to_string())
    });
    for (name, loaded) in [("member", 4), ("route-reflector", NODES)] {
        let labels = &nodes.iter().find(|node| role(node) == name).unwrap()["metadata"]["labels"];
        let selector = api::audience::selector(&serde_json::from_value(labels.clone()).unwrap());
        let received = api.output(&[
            "get",
            "frrconfigurations",
            "-A",
            "-o",
            "name",
            "-l",
            &selector,
        ]);
        let own = Vec::from_iter(
            all.iter()
                .filter(|object| selects(&object["spec"]["nodeSelector"], labels)),
        );
        assert_eq!(own.len(), loaded);
        assert!(
            own.iter()
                .all(|object| received.contains(object["metadata"]["name"].as_str().unwrap()))
        );
        assert!(received.lines().count() < loaded + 5, "{received}");
    }
}

fn node_changes_are_relayed(api: &ApiServer, manager: Manager) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let cache = runtime.block_on(async {
        let client = kube_edge::connect(Some(&api.kubeconfig("node-agent")))
            .await
            .unwrap();
        relay::watch_nodes(
            &client,
            |node| {
                (
                    api::decode_node(node),
                    node.metadata.managed_fields.is_none(),
                )
            },
            |_| {},
        )
    });
    let count = Cell::new(0);
    // Changes a Node, and returns whether the change came through the relay.
    let change = || {
        let value = count.replace(count.get() + 1).to_string();
        api.kubectl(&[
            "label",
            "--overwrite",
            "node",
            "n9",
            &format!("change={value}"),
        ]);
        until("the change arrives", 10, || {
            let (node, is_relayed) = cache
                .get(&ObjectKey::new("", "n9"))
                .ok_or("not listed")?
                .value;
            (node.labels.get("change") == Some(&value))
                .then_some(is_relayed)
                .ok_or(format!("{:?}", node.labels))
        })
    };
    until("the relay takes over", 10, || {
        change().then_some(()).ok_or("watched directly".to_owned())
    });
    api.kubectl(&["delete", "node", "n10"]);
    change();
    assert_eq!(cache.with(BTreeMap::len), NODES - 1);

    manager.stop();
    api.kubectl(&["delete", "node", "n11"]);
    assert!(!change());
    assert_eq!(cache.with(BTreeMap::len), NODES - 2);
}
