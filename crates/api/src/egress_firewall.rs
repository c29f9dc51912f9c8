//! `k8s.ovn.org/v1` EgressFirewall.
//! Invariant: the fields are those of OVN-Kubernetes. Not here: decoding the rules (`agent-policy`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// Limits the connections that a namespace's pods open to addresses outside their network.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "k8s.ovn.org",
    version = "v1",
    kind = "EgressFirewall",
    plural = "egressfirewalls",
    singular = "egressfirewall",
    namespaced,
    status = "EgressFirewallStatus",
    validation = Rule::new("self.metadata.name == 'default'").message("metadata.name must be default"),
    printcolumn = r#"{"name":"EgressFirewall Status","type":"string","jsonPath":".status.status"}"#
)]
pub struct EgressFirewallSpec {
    /// The first matching rule decides. A connection that matches none is allowed.
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub egress: Vec<EgressFirewallRule>,
}

/// Allows or denies connections to one destination.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct EgressFirewallRule {
    /// Allow or Deny.
    #[serde(rename = "type")]
    #[schemars(regex(pattern = "^(Allow|Deny)$"))]
    pub action: String,
    /// The destination. Set exactly one field.
    pub to: EgressFirewallDestination,
    /// Without ports, the rule matches all protocols.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<Vec<EgressFirewallPort>>,
}

/// The destination of a rule.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("minProperties" = 1, "maxProperties" = 1))]
pub struct EgressFirewallDestination {
    /// An IPv4 or IPv6 CIDR.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cidr_selector: Option<String>,
    /// A DNS name. A leading `*.` stands for one label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns_name: Option<String>,
    /// Selects the addresses of nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<LabelSelector>,
}

/// A destination port.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct EgressFirewallPort {
    /// TCP, UDP or SCTP.
    #[schemars(regex(pattern = "^(TCP|UDP|SCTP)$"))]
    pub protocol: String,
    /// Without a number, all ports of the protocol match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_535))]
    pub port: Option<i32>,
}

/// Whether the rules can be enforced as written.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct EgressFirewallStatus {
    /// A summary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// The problems of the rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub messages: Option<Vec<String>>,
}
