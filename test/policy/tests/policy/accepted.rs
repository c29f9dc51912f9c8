//! Every object that the API server accepts can be listed, watched, read and patched, and affects only its namespace.

use std::fmt::Debug;

use k8s_openapi::api::core::v1::{Namespace, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::serde::de::DeserializeOwned;
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Resource, ResourceExt};
use model::ObjectKey;
use serde_json::{Value, json};
use testkit::rng::Rng;

use crate::fixture::{Fixture, PACKET, Packet, wait_for};

const OBJECTS: usize = 24;
const TIMES: &[&str] = &[
    "9999-12-31T23:59:59Z",
    "9999-12-30T22:00:01Z",
    "9999-12-31T23:59:59-23:59",
    "0000-01-01T00:00:00+23:59",
    "0000-01-01T00:00:00Z",
    "0001-01-01T00:00:00Z",
    "2026-01-01T00:00:00.123456789Z",
];
/// The contents of JSON strings.
const TEXTS: &[&[u8]] = &[
    b"a",
    br"\ud800",
    b"\xff\xfe",
    br#"\"}]\\"#,
    br"\u0000\n",
    br"\u2028",
];

fn policy(rng: &mut Rng) -> Value {
    let peers = [
        json!({"podSelector": {}}),
        json!({"namespaceSelector": {"matchExpressions": [{"key": "a", "operator": "NotIn", "values": [""]}]}}),
        json!({"ipBlock": {"cidr": "::/0", "except": ["::/128", "::/1", "8000::/1"]}}),
        json!({"ipBlock": {"cidr": "0.0.0.0/0", "except": ["255.255.255.255/32"]}}),
        json!({"ipBlock": {"cidr": rng.pick(&["010.0.0.1/08", "::ffff:1.2.3.4/100", "10.1.2.3/8"])}}),
    ];
    let ports = [
        json!({}),
        json!({"port": "http"}),
        json!({"protocol": "SCTP", "port": 1, "endPort": 65535}),
    ];
    let (peers, ports) = ([rng.pick(&peers), rng.pick(&peers)], [rng.pick(&ports)]);
    json!({"spec": {"podSelector": {}, "ingress": [{"from": peers, "ports": ports}], "egress": [{"to": peers, "ports": ports}]}})
}

fn pod(rng: &mut Rng) -> Value {
    let container = json!({"name": "c", "image": "none", "args": ["TEXT"],
        "ports": [{"name": "http", "containerPort": rng.pick(&[1, 65535])}],
        "resources": {"limits": {"memory": rng.pick(&["1e30", "0.1m", "8Ei"])}}});
    json!({"spec": {"nodeName": rng.pick(&["n1", "n2"]), "containers": [container],
        "terminationGracePeriodSeconds": rng.pick(&[1, 9_000_000_000, i64::MAX])}})
}

fn service(rng: &mut Rng) -> Value {
    json!({"spec": {"ports": [{"port": 65535, "targetPort": rng.pick(&[json!(1), json!("a")])}],
        "externalIPs": [rng.pick(&["192.0.02.1", "::ffff:192.0.2.1", "192.0.2.1"])]}})
}

fn slice(rng: &mut Rng) -> Value {
    json!({"addressType": "IPv4", "ports": rng.pick(&[json!(null), json!([{}]), json!([{"port": -1}])]),
        "endpoints": rng.pick(&[json!(null), json!([{"addresses": ["192.0.2.1"], "zone": "TEXT"}])])})
}

