//! Writes YAML that kubectl reads back as the same values.
//! In: a JSON value. Out: one YAML document. Invariant: a string that YAML 1.1 would give another type is quoted.

use serde::ser::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::DoubleQuoted;

use crate::{Error, scalar};

/// Writes a value as one YAML document.
///
/// # Errors
/// If the YAML library cannot write the value.
pub fn to_yaml(value: &Value) -> Result<String, Error> {
    serde_saphyr::to_string(&Quoting(value))
        .map_err(|error| Error(format!("cannot write YAML: {error}")))
}

struct Quoting<'a>(&'a Value);

impl Serialize for Quoting<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::String(text) if scalar::needs_quotes(text) => {
                DoubleQuoted(text.as_str()).serialize(serializer)
            }
            Value::Array(list) => serializer.collect_seq(list.iter().map(Quoting)),
            Value::Object(map) => {
                serializer.collect_map(map.iter().map(|(key, value)| (key, Quoting(value))))
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                self.0.serialize(serializer)
            }
        }
    }
}
