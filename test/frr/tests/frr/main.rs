//! Tests against a real FRR, linked as one program.
#![allow(deprecated, reason = "tests may call the released functions")]

mod compare;
mod conformance;
mod fabric;
mod originates;
