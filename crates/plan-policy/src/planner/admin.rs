//! The planner's inputs and port groups for administrator policies.
//!
//! They share address sets with NetworkPolicies, but are not charged to a namespace's budget.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::node::addresses::NodeAddresses;
use model::pod_addresses::PodAddresses;
use model::{NetworkName, ObjectKey, Prefix};

use super::{Applied, Planner};
use crate::admin::{AdminPolicy, Node};
use crate::decision::{self, AdminDecision, Connection};
use crate::logging::{Logger, Logging};
use crate::matches::is_of_node;
use crate::peers::in_namespace;
use crate::ranking::Subjects;
use crate::render::{Member, Renderer};
use crate::rows::{self, PortGroup};

impl Planner {
    /// Sets or removes an administrator policy. Its key must differ from that of any NetworkPolicy, and has a namespace only
    /// in the firewall tier.
    pub fn set_admin_policy(&mut self, key: &ObjectKey, policy: Option<Arc<AdminPolicy>>) {
        self.invalidate_hairpins(&key.namespace);
        self.ranking.policies.remove(key);
        self.ranking.node_users.remove(key);
        if let Some(policy) = policy {
            if policy.rules().any(|rule| !rule.nodes.is_empty()) {
                self.ranking.node_users.insert(key.clone());
            }
            let levels = policy.levels(self.ranking.logging_of(key).is_some());
            self.ranking.policies.insert(key.clone(), (policy, levels));
        }
        // The ranks of the others may change.
        let applied = in_namespace(&self.applied, &key.namespace).map(|(key, _)| key);
        let others = applied.filter(|key| self.ranking.policies.contains_key(key));
        self.stale.extend(others.chain([key]).cloned());
    }

    /// Sets what is logged. `owner` is a namespace, or the name in the key of a cluster-scoped policy.
    pub fn set_logging(&mut self, owner: &str, logging: Logging) {
        let old = self.ranking.logging.remove(owner).unwrap_or_default();
        let has_changed = old != logging;
        self.ranking
            .logging
            .extend((!logging.is_empty()).then(|| (owner.to_owned(), logging)));
        if !has_changed {
            return;
        }
        self.stale
            .extend(in_namespace(&self.applied, owner).map(|(key, _)| key.clone()));
        let policies = &self.ranking.policies;
        let own =
            in_namespace(policies, owner).chain(policies.get_key_value(&ObjectKey::new("", owner)));
        for (key, policy) in
            Vec::from_iter(own.map(|(key, (policy, _))| (key.clone(), Arc::clone(policy))))
        {
            self.set_admin_policy(&key, Some(policy));
        }
    }

    /// Sets whether the Northbound schema has ACL tiers. A new planner assumes that it has none.
    pub fn set_has_tiers(&mut self, has_tiers: bool) {
        if std::mem::replace(&mut self.ranking.has_tiers, has_tiers) != has_tiers {
            self.invalidate_hairpins("");
            self.stale.extend(self.applied.keys().cloned());
        }
    }

    /// Sets all nodes, by name.
    pub fn set_nodes(&mut self, nodes: BTreeMap<String, Node>) {
        if self.ranking.nodes != nodes {
            self.ranking.nodes = nodes;
            self.stale.extend(self.ranking.node_users.iter().cloned());
        }
    }

    /// Sets all addresses of those nodes, by name.
    pub fn set_node_addresses(&mut self, nodes: BTreeMap<String, NodeAddresses>) {
        if self.ranking.hosts.published != nodes {
            self.ranking.hosts.published = nodes;
            self.stale.extend(self.ranking.using_nodes().cloned());
        }
    }

    /// Sets the pods' own node, with the addresses that it does not publish.
    pub fn set_local_node(&mut self, name: &str, addresses: NodeAddresses) {
        let local = (name.to_owned(), addresses);
        if self.ranking.hosts.local != local {
            self.ranking.hosts.local = local;
            self.stale.extend(self.ranking.using_nodes().cloned());
        }
    }

    /// Whether any policy depends on the nodes.
    #[must_use]
    pub fn needs_nodes(&self) -> bool {
        self.ranking.using_nodes().next().is_some()
    }

    /// Sets each network's pod subnets, which firewalls do not filter.
    pub fn set_subnets(&mut self, subnets: &BTreeMap<NetworkName, Vec<Prefix>>) {
        if self.ranking.subnets != *subnets {
            self.ranking.subnets.clone_from(subnets);
            self.invalidate_hairpins("");
            self.stale.extend(self.ranking.policies.keys().cloned());
        }
    }

