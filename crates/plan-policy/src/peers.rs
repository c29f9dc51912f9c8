//! Maintains the address sets of the peer selectors that are in use.
//!
//! Invariant: an address belongs to at most one pod per network, and is only in the sets that select that pod.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use model::{Family, NetworkName, ObjectKey};

use crate::pod::Pod;
use crate::pods::Pods;
use crate::policy::{PodPeer, Protocol};
use crate::rows::{self, AddressSet};
use crate::selector::{Labels, Scope, Selector};

/// Selects addresses among the pods of a [`Scope`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Filter {
    pub(crate) selector: Selector,
    pub(crate) network: NetworkName,
    pub(crate) family: Family,
    /// With a named port, there is one set for each number that the name has in some pod.
    pub(crate) port: Option<(Protocol, String)>,
}

/// The sets of one scope and filter.
#[derive(Debug)]
struct Group {
    description: String,
    /// The names of the sets, by port number. Without a named port, the only key is `None`.
    names: BTreeMap<Option<u16>, String>,
    users: BTreeSet<ObjectKey>,
}

/// The address sets, and what their changes affect.
#[derive(Debug, Default)]
pub(crate) struct Sets {
    pub(crate) by_name: BTreeMap<String, AddressSet>,
    /// The addresses that joined or left each set, or `None` if the set was created or deleted.
    pub(crate) changed: BTreeMap<String, Option<BTreeSet<IpAddr>>>,
    /// The descriptions of sets that exist even if no known pod has their port number.
    assumed: BTreeSet<String>,
    /// The policies whose named ports gained or lost a number.
    pub(crate) stale_policies: BTreeSet<ObjectKey>,
}

/// All pods and namespaces, and the address sets that select among them.
#[derive(Debug, Default)]
pub(crate) struct PeerIndex {
    pub(crate) pods: Pods,
    namespaces: BTreeMap<String, Labels>,
    claims: Claims,
    groups: BTreeMap<Scope, BTreeMap<Filter, Group>>,
    pub(crate) sets: Sets,
    /// The addresses in the sets that the current policy has acquired.
    pub(crate) acquired: usize,
    /// Above this number, the policy gets no more sets and must be rejected.
    pub(crate) allowance: usize,
    /// How many more pods new sets may examine, if that is limited.
    pub(crate) effort: Option<usize>,
    /// Whether a set was refused because no effort was left.
    pub(crate) is_interrupted: bool,
}

/// The pods that list each address. After an address is reused, its previous pod may still list it.
#[derive(Debug, Default)]
struct Claims(BTreeMap<IpAddr, Vec<Arc<Pod>>>);

impl Claims {
    fn owner(&self, network: &NetworkName, address: IpAddr) -> Option<&Arc<Pod>> {
        let pods = self.0.get(&address)?.iter();
        let pods = pods.filter(|pod| pod.network == *network);
        pods.max_by_key(|pod| (pod.attached_at, &pod.key))
    }

    fn owned(&self, pod: &Pod) -> impl Iterator<Item = IpAddr> {
        let is_owner = |address: &IpAddr| {
            let owner = self.owner(&pod.network, *address);
            owner.is_some_and(|owner| owner.key == pod.key)
        };
        pod.addresses.iter().copied().filter(is_owner)
    }

    fn add(&mut self, pod: &Arc<Pod>) {
        for address in &pod.addresses {
            let pods = self.0.entry(*address).or_default();
            pods.reserve_exact(1);
            pods.push(Arc::clone(pod));
        }
    }

    fn remove(&mut self, pod: &Pod) {
        for address in &pod.addresses {
            if let Some(pods) = self.0.get_mut(address) {
                pods.retain(|other| other.key != pod.key);
                if pods.is_empty() {
                    self.0.remove(address);
                }
            }
        }
    }
}

/// The entries of one namespace.
pub(crate) fn in_namespace<'a, T>(
    map: &'a BTreeMap<ObjectKey, T>,
    namespace: &'a str,
) -> impl Iterator<Item = (&'a ObjectKey, &'a T)> {
    let from_first = map.range(ObjectKey::new(namespace, "")..);
    from_first.take_while(move |(key, _)| key.namespace == namespace)
}

impl PeerIndex {
    /// `None` also if its labels are unknown.
    pub(crate) fn pod(&self, key: &ObjectKey) -> Option<&Arc<Pod>> {
        self.pods.get(key).filter(|pod| !pod.labels.is_unknown())
    }

    /// `None` if the subject does not select the pod, and false if that depends on unknown labels.
    pub(crate) fn is_subject(&self, subject: &PodPeer, key: &ObjectKey) -> Option<bool> {
        let labels = self.namespaces.get(&key.namespace);
        let is_in_scope = subject.scope.contains(&key.namespace, labels);
        let may_be_in_scope = labels.is_none() && matches!(subject.scope, Scope::Matching(_));
        let matches = self
            .pod(key)
            .map(|pod| subject.selector.matches(&pod.labels));
        let is_certain = is_in_scope && matches.unwrap_or(subject.selector.is_empty());
        ((is_in_scope || may_be_in_scope) && matches != Some(false)).then_some(is_certain)
    }

