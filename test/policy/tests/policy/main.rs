//! Tests the NetworkPolicy component between a real API server and a real ovn-northd. `ovn-trace` evaluates the ACLs.
#![allow(deprecated, reason = "tests may call the released functions")]
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test")]

mod accepted;
mod admin;
mod fixture;
mod lifecycle;
mod remote_pods;
mod semantics;
