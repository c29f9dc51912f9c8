//! When the pods of other nodes are watched, and what happens while they cannot be listed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use http::{Request, Response};
use kube::client::Body;
use serde_json::json;

use crate::admin;
use crate::fixture::{Component, Fixture, PACKET, Packet, Way, wait_for};

const TO_NAMED_PORT: Packet<'static> = Packet {
    way: Way::Out,
    rest: "tcp.dst == 8020",
    ..PACKET
};

/// The lists of other nodes' pods.
#[derive(Default)]
struct Lists {
    count: AtomicUsize,
    are_allowed: AtomicBool,
}

/// Starts a component whose lists of remote pods fail at first, and for which a listed policy with port 4242 is unreadable.
fn start(fixture: &Fixture) -> (Component, Arc<Lists>) {
    let _runtime = fixture.runtime.enter();
    let (kube, lists) = (fixture.kube.clone(), Arc::<Lists>::default());
    let shared = Arc::clone(&lists);
    let service = tower::service_fn(move |request: Request<Body>| {
        let (kube, lists) = (kube.clone(), Arc::clone(&shared));
        async move {
            let uri = request.uri().to_string();
            if uri.contains("watch=") {
                return kube.send(request).await;
            }
            if uri.contains("/pods?") && !uri.contains("nodeName%3Dn1") {
                lists.count.fetch_add(1, SeqCst);
                if !lists.are_allowed.load(SeqCst) {
                    return Ok(Response::builder().status(429).body(Body::empty()).unwrap());
                }
            }
            let text = kube
                .send(request)
                .await?
                .into_body()
                .collect_bytes()
                .await?;
            let text = String::from_utf8_lossy(&text).replace(":4242", ":true");
            Ok(Response::new(text.into_bytes().into()))
        }
    });
    (
        fixture.component_with(kube::Client::new(service, "default")),
        lists,
    )
}

fn add_policy_with_peers(fixture: &Fixture) {
    let app = |name| json!({"matchLabels": {"app": name}});
    let clients = json!([{"podSelector": app("client")}]);
    let spec = json!({"podSelector": app("web"), "ingress": [{"from": clients}], "egress": [{"to": clients, "ports": [{"port": "http"}]}]});
    fixture.policy("shop", "web", &spec);
}

#[test]
fn only_policies_with_peers_depend_on_the_list_of_all_pods() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    fixture.namespace("shop", "sales");
    fixture.namespace("free", "sales");
    fixture.pod("shop", 20, "client");
    fixture.pod("shop", 21, "client");
    fixture.policy(
        "shop",
        "db",
        &json!({"podSelector": {"matchLabels": {"app": "db"}}}),
    );
    let (component, lists) = start(&fixture);
    fixture.attach(&component, "shop", 10, "web");
    fixture.attach(&component, "shop", 11, "db");
    assert!(!fixture.passes(&Packet { pod: 11, ..PACKET }));
    assert_eq!(lists.count.load(SeqCst), 0);

    a_new_policy_holds_back_only_its_namespace(&fixture, &component, &lists);
    fixture.attach(&component, "shop", 12, "client");
    fixture.eventually(
        &Packet {
            peer: "10.0.0.12",
            ..PACKET
        },
        true,
    );
    drop(component);

    let (component, lists) = a_restart_keeps_unlisted_peers(&fixture);
    // The watch ends with its last user, so a later one needs a new list.
    let before = lists.count.load(SeqCst);
    fixture
        .api
        .kubectl(&["delete", "networkpolicy", "-n", "shop", "web"]);
    wait_for("the end of the watch", || component.watches_remote_pods(0));
    fixture.pod("shop", 20, "other");
    add_policy_with_peers(&fixture);
    fixture.eventually(&PACKET, false);
    assert!(lists.count.load(SeqCst) > before);
    drop(component);
    an_unreadable_policy_isolates_its_namespace(&fixture);
}

fn a_new_policy_holds_back_only_its_namespace(
    fixture: &Fixture,
    component: &Component,
    lists: &Lists,
) {
    add_policy_with_peers(fixture);
    let deny = json!({"podSelector": {"matchLabels": {"app": "web"}}});
    fixture.policy("shop", "deny", &deny);
    fixture.namespace("other", "sales");
    fixture.attach(component, "other", 16, "web");
    fixture.policy("other", "deny", &deny);
    fixture.eventually(
        &Packet {
            namespace: "other",
            pod: 16,
            ..PACKET
        },
        false,
    );
    assert!(fixture.passes(&PACKET));
    lists.are_allowed.store(true, SeqCst);
    fixture.eventually(
        &Packet {
            peer: "10.0.0.99",
            ..PACKET
        },
        false,
    );
    assert!(fixture.passes(&PACKET));
    fixture
        .api
        .kubectl(&["delete", "networkpolicy", "-n", "shop", "deny"]);
}

