//! `noverlay status`: the verdict, then one line for each node, network and RouteAdvertisements.
//! In: a snapshot. Out: a report, as text, JSON, YAML or a graph.
//! Invariant: what is not known is shown as such, never as good.
//! Not here: reading the cluster (`source`), and finding causes (`diagnosis`).

use model::node::Node;
use serde::Serialize;

use crate::snapshot::Snapshot;

mod advertisements;
pub(crate) mod agents;
mod command;
mod conditions;
mod dot;
pub(crate) mod escape;
mod fabric;
mod networks;
mod nodes;
mod paths;
mod poll;
pub(crate) mod repeats;
pub(crate) mod sessions;
mod table;
mod text;
mod view;

pub use advertisements::AdvertisementLine;
pub(crate) use command::run;
pub use command::{Format, StatusArguments};
pub use fabric::FabricLine;
pub use networks::NetworkLine;
pub use nodes::NodeLine;
pub(crate) use nodes::{malformed_annotations, not_ready, ovn_route_advertisements};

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
        all.extend(networks::lines(
            &snapshot.networks,
            attachments,
            &nodes,
            mode,
        ));
        Self {
            nodes: nodes::lines(snapshot, &nodes),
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

    /// The report as JSON that is safe to print on a terminal.
    ///
    /// # Errors
    /// If serialization fails.
    pub fn json(&self) -> serde_json::Result<String> {
        Ok(escape::json(&serde_json::to_string_pretty(self)?) + "\n")
    }
}

#[cfg(test)]
mod tests;
