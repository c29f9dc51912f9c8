//! `frrk8s.metallb.io/v1beta1` FRRConfiguration, every field of it.
//! In and out: the object. Invariant: the same schema as frr-k8s's, so that an object means the same to both.
//! Not here: translation (`decode_frr`, `encode_frr`), merging (`frr`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{CustomResource, KubeSchema};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Part of the FRR configuration of the selected nodes.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "frrk8s.metallb.io",
    version = "v1beta1",
    kind = "FRRConfiguration",
    plural = "frrconfigurations",
    singular = "frrconfiguration",
    namespaced,
    status = "FRRConfigurationStatus",
    printcolumn = r#"{"name":"Node","type":"string","jsonPath":".spec.nodeSelector.matchLabels.kubernetes\\.io/hostname"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
pub struct FRRConfigurationSpec {
    /// BGP configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bgp: Option<Bgp>,
    /// Raw FRR configuration, appended to the generated configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raw: Option<RawConfig>,
    /// Selects the nodes. An empty selector selects all nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<LabelSelector>,
}

/// Unused.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct FRRConfigurationStatus {}

/// `spec.bgp`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Bgp {
    /// BGP routers, one per VRF.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50))]
    pub routers: Option<Vec<Router>>,
    /// BFD profiles that neighbors can refer to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bfd_profiles: Option<Vec<BfdProfile>>,
}

/// `spec.raw`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RawConfig {
    /// Raw configurations are appended in ascending order of priority, then by object name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i64>,
    /// Text in frr.conf syntax.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raw_config: Option<String>,
}

/// A BGP router.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Router {
    /// AS number.
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub asn: i64,
    /// BGP router ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The router's VRF. Empty means the default VRF.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vrf: Option<String>,
    /// The router's BGP neighbors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub neighbors: Option<Vec<Neighbor>>,
    /// Prefixes to originate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefixes: Option<Vec<String>>,
    /// VRFs whose routes are imported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub imports: Option<Vec<Import>>,
    /// EVPN configuration. Stored, but not supported by noverlay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "opaque")]
    pub evpn: Option<serde_json::Map<String, serde_json::Value>>,
}

fn opaque(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// A VRF to import routes from.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct Import {
    /// `default` or the name of a VRF.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vrf: Option<String>,
}

/// A BGP neighbor.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Neighbor {
    /// The neighbor's AS number. Set exactly one of asn and dynamicASN.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub asn: Option<i64>,
    /// `internal` or `external`.
    #[serde(
        rename = "dynamicASN",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub dynamic_asn: Option<DynamicAsn>,
    /// The local AS number to present to this neighbor.
    #[serde(rename = "localASN", default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 4_294_967_295_i64))]
    pub local_asn: Option<i64>,
    /// Source address or interface.
    #[serde(
        rename = "sourceaddress",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub source_address: Option<String>,
    /// The neighbor's IP address. Set exactly one of address and interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Interface of an unnumbered neighbor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
    /// TCP port. Defaults to 179.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 16_384))]
    pub port: Option<i32>,
    /// Password in clear text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The Secret that contains the password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub password_secret: Option<SecretReference>,
    /// BGP hold time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_time: Option<String>,
    /// BGP keepalive interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keepalive_time: Option<String>,
    /// Time between connection attempts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(
        validation = Rule::new("duration(self).getSeconds() >= 1 && duration(self).getSeconds() <= 65535").message("connect time should be between 1 seconds to 65535"),
        validation = Rule::new("duration(self).getMilliseconds() % 1000 == 0").message("connect time should contain a whole number of seconds")
    )]
    pub connect_time: Option<String>,
    /// Whether the eBGP neighbor is more than one hop away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ebgp_multi_hop: Option<bool>,
    /// Name of a BFD profile defined in this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bfd_profile: Option<String>,
    /// Enables BGP graceful restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_graceful_restart: Option<bool>,
    /// Routes to advertise to this neighbor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_advertise: Option<ToAdvertise>,
    /// Routes to accept from this neighbor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_receive: Option<ToReceive>,
    /// Has no effect.
    #[serde(rename = "disableMP", default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "false_by_default")]
    pub disable_mp: Option<bool>,
    /// Carries both IP families over one session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "false_by_default")]
    pub dual_stack_address_family: Option<bool>,
    /// `unicast` (default) and `evpn`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "address_families")]
    pub address_families: Option<Vec<String>>,
}

