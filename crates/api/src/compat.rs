//! Released items that have a successor. No product code calls them.

use model::user_network::ClusterUserDefinedNetwork;
use serde::Serialize;

/// Reads an object, and puts an EVPN network's settings into its annotations.
#[must_use]
#[deprecated(note = "use `read_network`")]
pub fn read_cudn_with_evpn(object: &impl Serialize) -> ClusterUserDefinedNetwork {
    let (mut cudn, transport) = crate::decode_network::evpn::with_evpn(object);
    cudn.annotations.extend(transport.annotation());
    cudn
}

pub(crate) mod nad {
    use std::collections::BTreeMap;

    use model::user_network::UserNetwork;
    use model::{NetworkName, ObjectKey};

    /// `spec.config` of an object without annotations.
    #[must_use]
    #[deprecated(note = "use `annotated_config`")]
    pub fn config(name: &NetworkName, network: &UserNetwork, key: &ObjectKey) -> String {
        crate::nad::annotated_config(name, network, key, &BTreeMap::new())
    }
}
