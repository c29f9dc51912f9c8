//! Reads single values out of the table, keeps note of what was read, and builds the errors.
//! In: a table of sections. Out: typed values; what nobody asked for is a warning. Invariant: every error names file, section, key and value.
//! Not here: which keys there are (`read`).

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;

use toml::{Table, Value};

use crate::SettingsError;

/// The syntax of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Syntax {
    Toml,
    Gcfg,
}

impl Syntax {
    /// TOML if the name ends in `.toml`.
    pub(crate) fn of(file: &str) -> Self {
        match Path::new(file).extension() {
            Some(extension) if extension.eq_ignore_ascii_case("toml") => Self::Toml,
            _ => Self::Gcfg,
        }
    }
}

pub(crate) struct Reader<'a> {
    file: &'a str,
    syntax: Syntax,
    /// Warnings about keys that were read.
    warnings: Vec<String>,
    table: &'a Table,
    seen: BTreeSet<(&'static str, &'static str)>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(file: &'a str, syntax: Syntax, table: &'a Table) -> Self {
        Self {
            file,
            syntax,
            warnings: Vec::new(),
            table,
            seen: BTreeSet::new(),
        }
    }

    /// The sections and keys that were looked up.
    pub(crate) fn seen(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        self.seen.iter().copied()
    }

    pub(crate) fn has_section(&self, section: &str) -> bool {
        self.table
            .get(section)
            .and_then(Value::as_table)
            .is_some_and(|t| !t.is_empty())
    }

    /// Whether a key has a value that is not empty. Of several assignments in a gcfg file, any counts.
    pub(crate) fn is_set(&self, section: &str, key: &str) -> bool {
        let has_text = |value: &Value| plain(value).is_some_and(|text| !text.trim().is_empty());
        match self.table.get(section).and_then(|keys| keys.get(key)) {
            Some(Value::Array(items)) => items.iter().any(has_text),
            value => value.is_some_and(has_text),
        }
    }

    /// The values of a key: the items of a TOML array, or each assignment of a gcfg file.
    fn items(&mut self, section: &'static str, key: &'static str) -> &'a [Value] {
        self.seen.insert((section, key));
        match self.table.get(section).and_then(|s| s.get(key)) {
            None => &[],
            Some(Value::Array(items)) => items,
            Some(value) => std::slice::from_ref(value),
        }
    }

    /// The items that count for a key that is not a list: in gcfg the last assignment wins.
    fn effective(&mut self, section: &'static str, key: &'static str) -> &'a [Value] {
        match (self.syntax, self.items(section, key)) {
            (Syntax::Gcfg, [.., last]) => std::slice::from_ref(last),
            (_, items) => items,
        }
    }

    fn joined<'v>(
        &self,
        (section, key): (&str, &str),
        items: impl IntoIterator<Item = &'v Value>,
    ) -> Result<Option<String>, SettingsError> {
        let text = |item: &Value| {
            if self.syntax == Syntax::Gcfg && item.is_bool() {
                let why = "the key needs a value: only a boolean may omit \"=\"";
                return Err(self.wrong(section, key, "", why));
            }
            let why = "a plain value or a list of them is allowed";
            plain(item).ok_or_else(|| self.wrong(section, key, &item.to_string(), why))
        };
        let texts: Vec<String> = items.into_iter().map(text).collect::<Result<_, _>>()?;
        let text = texts.join(",").trim().to_owned();
        Ok((!text.is_empty()).then_some(text))
    }

    /// The value as text; TOML lists are joined by commas. Empty text counts as absent.
    pub(crate) fn text(
        &mut self,
        section: &'static str,
        key: &'static str,
    ) -> Result<Option<String>, SettingsError> {
        let items = self.effective(section, key);
        self.joined((section, key), items)
    }

    /// The text of a comma-separated list. Several assignments in a gcfg file are combined, so that no entry is lost.
    pub(crate) fn list_text(
        &mut self,
        section: &'static str,
        key: &'static str,
    ) -> Result<Option<String>, SettingsError> {
        let mut items: Vec<&Value> = self.items(section, key).iter().collect();
        if self.syntax == Syntax::Gcfg {
            items.retain(|item| item.as_str() != Some(""));
            items.dedup();
            if items.len() > 1 {
                self.warnings.push(format!(
                    "{}: [{section}] {key} is set more than once; noverlay combines the values, but OVN-Kubernetes uses only the last; write one comma-separated list",
                    self.file
                ));
            }
        }
        self.joined((section, key), items)
    }

    /// The boolean that a key has in gcfg syntax, if it has one.
    fn gcfg_boolean(&mut self, section: &'static str, key: &'static str) -> Option<bool> {
        match (self.syntax, self.effective(section, key)) {
            (Syntax::Gcfg, [Value::Boolean(on)]) => Some(*on),
            (Syntax::Gcfg, [Value::String(text)]) => match text.to_lowercase().as_str() {
                "true" | "yes" | "on" | "1" => Some(true),
                "false" | "no" | "off" | "0" => Some(false),
                _ => None,
            },
            _ => None,
        }
    }

    /// A value of a type that reads itself from text; `allowed` is put behind the type's own message.
    pub(crate) fn value<T>(
        &mut self,
        section: &'static str,
        key: &'static str,
        allowed: &str,
    ) -> Result<Option<T>, SettingsError>
    where
        T: FromStr,
        T::Err: Display,
    {
        let Some(text) = self.text(section, key)? else {
            return Ok(None);
        };
        let hex = text
            .strip_prefix("0x")
            .filter(|_| self.syntax == Syntax::Gcfg);
        let number = hex.and_then(|digits| u64::from_str_radix(digits, 16).ok());
        let decimal = number.map(|number| number.to_string());
        decimal
            .as_deref()
            .unwrap_or(&text)
            .parse()
            .map(Some)
            .map_err(|err| self.wrong(section, key, &text, &format!("{err}; allowed: {allowed}")))
    }

    /// A comma-separated list.
    pub(crate) fn list<T>(
        &mut self,
        section: &'static str,
        key: &'static str,
        allowed: &str,
    ) -> Result<Option<Vec<T>>, SettingsError>
    where
        T: FromStr,
        T::Err: Display,
    {
        let Some(text) = self.list_text(section, key)? else {
            return Ok(None);
        };
        text.split(',')
            .map(|item| {
                item.trim().parse().map_err(|err| {
                    self.wrong(
                        section,
                        key,
                        item.trim(),
                        &format!("{err}; allowed: {allowed}"),
                    )
                })
            })
            .collect::<Result<Vec<T>, _>>()
            .map(Some)
    }

    /// One of some words. In gcfg syntax, `true` and `false` have several spellings.
    pub(crate) fn word<T: Copy>(
        &mut self,
        section: &'static str,
        key: &'static str,
        words: &[(&str, T)],
    ) -> Result<Option<T>, SettingsError> {
        let find = |text: &str| words.iter().find(|(word, _)| *word == text);
        let boolean = self.gcfg_boolean(section, key);
        if let Some((_, value)) = boolean.and_then(|on| find(&on.to_string())) {
            return Ok(Some(*value));
        }
        let Some(text) = self.text(section, key)? else {
            return Ok(None);
        };
        if let Some((_, value)) = find(&text) {
            return Ok(Some(*value));
        }
        let allowed: Vec<String> = words.iter().map(|(word, _)| format!("{word:?}")).collect();
        Err(self.wrong(
            section,
            key,
            &text,
            &format!("invalid {key} {text:?}: must be {}", allowed.join(" or ")),
        ))
    }

    pub(crate) fn wrong(
        &self,
        section: &str,
        key: &str,
        value: &str,
        message: &str,
    ) -> SettingsError {
        SettingsError::Value {
            file: self.file.to_owned(),
            section: section.to_owned(),
            key: key.to_owned(),
            value: value.to_owned(),
            message: one_line(message),
        }
    }

    /// One sentence for each section or key that nobody asked for, and for each repeated list.
    pub(crate) fn unknown(&self) -> Vec<String> {
        let unknown = self.unknown_keys();
        let all = unknown.iter().chain(&self.warnings);
        all.map(|w| one_line(w)).collect()
    }

    fn unknown_keys(&self) -> Vec<String> {
        let mut out = Vec::new();
        for (section, value) in self.table {
            let known: Vec<&str> = self
                .seen
                .iter()
                .filter(|(s, _)| s == section)
                .map(|(_, k)| *k)
                .collect();
            let Some(keys) = value.as_table() else {
                out.push(format!(
                    "{}: key {section} is outside of any section and is ignored",
                    self.file
                ));
                continue;
            };
            if known.is_empty() {
                out.push(format!(
                    "{}: unknown section [{section}] is ignored",
                    self.file
                ));
                continue;
            }
            for key in keys.keys().filter(|key| !known.contains(&key.as_str())) {
                out.push(format!(
                    "{}: unknown key {key} in section [{section}] is ignored",
                    self.file
                ));
            }
        }
        out
    }
}

/// The text with its control characters written as escapes: a message quotes what the file holds, and a log has a line for each message.
pub(crate) fn one_line(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
    }
    out
}

fn plain(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Float(number) => Some(number.to_string()),
        Value::Boolean(yes) => Some(yes.to_string()),
        Value::Datetime(_) | Value::Array(_) | Value::Table(_) => None,
    }
}
