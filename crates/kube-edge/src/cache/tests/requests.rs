//! The requests of a cache, and its contents, with a scripted API server.

use http::{Request, Response};
use kube::client::Body;
use serde_json::{Value, json};
use tower_test::mock::{self, Handle};

use super::*;

struct Server(Handle<Request<Body>, Response<Body>>);

impl Server {
    fn start() -> (Self, Api<ConfigMap>) {
        let (service, handle) = mock::pair();
        (Self(handle), Api::all(kube::Client::new(service, "ns")))
    }

    /// Answers the next request, lets the cache process the answer, and returns the query.
    async fn answer(&mut self, code: u16, body: Value) -> String {
        let (request, send) = self.0.next_request().await.unwrap();
        let response = Response::builder().status(code).header("retry-after", "7");
        send.send_response(
            response
                .body(format!("{body}\n").into_bytes().into())
                .unwrap(),
        );
        tokio::time::sleep(Duration::from_millis(1)).await;
        request.uri().query().unwrap().to_owned()
    }

    async fn page(&mut self, items: &[Value], next: &str) -> String {
        let metadata = json!({"resourceVersion": "1", "continue": next});
        self.answer(200, json!({"metadata": metadata, "items": items}))
            .await
    }

    async fn event(&mut self, kind: &str, object: Value) -> String {
        self.answer(200, json!({"type": kind, "object": object}))
            .await
    }
}

/// A value that is not a string makes it unreadable.
fn map(name: &str, value: impl Into<Value>) -> Value {
    let metadata = json!({"name": name, "uid": name, "resourceVersion": "2", "managedFields": [{"time": "never"}]});
    json!({"metadata": metadata, "data": {"v": value.into()}})
}

fn contents(cache: &Cache<String>) -> Vec<String> {
    cache.with(|all| {
        all.iter()
            .map(|(key, entry)| format!("{key}={}", entry.value))
            .collect()
    })
}

#[tokio::test(start_paused = true)]
async fn a_temporary_failure_repeats_one_page_and_an_expired_token_all() {
    let (mut server, api) = Server::start();
    let cache = watch(api, None, decode, |_| {});
    server.page(&[map("old", "1")], "t").await;
    let start = Instant::now();
    for code in [429, 503, 410] {
        assert!(server.answer(code, json!({})).await.contains("continue=t"));
    }
    assert!(start.elapsed() >= Duration::from_secs(7));
    assert!(
        !server
            .page(&[map("a", "1")], "u")
            .await
            .contains("continue")
    );
    for _ in 0..30 {
        assert!(server.answer(429, json!({})).await.contains("continue=u"));
    }
    assert!(!cache.ready());
    server.page(&[map("b", "2")], "").await;
    assert_eq!(contents(&cache), ["a=1", "b=2"]);
}

#[tokio::test(start_paused = true)]
async fn an_oversized_page_is_requested_with_fewer_objects() {
    let (mut server, api) = Server::start();
    let _cache = watch(api, None, decode, |_| {});
    let (_, send) = server.0.next_request().await.unwrap();
    send.send_response(Response::new(vec![b' '; 17 << 20].into()));
    assert!(
        server
            .page(&[map("a", "1")], "t")
            .await
            .ends_with("limit=10")
    );
    assert!(server.page(&[], "").await.contains("limit=500"));
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_object_is_not_deleted_and_does_not_affect_others() {
    let (mut server, api) = Server::start();
    let cache = watch(api, None, decode, |_| {});
    server
        .page(&[map("a", "1"), map("b", 7), map("c", "3")], "")
        .await;
    server.event("MODIFIED", map("a", 7)).await;
    assert_eq!(contents(&cache), ["a=1", "b=", "c=3"]);
    assert_eq!(unreadable_objects(), 2);
    let query = server.event("ERROR", json!({"code": 410})).await;
    assert!(query.contains("resourceVersion=2"), "{query}");
    server.page(&[map("a", 7), map("c", "4")], "").await;
    assert_eq!(contents(&cache), ["a=1", "c=4"]);
    server.event("DELETED", map("a", 7)).await;
    assert_eq!(contents(&cache), ["c=4"]);
    assert_eq!(unreadable_objects(), 0);

    let (mut server, api) = Server::start();
    let cache = watch_or(api, None, decode, str::to_owned, |_| {});
    server.page(&[map("a", "1")], "").await;
    server.event("MODIFIED", map("a", 7)).await;
    assert_eq!(
        contents(&cache),
        ["a=v: invalid type: integer `7`, expected a string"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_kind_that_stays_unserved_is_reported_and_keeps_its_objects() {
    let (mut server, api) = Server::start();
    let cache = watch(api, None, decode, |_| {});
    server.page(&[map("a", "1")], "").await;
    server.answer(404, json!({})).await;
    assert_eq!(cache.refused(), None);
    for _ in 0..10 {
        server.answer(404, json!({})).await;
    }
    assert_eq!(cache.refused(), Some(404));
    assert_eq!(contents(&cache), ["a=1"]);
}

#[tokio::test(start_paused = true)]
async fn a_watch_asks_for_ten_to_twenty_minutes_and_for_bookmarks() {
    let (mut server, api) = Server::start();
    let _cache = watch(api, None, decode, |_| {});
    server.page(&[], "").await;
    let query = server.event("ADDED", map("a", "1")).await;
    let seconds = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("timeoutSeconds="));
    assert!(
        (600..=1200).contains(&seconds.unwrap().parse::<u32>().unwrap()),
        "{query}"
    );
    assert!(query.contains("allowWatchBookmarks=true"), "{query}");
}
