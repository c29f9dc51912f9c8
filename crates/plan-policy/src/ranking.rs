//! Orders the administrator policies, and resolves their rules for both the ACLs and `noverlay why`.
//!
//! Invariant: a rule that cannot be applied as written never allows a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::pod_addresses::PodAddresses;
use model::{Family, NetworkName, ObjectKey, Prefix};

use crate::admin::{Action, AdminPolicy, AdminRule, Node, Tier, runs};
use crate::cidr;
use crate::dns::{Pattern, RuleNames};
use crate::hosts::Hosts;
use crate::logging::Logging;
use crate::matches::is_management;
use crate::peers::in_namespace;
use crate::policy::{Peers, PodPeer, Rule};
use crate::rows::Direction;
use crate::tiers::Rank;

/// The administrator policies, and the inputs that only they use.
#[derive(Debug, Default)]
pub(crate) struct Ranking {
    /// Each policy with its number of levels.
    pub(crate) policies: BTreeMap<ObjectKey, (Arc<AdminPolicy>, usize)>,
    /// The policies that have node peers.
    pub(crate) node_users: BTreeSet<ObjectKey>,
    pub(crate) nodes: BTreeMap<String, Node>,
    pub(crate) hosts: Hosts,
    pub(crate) subnets: BTreeMap<NetworkName, Vec<Prefix>>,
    pub(crate) pod_ranges: BTreeMap<NetworkName, PodAddresses>,
    pub(crate) has_tiers: bool,
    /// By the name of a namespace, or by the key of a cluster-scoped policy, which has a colon.
    pub(crate) logging: BTreeMap<String, Logging>,
    pub(crate) names: BTreeMap<ObjectKey, RuleNames>,
    pub(crate) misses_lookups: bool,
}

/// The pods that rules are resolved for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subjects<'a> {
    pub(crate) network: &'a NetworkName,
    /// False if the policy's subject depends on labels that are unknown.
    pub(crate) is_certain: bool,
}

/// A rule as it is enforced.
pub(crate) struct Resolved {
    pub(crate) index: usize,
    pub(crate) rank: Rank,
    pub(crate) traffic: Rule,
    /// Further peers.
    pub(crate) names: Vec<Pattern>,
}

impl Ranking {
    pub(crate) fn logging_of(&self, policy: &ObjectKey) -> Option<&Logging> {
        self.logging.get(if policy.namespace.is_empty() {
            &policy.name
        } else {
            &policy.namespace
        })
    }

