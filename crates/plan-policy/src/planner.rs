//! Tracks which policies a change affects, and plans only those again.

mod admin;
mod apply;
mod dns;
mod hairpin;
mod turns;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::ObjectKey;

use crate::budget::{Budget, Cost};
use crate::decision::{self, Connection, Decision};
use crate::logging::{Log, Logs};
use crate::peers::{Filter, PeerIndex, in_namespace};
use crate::pod::{Pod, PortId, SwitchPort};
use crate::policy::Policy;
use crate::ranking::Ranking;
use crate::rows::{self, AddressSet, PortGroup};
use crate::selector::{Labels, Scope};
use crate::shared::{Allowance, SharedRule, SharedRules};

/// The desired rows of one node. Call the setters in any order, then [`Planner::plan`].
#[derive(Debug, Default)]
pub struct Planner {
    index: PeerIndex,
    policies: BTreeMap<ObjectKey, Arc<Policy>>,
    ports: BTreeMap<ObjectKey, BTreeMap<PortId, SwitchPort>>,
    probe_sources: Vec<IpAddr>,
    mesh_sources: Vec<IpAddr>,
    stale: BTreeSet<ObjectKey>,
    /// The local pods whose connections to themselves must be decided again.
    hairpins: BTreeSet<ObjectKey>,
    /// The policies that select a local port.
    applied: BTreeMap<ObjectKey, Applied>,
    groups: BTreeMap<String, PortGroup>,
    shares_rules: bool,
    shared: SharedRules,
    budget: Budget,
    turns: turns::Turns,
    ranking: Ranking,
}

#[derive(Debug, Default)]
struct Applied {
    groups: Vec<String>,
    /// The rules that other policies can share.
    allowances: Vec<Allowance>,
    logs: Logs,
    dns: Vec<Arc<crate::dns::Group>>,
    sets: BTreeSet<(Scope, Filter)>,
    cost: Cost,
    /// Whether the result depends on the pods of other nodes.
    has_peers: bool,
    /// The policy, if it is within the budgets.
    admitted: Option<Arc<Policy>>,
    /// Why the policy exceeds a budget.
    excess: Option<String>,
    /// Whether that is the node's budget.
    exceeds_node: bool,
    /// See [`Planner::fault`].
    fault: Option<&'static str>,
}

/// What may have changed since the previous plan.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The names of port groups.
    pub port_groups: BTreeSet<String>,
    /// The names of address sets.
    pub address_sets: BTreeSet<String>,
    /// For some of those sets, the only addresses that may have joined or left.
    pub addresses: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The policies that were planned again.
    pub policies: BTreeSet<ObjectKey>,
}

/// The key of an implicit policy. Without a port's Pod, it is unknown which policies select it, so it is isolated if its
/// namespace has any.
fn unknown_pods(namespace: &str) -> ObjectKey {
    ObjectKey::new(namespace, "")
}

impl Planner {
    /// Merges the equal rules of several NetworkPolicies. The caller must also write [`Self::shared_rule`] for each changed name.
    #[must_use]
    pub fn with_shared_rules(mut self) -> Self {
        self.shares_rules = true;
        self
    }

    /// Sets or removes a policy.
    pub fn set_policy(&mut self, key: &ObjectKey, policy: Option<Arc<Policy>>) {
        self.invalidate_hairpins(&key.namespace);
        match policy {
            Some(policy) => self.policies.insert(key.clone(), policy),
            None => self.policies.remove(key),
        };
        self.stale
            .extend([key.clone(), unknown_pods(&key.namespace)]);
    }

    /// Sets or removes a namespace's labels.
    pub fn set_namespace(&mut self, name: &str, labels: Option<Labels>) {
        self.index.set_namespace(name, labels);
        self.invalidate_hairpins(name);
        if in_namespace(&self.ports, name).next().is_some() {
            self.stale
                .extend(self.ranking.candidates(name).map(|(key, _)| key.clone()));
        }
    }

    /// Sets or removes a pod.
    pub fn set_pod(&mut self, key: &ObjectKey, pod: Option<Arc<Pod>>) {
        if self.index.pods.get(key) == pod.as_ref() {
            return;
        }
        self.invalidate_policies_of(key);
        self.index.set_pod(key, pod);
        self.invalidate_policies_of(key);
    }

    /// Sets or removes a switch port of a local pod.
    pub fn set_port(&mut self, pod: &ObjectKey, id: PortId, port: Option<SwitchPort>) {
        self.invalidate_policies_of(pod);
        let mut ports = self.ports.remove(pod).unwrap_or_default();
        ports.remove(&id);
        ports.extend(port.map(|port| (id, port)));
        if !ports.is_empty() {
            self.ports.insert(pod.clone(), ports);
        }
        self.invalidate_policies_of(pod);
    }