    pub(crate) fn owner(&self, network: &NetworkName, address: IpAddr) -> Option<&Pod> {
        self.claims.owner(network, address).map(Arc::as_ref)
    }

    pub(crate) fn selects(&self, peer: &PodPeer, pod: &Pod) -> bool {
        let namespace = &pod.key.namespace;
        peer.scope
            .contains(namespace, self.namespaces.get(namespace))
            && peer.selector.matches(&pod.labels)
    }

    pub(crate) fn set_pod(&mut self, key: &ObjectKey, new: Option<Arc<Pod>>) {
        let old = self.pods.remove(key);
        let affected = (old.iter().chain(&new))
            .flat_map(|pod| pod.addresses.iter().map(|a| (pod.network.clone(), *a)));
        let affected: BTreeSet<(NetworkName, IpAddr)> = affected.collect();
        self.update_owners(&affected, false);
        if let Some(old) = old {
            self.claims.remove(&old);
        }
        if let Some(new) = new {
            self.claims.add(&new);
            self.pods.insert(new);
        }
        self.update_owners(&affected, true);
    }

    /// Adds each address to the sets that select its owner, or removes it from them.
    fn update_owners(&mut self, addresses: &BTreeSet<(NetworkName, IpAddr)>, is_member: bool) {
        for (network, address) in addresses {
            let Some(pod) = self.claims.owner(network, *address) else {
                continue;
            };
            let namespace = &pod.key.namespace;
            let labels = self.namespaces.get(namespace);
            let named = Scope::Named(namespace.clone());
            let matching = Scope::Matching(Selector::default());
            for range in [
                (Included(&named), Included(&named)),
                (Included(&matching), Unbounded),
            ] {
                let scopes = self.groups.range_mut(range);
                let scopes = scopes.filter(|(scope, _)| scope.contains(namespace, labels));
                for (filter, group) in scopes.flat_map(|(_, groups)| groups) {
                    self.sets.update(filter, group, pod, *address, is_member);
                }
            }
        }
    }

    pub(crate) fn set_namespace(&mut self, name: &str, new: Option<Labels>) {
        let old = self.namespaces.remove(name);
        for (scope, groups) in &mut self.groups {
            let is_member = scope.contains(name, new.as_ref());
            if scope.contains(name, old.as_ref()) == is_member {
                continue;
            }
            for pod in self.pods.in_namespace(name) {
                for address in self.claims.owned(pod) {
                    for (filter, group) in groups.iter_mut() {
                        self.sets.update(filter, group, pod, address, is_member);
                    }
                }
            }
        }
        self.namespaces
            .extend(new.map(|new| (name.to_owned(), new)));
    }

    /// Deletes all sets. Their users must acquire them again.
    pub(crate) fn clear_sets(&mut self, assumed: BTreeSet<String>) {
        self.groups.clear();
        let names = std::mem::take(&mut self.sets.by_name).into_keys();
        self.sets.changed.extend(names.map(|name| (name, None)));
        self.sets.assumed = assumed;
    }

    /// Each set's name, with the addresses of all known pods on its network.
    pub(crate) fn decided_addresses(&self) -> BTreeMap<&str, Arc<BTreeSet<IpAddr>>> {
        let (mut decided, mut by_network) = (BTreeMap::new(), BTreeMap::new());
        for (Filter { network, .. }, group) in self.groups.values().flatten() {
            let owned = by_network.entry(network).or_insert_with(|| {
                let all = self.claims.0.keys().copied();
                Arc::new(BTreeSet::from_iter(
                    all.filter(|address| self.owner(network, *address).is_some()),
                ))
            });
            decided.extend(
                group
                    .names
                    .values()
                    .map(|name| (name.as_str(), Arc::clone(owned))),
            );
        }
        decided
    }

    /// A filter with a named port has no set until a known pod defines that port.
    pub(crate) fn has_set(&self, scope: &Scope, filter: &Filter) -> bool {
        let group = self.groups.get(scope).and_then(|groups| groups.get(filter));
        group.is_some_and(|group| !group.names.is_empty())
    }

    /// Registers a policy as a user of the sets, and returns their names by port number.
    pub(crate) fn acquire(
        &mut self,
        scope: &Scope,
        filter: &Filter,
        user: &ObjectKey,
    ) -> BTreeMap<Option<u16>, String> {
        if self.acquired > self.allowance {
            return BTreeMap::new();
        }
        let existing = self.groups.get_mut(scope).and_then(|g| g.remove(filter));
        if existing.is_none() && self.effort == Some(0) {
            self.is_interrupted = true;
            return BTreeMap::new();
        }
        let mut group = existing.unwrap_or_else(|| self.fill(scope, filter));
        group.users.insert(user.clone());
        let names = group.names.clone();
        let sets = names
            .values()
            .filter_map(|name| self.sets.by_name.get(name));
        self.acquired += sets.map(|set| set.addresses.len()).sum::<usize>();
        let groups = self.groups.entry(scope.clone()).or_default();
        groups.insert(filter.clone(), group);
        names
    }

