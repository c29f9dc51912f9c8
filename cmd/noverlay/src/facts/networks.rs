//! `noverlay status`: one line a network.
//! In: ClusterUserDefinedNetworks, NetworkAttachmentDefinitions, RouteAdvertisements, Nodes. Out: lines.
//! Invariant: a condition of an older generation is not known, not good.
//! Not here: routes, which are those of nodes.

use api::cluster_user_defined_network::{
    ClusterUserDefinedNetwork, Routing, Topology, Transport as UserTransport,
};
use api::nad::NetworkAttachmentDefinition;
use api::route_advertisements::{Advertisement, NetworkSelectionType, RouteAdvertisements};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use model::network::IN_FORCE;
use model::network::{self, Transport};
use model::node::Node;
use model::user_network::tenant;
use model::{NetworkName, ObjectKey};
use plan_cluster::attachments::REFUSED;
use plan_cluster::fabric;
use plan_cluster::transport::BESIDE;
use plan_cluster::user_networks::{NETWORK_ID, NETWORK_NAME};
use serde::Serialize;
use settings::{OvnTopology, Settings};

use super::advertisements::is_accepted;
use super::conditions;

const CREATED: &str = "NetworkCreated";
const ACCEPTED: &str = "TransportAccepted";

/// The default network, or one of a ClusterUserDefinedNetwork.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NetworkLine {
    /// `default`, or the ClusterUserDefinedNetwork's name.
    pub name: String,
    /// The network's id; absent where no namespace has it yet.
    pub id: Option<u16>,
    /// `spec.network.topology`.
    pub topology: Topology,
    /// `spec.network.transport`, Geneve where it says none. The default network's is what its NetworkAttachmentDefinition says
    /// to be in force, else what the configuration file says; where that is not given, a managed one is known to be `NoOverlay`,
    /// and of any other it is absent.
    pub transport: Option<UserTransport>,
    /// Who routes it where there is no overlay; absent otherwise.
    pub routing: Option<Routing>,
    /// Nodes that have a subnet of it; absent where nodes get none.
    pub nodes_with_subnets: Option<usize>,
    /// Namespaces that have its NetworkAttachmentDefinition.
    pub namespaces: Vec<String>,
    /// `NetworkCreated` is True; absent of the default network.
    pub created: Option<bool>,
    /// `TransportAccepted` is True. Of the default network without an overlay: an accepted RouteAdvertisements advertises it;
    /// absent where none does and its transport is not known.
    pub accepted: Option<bool>,
    /// Why not.
    pub message: String,
    /// Of the default network: what the configuration file says and is not in force.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub configuration_refused: Vec<String>,
    /// Build mode: what a change of its transport or routing waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transport_change: Option<String>,
    /// OVN-Kubernetes alone manages this overlay network, so its conditions do not affect the exit code.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub third_party: bool,
}

impl NetworkLine {
    /// The table shows a tenant's mistakes, but they are no fault of the cluster.
    pub(crate) fn is_tenant_overlay(&self) -> bool {
        tenant::kind_of(&self.name) == tenant::KIND && self.routing.is_none()
    }

    pub(crate) fn is_well(&self) -> bool {
        let is_ready = self.created != Some(false) && self.accepted != Some(false);
        (is_ready || self.third_party || self.is_tenant_overlay())
            && self.configuration_refused.is_empty()
            && self.transport_change.is_none()
    }
}

/// The default network's NetworkAttachmentDefinition. Without a configuration file, frr-k8s' namespace identifies OpenShift.
pub(crate) fn default_attachment(settings: Option<&Settings>, frr_namespace: &str) -> ObjectKey {
    match (settings, frr_namespace) {
        (Some(settings), _) => settings.network.nad.clone(),
        (None, "openshift-frr-k8s") => ObjectKey::new("openshift-ovn-kubernetes", "default"),
        (None, _) => ObjectKey::new("ovn-kubernetes", "default"),
    }
}

/// What the default network's NetworkAttachmentDefinition says of the configuration.
#[derive(Debug, Default)]
pub(super) struct InForce {
    transport: Option<Transport>,
    refused: Vec<String>,
    change: Option<String>,
}

impl InForce {
    /// Reads only the object `default`: tenants can set any annotation on the others.
    pub(super) fn of(attachments: &[NetworkAttachmentDefinition], default: &ObjectKey) -> Self {
        let is_default = |a: &&NetworkAttachmentDefinition| {
            ObjectKey::new(a.namespace().unwrap_or_default(), a.name_any()) == *default
        };
        let mut said = attachments
            .iter()
            .filter(is_default)
            .map(|a| a.annotations());
        let Some(said) = said.find(|all| all.contains_key(IN_FORCE)) else {
            return Self::default();
        };
        let text = said.get(IN_FORCE).map(String::as_str).unwrap_or_default();
        let refused = said
            .get(REFUSED)
            .map(|text| text.lines().map(str::to_owned));
        Self {
            transport: Settings::of_network_in_force(IN_FORCE, text)
                .ok()
                .map(|settings| settings.network.transport),
            change: said.get(model::tunneling::PROGRESS).cloned(),
            refused: refused.into_iter().flatten().collect(),
        }
    }
}

