//! The slow reads that the state machine requests from background tasks.
//! In: what a network needs next. Out: requests, and the IDs that match answers to them.
//! Invariant: an ID is issued for one network ID and one stay at a step, and is never reused. An answer with another ID counts as
//! no answer, so nothing that was read before a request was made can satisfy it. Not here: the reads (the node-agent).

use std::collections::BTreeMap;

use model::{Network, NetworkName};

use crate::adopt::{preflight, withdrawal};

/// Identifies a request and its answers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestId(u64);

impl RequestId {
    /// Advances this counter and returns the new ID.
    pub fn issue(&mut self) -> Self {
        self.0 += 1;
        *self
    }
}

/// A request, or an answer with the ID of its request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tagged<T> {
    /// The ID of the request.
    pub id: RequestId,
    /// The content.
    pub value: T,
}

/// Requests or answers, by network.
pub type ByNetwork<T> = BTreeMap<NetworkName, Tagged<T>>;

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

/// The answer to request `id`, if there is one.
pub(super) fn answer<'a, T>(
    answers: &'a ByNetwork<T>,
    network: &NetworkName,
    id: RequestId,
) -> Option<&'a T> {
    let answer = answers.get(network).filter(|answer| answer.id == id);
    answer.map(|answer| &answer.value)
}
