//! What the cluster-manager knows of the API server, and which keys a change enqueues.
//! In: watches. Out: objects, and for writes the uids and the conditions that stand there now.
//! Invariant: an object that cannot be decoded is in the world as a problem, never absent.
//! Not here: the snapshot that plans are made from (`worlds`), writes.

mod decode;
mod features;
pub(crate) mod operator;
pub(crate) mod vteps;
mod worlds;

use std::collections::BTreeMap;

use api::cluster_user_defined_network::ClusterUserDefinedNetwork;
use api::egress_ip::EgressIP;
use api::egress_service::EgressService;
use api::frr_configuration::FRRConfiguration;
use api::frr_state::BGPSessionState;
use api::nad::NetworkAttachmentDefinition;
use api::route_advertisements::RouteAdvertisements;
use api::user_defined_network::UserDefinedNetwork;
use k8s_openapi::api::core::v1::{Namespace as KubeNamespace, Node as KubeNode};
use kube_edge::{Cache, Installed, untyped, watch};
use model::frr::Source;
use model::node::Node;
use model::user_network::{self, Attachment, EgressIp, Namespace, Reach};
use model::{ObjectKey, intent};
use plan_cluster::sessions::End;
use plan_cluster::unsupported::Feature;
use plan_cluster::{generated, user_networks};
use reconcile::WorkQueue;
use settings::{OvnTopology, Settings};

use crate::key::Key;
pub(crate) use decode::frr as decode_frr;
pub(crate) use decode::session as decode_session;
use decode::{advertisement as decode_advertisement, cudn as decode_cudn};
use operator::Operator;
pub(crate) use worlds::{Generations, Planned, Planner, Snapshots, Worlds};

/// A condition as it stands on an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ExistingCondition {
    pub(crate) kind: String,
    pub(crate) status: bool,
    pub(crate) reason: String,
    pub(crate) message: String,
    pub(crate) generation: i64,
    pub(crate) since: String,
}

/// A RouteAdvertisements with the status it has now.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Advertisement {
    pub(crate) spec: Result<intent::RouteAdvertisements, String>,
    pub(crate) options: Result<model::originated::Options, String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) conditions: Vec<ExistingCondition>,
    pub(crate) status: String,
    /// `metadata.generation`, also where the object cannot be read.
    pub(crate) generation: i64,
}

/// A ClusterUserDefinedNetwork with the status it has now.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct UserNetwork {
    pub(crate) spec: user_network::ClusterUserDefinedNetwork,
    pub(crate) transport: model::transport::NetworkTransport,
    pub(crate) conditions: Vec<ExistingCondition>,
    /// `metadata.generation`, also where the object cannot be read.
    pub(crate) generation: i64,
}

pub(crate) const NETWORK_UNAVAILABLE: &str = "NetworkUnavailable";

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct NodeEntry {
    pub(crate) node: Node,
    pub(crate) vteps: model::evpn::NodeVteps,
    /// The boot ID that the kubelet reports.
    pub(crate) boot: String,
    /// It has the annotation `noverlay.io/agent-silent`.
    pub(crate) is_marked_silent: bool,
    /// The reason of its condition `NetworkUnavailable`, if that is True.
    pub(crate) unavailable: Option<String>,
}

/// One BGPSessionState.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SessionReport {
    pub(crate) end: End,
    /// It was not written by frr-agent, so it is updated only at frr-k8s' poll interval.
    pub(crate) polled: bool,
}

/// An EgressIP for its advertisement and for its assignment, and its recorded faults.
pub(crate) type Egress = (EgressIp, model::egress::Request, model::egress::Faults);

/// All caches.
#[derive(Debug, Clone)]
pub(crate) struct Caches {
    pub(crate) installed: Installed,
    pub(crate) nodes: Cache<NodeEntry>,
    /// Only if noverlay attaches the pods.
    pub(crate) vteps: Option<Cache<vteps::Object>>,
    pub(crate) advertisements: Cache<Advertisement>,
    pub(crate) frr: Cache<Source>,
    pub(crate) attachments: Cache<Attachment>,
    pub(crate) cudns: Cache<UserNetwork>,
    /// Only in build mode.
    pub(crate) udns: Option<Cache<UserNetwork>>,
    pub(crate) namespaces: Cache<Namespace>,
    /// Only where they may be advertised.
    pub(crate) egress_ips: Option<Cache<Egress>>,
    assigns_egress_ips: bool,
    /// Only if noverlay implements them.
    pub(crate) egress_services: Option<Cache<model::egress_service::EgressService>>,
    /// Objects of features that work by the overlay; nothing waits for them, and no kind of them need be installed.
    pub(crate) features: BTreeMap<Feature, Cache<Reach>>,
    /// Only on OpenShift.
    pub(crate) operator: Option<Operator>,
    /// Only while the fabric is managed; nothing waits for it, since the kind may not be installed.
    pub(crate) sessions: Option<Cache<Option<SessionReport>>>,
}