    /// Sets each network's pod addresses. Firewalls do not filter them, and ingress Deny rules match those that no known pod has.
    pub fn set_pod_addresses(&mut self, networks: BTreeMap<NetworkName, PodAddresses>) {
        let subnets = networks.iter().map(|(name, pods)| {
            let own = pods.ranges().iter().map(|range| range.cidr);
            (name.clone(), own.collect())
        });
        self.set_subnets(&subnets.collect());
        if self.ranking.pod_ranges != networks {
            self.ranking.pod_ranges = networks;
            self.invalidate_hairpins("");
            self.stale.extend(self.ranking.policies.keys().cloned());
        }
    }

    /// Why the last plan is stricter than a valid administrator policy.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        let mut applied = self.applied.iter();
        applied.find_map(|(key, applied)| Some(format!("{key}: {}", applied.fault?)))
    }

    /// The administrator's rule that decides a connection, or `None` if [`Self::decide`] has the answer. It needs no plan.
    #[must_use]
    pub fn decide_admin(&self, connection: &Connection<'_>) -> Option<AdminDecision> {
        self.decide_with_names(connection, &|_, _| false)
    }

    /// The policy and index of an ingress rule that drops the connection while the server's node does not know the client pod.
    #[must_use]
    pub fn denies_unknown_source(&self, connection: &Connection<'_>) -> Option<(ObjectKey, usize)> {
        self.index
            .owner(connection.network, connection.peer.network())?;
        decision::denies_unknown_source(&self.index, &self.ranking, &self.policies, connection)
    }

    /// The policy and index of an ingress rule that drops the connection because its source is a pod address that no pod has.
    #[must_use]
    pub fn denies_free_address(&self, connection: &Connection<'_>) -> Option<(ObjectKey, usize)> {
        let Connection { network, peer, .. } = *connection;
        let (pods, ip) = (self.ranking.pod_ranges.get(network)?, peer.network());
        let is_free = self.ranking.has_tiers
            && peer == Prefix::host(ip)
            && pods.is_in_subnets(ip)
            && !pods.is_external(ip)
            && !pods.ranges().iter().any(|range| is_of_node(range, peer))
            && self.index.owner(network, ip).is_none();
        decision::denies_unknown_source(&self.index, &self.ranking, &self.policies, connection)
            .filter(|_| is_free)
    }

    pub(super) fn apply_admin(&mut self, key: &ObjectKey, policy: &AdminPolicy) -> Applied {
        let selected = self.ports.iter().filter_map(|(pod, ports)| {
            let is_certain = self.index.is_subject(&policy.subject, pod)?;
            Some((self.index.pod(pod).cloned(), ports, is_certain))
        });
        let selected = Vec::from_iter(selected);
        let mut groups: BTreeMap<Subjects<'_>, Vec<Member<'_>>> = BTreeMap::new();
        for &(ref pod, ports, is_certain) in &selected {
            for (&id, port) in ports {
                let (network, pod) = (&port.network, pod.as_deref());
                let subjects = Subjects {
                    network,
                    is_certain,
                };
                groups
                    .entry(subjects)
                    .or_default()
                    .push(Member { id, port, pod });
            }
        }
        let mut applied = Applied::default();
        (self.index.acquired, self.index.allowance) = (0, usize::MAX);
        for (subjects, members) in groups {
            let (network, is_certain) = (subjects.network, subjects.is_certain);
            let name = rows::name(&format!(
                "network={network} policy={key} certain={is_certain}"
            ));
            let mut renderer = Renderer {
                key,
                group: &name,
                network,
                members: &members,
                probe_sources: &self.probe_sources,
                mesh_sources: &self.mesh_sources,
                ranking: &self.ranking,
                index: &mut self.index,
                used: &mut applied.sets,
                logger: Logger::new(key, self.ranking.logging_of(key)),
                targets: BTreeMap::new(),
                shared: None,
            };
            let group = PortGroup {
                policy: key.clone(),
                network: network.clone(),
                ports: members.iter().map(|member| member.id).collect(),
                acls: renderer.admin_acls(policy, subjects),
            };
            applied.logs.append(&mut renderer.logger.logs);
            if !renderer.targets.is_empty() {
                applied.dns.push(renderer.into_dns_group().into());
            }
            self.groups.insert(name.clone(), group);
            applied.groups.push(name);
        }
        applied.has_peers = !applied.sets.is_empty();
        applied.fault = self.ranking.fault(key, policy);
        applied
    }
}
