//! Tests against a real FRR, linked as one program.

mod compare;
mod conformance;
mod fabric;
mod originates;
