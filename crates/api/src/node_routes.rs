//! `noverlay.io/v1alpha1` NodeRoutes: what one node really has, written by its agent.
//! In and out: the object, named after the node. Invariant: written on change only; lists are bounded.
//! Not here: the evaluation over all nodes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use model::Cause;
use model::gap::{Absence, Gap};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One node's routes, probe results and faults. The spec is empty.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "noverlay.io",
    version = "v1alpha1",
    kind = "NodeRoutes",
    plural = "noderoutes",
    singular = "noderoutes",
    status = "NodeRoutesStatus",
    printcolumn = r#"{"name":"Expected","type":"integer","jsonPath":".status.networks[0].expected"}"#,
    printcolumn = r#"{"name":"Kernel","type":"integer","jsonPath":".status.networks[0].inKernel"}"#,
    printcolumn = r#"{"name":"OVN","type":"integer","jsonPath":".status.networks[0].inOvn"}"#,
    printcolumn = r#"{"name":"Ready","type":"string","jsonPath":".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name":"Reason","type":"string","jsonPath":".status.conditions[?(@.type==\"Ready\")].reason"}"#,
    printcolumn = r#"{"name":"Mode","type":"string","jsonPath":".status.mode","priority":1}"#,
    printcolumn = r#"{"name":"Direct","type":"integer","jsonPath":".status.networks[0].paths.direct","priority":1}"#,
    printcolumn = r#"{"name":"Host","type":"integer","jsonPath":".status.networks[0].paths.host","priority":1}"#,
    printcolumn = r#"{"name":"Tunnel","type":"integer","jsonPath":".status.networks[0].paths.tunnel","priority":1}"#,
    printcolumn = r#"{"name":"Unreachable","type":"integer","jsonPath":".status.networks[0].paths.unreachable","priority":1}"#,
    printcolumn = r#"{"name":"Version","type":"string","jsonPath":".status.version","priority":1}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
pub struct NodeRoutesSpec {}

/// The routes of each network on this node.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NodeRoutesStatus {
    /// One entry per network.
    // Also where there is none: by a status without it the API server would take the last one away and then find no object there.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub networks: Vec<NetworkRoutes>,
    /// The node-agent's mode, adopt or build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// The node-agent's version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The readiness checks that fail while AgentReady has the reason NotReady.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_checks: Vec<String>,
    /// Build mode: one entry per network that has the annotation noverlay.io/tunnel.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tunnels: Vec<TunnelStep>,
    /// The node's conditions, including AgentReady, OvnApplied and Ready. Most others are absent unless they are False.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// How far the node has followed a network's annotation noverlay.io/tunnel.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TunnelStep {
    /// Name of the network.
    pub network: String,
    /// The annotation's value.
    pub step: String,
    /// Why some peer is not reached by the preferred path. Absent if all are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
}

/// A value of `status.mode`.
pub const MODE_ADOPT: &str = "adopt";
/// A value of `status.mode`.
pub const MODE_BUILD: &str = "build";

/// A node condition: False while the node-agent lacks a database session or is not ready for another reason.
pub const AGENT_READY: &str = "AgentReady";
/// A reason of [`AGENT_READY`]: no session with the OVN Northbound database.
pub const NORTHBOUND_DOWN: &str = Cause::NorthboundDown.name();
/// A reason of [`AGENT_READY`]: no session with the OVN Southbound database.
pub const SOUTHBOUND_DOWN: &str = Cause::SouthboundDown.name();
/// A reason of [`AGENT_READY`]: no session with the Open vSwitch database.
pub const SWITCH_DATABASE_DOWN: &str = Cause::SwitchDatabaseDown.name();
/// A reason of [`AGENT_READY`]: the message has the reasons of `/readyz`.
pub const NOT_READY: &str = Cause::NotReady.name();

/// A node condition: False while OVN does not process the node-agent's writes, and Unknown without the databases.
pub const OVN_APPLIED: &str = "OvnApplied";
/// A reason of [`OVN_APPLIED`]: `sb_cfg` is behind `nb_cfg` and does not advance.
pub const NORTHD_STALLED: &str = Cause::NorthdStalled.name();
/// A reason of [`OVN_APPLIED`]: ovn-controller is behind `sb_cfg` and does not advance.
pub const CONTROLLER_STALLED: &str = Cause::ControllerStalled.name();

/// A node condition: False while new pods get no address, or their CNI requests fail. It does not affect [`AGENT_READY`].
pub const PODS_ATTACHABLE: &str = "PodsAttachable";

/// A node condition: False if another condition in the object is False, a route is missing, or a subnet is unreachable.
pub const READY: &str = "Ready";
/// A reason of [`READY`]: a subnet of another node has no route.
pub const ROUTE_MISSING: &str = Cause::RouteMissing.name();
/// A reason of [`READY`]: probes show that pods cannot reach a subnet of another node.
pub const PEERS_UNREACHABLE: &str = Cause::PeersUnreachable.name();

