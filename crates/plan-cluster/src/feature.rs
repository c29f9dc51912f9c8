//! The features that need an overlay.

/// Kinds of objects that ask for such a feature; all of `k8s.ovn.org/v1` but the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// EgressIP.
    EgressIp,
    /// EgressService.
    EgressService,
    /// AdminPolicyBasedExternalRoute: external gateways.
    ExternalGateway,
    /// ClusterNetworkConnect: networks that are connected with each other.
    NetworkConnect,
    /// A Namespace with multicast.
    Multicast,
}

impl Feature {
    /// `apiVersion` and `kind` of its objects.
    #[must_use]
    pub fn kind(self) -> (&'static str, &'static str) {
        match self {
            Self::EgressIp => ("k8s.ovn.org/v1", "EgressIP"),
            Self::EgressService => ("k8s.ovn.org/v1", "EgressService"),
            Self::ExternalGateway => ("k8s.ovn.org/v1", "AdminPolicyBasedExternalRoute"),
            Self::NetworkConnect => ("k8s.ovn.org/v1", "ClusterNetworkConnect"),
            Self::Multicast => ("v1", "Namespace"),
        }
    }

    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::EgressIp => "EgressIP",
            Self::EgressService => "EgressService",
            Self::ExternalGateway => "an external gateway",
            Self::NetworkConnect => "connecting networks",
            Self::Multicast => "multicast (annotation k8s.ovn.org/multicast-enabled)",
        }
    }
}
