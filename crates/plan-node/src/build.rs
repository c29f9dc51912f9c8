//! What a node holds in build mode, in which noverlay creates the OVN topology itself.
//! In: a snapshot. Out: Northbound and Southbound rows, bridge flows, kernel entries and nftables rules.
//! Invariant: every function is pure. Not here: adopt mode (`adopt`), and what both modes import (`learn`).

pub mod bridge;
pub mod fallbacks;
mod host_guard;
pub mod kernel;
pub mod nft;
mod nft_syntax;
pub mod north;
pub mod selection;
pub mod south;
pub(crate) mod tunnel_routes;
mod untracked;
