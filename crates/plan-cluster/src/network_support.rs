//! Reports the fields of a user-defined network that noverlay's CNI plugin does not implement.

pub use crate::compat::network_support::*;
use model::intent::Condition;
use model::transport::NetworkTransport;
use model::user_network::{ClusterUserDefinedNetwork, NO_OVERLAY, layer2};

/// The condition's type. It is False or absent.
pub const CONDITION: &str = "FeaturesSupported";

/// The condition, if the network asks for something that its pods will not get.
#[must_use]
pub fn unsupported(
    cudn: &ClusterUserDefinedNetwork,
    transport: &NetworkTransport,
) -> Option<Condition> {
    let network = cudn.network.as_ref().ok()?;
    let (reason, message) = if !network.primary {
        (
            "SecondaryNetworkNotSupported",
            "role is Secondary, but pods cannot join secondary networks; allowed: Primary"
                .to_owned(),
        )
    } else if let Some(why) = layer2::unsupported(network) {
        ("LayoutNotSupported", why)
    } else if !transport.can_change() && cudn.annotations.contains_key(NO_OVERLAY) {
        (
            "TransportChangeNotSupported",
            format!(
                "annotation {NO_OVERLAY} cannot change the transport of an {} network; remove it",
                transport.name()
            ),
        )
    } else if network.layer2.persistent_ips {
        (
            "PersistentIPsNotSupported",
            "ipam.lifecycle is Persistent, but every new pod gets new addresses, so virtual machines cannot migrate; allowed: absent".to_owned(),
        )
    } else {
        return None;
    };
    Some(
        Condition {
            kind: CONDITION,
            status: false,
            reason: reason.to_owned(),
            message,
        }
        .fitted(),
    )
}
