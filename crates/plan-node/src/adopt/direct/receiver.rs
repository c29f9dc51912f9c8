//! When a network's direct router exists on the node, and when its MAC address is published.
//! In: the time, what OVN_Northbound holds, and what the Node says. Out: a [`Decision`].
//! Invariant: the address is published only after OVN has programmed the router, and a router that can still be built is removed
//! only after peers have had time to see the address go. Not here: the rows (`router`, `policies`).

use std::collections::BTreeSet;
use std::time::Duration;

use model::address::{Family, InterfaceAddr, Mac};
use model::direct::{Existing, Localnet, Site};
use model::problem::Problem;

use super::router;
use crate::adopt::north::families;
use crate::snapshot::NetworkView;

/// The reason of the problem that the direct path cannot be built.
pub const UNAVAILABLE: &str = "DirectPathUnavailable";

/// Peers may still send to the router for this long after the Node has lost the address.
const PEERS_NOTIFIED: Duration = Duration::from_secs(10);

/// How often `hv_cfg` is checked if no event prompts it.
const CONFIRMATION_RECHECK: Duration = Duration::from_secs(1);

/// Where the router attaches to OVN-Kubernetes' topology.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attachment {
    /// The cluster router's join address for each family of the node's pods.
    pub join: Vec<InterfaceAddr>,
    /// The physical network.
    pub localnet: Localnet,
}

impl Attachment {
    /// The router's join addresses: each subnet's first. OVN-Kubernetes allocates from the second on, whatever the subnet's size.
    pub(super) fn own_join(&self) -> impl Iterator<Item = InterfaceAddr> + '_ {
        self.join.iter().map(|join| InterfaceAddr {
            ip: join.subnet().network(),
            len: join.len,
        })
    }

    /// The attachment, or why there can be none.
    fn of(view: NetworkView<'_>, site: &Site) -> Result<Self, String> {
        if !site.has_static_bindings {
            return Err(
                "OVN_Northbound has no table Static_MAC_Binding; it needs OVN 22.06 or newer"
                    .to_owned(),
            );
        }
        if let Some(row) = &site.conflict {
            return Err(format!(
                "{row} exists but is not managed by noverlay; remove it"
            ));
        }
        let join = families(view).into_iter().map(|family| {
            let is_usable =
                |a: &&InterfaceAddr| Family::of(a.ip) == family && a.ip != a.subnet().network();
            site.join.iter().find(is_usable).copied().ok_or_else(|| {
                let (router, switch) = (view.cluster_router(), view.name().join_switch());
                format!(
                    "Logical_Router {router} has no IP{} address on Logical_Switch {switch}",
                    family.version()
                )
            })
        });
        let join = join.collect::<Result<Vec<_>, _>>()?;
        if join.is_empty() {
            return Err("the node has no subnet of the network".to_owned());
        }
        let localnet = site.localnet.clone().ok_or_else(|| {
            let switch = view.name().external_switch(&view.node.name);
            format!("Logical_Switch {switch} is missing or has no localnet port")
        })?;
        Ok(Self { join, localnet })
    }
}

/// What a decision depends on, besides the database.
#[derive(Debug, Clone, Copy)]
pub struct Inputs {
    /// The network is to use the direct path.
    pub is_wanted: bool,
    /// The Node object has been read.
    pub is_node_known: bool,
    /// The address that the Node has for the network.
    pub published: Option<Mac>,
}

/// What is to exist of one network's direct path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decision {
    /// Where the router attaches; `None` if there is to be none.
    pub attachment: Option<Attachment>,
    /// Pods may use the router. Otherwise it only still receives.
    pub is_wanted: bool,
    /// The MAC address to publish while the network is ready.
    pub mac: Option<Mac>,
    /// OVN-Kubernetes runs with `disable-snat-multiple-gws`.
    pub per_pod_snat: bool,
    /// The address sets of the pods that must stay on Geneve because of an EgressIP. Empty without per-pod SNAT.
    pub egress_ip_sets: BTreeSet<(Family, String)>,
    /// Why the direct path is wanted but cannot be built.
    pub problem: Option<Problem>,
    /// Decide again after this time, even if nothing changes.
    pub again: Option<Duration>,
}

/// What is remembered about one network's direct path.
#[derive(Debug, Clone, Default)]
pub struct Receiver {
    /// What the database last showed.
    site: Site,
    /// The `nb_cfg` at which the rows were first seen complete.
    written: Option<i64>,
    /// Since when the router is unwanted and the Node has no address.
    unpublished: Option<Duration>,
}

impl Receiver {
    /// Records what the database shows now.
    pub fn observe(&mut self, site: &Site) {
        self.site.clone_from(site);
    }

    /// Whether OVN-Kubernetes runs with `disable-snat-multiple-gws`.
    #[must_use]
    pub fn has_per_pod_snat(&self) -> bool {
        self.site.per_pod_snat
    }

    /// Decides. `now` is any monotonic clock.
    pub fn advance(&mut self, now: Duration, view: NetworkView<'_>, inputs: Inputs) -> Decision {
        let mut decision = Decision {
            per_pod_snat: self.site.per_pod_snat,
            ..Decision::default()
        };
        if self.site.per_pod_snat {
            decision
                .egress_ip_sets
                .clone_from(&self.site.egress_ip_sets);
        }
        let is_unpublished =
            !inputs.is_wanted && inputs.is_node_known && inputs.published.is_none();
        self.unpublished = is_unpublished.then(|| self.unpublished.unwrap_or(now));
        // A re-created database counts from zero again.
        let (is_complete, nb_cfg) = (self.site.existing == Existing::Complete, self.site.nb_cfg);
        self.written = is_complete.then(|| self.written.map_or(nb_cfg, |at| at.min(nb_cfg)));
        match Attachment::of(view, &self.site) {
            Err(why) => {
                let text = format!("the direct path cannot be built: {why}");
                let problem = Problem::new(format!("network {}", view.name()), UNAVAILABLE, text);
                decision.problem = inputs.is_wanted.then_some(problem);
            }
            Ok(attachment) if inputs.is_wanted => {
                // With per-pod SNAT, the bridge sends all traffic for pods to OVN-Kubernetes' gateway router.
                let mac = if self.site.per_pod_snat {
                    view.node.gateway.mac
                } else {
                    router::mac(view)
                };
                let was_confirmed = inputs.published == Some(mac);
                let is_confirmed = self
                    .written
                    .is_some_and(|at| was_confirmed || self.site.hv_cfg >= at);
                decision.attachment = Some(attachment);
                decision.is_wanted = true;
                decision.mac = is_confirmed.then_some(mac);
                decision.again = (!is_confirmed).then_some(CONFIRMATION_RECHECK);
            }
            Ok(attachment) => {
                let waited = self.unpublished.map(|since| now.saturating_sub(since));
                let left = waited.map(|waited| PEERS_NOTIFIED.saturating_sub(waited));
                if self.site.existing != Existing::Nothing && left != Some(Duration::ZERO) {
                    decision.attachment = Some(attachment);
                    decision.again = left;
                }
            }
        }
        decision
    }
}