    /// The policies that can select the pods of a namespace.
    pub(crate) fn candidates<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a ObjectKey, &'a AdminPolicy)> {
        let all = in_namespace(&self.policies, "").chain(in_namespace(&self.policies, namespace));
        all.map(|(key, (policy, _))| (key, &**policy))
    }

    /// The destinations that a tier does not filter.
    pub(crate) fn exempt(&self, tier: Tier, network: &NetworkName) -> Vec<Prefix> {
        let pods = self.pod_ranges.get(network);
        let external = pods.map(PodAddresses::external).unwrap_or_default();
        let subnets = self.subnets.get(network).filter(|_| tier == Tier::Firewall);
        let subnets = subnets.into_iter().flatten();
        subnets
            .flat_map(|subnet| cidr::subtract(*subnet, external))
            .collect()
    }

    /// Whether a tier filters a destination. Management ports are nodes, although their addresses are in the pods' subnets.
    pub(crate) fn filters(&self, tier: Tier, network: &NetworkName, peer: Prefix) -> bool {
        let pods = self.pod_ranges.get(network);
        let ranges = pods.map(PodAddresses::ranges).unwrap_or_default();
        !self
            .exempt(tier, network)
            .iter()
            .any(|subnet| subnet.contains(&peer))
            || ranges.iter().any(|range| is_management(range, peer))
    }

    /// Whether the subnets of this network are unknown, although those of others are. Deny rules then fail closed.
    pub(crate) fn lacks_ranges(&self, network: &NetworkName) -> bool {
        !self.pod_ranges.is_empty() && !self.pod_ranges.contains_key(network)
    }

    /// The policies that depend on the nodes. Without tiers, a firewall lists their management ports.
    pub(crate) fn using_nodes(&self) -> impl Iterator<Item = &ObjectKey> {
        let all = self.policies.iter().take_while(|_| !self.has_tiers);
        let firewalls = all.filter(|(_, (policy, _))| policy.tier == Tier::Firewall);
        self.node_users.iter().chain(firewalls.map(|(key, _)| key))
    }

    fn first_level(&self, key: &ObjectKey, policy: &AdminPolicy) -> usize {
        let earlier = in_namespace(&self.policies, &key.namespace).filter(|(name, (other, _))| {
            other.tier == policy.tier && (other.priority, *name) < (policy.priority, key)
        });
        earlier.map(|(_, (_, levels))| levels).sum()
    }

    /// Why this node enforces a valid policy more strictly than it is written.
    pub(crate) fn fault(&self, key: &ObjectKey, policy: &AdminPolicy) -> Option<&'static str> {
        policy.rules().find(|rule| rule.action != Action::Deny)?;
        if !self.has_tiers {
            return Some("OVN has no ACL tiers, so only Deny rules apply; use OVN 23.06 or later");
        }
        let last =
            self.first_level(key, policy) + policy.levels(self.logging_of(key).is_some()) - 1;
        let is_full = Rank::rule(policy.tier, last, Action::Deny).is_none();
        is_full.then_some(
            "its tier has no ACL priority left, so its last rules allow nothing; use fewer rules",
        )
    }

    pub(crate) fn resolve(
        &self,
        key: &ObjectKey,
        policy: &AdminPolicy,
        direction: Direction,
        subjects: Subjects<'_>,
    ) -> Vec<Resolved> {
        let rules = match direction {
            Direction::Ingress => &policy.ingress,
            Direction::Egress => &policy.egress,
        };
        let runs =
            (self.first_level(key, policy)..).zip(runs(rules, self.logging_of(key).is_some()));
        let rules = runs.flat_map(|(level, run)| run.iter().map(move |rule| (level, rule)));
        let resolved = rules.enumerate().filter_map(|(index, (level, rule))| {
            let rank = self.rank(policy.tier, level, rule.action, subjects.is_certain)?;
            let mut traffic = self.traffic(rule, rank.action, subjects.network);
            let names = self
                .names
                .get(key)
                .filter(|_| direction == Direction::Egress);
            let names = names
                .and_then(|all| all.get(&index))
                .cloned()
                .unwrap_or_default();
            if !names.is_empty() && !self.misses_lookups {
                traffic.peers.get_or_insert_default();
            }
            if !self.has_tiers && policy.tier == Tier::Firewall {
                let nodes = self.hosts.published.values().chain([&self.hosts.local.1]);
                let ports = nodes.flat_map(|node| node.management(subjects.network));
                exclude(
                    &mut traffic,
                    &self.exempt(policy.tier, subjects.network),
                    ports.map(Prefix::host),
                );
            }
            Some(Resolved {
                index,
                rank,
                traffic,
                names,
            })
        });
        resolved.collect()
    }

    /// How an ingress rule applies to a pod that the node does not know. Any Deny for pods might select it, and another rule
    /// does for certain only if it selects all pods.
    pub(crate) fn for_unknown_sources(
        &self,
        key: &ObjectKey,
        policy: &AdminPolicy,
        rule: &Resolved,
    ) -> Option<Rank> {
        let (pods, action) = (
            rule.traffic.peers.as_ref().map(|peers| &peers.pods),
            rule.rank.action,
        );
        let applies = match action {
            Action::Deny => pods.is_none_or(|pods| !pods.is_empty()),
            Action::Accept | Action::Pass => pods.is_none_or(|pods| pods.contains(&PodPeer::any())),
        };
        if !applies {
            return None;
        }
        // An earlier Pass might select the pod, so an Accept must not override the later tiers.
        let is_pass = |rule: &AdminRule| rule.action == Action::Pass;
        let is_after_pass = action == Action::Accept
            && (policy.ingress.iter().take(rule.index).any(is_pass)
                || in_namespace(&self.policies, &key.namespace).any(|(name, (other, _))| {
                    other.tier == policy.tier
                        && (other.priority, name) < (policy.priority, key)
                        && other.ingress.iter().any(is_pass)
                }));
        rule.rank
            .for_unknown_sources(if is_after_pass { Action::Pass } else { action })
    }

    /// `None` if the rule is left out.
    fn rank(&self, tier: Tier, level: usize, action: Action, is_certain: bool) -> Option<Rank> {
        if !self.has_tiers {
            return (action == Action::Deny).then(|| Rank::deny_without_tiers(tier));
        }
        // A Pass cannot be left out, because a later Accept would then override NetworkPolicies.
        let strict = (action != Action::Accept).then_some(Action::Deny);
        let action = if is_certain { action } else { strict? };
        Rank::rule(tier, level, action).or(strict.map(|_| Rank::overflow(tier)))
    }

    fn traffic(&self, rule: &AdminRule, action: Action, network: &NetworkName) -> Rule {
        let mut traffic = rule.traffic.clone();
        // Any address could be a management port's.
        if action == Action::Deny && !rule.nodes.is_empty() && self.lacks_ranges(network) {
            traffic.peers = None;
        }
        let Some(peers) = &mut traffic.peers else {
            return traffic;
        };
        peers.expand();
        for selector in &rule.nodes {
            let nodes = self
                .nodes
                .iter()
                .filter(|(_, node)| selector.matches(&node.labels));
            let names = Vec::from_iter(nodes.clone().map(|(name, _)| name));
            let ranges = self.subnets.get(network).map_or(&[][..], Vec::as_slice);
            let mut addresses = self.hosts.addresses(&names, network, ranges);
            addresses.extend(nodes.flat_map(|(_, node)| &node.addresses));
            peers.blocks.extend(addresses.into_iter().map(Prefix::host));
        }
        // Otherwise a pod could avoid the rule by exceeding the size limit for labels.
        if action == Action::Deny {
            peers.pods = peers.pods.iter().map(|peer| peer.or_unknown()).collect();
        }
        traffic
    }
}

fn exclude(traffic: &mut Rule, subnets: &[Prefix], kept: impl Iterator<Item = Prefix>) {
    let peers = traffic.peers.get_or_insert_with(|| Peers {
        blocks: Family::ALL.map(Prefix::all).into(),
        ..Peers::default()
    });
    let rest = peers
        .blocks
        .iter()
        .flat_map(|block| cidr::subtract(*block, subnets));
    let kept = kept.filter(|address| peers.blocks.iter().any(|block| block.contains(address)));
    peers.blocks = rest.chain(kept).collect();
}
