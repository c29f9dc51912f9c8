//! Released items that have a successor. No product code calls them.

use std::collections::BTreeSet;

use model::NetworkName;
use model::evpn::{Addresses, Evpn};
use model::nb::Owner;
use model::transport::NetworkTransport;

use crate::check::Violation;
use crate::evpn::{Settings, Site};
use crate::{Declared, Memory, Plan, Request, Snapshot, plan_node};

/// The plan before its check, without EVPN.
#[must_use]
#[deprecated(note = "use `plan_node`")]
pub fn plan(snapshot: &Snapshot) -> Plan {
    crate::node_plan::unchecked(snapshot)
}

/// The checked plan without EVPN, and every violation.
#[must_use]
#[deprecated(note = "use `plan_node`")]
pub fn sound_plan(snapshot: Snapshot) -> (Plan, Vec<(Owner, Violation)>) {
    let planned = plan_node(Request::new(&snapshot));
    (planned.plan, planned.violations)
}

impl Memory {
    /// Sets the networks that use EVPN.
    #[deprecated(note = "use `Memory::set_transports`")]
    pub fn set_evpn(&mut self, networks: BTreeSet<NetworkName>) {
        let evpn = |name| (name, NetworkTransport::Evpn(Evpn::default()));
        self.set_transports(networks.into_iter().map(evpn).collect());
    }
}

impl Site {
    /// The devices before the check.
    #[must_use]
    #[deprecated(note = "use `plan_node`")]
    pub fn of(
        snapshot: &Snapshot,
        declared: &Declared,
        settings: &Settings,
        addresses: &Addresses,
    ) -> Option<Self> {
        Self::plan(snapshot, declared, settings, addresses)
    }
}

pub(crate) mod evpn {
    use super::*;

    /// Adds the ACLs that close VXLAN's port to pods.
    #[deprecated(note = "use `plan_node`")]
    pub fn guard(snapshot: &Snapshot, plan: &mut Plan) {
        crate::evpn::close_vxlan(snapshot, plan);
    }
}

pub(crate) mod adopt {
    use super::*;
    use crate::adopt::{Observed, Routed, Steps, Translations, plan_steps};

    /// The plan of these steps, without observations.
    #[must_use]
    #[deprecated(note = "use `State::advance`")]
    pub fn plan(
        snapshot: &Snapshot,
        steps: &Steps,
        routed: &Routed,
        translations: &Translations,
    ) -> Plan {
        plan_steps(snapshot, steps, routed, translations, &Observed::default())
    }

    /// The plan of these steps.
    #[must_use]
    #[deprecated(note = "use `State::advance`")]
    pub fn plan_observed(
        snapshot: &Snapshot,
        steps: &Steps,
        routed: &Routed,
        translations: &Translations,
        observed: &Observed,
    ) -> Plan {
        plan_steps(snapshot, steps, routed, translations, observed)
    }
}

pub(crate) mod migrated {
    use model::steering::{Entries, Rule, TABLE, preference};

    use crate::NetworkView;
    use crate::adopt::migrated::{PodRoutes, destinations};

    /// The rules that send the host's own packets for these destinations into OVN, instead of to the subnet's node. The host has no
    /// route to the pods of a user-defined network. The plan does not need them, because it sends all of the host's packets into OVN.
    #[must_use]
    #[deprecated(note = "use `State::advance`")]
    pub fn entries(view: NetworkView<'_>, routes: &PodRoutes) -> Entries {
        if !view.name().is_default() {
            return Entries::default();
        }
        let rules = destinations(view, routes).into_iter().map(|to| Rule {
            preference: preference::MIGRATED,
            from: None,
            to,
            device: Some("lo".to_owned()),
            table: TABLE,
            suppress: None,
        });
        Entries {
            rules: rules.collect(),
            ..Entries::default()
        }
    }
}

pub(crate) mod fallbacks {
    use std::collections::BTreeSet;

    use model::Prefix;
    use model::names::RouterName;
    use model::nb::Rows;

    use crate::build::fallbacks::gateway_routes;

    /// Prefixes that a plan's own rows take on a router: local pods, default, discard routes.
    #[must_use]
    #[deprecated(note = "use `plan_node`")]
    pub fn topology_prefixes(rows: &Rows, router: &RouterName) -> BTreeSet<Prefix> {
        let routes = gateway_routes(rows, router);
        routes.map(|(prefix, _)| prefix).collect()
    }
}

pub(crate) mod claims {
    use std::borrow::Borrow;

    use model::node::Node;
    use model::{Network, NetworkName, Prefix};

    use crate::claims::{Claims, evaluate_without};

    /// The nodes' claims to a network's subnets.
    #[must_use]
    #[deprecated(note = "use `Memory::snapshot`")]
    pub fn evaluate(
        network: &Network,
        nodes: &[impl Borrow<Node>],
        built: &[(&NetworkName, &[Prefix])],
    ) -> Claims {
        evaluate_without(network, nodes, built, |_| false)
    }
}
