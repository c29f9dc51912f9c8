//! Which networks are advertised beside OVN-Kubernetes while their pods keep its tunnels.
//! In: RouteAdvertisements with annotation `noverlay.io/outbound-snat`, networks and their labels. Out: what is asked of each network.
//! Invariant: nothing begins by an object that is not accepted or whose annotation is wrong, and no advertisement ends by it.
//! Not here: what stands for it (`external`), who announces (the cluster-manager).

use std::collections::BTreeMap;

use model::intent::{OverlayAdvertisement, TargetVrf};
use model::names::NetworkName;
use model::selector::Labels;

/// What is asked of an advertised overlay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Overlay {
    /// Connections that its pods open to the outside bear the node's address: unless all its RouteAdvertisements say `disabled`.
    pub outbound_snat: bool,
}

/// What RouteAdvertisements ask for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overlays {
    /// By network; of no effect on one that has no overlay.
    pub advertised: BTreeMap<NetworkName, Overlay>,
    /// By network, what is wrong with the annotation of an object that selects it.
    pub invalid: BTreeMap<NetworkName, String>,
}

/// What the objects ask of the default network and of `users`, the layer-3 networks of users with the labels of their objects.
/// `in_force`: the networks that this node advertises already.
#[must_use]
pub fn overlays(
    objects: &[&OverlayAdvertisement],
    users: &[(&NetworkName, &Labels)],
    in_force: &[NetworkName],
) -> Overlays {
    let default = NetworkName::default_network();
    let of_users = users.iter().map(|(name, labels)| (*name, Some(*labels)));
    let mut out = Overlays::default();
    for (name, labels) in of_users.chain([(&default, None)]) {
        let selecting = objects.iter().filter(|asked| {
            let ra = &asked.object;
            let is_default_vrf = ra.target_vrf == TargetVrf::Default
                || (ra.target_vrf == TargetVrf::Auto && name.is_default());
            ra.pod_network && is_default_vrf && ra.selects(labels)
        });
        let (sound, unsound): (Vec<&OverlayAdvertisement>, Vec<_>) =
            selecting.partition(|asked| asked.accepted && asked.outbound_snat.is_ok());
        let wrong = unsound
            .iter()
            .find_map(|asked| asked.outbound_snat.clone().err());
        out.invalid.extend(wrong.map(|why| (name.clone(), why)));
        let deciding = if sound.is_empty() && in_force.contains(name) {
            unsound
        } else {
            sound
        };
        if !deciding.is_empty() {
            // A wrong annotation counts as `enabled`, which needs no route from anybody.
            let outbound_snat = deciding
                .iter()
                .any(|asked| asked.outbound_snat != Ok(false));
            out.advertised
                .insert(name.clone(), Overlay { outbound_snat });
        }
    }
    out
}
