//! `node-setup` on a real kernel and Open vSwitch, in network namespaces.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod bridge;
mod files;
mod harness;
