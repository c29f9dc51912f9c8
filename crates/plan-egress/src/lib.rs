//! Plans one node's part of EgressIP.
//!
//! ```text
//!  pod -> cluster router policy -> transit switch -> the address's own port -> egress node's kernel: SNAT -> its routes
//! ```
//!
//! The port identifies the address, so an egress node forwards without knowledge of pods, and every gateway mode uses the same path.
//! Invariant: a selected pod's external traffic reaches such a port or is dropped.
#![cfg_attr(test, allow(deprecated))]

pub mod claims;
mod compat;
pub mod host;
pub mod hosting;
pub mod neighbor;
pub mod qos;
mod site;
pub mod stale;
pub mod steering;
#[cfg(test)]
mod tests;

pub use site::Site;
