//! The table of object kinds: how each is read, saved in a bundle, and previewed by `plan`.
//! Invariant: a variant's name and its file are part of the bundle format, and never change.
//! Not here: where a snapshot keeps the objects (`source::assemble`), and the checks of a preview (`plan::kinds`).

pub(crate) mod fields;

use agent_policy::decode::admin;
use kube::api::ListParams;
use model::user_network::Reach;
use plan_cluster::unsupported::Feature;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Namespace of the daemons' pods and Leases.
pub(crate) use api::heartbeat::NAMESPACE;
/// Name of the cluster-manager's leader election Lease.
pub(crate) const LEADER_LEASE: &str = "noverlay-cluster-manager";

/// What the commands know about one kind.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    /// `apiVersion` of the objects.
    pub(crate) version: &'static str,
    /// `kind` of the objects.
    pub(crate) name: &'static str,
    /// The resource name, as in a role.
    pub(crate) plural: &'static str,
    /// The namespace, if only one is read.
    pub(crate) namespace: Option<&'static str>,
    /// The name, if a single object is read.
    pub(crate) object: Option<&'static str>,
    /// Whether commands fail without the permission to read it.
    pub(crate) is_required: bool,
    /// Whether it has many small objects in a large cluster. Leases must be current, and FRRNodeStates can be too large for one response.
    pub(crate) is_per_node: bool,
    /// A page has a few megabytes: small enough to hold one of every kind, large enough to need few round trips.
    page_size: u32,
    fields: &'static fields::Fields,
    /// Its file in a bundle.
    pub(crate) file: Option<&'static str>,
    /// Whether the first release wrote that file. If not, a bundle without it is valid.
    pub(crate) in_every_bundle: bool,
    /// Whether a bundle must keep the pod labels that its selectors use.
    pub(crate) selects_pods: bool,
    /// Whether `plan` reads the complete objects. The number is the order of the reads, and so of their errors.
    pub(crate) input: Option<(u8, Input)>,
    /// Several rows can read the same resource. Only one of them has the preview.
    pub(crate) preview: Option<Preview>,
}

/// What `plan` does if it cannot read a kind.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    /// It fails on a denial, and reports a kind that is not installed.
    Required,
    /// It fails on a denial. The cluster-manager treats the kind as empty if it is not installed.
    Optional,
    /// The same, but the kind is read only on OpenShift.
    OpenShift,
    /// It continues. An earlier release's role lacks the kind, and its cluster-manager ignores it.
    Silent,
    /// It warns of a denial, and continues.
    Warn,
}

/// How `plan` checks an object.
#[derive(Clone, Copy)]
pub(crate) enum Preview {
    /// The simulation of the cluster-manager or of frr-agent reads it.
    Simulated,
    Admin(admin::Kind),
    Policy,
    Service,
    Slice,
    ServiceRange,
    Pod,
    Qos,
    EgressService,
    /// Only OVN-Kubernetes implements it, and only over Geneve.
    Overlay(Feature, fn(&Value) -> Reach),
    /// The daemons write it.
    Report,
    /// The daemons use only its existence or its age.
    Presence,
}

/// A row has the variant, `apiVersion`, `kind` and resource name, and the columns that differ from [`DEFAULT`].
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $version:expr, $name:literal, $plural:literal $(, $column:ident: $value:expr)*;)*) => {
        /// One read from the API server, or a kind that is only previewed.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub(crate) enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            pub(crate) fn all() -> impl Iterator<Item = Self> {
                [$(Self::$kind,)*].into_iter()
            }

            pub(crate) const fn row(self) -> Row {
                match self {
                    $(Self::$kind => Row { version: $version, name: $name, plural: $plural, $($column: $value,)* ..DEFAULT },)*
                }
            }
        }
    };
}

const DEFAULT: Row = Row {
    version: "",
    name: "",
    plural: "",
    namespace: None,
    object: None,
    is_required: false,
    is_per_node: false,
    page_size: 500,
    fields: &fields::IDENTITY,
    file: None,
    in_every_bundle: false,
    selects_pods: false,
    input: None,
    preview: None,
};

const FRR: &str = "frrk8s.metallb.io/v1beta1";
const OVN: &str = "k8s.ovn.org/v1";
const NOVERLAY: &str = "noverlay.io/v1alpha1";

