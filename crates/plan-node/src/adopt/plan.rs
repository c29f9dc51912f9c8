//! The whole plan of a node beside OVN-Kubernetes.
//! In: the snapshot, how far each network is led past the tunnels. Out: a [`Plan`] whose sinks hold ours and nothing else.
//! Invariant: of a network without a step nothing is known, and nothing of it is touched; nothing is planned that OVN-Kubernetes writes.
//! Not here: when a step follows (`steps`).

use std::collections::{BTreeMap, BTreeSet};

use model::address::Prefix;
use model::names::{NetworkName, management_device};
use model::nb::{ByGateway, Columns, CtInvMatch, Owner, Rows};
use model::node::annotation;

use crate::adopt::external::{self, External};
use crate::adopt::selection::Selector;
use crate::adopt::steps::Step;
use crate::adopt::{Observed, Overlay, host, no_tunnel, node_ports, north, tunneled};
use crate::bridge::FlowTable;
use crate::learn;
use crate::snapshot::{NetworkView, Snapshot};
use crate::{Plan, Unknown, annotations};

/// Steps by network.
pub type Steps = BTreeMap<NetworkName, Step>;

/// What is known of how networks are routed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Routed {
    /// The kernel has routes to other nodes' pods.
    pub others: BTreeSet<NetworkName>,
    /// Others have had the time to learn those to this node's pods.
    pub own: BTreeSet<NetworkName>,
    /// Nobody has looked at the kernel's routes yet: the rules that lead the host's packets into the tunnels may be wanted.
    pub unseen: BTreeSet<NetworkName>,
    /// Those that are not on their way back.
    pub wanted: BTreeSet<NetworkName>,
    /// Those that keep their overlay and are reached from outside.
    pub overlays: BTreeMap<NetworkName, Overlay>,
    /// Those whose traffic to the outside is to go by the host, or was before their way back began.
    pub by_host: BTreeSet<NetworkName>,
    /// What is to exist of each network's direct path.
    pub direct: BTreeMap<NetworkName, super::direct::Decision>,
    /// What has to leave by gateway routers.
    pub by_gateway: BTreeSet<ByGateway>,
    /// The no-overlay networks whose pods external hosts may connect to.
    pub external_access: BTreeSet<NetworkName>,
    /// The cluster routers' routes for migrated virtual machines.
    pub pod_routes: super::migrated::PodRoutes,
}

/// Rows of NAT by which OVN-Kubernetes translates whatever leaves for a network's management port.
pub type Translations = BTreeMap<NetworkName, Vec<Columns>>;

