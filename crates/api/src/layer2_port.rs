//! `noverlay.io/v1alpha1` Layer2Port: a node's claim to a pod's addresses on a Layer 2 network.

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// Reserves a pod's addresses on a Layer 2 network. The object's name is the network's ID and the port's tunnel key, which determines the addresses.
#[derive(
    CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq,
)]
#[kube(
    group = "noverlay.io",
    version = "v1alpha1",
    kind = "Layer2Port",
    plural = "layer2ports",
    singular = "layer2port",
    printcolumn = r#"{"name":"Network","type":"string","jsonPath":".spec.network"}"#,
    printcolumn = r#"{"name":"Addresses","type":"string","jsonPath":".spec.addresses"}"#,
    printcolumn = r#"{"name":"Pod","type":"string","jsonPath":".spec.pod"}"#,
    printcolumn = r#"{"name":"Node","type":"string","jsonPath":".spec.node"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
pub struct Layer2PortSpec {
    /// The network's name.
    pub network: String,
    /// The pod's addresses, separated by commas. For information only.
    pub addresses: String,
    /// The pod, as `NAMESPACE/NAME`.
    pub pod: String,
    /// The pod's node.
    pub node: String,
    /// That node's OVN chassis.
    pub chassis: String,
}