/// A condition's type: False while routes are retained because too many would go at once.
pub const WITHDRAWALS_PROCESSED: &str = "WithdrawalsProcessed";
/// A condition's type: False while a network has more routes than it may.
pub const WITHIN_LIMITS: &str = "WithinLimits";

/// A condition's type: False while a node does not build a network as it is declared, and why.
pub const BUILT: &str = "Built";

/// A condition's type: False while packets as large as pods may send do not pass to other nodes.
pub const PATHS_CARRY_MTU: &str = "PathsCarryMtu";

/// A condition's type: False while probes from the pod subnet to another node fail.
pub const PATHS_VERIFIED: &str = "PathsVerified";

/// One network on one node.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NetworkRoutes {
    /// Name of the network.
    pub name: String,
    /// Number of subnets of other nodes that must be reachable.
    pub expected: i32,
    /// Number of expected subnets that have a kernel route.
    pub in_kernel: i32,
    /// Number of expected subnets that are routed in OVN.
    pub in_ovn: i32,
    /// Number of routes imported into OVN for destinations inside the network. Other destinations appear only in
    /// metrics.
    pub imported: i32,
    /// Number of destinations inside the network that are retained after the kernel lost them, because FRR is down or restarting
    /// or after a mass withdrawal.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub retained: i32,
    /// Hash of the other nodes' subnets and their routes in the kernel and in OVN.
    pub digest: String,
    /// The first ten subnets that lack a route: the node, the subnet, and where the route is missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// The entries of `missing`, for programs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_routes: Vec<MissingRoute>,
    /// The nodes to which the path MTU is too small. Present while `PathsCarryMtu` is False.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub narrow_paths: Option<NarrowPaths>,
    /// Destinations inside the network that are not imported, counted by reason. Other destinations appear only in metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<SkippedRoutes>,
    /// The paths to other nodes' pods. Absent if probes are disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paths: Option<Paths>,
    /// `WithinLimits` is False while the network exceeds its route limit. `WithdrawalsProcessed` is False while routes are
    /// retained after a mass withdrawal. `Built` is False while the network is not built on this node as declared.
    /// `PathsCarryMtu` is False while the path MTU to another node is too small, and Unknown if it cannot be probed. A condition
    /// is absent until it first becomes False or Unknown, except `PathsVerified`, which is False while probes from the pod
    /// subnet to another node fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "the signature that serde asks for"
)]
fn is_zero(number: &i32) -> bool {
    *number == 0
}

/// A subnet of another node that lacks a route.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MissingRoute {
    /// Name of the other node.
    pub node: String,
    /// Pod subnet of the other node.
    pub subnet: String,
    /// Whether the kernel has a route. Absent while the Northbound database is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_kernel: Option<bool>,
    /// Whether OVN has a route. Absent while the Northbound database is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_ovn: Option<bool>,
}

impl<N: ToString> From<&Gap<N>> for MissingRoute {
    fn from(gap: &Gap<N>) -> Self {
        let is_known = gap.absence != Absence::Unknown;
        Self {
            node: gap.node.to_string(),
            subnet: gap.subnet.to_string(),
            in_kernel: is_known.then_some(gap.absence == Absence::Ovn),
            in_ovn: is_known.then_some(gap.absence == Absence::Kernel),
        }
    }
}

/// The nodes that full-size pod packets do not reach.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct NarrowPaths {
    /// Number of such nodes.
    pub count: i32,
    /// The first ten of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

/// Routes that are not imported.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SkippedRoutes {
    /// Why the routes are not imported.
    pub reason: String,
    /// Number of routes skipped for this reason.
    pub count: i32,
    /// The first three skipped destinations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<String>,
}

/// The paths to other nodes' pods.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Paths {
    /// Number of subnets reached through a gateway router.
    pub direct: i32,
    /// Number of subnets reached through the host's routing table.
    pub host: i32,
    /// Number of subnets reached through the tunnel.
    pub tunnel: i32,
    /// Number of failed paths. A subnet can have two.
    pub failed: i32,
    /// The first ten failed paths.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<PathFailure>,
    /// Number of subnets that pods cannot reach by the path in effect.
    #[serde(default)]
    pub unreachable: i32,
    /// The first ten nodes with an unreachable subnet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable_nodes: Vec<String>,
}

/// A path that failed its probes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PathFailure {
    /// Name of the other node.
    pub node: String,
    /// Pod subnet of the other node.
    pub subnet: String,
    /// The path, direct, host or tunnel.
    pub path: String,
    /// The most likely cause.
    pub cause: String,
    /// The prefixes that non-BGP routes divert, if other addresses are unaffected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diverted: Vec<String>,
}
