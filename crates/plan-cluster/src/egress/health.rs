//! Grades how well a node can serve an egress address.
//!
//! Invariant: a stopped agent alone does not move an address that works. The node's own pods could not follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::NodeName;
use model::egress::Service;
use model::node::Node;

use super::observed::{NodeReport, Observed};
use crate::world::World;

/// From best to worst. An address moves only to a node with a better grade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grade {
    Healthy,
    /// It works, but is drained or not Ready.
    Leaving,
    /// It has just failed, or a firewall blocks the health check.
    Unanswered,
    /// With two nodes, both get this grade, so a fault of its own must weigh more.
    CutOff,
    Broken,
    Dead,
}

/// An address on one node.
pub(super) struct Candidate<'a> {
    pub(super) node: &'a Node,
    pub(super) address: IpAddr,
    pub(super) is_holder: bool,
    /// The BGP peers that would learn the address. `None` if it is in one of the node's subnets.
    pub(super) peers: Option<Vec<String>>,
}

pub(super) struct Health<'a> {
    world: &'a World,
    answers: &'a BTreeMap<IpAddr, bool>,
    observed: Option<&'a Observed>,
    /// For each node, the live nodes with which it has no working tunnel.
    lost_peers: BTreeMap<&'a NodeName, BTreeSet<&'a NodeName>>,
    live: BTreeSet<&'a NodeName>,
}

impl<'a> Health<'a> {
    pub(super) fn new(
        world: &'a World,
        answers: &'a BTreeMap<IpAddr, bool>,
        observed: Option<&'a Observed>,
    ) -> Self {
        let mut health = Self {
            world,
            answers,
            observed,
            lost_peers: BTreeMap::new(),
            live: BTreeSet::new(),
        };
        let nodes = world.nodes.values();
        let live = nodes
            .filter(|node| !health.is_silent(&node.name) && health.answers(node) != Some(false));
        health.live = live.map(|node| &node.name).collect();
        let reports = observed.into_iter().flat_map(|observed| &observed.reports);
        for (node, report) in reports.filter(|(node, _)| health.live.contains(node)) {
            let lost = report.lost_tunnels.iter().flatten().filter(|peer| {
                let theirs = observed.and_then(|observed| observed.reports.get(*peer));
                theirs.is_some_and(|theirs| theirs.probed_network == report.probed_network)
            });
            for peer in report.lost_peers.iter().flatten().chain(lost) {
                health.lost_peers.entry(peer).or_default().insert(node);
                health
                    .lost_peers
                    .entry(node)
                    .or_default()
                    .extend(health.live.get(peer));
            }
        }
        health
    }

    fn answers(&self, node: &Node) -> Option<bool> {
        self.answers.get(node.internal_ips.first()?).copied()
    }

    fn is_silent(&self, node: &NodeName) -> bool {
        self.observed
            .is_some_and(|observed| observed.silent.contains(node))
    }

    /// One lost peer is more likely that peer's fault.
    fn is_cut_off(&self, node: &NodeName) -> bool {
        let others = self.live.len() - usize::from(self.live.contains(node));
        let report = self
            .observed
            .and_then(|observed| observed.reports.get(node));
        let unnamed = report.map_or(0, |report| self.unnamed_live_peers(report));
        self.lost_peers
            .get(node)
            .is_some_and(|peers| (peers.len() + unnamed) * 2 > others)
    }

    /// A lower bound for the live nodes among the lost peers that a report only counts.
    fn unnamed_live_peers(&self, report: &NodeReport) -> usize {
        let named = report.lost_tunnels.iter().flatten();
        let named_down = named.filter(|peer| !self.live.contains(peer)).count();
        let down = self.world.nodes.len() - self.live.len();
        report
            .unnamed_tunnels
            .saturating_sub(down.saturating_sub(named_down))
    }

    /// A live node whose pods cannot reach this egress node, although its other tunnels work.
    pub(super) fn lost_peer(&self, node: &NodeName) -> Option<&NodeName> {
        self.lost_peers
            .get(node)?
            .iter()
            .copied()
            .find(|peer| !self.is_cut_off(peer))
    }

