//! Renders the ACLs of one policy on one network.
//!
//! Each ACL is a conjunction of one term for the ports, one for the peers and one for the destination ports. Each term tests a
//! single field, so that ovn-controller can use conjunctive flows instead of a cross product.

mod dns;
mod unknown;

use std::collections::{BTreeMap, BTreeSet};

use std::net::IpAddr;

use model::address::ClusterSubnet;
use model::node::addresses::MANAGEMENT;
use model::{Family, NetworkName, ObjectKey, Prefix};

use crate::admin::{Action, AdminPolicy, Tier};
use crate::cidr;
use crate::logging::Logger;
use crate::matches::{except_management, one_of};
use crate::peers::{Filter, PeerIndex};
use crate::pod::{Pod, PortId, SwitchPort};
use crate::policy::{Peers, PodPeer, Policy, PortMatch, Protocol, Rule};
use crate::ranking::{Ranking, Subjects};
use crate::rows::{Acl, Direction, Verdict};
use crate::selector::Scope;
use crate::tiers::{NETWORK_POLICY_TIER, Rank};

/// The packet mark that the gateway router gives the host's own Service traffic (`plan-node`). Its source address does not identify
/// it, because external clients share that.
const OWN_NODE_MARK: u32 = model::numbers::mark::OWN_NODE;

/// The most address sets of a rule that each get their own ACL. Each ACL has flows for all selected ports.
const MAX_SEPARATE_SETS: usize = 8;

/// A port that a policy selects.
pub(crate) struct Member<'a> {
    pub(crate) id: PortId,
    pub(crate) port: &'a SwitchPort,
    pub(crate) pod: Option<&'a Pod>,
}

/// The inputs for the ACLs of one port group.
pub(crate) struct Renderer<'a> {
    pub(crate) key: &'a ObjectKey,
    pub(crate) group: &'a str,
    pub(crate) network: &'a NetworkName,
    pub(crate) members: &'a [Member<'a>],
    pub(crate) probe_sources: &'a [IpAddr],
    pub(crate) mesh_sources: &'a [IpAddr],
    pub(crate) ranking: &'a Ranking,
    pub(crate) index: &'a mut PeerIndex,
    /// Collects the address sets that the ACLs use.
    pub(crate) used: &'a mut BTreeSet<(Scope, Filter)>,
    pub(crate) logger: Logger<'a>,
    /// Collects the DNS names that the ACLs use.
    pub(crate) targets: BTreeMap<String, crate::dns::Target>,
    /// Collects the terms that can be shared, which get no ACL here. With `None`, nothing is shared.
    pub(crate) shared: Option<BTreeSet<(Direction, String)>>,
}

/// Alternative terms. An empty list matches nothing.
type Terms = Vec<String>;

