//! One reason why the API server would reject an object.

use std::fmt;

/// The class of a violation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The value has the wrong type, so the object cannot be decoded.
    Type,
    /// The value breaks a constraint or a validation rule.
    Invalid,
    /// The field does not exist. kubectl rejects the object; without strict validation the server drops the field.
    UnknownField,
}

/// A field, and what is wrong with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The class.
    pub cause: Cause,
    /// The path, for example `spec.bgp.routers[0].asn`.
    pub field: String,
    /// What is wrong and what is allowed. It never contains a password.
    pub message: String,
}

/// Whether the field at this path can hold a password.
pub(crate) fn is_secret(path: &str) -> bool {
    ["password", "passwordSecret", "rawConfig", "raw"]
        .iter()
        .any(|end| path.ends_with(end))
        || path.starts_with("data")
        || path.starts_with("stringData")
}

/// Cuts the text where a password may start. A missing space or comma in YAML makes it part of a key or of another value.
pub(crate) fn before_password(text: &str) -> &str {
    let lower = text.to_ascii_lowercase();
    let mut ends = lower
        .match_indices("password")
        .map(|(at, word)| at + word.len());
    let end = ends.find(|end| {
        lower
            .as_bytes()
            .get(*end)
            .is_some_and(|next| b" \t:=\"'".contains(next))
    });
    end.and_then(|end| text.get(..=end)).unwrap_or(text)
}

impl Violation {
    /// Whether the rejected value can contain a password.
    #[must_use]
    pub fn is_about_secret(&self) -> bool {
        is_secret(&self.field) || before_password(&self.message) != self.message
    }

    pub(crate) fn new(cause: Cause, field: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            cause,
            field: field.into(),
            message: message.into(),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field.as_str() {
            "" => f.write_str(&self.message),
            field => write!(f, "{field}: {}", self.message),
        }
    }
}
