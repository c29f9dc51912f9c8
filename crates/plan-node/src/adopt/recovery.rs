//! The step at which an earlier process left a network.
//! In: its rows, nftables sets, ip rules and last report, read together. Out: which parts exist.
//! Invariant: a topology from build mode is never touched. Not here: reading (the node-agent), and the step itself (`steps`).

use std::collections::{BTreeMap, BTreeSet};

use model::nb::{self, ByGateway, Columns, RowKey, Table, priority};

use crate::adopt::steps::{Part, Seen};

/// What an earlier process left of one network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// The reason of the network's condition `Built` in the last report.
    pub reported_reason: Option<String>,
    /// The network's rows of noverlay in OVN_Northbound.
    pub rows: BTreeSet<RowKey>,
    /// noverlay's nftables table has one of the sets in `host::sets_of`.
    pub has_nft_sets: bool,
    /// An ip rule or route of noverlay leads to the network.
    pub has_ip_rules: bool,
    /// OVN-Kubernetes' SNAT rows by router port, at the same moment as `rows`.
    pub translations: BTreeMap<String, Vec<Columns>>,
    /// The traffic that must leave through gateway routers, at the same moment as `rows`.
    pub by_gateway: BTreeSet<ByGateway>,
}

impl Leftovers {
    /// The parts that exist, or why the network must not be touched.
    pub(super) fn seen(&self) -> Result<Seen, String> {
        let is_direct =
            |key: &&RowKey| model::direct::is_datapath(key.parent_name().unwrap_or(&key.id));
        let rows = || self.rows.iter().filter(|key| !is_direct(key));
        let has = |table: Table| rows().any(|key| key.table == table);
        if has(Table::Router) || has(Table::Switch) {
            return Err("OVN_Northbound contains routers or switches that noverlay created in build mode ([ovn] topology = build); adopt mode leaves them unchanged".to_owned());
        }
        // Policies with these priorities exist before anything is steered.
        let early = [priority::PROBES, super::no_tunnel::PRIORITY].map(|of| nb::policy_id(of, ""));
        let steers = |key: &RowKey| {
            key.table == Table::Policy && !early.iter().any(|start| key.id.starts_with(start))
        };
        let part = |exists: bool| Some(if exists { Part::Partial } else { Part::Gone });
        Ok(Seen {
            untracked: part(has(Table::PortGroup)),
            filter: part(self.has_nft_sets),
            rules: part(self.has_ip_rules),
            announced: None,
            steering: part(rows().any(steers)),
        })
    }
}
