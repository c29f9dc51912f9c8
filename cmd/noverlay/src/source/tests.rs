//! Reading from a local HTTP server that plays the API server.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};

use flate2::write::GzEncoder;
use kube::ResourceExt;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::snapshot::Kind;

/// A source whose context `test` names the listener. The current context names no cluster.
fn source(listener: &TcpListener, context: &str, limit: Duration) -> (Source, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("kubeconfig");
    let config = json!({
        "current-context": "other",
        "clusters": [{"name": "c", "cluster": {"server": format!("http://{}", listener.local_addr().unwrap())}}],
        "users": [{"name": "u", "user": {}}],
        "contexts": [{"name": "test", "context": {"cluster": "c", "user": "u", "namespace": "shop"}}],
    });
    std::fs::write(&path, config.to_string()).unwrap();
    let arguments = SourceArguments {
        context: Some(context.to_owned()),
        request_timeout: limit,
        from: None,
    };
    (Source::new(Some(path), arguments).unwrap(), folder)
}

fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

/// Reads a snapshot from a server that answers each request line with a status and a compressed body.
fn snapshot_of(answer: impl Fn(&str) -> (u16, Value) + Send + 'static) -> anyhow::Result<Snapshot> {
    let listener = listener();
    let (source, _folder) = source(&listener, "test", Duration::ZERO);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let (status, body) = answer(&head.concat());
            let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            gzip.write_all(body.to_string().as_bytes()).unwrap();
            let body = gzip.finish().unwrap();
            let head = format!(
                "HTTP/1.1 {status} X\r\nDate: Thu, 01 Jan 2026 12:00:00 GMT\r\nContent-Encoding: gzip\r\n\
                 Content-Length: {}\r\nConnection: close\r\n\r\n",
                body.len()
            );
            drop(stream.write_all(&[head.as_bytes(), &body].concat()));
        }
    });
    source.snapshot(&Scope::default())
}

fn page(names: &[&str], next: &str) -> (u16, Value) {
    let object = |name: &&str| json!({"metadata": {"name": name, "generation": if *name == "bad" { json!("x") } else { json!(1) }}});
    let items: Vec<Value> = names.iter().map(object).collect();
    (200, json!({"metadata": {"continue": next}, "items": items}))
}

#[test]
fn a_snapshot_survives_throttling_missing_kinds_denials_and_malformed_objects() {
    let was_throttled = AtomicBool::new(false);
    let snapshot = snapshot_of(move |request| match request {
        _ if request.contains("continue=t") && !was_throttled.swap(true, Ordering::Relaxed) => {
            (429, json!({}))
        }
        _ if request.contains("continue=t") => page(&["n2"], ""),
        _ if request.contains("/nodes?") => page(&["n1", "bad"], "t"),
        _ if request.contains("/pods?") => page(&[], ""),
        _ if request.contains("/leases?") || request.contains("/configmaps?") => (403, json!({})),
        _ if request.contains("/leases/") => (200, json!({"metadata": {"name": "leader"}})),
        _ => (404, json!({})),
    })
    .unwrap();
    let names: Vec<String> = snapshot.nodes.iter().map(ResourceExt::name_any).collect();
    assert_eq!(names, ["n1", "n2"]);
    assert_eq!(snapshot.now, Snapshot::for_test().now);
    assert_eq!(snapshot.denied, [Kind::Lease, Kind::Configuration].into());
    assert!(snapshot.leader.is_some());
    assert!(snapshot.not_installed.contains(&Kind::NodeRoutes));
    let message = &snapshot.malformed[0].message;
    assert!(
        message.starts_with("cannot read Node bad: metadata.generation: "),
        "{message}"
    );
}

#[test]
fn only_a_large_collection_is_read_from_the_watch_cache() {
    for (remaining, expected) in [(249, "current"), (250, "cached")] {
        let head = json!({"metadata": {"remainingItemCount": remaining}, "items": []});
        let snapshot = snapshot_of(move |request| match request {
            _ if !request.contains("/nodes?") => (404, json!({})),
            _ if request.contains("limit=1 ") => (200, head.clone()),
            _ if request.contains("resourceVersion=0") => page(&["cached"], ""),
            _ => page(&["current"], ""),
        });
        assert_eq!(snapshot.unwrap().nodes[0].name_any(), expected);
    }
}

