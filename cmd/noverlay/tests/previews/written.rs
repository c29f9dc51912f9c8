//! Brings the output of `plan --diff` and the API server's objects into one form.
//! Out: an entry for each written object, and one for each line of YAML that it gains or loses.

use std::collections::{BTreeMap, BTreeSet};

use kube_tests::ApiServer;
use offline::Objects;
use serde_json::Value;

/// Fields that the API server, kubectl or a node-agent fills in, and timestamps.
const UNPLANNED: [&str; 12] = [
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "lastTransitionTime",
    "observedGeneration",
    "nodeInfo",
    "daemonEndpoints",
    "taints",
    "phase",
    offline::apply::LAST_APPLIED,
    "noverlay.io/underlay-ready",
];
/// Conditions that follow from the nodes' reports.
const REPORTED: [&str; 2] = ["RoutesReady", plan_cluster::sessions::CONDITION];

pub(super) fn read(api: &ApiServer) -> Objects {
    let mut objects = Objects::default();
    for object in api.items("nodes,namespaces,frrconfigurations,ra,cudn,net-attach-def") {
        objects.put(object).unwrap();
    }
    objects
}

#[derive(Default)]
struct Writes(BTreeMap<String, i32>);

impl Writes {
    fn line(&mut self, write: &str, line: &str, count: i32) {
        let line = line.trim_start_matches([' ', '-']);
        let has_value = !line.ends_with(':') && !line.ends_with("{}");
        // The uid of a new owner is not known beforehand.
        let is_planned = !UNPLANNED.contains(&line.split(':').next().unwrap());
        if has_value && is_planned && !write.starts_with("delete") {
            *self.0.entry(format!("{write}: {line}")).or_default() += count;
        }
    }

    fn entries(self) -> BTreeSet<String> {
        let changed = self.0.into_iter().filter(|(_, count)| *count != 0);
        changed
            .map(|(text, count)| format!("{text} ({count:+})"))
            .collect()
    }
}

pub(super) fn printed(output: &str) -> BTreeSet<String> {
    let (mut writes, mut write) = (Writes::default(), String::new());
    for line in output
        .lines()
        .take_while(|line| !line.is_empty() && !line.starts_with("nothing"))
    {
        match line.split_at(1) {
            ("+", text) => writes.line(&write, text, 1),
            ("-", text) => writes.line(&write, text, -1),
            (" " | "@", _) => {}
            _ => {
                write = line.split(" (").next().unwrap().to_owned();
                writes.0.insert(write.clone(), 1);
            }
        }
    }
    writes.entries()
}

pub(super) fn between(before: &Objects, after: &Objects) -> BTreeSet<String> {
    let mut writes = Writes::default();
    let keys: BTreeSet<_> = before
        .iter()
        .chain(after.iter())
        .map(|(key, _)| key)
        .collect();
    for (kind, name) in keys {
        let [was, is] = [before, after].map(|objects| objects.get(kind, name).map(yaml));
        let verb = match (&was, &is) {
            _ if was == is => continue,
            (None, _) => "create",
            (_, None) => "delete",
            _ => "change",
        };
        let write = format!("{verb} {kind} {name}");
        for (text, count) in [(was, -1), (is, 1)] {
            for line in text.unwrap_or_default().lines() {
                writes.line(&write, line, count);
            }
        }
        writes.0.insert(write, 1);
    }
    writes.entries()
}

fn yaml(object: &Value) -> String {
    let mut object = object.clone();
    if object["kind"] == "Namespace" {
        // It has only the API server's finalizer.
        object.as_object_mut().unwrap().remove("spec");
    }
    prune(&mut object);
    input::to_yaml(&object).unwrap()
}

fn prune(value: &mut Value) {
    if let Value::Array(items) = value {
        items.retain(|item| !REPORTED.iter().any(|kind| item["type"] == *kind));
        items.iter_mut().for_each(prune);
    } else if let Value::Object(fields) = value {
        fields.retain(|key, _| !UNPLANNED.contains(&key.as_str()));
        fields.values_mut().for_each(prune);
    }
}
