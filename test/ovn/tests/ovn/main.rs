//! Tests against real OVN databases and ovn-northd, linked as one program.
#![allow(deprecated, reason = "tests may call the released functions")]

mod beside;
mod beside_users;
mod cuts;
mod direct;
mod discovery;
mod egress;
mod features;
mod following;
mod global;
mod imports;
mod layer2;
mod migrated;
mod northd;
mod repair;
mod services;
mod south;
mod switch;
mod topology;