impl Caches {
    /// A change of a Node also enqueues `routes`, the queue of the `RoutesReady` loop.
    pub(crate) fn start(
        client: &kube::Client,
        settings: &Settings,
        queue: &WorkQueue<Key>,
        routes: WorkQueue<()>,
    ) -> Self {
        let resync = everything(queue);
        let node_changed = move |key: Option<&ObjectKey>| {
            resync(key);
            routes.enqueue(());
        };
        let nodes: kube::Api<KubeNode> = kube::Api::all(client.clone());
        let namespaces: kube::Api<KubeNamespace> = kube::Api::all(client.clone());
        let installed = Installed::start(client);
        let of_openshift = settings.openshift.as_ref();
        let beside = settings.ovn.topology == OvnTopology::Adopt;
        Self {
            operator: of_openshift.map(|_| Operator::start(client, &installed, queue)),
            sessions: sessions(client, &installed, settings, queue),
            features: features::watched(client, &installed, queue),
            nodes: watch(nodes, None, decode::node, node_changed),
            vteps: vteps::watch(client, &installed, settings, queue),
            frr: installed.watch(
                untyped::<FRRConfiguration>(client.clone(), None),
                None,
                decode_frr,
                everything(queue),
            ),
            advertisements: installed.watch(
                untyped::<RouteAdvertisements>(client.clone(), None),
                None,
                decode_advertisement,
                // What one of them selects may be what another may not; one that is gone is in no list of keys.
                {
                    let queue = queue.clone();
                    move |key: Option<&ObjectKey>| {
                        if let Some(key) = key {
                            queue.enqueue(Key::Advertisement(key.name.clone()));
                        }
                        queue.resync();
                    }
                },
            ),
            attachments: installed.watch(
                untyped::<NetworkAttachmentDefinition>(client.clone(), None),
                None,
                |object: &kube::core::DynamicObject| api::read_attachment(object),
                everything(queue),
            ),
            cudns: installed.watch(
                untyped::<ClusterUserDefinedNetwork>(client.clone(), None),
                None,
                move |object: &kube::core::DynamicObject| decode_cudn(object, beside),
                everything(queue),
            ),
            udns: (!beside).then(|| tenant_networks(client, &installed, queue)),
            namespaces: watch(namespaces, None, api::decode_namespace, everything(queue)),
            egress_ips: egress_ips(client, &installed, settings, queue),
            egress_services: egress_services(client, &installed, settings, queue),
            assigns_egress_ips: settings.pod_network.cni,
            installed,
        }
    }

    /// Each kind: whether it is listed, and the status with which its listing is refused. A kind that is not installed has no
    /// objects; without EgressIPs nothing but their advertisement is wrong. Nothing can be done without the others.
    fn kinds(&self) -> [(&'static str, bool, Option<u16>); 12] {
        fn optional<T: Clone>(cache: &Cache<T>) -> (bool, Option<u16>) {
            (cache.ready(), cache.refused())
        }
        let uninstalled = |(ready, code): (bool, Option<u16>)| (ready, code.filter(|c| *c == 404));
        let attachments = uninstalled(optional(&self.attachments));
        let cudns = uninstalled(optional(&self.cudns));
        let egress_ips = self.egress_ips.as_ref().map_or((true, None), optional);
        let egress_ips = (
            egress_ips.0,
            egress_ips
                .1
                .filter(|_| egress_ips.0 || !self.needs_egress_ips()),
        );
        let services = self.egress_services.as_ref().map_or((true, None), optional);
        let lacks_services = self.installed.lacks::<EgressService>();
        let udns = self.udns.as_ref().map_or((true, None), optional);
        let operator = self.operator.as_ref().map_or((true, None), Operator::state);
        let operator = uninstalled(operator);
        // What the object said before is nowhere else.
        let rendered = self.operator.as_ref().is_none_or(Operator::is_read);
        [
            ("nodes", self.nodes.ready(), None),
            ("routeadvertisements", self.advertisements.ready(), None),
            ("frrconfigurations", self.frr.ready(), None),
            (
                "network-attachment-definitions",
                attachments.0,
                attachments.1,
            ),
            ("clusteruserdefinednetworks", cudns.0, cudns.1),
            // An earlier release's role lacks this kind. It must not count as empty if such networks run.
            (
                "userdefinednetworks",
                udns.0,
                udns.1.filter(|_| !self.has_tenant_attachments()),
            ),
            ("namespaces", self.namespaces.ready(), None),
            ("egressips", egress_ips.0, egress_ips.1),
            (
                "egressservices",
                services.0,
                services.1.filter(|_| lacks_services),
            ),
            ("networks.operator.openshift.io", operator.0, operator.1),
            ("configmaps", rendered, None),
            self.vtep_kind(),
        ]
    }

    /// Without the EgressIPs that it assigns, the cluster-manager would remove their tunnels and routes.
    fn needs_egress_ips(&self) -> bool {
        self.assigns_egress_ips && !self.installed.lacks::<EgressIP>()
    }

    fn has_tenant_attachments(&self) -> bool {
        self.attachments.with(|map| {
            let owned = map.values().filter(|entry| entry.value.owner.is_some());
            owned
                .filter_map(|entry| entry.value.network.as_ref())
                .any(|(name, _)| user_network::tenant::is_namespaced(name))
        })
    }

    /// A ClusterUserDefinedNetwork or UserDefinedNetwork.
    pub(crate) fn network(&self, key: &ObjectKey) -> Option<kube_edge::Entry<UserNetwork>> {
        self.cudns.get(key).or_else(|| self.udns.as_ref()?.get(key))
    }

    /// Names of caches that have not been filled yet.
    pub(crate) fn waiting(&self) -> Vec<&'static str> {
        let kinds = self.kinds().into_iter();
        let unknown = kinds.filter(|(_, ready, code)| !ready && code.is_none());
        let unknown = unknown.map(|(name, ..)| name);
        // Nobody takes their kind away before they are gone: it is not served just now.
        let unserved = !self.cudns.ready() && self.announces_user_networks();
        let unserved = unserved.then_some("clusteruserdefinednetworks");
        unknown.chain(unserved).collect()
    }