/// The line of the default network; `declared`: its transport, where the configuration file is given. What is in force is the
/// truth.
pub(super) fn default_line(
    ras: &[RouteAdvertisements],
    nodes: &[Node],
    in_force: InForce,
    declared: Option<&Transport>,
) -> NetworkLine {
    let declared = in_force.transport.as_ref().or(declared);
    let name = NetworkName::default_network();
    let advertising: Vec<&RouteAdvertisements> = ras.iter().filter(|ra| advertises(ra)).collect();
    let is_managed = |ra: &&RouteAdvertisements| {
        let mut wanted = fabric::labels().into_iter();
        wanted.all(|(key, value)| ra.labels().get(&key) == Some(&value))
    };
    let (transport, routing) = match declared {
        Some(declared) => {
            let (transport, routing) = columns(*declared);
            (Some(transport), routing)
        }
        None if advertising.iter().any(is_managed) => {
            (Some(UserTransport::NoOverlay), Some(Routing::Managed))
        }
        None => (None, None),
    };
    let by_accepted = advertising.iter().any(|ra| is_accepted(ra));
    let accepted = match transport {
        Some(UserTransport::NoOverlay) => Some(by_accepted),
        Some(_) => Some(true),
        None if advertising.is_empty() => None,
        None => Some(by_accepted),
    };
    let names: Vec<String> = advertising.iter().map(|ra| ra.name_any()).collect();
    let message = match (accepted, names.as_slice()) {
        (Some(false), []) => "no RouteAdvertisements advertises it".to_owned(),
        (Some(false), names) => format!("not accepted: {}", names.join(", ")),
        (None, _) => {
            "its transport is set in the configuration file; pass --config to show it".to_owned()
        }
        (Some(true), _) => String::new(),
    };
    NetworkLine {
        id: Some(0),
        topology: Topology::Layer3,
        transport,
        routing,
        nodes_with_subnets: Some(with_subnets(nodes, &name)),
        namespaces: Vec::new(),
        created: None,
        accepted,
        message,
        configuration_refused: in_force.refused,
        transport_change: in_force.change,
        third_party: false,
        name: name.to_string(),
    }
}

/// Whether it advertises pod subnets of the default network.
fn advertises(ra: &RouteAdvertisements) -> bool {
    let mut selectors = ra.spec.network_selectors.iter();
    selectors.any(|s| s.network_selection_type == NetworkSelectionType::DefaultNetwork)
        && ra.spec.advertisements.contains(&Advertisement::PodNetwork)
}

fn with_subnets(nodes: &[Node], network: &NetworkName) -> usize {
    let subnets = nodes.iter().filter_map(|node| node.subnets.known());
    let of_network = subnets.filter_map(|map| map.get(network));
    of_network.filter(|subnets| !subnets.is_empty()).count()
}

/// A line for each ClusterUserDefinedNetwork, by name. `mode` is known if the configuration file is given.
pub(crate) fn lines(
    networks: &[ClusterUserDefinedNetwork],
    attachments: &[NetworkAttachmentDefinition],
    nodes: &[Node],
    mode: Option<OvnTopology>,
) -> Vec<NetworkLine> {
    let all = networks.iter().map(|n| line(n, attachments, nodes, mode));
    let mut lines: Vec<NetworkLine> = all.collect();
    lines.sort_by(|a, b| a.name.cmp(&b.name));
    lines
}

