//! What exists on a simulated node and in its API objects, whether or not its agent runs.
//! In: the agent's writes, and faults. Out: the state that forwards packets.
//! Invariant: rows and API objects survive a reboot; flows, rules and routes do not. Not here: the agent's memory (`agent`).

use std::collections::{BTreeMap, BTreeSet};

use model::Prefix;
use model::direct::{self, Existing};
use model::nb::{self, RowKey, Table, priority};
use model::nft::Ruleset;
use model::node::{Node, NodeSubnets};
use model::steering::{Entries, preference};
use plan_node::NetworkShare;
use plan_node::adopt::Ready;

/// noverlay's rows in OVN_Northbound.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ovn {
    pub(crate) rows: BTreeSet<RowKey>,
    /// The addresses of each address set that the import fills.
    pub(crate) sets: BTreeMap<String, BTreeSet<Prefix>>,
    /// `NB_Global.nb_cfg`.
    pub(crate) sequence: u64,
}

impl Ovn {
    pub(crate) fn has_acls(&self) -> bool {
        self.rows.iter().any(|row| row.table == Table::GroupAcl)
    }

    fn policies(&self, priority: i64) -> impl Iterator<Item = &RowKey> {
        let start = nb::policy_id(priority, "");
        let rows = self.rows.iter();
        rows.filter(move |row| row.table == Table::Policy && row.id.starts_with(&start))
    }

    /// The subnets that the reroute policies with this priority match.
    fn steered(&self, priority: i64) -> impl Iterator<Item = Prefix> {
        let policies = self.policies(priority);
        let names = policies.filter_map(|row| row.id.rsplit_once('$')?.1.split(' ').next());
        names
            .filter_map(|name| self.sets.get(name))
            .flatten()
            .copied()
    }

    pub(crate) fn has_steering(&self) -> bool {
        self.policies(priority::PODS).next().is_some()
    }

    pub(crate) fn direct_path(&self) -> Existing {
        let has_router = self.rows.iter().any(|row| row.table == Table::Router);
        let mut probes = self.policies(priority::PROBES);
        match (has_router, probes.any(|row| row.id.contains("\"rtoj-"))) {
            (false, _) => Existing::Nothing,
            (true, false) => Existing::Router,
            (true, true) => Existing::Complete,
        }
    }

    /// What ovn-controller makes of the rows.
    pub(crate) fn flows(&self) -> Flows {
        let routes = self
            .rows
            .iter()
            .filter(|row| row.table == Table::StaticRoute);
        let words = routes.flat_map(|row| row.id.split('|'));
        let direct_routes: BTreeSet<Prefix> = words.filter_map(|word| word.parse().ok()).collect();
        let by_host = self
            .steered(priority::PODS)
            .map(|subnet| (subnet, Path::Host));
        // The direct router returns a packet without a route to the tunnel.
        let direct = self.steered(direct::PRIORITY).map(|subnet| {
            let has_route = direct_routes.contains(&subnet);
            (
                subnet,
                if has_route {
                    Path::Direct
                } else {
                    Path::Tunnel
                },
            )
        });
        Flows {
            sequence: self.sequence,
            has_acls: self.has_acls(),
            has_steering: self.has_steering(),
            has_direct_router: self.direct_path() != Existing::Nothing,
            paths: by_host.chain(direct).collect(),
            direct_routes,
        }
    }
}

/// The path that a node's flows choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Path {
    Tunnel,
    Host,
    Direct,
}

/// The rows that are in effect.
#[derive(Debug, Default)]
pub(crate) struct Flows {
    /// `NB_Global.hv_cfg`.
    pub(crate) sequence: u64,
    pub(crate) has_acls: bool,
    pub(crate) has_steering: bool,
    pub(crate) has_direct_router: bool,
    pub(crate) direct_routes: BTreeSet<Prefix>,
    paths: BTreeMap<Prefix, Path>,
}

/// A node's objects on the API server.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Api {
    /// `underlay_ready` is only set if the annotation is from the boot that the kubelet reports.
    pub(crate) node: Node,
    /// The annotation `underlay-ready`, with its boot.
    pub(crate) ready: Option<(u32, Ready)>,
    /// The agent's other annotations.
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) uninstall: bool,
    pub(crate) kubelet_boot: u32,
}

impl Api {
    pub(crate) fn decode(&mut self) {
        let ready = self.ready.clone();
        let ready = ready.filter(|(boot, _)| *boot == self.kubelet_boot);
        let (_, ready) = ready.unwrap_or_default();
        self.node.underlay_ready = NodeSubnets::from(ready.subnets);
        self.node.direct_macs = ready.direct_macs;
    }
}

pub(crate) struct Host {
    pub(crate) number: u8,
    pub(crate) share: NetworkShare,
    pub(crate) api: Api,
    /// The reason of the condition `Built` in NodeRoutes.
    pub(crate) reason: Option<&'static str>,
    pub(crate) boot: u32,
    pub(crate) northbound: Ovn,
    pub(crate) flows: Flows,
    pub(crate) nft: Ruleset,
    pub(crate) rules: Entries,
    /// The pod subnets that the kernel has BGP routes to.
    pub(crate) routes: BTreeSet<Prefix>,
    pub(crate) is_advertising: bool,
    /// A hung bgpd keeps its routes, loads no configuration and does not answer.
    pub(crate) is_bgpd_hung: bool,
    pub(crate) is_routed_by_ovn_kubernetes: bool,
}

impl Host {
    pub(crate) fn new(number: u8, node: Node) -> Self {
        Self {
            number,
            share: testkit::mk_view(number).share,
            api: Api {
                node,
                ready: None,
                annotations: BTreeMap::new(),
                uninstall: false,
                kubelet_boot: 0,
            },
            reason: None,
            boot: 0,
            northbound: Ovn::default(),
            flows: Flows::default(),
            nft: Ruleset::default(),
            rules: Entries::default(),
            routes: BTreeSet::new(),
            is_advertising: false,
            is_bgpd_hung: false,
            is_routed_by_ovn_kubernetes: false,
        }
    }

    pub(crate) fn subnet(&self) -> Prefix {
        self.share.host_subnets[0]
    }

    pub(crate) fn path_to(&self, peer: &Self) -> Path {
        let path = self.flows.paths.get(&peer.subnet());
        path.copied().unwrap_or(Path::Tunnel)
    }

    pub(crate) fn has_guard(&self) -> bool {
        let guard = self.nft.chains.get("guard");
        guard.is_some_and(|chain| chain.rules.iter().any(|rule| rule.ends_with("drop")))
    }

    /// Whether the host passes pod traffic between the underlay and OVN, untracked.
    pub(crate) fn forwards(&self) -> bool {
        let mut rules = self.rules.rules.iter();
        rules.any(|rule| rule.preference == preference::PODS)
            && self.nft.chains.contains_key("raw")
            && self.flows.has_acls
    }

    /// Whether nothing of noverlay is left.
    pub(crate) fn is_clean(&self) -> bool {
        self.northbound.rows.is_empty()
            && self.nft.is_empty()
            && self.rules == Entries::default()
            && self.api.ready.is_none()
            && self.api.annotations.is_empty()
    }

    pub(crate) fn reboot(&mut self) {
        self.boot += 1;
        self.flows = self.northbound.flows();
        (self.nft, self.rules) = Default::default();
        self.routes.clear();
        (self.is_advertising, self.is_bgpd_hung) = (false, false);
    }
}
