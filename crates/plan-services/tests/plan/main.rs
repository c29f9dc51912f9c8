//! Plans of Services on node n1 (172.30.0.1), which has the default network and the user-defined network `red`.
#![allow(deprecated, reason = "tests may call the released functions")]
#![expect(
    clippy::unwrap_used,
    reason = "tests stop at the first unexpected value"
)]

mod claims;
mod external;
mod fixture;
mod limits;
mod on_host;
mod other_nodes;
mod rows;
mod selection;
