//! The error of a write, and what it says about the object and the server.

use model::ObjectKey;

use crate::client::CALL_DEADLINE;

/// Why a write failed. All of them are the world's faults: try again later.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The server refused or could not be reached.
    #[error("cannot {verb} {kind} {key}")]
    Api {
        /// apply, delete, ...
        verb: &'static str,
        /// Kind of the object.
        kind: String,
        /// Which one.
        key: ObjectKey,
        /// Why.
        source: Box<kube::Error>,
    },
    /// No answer within the deadline.
    #[error("cannot {verb} {kind} {key}: timed out after {CALL_DEADLINE:?}")]
    Deadline {
        /// apply, delete, ...
        verb: &'static str,
        /// Kind of the object.
        kind: String,
        /// Which one.
        key: ObjectKey,
    },
    /// This process does not lead, or is about to end: nothing was sent.
    #[error("cannot {verb} {kind} {key}: another replica is the leader")]
    NotLeading {
        /// apply, delete, ...
        verb: &'static str,
        /// Kind of the object.
        kind: String,
        /// Which one.
        key: ObjectKey,
    },
}

impl WriteError {
    /// What the server said, where it answered; otherwise why it did not.
    #[must_use]
    pub fn words(&self) -> String {
        match self {
            Self::Api { source, .. } => {
                if let kube::Error::Api(status) = source.as_ref() {
                    status.message.clone()
                } else {
                    crate::cache::telling(source.as_ref())
                }
            }
            Self::Deadline { .. } => format!("timed out after {CALL_DEADLINE:?}"),
            Self::NotLeading { .. } => "another replica is the leader".to_owned(),
        }
    }

    /// True where the server answered, and this write is what it did not like.
    #[must_use]
    pub fn is_answer(&self) -> bool {
        matches!(self, Self::Api { source, .. } if matches!(source.as_ref(), kube::Error::Api(_)))
    }

    /// The HTTP status of the server's answer; `None` where it did not answer.
    #[must_use]
    pub fn code(&self) -> Option<u16> {
        if let Self::Api { source, .. } = self
            && let kube::Error::Api(status) = source.as_ref()
        {
            Some(status.code)
        } else {
            None
        }
    }

    /// True where the object is another than the one the write was made from: read it again.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Api { source, .. } if matches!(source.as_ref(), kube::Error::Api(s) if s.code == 409))
    }

    /// Whether the API server or one of its webhooks is down or overloaded, so that the error says nothing about the object.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        match self.code() {
            None => !self.is_not_leading(),
            // The API server also returns 500 for a field that the schema lacks.
            Some(500) => self.words().contains("failed calling webhook"),
            Some(code) => matches!(code, 429 | 502..=504),
        }
    }

    /// True where nothing was sent because another replica leads.
    #[must_use]
    pub fn is_not_leading(&self) -> bool {
        matches!(self, Self::NotLeading { .. })
    }
}
