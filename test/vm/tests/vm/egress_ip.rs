//! EgressIP on the kernel datapath, for the default network and a user-defined one.

#[test]
fn two_networks_share_an_address_that_fails_over() {
    crate::services::every_path_works(
        "local --network red=10.150.0.0/16/24+fd50::/48/64",
        "--only egress_ip egress_bgp",
    );
}

/// The userspace datapath has no tunnels without an uplink.
#[test]
fn an_address_fails_over_without_an_uplink() {
    crate::services::every_path_works("local --transport geneve", "--no-uplink --only egress_ip");
}
