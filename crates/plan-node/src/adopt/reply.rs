//! Whether bgpd still advertises a subnet.

/// What bgpd says about a subnet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    /// It originates the subnet.
    Advertised,
    /// It does not.
    NotAdvertised,
    /// It runs, but does not answer, answers in an unknown format, or has not read its configuration.
    Silent,
    /// It does not run.
    NotRunning,
    /// Its socket is missing or not accessible, so it may run elsewhere, as in the pod of frr-k8s.
    NoSocket,
    /// It has not been asked yet, or the FRRNodeState cannot tell.
    Unknown,
}
