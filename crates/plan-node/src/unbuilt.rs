//! Why a network is not built as declared.
//! In: a planner's reason. Out: the reason and message of the condition `Built`.
//! Invariant: a pending check is not a finding. Not here: writing the condition (the node-agent).

use model::Problem;

/// Reason for a network whose state on the node could not be read. It is still where the last report says.
pub const NOT_LOOKED_AT: &str = "NotLookedAt";

const PENDING: &str = "the prerequisites have not been checked yet";

/// Why a network is not built as declared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unbuilt {
    /// CamelCase.
    pub reason: &'static str,
    /// One sentence.
    pub message: String,
}

impl Unbuilt {
    /// Something could not be read.
    #[must_use]
    pub fn unreadable(message: impl Into<String>) -> Self {
        Self {
            reason: NOT_LOOKED_AT,
            message: message.into(),
        }
    }

    /// A check was requested and has no result yet.
    #[must_use]
    pub fn pending() -> Self {
        Self::unreadable(PENDING)
    }

    /// Whether this is [`Unbuilt::pending`]. The last report then stays as it is.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.reason == NOT_LOOKED_AT && self.message == PENDING
    }
}

impl From<Problem> for Unbuilt {
    fn from(problem: Problem) -> Self {
        Self {
            reason: problem.reason,
            message: problem.message,
        }
    }
}