    /// Whether objects of ours have routers in VRFs, and networks have left the NetworkAttachmentDefinitions of those.
    fn announces_user_networks(&self) -> bool {
        let left_behind = self.attachments.with(|map| {
            let mut all = map.values();
            all.any(|e| user_networks::is_left_behind(&e.value))
        });
        let of_vrf = |source: &Source| {
            let object = source.object.as_ref().ok();
            let object = object.filter(|object| generated::is_ours(object));
            let mut routers = object.into_iter().flat_map(|object| &object.routers);
            routers.any(|router| generated::vrf_of(router) != generated::DEFAULT_VRF)
        };
        left_behind && (self.frr).with(|map| map.values().any(|e| of_vrf(&e.value)))
    }

    /// Kinds that count as empty or are no longer served, with the API server's answer.
    pub(crate) fn missing(&self) -> BTreeMap<&'static str, u16> {
        let (advertisements, frr) = (&self.advertisements, &self.frr);
        // Before their first list, these count as waiting.
        let required = [
            (
                "routeadvertisements",
                advertisements.ready(),
                advertisements.refused(),
            ),
            ("frrconfigurations", frr.ready(), frr.refused()),
        ];
        let required = required.into_iter().filter(|(_, ready, _)| *ready);
        let kinds = self.kinds().into_iter().chain(required);
        kinds
            .filter_map(|(name, ready, code)| {
                Some((name, code.filter(|code| !ready || *code == 404)?))
            })
            .collect()
    }
}

fn everything(queue: &WorkQueue<Key>) -> impl Fn(Option<&ObjectKey>) + use<> {
    let queue = queue.clone();
    move |_| queue.resync()
}

fn tenant_networks(
    client: &kube::Client,
    installed: &Installed,
    queue: &WorkQueue<Key>,
) -> Cache<UserNetwork> {
    installed.watch(
        untyped::<UserDefinedNetwork>(client.clone(), None),
        None,
        decode::udn,
        everything(queue),
    )
}

fn egress_ips(
    client: &kube::Client,
    installed: &Installed,
    settings: &Settings,
    queue: &WorkQueue<Key>,
) -> Option<Cache<Egress>> {
    let objects = untyped::<EgressIP>(client.clone(), None);
    settings
        .features
        .egress_ip
        .then(|| installed.watch(objects, None, egress_decoder(settings), everything(queue)))
}

fn egress_services(
    client: &kube::Client,
    installed: &Installed,
    settings: &Settings,
    queue: &WorkQueue<Key>,
) -> Option<Cache<model::egress_service::EgressService>> {
    let objects = untyped::<EgressService>(client.clone(), None);
    (settings.features.egress_ip && settings.pod_network.cni)
        .then(|| installed.watch(objects, None, api::egress_service::read, everything(queue)))
}

fn egress_decoder(settings: &Settings) -> impl Fn(&kube::core::DynamicObject) -> Egress + use<> {
    use api::egress_request::{faults, read, read_as_owner};
    let assigns = settings.pod_network.cni;
    move |object| {
        let request = if assigns {
            read_as_owner(object)
        } else {
            read(object)
        };
        (api::read_egress_ip(object), request, faults(object))
    }
}

/// What nodes report of their sessions, where there is a fabric.
pub(crate) fn sessions(
    client: &kube::Client,
    installed: &Installed,
    settings: &Settings,
    queue: &WorkQueue<Key>,
) -> Option<Cache<Option<SessionReport>>> {
    settings.managed.topology?;
    let namespace = Some(settings.managed.frr_namespace.as_str());
    let queue = queue.clone();
    Some(installed.watch(
        untyped::<BGPSessionState>(client.clone(), namespace),
        None,
        decode_session,
        move |_| queue.enqueue(Key::Sessions),
    ))
}
