//! An object of another project, and which of its fields the translation has used.
//! Invariant: every field of the spec is either used or named in a message, including fields that this version does not know.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use input::Object;
use serde_json::Value;

use super::index::Labels;

pub(super) const USE_SERVICE_RANGES: &str = "MetalLB advertises only load-balancer IPs; advertise other ranges as in docs/service-ranges.md";

pub(super) fn group(object: &Object) -> &str {
    let version = object.value.get("apiVersion").and_then(Value::as_str);
    version
        .and_then(|text| text.split_once('/'))
        .map_or("", |(group, _)| group)
}

pub(super) struct Source {
    pub(super) object: Object,
    used: RefCell<BTreeSet<String>>,
    /// Each message, and whether something is lost.
    messages: RefCell<BTreeMap<String, bool>>,
}

impl Source {
    pub(super) fn new(object: Object) -> Self {
        Self {
            object,
            used: RefCell::default(),
            messages: RefCell::default(),
        }
    }

    pub(super) fn name(&self) -> &str {
        self.object
            .value
            .pointer("/metadata/name")
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    pub(super) fn field(&self, key: &str) -> Field<'_> {
        Field {
            source: self,
            path: key.to_owned(),
            value: self.object.value.get(key).unwrap_or(&Value::Null),
        }
    }

    pub(super) fn spec(&self) -> Field<'_> {
        self.field("spec")
    }

    pub(super) fn annotation(&self, key: &str) -> Field<'_> {
        self.field("metadata").get("annotations").get(key)
    }

    pub(super) fn labels(&self) -> Labels {
        serde::Deserialize::deserialize(self.field("metadata").get("labels").value)
            .unwrap_or_default()
    }

    pub(super) fn is_unused(&self) -> bool {
        self.used.borrow().is_empty()
    }

    /// Appends the messages. Returns whether everything was translated.
    pub(super) fn report(&self, out: &mut String) -> bool {
        let keys = self
            .object
            .value
            .as_object()
            .into_iter()
            .flat_map(|map| map.keys());
        for key in
            keys.filter(|key| !["apiVersion", "kind", "metadata", "status"].contains(&key.as_str()))
        {
            self.field(key).reject_unused();
        }
        let messages = self.messages.borrow();
        for message in messages.keys() {
            *out += &format!(
                "{}: {} {}: {message}\n",
                self.object.place,
                self.object.kind(),
                self.name()
            );
        }
        messages.values().all(|is_lost| !is_lost)
    }
}

pub(super) fn of_kind<'a>(
    sources: &'a [Source],
    kind: &'static str,
) -> impl Iterator<Item = &'a Source> {
    sources
        .iter()
        .filter(move |source| source.object.kind() == kind)
}

/// A field, which may be absent.
#[derive(Clone)]
pub(super) struct Field<'a> {
    source: &'a Source,
    path: String,
    pub(super) value: &'a Value,
}

impl<'a> Field<'a> {
    pub(super) fn get(&self, key: &str) -> Self {
        Self {
            source: self.source,
            path: format!("{}.{key}", self.path),
            value: self.value.get(key).unwrap_or(&Value::Null),
        }
    }

    /// Tells apart the fields of all sources.
    pub(super) fn identity(&self) -> (&'a str, &'a str, String) {
        (
            self.source.name(),
            &self.source.object.place,
            self.path.clone(),
        )
    }

    pub(super) fn items(&self) -> Vec<Self> {
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items
            .map(|(index, value)| Self {
                source: self.source,
                path: format!("{}[{index}]", self.path),
                value,
            })
            .collect()
    }

    pub(super) fn is_set(&self) -> bool {
        !self.value.is_null() && self.value != ""
    }

    /// Marks the field and all below it as used.
    pub(super) fn take(&self) -> &'a Value {
        self.source.used.borrow_mut().insert(self.path.clone());
        self.value
    }

    /// Takes the field if it has the value that FRR uses anyway.
    pub(super) fn take_if(&self, value: impl Into<Value>) {
        if *self.value == value.into() {
            self.take();
        }
    }

    /// Reports a step that the user must take.
    pub(super) fn note(&self, text: &str) {
        self.source
            .messages
            .borrow_mut()
            .insert(format!("{}: {text}", self.path), false);
    }

    pub(super) fn reject(&self, why: &str) {
        self.take();
        self.source
            .messages
            .borrow_mut()
            .insert(format!("{} is not translated: {why}", self.path), true);
    }

    pub(super) fn reject_if_set(&self, why: &str) {
        if self.is_set() {
            self.reject(why);
        }
    }

    /// Reads a required field.
    pub(super) fn parse<T>(
        &self,
        allowed: &str,
        parse: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Option<T> {
        let parsed = parse(self.take());
        if parsed.is_none() {
            let problem = if self.is_set() {
                format!(
                    "{} is not supported",
                    model::text::abridged(&self.value.to_string(), 200)
                )
            } else {
                "it is missing".to_owned()
            };
            self.reject(&format!("{problem}; allowed: {allowed}"));
        }
        parsed
    }

    /// Reads an optional switch.
    pub(super) fn flag(&self) -> bool {
        self.is_set() && self.parse("true, false", Value::as_bool) == Some(true)
    }

    pub(super) fn prefix(&self) -> Option<model::Prefix> {
        self.parse("a CIDR, such as 198.51.100.0/24", |value| {
            value.as_str()?.parse().ok()
        })
    }

    /// Reads an optional number.
    pub(super) fn number(&self, range: RangeInclusive<u64>) -> Option<u64> {
        let allowed = self
            .is_set()
            .then(|| format!("{} to {}", range.start(), range.end()))?;
        self.parse(&allowed, |value| {
            value.as_u64().filter(|number| range.contains(number))
        })
    }

    /// Reads a required AS number, also as a string or in dotted notation.
    pub(super) fn asn(&self) -> Option<u32> {
        self.parse("an AS number from 1 to 4294967295", |value| {
            let number = match value.as_str().map(|text| text.split_once('.').ok_or(text)) {
                Some(Ok((high, low))) => {
                    u32::from(high.parse::<u16>().ok()?) << 16 | u32::from(low.parse::<u16>().ok()?)
                }
                Some(Err(text)) => text.parse().ok()?,
                None => value.as_u64()?.try_into().ok()?,
            };
            (number > 0).then_some(number)
        })
    }

    fn reject_unused(&self) {
        if !self.is_set() || self.source.used.borrow().contains(&self.path) {
            return;
        }
        match (self.value.as_object(), self.value.is_array()) {
            (Some(map), _) => map.keys().for_each(|key| self.get(key).reject_unused()),
            (_, true) => self.items().iter().for_each(Self::reject_unused),
            _ => self.reject("no generated object has an equivalent"),
        }
    }
}
