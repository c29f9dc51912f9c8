//! Finds the nodes' BGP peers, for the fabric guard.

pub use api::frr_state::peers::{decode, from_annotations};
