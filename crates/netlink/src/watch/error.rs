//! The error that all subscriptions share.

/// Why there is no subscription.
#[derive(Debug, thiserror::Error)]
#[error("cannot subscribe to kernel events")]
pub struct WatchError(#[source] pub(crate) std::io::Error);
