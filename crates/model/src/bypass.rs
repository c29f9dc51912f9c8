//! The names of the router that carries the default network's pod-to-pod traffic past the gateway router (`[gateway] pod-bypass`).

use crate::names::{NetworkName, RouterName};
use crate::nb::{ImportTarget, rtoe};
use crate::ovs::INTEGRATION_BRIDGE;

/// The router.
pub const ROUTER: &str = "noverlay_bypass";
/// Its external switch.
pub const SWITCH: &str = "ext_noverlay_bypass";

/// That switch's localnet port. Names of nodes and networks never start with an underscore.
#[must_use]
pub fn localnet_port(bridge: &str) -> String {
    format!("{bridge}__{ROUTER}")
}

/// The patch port that ovn-controller adds to the external bridge for it.
#[must_use]
pub fn patch_port(bridge: &str) -> String {
    format!("patch-{}-to-{INTEGRATION_BRIDGE}", localnet_port(bridge))
}

/// The destination of the copies of imported routes.
#[must_use]
pub fn target() -> ImportTarget {
    let router = RouterName::from(ROUTER);
    ImportTarget {
        network: NetworkName::default_network(),
        output_port: rtoe(&router),
        router,
    }
}
