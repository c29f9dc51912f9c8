//! Tests against a kernel with VRFs, Open vSwitch, or IPv6 disabled, linked as one program.

mod beside;
mod beside_vrf;
mod changes;
mod dual_homed;
mod egress_ip;
mod ipv6_off;
mod isolation;
mod layer2;
mod machine;
mod networks_of_users;
mod pods;
mod services;
mod transport;
mod user_networks;
mod vrf;
mod vrf_devices;
mod vrf_lite;
mod withdrawn;