// A bundle is redacted in this order. FRRConfigurations come first, so that their passwords are known when messages are redacted.
// Likewise, selectors come before the pods whose labels they use.
kinds! {
    FrrConfiguration = FRR, "FRRConfiguration", "frrconfigurations",
        fields: &fields::FRR_CONFIGURATION, is_required: true, page_size: 100,
        file: Some("frrconfigurations.json"), in_every_bundle: true, input: Some((3, Input::Required)),
        preview: Some(Preview::Simulated);
    Node = "v1", "Node", "nodes", fields: &fields::NODE, is_required: true, is_per_node: true, page_size: 250,
        file: Some("nodes.json"), in_every_bundle: true, input: Some((1, Input::Required)), preview: Some(Preview::Simulated);
    NodeRoutes = NOVERLAY, "NodeRoutes", "noderoutes", fields: &fields::CUSTOM, is_required: true, is_per_node: true, page_size: 250,
        file: Some("noderoutes.json"), in_every_bundle: true, preview: Some(Preview::Report);
    FrrNodeState = FRR, "FRRNodeState", "frrnodestates", fields: &fields::FRR_NODE_STATE, is_required: true, page_size: 100,
        file: Some("frrnodestates.json"), in_every_bundle: true, preview: Some(Preview::Report);
    BgpSessionState = FRR, "BGPSessionState", "bgpsessionstates",
        fields: &fields::SESSION, is_required: true, is_per_node: true, page_size: 2000,
        file: Some("bgpsessionstates.json"), in_every_bundle: true, preview: Some(Preview::Report);
    RouteAdvertisements = OVN, "RouteAdvertisements", "routeadvertisements", fields: &fields::CUSTOM, is_required: true,
        file: Some("routeadvertisements.json"), in_every_bundle: true, input: Some((4, Input::Required)),
        preview: Some(Preview::Simulated);
    ClusterUserDefinedNetwork = OVN, "ClusterUserDefinedNetwork", "clusteruserdefinednetworks",
        fields: &fields::CUSTOM, is_required: true,
        file: Some("clusteruserdefinednetworks.json"), in_every_bundle: true, input: Some((5, Input::Optional)),
        preview: Some(Preview::Simulated);
    NetworkAttachmentDefinition = "k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition", "network-attachment-definitions",
        fields: &fields::ATTACHMENT, is_required: true,
        file: Some("network-attachment-definitions.json"), in_every_bundle: true, input: Some((7, Input::Optional)),
        preview: Some(Preview::Simulated);
    UserDefinedNetwork = OVN, "UserDefinedNetwork", "userdefinednetworks", fields: &fields::CUSTOM,
        file: Some("userdefinednetworks.json"), input: Some((10, Input::Silent)), preview: Some(Preview::Simulated);
    EgressIp = OVN, "EgressIP", "egressips", fields: &fields::CUSTOM, is_required: true,
        file: Some("egressips.json"), in_every_bundle: true, input: Some((6, Input::Optional)), preview: Some(Preview::Simulated);
    Namespace = "v1", "Namespace", "namespaces", fields: &fields::NAMESPACE, is_required: true,
        file: Some("namespaces.json"), in_every_bundle: true, input: Some((2, Input::Required)), preview: Some(Preview::Simulated);
    DaemonPod = "v1", "Pod", "pods",
        fields: &fields::DAEMON_POD, namespace: Some(NAMESPACE), is_required: true, is_per_node: true, page_size: 250,
        file: Some("daemon-pods.json"), in_every_bundle: true;
    Lease = "coordination.k8s.io/v1", "Lease", "leases", fields: &fields::LEASE, namespace: Some(NAMESPACE), page_size: 2000,
        file: Some("leases.json"), in_every_bundle: true, preview: Some(Preview::Presence);
    LeaderLease = "coordination.k8s.io/v1", "Lease", "leases",
        fields: &fields::LEASE, namespace: Some(NAMESPACE), object: Some(LEADER_LEASE),
        file: Some("leader-lease.json"), in_every_bundle: true;
    NetworkPolicy = "networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", fields: &fields::NETWORK_POLICY,
        file: Some("networkpolicies.json"), selects_pods: true, input: Some((18, Input::Warn)), preview: Some(Preview::Policy);
    ClusterNetworkPolicy = "policy.networking.k8s.io/v1alpha2", "ClusterNetworkPolicy", "clusternetworkpolicies",
        fields: &fields::NETWORK_POLICY,
        file: Some("clusternetworkpolicies.json"), selects_pods: true, input: Some((14, Input::Warn)),
        preview: Some(Preview::Admin(admin::Kind::Cluster));
    AdminNetworkPolicy = "policy.networking.k8s.io/v1alpha1", "AdminNetworkPolicy", "adminnetworkpolicies",
        fields: &fields::NETWORK_POLICY,
        file: Some("adminnetworkpolicies.json"), selects_pods: true, input: Some((15, Input::Warn)),
        preview: Some(Preview::Admin(admin::Kind::Admin));
    BaselineAdminNetworkPolicy = "policy.networking.k8s.io/v1alpha1", "BaselineAdminNetworkPolicy", "baselineadminnetworkpolicies",
        fields: &fields::NETWORK_POLICY,
        file: Some("baselineadminnetworkpolicies.json"), selects_pods: true, input: Some((16, Input::Warn)),
        preview: Some(Preview::Admin(admin::Kind::Baseline));
    EgressFirewall = OVN, "EgressFirewall", "egressfirewalls", fields: &fields::NETWORK_POLICY,
        file: Some("egressfirewalls.json"), selects_pods: true, input: Some((17, Input::Warn)),
        preview: Some(Preview::Admin(admin::Kind::Firewall));
    EgressQos = OVN, "EgressQoS", "egressqoses", fields: &fields::NETWORK_POLICY,
        file: Some("egressqoses.json"), selects_pods: true, input: Some((11, Input::Silent)), preview: Some(Preview::Qos);
    EgressService = OVN, "EgressService", "egressservices", fields: &fields::CUSTOM,
        file: Some("egressservices.json"), input: Some((12, Input::Silent)), preview: Some(Preview::EgressService);
    Vtep = OVN, "VTEP", "vteps", fields: &fields::CUSTOM,
        file: Some("vteps.json"), input: Some((13, Input::Silent)), preview: Some(Preview::Simulated);
    /// MetalLB's. Only `router-config` uses it.
    AddressPool = "metallb.io/v1beta1", "IPAddressPool", "ipaddresspools", fields: &fields::CUSTOM,
        file: Some("ipaddresspools.json"), input: Some((19, Input::Warn));
    Service = "v1", "Service", "services", fields: &fields::SERVICE,
        file: Some("services.json"), selects_pods: true, preview: Some(Preview::Service);
    EndpointSlice = "discovery.k8s.io/v1", "EndpointSlice", "endpointslices", fields: &fields::ENDPOINT_SLICE,
        file: Some("endpointslices.json"), preview: Some(Preview::Slice);
    /// The cluster-manager's configuration file.
    Configuration = "v1", "ConfigMap", "configmaps", namespace: Some(NAMESPACE), preview: Some(Preview::Simulated);
    Pod = "v1", "Pod", "pods", fields: &fields::POD,
        file: Some("pods.json"), in_every_bundle: true, preview: Some(Preview::Pod);
    DaemonSet = "apps/v1", "DaemonSet", "daemonsets";
    Deployment = "apps/v1", "Deployment", "deployments";
    Webhook = "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "validatingwebhookconfigurations";
    /// The ConfigMap with the options of frr-k8s's daemons.
    FrrStartup = "v1", "ConfigMap", "configmaps";
    OperatorNetwork = "operator.openshift.io/v1", "Network", "networks", fields: &fields::OPERATOR_NETWORK, object: Some("cluster"),
        file: Some("operator-network.json"), in_every_bundle: true, input: Some((8, Input::OpenShift)),
        preview: Some(Preview::Simulated);
    /// The ConfigMap in which the cluster-manager stores the settings of OpenShift's operator object.
    OperatorSettings = "v1", "ConfigMap", "configmaps",
        fields: &fields::OPERATOR_SETTINGS, namespace: Some(NAMESPACE), object: Some("noverlay-operator"),
        file: Some("operator-settings.json"), in_every_bundle: true, input: Some((9, Input::OpenShift));
    // These are never read from a cluster.
    Secret = "v1", "Secret", "secrets", preview: Some(Preview::Simulated);
    ServiceCidr = "networking.k8s.io/v1", "ServiceCIDR", "servicecidrs", preview: Some(Preview::ServiceRange);
    ExternalRoute = OVN, "AdminPolicyBasedExternalRoute", "adminpolicybasedexternalroutes",
        preview: Some(Preview::Overlay(Feature::ExternalGateway, api::features::external_route));
    NetworkConnect = OVN, "ClusterNetworkConnect", "clusternetworkconnects",
        preview: Some(Preview::Overlay(Feature::NetworkConnect, api::features::network_connect));
    Layer2Port = NOVERLAY, "Layer2Port", "layer2ports", preview: Some(Preview::Report);
    Definition = "apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions", preview: Some(Preview::Presence);
}