    /// Whether the node-agent would report an obstacle.
    pub(super) fn is_reporting(&self, node: &NodeName) -> bool {
        let report = self
            .observed
            .and_then(|observed| observed.reports.get(node));
        report.is_some_and(|report| report.addresses.is_some()) && !self.is_silent(node)
    }

    /// The grade, and the fault if traffic may be lost.
    pub(super) fn grade(&self, candidate: &Candidate<'_>) -> (Grade, Option<String>) {
        let node = candidate.node;
        let (is_silent, is_unready) = (self.is_silent(&node.name), node.ready == Some(false));
        let answers = self.answers(node);
        if answers == Some(false) && (is_silent || is_unready) {
            return (Grade::Dead, Some("it is down".to_owned()));
        }
        if let Some(why) = self.fault(candidate) {
            return (Grade::Broken, Some(why));
        }
        if self.is_cut_off(&node.name) {
            let why = "its Geneve tunnels are down";
            return (Grade::CutOff, Some(why.to_owned()));
        }
        if !answers.unwrap_or(candidate.is_holder) {
            return (
                Grade::Unanswered,
                Some(
                    "it is down, or a firewall blocks the health check on TCP port 9107".to_owned(),
                ),
            );
        }
        // A node that has lost the API server would not withdraw its route.
        let is_bound = self.observed.is_none() || is_silent && candidate.peers.is_some();
        let is_leaving = (is_unready || node.is_drained()) && !(candidate.is_holder && is_bound);
        (
            if is_leaving {
                Grade::Leaving
            } else {
                Grade::Healthy
            },
            None,
        )
    }

    fn fault(&self, candidate: &Candidate<'_>) -> Option<String> {
        let (observed, name) = (self.observed?, &candidate.node.name);
        let (report, service) = (
            observed.reports.get(name),
            observed.service(name, candidate.address),
        );
        if let Some(Service::Unable(why)) = service {
            return Some(why.clone());
        }
        let is_older = report.is_some_and(|report| report.addresses.is_none());
        let is_set_up =
            candidate.is_holder && (is_older || observed.holds(name, candidate.address));
        if self.is_silent(name) && !is_set_up {
            return Some("its node-agent is not reporting".to_owned());
        }
        let own = report.and_then(|report| {
            report
                .broken
                .as_ref()
                .or(report.frozen.as_ref().filter(|_| !is_set_up))
        });
        own.cloned().or_else(|| {
            let peers = candidate.peers.as_ref()?;
            // FRR keeps advertising without frr-agent.
            let may_advertise = is_set_up && !report.is_some_and(|report| report.has_lost_routes);
            if observed.silent_frr.contains(name) && !may_advertise {
                return Some("its frr-agent is not reporting".to_owned());
            }
            let sessions = observed.sessions.as_ref()?;
            let is_up = peers
                .iter()
                .any(|peer| sessions.contains(&(name.clone(), peer.clone())));
            (!is_up)
                .then(|| "it has no established BGP session that advertises the address".to_owned())
        })
    }

    /// A node other than `holder` that still runs, and held the address when it last reported.
    pub(super) fn former_holder(&self, address: IpAddr, holder: &NodeName) -> Option<&NodeName> {
        let observed = self.observed?;
        let lost = observed
            .reports
            .get(holder)
            .and_then(|report| report.lost_tunnels.as_ref());
        observed.silent.iter().find(|name| {
            let is_probed = observed
                .reports
                .get(*name)
                .is_some_and(|report| report.lost_peers.is_some())
                || lost.is_some_and(|lost| !lost.contains(*name));
            *name != holder
                && observed.holds(name, address)
                && !self.is_cut_off(name)
                && self
                    .world
                    .nodes
                    .get(*name)
                    .is_some_and(|node| is_probed || self.answers(node) != Some(false))
        })
    }
}
