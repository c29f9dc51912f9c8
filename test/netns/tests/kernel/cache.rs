//! The connection cache on a node with plain veth pairs, which routes and translates with the kernel alone.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "tests stop at the first unexpected value"
)]

mod connections;
mod forgery;
mod node;
mod verdicts;