fn a_restart_keeps_unlisted_peers(fixture: &Fixture) -> (Component, Arc<Lists>) {
    fixture.pod("shop", 12, "other");
    fixture.pod("shop", 21, "other");
    let (component, lists) = start(fixture);
    let (pod, port) = (fixture.pod("shop", 13, "web"), fixture.port("shop", 13));
    let policies = component.policies.clone();
    let admission = fixture
        .runtime
        .spawn(async move { policies.admit(&pod, &[port]).await });
    fixture.attach(&component, "free", 14, "web");
    fixture.attach(&component, "shop", 15, "db");
    assert!(!admission.is_finished());
    assert!(fixture.passes(&PACKET) && fixture.passes(&TO_NAMED_PORT));
    assert!(!fixture.passes(&Packet {
        peer: "10.0.0.12",
        ..PACKET
    }));
    assert_eq!(component.context.readiness.missing(), ["network-policy"]);
    lists.are_allowed.store(true, SeqCst);
    fixture.runtime.block_on(admission).unwrap().unwrap();
    assert!(fixture.passes(&Packet { pod: 13, ..PACKET }));
    assert!(!fixture.passes(&Packet {
        pod: 13,
        peer: "10.0.0.21",
        ..PACKET
    }));
    (component, lists)
}

fn an_unreadable_policy_isolates_its_namespace(fixture: &Fixture) {
    let spec = json!({"podSelector": {"matchLabels": {"app": "none"}}, "ingress": [{"ports": [{"port": 4242}]}]});
    fixture.policy("free", "odd", &spec);
    let _running = start(fixture);
    for way in [Way::In, Way::Out] {
        fixture.eventually(
            &Packet {
                namespace: "free",
                pod: 14,
                way,
                ..PACKET
            },
            false,
        );
    }
    assert!(fixture.passes(&Packet { pod: 12, ..PACKET }));
    fixture.await_event("odd", "every pod in the namespace: port: invalid type");
}

#[test]
fn a_deny_stays_until_the_policy_that_replaces_it_has_its_peers() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    admin::install_crds(&fixture);
    fixture.namespace("shop", "sales");
    fixture.namespace("free", "none");
    fixture.pod("shop", 20, "other");
    fixture.policy("shop", "deny", &json!({"podSelector": {}}));
    fixture.attach(&fixture.component("admin"), "shop", 10, "web");
    let stays_denied = || {
        let (component, lists) = start(&fixture);
        let readiness = &component.context.readiness;
        wait_for("the first pass", || {
            readiness
                .causes(&readiness.missing())
                .contains("pods of other nodes")
        });
        assert!(!fixture.passes(&PACKET));
        fixture.attach(&component, "free", 11, "web");
        lists.are_allowed.store(true, SeqCst);
        wait_for("readiness", || readiness.missing().is_empty());
        assert!(!fixture.passes(&PACKET));
    };
    admin::apply(
        &fixture,
        &json!([{"action": "Deny", "from": [{"namespaces": {}}]}]),
    );
    fixture
        .api
        .kubectl(&["delete", "networkpolicy", "-n", "shop", "deny"]);
    stays_denied();
    add_policy_with_peers(&fixture);
    fixture
        .api
        .kubectl(&["delete", "clusternetworkpolicy", "guard"]);
    stays_denied();
}

#[test]
fn a_waiting_namespace_keeps_its_place_in_a_shared_rule() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    let from = |app: &str| {
        let peer = json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": app}}});
        json!({"podSelector": {}, "ingress": [{"from": [peer]}]})
    };
    let pods = [("shop", 10), ("free", 11), ("other", 12)];
    let verdicts = || {
        pods.map(|(namespace, pod)| {
            fixture.passes(&Packet {
                namespace,
                pod,
                ..PACKET
            })
        })
    };
    let is_shared = || {
        fixture
            .list("Port_Group", "external_ids")
            .contains("shared-rule")
    };
    let component = fixture.component("admin");
    for (namespace, pod) in pods {
        fixture.namespace(namespace, "sales");
        fixture.policy(namespace, "web", &from("client"));
        fixture.attach(&component, namespace, pod, "web");
    }
    fixture.pod("shop", 20, "client");
    wait_for("the shared rule", || verdicts() == [true; 3] && is_shared());
    drop(component);

    // The first namespace waits for its new peers, the second leaves the rule, and the third remains its only user.
    fixture.policy("shop", "web", &from("admin"));
    fixture.policy("free", "web", &json!({"podSelector": {}}));
    let (_component, lists) = start(&fixture);
    wait_for("the second namespace", || !verdicts()[1]);
    assert_eq!(verdicts(), [true, false, true]);
    lists.are_allowed.store(true, SeqCst);
    wait_for("the end of the shared rule", || !is_shared());
    wait_for("the first namespace", || verdicts() == [false, false, true]);
}

