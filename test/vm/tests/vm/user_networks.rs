//! Pods on namespaced, Layer 2 and VRF-lite networks (`test/services/traffic`).

use crate::services::every_path_works;

#[test]
fn pods_work_with_the_local_gateway() {
    every_path_works("local", "--only tenant_networks layer2_pods vrf_lite");
}
