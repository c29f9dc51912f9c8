//! What a network may learn on this node: subnets, the gateway's link, and rows of the topology that give way to learned ones.
//! In: the snapshot. Out: what each import obeys.
//! Invariant: a network whose subnets or links are unknown imports nothing. Not here: routes (`import`), fallbacks (`build::fallbacks`).

use std::collections::{BTreeMap, BTreeSet};

use model::Scope;
use model::address::Prefix;
use model::names::NetworkName;
use model::nb::Columns;
use model::network::{Network, Topology};
use model::path::PodPath;
use model::route::TableId;
use model::subnets::{Owners, Subnets};
use probes::Target;

use crate::build::bridge::bypass;
pub use crate::build::fallbacks::{fallbacks, without_fallbacks};
pub use crate::compat::fallbacks::*;
use crate::datapath::{Carrier, Exit};
use crate::snapshot::{Machine, PodBypass, Snapshot};
use crate::vrf;

/// What a network's import depends on beside routes and rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inputs {
    /// The network's routing table; `None` while it has none.
    pub table: Option<TableId>,
    /// The scope.
    pub scope: Scope,
    /// False: the network has an overlay and is not advertised, or its gateway router is asked for no way. Nothing is imported, and
    /// what was before is removed.
    pub learns: bool,
    /// The subnets of the network that are to be learned, and whose they are; none of one with an overlay.
    pub owners: Subnets<Owners>,
    /// The admin's word on withdrawals that are retained: another one than when they began to be retained releases them.
    /// Source: annotation `noverlay.io/release-withdrawals` of the Node.
    pub release: Option<String>,
    /// Beside OVN-Kubernetes, what is filled instead of the gateway router: by name of each Address_Set the subnets that may be in
    /// it, and how long in bits a route to each has to be more than.
    pub sets: Option<BTreeMap<String, BTreeMap<Prefix, u8>>>,
    /// How probes restrict those sets.
    pub selection: Selection,
    /// The gateway mode is local, so the kernel's routes decide where pods' packets go.
    pub is_local_gateway: bool,
    /// The bridge has no uplink, so the kernel's routes are reported and none is imported.
    pub is_host_routed: bool,
    /// On if the bridge's flows serve the bypass router. Otherwise that router gets no new routes.
    pub bypass: PodBypass,
}

/// What each network may learn. One that was advertised and is no more is among them: its gateway router may still have what it
/// learned. One whose share is unknown still has its imported routes looked after, as
/// soon as its own subnets, the Nodes and the links are known: what is not known then are its fallbacks.
#[must_use]
pub fn plan(snapshot: &Snapshot) -> BTreeMap<NetworkName, Inputs> {
    let machine = &snapshot.machine;
    let bgp_default = machine.bgp_default;
    let here = snapshot.here().map(|(_, view)| {
        let share = view.share;
        let fallbacks = Some(fallbacks(view, bgp_default));
        (&share.network, share.host_subnets.as_slice(), fallbacks)
    });
    let unknown = snapshot.unknown().filter_map(|(_, unknown)| {
        let subnets = unknown.host_subnets.as_slice();
        Some((unknown.network.as_ref()?, subnets, None))
    });
    let all = here.chain(unknown);
    all.filter_map(|(network, host_subnets, fallbacks)| {
        let mut inputs = inputs(machine, network, host_subnets, fallbacks)?;
        if network.name.is_default() && bypass::patch(snapshot).is_some() {
            inputs.bypass = PodBypass::On;
        }
        Some((network.name.clone(), inputs))
    })
    .collect()
}

fn inputs(
    machine: &Machine,
    network: &Network,
    host_subnets: &[Prefix],
    fallbacks: Option<BTreeMap<Prefix, Vec<Columns>>>,
) -> Option<Inputs> {
    let advertised = network.advertised.default_vrf || network.advertised.own_vrf;
    let no_overlay = Carrier::of(network).is_routed();
    // In local gateway mode nothing of a layer-2 network asks the gateway router for a way.
    let unasked = network.topology == Topology::Layer2 && Exit::of(machine.mode).is_host();
    let learns = (no_overlay || advertised) && !unasked;
    let claims = machine.claims.get(&network.name)?;
    let links = machine.links.as_deref()?;
    if host_subnets.is_empty() {
        return None;
    }
    let addresses = machine.bridge_addresses.iter().chain(&machine.host_cidrs);
    // The gateway router has no port on a VRF-lite link.
    let is_vrf_lite = network.advertised.own_vrf
        && !network.advertised.default_vrf
        && Exit::of(machine.mode).is_host()
        && vrf::links_in(network, links).next().is_some();
    let is_host_routed = is_vrf_lite || machine.gateway.as_ref().is_some_and(|g| !g.has_uplink());
    Some(Inputs {
        table: vrf::table(&network.name, network.id, links),
        scope: Scope {
            gateway_link: machine
                .bridge_link()
                .filter(|_| learns && !is_host_routed)
                .map(|link| link.index),
            cluster_subnets: network.prefixes().collect(),
            host_subnets: host_subnets.to_vec(),
            join_subnets: network.join_subnets.clone(),
            other_networks: claims.other_networks.clone(),
            own_addresses: addresses.map(|address| address.ip).collect(),
            no_overlay,
            taken: BTreeSet::new(),
            fallbacks_known: fallbacks.is_some(),
            fallbacks: fallbacks.unwrap_or_default(),
            bgp_default: machine.bgp_default,
        },
        learns,
        bypass: PodBypass::Off,
        owners: if no_overlay {
            claims.owners.clone()
        } else {
            Subnets::default()
        },
        release: machine.release.clone(),
        sets: None,
        selection: Selection::default(),
        is_local_gateway: Exit::of(machine.mode).is_host(),
        is_host_routed,
    })
}

/// What the import needs to know about the sets, besides their subnets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// The names of the direct path's sets. All others are the host path's.
    pub direct_sets: BTreeSet<String>,
    /// Targets without a verdict: a set keeps such a subnet, but does not gain it. A restart therefore changes nothing.
    pub unverified: BTreeSet<Target>,
    /// Ready peers' subnets that no set may hold, although they may have a route.
    pub rejected: BTreeSet<Prefix>,
}

impl Selection {
    /// The path that an address set steers to.
    #[must_use]
    pub fn path_of(&self, set: &str) -> PodPath {
        if self.direct_sets.contains(set) {
            PodPath::Direct
        } else {
            PodPath::Host
        }
    }
}
