//! A Service as the API server sends it, without `status.conditions`.
//!
//! The API server accepts conditions that `k8s-openapi` cannot decode, and one such Service would fail every listing.

use k8s_openapi::api::core::v1::{LoadBalancerStatus, Service, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

/// The parts of a Service that the node-agent reads.
#[derive(Debug, Clone, Default, Deserialize, kube::Resource)]
#[resource(inherit = Service)]
pub struct ServiceObject {
    /// `metadata`.
    #[serde(default)]
    pub metadata: ObjectMeta,
    /// `spec`.
    pub spec: Option<ServiceSpec>,
    /// `status`.
    pub status: Option<ServiceStatus>,
}

/// A Service's `status`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceStatus {
    /// `status.loadBalancer`.
    pub load_balancer: Option<LoadBalancerStatus>,
}
