//! The API server's defaults and rules for `metadata`: names, labels, annotations and finalizers.
//! Not here: the types of these fields (`schema`), the namespace of an object that names none (the client chooses it).

use serde_json::{Value, json};

use crate::schema::quoted;
use crate::{Cause, Kind, Violation};

const ANNOTATION_BYTES: usize = 256 * 1024;

const SUBDOMAIN: &str = "use at most 253 lowercase letters, digits, '-' and '.', and start and end each part with a letter or digit";
const DNS_LABEL: &str =
    "use at most 63 lowercase letters, digits and '-', and start and end with a letter or digit";
const LABEL_VALUE: &str =
    "use at most 63 letters, digits, '-', '_' and '.', and start and end with a letter or digit";

pub(crate) fn apply_defaults(kind: &Kind, object: &mut Value) {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else {
        return;
    };
    if !kind.namespaced {
        metadata.remove("namespace");
    }
    // A key without a value is an empty string here. In a custom resource's spec it is dropped.
    for field in ["labels", "annotations"] {
        let entries = metadata.get_mut(field).and_then(Value::as_object_mut);
        for (_, value) in entries
            .into_iter()
            .flatten()
            .filter(|(_, value)| value.is_null())
        {
            *value = "".into();
        }
    }
    if kind.name == "Namespace"
        && let Some(name) = metadata
            .get("name")
            .filter(|name| name.is_string())
            .cloned()
    {
        let labels = metadata.entry("labels").or_insert(Value::Null);
        if labels.is_null() {
            *labels = json!({});
        }
        if let Some(labels) = labels.as_object_mut() {
            labels.insert("kubernetes.io/metadata.name".to_owned(), name);
        }
    }
}

pub(crate) fn check(kind: &Kind, object: &Value, out: &mut Vec<Violation>) {
    let field = |key: &str| {
        object
            .get("metadata")
            .and_then(|metadata| metadata.get(key))
    };
    let entries = |key: &str| field(key).and_then(Value::as_object).into_iter().flatten();
    let mut reject = |field: &str, message: String| {
        out.push(Violation::new(
            Cause::Invalid,
            format!("metadata.{field}"),
            message,
        ));
    };
    if let Some(name) = field("name").and_then(Value::as_str) {
        if kind.name == "Namespace" && !is_dns_label(name) {
            reject("name", invalid(name, DNS_LABEL));
        } else if !is_subdomain(name) {
            reject("name", invalid(name, SUBDOMAIN));
        }
    }
    let namespace = field("namespace").and_then(Value::as_str);
    if let Some(namespace) = namespace.filter(|name| !name.is_empty() && !is_dns_label(name)) {
        reject("namespace", invalid(namespace, DNS_LABEL));
    }
    for (key, value) in entries("labels") {
        if !is_qualified(key) {
            reject("labels", invalid_key(key));
        }
        if let Some(value) = value
            .as_str()
            .filter(|value| !value.is_empty() && !is_name_part(value))
        {
            reject(&format!("labels[{key}]"), invalid(value, LABEL_VALUE));
        }
    }
    let mut bytes = 0;
    for (key, value) in entries("annotations") {
        if !is_qualified(&key.to_ascii_lowercase()) {
            reject("annotations", invalid_key(key));
        }
        bytes += key.len() + value.as_str().map_or(0, str::len);
    }
    if bytes > ANNOTATION_BYTES {
        reject(
            "annotations",
            format!("the size must be at most {ANNOTATION_BYTES} bytes, but is {bytes}"),
        );
    }
    let finalizers = field("finalizers")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    for name in finalizers
        .filter_map(Value::as_str)
        .filter(|name| !is_qualified(name))
    {
        reject("finalizers", invalid_key(name));
    }
}

fn invalid(text: &str, rule: &str) -> String {
    format!("{} is invalid; {rule}", quoted(text))
}

fn invalid_key(key: &str) -> String {
    invalid(
        key,
        &format!("after an optional DNS name and '/', {LABEL_VALUE}"),
    )
}

/// Whether the text has only `allowed` bytes and `inner` ones, and starts and ends with an allowed one.
fn is_word(text: &str, allowed: fn(&u8) -> bool, inner: &[u8]) -> bool {
    let bytes = text.as_bytes();
    bytes.first().is_some_and(allowed)
        && bytes.last().is_some_and(allowed)
        && bytes
            .iter()
            .all(|byte| allowed(byte) || inner.contains(byte))
}

fn is_lowercase_word(text: &str) -> bool {
    is_word(
        text,
        |byte| byte.is_ascii_lowercase() || byte.is_ascii_digit(),
        b"-",
    )
}

fn is_dns_label(text: &str) -> bool {
    text.len() <= 63 && is_lowercase_word(text)
}

fn is_subdomain(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_lowercase_word)
}

fn is_name_part(text: &str) -> bool {
    text.len() <= 63 && is_word(text, u8::is_ascii_alphanumeric, b"-_.")
}

fn is_qualified(text: &str) -> bool {
    match text.split_once('/') {
        Some((prefix, name)) => is_subdomain(prefix) && is_name_part(name),
        None => is_name_part(text),
    }
}
