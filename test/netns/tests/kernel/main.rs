//! Tests against the kernel and Open vSwitch, in network namespaces, linked as one program.
#![allow(deprecated, reason = "tests may call the released functions")]

mod beside;
mod cache;
mod dump;
mod events;
mod filter;
mod firewall;
mod flows;
mod foreign_routes;
mod forwarding;
mod paths;
mod routes;
mod steering;
mod watch;
mod write;