fn line(
    object: &ClusterUserDefinedNetwork,
    attachments: &[NetworkAttachmentDefinition],
    nodes: &[Node],
    mode: Option<OvnTopology>,
) -> NetworkLine {
    let name = object.name_any();
    let (network, key) = (tenant::network_of(&name).to_string(), tenant::key_of(&name));
    let is_own = |a: &&NetworkAttachmentDefinition| {
        a.annotations().get(NETWORK_NAME) == Some(&network) && a.name_any() == key.name
    };
    let own: Vec<&NetworkAttachmentDefinition> = attachments.iter().filter(is_own).collect();
    let ids = own
        .iter()
        .filter_map(|a| a.annotations().get(NETWORK_ID)?.parse().ok());
    let mut all = object.status.iter().flat_map(|status| &status.conditions);
    let change = all.find(|c| c.type_ == plan_cluster::transition::CONDITION);
    // Adopt mode is the default. Only there does the annotation apply at once.
    let adopts = mode != Some(OvnTopology::Build) && change.is_none();
    let annotated = api::read_cudn(object).annotated.filter(|_| adopts);
    let health = health(object, annotated.is_some(), mode);
    let spec = &object.spec.network;
    let mut namespaces: Vec<String> = own.iter().filter_map(|a| a.namespace()).collect();
    namespaces.sort();
    let changed = changed_transport(object, attachments);
    let asked = changed.or(annotated
        .and_then(Result::ok)
        .map(|asked| asked.transport()));
    let said = spec.transport.unwrap_or(UserTransport::Geneve);
    let options = spec.no_overlay.or(spec.no_overlay_options);
    let options = options.filter(|_| said == UserTransport::NoOverlay);
    let (transport, routing) =
        asked.map_or((said, options.map(|options| options.routing)), columns);
    let is_layer3 = spec.topology == Topology::Layer3;
    NetworkLine {
        id: ids.min(),
        topology: spec.topology,
        transport: Some(transport),
        routing,
        nodes_with_subnets: is_layer3.then(|| with_subnets(nodes, &network.as_str().into())),
        namespaces,
        created: Some(health.created),
        accepted: Some(health.accepted),
        message: health.message,
        third_party: health.third_party,
        configuration_refused: Vec::new(),
        transport_change: change
            .filter(|c| c.status == "False")
            .map(|c| c.message.clone()),
        name,
    }
}

fn columns(transport: Transport) -> (UserTransport, Option<Routing>) {
    match transport.routing() {
        None => (UserTransport::Geneve, None),
        Some(network::Routing::Managed) => (UserTransport::NoOverlay, Some(Routing::Managed)),
        Some(network::Routing::Unmanaged) => (UserTransport::NoOverlay, Some(Routing::Unmanaged)),
    }
}

/// Build mode: the transport in force, if it has changed since the network was created.
pub(crate) fn changed_transport(
    object: &ClusterUserDefinedNetwork,
    attachments: &[NetworkAttachmentDefinition],
) -> Option<Transport> {
    let name = Some(tenant::key_of(&object.name_any()).name);
    let named = attachments.iter().filter(|a| a.metadata.name == name);
    let changed = named.filter(|a| a.annotations().contains_key(model::tunneling::ORIGINAL));
    let own = changed
        .map(api::read_attachment)
        .find(|a| !a.deleting && a.owner == object.metadata.uid)?;
    plan_cluster::in_force::changed_transport(&own)
}

/// What a ClusterUserDefinedNetwork's conditions report.
struct Health {
    created: bool,
    accepted: bool,
    message: String,
    third_party: bool,
}

fn health(
    object: &ClusterUserDefinedNetwork,
    annotated: bool,
    mode: Option<OvnTopology>,
) -> Health {
    let all = object.status.as_ref().map(|s| s.conditions.as_slice());
    let all = all.unwrap_or_default();
    let find = |kind: &str| conditions::current(all, kind, object.metadata.generation);
    // The cluster-manager always writes `observedGeneration`, and OVN-Kubernetes never does.
    let by_ovn_kubernetes = mode.map_or_else(
        || find(CREATED).is_some_and(|c| c.observed_generation.is_none()),
        |mode| mode == OvnTopology::Adopt,
    );
    let transport = object.spec.network.transport;
    let no_overlay = transport == Some(UserTransport::NoOverlay);
    let third_party = by_ovn_kubernetes && !annotated && !no_overlay;
    let accepted_by = if annotated || (no_overlay && by_ovn_kubernetes && find(BESIDE).is_some()) {
        BESIDE
    } else {
        ACCEPTED
    };
    let problem = |kind: &str| match find(kind) {
        Some(Condition { status, .. }) if status == "True" => None,
        Some(condition) => Some(condition.message.clone()),
        // OVN-Kubernetes does not write it for Geneve.
        None if third_party && kind == ACCEPTED => None,
        None => Some(format!("{kind} is not known yet")),
    };
    let optional = [
        plan_cluster::network_support::CONDITION,
        plan_cluster::tenants::GRANTED,
        plan_cluster::tenants::ALLOCATED,
    ];
    let unmet = optional
        .into_iter()
        .find_map(|kind| find(kind).and_then(|_| problem(kind)));
    let (not_created, not_accepted) = (problem(CREATED), problem(accepted_by));
    Health {
        created: not_created.is_none(),
        accepted: not_accepted.is_none(),
        message: not_created.or(not_accepted).or(unmet).unwrap_or_default(),
        third_party,
    }
}
