//! Reads untyped fields. Each error has the field's path, its value and what is allowed.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use model::Prefix;
use plan_policy::Selector;
use plan_policy::dns::{Pattern, Wildcard};
use serde::Deserialize;
use serde_json::Value;

use crate::decode::policy::prefix;

pub(super) type Decoded<T> = Result<T, String>;

/// Kubernetes accepts it neither as a label key nor as a value.
const NO_LABEL: &str = "/";

fn is_label(word: &str) -> bool {
    word.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c))
}

/// A value with its path. An absent field is null.
#[derive(Clone)]
pub(super) struct Field<'a> {
    path: String,
    value: &'a Value,
}

impl<'a> Field<'a> {
    pub(super) fn spec(object: &'a Value) -> Self {
        Self {
            path: "spec".to_owned(),
            value: object.get("spec").unwrap_or(&Value::Null),
        }
    }

    pub(super) fn get(&self, name: &str) -> Self {
        Self {
            path: format!("{}.{name}", self.path),
            value: self.value.get(name).unwrap_or(&Value::Null),
        }
    }

    pub(super) fn is_absent(&self) -> bool {
        self.value.is_null()
    }

    fn is_not(&self, expected: &str) -> String {
        let value = model::text::abridged(&self.value.to_string(), 100);
        format!("{}: {value} is not {expected}", self.path)
    }

    pub(super) fn within(&self, count: usize, limit: usize, what: &str) -> Decoded<()> {
        crate::decode::policy::within(&self.path, count, limit, what)
    }

    /// Requires an object without other fields than these.
    pub(super) fn only(&self, names: &[&str]) -> Decoded<()> {
        let object = self
            .value
            .as_object()
            .ok_or_else(|| self.is_not("an object"))?;
        let Some(other) = object.keys().find(|key| !names.contains(&key.as_str())) else {
            return Ok(());
        };
        Err(self
            .get(other)
            .is_not(&format!("supported (use {})", names.join(", "))))
    }

    /// The only field of an object.
    pub(super) fn choice(&self, names: &[&'static str]) -> Decoded<(&'static str, Self)> {
        self.only(names)?;
        let fields = names.iter().map(|name| (*name, self.get(name)));
        let mut present = fields.filter(|(_, field)| !field.is_absent());
        let only = present.next().filter(|_| present.next().is_none());
        only.ok_or_else(|| self.is_not(&format!("exactly one of {}", names.join(", "))))
    }

    pub(super) fn items(&self) -> Decoded<Vec<Self>> {
        if self.is_absent() {
            return Ok(Vec::new());
        }
        let items = self.value.as_array().ok_or_else(|| self.is_not("a list"))?;
        let item = |(index, value)| Self {
            path: format!("{}[{index}]", self.path),
            value,
        };
        Ok(items.iter().enumerate().map(item).collect())
    }

    pub(super) fn some_items(&self) -> Decoded<Vec<Self>> {
        let items = Some(self.items()?).filter(|items| !items.is_empty());
        items.ok_or_else(|| self.is_not("a list with at least one item"))
    }

    pub(super) fn text(&self) -> Decoded<&'a str> {
        self.value.as_str().ok_or_else(|| self.is_not("a string"))
    }

    pub(super) fn one_of<T: Copy>(&self, choices: &[(&str, T)]) -> Decoded<T> {
        let found = choices.iter().find(|(name, _)| self.value == name);
        found.map(|(_, value)| *value).ok_or_else(|| {
            let names = Vec::from_iter(choices.iter().map(|(name, _)| *name));
            self.is_not(&format!("one of {}", names.join(", ")))
        })
    }

    pub(super) fn number(&self, least: u16, most: u16) -> Decoded<u16> {
        let number = u16::deserialize(self.value).ok();
        let number = number.filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| self.is_not(&format!("between {least} and {most}")))
    }

    pub(super) fn dns_name(&self, wildcard: Wildcard) -> Decoded<Pattern> {
        Pattern::parse(self.text()?, wildcard)
            .ok_or_else(|| self.is_not("a DNS name such as www.example.com or *.example.com"))
    }

    pub(super) fn prefix(&self) -> Decoded<Prefix> {
        prefix(&self.path, self.text()?)
    }

    /// The terms of an invalid selector that have a clear meaning. An invalid key or value equals no label.
    pub(super) fn readable_terms(&self) -> Selector {
        let word = |word: String| {
            if is_label(&word) {
                word
            } else {
                NO_LABEL.to_owned()
            }
        };
        let typed = LabelSelector::deserialize(self.value).unwrap_or_default();
        let labels = typed.match_labels.into_iter().flatten();
        let terms = typed
            .match_expressions
            .into_iter()
            .flatten()
            .filter_map(|mut term| {
                term.key = word(term.key);
                term.values = term
                    .values
                    .map(|values| values.into_iter().map(word).collect());
                let alone = LabelSelector {
                    match_expressions: Some(vec![term]),
                    match_labels: None,
                };
                api::selector::decode(&alone).ok()?.match_expressions.pop()
            });
        Selector::from(&model::LabelSelector {
            match_labels: labels
                .map(|(key, value)| (word(key), word(value)))
                .collect(),
            match_expressions: terms.collect(),
        })
    }

    /// An absent selector selects everything.
    pub(super) fn selector(&self) -> Decoded<Selector> {
        if self.is_absent() {
            return Ok(Selector::default());
        }
        self.only(&["matchLabels", "matchExpressions"])?;
        let typed = LabelSelector::deserialize(self.value).map_err(|error| error.to_string());
        let decoded = typed.and_then(|typed| api::selector::decode(&typed));
        let decoded = decoded.map_err(|error| format!("{}: {error}", self.path))?;
        // CRDs do not validate labels, and a selector's text identifies its address set.
        let labels = decoded
            .match_labels
            .iter()
            .flat_map(|(key, value)| [key, value]);
        let terms = decoded.match_expressions.iter();
        let mut words = labels.chain(terms.flat_map(|term| term.values.iter().chain([&term.key])));
        match words.find(|word| !is_label(word)) {
            Some(word) => Err(format!(
                "{}: {word:?} is not a label key or value of letters, digits and -_./",
                self.path
            )),
            None => Ok(Selector::from(&decoded)),
        }
    }
}
