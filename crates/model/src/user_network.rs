//! Networks of users, and the objects around them, as plain values.
//! In: objects decoded by `api`. Out: input of `plan-cluster`.
//! Invariant: what is not served is here with its reason, never absent.
//! Not here: which namespaces a selector finds, ids, conditions.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::address::{ClusterSubnet, Prefix};
use crate::names::{NetworkName, NodeName};
use crate::network::{Advertised, MissingRoute, Network, NoOverlay, Routing, Topology, Transport};
use crate::selector::{LabelSelector, Labels};

pub mod attachment;
pub mod layer2;
pub mod tenant;

pub use attachment::{Attachment, Undescribed};

/// Prefix of the network's name of a ClusterUserDefinedNetwork.
pub const CUDN_PREFIX: &str = "cluster_udn_";
/// Annotation of a ClusterUserDefinedNetwork beside OVN-Kubernetes: the network, which that builds with tunnels, is led past them. JSON
/// with the fields of `spec.network.noOverlay`, such as `{"outboundSNAT":"Enabled","routing":"Managed"}`; written by the admin.
pub const NO_OVERLAY: &str = "noverlay.io/no-overlay";
/// Annotation of a no-overlay ClusterUserDefinedNetwork in adopt mode: `enabled` lets external hosts connect to its pods. It is not a
/// field of [`NO_OVERLAY`], because earlier releases reject unknown fields there and would roll the network back.
pub const EXTERNAL_ACCESS: &str = "noverlay.io/external-access";
/// Join subnets of networks of users that say none, one of each family (OVN-Kubernetes' defaults).
pub const JOIN_SUBNETS: [&str; 2] = ["100.65.0.0/16", "fd99::/64"];

/// Subnets between transit router and gateway routers of primary layer-2 networks, one of each family (OVN-Kubernetes'
/// defaults).
pub const TRANSIT_SUBNETS: [&str; 2] = ["100.88.0.0/16", "fd97::/64"];

/// One `k8s.ovn.org/v1` ClusterUserDefinedNetwork.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterUserDefinedNetwork {
    /// `metadata.name`, or `NAMESPACE/NAME` if this value stands for a UserDefinedNetwork.
    pub name: String,
    /// `metadata.uid`.
    pub uid: String,
    /// `metadata.generation`: what conditions refer to.
    pub generation: i64,
    /// `metadata.creationTimestamp`, seconds since 1970.
    pub created: i64,
    /// `metadata.labels`.
    pub labels: Labels,
    /// `metadata.annotations`.
    pub annotations: BTreeMap<String, String>,
    /// `metadata.deletionTimestamp` is set.
    pub deleting: bool,
    /// `metadata.finalizers`.
    pub finalizers: BTreeSet<String>,
    /// `spec.namespaceSelector`, or a sentence that names what is wrong with it: the schema takes any text as an operator.
    pub namespaces: Result<LabelSelector, String>,
    /// `spec.network`, or why it is left to others: a sentence that names the field.
    pub network: Result<UserNetwork, String>,
    /// What the annotation [`NO_OVERLAY`] asks for, or what is wrong with it.
    pub annotated: Option<Result<UserTransport, String>>,
}

impl ClusterUserDefinedNetwork {
    /// Name of its network.
    #[must_use]
    pub fn network_name(&self) -> NetworkName {
        tenant::network_of(&self.name)
    }

    /// The namespace, if it is a UserDefinedNetwork.
    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        Some(self.name.split_once('/')?.0)
    }

    /// Whether a RouteAdvertisements selects it. A UserDefinedNetwork also needs its namespace's [`tenant::Grant`].
    #[must_use]
    pub fn is_selected_by(&self, ra: &crate::intent::RouteAdvertisements) -> bool {
        (self.namespace().is_none() || self.annotations.contains_key(tenant::ADVERTISED_SUBNETS))
            && ra.selects(Some(&self.labels))
    }

    /// The same in adopt mode, with the transport that [`Self::requested`] returns. If that is invalid, the network stays on Geneve.
    /// Without the annotation, `annotated` gets the spec's request.
    #[must_use]
    pub fn beside(mut self) -> Self {
        let requested = self.requested().and_then(Result::ok);
        self.annotated = self.annotated.or(requested.map(Ok));
        if let Ok(network) = &mut self.network {
            network.transport = requested.unwrap_or(UserTransport::Geneve);
        }
        self
    }

    /// The transport that is requested in adopt mode: the spec's if it is `NoOverlay`, else the annotation's. The spec wins even
    /// over an invalid annotation, because such a network has no tunnel to stay on.
    #[must_use]
    pub fn requested(&self) -> Option<Result<UserTransport, String>> {
        let of_spec = self.no_overlay_spec().map(Ok);
        of_spec.or_else(|| self.annotated.clone())
    }

    /// `spec.network.transport`, if it is `NoOverlay`. After [`Self::beside`], an annotation's transport counts too.
    #[must_use]
    pub fn no_overlay_spec(&self) -> Option<UserTransport> {
        let transport = self.network.as_ref().ok()?.transport;
        matches!(transport, UserTransport::NoOverlay { .. }).then_some(transport)
    }

    /// Whether the annotation [`EXTERNAL_ACCESS`] lets external hosts connect to its pods.
    ///
    /// # Errors
    /// If the value is invalid, which leaves external access disabled.
    pub fn external_access(&self) -> Result<bool, String> {
        match self.annotations.get(EXTERNAL_ACCESS).map(String::as_str) {
            Some("enabled") => Ok(true),
            Some("disabled") | None => Ok(false),
            Some(value) => Err(format!(
                "annotation {EXTERNAL_ACCESS} of ClusterUserDefinedNetwork {} is {value:?}, so external access stays disabled; allowed: enabled, disabled",
                self.name
            )),
        }
    }

    /// Whether it selects a namespace; one whose selector cannot be read selects none anew.
    #[must_use]
    pub fn selects(&self, namespace: &Namespace) -> bool {
        let selector = self.namespaces.as_ref();
        selector.is_ok_and(|selector| selector.matches(&namespace.labels))
    }
}

