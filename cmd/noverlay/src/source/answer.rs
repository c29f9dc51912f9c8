//! The result of a read, in the form that a cluster and a bundle share.

use anyhow::anyhow;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::kinds::Kind;

/// Receives the JSON text of each object.
pub(crate) type Visitor<'a> = &'a mut dyn FnMut(&RawValue) -> anyhow::Result<()>;

/// How a read ended, if it did not fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// With the API server's time, if it is known.
    Read(Option<Timestamp>),
    NotInstalled,
    /// With the API server's message.
    Denied(String),
}

impl Answer {
    /// Turns a denial into an error.
    pub(crate) fn permitted(self, kind: Kind) -> anyhow::Result<Self> {
        match self {
            Self::Denied(message) => Err(anyhow!("{message}").context(failure(kind))),
            Self::Read(_) | Self::NotInstalled => Ok(self),
        }
    }

    pub(crate) const fn time(&self) -> Option<Timestamp> {
        match self {
            Self::Read(time) => *time,
            Self::NotInstalled | Self::Denied(_) => None,
        }
    }
}

/// A list response whose objects are not parsed yet.
#[derive(Deserialize)]
pub(crate) struct Page<'a> {
    #[serde(default)]
    metadata: ListMetadata,
    #[serde(borrow, deserialize_with = "Option::deserialize")]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Default, Deserialize)]
struct ListMetadata {
    #[serde(rename = "continue")]
    next: Option<String>,
}

impl<'a> Page<'a> {
    pub(crate) fn items(&self) -> impl Iterator<Item = &'a RawValue> {
        self.items.iter().flatten().copied()
    }

    /// The token of the next page.
    pub(super) fn next(&self) -> Option<&str> {
        self.metadata.next.as_deref().filter(|t| !t.is_empty())
    }
}

/// The start of the error for a failed read.
pub(crate) fn failure(kind: Kind) -> String {
    match kind.row().object {
        Some(name) => format!("cannot get {}/{name}", kind.plural()),
        None => format!("cannot list {}", kind.plural()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_without_items_is_not_an_empty_list() {
        assert!(serde_json::from_str::<Page<'_>>("{}").is_err());
        let page: Page<'_> = serde_json::from_str(r#"{"items": null}"#).unwrap();
        assert_eq!(page.items().count(), 0);
    }
}
