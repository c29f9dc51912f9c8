//! An object from a file whose kind noverlay reads.
//! In: an object with its position. Out: its identity, and messages that name the file, the object and the field.
//! Not here: what a command does about a violation (`documents`, `plan::files`).

use admission::{Kind, Violation};
use anyhow::{anyhow, bail};
use input::Object;
use serde_json::Value;

/// Violations that one message lists.
const LISTED: usize = 10;

pub(crate) struct Known {
    pub(crate) kind: &'static Kind,
    pub(crate) place: String,
    pub(crate) name: String,
    pub(crate) value: Value,
    /// `metadata.managedFields`, which is not validated.
    pub(crate) managers: Option<Value>,
}

/// The result of [`Known::identify`].
pub(crate) enum Identified {
    Known(Known),
    /// Its kind has the name of a known one, but another API group. The text says so.
    Namesake(String),
    Other(Object),
}

impl Known {
    pub(crate) fn identify(mut object: Object) -> anyhow::Result<Identified> {
        let name = match object.value.pointer("/metadata/name") {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(name)) => name.clone(),
            Some(other) => other.to_string(),
        };
        let (place, kind) = (&object.place, object.kind());
        let kind = match (Kind::of(&object.value), name.is_empty()) {
            (Ok(Some(kind)), false) => kind,
            (Ok(Some(_)), true) => bail!("{place}: a {kind} without metadata.name"),
            (Err(why), true) => bail!("{place}: a {kind} without metadata.name, and {why}"),
            (Err(why), false) => bail!("{place} ({name}): {why}"),
            (Ok(None), _) => {
                let Some(ours) = Kind::named(kind) else {
                    return Ok(Identified::Other(object));
                };
                let version = object.value.get("apiVersion").and_then(Value::as_str);
                return Ok(Identified::Namesake(format!(
                    "{kind} objects of {} are ignored: noverlay reads those of {}",
                    version.unwrap_or_default(),
                    ours.api_version
                )));
            }
        };
        offline::apply::trim_managed_fields(&mut object.value);
        let managers = object
            .value
            .pointer_mut("/metadata/managedFields")
            .map(Value::take);
        object.trim();
        Ok(Identified::Known(Self {
            kind,
            place: object.place,
            name,
            value: object.value,
            managers,
        }))
    }

    fn metadata(&self, key: &str) -> Option<&Value> {
        let value = self.value.get("metadata")?.get(key)?;
        (!value.is_null() && value != "").then_some(value)
    }

    pub(crate) fn set_metadata(&mut self, key: &str, value: Value) {
        if let Some(Value::Object(metadata)) = self.value.get_mut("metadata") {
            metadata.insert(key.to_owned(), value);
        }
    }

    /// Whether the object comes from a cluster, which has accepted it.
    pub(crate) fn is_stored(&self) -> bool {
        self.metadata("uid")
            .or(self.metadata("resourceVersion"))
            .is_some()
    }

    /// Sets the namespace if the object needs one and has none. Returns whether it did.
    pub(crate) fn assume_namespace(&mut self, namespace: &str) -> bool {
        let is_missing = self.kind.namespaced && self.metadata("namespace").is_none();
        if is_missing {
            self.set_metadata("namespace", namespace.into());
        }
        is_missing
    }

    pub(crate) fn namespace(&self) -> Option<&str> {
        let namespace = self.metadata("namespace").and_then(Value::as_str);
        namespace.filter(|_| self.kind.namespaced)
    }

    /// `NAME` or `NAMESPACE/NAME`.
    pub(crate) fn key(&self) -> String {
        match self.namespace() {
            Some(namespace) => format!("{namespace}/{}", self.name),
            None => self.name.clone(),
        }
    }

    /// The error for an object that cannot be decoded.
    pub(crate) fn unreadable(&self, violations: &[Violation]) -> anyhow::Error {
        let mut listed: Vec<String> = violations
            .iter()
            .take(LISTED)
            .map(ToString::to_string)
            .collect();
        if violations.len() > LISTED {
            listed.push(format!("and {} more", violations.len() - LISTED));
        }
        anyhow!(
            "{} is not a valid {} ({}): {}",
            self.place,
            self.kind.name,
            self.key(),
            listed.join("\n  ")
        )
    }
}
