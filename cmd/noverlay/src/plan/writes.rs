//! Lists the objects that a plan creates, changes or deletes.
//! In: the objects before and after. Out: a line for each, and optionally a diff.
//! Invariant: a diff contains no password.

use std::collections::BTreeSet;

use offline::Objects;
use offline::apply::{LAST_APPLIED, SERVER_METADATA};
use serde_json::Value;
use similar::TextDiff;

use crate::kinds::Kind;
use crate::secrets;

/// Whether all objects of a kind are read from a cluster. An object of another kind may exist without the plan knowing it.
fn is_read(name: &str) -> bool {
    let mut rows = Kind::all().map(Kind::row);
    rows.any(|row| row.name == name && row.input.is_some() && row.object.is_none())
}

pub(super) fn list(before: &Objects, after: &Objects, diff: bool, is_from_cluster: bool) -> String {
    let mut out = String::new();
    let keys: BTreeSet<_> = before
        .iter()
        .chain(after.iter())
        .map(|(key, _)| key)
        .collect();
    for (kind, name) in keys {
        let (was, is) = (before.get(kind, name), after.get(kind, name));
        let (verb, note) = match (was, is) {
            _ if was == is => continue,
            (None, _) if is_from_cluster && !is_read(kind) => ("apply", ""),
            (None, _) => ("create", ""),
            (_, None) => ("delete", ""),
            (Some(was), Some(is)) if without_status(was).eq(without_status(is)) => {
                ("change", " (status)")
            }
            _ => ("change", ""),
        };
        out.push_str(&format!(
            "{verb} {kind} {name}{}{note}\n",
            of_node(is.or(was))
        ));
        // Other kinds can hold credentials in any field.
        if diff && (is_read(kind) || kind == "Secret") {
            let [was, is] = [was, is].map(|object| object.map(yaml).unwrap_or_default());
            if was == is {
                out.push_str("  (only hidden values differ)\n");
            }
            out.push_str(
                &TextDiff::from_lines(&was, &is)
                    .unified_diff()
                    .context_radius(2)
                    .to_string(),
            );
        }
    }
    if out.is_empty() {
        out.push_str("nothing would be written\n");
    }
    out
}

fn without_status(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| *key != "status")
}

fn yaml(object: &Value) -> String {
    let mut object = object.clone();
    // Stored objects have the defaults, and generated ones would get them.
    if let Ok(Some(kind)) = admission::Kind::of(&object) {
        admission::apply_defaults(kind, &mut object);
    }
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.retain(|key, _| {
            key == "deletionTimestamp" || !SERVER_METADATA.contains(&key.as_str())
        });
        if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
            annotations.remove(LAST_APPLIED);
        }
    }
    if let Some(Value::Array(conditions)) = object.pointer_mut("/status/conditions") {
        for condition in conditions.iter_mut().filter_map(Value::as_object_mut) {
            condition.remove("lastTransitionTime");
        }
    }
    secrets::in_object(&mut object);
    input::to_yaml(&object).unwrap_or_default()
}

/// The node that a generated object is for.
fn of_node(object: Option<&Value>) -> String {
    let labels = object.and_then(|o| o.pointer("/spec/nodeSelector/matchLabels"));
    let host = labels
        .and_then(|l| l.get("kubernetes.io/hostname"))
        .and_then(Value::as_str);
    host.map_or_else(String::new, |host| format!(" (node {host})"))
}
