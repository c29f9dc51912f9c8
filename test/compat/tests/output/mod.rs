//! Runs `noverlay` with `-o json`, and collects the keys that it prints.
//! In: `bundle/`, which release a3b6421 wrote and which never changes, and variants of it that make the optional keys appear.
//! Out: JSON pointers with their types. The index 0 stands for any element of an array.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// A file of the bundle, a pointer to an object in it, and the keys to set there.
type Edit = (&'static str, &'static str, Value);

fn failed_path() -> Vec<Edit> {
    let failure =
        json!({"cause": "NoReply", "node": "n2", "path": "direct", "subnet": "10.128.1.0/24"});
    let paths = json!({"direct": 1, "failed": 1, "failures": [failure], "unreachable": 1, "unreachableNodes": ["n2"]});
    let condition = json!({"status": "False", "reason": "NoReply"});
    vec![
        ("noderoutes", "/items/0/status/networks/0/paths", paths),
        (
            "noderoutes",
            "/items/0/status/networks/0/conditions/0",
            condition,
        ),
    ]
}

/// Adopt mode, with a network of OVN-Kubernetes, a rejected setting, and a session that frr-k8s has not polled again.
fn third_parties() -> Vec<Edit> {
    let layer3 =
        json!({"role": "Primary", "subnets": [{"cidr": "10.160.0.0/16", "hostSubnet": 24}]});
    let network = json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": "ClusterUserDefinedNetwork", "metadata": {"name": "red"},
        "spec": {"namespaceSelector": {}, "network": {"topology": "Layer3", "layer3": layer3}},
    });
    let refused = json!({"noverlay.io/configuration-refused": "[default] transport"});
    vec![
        (
            "manifest",
            "/configuration/found",
            json!({"text": "[ovn]\ntopology = adopt\n"}),
        ),
        (
            "clusteruserdefinednetworks",
            "",
            json!({"items": [network]}),
        ),
        (
            "network-attachment-definitions",
            "/items/0/metadata/annotations",
            refused,
        ),
        ("frrnodestates", "/items/0/metadata", json!({"labels": {}})),
        (
            "bgpsessionstates",
            "/items/0/status",
            json!({"bgpStatus": "Active", "vrf": "red"}),
        ),
    ]
}

fn bundle(edits: &[Edit]) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::fast()));
    for entry in fs::read_dir("bundle").unwrap() {
        let path = entry.unwrap().path();
        let mut content: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        for (file, pointer, keys) in edits {
            if path.file_stem().unwrap() == *file {
                let object = content.pointer_mut(pointer).and_then(Value::as_object_mut);
                object.unwrap().extend(keys.as_object().unwrap().clone());
            }
        }
        let (text, mut header) = (content.to_string(), tar::Header::new_gnu());
        header.set_size(text.len() as u64);
        archive
            .append_data(&mut header, path.file_name().unwrap(), text.as_bytes())
            .unwrap();
    }
    archive.into_inner().unwrap().finish().unwrap()
}

/// Lines such as `status /nodes/0/name string`, as in the lists of the releases.
pub(crate) fn keys() -> BTreeSet<String> {
    let (healthy, failed, adopt) = (
        bundle(&[]),
        bundle(&failed_path()),
        bundle(&third_parties()),
    );
    let mut keys = BTreeSet::new();
    for (command, arguments, bundle, code) in [
        ("status", "", &healthy, 0),
        ("status", "", &failed, 1),
        ("status", "n1", &adopt, 1),
        ("check", "", &healthy, 0),
        ("check", "", &failed, 1),
        ("why", "n1 n2", &healthy, 0),
        ("why", "n1 n2", &failed, 1),
        (
            "plan",
            "-f network.yaml --config noverlay.conf",
            &healthy,
            0,
        ),
        ("version", "", &healthy, 0),
    ] {
        let mut program = Command::new(env!("CARGO_BIN_EXE_compat-noverlay"));
        program.arg(command).args(arguments.split_whitespace());
        let output = program
            .args(["-o", "json", "--from"])
            .arg(bundle.path())
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(code), "{program:?}: {output:?}");
        let json = serde_json::from_slice(&output.stdout).unwrap();
        collect(&format!("{command} "), &json, &mut keys);
    }
    keys
}

fn collect(pointer: &str, value: &Value, keys: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(elements) => {
            for element in elements {
                collect(&format!("{pointer}/0"), element, keys);
            }
            "array"
        }
        Value::Object(entries) => {
            for (key, value) in entries {
                collect(&format!("{pointer}/{key}"), value, keys);
            }
            "object"
        }
    };
    keys.insert(format!("{pointer} {kind}"));
}