impl Kind {
    /// The kinds in a bundle, with their files.
    pub(crate) fn bundled() -> impl Iterator<Item = (Self, &'static str)> {
        Self::all().filter_map(|kind| Some((kind, kind.row().file?)))
    }

    /// The kinds that `plan` reads, in order.
    pub(crate) fn inputs() -> impl Iterator<Item = (Self, Input)> {
        let mut all =
            Vec::from_iter(Self::all().filter_map(|kind| Some((kind, kind.row().input?))));
        all.sort_by_key(|(_, (order, _))| *order);
        all.into_iter().map(|(kind, (_, input))| (kind, input))
    }

    /// The administrator policies, whose CRDs may be absent.
    pub(crate) fn admin_policies() -> impl Iterator<Item = (Self, admin::Kind)> {
        Self::all().filter_map(|kind| match kind.row().preview {
            Some(Preview::Admin(policy)) => Some((kind, policy)),
            _ => None,
        })
    }

    pub(crate) const fn plural(self) -> &'static str {
        self.row().plural
    }

    /// The URL path of the collection.
    pub(crate) fn path(self, namespace: Option<&str>) -> String {
        let version = self.row().version;
        let root = if version == "v1" { "api" } else { "apis" };
        let namespace = namespace.map_or_else(String::new, |name| format!("namespaces/{name}/"));
        format!("/{root}/{version}/{namespace}{}", self.plural())
    }

    pub(crate) fn page(self) -> ListParams {
        ListParams::default().limit(self.row().page_size)
    }
}