impl Renderer<'_> {
    pub(crate) fn acls(&mut self, policy: &Policy) -> BTreeSet<Acl> {
        let mut acls = BTreeSet::new();
        for (direction, rules) in [
            (Direction::Ingress, &policy.ingress),
            (Direction::Egress, &policy.egress),
        ] {
            let Some(rules) = rules else { continue };
            let allowed = self.always_allowed(direction);
            for (index, rule) in rules.iter().enumerate() {
                for term in self.rule(direction, rule) {
                    if let Some(shared) = self.shared.as_mut().filter(|_| is_shareable(&term)) {
                        shared.insert((direction, term));
                        continue;
                    }
                    let acl = self.acl(direction, Verdict::Allow, &term);
                    acls.extend(self.logger.apply(acl, Action::Accept, Some(index)));
                }
            }
            acls.extend(
                allowed
                    .iter()
                    .map(|term| self.acl(direction, Verdict::Allow, term)),
            );
            let isolation = self.acl(direction, Verdict::Drop, "ip");
            acls.extend(self.logger.apply(isolation, Action::Deny, None));
            acls.extend(self.keep_blocked(direction, NETWORK_POLICY_TIER));
        }
        acls
    }

    pub(crate) fn admin_acls(
        &mut self,
        policy: &AdminPolicy,
        subjects: Subjects<'_>,
    ) -> BTreeSet<Acl> {
        let (mut acls, ranking) = (BTreeSet::new(), self.ranking);
        let top = Rank::exemption(policy.tier, ranking.has_tiers);
        for direction in [Direction::Ingress, Direction::Egress] {
            let rules = ranking.resolve(self.key, policy, direction, subjects);
            if rules.is_empty() {
                continue;
            }
            let mut ranked = vec![(top, self.always_allowed(direction))];
            if ranking.has_tiers {
                let pass = Rank {
                    action: Action::Pass,
                    ..top
                };
                ranked.push((pass, self.unfiltered(policy.tier, direction)));
            }
            if ranking.has_tiers && direction == Direction::Ingress {
                acls.extend(self.unknown_sources(policy, &rules));
                if rules.iter().any(|rule| rule.rank.action == Action::Pass) {
                    ranked.push((Rank::AFTER_PASS, vec!["ip".to_owned()]));
                }
            }
            for rule in rules {
                let mut terms = self.rule(direction, &rule.traffic);
                let action = match (rule.rank.action, policy.tier) {
                    (Action::Pass, Tier::Firewall) => Action::Accept,
                    (action, _) => action,
                };
                acls.extend(self.dns_acls(&rule, action));
                if action == Action::Deny {
                    terms.extend(self.fragments(direction, &rule.traffic));
                }
                for term in terms {
                    let acl = self.acl(direction, Verdict::Ranked(rule.rank), &term);
                    acls.extend(self.logger.apply(acl, action, Some(rule.index)));
                }
            }
            for (rank, terms) in ranked {
                acls.extend(
                    terms
                        .iter()
                        .map(|term| self.acl(direction, Verdict::Ranked(rank), term)),
                );
            }
            acls.extend(self.keep_blocked(direction, top.tier));
        }
        acls
    }

    /// The pod addresses of the pod's own network, which a firewall does not filter. Its management ports are nodes.
    fn unfiltered(&mut self, tier: Tier, direction: Direction) -> Terms {
        let Some(pods) = self
            .ranking
            .pod_ranges
            .get(self.network)
            .filter(|_| tier == Tier::Firewall)
        else {
            let exempt = Peers {
                blocks: self.ranking.exempt(tier, self.network),
                ..Peers::default()
            };
            return self.peers(direction, Some(&exempt));
        };
        let term = |range: &ClusterSubnet| {
            let field = address_field(range.cidr.family(), direction);
            let mut holes = pods.external().to_vec();
            if !holes.iter().any(|hole| hole.overlaps(&range.cidr)) {
                return one_of(&field, except_management(range));
            }
            // Only a Layer 2 network has external hosts, and all nodes share its management address.
            holes.extend(range.cidr.nth(MANAGEMENT).map(Prefix::host));
            one_of(&field, cidr::subtract(range.cidr, &holes))
        };
        pods.ranges().iter().filter_map(term).collect()
    }

    /// First fragments that may belong to a rule's ports. They have port 0 until the bridge is configured to read it.
    fn fragments(&mut self, direction: Direction, rule: &Rule) -> Terms {
        let specific = rule.ports.iter().filter(|port| port.port != PortMatch::Any);
        let protocols = BTreeSet::from_iter(specific.map(|port| port.protocol.ovn_name()));
        if protocols.is_empty() {
            return Terms::new();
        }
        let ports = Vec::from_iter(
            protocols
                .iter()
                .map(|name| format!("ip.first_frag && {name}.dst == 0")),
        );
        product(&self.peers(direction, rule.peers.as_ref()), &ports)
    }

    fn acl(&self, direction: Direction, verdict: Verdict, term: &str) -> Acl {
        Acl::of_group(self.group, direction, verdict, term)
    }

    /// Takes an established connection that was denied through the tiers before `tier`. If no ACL of a tier matches it, OVN
    /// allows it again without evaluating the later ones. The stage after load balancing has no such flow.
    fn keep_blocked(&self, direction: Direction, tier: u8) -> impl Iterator<Item = Acl> {
        let is_needed = self.ranking.has_tiers && direction == Direction::Ingress;
        let ranks = (0..tier).filter(move |_| is_needed).map(Rank::pass_blocked);
        ranks.map(move |rank| self.acl(direction, Verdict::Ranked(rank), "ct_mark.blocked == 1"))
    }

    /// Traffic that no policy blocks. Each direction needs at least one such ACL, or replies would be dropped.
    fn always_allowed(&self, direction: Direction) -> Terms {
        if direction == Direction::Egress {
            // ovn-northd allows this too, but tracks connections only on a switch that has a stateful ACL or a load balancer.
            return vec!["nd".to_owned()];
        }
        // The switch sets this flag when a load balancer returns a packet to its sender. Unlike a source address, it cannot be forged.
        let mut terms = vec!["ip && flags.loopback == 1".to_owned()];
        // The ingress port does not identify a probe: in shared gateway mode, it arrives through the cluster router.
        if self.network.is_default() {
            terms.extend(self.probe_sources.iter().map(|address| {
                format!("{}.src == {address}", Family::of(*address).ovn_protocol())
            }));
            terms.extend(self.mesh_sources.iter().map(|address| {
                let bit = model::numbers::mark::TRUSTED_CLIENT.trailing_zeros();
                format!(
                    "{}.src == {address} && pkt.mark[{bit}] == 1",
                    Family::of(*address).ovn_protocol()
                )
            }));
            terms.push(format!("ip && pkt.mark == {OWN_NODE_MARK}"));
        }
        terms
    }

    fn families(&self) -> BTreeSet<Family> {
        let families = self.members.iter().flat_map(|member| &member.port.families);
        families.copied().collect()
    }

    fn rule(&mut self, direction: Direction, rule: &Rule) -> Terms {
        let peers = rule.peers.as_ref();
        if rule.ports.is_empty() {
            return self.peers(direction, peers);
        }
        let mut ports: Terms = (Protocol::ALL.into_iter())
            .filter_map(|protocol| numbered_ports(protocol, rule))
            .collect();
        let mut terms = Terms::new();
        for port in &rule.ports {
            match (&port.port, direction) {
                (PortMatch::Named(name), Direction::Ingress) => {
                    ports.extend(self.named_ingress(port.protocol, name));
                }
                (PortMatch::Named(name), Direction::Egress) => {
                    terms.extend(self.named_egress(port.protocol, name, peers));
                }
                (PortMatch::Any | PortMatch::Range(..), _) => {}
            }
        }
        if !ports.is_empty() {
            terms.extend(product(&self.peers(direction, peers), &ports));
        }
        terms
    }

    fn peers(&mut self, direction: Direction, peers: Option<&Peers>) -> Terms {
        let Some(peers) = peers else {
            return vec!["ip".to_owned()];
        };
        let mut terms = Terms::new();
        for family in self.families() {
            let field = address_field(family, direction);
            let sets =
                (peers.pods.iter()).flat_map(|peer| self.sets(peer, family, None).into_values());
            let sets = Vec::from_iter(sets.map(|name| format!("${name}")));
            if self.shared.is_some() && sets.len() <= MAX_SEPARATE_SETS {
                // Rules that have only some peers in common can still share those.
                terms.extend(sets.iter().map(|set| format!("{field} == {set}")));
            } else {
                terms.extend(one_of(&field, sets));
            }
            terms.extend(blocks(family, direction, peers));
        }
        terms
    }

    /// The destination is a member, so its switch port identifies it.
    fn named_ingress(&self, protocol: Protocol, name: &str) -> Terms {
        let mut by_number: BTreeMap<u16, Vec<String>> = BTreeMap::new();
        for member in self.members {
            for number in member
                .pod
                .iter()
                .flat_map(|pod| pod.port_numbers(protocol, name))
            {
                let quoted = format!("{:?}", member.port.name);
                by_number.entry(number).or_default().push(quoted);
            }
        }
        let protocol = protocol.ovn_name();
        let terms = by_number.into_iter().filter_map(|(number, ports)| {
            let ports = one_of("outport", ports)?;
            Some(format!("{ports} && {protocol}.dst == {number}"))
        });
        terms.collect()
    }

    /// Only pods have named ports, so an `ipBlock` or an empty peer list stands for the pods that it covers.
    fn named_egress(&mut self, protocol: Protocol, name: &str, peers: Option<&Peers>) -> Terms {
        let any_pod = PodPeer::any();
        let mut terms = Terms::new();
        for family in self.families() {
            let mut to = |peer| self.named_destinations(peer, family, protocol, name);
            let Some(peers) = peers else {
                terms.extend(to(&any_pod));
                continue;
            };
            terms.extend(peers.pods.iter().flat_map(&mut to));
            if let Some(blocks) = blocks(family, Direction::Egress, peers) {
                terms.extend(product(&[blocks], &to(&any_pod)));
            }
        }
        terms
    }

    fn named_destinations(
        &mut self,
        peer: &PodPeer,
        family: Family,
        protocol: Protocol,
        name: &str,
    ) -> Terms {
        let sets = self.sets(peer, family, Some((protocol, name.to_owned())));
        let (ip, protocol) = (family.ovn_protocol(), protocol.ovn_name());
        let terms = sets.into_iter().filter_map(|(number, set)| {
            Some(format!(
                "{ip}.dst == ${set} && {protocol}.dst == {}",
                number?
            ))
        });
        terms.collect()
    }

    fn sets(
        &mut self,
        peer: &PodPeer,
        family: Family,
        port: Option<(Protocol, String)>,
    ) -> BTreeMap<Option<u16>, String> {
        let filter = Filter {
            selector: peer.selector.clone(),
            network: self.network.clone(),
            family,
            port,
        };
        let names = self.index.acquire(&peer.scope, &filter, self.key);
        self.used.insert((peer.scope.clone(), filter));
        names
    }
}

