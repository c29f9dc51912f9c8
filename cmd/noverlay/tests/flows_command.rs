//! `noverlay flows` against a local HTTP server that serves one node's log as the kubelet does.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use serde_json::json;

const LOG: &str = "\
2026-01-01T00:08:00.000000000Z 2026-01-01T00:08:00.000Z|00006|binding|INFO|Claiming lport batch_job
2026-01-01T00:09:00.000000000Z 2026-01-01T00:09:00.000Z|00007|acl_log(ovn_pinctrl0)|INFO|\
name=\"NP:vault:p:Ingress\", verdict=drop, severity=alert, direction=to-lport: \
tcp,nw_src=10.0.0.4,nw_dst=10.0.0.3,tp_src=9,tp_dst=80
";

fn respond(request: &str) -> String {
    if request.contains("/log?") {
        let limit = request
            .split_once("limitBytes=")
            .map_or(LOG.len(), |(_, rest)| {
                rest.split(['&', ' ']).next().unwrap().parse().unwrap()
            });
        return LOG.chars().take(limit).collect();
    }
    let spec = json!({"nodeName": "n1", "containers": []});
    let labels = json!({"app.kubernetes.io/name": "ovn"});
    let pods = [
        json!({"metadata": {"namespace": "noverlay-system", "name": "ovn-1", "labels": labels}, "spec": spec}),
        json!({"metadata": {"namespace": "batch", "name": "job"}, "spec": spec,
            "status": {"phase": "Failed", "podIPs": [{"ip": "10.0.0.4"}]}}),
    ];
    let items = Vec::from_iter(pods.iter().filter(|_| request.contains("/api/v1/pods?")));
    json!({"metadata": {}, "items": items}).to_string()
}

/// The output and the warnings at 00:10.
fn flows(words: &[&str]) -> [String; 2] {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let body = respond(&head.concat());
            let date = "Date: Thu, 01 Jan 2026 00:10:00 GMT";
            drop(write!(stream, "HTTP/1.0 200 OK\r\n{date}\r\n\r\n{body}"));
        }
    });
    let config = tempfile::NamedTempFile::new().unwrap();
    let content = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": {"server": server}}],
    });
    std::fs::write(&config, content.to_string()).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_noverlay"));
    command.env_clear().env("KUBECONFIG", config.path());
    let output = command.arg("flows").args(words).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

#[test]
fn a_log_that_starts_after_since_causes_a_warning() {
    let warning = "the log of n1 starts at 2026-01-01T00:08:00Z, which is later than --since";
    for (since, warns) in [("5m", true), ("90s", false)] {
        let [out, err] = flows(&["--since", since]);
        assert_eq!(
            (out.lines().count(), err.contains(warning)),
            (1, warns),
            "{err}"
        );
    }
}

#[test]
fn the_records_of_a_failed_pod_are_found() {
    for filter in [["--pod", "batch/job"], ["-n", "batch"]] {
        let [out, _] = flows(&filter);
        assert!(out.contains("TCP batch/job:9 -> 10.0.0.3:80"), "{out}");
    }
}
