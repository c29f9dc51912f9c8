//! What the objects report about each node, network and RouteAdvertisements.
//! In: a snapshot. Out: one line for each, which the diagnosis judges and `status` prints.
//! Invariant: what is not known is recorded as such, never as good.
//! Not here: finding causes (`diagnosis`), and formatting (`status`).

mod advertisements;
pub(crate) mod agents;
mod conditions;
mod fabric;
pub(crate) mod networks;
mod nodes;
pub(crate) mod paths;
pub(crate) mod sessions;

use api::cluster_user_defined_network::Transport;
use model::node::Node;
use serde::Serialize;

pub use self::advertisements::AdvertisementLine;
pub use self::fabric::FabricLine;
pub use self::networks::NetworkLine;
pub use self::nodes::NodeLine;
pub(crate) use self::nodes::{malformed_annotations, not_ready, ovn_route_advertisements};
use crate::snapshot::Snapshot;

/// The whole report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// By name.
    pub nodes: Vec<NodeLine>,
    /// The managed fabric; absent where no node takes part in one.
    pub fabric: Option<FabricLine>,
    /// The default network, then the others by name.
    pub networks: Vec<NetworkLine>,
    /// By name.
    pub route_advertisements: Vec<AdvertisementLine>,
    /// What daemons use and the installed custom resource definitions lack, a sentence each, or why that is not known.
    pub definitions: Vec<String>,
}

impl Report {
    /// The values as they were last reported, however old.
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let (ras, attachments) = (&snapshot.advertisements, &snapshot.attachments);
        let settings = snapshot.settings.as_ref();
        let nodes: Vec<Node> = snapshot.nodes.iter().map(api::decode_node).collect();
        let default = networks::default_attachment(settings, &snapshot.frr_namespace);
        let in_force = networks::InForce::of(attachments, &default);
        let declared = settings.map(|settings| &settings.network.transport);
        let mode = settings.map(|settings| settings.ovn.topology);
        let mut all = vec![networks::default_line(ras, &nodes, in_force, declared)];
        let is_tunneled = mode == Some(settings::OvnTopology::Build)
            && all
                .iter()
                .all(|line| line.transport == Some(Transport::Geneve));
        all.extend(networks::lines(
            &snapshot.networks,
            attachments,
            &nodes,
            mode,
        ));
        let is_unrouted = mode.is_some()
            && all
                .iter()
                .all(|line| line.transport == Some(Transport::Geneve));
        Self {
            nodes: nodes::lines(snapshot, &nodes, is_tunneled, is_unrouted),
            fabric: fabric::line(&nodes),
            networks: all,
            route_advertisements: advertisements::lines(ras),
            definitions: snapshot.definitions.clone(),
        }
    }

    /// Nothing is missing and nothing is unknown.
    #[must_use]
    pub fn is_well(&self) -> bool {
        self.nodes.iter().all(NodeLine::is_well)
            && self.networks.iter().all(NetworkLine::is_well)
            && !self.route_advertisements.is_empty()
            && self
                .route_advertisements
                .iter()
                .all(AdvertisementLine::is_well)
    }
}
