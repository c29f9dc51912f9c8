//! Tests of the relay, with a scripted API server.

use http::{Request, Response};
use kube::client::Body;
use serde_json::json;
use tokio::time::timeout;

use super::section::Recorder;
use super::*;

fn node(version: u64, ready: &str) -> Text {
    let condition = json!({"type": "Ready", "status": ready, "message": version.to_string()});
    let node = json!({
        "metadata": {"name": "n1", "resourceVersion": version.to_string(), "labels": {"a": "b"}, "annotations": {"k8s.ovn.org/node-id": "7"}},
        "spec": {"unschedulable": true},
        "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}], "conditions": [condition], "nodeInfo": {"bootID": "first"}, "images": [{"sizeBytes": version}]},
    });
    serde_json::value::to_raw_value(&node).unwrap()
}

/// The Node stops being ready at version 12, and is deleted at 14.
fn recorder() -> Recorder {
    let mut recorder = Recorder::default();
    for (version, ready) in [(10, "True"), (11, "True"), (12, "False"), (13, "False")] {
        recorder.record(Event::Apply(node(version, ready)));
    }
    recorder.record(Event::Delete(node(14, "False")));
    recorder
}

#[test]
fn a_section_has_the_relevant_changes_after_a_version_that_it_includes() {
    let after = |version| recorder().cut().unwrap().events_after(version);
    let versions = |version| {
        Some(Vec::from_iter(
            after(version)?.iter().filter_map(version_after),
        ))
    };
    assert_eq!(
        [9, 10, 12, 14, 15].map(versions),
        [None, Some(vec![12, 14]), Some(vec![14]), Some(vec![]), None]
    );

    let decode = |text: &Text| api::decode_node(&serde_json::from_str(text.get()).unwrap());
    assert!(
        matches!(&after(10).unwrap()[0], Event::Apply(part) if decode(part) == decode(&node(12, "False")))
    );
}

#[test]
fn a_reboot_is_relayed() {
    let mut recorder = Recorder::default();
    recorder.record(Event::Apply(node(10, "True")));
    let rebooted = node(11, "True").get().replace("first", "second");
    recorder.record(Event::Apply(serde_json::from_str(&rebooted).unwrap()));
    let Event::Apply(text) = &recorder.cut().unwrap().events_after(10).unwrap()[0] else {
        panic!("not an update");
    };
    let relayed: Node = serde_json::from_str(text.get()).unwrap();
    assert_eq!(relayed.status.unwrap().node_info.unwrap().boot_id, "second");
}

#[test]
fn no_section_spans_a_new_list() {
    let mut recorder = recorder();
    for event in [
        Event::Init,
        Event::InitApply(node(20, "True")),
        Event::InitDone,
    ] {
        recorder.record(event);
        assert!(recorder.cut().is_none());
    }
    recorder.record(Event::Apply(node(21, "True")));
    assert!(recorder.cut().unwrap().events_after(14).is_none());
}

#[tokio::test(start_paused = true)]
async fn after_a_gap_or_a_silence_the_watch_resumes_where_the_relay_ended() {
    for is_gap in [false, true] {
        let (service, mut server) = tower_test::mock::pair::<Request<Body>, Response<Body>>();
        let (sender, sections) = mpsc::channel(BACKLOG);
        let mut reader = Reader::new(nodes(&kube::Client::new(service, "")), sections);
        let events = futures::stream::iter([Ok(Event::Apply(node(11, "True")))])
            .chain(futures::stream::pending());
        reader.state = State::Direct {
            events: events.boxed(),
            version: None,
        };
        let mut recorder = recorder();
        for expected in [11, 12, 14] {
            assert_eq!(
                version_after(&reader.next().await.unwrap().unwrap()),
                Some(expected)
            );
            sender.try_send(recorder.cut().unwrap()).unwrap();
        }
        tokio::spawn(async move { reader.next().await });
        for _ in 0..10 {
            assert!(
                timeout(publish::HEARTBEAT, server.next_request())
                    .await
                    .is_err()
            );
            sender.try_send(recorder.cut().unwrap()).unwrap();
        }
        if is_gap {
            recorder.record(Event::Apply(node(15, "True")));
            recorder.cut();
            sender.try_send(recorder.cut().unwrap()).unwrap();
        }
        let start = Instant::now();
        let uri = server.next_request().await.unwrap().0.uri().to_string();
        assert!(
            uri.contains("watch=true") && uri.contains("resourceVersion=14"),
            "{uri}"
        );
        assert_eq!(
            start.elapsed(),
            if is_gap { Duration::ZERO } else { SILENCE }
        );
    }
}