#[test]
fn a_failed_required_read_is_one_line() {
    for (status, expected) in [
        (401, "the API server rejected the credentials: no"),
        (403, "no"),
        (
            404,
            "the server answered 404; check its URL in the kubeconfig",
        ),
        (410, "the API server answered 410: no"),
    ] {
        let error = snapshot_of(move |_| (status, json!({"message": "no"}))).unwrap_err();
        assert_eq!(one_line(&error), format!("cannot list nodes: {expected}"));
    }
}

#[test]
fn a_silent_server_meets_the_request_timeout() {
    let listener = listener();
    let (source, _folder) = source(&listener, "test", Duration::from_millis(50));
    assert_eq!(source.default_namespace(), "shop");
    let error = source.snapshot(&Scope::default()).unwrap_err();
    let server = listener.local_addr().unwrap();
    let expected =
        format!("cannot list nodes: timed out after 50ms waiting for the API server at {server}");
    assert_eq!(one_line(&error), expected);
}

#[test]
fn an_unknown_context_and_a_missing_kubeconfig_are_named() {
    let (source, folder) = source(&listener(), "absent", Duration::ZERO);
    let path = folder.path().join("kubeconfig").display().to_string();
    let error = || one_line(&source.snapshot(&Scope::default()).unwrap_err());
    assert_eq!(
        error(),
        format!("cannot use kubeconfig {path}: it has no context \"absent\"")
    );
    drop(folder);
    assert_eq!(
        error(),
        format!("cannot read kubeconfig {path}: No such file or directory (os error 2)")
    );
}

#[test]
fn the_request_timeout_has_kubectls_syntax() {
    for (text, milliseconds) in [("0", 0), ("3", 3000), ("250ms", 250), ("1m30s", 90_000)] {
        assert_eq!(timeout(text), Ok(Duration::from_millis(milliseconds)));
    }
    for text in ["", "-1", "1.5", "soon", "5 s", "99999999999999999999h"] {
        assert!(timeout(text).is_err(), "{text}");
    }
}

#[test]
fn an_error_is_one_line_without_repeated_causes() {
    let error = anyhow::anyhow!("no file")
        .context("cannot open: no file")
        .context("a\n\x1b[2J");
    assert_eq!(one_line(&error), r"a\n\u{1b}[2J: cannot open: no file");
}

#[test]
fn an_untrusted_server_certificate_names_the_field() {
    let (source, _folder) = source(&listener(), "test", Duration::ZERO);
    let error = kube::Error::Service("invalid peer certificate: UnknownIssuer".into());
    let error = source.request(async |cluster| Ok(cluster.describe(error)));
    assert!(one_line(&error.unwrap()).contains("certificate-authority must be the CA"));
}

#[test]
fn the_default_scope_reads_no_policies_or_services() {
    let kinds = [Kind::NetworkPolicy, Kind::Service, Kind::EndpointSlice];
    let snapshot = snapshot_of(move |request| match request {
        _ if kinds.iter().any(|kind| request.contains(kind.plural())) => (500, json!({})),
        _ => page(&[], ""),
    });
    assert_eq!(snapshot.unwrap().denied, [].into());
}

#[test]
fn a_line_that_frr_rejected_loses_its_password() {
    let state = json!({"metadata": {"name": "n1"}, "spec": {}, "status": {"lastReloadResult": "line 3: neighbor a pass hush"}});
    let snapshot = snapshot_of(move |request| match request {
        _ if request.contains("/nodes?") => page(&["n1"], ""),
        _ if request.contains("/frrnodestates?") => {
            (200, json!({"metadata": {}, "items": [state]}))
        }
        _ => (404, json!({})),
    });
    let status = snapshot.unwrap().frr_states.remove(0).status.unwrap();
    assert_eq!(
        status.last_reload_result.unwrap(),
        "line 3: neighbor a pass <retracted>"
    );
}