fn false_by_default(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "boolean", "default": false})
}

fn address_families(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "array", "maxItems": 2, "default": ["unicast"], "items": {"type": "string", "enum": ["unicast", "evpn"]}})
}

/// Accepts the neighbor's AS number by relation: the same as the local one (internal) or different (external).
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum DynamicAsn {
    /// Ours.
    Internal,
    /// Any other.
    External,
}

/// A Secret by name.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct SecretReference {
    /// Name of the Secret.
    #[serde(default, skip_serializing_if = "is_default")]
    pub name: String,
    /// Ignored: the daemon's namespace is used.
    #[serde(default, skip_serializing_if = "is_default")]
    pub namespace: String,
}

/// `toAdvertise`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ToAdvertise {
    /// The prefixes to advertise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed: Option<AllowedOut>,
    /// Next hops to advertise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_hop: Option<NextHop>,
    /// Local preference by prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with_local_pref: Option<Vec<LocalPrefPrefixes>>,
    /// Communities by prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with_community: Option<Vec<CommunityPrefixes>>,
}

/// `all` or `filtered`.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum AllowMode {
    /// Everything.
    All,
    /// Only what is listed.
    #[default]
    Filtered,
}

fn mode(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "enum": ["all", "filtered"], "default": "filtered"})
}

/// Prefixes that may be advertised.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct AllowedOut {
    /// Whether to advertise all prefixes of this object's router, or only the listed ones.
    #[serde(default)]
    #[schemars(schema_with = "mode")]
    pub mode: AllowMode,
    /// The prefixes to advertise in filtered mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefixes: Option<Vec<String>>,
}

/// Next hops.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct NextHop {
    /// Next hop for IPv4 routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "ipv4"))]
    pub ipv4: Option<String>,
    /// Next hop for IPv6 routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "ipv6"))]
    pub ipv6: Option<String>,
}

/// A local preference and its prefixes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct LocalPrefPrefixes {
    /// The prefixes that get this local preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1), extend("format" = "cidr"))]
    pub prefixes: Option<Vec<String>>,
    /// The local preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_pref: Option<i32>,
}

/// A community and its prefixes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct CommunityPrefixes {
    /// The prefixes that get this community.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1), extend("format" = "cidr"))]
    pub prefixes: Option<Vec<String>>,
    /// `a:b` or `large:a:b:c`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub community: Option<String>,
}

/// `toReceive`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct ToReceive {
    /// The prefixes to accept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed: Option<AllowedIn>,
}

/// Prefixes that may be received.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct AllowedIn {
    /// Whether to accept all prefixes, or only the listed ones.
    #[serde(default)]
    #[schemars(schema_with = "mode")]
    pub mode: AllowMode,
    /// The prefixes to accept in filtered mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefixes: Option<Vec<PrefixSelector>>,
}

/// A prefix with optional bounds on the prefix length.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct PrefixSelector {
    /// The prefix in CIDR notation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "cidr"))]
    pub prefix: Option<String>,
    /// Maximum prefix length to match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 128))]
    pub le: Option<i32>,
    /// Minimum prefix length to match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 128))]
    pub ge: Option<i32>,
}

/// A BFD profile. Intervals are in milliseconds.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BfdProfile {
    /// Name of the profile.
    pub name: String,
    /// Receive interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 60_000))]
    pub receive_interval: Option<i32>,
    /// Transmit interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 60_000))]
    pub transmit_interval: Option<i32>,
    /// Number of missed packets after which the session is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 2, max = 255))]
    pub detect_multiplier: Option<i32>,
    /// Echo interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 60_000))]
    pub echo_interval: Option<i32>,
    /// Enables echo mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub echo_mode: Option<bool>,
    /// Waits for the peer to start the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passive_mode: Option<bool>,
    /// Minimum TTL of incoming packets. For multihop sessions only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 254))]
    pub minimum_ttl: Option<i32>,
}
