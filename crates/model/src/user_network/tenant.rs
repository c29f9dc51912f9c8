//! Namespaced UserDefinedNetworks. Planners treat one as a ClusterUserDefinedNetwork with the name `NAMESPACE/NAME`.

use super::{CUDN_PREFIX, UserTransport};
use crate::address::Prefix;
use crate::names::{NetworkName, ObjectKey};
use crate::network::{Advertised, Network};

/// The kind.
pub const KIND: &str = "UserDefinedNetwork";
/// The annotation of a namespace with the ranges that its network may advertise.
pub const ADVERTISED_SUBNETS: &str = "noverlay.io/advertised-subnets";
/// The label that distinguishes noverlay's NetworkAttachmentDefinitions for this kind from OVN-Kubernetes'.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "noverlay");

/// The annotations of a namespace, or what is wrong with each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// [`ADVERTISED_SUBNETS`].
    pub subnets: Result<Vec<Prefix>, String>,
    /// [`super::NO_OVERLAY`].
    pub transport: Option<Result<UserTransport, String>>,
}

/// The key of the object with this name, of either kind.
#[must_use]
pub fn key_of(name: &str) -> ObjectKey {
    let (namespace, name) = name.split_once('/').unwrap_or(("", name));
    ObjectKey::new(namespace, name)
}

/// The kind of the object with this name.
#[must_use]
pub fn kind_of(name: &str) -> &'static str {
    if name.contains('/') {
        KIND
    } else {
        "ClusterUserDefinedNetwork"
    }
}

/// The network of the object with this name.
#[must_use]
pub fn network_of(name: &str) -> NetworkName {
    match name.split_once('/') {
        Some((namespace, name)) => format!("{namespace}_{name}").into(),
        None => format!("{CUDN_PREFIX}{name}").into(),
    }
}

/// The inverse of [`network_of`].
#[must_use]
pub fn object_of(network: &NetworkName) -> Option<String> {
    if is_namespaced(network) {
        return Some(network.as_str().replace('_', "/"));
    }
    network
        .as_str()
        .strip_prefix(CUDN_PREFIX)
        .map(str::to_owned)
}

/// Whether the network is a UserDefinedNetwork's. Names of objects contain no underscore.
#[must_use]
pub fn is_namespaced(network: &NetworkName) -> bool {
    network.as_str().matches('_').count() == 1
}

/// Whether a tenant has chosen the network's addresses without approval. They may then also belong to any external host.
#[must_use]
pub fn is_private(network: &Network) -> bool {
    is_namespaced(&network.name)
        && network.advertised == Advertised::default()
        && network.transport.no_overlay().is_none()
}
