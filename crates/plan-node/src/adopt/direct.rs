//! The direct path: pod traffic crosses the underlay through a gateway router of noverlay's, without leaving Open vSwitch.
//! In: a network's share of the node, its peers, and the receiver's decision. Out: Northbound rows.
//! Invariant: a packet that the router has no peer for returns to the cluster router, which sends it through the tunnel.
//! Not here: which peers are steered (`selection`).
//!
//! ```text
//!  pod -- node switch -- cluster router --policy 1011--> join switch -- noverlay_gr -- noverlay_ext -- bridge -- peer
//! ```

pub mod guard;
mod policies;
mod receiver;
mod router;

use std::collections::{BTreeMap, BTreeSet};

use model::address::{Family, Mac, Prefix};
use model::direct::Names;
use model::names::{NetworkName, NodeName};
use model::nb::{self, RowKey, Rows, Table};

pub use self::receiver::{Attachment, Decision, Inputs, Receiver, UNAVAILABLE};
use super::north::identifier;
use super::steps::Step;
use crate::datapath::Carrier;
use crate::snapshot::{NetworkView, Snapshot};

/// The address set of the peer subnets that take the direct path.
#[must_use]
pub fn set(network: &NetworkName, family: Family) -> RowKey {
    let name = format!(
        "noverlay_direct_{}_{}",
        identifier(network),
        family.version()
    );
    RowKey::root(Table::AddressSet, name)
}

/// Whether the network may have a direct path. That path crosses the nodes' shared segment, which a VRF-lite network must avoid.
///
/// A link in the network's VRF shows VRF-lite. Unlike a RouteAdvertisements, it is known before the first route over it.
pub(super) fn is_possible(snapshot: &Snapshot, view: NetworkView<'_>) -> bool {
    let (network, links) = (&view.share.network, snapshot.machine.links.as_deref());
    let mut own_links = crate::vrf::links_in(network, links.unwrap_or_default());
    Carrier::of(network) != Carrier::OwnVrf && own_links.next().is_none()
}

/// The subnets that the direct path may be probed for. There are none until this node has published its own MAC address, because
/// probes would take the tunnel while its rows are not in effect.
#[must_use]
pub fn peers(snapshot: &Snapshot, view: NetworkView<'_>) -> BTreeSet<Prefix> {
    match published(snapshot, &view.node.name, view.name()) {
        Some(_) => receivers(snapshot, view).into_keys().collect(),
        None => BTreeSet::new(),
    }
}

/// The rows that the monitor must follow for a network with these cluster subnets.
#[must_use]
pub fn keys(network: &NetworkName, subnets: &[Prefix], node: &NodeName) -> Vec<RowKey> {
    let mut keys = vec![
        RowKey::root(Table::Switch, network.join_switch()),
        RowKey::root(Table::Switch, network.external_switch(node)),
        RowKey::root(Table::RouterPort, nb::rtoj(&network.cluster_router())),
    ];
    keys.extend(Names::of(network).keys());
    if network.is_default() {
        keys.push(guard::port(network, node));
        let snat = |subnet: &Prefix| RowKey::root(Table::Nat, subnet.to_string());
        keys.extend(subnets.iter().map(snat));
    }
    keys
}

/// The direct path's rows, from step `Untracked` on.
#[must_use]
pub fn rows(snapshot: &Snapshot, view: NetworkView<'_>, step: Step, decision: &Decision) -> Rows {
    let Some(attachment) = &decision.attachment else {
        return Rows::new();
    };
    let mut rows = router::rows(view, attachment, &receivers(snapshot, view));
    let steers = decision.is_wanted && step >= Step::Steering;
    rows.extend(policies::rows(view, attachment, steers));
    rows
}

fn published(snapshot: &Snapshot, node: &NodeName, network: &NetworkName) -> Option<Mac> {
    let macs = snapshot.machine.direct_macs.get(node)?;
    macs.get(network).copied()
}

/// The subnets of ready peers on this segment, each with the MAC address at which the peer receives. A subnet that several nodes
/// claim has no single receiver.
fn receivers(snapshot: &Snapshot, view: NetworkView<'_>) -> BTreeMap<Prefix, Mac> {
    let (machine, name) = (&snapshot.machine, view.name());
    let own_macs = [router::mac(view), view.node.gateway.mac];
    let own = &view.share.host_subnets;
    let receiver = |subnet: &Prefix, node: &NodeName| {
        let is_ready = machine.underlay_ready.get(node)?.has(name, subnet);
        let is_remote = *node != machine.name && !own.iter().any(|own| own.overlaps(subnet));
        let is_routable = own.iter().any(|own| own.family() == subnet.family())
            && view
                .share
                .network
                .prefixes()
                .any(|all| all.contains(subnet) && all != *subnet);
        let mac = published(snapshot, node, name).filter(|mac| !own_macs.contains(mac));
        mac.filter(|_| is_ready && is_remote && is_routable)
    };
    let mut found: BTreeMap<Prefix, Option<Mac>> = BTreeMap::new();
    let claims = machine.claims.get(name).into_iter();
    for (subnet, node) in claims.flat_map(|claims| claims.owners.pairs()) {
        let entry = found.entry(*subnet).and_modify(|mac| *mac = None);
        entry.or_insert_with(|| receiver(subnet, node));
    }
    let found = found.into_iter();
    found
        .filter_map(|(subnet, mac)| Some((subnet, mac?)))
        .collect()
}

/// A set constant for an OVN match.
pub(super) fn constants<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    format!("{{{}}}", items.join(", "))
}

/// The node's subnets of one family.
pub(super) fn own_subnets(view: NetworkView<'_>, family: Family) -> Vec<Prefix> {
    let all = view.share.host_subnets.iter().copied();
    all.filter(|subnet| subnet.family() == family).collect()
}

/// The network's cluster subnets of one family.
pub(super) fn cluster_subnets(view: NetworkView<'_>, family: Family) -> Vec<Prefix> {
    let all = view.share.network.prefixes();
    all.filter(|subnet| subnet.family() == family).collect()
}

/// The addresses at `offset` in the node's subnets of one family, as a set constant.
fn own_addresses(view: NetworkView<'_>, family: Family, offset: u128) -> String {
    let subnets = own_subnets(view, family);
    constants(subnets.iter().filter_map(|subnet| subnet.nth(offset)))
}

/// The key and columns of a router policy.
pub(super) fn policy(
    router: &str,
    priority: i64,
    matches: String,
    action: &str,
) -> (RowKey, nb::Columns) {
    let key = RowKey::child(Table::Policy, router, nb::policy_id(priority, &matches));
    let columns = [
        ("priority", nb::Value::Number(priority)),
        ("match", nb::Value::Text(matches)),
        ("action", nb::Value::Text(action.to_owned())),
    ];
    (key, columns.into())
}
