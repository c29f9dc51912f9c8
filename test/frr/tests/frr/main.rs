//! Tests against a real FRR, linked as one program.
#![allow(deprecated, reason = "tests may call the released functions")]

mod compare;
mod conformance;
mod evpn;
mod fabric;
mod originates;
