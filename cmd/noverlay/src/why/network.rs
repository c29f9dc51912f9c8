//! What the objects show of one network: its transport, its outbound SNAT and its RouteAdvertisements.
//! In: a snapshot and a network's name. Out: plain data.
//! Invariant: a setting that no object shows stays unknown.
//! Not here: anything about a particular node.

use std::collections::BTreeMap;

use api::node_routes::MODE_BUILD;
use api::route_advertisements::RouteAdvertisements;
use kube::ResourceExt;
use model::intent::TargetVrf;
use model::network::{IN_FORCE, Topology, Transport};
use model::pod_addresses::PodAddresses;
use model::user_network::tenant;
use model::{NetworkName, ObjectKey, intent};
use settings::{OvnTopology, Settings};

use crate::snapshot::Snapshot;

/// How packets travel between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Carrier {
    Overlay,
    NoOverlay,
    /// Only a configuration file has the default network's transport, and it could not be read.
    Unknown,
}

#[derive(Debug)]
pub(super) struct Network<'a> {
    pub(super) name: NetworkName,
    pub(super) carrier: Carrier,
    /// Whether its spec rules tunnels out, so that adopt mode cannot fall back to Geneve.
    pub(super) lacks_tunnel: bool,
    /// Whether each node has a subnet of the network.
    pub(super) is_layer3: bool,
    /// Whether traffic to external hosts gets the node's address, if that is known.
    pub(super) outbound_snat: Option<bool>,
    /// The RouteAdvertisements that advertise its pod subnets.
    pub(super) advertisements: Vec<&'a RouteAdvertisements>,
    /// Whether one of them advertises in a VRF other than the default one.
    pub(super) uses_vrf: bool,
    /// Only in build mode.
    pub(super) evpn: Option<model::evpn::Evpn>,
}

impl<'a> Network<'a> {
    pub(super) fn of(snapshot: &'a Snapshot, name: &NetworkName) -> Self {
        let mut network = Self {
            name: name.clone(),
            carrier: Carrier::Overlay,
            lacks_tunnel: false,
            is_layer3: true,
            outbound_snat: None,
            advertisements: Vec::new(),
            uses_vrf: false,
            evpn: None,
        };
        let short = tenant::object_of(name);
        let mut objects = snapshot.networks.iter();
        let transport = if name.is_default() {
            network.select(snapshot, |ra| ra.selects(None));
            default_transport(snapshot)
        } else if let Some(object) = objects.find(|o| o.metadata.name == short) {
            let changed = crate::facts::networks::changed_transport(object, &snapshot.attachments);
            // The annotation that moves an adopted network leaves it its tunnel.
            let has_tunnel = api::read_cudn(object).no_overlay_spec().is_none();
            let (object, own) = api::read_network(object, is_adopt_mode(snapshot));
            network.evpn = own.evpn().cloned();
            let granted = granted_advertisements(snapshot, &object.name);
            network.select(snapshot, |ra| {
                object.is_selected_by(ra) || granted.contains(&ra.name)
            });
            network.lacks_tunnel = !has_tunnel || own.evpn().is_some();
            let spec = object.network.ok();
            network.is_layer3 = spec
                .as_ref()
                .is_some_and(|s| s.topology == Topology::Layer3);
            changed.or(Some(own.in_ovn().transport()))
        } else {
            // noverlay does not serve this network. Its pods show that it exists.
            network.is_layer3 = false;
            Some(Transport::Geneve)
        };
        (network.carrier, network.outbound_snat) = match transport {
            Some(Transport::NoOverlay(options)) => {
                (Carrier::NoOverlay, Some(options.outbound_snat))
            }
            Some(Transport::Geneve) => (Carrier::Overlay, Some(network.overlay_snat(snapshot))),
            None => (observed_carrier(snapshot, &network.advertisements), None),
        };
        network
    }

    /// Whether traffic between nodes may depend on BGP.
    pub(super) fn uses_bgp(&self) -> bool {
        match self.carrier {
            Carrier::Overlay => false,
            Carrier::NoOverlay => true,
            Carrier::Unknown => !self.advertisements.is_empty(),
        }
    }

    fn select(
        &mut self,
        snapshot: &'a Snapshot,
        selects: impl Fn(&intent::RouteAdvertisements) -> bool,
    ) {
        for object in &snapshot.advertisements {
            if let Ok(decoded) = intent::RouteAdvertisements::try_from(object)
                && decoded.pod_network
                && selects(&decoded)
            {
                self.advertisements.push(object);
                self.uses_vrf |= self.evpn.is_none() && decoded.target_vrf != TargetVrf::Default;
            }
        }
    }

