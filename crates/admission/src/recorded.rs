//! Compares the validator with a real API server, through the project's recordings and schema tables.
//! `test/kube` checks the tables against a kube-apiserver in every run of the gate.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::{Kind, Validator, Violation};

fn entries(folder: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(Path::new("../..").join(folder)).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn objects(text: String) -> Vec<Value> {
    let file = input::File {
        name: "recording".to_owned(),
        text,
    };
    let objects = file.documents().unwrap().objects();
    objects.map(|object| object.unwrap().value).collect()
}

/// The elements of a file that holds one YAML list.
fn rows(path: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(path).unwrap();
    let table = objects(format!("kind: Table\nrows:\n{text}"));
    table[0]["rows"].as_array().unwrap().clone()
}

fn review(validator: &mut Validator, object: &mut Value, old: Option<&Value>) -> Vec<Violation> {
    let kind = Kind::of(object).unwrap().unwrap();
    validator.review(kind, object, old)
}

#[test]
fn objects_that_the_recorded_clusters_accepted_are_accepted() {
    let mut validator = Validator::default();
    let mut count = 0;
    for case in entries("crates/offline/tests/ra-conformance") {
        if !case.is_dir() || case.ends_with("33-rejected-by-schema") {
            continue;
        }
        let mut all = objects(std::fs::read_to_string(case.join("world.yaml")).unwrap());
        if case.join("change.yaml").exists() {
            let steps = rows(&case.join("change.yaml")).into_iter();
            all.extend(
                steps
                    .filter(|step| step["op"] == "apply")
                    .map(|step| step["object"].clone()),
            );
        }
        for mut object in all {
            assert_eq!(review(&mut validator, &mut object, None), [], "{object}");
            count += 1;
        }
    }
    assert!(count > 300, "{count}");
}

/// The kinds that a key of a table stands for, and whether the row holds only `spec.network`.
const SUBJECTS: [(&str, &str, bool); 8] = [
    ("both", "ClusterUserDefinedNetwork", true),
    ("both", "UserDefinedNetwork", false),
    ("cudn", "ClusterUserDefinedNetwork", true),
    ("cudn-spec", "ClusterUserDefinedNetwork", false),
    ("udn", "UserDefinedNetwork", false),
    ("ra", "RouteAdvertisements", false),
    ("eip", "EgressIP", false),
    ("network", "Network", false),
];

#[test]
fn verdicts_on_creates_and_updates_are_those_of_the_api_server() {
    let mut validator = Validator::default();
    let (mut count, mut different) = (0, Vec::new());
    for row in entries("test/kube/tests/data/schema")
        .iter()
        .flat_map(|table| rows(table))
    {
        for (key, kind, is_network) in SUBJECTS
            .into_iter()
            .filter(|subject| row.get(subject.0).is_some())
        {
            let version = Kind::named(kind).unwrap().api_version;
            let object = |spec: &Value| {
                let network = json!({"namespaceSelector": {}, "network": spec});
                let spec = if is_network { &network } else { spec };
                json!({"apiVersion": version, "kind": kind, "metadata": {"name": "cluster"}, "spec": spec})
            };
            let mut created = object(&row[key]);
            let mut found = review(&mut validator, &mut created, None);
            if let Some(to) = row.get("to") {
                assert_eq!(found, [], "{row}");
                found = review(&mut validator, &mut object(to), Some(&created));
            }
            let refused = row["refused"]
                .as_object()
                .into_iter()
                .flat_map(|fields| fields.keys());
            let shorten = |field: &String| match (key, is_network) {
                ("both", false) => field.replacen(".network", "", 1),
                _ => field.clone(),
            };
            let refused: BTreeSet<String> = refused.map(shorten).collect();
            // The server also names list items that repeat, and goes on to the rules after some schema errors.
            let is_named =
                |found: &Violation| refused.iter().any(|field| field.starts_with(&found.field));
            // A strict decoding error has its fields only in the message.
            let has_fields = !row["refused"][""]
                .to_string()
                .contains("strict decoding error");
            if found.is_empty() != refused.is_empty() || (has_fields && !found.iter().all(is_named))
            {
                different.push(format!("{kind}: {row}\n  {found:?}"));
            }
            count += 1;
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
    assert!(count > 500, "{count}");
}
