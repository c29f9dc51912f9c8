//! The networks that the API server's objects declare.
//! In: watches of NetworkAttachmentDefinitions and RouteAdvertisements, beside OVN-Kubernetes of ClusterUserDefinedNetworks too.
//! Out: what is declared, as of now, and what annotations ask for.
//! Invariant: what an object says is decoded when it arrives, and nothing else of it is kept; a kind that the API server is known
//! not to have has no objects, one that it does not answer for is not known.
//! Not here: what follows from several objects (`plan_node::declared`), the default network's own settings (`network_in_force`).

use std::collections::BTreeMap;

use api::cluster_user_defined_network::ClusterUserDefinedNetwork;
use api::nad::NetworkAttachmentDefinition;
use api::route_advertisements::RouteAdvertisements;
use kube::ResourceExt;
use kube::core::DynamicObject;
use kube_edge::{Cache, Installed, untyped};
use model::intent::{OverlayAdvertisement, PodAdvertisement, TargetVrf};
use model::network::{Advertised, Topology};
use model::originated::Options;
use model::selector::Labels;
use model::transport::NetworkTransport;
use model::{NetworkName, ObjectKey};
use plan_node::beside::{Asked, Overlays, Wish};
use plan_node::declared::{Objects, Said, Statement, read};
use plan_node::{Declared, declare};

use crate::originated::site::Requests;

/// The watches, and what was declared when they were looked at last.
#[derive(Debug)]
pub struct Networks {
    pub(crate) installed: Installed,
    attachments: Cache<Option<(Statement, Option<NetworkTransport>)>>,
    /// As of the last call of [`Self::declared`].
    pub(crate) transports: plan_node::facts::Transports,
    advertisements: Cache<Advertisement>,
    /// Beside OVN-Kubernetes: what annotations of ClusterUserDefinedNetworks ask for.
    annotated: Option<Cache<Annotated>>,
    last: Declared,
    seen: Option<Seen>,
}

/// A network, what the annotation of its object asks for, and the object's labels.
type Annotated = (NetworkName, Option<Wish>, Labels);

/// What a RouteAdvertisements says of pods, and what its annotations ask for in adopt mode and in build mode.
type Advertisement = (
    PodAdvertisement,
    Option<OverlayAdvertisement>,
    Result<Options, String>,
);

/// What tells whether anything changed: of both kinds, whether it is known, and the revision.
type Seen = [(bool, u64); 2];

