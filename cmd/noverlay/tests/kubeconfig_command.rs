//! Kubeconfigs that work with kubectl, and failed logins, against a local HTTP server.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

/// A home directory and an API server without objects. Every secret contains `HUSH`.
struct Site {
    home: tempfile::TempDir,
    server: String,
    /// The `Authorization` header of each request.
    requests: Receiver<String>,
}

impl Site {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        let (sender, requests) = channel();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let header = head
                    .iter()
                    .find_map(|line| line.strip_prefix("authorization: "));
                drop(sender.send(header.unwrap_or_default().to_owned()));
                drop(stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n{\"items\":[]}"));
            }
        });
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join("kube")).unwrap();
        Self {
            home,
            server,
            requests,
        }
    }

    fn write(&self, name: &str, content: impl ToString) {
        std::fs::write(self.home.path().join(name), content.to_string()).unwrap();
    }

    fn config(&self, user: &Value) -> Value {
        json!({
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": self.server}}],
            "users": [{"name": "u", "user": user}],
        })
    }

    /// The header that the server received, or the error.
    fn run(&self, list: &str) -> Result<String, String> {
        let output = Command::new(env!("CARGO_BIN_EXE_noverlay"))
            .arg("version")
            .current_dir(&self.home)
            .env_clear()
            .envs([("KUBECONFIG", list), ("PATH", "/usr/bin:/bin")])
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!text.contains("HUSH"), "{text}");
        let header = self.requests.try_iter().last();
        assert_eq!(
            output.status.code(),
            Some(if header.is_some() { 0 } else { 2 }),
            "{text}"
        );
        header.ok_or(text)
    }

    fn with(&self, config: impl ToString) -> Result<String, String> {
        self.write("kube/config", config);
        self.run("kube/config")
    }

    #[track_caller]
    fn assert_fails(&self, config: impl ToString, expected: &str) {
        let error = self.with(config).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

fn login(script: &str) -> Value {
    json!({"exec": {
        "apiVersion": "client.authentication.k8s.io/v1", "command": "sh",
        "args": ["-c", script, "--client-secret=HUSH"], "env": [{"name": "KEY", "value": "HUSH"}],
    }})
}

#[test]
fn a_list_skips_absent_files_and_empty_values_and_the_first_value_wins() {
    let site = Site::new();
    site.write("empty", "");
    site.write(
        "unset",
        "current-context: \"\"\nkind: \"\"\nclusters: null\n",
    );
    site.write("first", site.config(&json!({"token": "first"})));
    site.write("second", site.config(&json!({"token": "second"})));
    assert_eq!(
        site.run("absent::empty:unset:first:second:first").unwrap(),
        "Bearer first"
    );
    assert!(
        site.run("absent")
            .unwrap_err()
            .contains("absent: no such file")
    );
    assert!(
        site.run("unset")
            .unwrap_err()
            .contains("no current-context")
    );
}

#[test]
fn tokens_are_trimmed_and_empty_fields_are_unset() {
    let site = Site::new();
    site.write("kube/token", "HUSH\r\n");
    for user in [
        json!({"tokenFile": "token"}),
        json!({"tokenFile": "token", "token": "old"}),
        json!({"tokenFile": "absent", "token": "HUSH"}),
        json!({"token": "HUSH\n", "client-key": "", "client-certificate-data": "", "username": "", "password": ""}),
        json!({"auth-provider": {"name": "oidc", "config": {"id-token": "HUSH\n"}}}),
    ] {
        assert_eq!(
            site.with(site.config(&user)).unwrap(),
            "Bearer HUSH",
            "{user}"
        );
    }
}

#[test]
fn certificates_may_be_wrapped_or_come_from_a_login_program() {
    let site = Site::new();
    let identity = rcgen::generate_simple_self_signed(["user".to_owned()]).unwrap();
    let (certificate, key) = (identity.cert.pem(), identity.signing_key.serialize_pem());
    let wrapped = |pem: &str| BASE64_STANDARD.encode(pem).replace('S', "S\n");
    let mut config = site.config(&json!({"client-certificate-data": wrapped(&certificate), "client-key-data": wrapped(&key)}));
    config["clusters"][0]["cluster"]["certificate-authority-data"] = wrapped(&certificate).into();
    assert_eq!(site.with(config).unwrap(), "");

    let config = site.config(&login("cat credential"));
    let issue = |pem: &str| {
        site.write(
            "credential",
            json!({"status": {"clientCertificateData": pem, "clientKeyData": key}}),
        )
    };
    issue(&certificate);
    assert_eq!(site.with(&config).unwrap(), "");

    let mut der = identity.cert.der().to_vec();
    let version = der
        .windows(5)
        .position(|bytes| bytes == [0xa0, 3, 2, 1, 2])
        .unwrap();
    der[version + 4] = 0;
    issue(&format!(
        "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
        BASE64_STANDARD.encode(der)
    ));
    site.assert_fails(config, "X.509 version 1");
}

#[test]
fn a_login_program_runs_once() {
    for expires in [None, Some("2999-01-01T00:00:00Z")] {
        let site = Site::new();
        site.write(
            "credential",
            json!({"status": {"token": "HUSH", "expirationTimestamp": expires}}),
        );
        let user = login("echo \"$KEY $0 $KUBERNETES_EXEC_INFO\" >>runs; cat credential");
        assert_eq!(site.with(site.config(&user)).unwrap(), "Bearer HUSH");
        let runs = std::fs::read_to_string(site.home.path().join("runs")).unwrap();
        assert_eq!(runs.lines().count(), 1);
        assert!(
            runs.starts_with("HUSH --client-secret=HUSH {")
                && runs.contains(r#""interactive":false"#)
        );
    }
}

#[test]
fn a_failed_login_names_the_cause_and_no_secret() {
    let site = Site::new();
    let missing =
        json!({"exec": {"command": "site-login --secret HUSH", "installHint": "Ask\nfor it."}});
    let provider = json!({"name": "gcp", "config": {"cmd-path": "false", "cmd-args": "HUSH"}});
    for (user, expected) in [
        (
            login("echo HUSH; exit 3"),
            "cannot log in with sh: it failed with exit status: 3",
        ),
        (login("echo session expired >&2; exit 1"), "session expired"),
        (login("echo HUSH"), "valid ExecCredential"),
        (
            login("echo '{status: {expirationTimestamp: HUSH}}'"),
            "valid ExecCredential",
        ),
        (login("echo '{status: {}}'"), "neither a token nor"),
        (
            missing,
            "site-login: No such file or directory (os error 2); Ask for it.",
        ),
        (
            json!({"auth-provider": provider}),
            "failed with exit status: 1",
        ),
        (json!({"token": "HUSH\nHUSH"}), "control character"),
        (json!({"tokenFile": "HUSH"}), "tokenFile"),
        (json!({"client-key": "HUSH"}), "client-key"),
        (json!({"exec": {"args": "HUSH"}}), "wrong type"),
        (json!("HUSH"), "wrong type"),
    ] {
        site.assert_fails(site.config(&user), expected);
    }
    site.assert_fails("users:\n- user: {token: *HUSH}\n", "at line 2");
}

#[test]
fn a_server_needs_a_scheme() {
    let site = Site::new();
    for server in [
        site.server.replace("http://", ""),
        site.server.replace("http://", "ftp://u:HUSH@"),
        "/api".into(),
    ] {
        let mut config = site.config(&json!({}));
        config["clusters"][0]["cluster"]["server"] = server.into();
        site.assert_fails(config, "https://HOST:PORT");
    }
}
