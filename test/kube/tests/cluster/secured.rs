//! Metrics of a daemon that asks a real API server who may read them, with the rights that its overlay brings.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::process::Command;
use std::time::Duration;

use kube_tests::{ApiServer, free_port, tools, top, until};

use crate::harness::{Manager, configuration};

/// Status of a scrape with a token, over TLS and plain.
fn scrape(scheme: &str, port: u16, path: &str, token: &str) -> String {
    let text = "import ssl, sys, urllib.request, urllib.error
url, token = sys.argv[1:]
request = urllib.request.Request(url, headers={'Authorization': 'Bearer ' + token} if token else {})
try:
    answer = urllib.request.urlopen(request, timeout=20, context=ssl._create_unverified_context())
    print(answer.status, 'noverlay_' in answer.read().decode())
except urllib.error.HTTPError as error:
    print(error.code, 'noverlay_' in error.read().decode())
except OSError as error:
    print(error)";
    let url = format!("{scheme}://127.0.0.1:{port}{path}");
    let said = Command::new("python3")
        .args(["-c", text, &url, token])
        .output();
    String::from_utf8(said.unwrap().stdout)
        .unwrap()
        .trim()
        .to_owned()
}

fn token(api: &ApiServer, account: &str) -> String {
    let words = ["create", "token", account, "-n", "noverlay-system"];
    api.output(&words).trim().to_owned()
}

#[test]
fn metrics_are_for_accounts_that_may_get_them() {
    let Some(tools) = tools() else { return };
    let mut api = ApiServer::start(tools);
    let kinds = top().join("test/kube/tests/data/kinds/monitoring.yaml");
    api.kubectl(&["apply", "--server-side", "-f", kinds.to_str().unwrap()]);
    let port = free_port();
    let file = api.path("noverlay.toml");
    let text = configuration(&api).replace(
        "bind-address = \"127.0.0.1:0\"",
        &format!("bind-address = \"127.0.0.1:{port}\"\nsecure = true"),
    );
    std::fs::write(&file, text).unwrap();
    let manager = Manager::follow("cm", &file);
    let view = token(&api, "noverlay-view");
    let is = |token: &str, expected: &str| {
        until("the answer", 20, || {
            let said = scrape("https", port, "/metrics", token);
            if said == expected { Ok(()) } else { Err(said) }
        });
    };
    // Nobody can be known without the rights of the overlay.
    is(&view, "503 False");
    let overlay = top().join("manifests/overlays/monitoring-secure");
    until("the overlay is taken", 10, || {
        api.try_kubectl(&["apply", "--server-side", "-k", overlay.to_str().unwrap()])
    });
    is(&view, "403 False");
    is("nobody's", "401 False");
    is("", "401 False");
    let metrics = token(&api, "noverlay-metrics");
    is(&metrics, "200 True");
    assert_eq!(scrape("http", port, "/metrics", &metrics), "403 False");
    assert_eq!(scrape("http", port, "/healthz", ""), "200 False");
    // Metrics are looked at when something is wrong: whoever was allowed is, after the minute, too, while the API server hangs and when
    // it is gone.
    api.signal("-STOP");
    std::thread::sleep(Duration::from_secs(61));
    assert_eq!(scrape("https", port, "/metrics", &metrics), "200 True");
    assert_eq!(scrape("https", port, "/metrics", "another"), "503 False");
    assert_eq!(scrape("http", port, "/healthz", ""), "200 False");
    api.signal("-CONT");
    api.stop();
    assert_eq!(scrape("https", port, "/metrics", &metrics), "200 True");
    is(&view, "503 False");
    api.start_again();
    // The right is taken away, and that is known when it is asked for again.
    api.kubectl(&["delete", "clusterrolebinding", "noverlay-metrics"]);
    is(&metrics, "403 False");
    manager.stop();
}
