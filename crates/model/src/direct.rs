//! The names of the direct path's Northbound rows, and what a node's database holds where they go.
//! In: a network. Out: names and plain values. Invariant: the router, the switch and their children have [`OWNER`] instead of
//! [`crate::nb::OWNER`]. Older node-agents would take them for a build-mode topology, so they must see third-party rows.
//! Not here: the rows (`plan_node::adopt::direct`), reading them (`ovn`).

use std::collections::BTreeSet;

use crate::address::{Family, InterfaceAddr, Mac};
use crate::names::NetworkName;
use crate::nb::{RowKey, Table};

/// The `external_ids` key that marks the direct path's router, switch and their children. Its value is the network.
pub const OWNER: &str = "noverlay.io/direct-path";

/// The priority of the cluster router policy that steers pod traffic onto the direct path. It wins over the host path's.
pub const PRIORITY: i64 = 1011;

const ROUTER: &str = "noverlay_gr_";
const SWITCH: &str = "noverlay_ext_";
const EXTERNAL_PORT: &str = "noverlay_rtoe_";

/// The names of one network's rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names {
    /// The gateway router.
    pub router: String,
    /// The external switch.
    pub switch: String,
    /// The router's port to the join switch.
    pub rtoj: String,
    /// The join switch's port to the router.
    pub jtor: String,
    /// The router's port to the external switch.
    pub rtoe: String,
    /// The external switch's port to the router.
    pub etor: String,
    /// The external switch's localnet port.
    pub localnet: String,
}

impl Names {
    /// The names for `network`.
    #[must_use]
    pub fn of(network: &NetworkName) -> Self {
        Self {
            router: format!("{ROUTER}{network}"),
            switch: format!("{SWITCH}{network}"),
            rtoj: format!("noverlay_rtoj_{network}"),
            jtor: format!("noverlay_jtor_{network}"),
            rtoe: format!("{EXTERNAL_PORT}{network}"),
            etor: format!("noverlay_etor_{network}"),
            localnet: format!("noverlay_localnet_{network}"),
        }
    }

    /// Each name with its table.
    #[must_use]
    pub fn keys(self) -> [RowKey; 7] {
        [
            RowKey::root(Table::Router, self.router),
            RowKey::root(Table::Switch, self.switch),
            RowKey::root(Table::RouterPort, self.rtoj),
            RowKey::root(Table::RouterPort, self.rtoe),
            RowKey::root(Table::SwitchPort, self.jtor),
            RowKey::root(Table::SwitchPort, self.etor),
            RowKey::root(Table::SwitchPort, self.localnet),
        ]
    }
}

/// Whether `name` is that of a direct path's router or switch.
#[must_use]
pub fn is_datapath(name: &str) -> bool {
    name.starts_with(ROUTER) || name.starts_with(SWITCH)
}

/// The network whose direct path has an external router port with this name.
#[must_use]
pub fn network_of_port(port: &str) -> Option<NetworkName> {
    port.strip_prefix(EXTERNAL_PORT).map(NetworkName::from)
}

/// Whether a frame for `mac` goes to a single station.
#[must_use]
pub fn is_unicast(mac: Mac) -> bool {
    let [first, ..] = mac.0;
    first & 1 == 0 && mac.0 != [0; 6]
}

/// OVN-Kubernetes' localnet port for a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Localnet {
    /// `options:network_name`.
    pub physical_network: String,
    /// The VLAN tag.
    pub vlan: Option<i64>,
}

/// How much of a network's direct path exists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Existing {
    /// There is no router.
    #[default]
    Nothing,
    /// The router exists, but the cluster router sends it no probes.
    Router,
    /// The router and the probes' policies exist.
    Complete,
}

/// What a node's Northbound database holds where a network's direct path goes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Site {
    /// The cluster router's addresses on the join switch. Empty if the switch or the port is missing.
    pub join: Vec<InterfaceAddr>,
    /// The localnet port of OVN-Kubernetes' external switch.
    pub localnet: Option<Localnet>,
    /// The schema has the table `Static_MAC_Binding`.
    pub has_static_bindings: bool,
    /// A third-party row that has one of the direct path's names or its priority, described for a message.
    pub conflict: Option<String>,
    /// The direct path's own rows.
    pub existing: Existing,
    /// OVN-Kubernetes runs with `disable-snat-multiple-gws`, and therefore sends all traffic for the node's pods from the uplink
    /// to its gateway router. This affects only the default network.
    pub per_pod_snat: bool,
    /// The family and name of OVN-Kubernetes' address sets of the default network's pods that have an EgressIP.
    pub egress_ip_sets: BTreeSet<(Family, String)>,
    /// `NB_Global.nb_cfg`.
    pub nb_cfg: i64,
    /// `NB_Global.hv_cfg`.
    pub hv_cfg: i64,
}
