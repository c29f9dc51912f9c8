//! A leaf-spine underlay: `up --racks` and `--dual-homed`.
//!
//! ```text
//!  API server -- outside -- spine          the core segment, with the addresses of a lab without racks
//!                          /     \
//!                      leaf1     leaf2     with --dual-homed: leaf1a, leaf1b, leaf2a, leaf2b
//!                      /   \       |
//!                     n1   n3      n2      one subnet per rack, or a loopback address and a link to each leaf
//! ```
//! Invariant: every link of a node crosses the underlay's bridge, so captures and faults work as without racks.

pub(crate) mod cuts;
pub(crate) mod layout;
pub(crate) mod objects;
pub(crate) mod routers;
pub(crate) mod routes;
mod streams;
pub(crate) mod wiring;
