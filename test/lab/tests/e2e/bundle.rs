//! A bundle contains none of the lab's secrets, and `noverlay status` reads the same verdict from it.
//!
//! In: a running lab, which keeps an FRRConfiguration with BGP passwords afterwards. Out: assertions on every byte of the
//! archive, compressed and not. Not here: damaged bundles (the tests of the `noverlay` command).

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::apply;
use crate::harness::{Standing, call, command, wait};

/// Neighbors and their passwords: from a Secret, inline, and in raw configuration.
const NEIGHBORS: [(&str, &str); 3] = [
    ("203.0.113.1", "Zq7FromSecret4vXk"),
    ("203.0.113.2", "Hw2Inline9mRtb"),
    ("203.0.113.3", "Lc5RawConfig8pDn"),
];

pub(crate) fn has_no_secrets_and_gives_the_same_verdict(lab: &Standing) {
    configure_passwords(lab);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("bundle.tar.gz");
    let path = file.to_str().unwrap();
    // The reports of the new sessions are still arriving, so compare only if the verdict is the same before and after.
    let mut live = Value::Null;
    let is_steady = wait(Duration::from_secs(30), || {
        live = verdict(&[]);
        assert!(call(&["noverlay", "bundle", "-o", path]).good);
        live == verdict(&[])
    });
    assert!(is_steady, "the verdict keeps changing: {live}");
    assert_eq!(verdict(&["--from", path]), live);

    let unpacked = Command::new("gzip").args(["-dc", path]).output().unwrap();
    let contents = [std::fs::read(&file).unwrap(), unpacked.stdout];
    let [packed, unpacked] = contents.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    for (address, _) in NEIGHBORS {
        assert!(unpacked.contains(address), "the bundle lacks {address}");
    }
    let mut secrets = credentials(&lab.dir(""));
    assert!(secrets.len() >= 8, "too few tokens and keys: {secrets:?}");
    secrets.extend(NEIGHBORS.map(|(address, text)| (address.into(), text.to_owned())));
    for (origin, secret) in secrets {
        for form in encodings(&secret) {
            let is_leaked = packed.contains(&form) || unpacked.contains(&form);
            assert!(!is_leaked, "the bundle contains {form}, from {origin:?}");
        }
    }
}

/// Returns once the first node's FRR runs with all passwords, and its FRRNodeState shows the neighbors.
fn configure_passwords(lab: &Standing) {
    let (node, namespace) = (lab.node(0), "frr-k8s-system");
    let asn: u32 = lab.record("/values/as_number").parse().unwrap();
    let [from_secret, inline, raw] = NEIGHBORS;
    let secret = json!({"name": "bgp-peer", "namespace": namespace});
    let raw_config = format!(
        "router bgp {asn}\n neighbor {0} remote-as 64999\n neighbor {0} password {1}\n",
        raw.0, raw.1
    );
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Secret", "metadata": secret,
            "type": "kubernetes.io/basic-auth", "stringData": {"password": from_secret.1}},
        {"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
            "metadata": {"name": "with-passwords", "namespace": namespace},
            "spec": {
                "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node}},
                "raw": {"rawConfig": raw_config},
                "bgp": {"routers": [{"asn": asn, "neighbors": [
                    {"address": from_secret.0, "asn": 64999, "passwordSecret": secret},
                    {"address": inline.0, "asn": 64999, "password": inline.1},
                ]}]},
            }},
    ]});
    // `kubectl apply` also copies the passwords into an annotation.
    apply(lab, &objects);
    let mut state = String::new();
    let is_loaded = wait(Duration::from_secs(30), || {
        state = crate::cluster::kubectl(&["get", "frrnodestate", &node, "-o", "json"]).to_string();
        let has_password = |(address, _)| state.contains(&format!("neighbor {address} password"));
        NEIGHBORS.into_iter().all(has_password)
    });
    assert!(is_loaded, "FRR has not loaded the passwords: {state}");
}

/// The state, and the node and cause of each finding. Messages are left out, because they contain ages.
fn verdict(options: &[&str]) -> Value {
    let words = [&["noverlay", "status", "-o", "json"], options].concat();
    let output = command(&words).output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let findings = report
        .pointer("/verdict/findings")
        .and_then(Value::as_array);
    assert!(findings.is_some(), "{output:?}");
    let findings = findings.into_iter().flatten();
    let findings = findings.map(|finding| [finding.get("node"), finding.get("cause")]);
    json!([
        output.status.code(),
        report.pointer("/verdict/state"),
        findings.collect::<Vec<_>>()
    ])
}

/// The signature of each token and the first line of each private key below a directory, with their files.
fn credentials(directory: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap().flatten() {
        let path = entry.path();
        let text = || std::fs::read_to_string(&path).unwrap();
        let extension = path.extension().and_then(|extension| extension.to_str());
        // `*.root` is the mount point of a daemon's container.
        if entry.file_type().unwrap().is_dir() && extension != Some("root") {
            found.extend(credentials(&path));
        } else if path.ends_with("token") {
            found.push((path.clone(), text().rsplit('.').next().unwrap().to_owned()));
        } else if extension == Some("key") {
            found.push((path.clone(), text().lines().nth(1).unwrap().to_owned()));
        }
    }
    found
}

/// A text, and its base64 encodings at each of the three offsets that it can have in a longer text.
fn encodings(text: &str) -> Vec<String> {
    let shifted = (0..3).map(|skipped| {
        let rest = text.as_bytes().get(skipped..).unwrap();
        let mut base64 = Command::new("base64");
        let base64 = base64
            .arg("-w0")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = base64.spawn().unwrap();
        let whole_groups = rest.get(..rest.len() / 3 * 3).unwrap();
        child.stdin.take().unwrap().write_all(whole_groups).unwrap();
        String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap()
    });
    shifted.chain([text.to_owned()]).collect()
}