    /// An advertised overlay loses SNAT. In adopt mode, an annotation decides.
    fn overlay_snat(&self, snapshot: &Snapshot) -> bool {
        let objects = self.advertisements.iter();
        if is_adopt_mode(snapshot) {
            let annotated = objects.filter_map(api::read_overlay_advertisement);
            let values: Vec<_> = annotated.filter(|a| a.accepted).collect();
            return values.is_empty() || values.iter().any(|a| a.outbound_snat != Ok(false));
        }
        let mut states = objects.map(api::read_pod_advertisement);
        !states.any(|state| state.accepted == Some(true))
    }
}

/// A Layer 2 network.
pub(super) struct Segment {
    pub(super) pods: PodAddresses,
    /// Whether it has a MAC-VRF, and so external hosts.
    pub(super) is_bridged: bool,
}

/// The Layer 2 networks. EVPN networks count only in build mode.
pub(super) fn segments(snapshot: &Snapshot) -> BTreeMap<NetworkName, Segment> {
    let all = snapshot.networks.iter().filter_map(|object| {
        let (object, transport) = api::read_network(object, is_adopt_mode(snapshot));
        let network = object.network.as_ref().ok()?;
        let segment = Segment {
            pods: PodAddresses::declared(network),
            is_bridged: transport.is_bridged(),
        };
        (network.topology == Topology::Layer2).then(|| (object.network_name(), segment))
    });
    all.collect()
}

/// The RouteAdvertisements of a UserDefinedNetwork, as its NetworkAttachmentDefinition records them.
fn granted_advertisements(snapshot: &Snapshot, name: &str) -> std::collections::BTreeSet<String> {
    let key = tenant::key_of(name);
    let own = snapshot.attachments.iter().find(|a| {
        a.metadata.namespace.as_ref() == Some(&key.namespace)
            && a.metadata.name.as_ref() == Some(&key.name)
    });
    own.map(|own| api::read_attachment(own).advertisements())
        .unwrap_or_default()
}

/// Whether noverlay's node-agents run, and leave the topology to OVN-Kubernetes.
pub(super) fn is_adopt_mode(snapshot: &Snapshot) -> bool {
    let mut reports = snapshot.node_routes.iter().flat_map(|r| &r.status);
    if let Some(mode) = reports.find_map(|status| status.mode.as_deref()) {
        return mode != MODE_BUILD;
    }
    match &snapshot.settings {
        Some(settings) => settings.ovn.topology == OvnTopology::Adopt,
        None => snapshot.nodes.iter().any(|node| {
            let key = model::node::annotation::UNDERLAY_READY;
            node.annotations().contains_key(key)
        }),
    }
}

/// In build mode, the settings in effect take precedence over the file.
fn default_transport(snapshot: &Snapshot) -> Option<Transport> {
    let configured = snapshot.settings.as_ref().map(|s| &s.network);
    let key = configured.map_or_else(
        || ObjectKey::new("ovn-kubernetes", "default"),
        |network| network.nad.clone(),
    );
    let mut attachments = snapshot.attachments.iter();
    let in_effect = attachments
        .find(|a| ObjectKey::new(a.namespace().unwrap_or_default(), a.name_any()) == key)
        .and_then(|attachment| attachment.annotations().get(IN_FORCE))
        .and_then(|text| Settings::of_network_in_force(IN_FORCE, text).ok());
    let in_effect = in_effect.map(|settings| settings.network.transport);
    in_effect.or(configured.map(|network| network.transport))
}

/// The default network's transport, from what the agents and OVN-Kubernetes do.
fn observed_carrier(snapshot: &Snapshot, advertisements: &[&RouteAdvertisements]) -> Carrier {
    let reports = snapshot.node_routes.iter().flat_map(|r| &r.status);
    let mut networks = reports.flat_map(|status| &status.networks);
    let is_routed = networks.any(|network| network.name == "default" && network.expected > 0);
    let is_managed = |ra: &&RouteAdvertisements| ra.name_any().starts_with("ovnk-managed-");
    let operator = snapshot.environment.operator_network.as_ref();
    let path = "/spec/defaultNetwork/ovnKubernetesConfig/transport";
    let operator = operator.and_then(|object| object.pointer(path));
    let mut switches = snapshot.environment.workloads.iter().map(|w| &w.switches);
    if is_routed
        || advertisements.iter().any(is_managed)
        || operator.is_some_and(|transport| transport == "NoOverlay")
        || switches.any(|all| all.get("OVN_NO_OVERLAY_ENABLE") == Some(&true))
    {
        Carrier::NoOverlay
    } else if snapshot.node_routes.is_empty() {
        Carrier::Unknown
    } else {
        Carrier::Overlay
    }
}