impl Networks {
    /// Starts to watch. `default` is the default network's NetworkAttachmentDefinition; `beside`: OVN-Kubernetes builds the networks;
    /// `changed` is called where something may be declared that was not.
    #[must_use]
    pub fn start(
        client: &kube::Client,
        default: ObjectKey,
        beside: bool,
        changed: impl Fn() + Clone + Send + 'static,
    ) -> Self {
        let installed = Installed::start(client);
        let decode = move |object: &DynamicObject| {
            let key = ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any());
            let stored = NetworkTransport::from_annotations(object.annotations())
                .filter(|_| !beside && key != default);
            Some((read(&key, &api::read_attachment(object), &default)?, stored))
        };
        let (of_attachments, of_advertisements) = (changed.clone(), changed.clone());
        let annotated = beside.then(|| {
            installed.watch(
                untyped::<ClusterUserDefinedNetwork>(client.clone(), None),
                None,
                |object: &DynamicObject| {
                    let cudn = api::read_cudn(object);
                    let created = cudn.created;
                    let external_access = cudn.external_access().unwrap_or_else(|why| {
                        tracing::warn!("{why}");
                        false
                    });
                    let wish = |transport| Wish {
                        created,
                        transport,
                        external_access,
                        has_tunnel: cudn.no_overlay_spec().is_none(),
                    };
                    (cudn.network_name(), cudn.requested().map(wish), cudn.labels)
                },
                move |_| changed(),
            )
        });
        Self {
            annotated,
            attachments: installed.watch(
                untyped::<NetworkAttachmentDefinition>(client.clone(), None),
                None,
                decode,
                move |_| of_attachments(),
            ),
            advertisements: installed.watch(
                untyped::<RouteAdvertisements>(client.clone(), None),
                None,
                |object: &DynamicObject| {
                    let overlay = api::read_overlay_advertisement(object);
                    let options = Options::of(object.annotations());
                    (api::read_pod_advertisement(object), overlay, options)
                },
                move |_| of_advertisements(),
            ),
            installed,
            last: Declared::default(),
            transports: BTreeMap::new(),
            seen: None,
        }
    }

    /// What annotations ask for; `None` until they have been listed, and where the topology is built here.
    pub(crate) fn asked(&self) -> Option<Asked> {
        let annotated = self.annotated.as_ref()?;
        if !annotated.ready() && !self.installed.lacks::<ClusterUserDefinedNetwork>() {
            return None;
        }
        Some(annotated.with(|all| {
            let all = all.values().map(|entry| &entry.value);
            let asked = all.filter_map(|(name, asked, _)| Some((name.clone(), asked.clone()?)));
            asked.collect()
        }))
    }

    /// What RouteAdvertisements ask of overlays, of which this node advertises `in_force`; `None` until they have been listed, and where
    /// the topology is built here.
    pub(crate) fn overlays(&self, in_force: &[NetworkName]) -> Option<Overlays> {
        if !self.advertisements.ready() && !self.installed.lacks::<RouteAdvertisements>() {
            return None;
        }
        // One whose NetworkAttachmentDefinitions name RouteAdvertisements is advertised by OVN-Kubernetes.
        let is_possible = |name: &NetworkName| {
            self.last.networks.get(name).is_some_and(|network| {
                network.topology == Topology::Layer3 && network.advertised == Advertised::default()
            })
        };
        Some(self.annotated.as_ref()?.with(|cudns| {
            let users = cudns.values().map(|entry| (&entry.value.0, &entry.value.2));
            let users: Vec<_> = users.filter(|(name, _)| is_possible(name)).collect();
            self.advertisements.with(|all| {
                let objects: Vec<_> = all.values().filter_map(|e| e.value.1.as_ref()).collect();
                plan_node::beside::overlays(&objects, &users, in_force)
            })
        }))
    }

    /// The primary user-defined network of each namespace that has one, or `None` until the attachments are listed. If a
    /// namespace has several, the oldest attachment wins.
    pub(crate) fn primary(&self) -> Option<BTreeMap<String, NetworkName>> {
        self.last.listed.then(|| {
            self.attachments.with(|all| {
                let statements = all.iter();
                let mut statements: Vec<_> = statements
                    .filter_map(|(key, entry)| Some((key, &entry.value.as_ref()?.0)))
                    .filter(|(_, statement)| !statement.network.is_default())
                    .collect();
                statements.sort_by_key(|(_, statement)| std::cmp::Reverse(statement.created));
                let oldest_last = statements.into_iter();
                oldest_last
                    .map(|(key, statement)| (key.namespace.clone(), statement.network.clone()))
                    .collect()
            })
        })
    }

    /// The annotations of the RouteAdvertisements that serve each network, or `None` until both kinds are listed.
    pub(crate) fn originated(&self) -> Option<Requests> {
        self.seen
            .filter(|seen| seen.iter().all(|(is_listed, _)| *is_listed))?;
        let mut requests = Requests::new();
        let annotated: Vec<_> = self.advertisements.with(|all| {
            let all = all.iter().map(|(key, entry)| (&key.name, &entry.value));
            all.filter(|(_, (pods, _, own))| pods.pod_network && *own != Ok(Options::default()))
                .map(|(name, (pods, _, options))| {
                    // The cluster-manager refuses the annotation with another VRF.
                    let is_usable = |own: &Options| {
                        own.border_nodes.is_none() || pods.target_vrf == TargetVrf::Default
                    };
                    (name.clone(), options.clone().ok().filter(is_usable))
                })
                .collect()
        });
        for (name, options) in annotated {
            self.attachments.with(|all| {
                for (statement, _) in all.values().filter_map(|entry| entry.value.as_ref()) {
                    if statement.advertisements.contains(&name) {
                        let own = requests.entry(statement.network.clone()).or_default();
                        own.insert(name.clone(), options.clone());
                    }
                }
            });
        }
        Some(requests)
    }

    /// What is declared now.
    pub fn declared(&mut self) -> &Declared {
        let (attachments, advertisements) = (&self.attachments, &self.advertisements);
        let seen = [
            (
                attachments.ready() || self.installed.lacks::<NetworkAttachmentDefinition>(),
                attachments.revision(),
            ),
            (
                advertisements.ready() || self.installed.lacks::<RouteAdvertisements>(),
                advertisements.revision(),
            ),
        ];
        if self.seen != Some(seen) {
            let [(listed, _), (advertised, _)] = seen;
            let (last, transports) = (&self.last, &mut self.transports);
            let now = attachments.with(|attachments| {
                let mut all = Vec::from_iter(
                    attachments
                        .values()
                        .filter_map(|entry| entry.value.as_ref()),
                );
                // The oldest object that is still being updated wins.
                all.sort_by_key(|(statement, _)| {
                    std::cmp::Reverse((statement.deleting, statement.created))
                });
                // An unreadable object changes nothing.
                transports.retain(|name, _| {
                    all.iter().any(|(own, _)| {
                        own.network == *name && !matches!(own.said, Said::Network(_))
                    })
                });
                transports.extend(all.into_iter().filter_map(|(statement, own)| {
                    Some((statement.network.clone(), own.clone()?))
                }));
                let said = attachments.iter();
                let said = said.filter_map(|(key, entry)| Some((key, &entry.value.as_ref()?.0)));
                let said: BTreeMap<&ObjectKey, &Statement> = said.collect();
                advertisements.with(|ras| {
                    let ras = ras.iter().map(|(key, e)| (key.name.as_str(), &e.value.0));
                    let ras: BTreeMap<&str, &PodAdvertisement> = ras.collect();
                    let objects = Objects {
                        attachments: listed.then_some(&said),
                        advertisements: advertised.then_some(&ras),
                    };
                    declare(last, objects)
                })
            });
            self.last = now;
            self.seen = Some(seen);
        }
        &self.last
    }
}