#[test]
fn a_new_pod_waits_for_its_postponed_cluster_policy() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    admin::install_crds(&fixture);
    fixture.namespace("shop", "sales");
    fixture.namespace("vault", "security");
    fixture.attach(&fixture.component("admin"), "shop", 10, "web");
    add_policy_with_peers(&fixture);
    let policy = json!({"apiVersion": "policy.networking.k8s.io/v1alpha2", "kind": "ClusterNetworkPolicy", "metadata": {"name": "vault"},
        "spec": {"tier": "Admin", "priority": 1, "subject": {"namespaces": {"matchLabels": {"team": "security"}}},
            "egress": [{"action": "Deny", "to": [{"networks": ["0.0.0.0/0"]}]}]}});
    fixture.api.apply(&policy.to_string());
    let (component, lists) = start(&fixture);
    let readiness = &component.context.readiness;
    wait_for("the first pass", || {
        readiness
            .causes(&readiness.missing())
            .contains("pods of other nodes")
    });
    let (pod, ports) = (fixture.pod("vault", 11, "web"), [fixture.port("vault", 11)]);
    fixture.runtime.block_on(async {
        let early = tokio::time::timeout(
            std::time::Duration::from_secs(2),
            component.policies.admit(&pod, &ports),
        );
        assert!(early.await.is_err(), "admitted without its policy");
    });
    lists.are_allowed.store(true, SeqCst);
    wait_for("readiness", || readiness.missing().is_empty());
    fixture
        .runtime
        .block_on(component.policies.admit(&pod, &ports))
        .unwrap();
    assert!(!fixture.passes(&Packet {
        namespace: "vault",
        pod: 11,
        ..TO_NAMED_PORT
    }));
}

#[test]
fn only_the_namespaces_of_peers_are_watched_until_a_selector_needs_all() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    for (namespace, number) in [("shop", 20), ("free", 21), ("other", 22)] {
        fixture.namespace(namespace, "sales");
        fixture.pod(namespace, number, "client");
    }
    let allow = |name, labels: serde_json::Value| {
        let peer = json!({"namespaceSelector": {"matchLabels": labels}});
        fixture.policy(
            "shop",
            name,
            &json!({"podSelector": {}, "ingress": [{"from": [peer]}]}),
        );
    };
    let from = |peer| Packet { peer, ..PACKET };
    add_policy_with_peers(&fixture);
    allow("odd", json!({"kubernetes.io/metadata.name": ""}));
    let (component, lists) = start(&fixture);
    lists.are_allowed.store(true, SeqCst);
    fixture.attach(&component, "shop", 10, "web");
    assert!(fixture.passes(&PACKET) && component.watches_remote_pods(1));

    allow("named", json!({"kubernetes.io/metadata.name": "free"}));
    fixture.eventually(&from("10.0.0.21"), true);
    assert!(component.watches_remote_pods(2));

    // While all pods are being listed, the earlier watches still revoke access.
    lists.are_allowed.store(false, SeqCst);
    let before = lists.count.load(SeqCst);
    allow("team", json!({"team": "sales"}));
    wait_for("the list of all pods", || lists.count.load(SeqCst) > before);
    fixture.pod("shop", 20, "other");
    fixture.eventually(&PACKET, false);
    assert!(fixture.passes(&from("10.0.0.21")) && !fixture.passes(&from("10.0.0.22")));

    lists.are_allowed.store(true, SeqCst);
    wait_for("the end of the earlier watches", || {
        component.watches_remote_pods(3)
    });
    fixture.eventually(&from("10.0.0.22"), true);
    assert!(fixture.passes(&from("10.0.0.21")));
}

#[test]
fn all_pods_are_watched_if_an_older_agent_may_reuse_addresses() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    for (namespace, number) in [("shop", 20), ("other", 22)] {
        fixture.namespace(namespace, "sales");
        fixture.pod(namespace, number, "client");
    }
    add_policy_with_peers(&fixture);
    let (component, lists) = start(&fixture);
    lists.are_allowed.store(true, SeqCst);
    fixture.attach(&component, "shop", 10, "web");
    assert!(component.watches_remote_pods(1));
    component.policies.address_reuse().send_replace(Some(true));
    wait_for("the watch of all pods", || component.watches_remote_pods(2));
}