/// Replaces the placeholders with JSON that a `Value` cannot hold. Returns whether the API server accepts the request.
fn send(fixture: &Fixture, rng: &mut Rng, method: &str, url: &str, body: &Value) -> bool {
    let depth = *rng.pick(&[1, 1, 120, 400]);
    let fields = format!("{}{{}}{}", r#"{"f:TEXT":"#.repeat(depth), "}".repeat(depth));
    let text = body.to_string().replace("\"FIELDS\"", &fields);
    let body = Vec::from_iter(text.split("TEXT").map(str::as_bytes)).join(*rng.pick(TEXTS));
    let kind = if method == "PATCH" {
        "merge-patch+json"
    } else {
        "json"
    };
    let request = http::Request::builder()
        .method(method)
        .uri(url)
        .header("content-type", format!("application/{kind}"));
    fixture.runtime.block_on(async {
        let response = fixture.kube.send(request.body(body.into()).unwrap()).await;
        let (head, body) = response.unwrap().into_parts();
        body.collect_bytes().await.unwrap();
        head.status.is_success()
    })
}

fn check<K>(fixture: &Fixture, rng: &mut Rng, api: Api<K>, generate: fn(&mut Rng) -> Value)
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let _runtime = fixture.runtime.enter();
    let is_marked = |object: &K| Ok(object.labels().contains_key("marked"));
    let watch = || {
        kube_edge::cache::watch_or(
            api.clone(),
            None,
            is_marked,
            |why| Err(why.to_owned()),
            |_| {},
        )
    };
    let (early, mut names, mut rejected_by_serde) = (watch(), Vec::new(), 0);
    wait_for("the first list", || early.ready());
    for name in (0..OBJECTS).map(|number| format!("o{number}")) {
        let (mut object, url) = (generate(rng), format!("{}/{name}", api.resource_url()));
        object["metadata"] = json!({"name": name, "finalizers": ["example.com/keep"]});
        if !send(fixture, rng, "POST", api.resource_url(), &object) {
            continue;
        }
        let condition = json!({"type": "Odd", "status": "True", "message": "TEXT", "lastTransitionTime": rng.pick(TIMES)});
        send(
            fixture,
            rng,
            "PATCH",
            &format!("{url}/status"),
            &json!({"status": {"conditions": [condition]}}),
        );
        let entry = json!({"manager": "m", "operation": "Update", "apiVersion": K::api_version(&()),
            "time": rng.pick(TIMES), "fieldsType": "FieldsV1", "fieldsV1": "FIELDS"});
        let mark = json!({"metadata": {"labels": {"marked": ""}, "annotations": {"a": "TEXT"}, "managedFields": [entry]}});
        if send(fixture, rng, "PATCH", &url, &mark) {
            names.push(name);
        }
        if rng.percent(30) {
            send(fixture, rng, "DELETE", &url, &json!({}));
        }
        let unrepaired = fixture
            .kube
            .request::<K>(http::Request::get(url).body(Vec::new()).unwrap());
        rejected_by_serde += usize::from(fixture.runtime.block_on(unrepaired).is_err());
    }
    eprintln!(
        "{}: {} accepted, {rejected_by_serde} need repair",
        K::kind(&()),
        names.len()
    );
    assert!(rejected_by_serde > 0 && names.len() > OBJECTS / 4);
    for cache in [early, watch()] {
        for name in &names {
            let key = ObjectKey::new(api.namespace().unwrap_or_default(), name.as_str());
            kube_tests::until(name, 20, || {
                match cache.get(&key).map(|entry| entry.value) {
                    Some(Ok(true)) => Ok(()),
                    other => Err(format!("{other:?}")),
                }
            });
        }
    }
    check_calls(fixture, &api, &names);
}

fn check_calls<K>(fixture: &Fixture, api: &Api<K>, names: &[String])
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    fixture.runtime.block_on(async {
        api.list_metadata(&ListParams::default()).await.unwrap();
        // Services are only watched.
        for name in names.iter().filter(|_| K::kind(&()) != "Service") {
            api.get(name).await.unwrap();
            let patch = Patch::Strategic(json!({"metadata": {"annotations": {"b": "c"}}}));
            let patched = api.patch(name, &PatchParams::default(), &patch).await;
            assert!(
                matches!(patched, Ok(_) | Err(kube::Error::Api(_))),
                "{patched:?}"
            );
        }
    });
}

#[test]
fn accepted_objects_are_readable_and_affect_only_their_namespace() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    let (rng, kube) = (&mut Rng::of_this_run(), || fixture.kube.clone());
    fixture.namespace("shop", "sales");
    fixture.namespace("odd", "other");
    check::<NetworkPolicy>(&fixture, rng, Api::namespaced(kube(), "odd"), policy);
    check::<Pod>(&fixture, rng, Api::namespaced(kube(), "odd"), pod);
    check::<Service>(&fixture, rng, Api::namespaced(kube(), "odd"), service);
    check::<EndpointSlice>(&fixture, rng, Api::namespaced(kube(), "odd"), slice);
    check::<Namespace>(&fixture, rng, Api::all(kube()), |_| json!({}));

    fixture.pod("shop", 20, "client");
    fixture.policy(
        "shop",
        "web",
        &json!({"podSelector": {}, "ingress": [{"from": [{"namespaceSelector": {}}]}]}),
    );
    let component = fixture.component("admin");
    fixture.attach(&component, "odd", 11, "web");
    fixture.attach(&component, "shop", 10, "web");
    let from_odd = Packet {
        peer: "10.0.0.11",
        ..PACKET
    };
    assert!(fixture.passes(&from_odd));
    assert!(!fixture.passes(&Packet {
        peer: "10.0.0.99",
        ..PACKET
    }));

    let labels: Value = (0..600)
        .map(|n| (format!("k{n}"), "v".repeat(60)))
        .collect();
    let oversized = json!({"metadata": {"labels": labels}});
    for (path, name) in [("odd/pods/p11", "p11"), ("odd", "odd")] {
        assert!(send(
            &fixture,
            rng,
            "PATCH",
            &format!("/api/v1/namespaces/{path}"),
            &oversized
        ));
        fixture.await_event(name, "bytes exceed the limit of 32768");
    }
    fixture.eventually(&from_odd, false);
    assert!(fixture.passes(&PACKET));
    assert!(component.context.readiness.missing().is_empty());
}