/// Transport of a network of users. Source: `spec.network.transport`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserTransport {
    /// Absent.
    Unset,
    /// `Geneve`.
    Geneve,
    /// `NoOverlay`, with its options: outbound SNAT, and who routes.
    NoOverlay {
        /// `outboundSNAT`.
        outbound_snat: bool,
        /// `routing`.
        routing: Routing,
    },
}

impl UserTransport {
    /// The transport that it is. What the object has no word for: a packet without a route is dropped where the fabric is ours.
    #[must_use]
    pub fn transport(self) -> Transport {
        match self {
            Self::Unset | Self::Geneve => Transport::Geneve,
            Self::NoOverlay {
                outbound_snat,
                routing,
            } => Transport::NoOverlay(NoOverlay {
                outbound_snat,
                routing,
                missing_route: MissingRoute::of(routing),
            }),
        }
    }
}

/// `spec.network` of a layer-2 or layer-3 network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserNetwork {
    /// `topology`.
    pub topology: Topology,
    /// `role: Primary`: the only ones that can be routed.
    pub primary: bool,
    /// `subnets`, with the host length of each; that of a layer-2 network is the subnet's own.
    pub subnets: Vec<ClusterSubnet>,
    /// Entries of `subnets` that cannot be used, each as a sentence that names the field; the network lives by the others.
    pub refused: Vec<String>,
    /// `joinSubnets`; empty where the default ones are used.
    pub join_subnets: Vec<Prefix>,
    /// `mtu`, bytes.
    pub mtu: Option<u32>,
    /// `transport` and its options.
    pub transport: UserTransport,
    /// The rest of a layer-2 network, as a NetworkAttachmentDefinition carries it.
    pub layer2: Layer2Extras,
}

impl UserNetwork {
    /// The join subnets of the families that the network has.
    #[must_use]
    pub fn join_subnets_in_force(&self) -> Vec<Prefix> {
        let families: BTreeSet<_> = self.subnets.iter().map(|s| s.cidr.family()).collect();
        let defaults = JOIN_SUBNETS.iter().filter_map(|text| text.parse().ok());
        let mut join: Vec<Prefix> = if self.join_subnets.is_empty() {
            defaults.collect()
        } else {
            self.join_subnets.clone()
        };
        join.retain(|join| families.contains(&join.family()));
        join
    }

    /// The network that it is by this name and id. What the object has no word for: where it is advertised.
    #[must_use]
    pub fn network(&self, name: NetworkName, id: u16) -> Network {
        Network {
            name,
            id,
            topology: self.topology,
            layer2: None,
            subnets: self.subnets.clone(),
            join_subnets: self.join_subnets_in_force(),
            transport: self.transport.transport(),
            mtu: self.mtu,
            advertised: Advertised::default(),
            tunneling: crate::tunneling::Tunneling::default(),
        }
    }
}

/// What a NetworkAttachmentDefinition says of a layer-2 network beside its subnets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layer2Extras {
    /// `ipam.lifecycle: Persistent`.
    pub persistent_ips: bool,
    /// `reservedSubnets`.
    pub reserved: Vec<String>,
    /// `infrastructureSubnets`.
    pub infrastructure: Vec<String>,
    /// `defaultGatewayIPs`.
    pub gateways: Vec<String>,
    /// `transitSubnet`, for which a ClusterUserDefinedNetwork has no field; empty: [`TRANSIT_SUBNETS`].
    pub transit: Vec<String>,
}

/// A namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Namespace {
    /// `metadata.labels`.
    pub labels: Labels,
    /// `metadata.deletionTimestamp` is set.
    pub deleting: bool,
    /// Annotation `k8s.ovn.org/multicast-enabled: "true"`.
    pub multicast: bool,
    /// What an administrator allows its UserDefinedNetwork.
    pub grant: Option<tenant::Grant>,
}

/// What an object of another feature of OVN-Kubernetes is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reach {
    /// One namespace.
    Namespace(String),
    /// The namespaces with these labels.
    Namespaces(LabelSelector),
    /// The ClusterUserDefinedNetworks that one of these selects by its labels.
    Networks(Vec<LabelSelector>),
    /// What cannot be read, and why.
    Unreadable(String),
}

/// One `k8s.ovn.org/v1` EgressIP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EgressIp {
    /// `spec.namespaceSelector`, or why it cannot be read.
    pub namespaces: Result<LabelSelector, String>,
    /// `status.items`: which node has which address; entries that are incomplete or unreadable are left out.
    pub assigned: BTreeSet<(NodeName, IpAddr)>,
}