    /// Sets the source addresses of the kubelet's probes: those of the default network's management port.
    pub fn set_probe_sources(&mut self, addresses: Vec<IpAddr>) {
        if self.probe_sources != addresses {
            self.probe_sources = addresses;
            self.stale.extend(self.applied.keys().cloned());
        }
    }

    /// Also admits these sources, to which a service mesh translates the probes, if the host has marked the packet as its own.
    #[must_use]
    pub fn with_mesh_sources(mut self, addresses: Vec<IpAddr>) -> Self {
        self.mesh_sources = addresses;
        self
    }

    fn invalidate_policies_of(&mut self, pod: &ObjectKey) {
        if self.has_port(pod) {
            self.hairpins.insert(pod.clone());
        }
        let policies = self.policies_of(pod);
        self.stale.extend(policies);
    }

    /// The policies that select a pod's local ports.
    fn policies_of(&self, key: &ObjectKey) -> Vec<ObjectKey> {
        if !self.has_port(key) {
            return Vec::new();
        }
        let admin = self
            .ranking
            .candidates(&key.namespace)
            .filter(|(_, policy)| self.index.is_subject(&policy.subject, key).is_some())
            .map(|(key, _)| key.clone());
        let mut policies = in_namespace(&self.policies, &key.namespace);
        let Some(pod) = self.index.pod(key) else {
            return admin
                .chain(policies.next().map(|_| unknown_pods(&key.namespace)))
                .collect();
        };
        let selecting = policies.filter(|(_, policy)| policy.selector.matches(&pod.labels));
        selecting.map(|(key, _)| key.clone()).chain(admin).collect()
    }

    /// All known pods.
    #[must_use]
    pub fn pods(&self) -> Vec<Arc<Pod>> {
        self.index.pods.iter().cloned().collect()
    }

    /// Whether the pod has a switch port on this node.
    #[must_use]
    pub fn has_port(&self, pod: &ObjectKey) -> bool {
        self.ports.contains_key(pod)
    }

    /// Whether any ACL applies to a local port of the pod.
    #[must_use]
    pub fn isolates(&self, pod: &ObjectKey) -> bool {
        !self.policies_of(pod).is_empty()
    }

    /// Whether the last plan depends on the pods of other nodes.
    #[must_use]
    pub fn needs_remote_pods(&self) -> bool {
        self.applied.values().any(|applied| applied.has_peers)
    }

    /// The namespaces whose pods the last plan depends on, or `None` if it may depend on any pod.
    ///
    /// Only on the default network does an address stay within a namespace for as long as a Pod lists it.
    #[must_use]
    pub fn peer_namespaces(&self) -> Option<BTreeSet<&str>> {
        let mut names = BTreeSet::new();
        for (key, applied) in self.applied.iter().filter(|(_, applied)| applied.has_peers) {
            // A rejected policy has released its sets, and Deny rules also match the addresses of unknown pods.
            if applied.excess.is_some() || self.ranking.policies.contains_key(key) {
                return None;
            }
            for (scope, filter) in &applied.sets {
                match scope {
                    Scope::Named(name) if filter.network.is_default() => {
                        names.insert(name.as_str())
                    }
                    Scope::Named(_) | Scope::Matching(_) => return None,
                };
            }
        }
        self.unfinished().is_empty().then_some(names)
    }

    /// The port groups of the last plan that depend on the pods of other nodes, with their names.
    pub fn groups_with_peers(&self) -> impl Iterator<Item = (&String, &PortGroup)> {
        let users = self.applied.values().filter(|applied| applied.has_peers);
        let names = users.flat_map(|applied| &applied.groups);
        names.filter_map(|name| self.groups.get_key_value(name))
    }

    /// Whether a policy has a named egress port that no known pod defines, in any IP family.
    #[must_use]
    pub fn has_unresolved_port(&self, policy: &ObjectKey) -> bool {
        let is_admin = self.ranking.policies.contains_key(policy);
        let mut resolved: BTreeMap<_, bool> = BTreeMap::new();
        let sets = self
            .applied
            .get(policy)
            .into_iter()
            .flat_map(|applied| &applied.sets);
        for (scope, filter) in sets {
            let Some((protocol, name)) = &filter.port else {
                continue;
            };
            // An administrator's named port has a filter for each protocol, of which pods usually define one.
            let port = (name, (!is_admin).then_some(protocol));
            let key = (scope, &filter.selector, &filter.network, port);
            *resolved.entry(key).or_default() |= self.index.has_set(scope, filter);
        }
        resolved.into_values().any(|is_resolved| !is_resolved)
    }

    /// Whether the ACLs of a local pod in the last plan depend on the pods of other nodes.
    #[must_use]
    pub fn needs_remote_pods_for(&self, pod: &ObjectKey) -> bool {
        let policies = self.policies_of(pod);
        policies
            .iter()
            .filter_map(|key| self.applied.get(key))
            .any(|applied| applied.has_peers)
    }