    fn fill(&mut self, scope: &Scope, filter: &Filter) -> Group {
        let (network, family) = (&filter.network, filter.family.version());
        let port = (filter.port.as_ref())
            .map(|(protocol, name)| format!(" port={}/{name}", protocol.ovn_name()));
        let (pods, port) = (&filter.selector, port.unwrap_or_default());
        let mut group = Group {
            description: format!("network={network} family={family} {scope} pods={{{pods}}}{port}"),
            names: BTreeMap::new(),
            users: BTreeSet::new(),
        };
        if filter.port.is_none() {
            self.sets.create(&mut group, None);
        }
        let prefix = format!("{} number=", group.description);
        let assumed = self.sets.assumed.range(prefix.clone()..);
        let numbers = assumed.map_while(|text| text.strip_prefix(&prefix)?.parse().ok());
        for number in Vec::from_iter(numbers) {
            self.sets.create(&mut group, Some(number));
        }
        let namespaces: Vec<&str> = match scope {
            Scope::Named(name) => vec![name],
            Scope::Matching(_) => (self.pods.namespaces())
                .inspect(|_| self.effort = self.effort.map(|left| left.saturating_sub(1)))
                .filter(|name| scope.contains(name, self.namespaces.get(*name)))
                .collect(),
        };
        let pods = namespaces
            .iter()
            .flat_map(|name| self.pods.in_namespace(name));
        let pods = pods.inspect(|_| self.effort = self.effort.map(|left| left.saturating_sub(1)));
        for pod in pods.filter(|pod| filter.selector.matches(&pod.labels)) {
            for address in self.claims.owned(pod) {
                self.sets.update(filter, &mut group, pod, address, true);
            }
        }
        group
    }

    /// Removes a user of the sets, and the sets with their last user.
    pub(crate) fn release(&mut self, scope: &Scope, filter: &Filter, user: &ObjectKey) {
        let Some(groups) = self.groups.get_mut(scope) else {
            return;
        };
        let is_unused = (groups.get_mut(filter))
            .is_some_and(|group| group.users.remove(user) && group.users.is_empty());
        if is_unused && let Some(group) = groups.remove(filter) {
            for name in group.names.into_values() {
                self.sets.by_name.remove(&name);
                self.sets.changed.insert(name, None);
            }
        }
        if groups.is_empty() {
            self.groups.remove(scope);
        }
    }
}

impl Sets {
    /// The number of addresses in the sets that a match names.
    pub(crate) fn size_in(&self, matches: &str) -> usize {
        let sets = rows::sets_in(matches).filter_map(|name| self.by_name.get(name));
        sets.map(|set| set.addresses.len()).sum()
    }

    fn create(&mut self, group: &mut Group, number: Option<u16>) {
        let suffix = number.map(|number| format!(" number={number}"));
        let description = format!("{}{}", group.description, suffix.unwrap_or_default());
        let name = rows::name(&description);
        let set = AddressSet {
            description,
            addresses: BTreeSet::new(),
        };
        self.by_name.insert(name.clone(), set);
        self.changed.insert(name.clone(), None);
        self.stale_policies.extend(group.users.iter().cloned());
        group.names.insert(number, name);
    }

    /// Adds or removes one address of a pod, if the filter selects it.
    fn update(
        &mut self,
        filter: &Filter,
        group: &mut Group,
        pod: &Pod,
        address: IpAddr,
        add: bool,
    ) {
        if filter.family != Family::of(address)
            || filter.network != pod.network
            || !filter.selector.matches(&pod.labels)
        {
            return;
        }
        let numbers: Vec<Option<u16>> = match &filter.port {
            None => vec![None],
            Some((protocol, name)) => pod.port_numbers(*protocol, name).map(Some).collect(),
        };
        for number in numbers {
            if add && !group.names.contains_key(&number) {
                self.create(group, number);
            }
            let Some(name) = group.names.get(&number) else {
                continue;
            };
            let Some(set) = self.by_name.get_mut(name) else {
                continue;
            };
            let changed = self.changed.entry(name.clone());
            if let Some(addresses) = changed.or_insert_with(|| Some(BTreeSet::new())) {
                addresses.insert(address);
            }
            if add {
                set.addresses.insert(address);
            } else if set.addresses.remove(&address)
                && set.addresses.is_empty()
                && number.is_some()
                && !self.assumed.contains(&set.description)
            {
                self.changed.insert(name.clone(), None);
                self.by_name.remove(name);
                group.names.remove(&number);
                self.stale_policies.extend(group.users.iter().cloned());
            }
        }
    }
}
