//! What in OVN-Kubernetes or on the host conflicts with a network.
//! In: the observations. Out: the conflict, if any, and what to report about OVN-Kubernetes' route advertisements.
//! Invariant: a value that cannot be read now keeps its last state. Not here: the order and wording of conflicts (`signs`).

use model::node::{OvnRouteAdvertisements, annotation};
use model::ovnk::{Features, Signs};
use model::{Network, Problem};

use crate::adopt::{Observed, signs};
use crate::{NetworkView, Snapshot, vrf};

/// The last known features of OVN-Kubernetes.
#[derive(Debug, Clone, Default)]
pub(super) struct KnownFeatures {
    features: Features,
    /// What to report; `None` until it is known.
    pub(super) route_advertisements: Option<OvnRouteAdvertisements>,
}

impl KnownFeatures {
    /// Runs with `transport = geneve` too, because the cluster-manager needs the report first.
    pub(super) fn observe(&mut self, snapshot: &Snapshot, observed: &Observed) {
        let Some(features) = observed.northbound.features else {
            return;
        };
        self.features = features;
        let Some(own) = &observed.node else { return };
        let mut networks = snapshot.here().map(|(_, view)| &view.share.network);
        let evidence = signs::Evidence {
            routers: features.routers,
            address_set: features.advertised_set,
            in_use: features.advertised_subnets
                || networks.any(|network| is_routed_by_ovn_kubernetes(None, network)),
            // An annotation from before a reboot counts too.
            is_ready: own.published.contains_key(annotation::UNDERLAY_READY),
        };
        let before = self
            .route_advertisements
            .or(own.node.ovn_route_advertisements);
        self.route_advertisements = signs::route_advertisements(evidence, before);
    }

    /// What on the node forbids the network. `rows` is what OVN_Northbound last showed of it.
    pub(super) fn conflict(
        &self,
        snapshot: &Snapshot,
        view: NetworkView<'_>,
        rows: Signs,
        observed: &Observed,
    ) -> Option<Problem> {
        let (name, network) = (view.name(), &view.share.network);
        let host = observed.networks.get(name);
        let links = snapshot.machine.links.as_deref().unwrap_or_default();
        let found = signs::Found {
            vrf: vrf::table(name, network.id, links).is_some(),
            router: rows.router,
            port: rows.port,
            tunnels: rows.tunnels,
            no_overlay_snat: rows.no_overlay_snat,
            own_subnet_route: rows.own_subnet_route,
            built: rows.built,
            advertised: is_routed_by_ovn_kubernetes(Some(rows), network),
            route_advertisements: self.route_advertisements
                == Some(OvnRouteAdvertisements::Enabled),
            route_advertisements_on: observed.route_advertisements_on.clone(),
            must_encrypt: self.features.ipsec && !observed.allow_unencrypted,
            several_nodes: rows.several_nodes,
            // The kernel uses the larger value.
            is_strict: host.and_then(|host| host.rp_filter.into_iter().max()) == Some(1),
            not_forwarding: host.map_or_else(Vec::new, |host| host.not_forwarding.clone()),
        };
        let others = signs::has_others(view, snapshot.machine.claims.get(name));
        signs::forbids(view, &found, others).or_else(|| conflicting_route(view, observed))
    }
}

/// Peers cannot see a route that diverts their packets on this node, so the node must stop accepting them from the underlay.
fn conflicting_route(view: NetworkView<'_>, observed: &Observed) -> Option<Problem> {
    view.no_overlay()?;
    let route = observed.applied.conflicting_route(view.name())?;
    let text = format!(
        "{route} diverts traffic for this node's pods away from the management port; delete the route"
    );
    Some(Problem::new(
        format!("network {}", view.name()),
        "ConflictingRoute",
        text,
    ))
}

/// Whether OVN-Kubernetes routes or advertises the network itself. Its Address_Set only shows that with strict isolation. For the
/// default network the NetworkAttachmentDefinition counts too, because no tenant can write it.
pub(super) fn is_routed_by_ovn_kubernetes(rows: Option<Signs>, network: &Network) -> bool {
    let shows = |rows: Signs| rows.advertised || rows.no_overlay_snat || rows.own_subnet_route;
    let is_named = network.advertised.default_vrf || network.advertised.own_vrf;
    rows.is_some_and(shows) || (network.name.is_default() && is_named)
}

#[cfg(test)]
mod tests {
    use model::network::Advertised;
    use testkit::{mk_network, mk_user_network};

    use super::*;

    #[test]
    fn with_loose_isolation_only_the_default_networks_attachment_counts() {
        let (default, red) = (
            mk_network(),
            mk_user_network("red", 3, &["10.150.0.0/16"], &["100.65.0.0/16"]),
        );
        let named = |network: &Network, default_vrf: bool, own_vrf: bool| Network {
            advertised: Advertised {
                default_vrf,
                own_vrf,
            },
            ..network.clone()
        };
        for found in [None, Some(Signs::default())] {
            assert!(
                !is_routed_by_ovn_kubernetes(found, &default)
                    && !is_routed_by_ovn_kubernetes(found, &red)
            );
            assert!(is_routed_by_ovn_kubernetes(
                found,
                &named(&default, true, false)
            ));
            assert!(is_routed_by_ovn_kubernetes(
                found,
                &named(&default, false, true)
            ));
            assert!(!is_routed_by_ovn_kubernetes(
                found,
                &named(&red, true, true)
            ));
        }
        for (advertised, no_overlay_snat, own_subnet_route) in [
            (true, false, false),
            (false, true, false),
            (false, false, true),
        ] {
            let found = Signs {
                advertised,
                no_overlay_snat,
                own_subnet_route,
                ..Signs::default()
            };
            assert!(is_routed_by_ovn_kubernetes(Some(found), &red));
        }
    }
}
