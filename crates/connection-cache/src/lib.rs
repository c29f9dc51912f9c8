//! A tc-BPF program that repeats, for one second, what the node did to a connection's last packet.
//!
//! In: the indexes of devices. Out: attached programs, conntrack sysctls and counters.
//! Invariant: nothing is pinned, so the kernel detaches the programs when this process ends.
//! Not here: which hosts and devices may use the cache, and when its entries must end (`node-agent`).

mod error;
mod programs;
mod sysctls;
mod table;

pub use error::Error;
pub use programs::{Cache, Role};
pub use sysctls::Sysctls;
pub use table::{Counters, LEASE, Table};
