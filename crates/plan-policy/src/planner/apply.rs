//! Plans one policy, and charges it to the budgets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{NetworkName, ObjectKey};

use super::{Applied, Planner};
use crate::admin::Action;
use crate::budget::Cost;
use crate::logging::Logger;
use crate::peers::in_namespace;
use crate::pod::{Pod, PortId, SwitchPort};
use crate::policy::Policy;
use crate::render::{Member, Renderer};
use crate::rows::{self, PortGroup};
use crate::shared::Allowance;

impl Planner {
    /// Returns whether the policy's cost fell.
    pub(super) fn replan(&mut self, key: &ObjectKey, changed: &mut BTreeSet<String>) -> bool {
        let old = self.applied.remove(key).unwrap_or_default();
        self.budget.refund(&key.namespace, old.cost);
        for name in &old.groups {
            self.groups.remove(name);
        }
        old.allowances.iter().for_each(|own| self.shared.leave(own));
        let new = self.apply(key, old.admitted.as_ref());
        new.allowances.iter().for_each(|own| self.shared.join(own));
        for own in old.allowances.iter().chain(&new.allowances) {
            changed.extend(self.shared.place(&own.name, &mut self.groups));
        }
        for (scope, filter) in old.sets.difference(&new.sets) {
            self.index.release(scope, filter, key);
        }
        changed.extend(old.groups.into_iter().chain(new.groups.iter().cloned()));
        let is_cheaper = new.cost.rows < old.cost.rows
            || new.cost.entries < old.cost.entries
            || new.cost.addresses < old.cost.addresses;
        if !new.groups.is_empty() {
            self.budget.charge(&key.namespace, new.cost);
            self.applied.insert(key.clone(), new);
        }
        is_cheaper
    }

    /// The node's budget never revokes the version of the policy that it has `admitted`.
    fn apply(&mut self, key: &ObjectKey, admitted: Option<&Arc<Policy>>) -> Applied {
        if let Some(applied) = self.apply_hairpin(key) {
            return applied;
        }
        if let Some((policy, _)) = self.ranking.policies.get(key).cloned() {
            return self.apply_admin(key, &policy);
        }
        let namespace = &key.namespace;
        let policy = if key.name.is_empty() {
            let any = in_namespace(&self.policies, namespace).next();
            any.map(|_| Arc::new(Policy::deny_all()))
        } else {
            self.policies.get(key).cloned()
        };
        let Some(policy) = policy else {
            return Applied::default();
        };
        let mut attempt = Applied::default();
        (attempt.cost.rows, attempt.cost.entries) = (policy.rows(), policy.entries());
        if self.budget.problem(namespace, attempt.cost).is_none() {
            attempt = self.render(key, &policy);
        }
        let shared = self.shared.addresses + self.shared.added_addresses(&attempt.allowances);
        let own_problem = self.budget.problem(namespace, attempt.cost);
        let exceeds_node = own_problem.is_none();
        let node_problem = self.budget.node_problem(namespace, attempt.cost, shared);
        let node_problem = node_problem.filter(|_| admitted != Some(&policy));
        let Some(problem) = own_problem.or(node_problem) else {
            attempt.admitted = Some(policy);
            return attempt;
        };
        for (scope, filter) in &attempt.sets {
            self.index.release(scope, filter, key);
        }
        // Finding out that a policy selects too many pods takes time, so the attempt counts too.
        let rows = if attempt.has_peers { policy.rows() } else { 0 };
        Applied {
            cost: Cost {
                rows,
                ..Cost::default()
            },
            has_peers: attempt.has_peers,
            excess: Some(problem.clone()),
            exceeds_node,
            ..self.render(key, &policy.without_rules(problem))
        }
    }

    fn render(&mut self, key: &ObjectKey, policy: &Policy) -> Applied {
        let mut applied = Applied::default();
        self.index.acquired = 0;
        self.index.allowance = self.budget.addresses_left(&key.namespace);
        let local: Vec<_> = in_namespace(&self.ports, &key.namespace)
            .map(|(pod, ports)| (self.index.pod(pod).cloned(), ports))
            .collect();
        let by_network = members(&local, key, policy);
        let logging = self.ranking.logging_of(key);
        // A logged ACL has its rule's name.
        let shares =
            self.shares_rules && logging.is_none_or(|all| !all.contains_key(&Action::Accept));
        for (network, members) in by_network {
            let name = rows::name(&format!("network={network} policy={key}"));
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
                logger: Logger::new(key, logging),
                targets: BTreeMap::new(),
                shared: shares.then(BTreeSet::new),
            };
            let group = PortGroup {
                policy: key.clone(),
                network: network.clone(),
                ports: members.iter().map(|member| member.id).collect(),
                acls: renderer.acls(&policy.expanded()),
            };
            applied.logs.append(&mut renderer.logger.logs);
            for term in renderer.shared.unwrap_or_default() {
                let addresses = self.index.sets.size_in(&term.1);
                applied
                    .allowances
                    .push(Allowance::new((&name, network), term, addresses));
            }
            let own = group
                .acls
                .iter()
                .map(|acl| self.index.sets.size_in(&acl.matches));
            applied.cost.own_addresses += own.sum::<usize>();
            self.groups.insert(name.clone(), group);
            applied.groups.push(name);
            applied.cost.rows += policy.rows();
            applied.cost.entries += policy.entries();
        }
        applied.cost.addresses = self.index.acquired;
        applied.has_peers = !applied.sets.is_empty();
        applied
    }
}

/// A local pod, if it is known yet, and its ports.
type LocalPod<'a> = (Option<Arc<Pod>>, &'a BTreeMap<PortId, SwitchPort>);

/// The ports that a policy selects on each network. The implicit policy selects those of unknown pods.
fn members<'a>(
    local: &'a [LocalPod<'a>],
    key: &ObjectKey,
    policy: &Policy,
) -> BTreeMap<&'a NetworkName, Vec<Member<'a>>> {
    let is_implicit = key.name.is_empty();
    let mut by_network: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (pod, ports) in local {
        let pod = pod.as_deref();
        if pod.map_or(is_implicit, |pod| {
            !is_implicit && policy.selector.matches(&pod.labels)
        }) {
            for (&id, port) in *ports {
                let members = by_network.entry(&port.network).or_default();
                members.push(Member { id, port, pod });
            }
        }
    }
    by_network
}
