//! What OVN_Northbound and the host show of OVN-Kubernetes.
//! In: the replica, sysctls. Out: what forbids to lead a network past the tunnels, and whether it is OVN-Kubernetes' own.
//! Invariant: what cannot be read now is as it was. Not here: what follows (`plan_node::beside::signs`).

use std::collections::BTreeMap;
use std::path::Path;

use model::node::{OvnRouteAdvertisements, annotation};
use model::{Network, NetworkName, NodeName, Problem};
use ovn::north;
use ovsdb::Client;
use plan_node::beside::signs;
use plan_node::{NetworkView, Snapshot};

use super::Beside;
use crate::world::NodeEntry;

/// What OVN_Northbound last showed of each network.
#[derive(Debug, Default)]
pub(super) struct Signs {
    networks: BTreeMap<NetworkName, north::Signs>,
    /// `NB_Global.ipsec`.
    ipsec: bool,
    /// `[no-overlay] allow-unencrypted`.
    allow_unencrypted: bool,
    route_advertisements: Option<OvnRouteAdvertisements>,
    /// Another node that reports `enabled`.
    enabled_on: Option<NodeName>,
}

impl Beside {
    /// Reads the features of OVN-Kubernetes that affect all networks; call it before [`Beside::advance`]. `own` is this node's
    /// object. The features are read with `transport = geneve` too, because the cluster-manager needs the report first.
    pub(crate) fn read_features(
        &mut self,
        snapshot: &Snapshot,
        own: Option<&NodeEntry>,
        enabled_on: Option<NodeName>,
        allow_unencrypted: bool,
    ) {
        let state = &mut self.signs;
        state.allow_unencrypted = allow_unencrypted;
        state.enabled_on = enabled_on;
        let Some(Ok(features)) = self.north.with_replica(north::features) else {
            return;
        };
        state.ipsec = features.ipsec;
        let Some(own) = own else { return };
        let mut networks = snapshot.here().map(|(_, view)| &view.share.network);
        let evidence = signs::Evidence {
            routers: features.routers,
            address_set: features.advertised_set,
            in_use: features.advertised_subnets || networks.any(|network| is_its(None, network)),
            // An annotation from before a reboot counts too.
            is_ready: own.published.contains_key(annotation::UNDERLAY_READY),
        };
        let before = state
            .route_advertisements
            .or(own.node.ovn_route_advertisements);
        state.route_advertisements = signs::route_advertisements(evidence, before);
    }

    /// What to report of OVN-Kubernetes' route advertisements; `None` until it is known.
    pub(crate) fn route_advertisements(&self) -> Option<OvnRouteAdvertisements> {
        self.signs.route_advertisements
    }
}

impl Signs {
    /// Networks that are not here are forgotten.
    pub(super) fn retain(&mut self, is_here: impl Fn(&NetworkName) -> bool) {
        self.networks.retain(|name, _| is_here(name));
    }

    /// What is seen of a network now; `None` where nothing could be read yet.
    fn look(&mut self, north: &Client, view: NetworkView<'_>) -> Option<north::Signs> {
        let (name, port) = (view.name(), view.name().management_lsp(&view.node.name));
        let (cluster_router, gateway_router) = (view.cluster_router(), view.gateway_router());
        let scene = north::Scene {
            network: name,
            cluster_router: cluster_router.as_str(),
            gateway_router: gateway_router.as_str(),
            port: &port,
            own: &signs::telling(view),
            whole: &view.share.network.prefixes().collect::<Vec<_>>(),
        };
        let read = |replica: &_| north::signs(replica, scene);
        if let Some(Ok(found)) = north.with_replica(read) {
            self.networks.insert(name.clone(), found);
        }
        self.networks.get(name).copied()
    }

    /// Whether OVN-Kubernetes routes or advertises the network itself, whatever is declared of it here.
    pub(super) fn is_of_ovn_kubernetes(&mut self, north: &Client, view: NetworkView<'_>) -> bool {
        is_its(self.look(north, view), &view.share.network)
    }

    /// What of the node forbids that a network is led past the tunnels.
    pub(super) fn forbid(
        &mut self,
        north: &Client,
        snapshot: &Snapshot,
        view: NetworkView<'_>,
    ) -> Option<Problem> {
        let (name, found) = (view.name(), self.look(north, view)?);
        let read = |file: &str| std::fs::read_to_string(Path::new("/proc/sys").join(file)).ok();
        // The larger of both is in force.
        let strict = ["all", view.node.gateway.bridge.as_str()].map(|device| {
            let file = format!("/proc/sys/net/ipv4/conf/{device}/rp_filter");
            let text = std::fs::read_to_string(file).unwrap_or_default();
            text.trim().parse::<u8>().unwrap_or_default()
        });
        let links = snapshot.machine.links.as_deref().unwrap_or_default();
        let table = plan_node::vrf::table(name, view.share.network.id, links);
        let found = signs::Found {
            vrf: table.is_some(),
            router: found.router,
            port: found.port,
            tunnels: found.tunnels,
            no_overlay_snat: found.no_overlay_snat,
            own_subnet_route: found.own_subnet_route,
            built: found.built,
            advertised: is_its(Some(found), &view.share.network),
            route_advertisements: self.route_advertisements
                == Some(OvnRouteAdvertisements::Enabled),
            route_advertisements_on: self.enabled_on.clone(),
            must_encrypt: self.ipsec && !self.allow_unencrypted,
            several_nodes: found.several_nodes,
            is_strict: strict.into_iter().max() == Some(1),
            not_forwarding: signs::not_forwarding(view, read),
        };
        let others = signs::has_others(view, snapshot.machine.claims.get(name));
        signs::forbids(view, &found, others)
    }
}

/// By its rows; its Address_Set tells of strict isolation only. Of the default network its NetworkAttachmentDefinition tells, too, which
/// no tenant writes.
fn is_its(found: Option<north::Signs>, network: &Network) -> bool {
    let shows =
        |found: north::Signs| found.advertised || found.no_overlay_snat || found.own_subnet_route;
    let is_named = network.advertised.default_vrf || network.advertised.own_vrf;
    found.is_some_and(shows) || (network.name.is_default() && is_named)
}

#[cfg(test)]
mod tests {
    use model::network::Advertised;
    use testkit::{mk_network, mk_user_network};

    use super::*;

    #[test]
    fn with_loose_isolation_the_default_networks_attachment_tells_and_no_tenants() {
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
        for found in [None, Some(north::Signs::default())] {
            assert!(!is_its(found, &default) && !is_its(found, &red));
            assert!(is_its(found, &named(&default, true, false)));
            assert!(is_its(found, &named(&default, false, true)));
            assert!(!is_its(found, &named(&red, true, true)));
        }
        for (advertised, no_overlay_snat, own_subnet_route) in [
            (true, false, false),
            (false, true, false),
            (false, false, true),
        ] {
            let found = north::Signs {
                advertised,
                no_overlay_snat,
                own_subnet_route,
                ..north::Signs::default()
            };
            assert!(is_its(Some(found), &red));
        }
    }
}
