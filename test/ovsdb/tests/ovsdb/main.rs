//! Tests against a real ovsdb-server, linked as one program.

mod faults;
mod replica;
mod slow;
mod tls;
mod transact;
mod wire;
