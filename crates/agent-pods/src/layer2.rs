//! Addresses on Layer 2 networks, where all nodes share one subnet.
//!
//! A node claims a tunnel key, and with it the addresses, by creating the Layer2Port of that name. The API server lets only one
//! succeed. The claim is created before the pod's port and deleted after it, and other nodes build their remote ports from it.

pub(crate) mod claims;
pub(crate) mod plan;
mod pool;
#[cfg(test)]
mod tests;
