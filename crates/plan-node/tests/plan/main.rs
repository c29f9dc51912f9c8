//! Plans of the builders' views: tables of rules, and whole plans as text.
//! In: views of `testkit`. Out: failed tests. Invariant: every plan that is looked at is also checked.
//! Not here: the import of routes (`import`).
#![allow(deprecated, reason = "tests may call the released functions")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test"
)]

mod adopt_state;
mod annotations;
mod beside;
mod beside_external;
mod beside_features;
mod beside_prerequisites;
mod beside_users;
mod check;
mod claims;
mod declared;
mod direct;
mod discovery;
mod facts;
mod golden;
mod kernel;
mod layer2;
mod learn;
mod mtu;
mod networks;
mod no_tunnel;
mod overlay;
mod ovnk;
mod paths;
mod probing;
mod render;
mod scripts;
mod services;
mod snapshot;
mod snat;
mod topology;
mod tunnel_probes;
mod undeclared;
