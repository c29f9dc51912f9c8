//! Adopt mode on three simulated nodes, with the real state machine and the real cluster planner.
//! In: scripts and seeds. Out: failed tests. Invariant: time is simulated, and the datapath follows only from applied plans.
//! Not here: real OVN, FRR and kernels (the lab).
#![allow(deprecated, reason = "tests may call the released functions")]
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise, and prints what led to it"
)]

mod agent;
mod cluster;
mod datapath;
mod host;
mod manager;
mod scripts;
mod seeded;
