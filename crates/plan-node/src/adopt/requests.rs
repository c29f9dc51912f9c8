//! The slow reads that the state machine requests from background tasks.
//! In: what a network needs next. Out: requests, and the IDs that match answers to them.
//! Invariant: an ID is issued for one network ID and one stay at a step, and is never reused. An answer with another ID counts as
//! no answer, so nothing that was read before a request was made can satisfy it. Not here: the reads (the node-agent).

use model::Network;

pub(super) use crate::adopt::tagged::answer;
pub use crate::adopt::tagged::{ByNetwork, RequestId, Tagged};
use crate::adopt::{preflight, withdrawal};

/// What is to be read, repeatedly, until the request disappears.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Requests {
    /// What an earlier process left of these networks.
    pub recovery: ByNetwork<Network>,
    /// Whether the host can take these networks.
    pub preflight: ByNetwork<preflight::Request>,
    /// Whether FRR still advertises these subnets.
    pub withdrawal: ByNetwork<withdrawal::Request>,
}
