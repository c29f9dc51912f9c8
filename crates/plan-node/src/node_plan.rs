//! The entry point of build mode's planner: it plans everything on the node, and checks the result.

use std::collections::BTreeMap;

use model::evpn::Addresses;
use model::nb::Owner;

use crate::check::{self, Severity, Violation};
use crate::evpn::{self, Site};
use crate::facts::Transports;
use crate::{
    Declared, FlowTable, Plan, Snapshot, Unknown, adopt, annotations, bridge, kernel, learn, nft,
    north, probing, south,
};

/// What a node is planned from. A new input becomes a field here, because [`Snapshot`] cannot grow.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Request<'a> {
    /// The node and its networks.
    pub snapshot: &'a Snapshot,
    /// The networks as their objects declare them. Without them, no EVPN devices are planned.
    pub declared: Option<&'a Declared>,
    /// The transports that the snapshot was made with.
    pub transports: &'a Transports,
    /// The node's VTEP addresses, once its Node is known.
    pub vteps: Option<&'a Addresses>,
}

impl<'a> Request<'a> {
    /// A node whose networks all use Geneve or no-overlay.
    #[must_use]
    pub const fn new(snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot,
            declared: None,
            transports: const { &Transports::new() },
            vteps: None,
        }
    }
}

/// Everything that a node should hold. A new kind of device becomes a field here, because [`Plan`] cannot grow.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodePlan {
    /// Rows, flows, kernel entries and rules.
    pub plan: Plan,
    /// The EVPN devices. `None` until they can be known.
    pub evpn: Option<Site>,
    /// Every broken invariant.
    pub violations: Vec<(Owner, Violation)>,
}

/// Plans a node. A network whose part breaks an invariant counts as unknown: nothing of it is written, and what exists stays.
#[must_use]
pub fn plan_node(request: Request<'_>) -> NodePlan {
    let settings = request.transports.iter();
    let settings: evpn::Settings = settings
        .filter_map(|(name, transport)| Some((name.clone(), transport.evpn()?.clone())))
        .collect();
    let mut evpn = request
        .declared
        .zip(request.vteps)
        .and_then(|(declared, vteps)| Site::plan(request.snapshot, declared, &settings, vteps));
    let (mut snapshot, mut violations) = (request.snapshot.clone(), Vec::new());
    loop {
        let mut plan = unchecked(&snapshot);
        if !settings.is_empty() {
            evpn::close_vxlan(&snapshot, &mut plan);
        }
        let found = check::plan(&snapshot, &plan);
        let broken = found
            .iter()
            .find(|(_, violation)| violation.severity() == Severity::Error);
        match broken.map(|(owner, _)| owner.clone()) {
            Some(Owner::Network(name)) => {
                let owner = Owner::Network(name.clone());
                violations.extend(found.into_iter().filter(|(of, _)| *of == owner));
                snapshot.set_aside(&name);
                evpn.iter_mut().for_each(|site| site.set_aside(&name));
                continue;
            }
            // The node's rows alone: they stay as they are, like those of a network that is not known.
            Some(Owner::Node) => drop(plan.north.remove(&Owner::Node)),
            None => {}
        }
        violations.extend(found);
        return NodePlan {
            plan,
            evpn,
            violations,
        };
    }
}

/// The plan before its check.
pub(crate) fn unchecked(snapshot: &Snapshot) -> Plan {
    let mut plan = Plan {
        unknown: unknown(snapshot),
        north: BTreeMap::new(),
        ct_inv_match: north::global::plan(snapshot),
        south: south::plan(snapshot),
        ports: BTreeMap::new(),
        kernel: kernel::services::host(snapshot),
        nft: nft::plan(snapshot),
        flows: bridge::plan(snapshot),
        learn: learn::plan(snapshot),
        annotations: annotations::with_other_addresses(snapshot),
        steering: model::steering::Entries::default(),
        steps: adopt::Steps::new(),
        probing: probing::build_mode(snapshot),
        without_tunnel: std::collections::BTreeSet::new(),
    };
    if let FlowTable::Full { complete, .. } | FlowTable::Internal { complete, .. } = &mut plan.flows
    {
        *complete &= !snapshot.unlisted;
    }
    for (name, view) in snapshot.here() {
        let owner = Owner::Network(name.clone());
        plan.north.insert(owner, north::plan(view));
        plan.kernel.extend(kernel::plan(view));
        plan.kernel.extend(kernel::isolation(snapshot, view));
        plan.ports
            .extend(kernel::port(view).map(|port| (name.clone(), port)));
    }
    if let Some(node) = &snapshot.node {
        let networks = snapshot.here().map(|(_, view)| view);
        let rows = north::shared::plan(node, networks);
        if !rows.is_empty() {
            plan.north.insert(Owner::Node, rows);
        }
    }
    plan
}

fn unknown(snapshot: &Snapshot) -> Unknown {
    let names = snapshot.unknown().map(|(name, _)| name.clone());
    let planned = || snapshot.here().map(|(name, _)| name.clone()).collect();
    Unknown::new(names.collect(), snapshot.unlisted.then(planned))
}
