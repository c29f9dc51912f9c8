//! The IDs that match answers to their requests.

use std::collections::BTreeMap;

use model::NetworkName;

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

/// The answer to request `id`, if there is one.
pub(super) fn answer<'a, T>(
    answers: &'a ByNetwork<T>,
    network: &NetworkName,
    id: RequestId,
) -> Option<&'a T> {
    let answer = answers.get(network).filter(|answer| answer.id == id);
    answer.map(|answer| &answer.value)
}
