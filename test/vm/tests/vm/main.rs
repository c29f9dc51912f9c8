//! Tests against a kernel with VRFs, Open vSwitch, or IPv6 disabled, linked as one program.
#![allow(deprecated, reason = "tests may call the released functions")]

mod beside;
mod beside_vrf;
mod cache;
mod changes;
mod dual_homed;
mod encryption;
mod evpn;
mod ipv6_off;
mod isolation;
mod machine;
mod networks_of_users;
mod pods;
mod services;
mod user_networks;
mod vrf;
mod vrf_devices;
mod withdrawn;
