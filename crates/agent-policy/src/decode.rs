//! Decodes Kubernetes objects into the planner's inputs.

pub mod pod;
pub mod policy;

use plan_policy::Protocol;

/// A `resourceVersion` as a number. Versions of one resource type can be compared.
pub(crate) fn version(text: Option<&str>) -> u64 {
    text.and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// A `protocol` field, which defaults to TCP.
fn protocol(text: Option<&str>) -> Result<Protocol, String> {
    match text {
        None | Some("TCP") => Ok(Protocol::Tcp),
        Some("UDP") => Ok(Protocol::Udp),
        Some("SCTP") => Ok(Protocol::Sctp),
        Some(other) => Err(format!("protocol: {other:?} is not one of TCP, UDP, SCTP")),
    }
}
