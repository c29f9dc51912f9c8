//! Admits EVPN networks, and reports their transport.
//!
//! Invariant: a VNI belongs to one network, and a running network never loses it to a new one.

use std::collections::{BTreeMap, BTreeSet};

use model::evpn::Evpn;
use model::intent::Condition;
use model::transport::NetworkTransport;
use model::user_network::ClusterUserDefinedNetwork;

use crate::advertise::Plans;
use crate::cluster::Cluster;
pub use crate::compat::evpn::*;
use crate::vteps::Vteps;

impl Cluster {
    /// Refuses the networks that cannot be built, and adds the VTEP's settings to the others.
    pub fn admit_evpn(&mut self, attaches_pods: bool) {
        let (world, vteps) = (&mut self.world, &self.vteps);
        let running = BTreeSet::from_iter(
            world
                .attachments
                .values()
                .filter_map(|attachment| attachment.owner.as_ref()),
        );
        let mut networks = Vec::from_iter(
            world
                .cudns
                .values_mut()
                .filter_map(|cudn| Some((self.transports.get(&cudn.name)?.evpn()?.clone(), cudn))),
        );
        networks.sort_by_key(|(_, cudn)| (!running.contains(&cudn.uid), cudn.created));
        let mut owners: BTreeMap<u32, String> = BTreeMap::new();
        for (mut evpn, cudn) in networks {
            let taken = evpn.vrfs().find_map(|vrf| owners.get_key_value(&vrf.vni));
            if world.features.shared_gateway || !attaches_pods {
                cudn.network = Err("spec.network.transport EVPN needs [gateway] mode = local and [pod-network] cni, as in the cni-routed installation".to_owned());
            } else if let Some((vni, owner)) = taken {
                cudn.network = Err(format!(
                    "spec.network.evpn has VNI {vni}, which ClusterUserDefinedNetwork {owner} uses; allowed: an unused VNI"
                ));
            } else {
                owners.extend(evpn.vrfs().map(|vrf| (vrf.vni, cudn.name.clone())));
                if let Some(vtep) = vteps.usable.get(&evpn.vtep) {
                    evpn.is_managed = vtep.is_managed;
                    evpn.cidrs.clone_from(&vtep.cidrs);
                    self.transports
                        .insert(cudn.name.clone(), NetworkTransport::Evpn(evpn));
                }
            }
        }
    }

    /// The condition `TransportAccepted` of a network in build mode, if it has one.
    #[must_use]
    pub fn transport_accepted(
        &self,
        cudn: &ClusterUserDefinedNetwork,
        plans: &Plans,
    ) -> Option<Condition> {
        let condition = crate::transport::condition(self, cudn, plans)?;
        Some(accepted(condition, &self.transport(cudn), &self.vteps))
    }
}

/// Turns the `TransportAccepted` of a no-overlay network into that of an EVPN network, if it is one.
pub(crate) fn accepted(
    mut condition: Condition,
    transport: &NetworkTransport,
    vteps: &Vteps,
) -> Condition {
    let Some(Evpn { vtep, .. }) = transport.evpn() else {
        return condition;
    };
    let accepted = vteps.conditions.get(vtep);
    let (reason, message) = match (accepted, condition.reason.as_str()) {
        (None, _) => (
            "VTEPNotFound",
            format!("spec.network.evpn.vtep is {vtep}, but there is no such VTEP"),
        ),
        (Some(accepted), _) if !accepted.status => (
            "VTEPNotAccepted",
            format!("VTEP {vtep}: {}", accepted.message),
        ),
        _ if condition.status => (
            "EVPNTransportAccepted",
            "Transport has been configured as 'EVPN'.".to_owned(),
        ),
        (_, "NoOverlayRouteAdvertisementsIsMissing") => {
            ("EVPNRouteAdvertisementsIsMissing", condition.message)
        }
        _ => (
            "EVPNRouteAdvertisementsNotAccepted",
            condition.message.replace("NoOverlay", "EVPN"),
        ),
    };
    condition.status &= accepted.is_some_and(|accepted| accepted.status);
    (condition.reason, condition.message) = (reason.to_owned(), message);
    condition.fitted()
}
