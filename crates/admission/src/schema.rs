//! Defaulting and validation against an OpenAPI schema.
//! In: a schema and a value. Out: the value with its defaults; violations.
//! Invariant: every keyword that the shipped CRDs use is checked; a test holds the list. Not here: CEL (`rules`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};

use regex::Regex;
use serde_json::{Map, Value};

use crate::violation::{before_password, is_secret};
use crate::{Cause, Violation};

/// Compiled `pattern` keywords.
pub(crate) type Patterns = BTreeMap<String, Option<Regex>>;

/// The schema of a key of a map.
fn child<'a>(schema: &'a Value, key: &str) -> Option<&'a Value> {
    let property = schema.get("properties").and_then(|all| all.get(key));
    property.or_else(|| schema.get("additionalProperties"))
}

/// Removes fields that are null, and fills in the missing ones that have a default.
pub(crate) fn apply_defaults(schema: &Value, value: &mut Value) {
    if let Some((schema, list)) = schema.get("items").zip(value.as_array_mut()) {
        list.iter_mut()
            .for_each(|item| apply_defaults(schema, item));
    }
    let Some(map) = value.as_object_mut() else {
        return;
    };
    map.retain(|key, value| !value.is_null() || child(schema, key).is_none());
    let properties = schema.get("properties").and_then(Value::as_object);
    for (key, property) in properties.into_iter().flatten() {
        if let Some(default) = property.get("default") {
            map.entry(key.as_str()).or_insert_with(|| default.clone());
        }
    }
    for (key, value) in map {
        if let Some(schema) = child(schema, key) {
            apply_defaults(schema, value);
        }
    }
}

/// A value with its schema and its path.
pub(crate) struct Field<'a> {
    pub(crate) path: String,
    pub(crate) schema: &'a Value,
    pub(crate) value: &'a Value,
    /// The value that it replaces, if the API server can correlate the two.
    pub(crate) old: Option<&'a Value>,
}

impl<'a> Field<'a> {
    pub(crate) fn root(schema: &'a Value, value: &'a Value, old: Option<&'a Value>) -> Self {
        Self {
            path: String::new(),
            schema,
            value,
            old,
        }
    }