    /// Makes the next plan build all address sets again. Call it before adding many pods.
    ///
    /// `assumed` has the descriptions of existing sets. Named ports keep those sets' numbers, even if no known pod has them.
    pub fn rebuild_sets(&mut self, assumed: BTreeSet<String>) {
        self.index.clear_sets(assumed);
        self.recheck_budgets();
    }

    /// Makes the next plan charge each policy for the pods that its peers select now.
    pub fn recheck_budgets(&mut self) {
        let users = self.applied.iter().filter(|(_, applied)| applied.has_peers);
        self.stale.extend(users.map(|(key, _)| key.clone()));
    }

    /// For each address set, the addresses whose membership is certain even if only some pods are known.
    #[must_use]
    pub fn decided_addresses(&self) -> BTreeMap<&str, Arc<BTreeSet<IpAddr>>> {
        self.index.decided_addresses()
    }

    /// The NetworkPolicies that decide a connection of a pod on any node, or `None` if the pod is unknown. It needs no plan.
    #[must_use]
    pub fn decide(&self, connection: &Connection<'_>) -> Option<Decision> {
        decision::decide(&self.index, &self.policies, connection)
    }

    /// Brings the rows up to date with the inputs.
    pub fn plan(&mut self) -> Changes {
        let mut policies = std::mem::take(&mut self.stale);
        policies.append(&mut self.index.sets.stale_policies);
        policies.extend(self.stale_hairpins());
        self.turns.begin();
        let mut port_groups = BTreeSet::new();
        let mut relieved = BTreeSet::new();
        // Policies that are in effect have the first claim on the budget.
        let (old, new): (Vec<_>, Vec<_>) = policies
            .iter()
            .partition(|key| self.applied.get(key).is_some_and(|a| a.excess.is_none()));
        for key in old.into_iter().chain(new) {
            if self.replan_in_turn(key, &mut port_groups) {
                relieved.insert(key.namespace.clone());
            }
        }
        let all = self.applied.iter().take_while(|_| !relieved.is_empty());
        let rejected = all.filter(|(key, applied)| {
            applied.exceeds_node || applied.excess.is_some() && relieved.contains(&key.namespace)
        });
        for key in Vec::from_iter(rejected.map(|(key, _)| key.clone())) {
            self.replan_in_turn(&key, &mut port_groups);
            policies.insert(key);
        }
        let sets = std::mem::take(&mut self.index.sets.changed);
        Changes {
            port_groups,
            address_sets: sets.keys().cloned().collect(),
            addresses: sets
                .into_iter()
                .filter_map(|(name, addresses)| Some((name, addresses?)))
                .collect(),
            policies,
        }
    }

    /// The desired port groups, by name.
    #[must_use]
    pub fn port_groups(&self) -> &BTreeMap<String, PortGroup> {
        &self.groups
    }

    /// The names of the desired port groups that several policies share. They are not among [`Self::port_groups`].
    pub fn shared_rules(&self) -> impl Iterator<Item = &String> {
        self.shared.names()
    }

    /// One of those groups.
    #[must_use]
    pub fn shared_rule(&self, name: &str) -> Option<SharedRule> {
        self.shared.get(name, &self.groups)
    }

    /// The address sets of a policy's rules that can be shared.
    pub fn shareable_sets(&self, policy: &ObjectKey) -> impl Iterator<Item = &str> {
        let allowances = self
            .applied
            .get(policy)
            .into_iter()
            .flat_map(|applied| &applied.allowances);
        allowances.flat_map(|own| rows::sets_in(&own.term))
    }

    /// The logged ACLs of a policy's port groups.
    #[must_use]
    pub fn logs(&self, policy: &ObjectKey) -> Option<&Logs> {
        self.applied.get(policy).map(|applied| &applied.logs)
    }

    /// The logs of all ACLs.
    pub fn all_logs(&self) -> impl Iterator<Item = &Log> {
        self.applied
            .values()
            .flat_map(|applied| applied.logs.values())
    }

    /// Whether logging is on for any namespace or policy.
    #[must_use]
    pub fn has_logging(&self) -> bool {
        !self.ranking.logging.is_empty()
    }

    /// The desired address sets, by name.
    #[must_use]
    pub fn address_sets(&self) -> &BTreeMap<String, AddressSet> {
        &self.index.sets.by_name
    }

    /// Why a policy exceeds its namespace's budget, or the node's.
    #[must_use]
    pub fn excess(&self, key: &ObjectKey) -> Option<&str> {
        self.applied.get(key)?.excess.as_deref()
    }

    /// Why a policy that selects a local pod cannot be translated.
    #[must_use]
    pub fn problem(&self, key: &ObjectKey) -> Option<&str> {
        let excess = self.applied.get(key)?.excess.as_deref();
        excess.or(self.policies.get(key)?.problem.as_deref())
    }
}
