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

impl Violation {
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
