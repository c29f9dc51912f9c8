//! `frrk8s.metallb.io/v1beta1` FRRNodeState and BGPSessionState.
//! In and out: the objects. Invariant: fields, names and labels are frr-k8s's, so that its users find them.
//! Not here: FRR's own JSON (`frr-edge`).

pub mod bootstrap;
pub mod evidence;
pub mod loaded;
pub mod peers;

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// Label that names the node of a BGPSessionState.
pub const LABEL_NODE: &str = "frrk8s.metallb.io/node";
/// Label that names the peer.
pub const LABEL_PEER: &str = "frrk8s.metallb.io/peer";
/// Label that names the VRF.
pub const LABEL_VRF: &str = "frrk8s.metallb.io/vrf";

/// The state of FRR on one node. The spec is empty.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "frrk8s.metallb.io",
    version = "v1beta1",
    kind = "FRRNodeState",
    plural = "frrnodestates",
    singular = "frrnodestate",
    status = "FRRNodeStateStatus",
    printcolumn = r#"{"name":"Conversion","type":"string","jsonPath":".status.lastConversionResult"}"#,
    printcolumn = r#"{"name":"Reload","type":"string","jsonPath":".status.lastReloadResult"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
pub struct FRRNodeStateSpec {}

/// The state of FRR on the node.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct FRRNodeStateStatus {
    /// The running configuration, with passwords redacted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_config: Option<String>,
    /// `success`, or `failed: ` and the reason why the FRRConfigurations cannot be merged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_conversion_result: Option<String>,
    /// `success`, or the error from the last reload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reload_result: Option<String>,
}

/// The state of one BGP session. The spec is empty.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "frrk8s.metallb.io",
    version = "v1beta1",
    kind = "BGPSessionState",
    plural = "bgpsessionstates",
    singular = "bgpsessionstate",
    namespaced,
    status = "BGPSessionStateStatus",
    printcolumn = r#"{"name":"Node","type":"string","jsonPath":".status.node"}"#,
    printcolumn = r#"{"name":"Peer","type":"string","jsonPath":".status.peer"}"#,
    printcolumn = r#"{"name":"VRF","type":"string","jsonPath":".status.vrf"}"#,
    printcolumn = r#"{"name":"BGP","type":"string","jsonPath":".status.bgpStatus"}"#,
    printcolumn = r#"{"name":"BFD","type":"string","jsonPath":".status.bfdStatus"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
pub struct BGPSessionStateSpec {}

/// The state of one BGP session.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BGPSessionStateStatus {
    /// Idle, Connect, Active, OpenSent, OpenConfirm or Established.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bgp_status: Option<String>,
    /// Up, Down or N/A.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bfd_status: Option<String>,
    /// Name of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The BGP peer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The session's VRF. Empty means the default VRF.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vrf: Option<String>,
}
