//! Pod addresses that are not on the node that owns their subnet, such as those of live-migrated KubeVirt virtual machines.
//! In: the destinations of OVN-Kubernetes' routes on the cluster router. Out: a policy, its address sets, and ip rules.
//! Invariant: such an address uses the tunnel in both directions. What it sends matches no steering policy, because its source is
//! outside the subnet of the node that it runs on.
//! Not here: reading the routes (`ovn::north::pod_routes`).

use std::collections::{BTreeMap, BTreeSet};

use model::address::{Family, Prefix};
use model::names::NetworkName;
use model::nb::{self, BESIDE, Owner, RowKey, Rows, Table, Value, priority};
use model::path::{PodPath, probe_target};

use super::steps::Step;
pub use crate::compat::migrated::*;
use crate::north::rows_builder::{RowsBuilder, text, texts};
use crate::prefixes::complement;
use crate::snapshot::NetworkView;

/// Destinations of third-party static routes, by the name of their router.
pub type PodRoutes = BTreeMap<String, BTreeSet<Prefix>>;

/// The address set of destinations that stay on the tunnel although their subnet is steered.
#[must_use]
pub fn set(network: &NetworkName, family: Family) -> RowKey {
    let network = crate::steering::identifier(network);
    let name = format!("noverlay_migrated_{network}_{}", family.version());
    RowKey::root(Table::AddressSet, name)
}

/// [`rows`] for as long as the network is steered.
pub(super) fn rows_at(view: NetworkView<'_>, step: Step, routes: &PodRoutes) -> Rows {
    if step >= Step::Steering {
        rows(view, routes)
    } else {
        Rows::new()
    }
}

/// The policy that lets the cluster router's own routes decide, for each family that has such a destination.
#[must_use]
pub fn rows(view: NetworkView<'_>, routes: &PodRoutes) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    let destinations = destinations(view, routes);
    for subnet in &view.share.host_subnets {
        let family = subnet.family();
        let of_family = destinations.iter().filter(|to| to.family() == family);
        let addresses: Vec<Prefix> = of_family.copied().collect();
        if addresses.is_empty() {
            continue;
        }
        let set = set(view.name(), family);
        let (ip, port) = (family.ovn_protocol(), view.switch_router_port());
        let name = &set.id;
        let matches =
            format!("inport == \"{port}\" && {ip}.src == {subnet} && {ip}.dst == ${name}");
        let columns = [("name", text(name)), ("addresses", texts(addresses))];
        builder.put(set, columns);
        let id = nb::policy_id(priority::MIGRATED, &matches);
        builder.put(
            RowKey::child(Table::Policy, view.cluster_router().as_str(), id),
            [
                ("priority", Value::Number(priority::MIGRATED)),
                ("match", text(matches)),
                ("action", text("allow")),
            ],
        );
    }
    builder.into_rows()
}

/// The parts of other nodes' subnets that have their own route, without the addresses that probes use.
pub(crate) fn destinations(view: NetworkView<'_>, routes: &PodRoutes) -> BTreeSet<Prefix> {
    let routes = routes.get(view.cluster_router().as_str());
    let mut all = BTreeSet::new();
    for to in routes.into_iter().flatten() {
        let mut clusters = view.share.network.subnets.iter();
        let cluster = clusters.find(|net| net.cidr.contains(to) && to.bits() > net.host_len);
        let subnet = cluster.and_then(|net| Prefix::new(to.network(), net.host_len).ok());
        let Some(subnet) = subnet.filter(|subnet| !view.share.host_subnets.contains(subnet)) else {
            continue;
        };
        let sources = PodPath::ALL.map(|path| path.probe_source(subnet));
        let probed = sources.into_iter().chain([probe_target(subnet)]);
        let probed: Vec<Prefix> = probed.flatten().map(Prefix::host).collect();
        all.extend(complement(*to, &probed));
    }
    all
}