/// Whether a term has an address set. One that names the policy's own ports would change with each of them.
fn is_shareable(term: &str) -> bool {
    term.contains('$') && !term.contains("outport")
}

fn address_field(family: Family, direction: Direction) -> String {
    match direction {
        Direction::Ingress => format!("{}.src", family.ovn_protocol()),
        Direction::Egress => format!("{}.dst", family.ovn_protocol()),
    }
}

fn blocks(family: Family, direction: Direction, peers: &Peers) -> Option<String> {
    let blocks = peers.blocks.iter().filter(|block| block.family() == family);
    if blocks.clone().any(|block| block.is_default()) {
        return Some(family.ovn_protocol().to_owned());
    }
    one_of(&address_field(family, direction), blocks)
}

/// The term for all of a rule's ports of one protocol, except the named ones.
fn numbered_ports(protocol: Protocol, rule: &Rule) -> Option<String> {
    let name = protocol.ovn_name();
    let (mut single, mut terms) = (Vec::new(), Terms::new());
    for port in rule.ports.iter().filter(|port| port.protocol == protocol) {
        match port.port {
            PortMatch::Any => return Some(name.to_owned()),
            PortMatch::Range(first, last) if first == last => single.push(first),
            PortMatch::Range(first, last) => terms.push(format!("{first} <= {name}.dst <= {last}")),
            PortMatch::Named(_) => {}
        }
    }
    terms.extend(one_of(&format!("{name}.dst"), single));
    if terms.len() > 1 {
        return Some(format!("(({}))", terms.join(") || (")));
    }
    terms.pop()
}

fn product(left: &[String], right: &[String]) -> Terms {
    let pairs = (left.iter()).flat_map(|a| right.iter().map(move |b| format!("{a} && {b}")));
    pairs.collect()
}
