//! `plan --delete`: finds an object by any name that kubectl accepts for its kind, and deletes it.
//! Invariant: an object with a finalizer is only marked as deleted.

use admission::Kind;
use anyhow::{Context, bail};
use offline::Objects;
use serde_json::Value;

pub(super) fn delete(objects: &mut Objects, argument: &str) -> anyhow::Result<()> {
    let (kind, name) = find(objects, argument).with_context(|| format!("--delete {argument:?}"))?;
    if kind == offline::kind::NAMESPACE {
        let prefix = format!("{name}/");
        let keys = objects.iter().map(|(key, _)| key);
        let inside: Vec<_> = keys
            .filter(|(_, key)| key.starts_with(&prefix))
            .cloned()
            .collect();
        for (kind, name) in inside {
            objects.remove(&kind, &name);
        }
    }
    if let Some(Value::Object(metadata)) = objects
        .get_mut(&kind, &name)
        .and_then(|found| found.get_mut("metadata"))
        && metadata
            .get("finalizers")
            .is_some_and(|list| list.get(0).is_some())
    {
        metadata.insert(
            "deletionTimestamp".to_owned(),
            "1970-01-01T00:00:00Z".into(),
        );
    } else {
        objects.remove(&kind, &name);
    }
    Ok(())
}

fn find(objects: &Objects, argument: &str) -> anyhow::Result<(String, String)> {
    let (resource, name) = argument
        .split_once('/')
        .context("use KIND/NAME or KIND/NAMESPACE/NAME")?;
    let keys = || objects.iter().map(|(key, _)| key);
    let other = || {
        keys()
            .map(|(kind, _)| kind.as_str())
            .find(|kind| kind.eq_ignore_ascii_case(resource))
    };
    let Some(kind) = Kind::of_resource(resource)
        .map(|kind| kind.name)
        .or_else(other)
    else {
        let known: Vec<&str> = Kind::all().iter().map(|kind| kind.name).collect();
        bail!("unknown kind {resource:?}; allowed: {}", known.join(", "));
    };
    let suffix = format!("/{name}");
    let found = keys().filter(|(of, key)| of == kind && (key == name || key.ends_with(&suffix)));
    let found: Vec<&str> = found.map(|(_, key)| key.as_str()).collect();
    match found.as_slice() {
        [] => bail!("there is no {kind} {name} among the objects that plan reads"),
        [key] => Ok((kind.to_owned(), (*key).to_owned())),
        keys => bail!(
            "the name matches {}; use KIND/NAMESPACE/NAME",
            keys.join(", ")
        ),
    }
}
