//! Finds the ranges and the Layer 2 networks for which this node originates routes. No I/O.

use std::collections::BTreeMap;

use model::gateway::GatewayMode;
use model::names::management_device;
use model::originated::{Options, border_obstacle, can_have_pod_routes};
use model::route::{RoutePath, TableId};
use model::selector::Labels;
use model::{Family, NetworkName, NodeName, Prefix};
use plan_node::{NetworkView, Snapshot};

/// By network and RouteAdvertisements. `None` stands for an invalid annotation.
pub(crate) type Requests = BTreeMap<NetworkName, BTreeMap<String, Option<Options>>>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Site {
    pub(super) ranges: Vec<Range>,
    pub(super) segments: Vec<Segment>,
    /// Whether a network or an annotation is unreadable, so that other routes may still be wanted.
    pub(super) is_partial: bool,
    pub(super) is_encrypted: bool,
}

/// A range for which this node is a border node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Range {
    pub(super) network: NetworkName,
    pub(super) prefix: Prefix,
    pub(super) is_overlay: bool,
    /// The way into the default network's tunnels. Other networks have more specific routes or an ip rule.
    pub(super) path: Option<RoutePath>,
    /// The subnets that routers can reach only through a border node.
    pub(super) behind: BTreeMap<Prefix, NodeName>,
}

/// A Layer 2 network whose pods get host routes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) network: NetworkName,
    pub(super) table: TableId,
    /// The index of the management port.
    pub(super) link: u32,
}

impl Site {
    /// `None` until the node and its networks are known.
    pub(crate) fn of<'a>(
        snapshot: &Snapshot,
        requests: &Requests,
        labels: impl Fn(&NodeName) -> Option<&'a Labels>,
        is_encrypted: bool,
    ) -> Option<Self> {
        let node = snapshot.node.as_ref().filter(|_| !snapshot.unlisted)?;
        let mut all = requests.values().flat_map(BTreeMap::values);
        let mut site = Self {
            is_partial: snapshot.unknown().next().is_some() || all.any(Option::is_none),
            is_encrypted,
            ..Self::default()
        };
        for (name, view) in snapshot.here() {
            let Some(options) = requests.get(name) else {
                continue;
            };
            let (options, network) = (options.values().flatten(), &view.share.network);
            let device = management_device(network.id);
            let mut links = snapshot.machine.links.iter().flatten();
            let link = links.find(|link| link.name == device && link.up);
            let link = link.map(|link| link.index);
            if can_have_pod_routes(network) && options.clone().any(|own| own.pod_addresses) {
                let both = view.share.vrf.as_ref().zip(link);
                site.segments.extend(both.map(|(vrf, link)| Segment {
                    network: name.clone(),
                    table: vrf.table,
                    link,
                }));
            }
            let is_border = |name: &NodeName| {
                let mut selectors = options.clone().flat_map(|own| &own.border_nodes);
                labels(name).is_some_and(|own| selectors.any(|selector| selector.matches(own)))
            };
            let has_selector = options.clone().any(|own| own.border_nodes.is_some());
            if !has_selector || border_obstacle(network, !node.strict_isolation).is_some() {
                continue;
            }
            let claims = snapshot.machine.claims.get(name).into_iter();
            let mut subnets = claims.flat_map(|claims| claims.owners.pairs());
            if !is_border(&node.name) {
                // The cluster-manager refuses a selector that matches no node.
                site.is_partial |= !subnets.any(|(_, node)| is_border(node));
            } else if node.mode == GatewayMode::Local {
                let behind = subnets.filter(|(_, node)| !is_border(node));
                let behind = behind.map(|(subnet, node)| (*subnet, node.clone()));
                site.ranges.extend(ranges(view, link, &behind.collect()));
            }
        }
        Some(site)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty() && self.segments.is_empty()
    }
}

fn ranges(
    view: NetworkView<'_>,
    link: Option<u32>,
    behind: &BTreeMap<Prefix, NodeName>,
) -> Vec<Range> {
    let gateways = view.subnet_gateways();
    let range = |prefix: Prefix| {
        let mut gateways = gateways.iter().map(|gateway| gateway.ip);
        let gateway = gateways.find(|ip| Family::of(*ip) == prefix.family());
        let is_tunneled = view.is_overlay() && view.name().is_default() && gateway.is_some();
        let mut behind = behind.clone();
        behind.retain(|subnet, _| prefix.contains(subnet));
        Range {
            network: view.name().clone(),
            prefix,
            is_overlay: view.is_overlay(),
            path: link
                .filter(|_| is_tunneled)
                .map(|oif| RoutePath { gateway, oif }),
            behind,
        }
    };
    view.share.network.prefixes().map(range).collect()
}
