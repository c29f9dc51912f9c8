//! EgressIP on the kernel datapath, for the default network and a user-defined one.

#[test]
fn two_networks_share_an_address_that_fails_over() {
    crate::services::every_path_works(
        "local --network red=10.150.0.0/16/24+fd50::/48/64",
        "--only egress_ip egress_bgp",
    );
}