/// The plan. Networks that have no step count as not known. A network that the node has no share of any more and that is at the first
/// step has nothing.
pub(crate) fn plan_steps(
    snapshot: &Snapshot,
    steps: &Steps,
    routed: &Routed,
    translations: &Translations,
    observed: &Observed,
) -> Plan {
    let here: Vec<(NetworkView<'_>, Step)> = snapshot
        .here()
        .filter_map(|(name, view)| Some((view, *steps.get(name)?)))
        .collect();
    let names = here.iter().map(|(view, _)| view.name());
    let is_below = |name: &&NetworkName| steps.get(*name).is_some_and(|step| *step < Step::Host);
    let unseen = routed.unseen.iter().filter(is_below);
    let unknown = unknown(snapshot, steps, names, unseen);
    let mut plan = empty(unknown, steps);
    let mut learned = learn::plan(snapshot);
    let internal = external::internal(snapshot, steps);
    for (view, step) in here {
        let external = external_at(view, step, routed, &internal);
        let direct = routed.direct.get(view.name());
        let selector = Selector::new(snapshot, view, step, observed.probes.as_ref(), direct);
        if step >= Step::Untracked {
            let translated = translations.get(view.name()).map_or(&[][..], Vec::as_slice);
            let mut rows = rows(view, step, translated, direct, observed);
            let per_pod_snat = direct.is_some_and(|direct| direct.per_pod_snat);
            let by_host = external.through_host(per_pod_snat);
            external::add_rows(view, by_host, &routed.by_gateway, &mut rows);
            rows.extend(direct_rows(snapshot, view, step, external, routed));
            rows.extend(super::migrated::rows_at(view, step, &routed.pod_routes));
            plan.north.insert(Owner::Network(view.name().clone()), rows);
        }
        if step >= Step::Filtered {
            plan.nft.extend(external::ruleset(view, external));
            plan.nft
                .extend(host::ruleset(view, &uplinks(snapshot, view)));
        }
        if step >= Step::Host {
            plan.steering.extend(host::entries(view));
        } else if routed.others.contains(view.name()) {
            plan.steering.extend(host::by_tunnel(view));
        }
        if let Some(mut inputs) = learned.remove(view.name()) {
            match observed.probes.as_ref() {
                Some(probes) if !observed.has_tunnel(view.name()) => {
                    let probes = no_tunnel::for_selection(snapshot, view, probes);
                    Selector::new(snapshot, view, step, Some(&probes), direct)
                        .fill_sets(&mut inputs);
                }
                Some(_) | None => selector.fill_sets(&mut inputs),
            }
            plan.learn.insert(view.name().clone(), inputs);
        }
        let signs = observed
            .networks
            .get(view.name())
            .and_then(|seen| seen.signs);
        let probing = selector.probing(signs);
        plan.probing
            .extend(probing.map(|probes| (view.name().clone(), probes)));
    }
    let without_tunnel = steps.keys().filter(|name| !observed.has_tunnel(name));
    plan.without_tunnel = without_tunnel.cloned().collect();
    plan.annotations = node_annotations(snapshot);
    plan
}

/// The Node's annotations, except for those that depend on the state machine.
fn node_annotations(snapshot: &Snapshot) -> Option<BTreeMap<String, String>> {
    let all = annotations::plan(&snapshot.machine)?.into_iter();
    let ours = all.filter(|(key, _)| key == annotation::HOST_MTU);
    let discovered = super::discovery::published(&snapshot.machine.discovered);
    Some(ours.chain(discovered).collect())
}

/// A plan in which nothing is wanted.
fn empty(unknown: Unknown, steps: &Steps) -> Plan {
    Plan {
        unknown,
        north: BTreeMap::new(),
        ct_inv_match: CtInvMatch::Kept,
        south: None,
        ports: BTreeMap::new(),
        kernel: model::kernel::Entries::default(),
        nft: host::no_rules(),
        flows: FlowTable::Unknown {
            why: "OVN-Kubernetes manages the bridge".to_owned(),
        },
        learn: BTreeMap::new(),
        annotations: None,
        steering: model::steering::Entries::default(),
        steps: steps.clone(),
        probing: BTreeMap::new(),
        without_tunnel: BTreeSet::new(),
    }
}

/// The Northbound rows for a network's pod-to-pod traffic, from step `Untracked` on.
fn rows(
    view: NetworkView<'_>,
    step: Step,
    translated: &[Columns],
    direct: Option<&super::direct::Decision>,
    observed: &Observed,
) -> Rows {
    let mut rows = north::plan(view, step >= Step::Steering, translated);
    if observed.probes.is_some() {
        rows.extend(super::probe_policies::rows(view));
    }
    if !observed.has_tunnel(view.name()) {
        rows.extend(no_tunnel::rows(view));
    } else if step >= Step::Steering && view.no_overlay().is_some() {
        rows.extend(node_ports::rows(view, &observed.node_ports));
        let sets = direct.map(|direct| direct.egress_ip_sets.clone());
        rows.extend(tunneled::rows(
            view,
            &sets.unwrap_or_default(),
            observed.probes.is_some(),
        ));
    }
    rows
}

/// The direct path's rows, and the guard for per-pod SNAT, which is needed whichever path is used.
fn direct_rows(
    snapshot: &Snapshot,
    view: NetworkView<'_>,
    step: Step,
    external: External<'_>,
    routed: &Routed,
) -> Rows {
    let Some(direct) = routed.direct.get(view.name()) else {
        return Rows::new();
    };
    let mut rows = super::direct::rows(snapshot, view, step, direct);
    if direct.per_pod_snat {
        let internal = external.ingress.then(|| external.not_admitted(view));
        rows.extend(super::direct::guard::rows(
            view,
            &routed.by_gateway,
            internal.as_ref(),
        ));
    }
    rows
}

/// What is in force of the network's traffic with the outside: it comes last and goes first.
fn external_at<'a>(
    view: NetworkView<'_>,
    step: Step,
    routed: &Routed,
    internal: &'a BTreeSet<Prefix>,
) -> External<'a> {
    let (ingress, outbound_snat) = match (view.no_overlay(), routed.overlays.get(view.name())) {
        _ if !step.serves_outside(routed.wanted.contains(view.name())) => (false, true),
        (Some(options), _) => (
            routed.external_access.contains(view.name()),
            options.outbound_snat,
        ),
        (None, Some(overlay)) => (true, overlay.outbound_snat),
        (None, None) => (false, true),
    };
    External {
        ingress,
        // Pods' own addresses are of use outside where somebody knows a way back to them.
        own_addresses: !outbound_snat && routed.own.contains(view.name()),
        masquerade: routed.by_host.contains(view.name()),
        internal,
    }
}

/// Networks that nothing is planned for, beside those that something is (`planned`) and those that are at the first step; and those of
/// which not all that they need could be seen.
fn unknown<'a>(
    snapshot: &'a Snapshot,
    steps: &'a Steps,
    planned: impl Iterator<Item = &'a NetworkName>,
    unseen: impl Iterator<Item = &'a NetworkName>,
) -> Unknown {
    let gone = steps.iter().filter(|(_, step)| **step == Step::Absent);
    let gone = gone.map(|(name, _)| name);
    let known: BTreeSet<NetworkName> = planned.chain(gone).cloned().collect();
    // Of one that is refused nothing stands, and somebody has to mend it first.
    let networks = snapshot.networks.iter();
    let open = networks.filter(|(_, share)| !matches!(share, crate::Share::Refused));
    let names = open.map(|(name, _)| name);
    let names = names.filter(|name| !known.contains(name)).cloned();
    // What is not planned for may be a network's that has not been listed, and while nothing was looked at rows may be those of a
    // topology that noverlay built before.
    let is_open = snapshot.unlisted || known.is_empty();
    let names = names.chain(unseen.cloned());
    Unknown::new(names.collect(), is_open.then_some(known))
}

/// The devices that an administrator put into the network's VRF.
fn uplinks(snapshot: &Snapshot, view: NetworkView<'_>) -> Vec<String> {
    let links = || snapshot.machine.links.iter().flatten();
    let Some(vrf) = view.share.vrf.as_ref() else {
        return Vec::new();
    };
    let index = links()
        .find(|link| link.name == vrf.device)
        .map(|link| link.index);
    let port = management_device(view.share.network.id);
    let of_vrf = links().filter(|link| index.is_some() && link.master == index);
    let of_vrf = of_vrf.filter(|link| link.name != port);
    of_vrf.map(|link| link.name.clone()).collect()
}
