//! Decides which conntrack entries of an egress node have outlived their pod.
//!
//! A UDP peer can refresh such an entry forever. Its packets then miss the pod's successor, or reach the next owner of the address.
//! In: the selected pods, once per tick, and the sources in the kernel's table. Out: when to read the table, and what to delete.
//! Invariant: a source that was selected is deleted after two ticks. Any other waits until a silent watch would have failed,
//! because a pod can send before this node has learned of it. Nothing is deleted while the pods are unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model::egress::{Exit, Request, Requests, Slot};
use model::selector::Labels;
use model::{Family, NetworkName, NodeName};

/// The time between two calls of [`Sweeper::tick`].
pub const TICK: Duration = Duration::from_secs(2);
/// The ticks between two sweeps without a cause. A pod that was deleted by force can create entries after its object is gone.
const PERIOD: u32 = 15;
/// The ticks for which a source that was never selected is spared. It exceeds the API client's read timeout.
const UNKNOWN_GRACE: u64 = 45;

/// A slot, a pod's address, and the address that it is translated to.
pub type Source = (Slot, IpAddr, IpAddr);

/// What decides whether a pod may have entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    labels: Labels,
    network: NetworkName,
    addresses: Vec<IpAddr>,
}

impl Sender {
    /// Takes a running pod's labels, its primary network and its addresses there.
    #[must_use]
    pub fn new(labels: Labels, network: NetworkName, addresses: Vec<IpAddr>) -> Self {
        Self {
            labels,
            network,
            addresses,
        }
    }

    /// The pod's sources at the exits of a request that selects its namespace.
    ///
    /// It includes the exits that the pod does not use now, because the pod's own node may not have chosen the same one yet.
    pub fn sources(&self, request: &Request, node: &NodeName) -> impl Iterator<Item = Source> {
        let is_selected = request.pods.matches(&self.labels);
        let exits = request
            .exits()
            .filter(move |exit| is_selected && exit.node == node && *exit.network == self.network);
        exits.filter_map(move |Exit { slot, address, .. }| {
            let mut own = self.addresses.iter();
            let own = own.find(|ip| Family::of(**ip) == Family::of(address))?;
            Some((slot, *own, address))
        })
    }
}

/// Keeps the requests that have an exit on a node.
#[must_use]
pub fn hosted(mut requests: Requests, node: &NodeName) -> Requests {
    requests.retain(|_, request| request.exits().any(|exit| exit.node == node));
    requests
}

/// What is remembered between ticks. A new one sweeps at once, for the pods that left while no node-agent ran.
#[derive(Debug, Default)]
pub struct Sweeper {
    selected: Arc<BTreeSet<Source>>,
    /// The sources that the last sweep found and spared although they were not selected, and the tick from which they are stale.
    suspects: BTreeMap<Source, u64>,
    /// The sources that stopped being selected in the last [`UNKNOWN_GRACE`] ticks, and when.
    former: BTreeMap<Source, u64>,
    /// False until the first sweep after the pods were listed. That list is current, so it has every pod that has sent.
    has_swept: bool,
    now: u64,
    /// The ticks until the next sweep.
    wait: u32,
}

impl Sweeper {
    /// Takes the selected sources, or `None` if they are unknown. Returns a sweep if the kernel's table must be read.
    pub fn tick(&mut self, selected: Option<Arc<BTreeSet<Source>>>) -> Option<Sweep> {
        self.now += 1;
        let now = self.now;
        let Some(selected) = selected else {
            self.suspects.clear();
            self.wait = 0;
            return None;
        };
        self.wait = self.wait.saturating_sub(1);
        if !Arc::ptr_eq(&self.selected, &selected) {
            for lost in self.selected.difference(&selected) {
                self.former.insert(*lost, now);
                self.wait = 0;
            }
        }
        self.former.retain(|_, since| now - *since < UNKNOWN_GRACE);
        self.selected = Arc::clone(&selected);
        (self.wait == 0).then(|| Sweep {
            selected,
            suspects: self.suspects.clone(),
            former: self
                .has_swept
                .then(|| self.former.keys().copied().collect()),
            spared: BTreeMap::new(),
            now,
        })
    }

    /// Takes a sweep that has seen the whole table. Without this call, the next tick sweeps again.
    pub fn finish(&mut self, sweep: Sweep) {
        let is_due = sweep.spared.values().any(|due| *due <= self.now + 1);
        self.wait = if is_due { 0 } else { PERIOD };
        self.suspects = sweep.spared;
        self.has_swept = true;
    }

    /// Whether the last sweep left only the entries of selected pods.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.wait > 0 && self.suspects.is_empty()
    }
}

/// One pass over the kernel's table.
#[derive(Debug)]
pub struct Sweep {
    selected: Arc<BTreeSet<Source>>,
    suspects: BTreeMap<Source, u64>,
    /// `None` in the first sweep, for which every source may be a former one.
    former: Option<BTreeSet<Source>>,
    spared: BTreeMap<Source, u64>,
    now: u64,
}

