//! Renders the ingress ACLs for pods that the node does not know.
//!
//! A pod can send before this node has seen its address, and after a forced deletion. OVN cannot cheaply match the addresses
//! outside a set, so these ACLs end the tier before the policy's own, where known sources can skip them with `pass`.

use model::address::ClusterSubnet;

use super::{Renderer, address_field};
use crate::admin::{Action, AdminPolicy};
use crate::matches::{on_every_node, one_of};
use crate::policy::{Peers, PodPeer, Rule};
use crate::ranking::Resolved;
use crate::rows::{Acl, Direction, Verdict};
use crate::tiers::Rank;

impl Renderer<'_> {
    pub(super) fn unknown_sources(&mut self, policy: &AdminPolicy, rules: &[Resolved]) -> Vec<Acl> {
        let (direction, mut acls) = (Direction::Ingress, Vec::new());
        let (ranges, external) = match self.ranking.pod_ranges.get(self.network) {
            Some(pods) => (pods.ranges(), pods.external()),
            None if self.ranking.lacks_ranges(self.network) => Default::default(),
            None => return acls,
        };
        let in_range = (!ranges.is_empty()).then(|| Peers {
            blocks: ranges.iter().map(|range| range.cidr).collect(),
            ..Peers::default()
        });
        for rule in rules {
            let rank = self.ranking.for_unknown_sources(self.key, policy, rule);
            // Without the ranges, an unknown pod looks like an external client.
            let Some(rank) = rank.filter(|rank| in_range.is_some() || rank.action == Action::Deny)
            else {
                continue;
            };
            let traffic = Rule {
                peers: in_range.clone(),
                ports: rule.traffic.ports.clone(),
            };
            for term in self.rule(direction, &traffic) {
                let acl = self.acl(direction, Verdict::Ranked(rank), &term);
                acls.extend(self.logger.apply(acl, rank.action, Some(rule.index)));
            }
        }
        if acls.is_empty() {
            return acls;
        }
        let peers = Peers {
            pods: vec![PodPeer::any().or_unknown()],
            blocks: external.to_vec(),
            ..Peers::default()
        };
        let mut known = self.peers(direction, Some(&peers));
        known.extend(ranges.iter().filter_map(from_nodes));
        // These name no port group, so that all policies on a switch share one flow for each pod.
        let verdict = Verdict::Ranked(Rank::known_source(policy.tier));
        acls.extend(known.into_iter().map(|matches| Acl {
            direction,
            verdict,
            matches,
        }));
        acls
    }
}

/// Matches address 2 of every node's subnet, which hosts use for local pods and over Geneve, and address 1, which VRF-lite node
/// ports use.
fn from_nodes(range: &ClusterSubnet) -> Option<String> {
    let field = address_field(range.cidr.family(), Direction::Ingress);
    one_of(&field, [on_every_node(range, 1)?, on_every_node(range, 2)?])
}
