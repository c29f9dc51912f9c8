//! Decodes one object of a list or watch.
//!
//! Invariant: `managedFields` and the values that `repair` replaces never make an object unreadable.

use kube::{Resource, ResourceExt};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::repair;

/// The metadata that the API server controls.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Identity {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
}

impl Identity {
    pub(super) fn read(text: &str) -> Self {
        #[derive(Deserialize)]
        struct Object {
            metadata: Identity,
        }
        let object = serde_json::from_str::<Object>(text);
        object.map(|object| object.metadata).unwrap_or_default()
    }
}

/// What a cache learns about an object.
pub(super) struct Item<T> {
    pub(super) identity: Identity,
    pub(super) value: Option<T>,
    /// Why the object is unreadable.
    pub(super) problem: Option<String>,
    /// The value comes from the metadata only, so an earlier value of the same object takes precedence.
    pub(super) is_partial: bool,
}

impl<T> Item<T> {
    pub(super) fn of<K: Resource>(object: &K, decode: impl Fn(&K) -> T) -> Self {
        Self {
            identity: Identity {
                namespace: object.namespace().unwrap_or_default(),
                name: object.name_any(),
                uid: object.uid().unwrap_or_default(),
                resource_version: object.resource_version().unwrap_or_default(),
            },
            value: Some(decode(object)),
            problem: None,
            is_partial: false,
        }
    }

    pub(super) fn read<K: Resource + DeserializeOwned>(
        text: &str,
        decode: impl Fn(&K) -> T,
        unreadable: Option<fn(&str) -> T>,
    ) -> Self {
        let parse = |text: &str| serde_json::from_str::<K>(text).map_err(|e| explain(text, &e));
        let parsed = parse(text)
            .or_else(|_| parse(&repair::values(text)))
            .or_else(|_| parse(&simplified(text).to_string()));
        let problem = match parsed {
            Ok(object) => return Self::of(&object, decode),
            Err(problem) => problem,
        };
        let value = unreadable.map(|value| value(&problem)).or_else(|| {
            let metadata = json!({"metadata": simplified(text).get("metadata")});
            parse(&metadata.to_string()).ok().as_ref().map(decode)
        });
        Self {
            identity: Identity::read(text),
            value,
            problem: Some(problem),
            is_partial: unreadable.is_none(),
        }
    }
}

/// The object without `managedFields`, and with a time in each condition. The API server does not always require one.
fn simplified(text: &str) -> Value {
    let mut object: Value = serde_json::from_str(&repair::values(text)).unwrap_or_default();
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.remove("managedFields");
    }
    if let Some(Value::Array(conditions)) = object.pointer_mut("/status/conditions") {
        for condition in conditions.iter_mut().filter_map(Value::as_object_mut) {
            let time = condition.entry("lastTransitionTime").or_insert(Value::Null);
            if time.is_null() {
                *time = "1970-01-01T00:00:00Z".into();
            }
        }
    }
    object
}

/// Replaces the error's position with the last key before it. The text must have one line.
fn explain(text: &str, error: &serde_json::Error) -> String {
    let message = error.to_string();
    let cause = message
        .rsplit_once(" at line ")
        .map_or(&*message, |(cause, _)| cause);
    let before = text
        .get(..error.column())
        .and_then(|text| text.rsplit_once("\":"));
    let key = before.and_then(|(text, _)| text.rsplit('"').next());
    model::text::abridged(&format!("{}: {cause}", key.unwrap_or("object")), 300)
}