    /// Calls `check` for this field and all below it, except those that an update leaves unchanged.
    pub(crate) fn visit(&self, check: &mut dyn FnMut(&Field<'_>)) {
        if self.old == Some(self.value) {
            return;
        }
        check(self);
        for (key, value) in self.value.as_object().into_iter().flatten() {
            if let Some(schema) = child(self.schema, key) {
                let old = self.old.and_then(|old| old.get(key));
                Field {
                    path: self.path_of(key),
                    schema,
                    value,
                    old,
                }
                .visit(check);
            }
        }
        let Some((schema, list)) = self.schema.get("items").zip(self.value.as_array()) else {
            return;
        };
        let before = self.old.and_then(Value::as_array);
        let before = before.filter(|_| self.text("x-kubernetes-list-type") == Some("map"));
        for (at, value) in list.iter().enumerate() {
            let old = before.and_then(|list| {
                list.iter()
                    .find(|old| self.identity(old) == self.identity(value))
            });
            Field {
                path: format!("{}[{at}]", self.path),
                schema,
                value,
                old,
            }
            .visit(check);
        }
    }

    fn path_of(&self, key: &str) -> String {
        let key = before_password(key);
        if self.path.is_empty() {
            key.to_owned()
        } else if self.schema.get("additionalProperties").is_some() {
            format!("{}[{key}]", self.path)
        } else {
            format!("{}.{key}", self.path)
        }
    }

    fn text(&self, keyword: &str) -> Option<&str> {
        self.schema.get(keyword).and_then(Value::as_str)
    }

    fn names(&self, keyword: &str) -> impl Iterator<Item = &str> {
        let names = self.schema.get(keyword).and_then(Value::as_array);
        names.into_iter().flatten().filter_map(Value::as_str)
    }

    /// What must be unique about an item of this list, if the list is a set or a map.
    fn identity(&self, item: &Value) -> Option<String> {
        match self.text("x-kubernetes-list-type")? {
            "set" => Some(item.to_string()),
            "map" => {
                let keys = self.names("x-kubernetes-list-map-keys");
                let keys =
                    keys.map(|key| format!("{key} {}", item.get(key).unwrap_or(&Value::Null)));
                Some(keys.collect::<Vec<_>>().join(", "))
            }
            _ => None,
        }
    }

    /// The value for a message: shortened, and hidden if it can be a secret.
    pub(crate) fn shown(&self) -> String {
        let is_secret = is_secret(&self.path);
        match self.value {
            Value::Array(_) => "a list".to_owned(),
            Value::Object(_) => "a map".to_owned(),
            Value::Null => "null".to_owned(),
            Value::Bool(_) if is_secret => "a boolean".to_owned(),
            Value::Number(_) if is_secret => "a number".to_owned(),
            Value::String(_) if is_secret => "a string".to_owned(),
            Value::String(text) => quoted(text),
            Value::Bool(_) | Value::Number(_) => self.value.to_string(),
        }
    }
}

/// A string in quotes, shortened to fit a message.
pub(crate) fn quoted(text: &str) -> String {
    let start: String = before_password(text).chars().take(80).collect();
    let more = if start.len() < text.len() { "..." } else { "" };
    format!("{start:?}{more}")
}

/// Checks one field, without those below it.
pub(crate) fn check(field: &Field<'_>, patterns: &mut Patterns, out: &mut Vec<Violation>) {
    if let Some(message) = wrong_type(field) {
        out.push(Violation::new(Cause::Type, &field.path, message));
        return;
    }
    let mut messages = Vec::new();
    let allowed = field.schema.get("enum").and_then(Value::as_array);
    if let Some(allowed) = allowed.filter(|allowed| !allowed.contains(field.value)) {
        let allowed: Vec<String> = allowed.iter().map(Value::to_string).collect();
        messages.push(format!(
            "unsupported value {}; allowed: {}",
            field.shown(),
            allowed.join(", ")
        ));
    }
    match field.value {
        Value::Null | Value::Bool(_) => {}
        Value::Number(number) => messages.extend(range(field, number.as_f64().unwrap_or_default())),
        Value::String(text) => {
            messages.extend(size(field, "Length", "characters", text.chars().count()));
            messages.extend(spelling(field, text, patterns));
        }
        Value::Array(list) => {
            messages.extend(size(field, "Items", "items", list.len()));
            let mut seen = BTreeSet::new();
            let mut identities = list.iter().filter_map(|item| field.identity(item));
            let repeated = identities.find(|identity| !seen.insert(identity.clone()));
            messages.extend(repeated.map(|identity| format!("more than one item has {identity}")));
        }
        Value::Object(map) => {
            messages.extend(size(field, "Properties", "fields", map.len()));
            keys(field, map, out);
        }
    }
    out.extend(
        messages
            .into_iter()
            .map(|message| Violation::new(Cause::Invalid, &field.path, message)),
    );
}

fn wrong_type(field: &Field<'_>) -> Option<String> {
    let value = field.value;
    let (fits, wanted) = match field.text("type")? {
        "object" => (value.is_object(), "a map"),
        "array" => (value.is_array(), "a list"),
        "string" => (value.is_string(), "a string"),
        "integer" => (value.is_i64() || value.is_u64(), "an integer"),
        "number" => (value.is_number(), "a number"),
        "boolean" => (value.is_boolean(), "true or false"),
        _ => return None,
    };
    if fits {
        return None;
    }
    let hint = match (field.text("type"), value, fields_of(field.schema)) {
        (Some("string"), Value::Bool(_) | Value::Number(_), _) => "; put it in quotes".to_owned(),
        (_, _, Some(fields)) => format!("; allowed fields: {fields}"),
        _ => String::new(),
    };
    Some(format!("must be {wanted}, but is {}{hint}", field.shown()))
}

fn fields_of(schema: &Value) -> Option<String> {
    let names = schema.get("properties")?.as_object()?.keys();
    Some(names.map(String::as_str).collect::<Vec<_>>().join(", "))
}

fn keys(field: &Field<'_>, map: &Map<String, Value>, out: &mut Vec<Violation>) {
    for key in field
        .names("required")
        .filter(|key| !map.contains_key(*key))
    {
        out.push(Violation::new(
            Cause::Invalid,
            field.path_of(key),
            "required field is missing",
        ));
    }
    if field
        .schema
        .get("x-kubernetes-preserve-unknown-fields")
        .is_some()
    {
        return;
    }
    for (key, value) in map {
        // A cluster with a newer CRD has already accepted the fields of the old object.
        let is_stored = || field.old.and_then(|old| old.get(key)) == Some(value);
        if child(field.schema, key).is_none()
            && !is_stored()
            && let Some(fields) = fields_of(field.schema)
        {
            let message = format!("unknown field; allowed: {fields}");
            out.push(Violation::new(
                Cause::UnknownField,
                field.path_of(key),
                message,
            ));
        }
    }
}

fn range(field: &Field<'_>, number: f64) -> Option<String> {
    let is_int32 = field.text("format") == Some("int32");
    let bound = |keyword: &str, of_int32: i32| {
        let bound = field.schema.get(keyword).and_then(Value::as_f64);
        bound.or(is_int32.then_some(f64::from(of_int32)))
    };
    let low = bound("minimum", i32::MIN).filter(|low| number < *low);
    let high = bound("maximum", i32::MAX).filter(|high| number > *high);
    let low = low.map(|low| format!("must be at least {low}, but is {}", field.value));
    low.or_else(|| high.map(|high| format!("must be at most {high}, but is {}", field.value)))
}

/// Checks `minItems` and `maxItems`, or another such pair.
fn size(field: &Field<'_>, suffix: &str, unit: &str, count: usize) -> Option<String> {
    let bound = |prefix: &str| field.schema.get(format!("{prefix}{suffix}"))?.as_u64();
    let count = count as u64;
    let low = bound("min")
        .filter(|low| count < *low)
        .map(|low| ("least", low));
    let (side, bound) = low.or(bound("max")
        .filter(|high| count > *high)
        .map(|high| ("most", high)))?;
    Some(format!(
        "the number of {unit} must be at {side} {bound}, but is {count}"
    ))
}

fn spelling(field: &Field<'_>, text: &str, patterns: &mut Patterns) -> Option<String> {
    if let Some(pattern) = field.text("pattern") {
        let regex = patterns
            .entry(pattern.to_owned())
            .or_insert_with(|| Regex::new(pattern).ok());
        if !regex.as_ref().is_some_and(|regex| regex.is_match(text)) {
            return Some(format!("{} must match {pattern}", field.shown()));
        }
    }
    let (fits, wanted) = match field.text("format")? {
        "ipv4" => (
            lenient_ip(text).is_some() && text.contains('.'),
            "an IPv4 address",
        ),
        "ipv6" => (text.parse::<Ipv6Addr>().is_ok(), "an IPv6 address"),
        "cidr" => (is_lenient_cidr(text), "a prefix such as 192.0.2.0/24"),
        _ => return None,
    };
    (!fits).then(|| format!("must be {wanted}, but is {}", field.shown()))
}

/// The formats `ipv4` and `cidr` allow leading zeros, unlike the CEL functions.
fn lenient_ip(text: &str) -> Option<IpAddr> {
    text.parse().ok().or_else(|| {
        let octets: Option<Vec<u8>> = text.split('.').map(decimal).collect();
        <[u8; 4]>::try_from(octets?).ok().map(IpAddr::from)
    })
}

fn is_lenient_cidr(text: &str) -> bool {
    let parts = text
        .split_once('/')
        .and_then(|(ip, length)| lenient_ip(ip).zip(decimal(length)));
    parts.is_some_and(|(ip, length)| ipnet::IpNet::new(ip, length).is_ok())
}

fn decimal(text: &str) -> Option<u8> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}