impl Sweep {
    /// Whether to delete an entry with this source.
    pub fn is_stale(&mut self, source: Source) -> bool {
        if self.selected.contains(&source) {
            return false;
        }
        let is_former = self.former.as_ref().is_none_or(|all| all.contains(&source));
        let first_due = self.now + if is_former { 1 } else { UNKNOWN_GRACE };
        let due = self
            .suspects
            .get(&source)
            .map_or(first_due, |due| first_due.min(*due));
        self.spared
            .extend((due > self.now).then_some((source, due)));
        due <= self.now
    }
}

#[cfg(test)]
mod tests {
    use model::LabelSelector;

    use super::*;

    const ADDRESS: [u8; 4] = [198, 18, 2, 1];

    fn source(slot: u16, pod: u8) -> Source {
        let pod = [10, 128, 1, pod];
        (Slot::new(slot).unwrap(), pod.into(), ADDRESS.into())
    }

    /// One tick with pods in slot 0. Returns those of `table` that are deleted, or `None` if it is not read.
    fn tick(sweeper: &mut Sweeper, selected: Option<&[u8]>, table: &[u8]) -> Option<Vec<u8>> {
        let selected = selected.map(|pods| pods.iter().map(|pod| source(0, *pod)));
        let mut sweep = sweeper.tick(selected.map(|all| Arc::new(BTreeSet::from_iter(all))))?;
        let mut deleted = table.to_vec();
        deleted.retain(|pod| sweep.is_stale(source(0, *pod)));
        sweeper.finish(sweep);
        Some(deleted)
    }

    #[test]
    fn a_replaced_pod_loses_its_entries_and_its_successor_keeps_them() {
        let sweeper = &mut Sweeper::default();
        assert_eq!(tick(sweeper, Some(&[3]), &[3]), Some(vec![]));
        assert_eq!(tick(sweeper, Some(&[3, 4]), &[3, 4]), None);
        assert_eq!(tick(sweeper, Some(&[4]), &[3, 4]), Some(vec![]));
        assert!(!sweeper.is_settled());
        assert_eq!(tick(sweeper, Some(&[4]), &[3, 3, 4]), Some(vec![3, 3]));
        assert!(sweeper.is_settled());
    }

    #[test]
    fn a_start_finds_the_pods_that_left_earlier_but_spares_one_that_is_reported_late() {
        let sweeper = &mut Sweeper::default();
        assert_eq!(tick(sweeper, Some(&[]), &[3, 4]), Some(vec![]));
        assert_eq!(tick(sweeper, Some(&[4]), &[3, 4]), Some(vec![3]));
    }

    /// The number of ticks until pod 3 loses its entries.
    fn ticks_until_deleted(sweeper: &mut Sweeper) -> Option<u64> {
        (1..200).find(|_| tick(sweeper, Some(&[4]), &[3]) == Some(vec![3]))
    }

    #[test]
    fn nothing_is_deleted_while_the_pods_are_unknown_or_right_afterwards() {
        let sweeper = &mut Sweeper::default();
        assert_eq!(tick(sweeper, Some(&[3]), &[3]), Some(vec![]));
        assert_eq!(tick(sweeper, Some(&[]), &[3]), Some(vec![]));
        assert_eq!(tick(sweeper, None, &[3]), None);
        assert_eq!(ticks_until_deleted(sweeper), Some(2));
    }

    #[test]
    fn an_entry_that_appears_after_its_pod_is_gone_lasts_one_period() {
        let sweeper = &mut Sweeper::default();
        assert_eq!(tick(sweeper, Some(&[3, 4]), &[]), Some(vec![]));
        assert_eq!(tick(sweeper, Some(&[4]), &[]), Some(vec![]));
        assert_eq!(ticks_until_deleted(sweeper), Some(u64::from(PERIOD) + 1));
    }

    #[test]
    fn a_pod_that_a_silent_watch_has_not_reported_keeps_its_entries_until_the_watch_would_fail() {
        let sweeper = &mut Sweeper::default();
        assert_eq!(tick(sweeper, Some(&[4]), &[]), Some(vec![]));
        let ticks = u64::from(PERIOD) + UNKNOWN_GRACE;
        assert_eq!(ticks_until_deleted(sweeper), Some(ticks));
    }

    #[test]
    fn a_pod_has_sources_only_with_the_labels_in_its_own_network_and_on_the_egress_node() {
        let (address, node) = (IpAddr::from(ADDRESS), NodeName::from("n2"));
        let slots = [("default", 0), ("red", 1)]
            .map(|(name, slot)| ((address, NetworkName::from(name)), Slot::new(slot).unwrap()));
        let mut request = Request {
            addresses: [address].into(),
            pods: LabelSelector::label("app", "sip"),
            ..Request::default()
        };
        request.assignment.nodes.insert(address, node.clone());
        request.assignment.slots = Some(slots.into());
        let sources = |app: &str, network: &str, node: &NodeName| {
            let labels = Labels::from([("app".to_owned(), app.to_owned())]);
            let addresses = vec!["fd01::3".parse().unwrap(), source(0, 3).1];
            let sender = Sender::new(labels, network.into(), addresses);
            Vec::from_iter(sender.sources(&request, node))
        };
        assert_eq!(sources("sip", "default", &node), [source(0, 3)]);
        assert_eq!(sources("sip", "red", &node), [source(1, 3)]);
        assert!(sources("web", "default", &node).is_empty());
        assert!(sources("sip", "default", &NodeName::from("n1")).is_empty());
    }
}
