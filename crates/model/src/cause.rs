//! The catalog of causes that `status`, `check`, `why` and `RoutesReady` share.
//! In: a reason's name. Out: its rank, scope, step, fix and troubleshooting section.
//! Invariant: every documented reason of NodeRoutes has a row. Not here: finding causes.

mod catalog;
mod entry;

pub use catalog::Cause;
pub use entry::{Area, Entry, Scope, Step};
