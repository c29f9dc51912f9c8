//! Which probes a network needs.
//! In: its plan, the import's routes, and the verdicts of its paths. Out: the prober's targets, and those that fail unprobed.
//! Invariant: every remote subnet has either working paths that OVN has applied, or a probe along the pods' route.
//! Not here: whether the socket can send them (`network`).

use std::collections::BTreeSet;

use model::Prefix;
use model::path::PodPath;
use plan_node::probing::{NetworkProbes, Routing};
use probes::reach::needs_probe;
use probes::{Cause, Key, Kind, Verdict, Verdicts};

use super::confirmation::Request;
use crate::loops::import::report::PeerRoutes;

/// The subnets that need a probe along the pods' route. `probed` is the last answer.
pub(super) fn unverified(
    plan: &NetworkProbes,
    routes: &PeerRoutes,
    verdicts: &Verdicts,
    is_stalled: bool,
    probed: &BTreeSet<Prefix>,
) -> BTreeSet<Prefix> {
    let is_unverified = |subnet: &Prefix| {
        let allowed = PodPath::ALL
            .into_iter()
            .filter(|path| plan.preference.allows(*path));
        let targets = allowed.map(|path| (*subnet, path));
        let targets = targets.filter(|target| plan.peers.contains_key(target));
        let paths: Vec<_> = targets
            .map(|target| verdicts.get(&target).copied())
            .collect();
        // Without a tunnel, the path's own probes pass through whatever OVN has applied.
        let is_applied = match plan.routing {
            Routing::Single(_) => plan.fallback.as_ref().is_none_or(|fallback| {
                // A tunnel that carries pods needs a probe in every round.
                !is_stalled && !fallback.tunneled.contains(subnet)
            }),
            Routing::Steered | Routing::Transition | Routing::Tunnel => {
                !is_stalled && routes.steered.contains(subnet)
            }
        };
        needs_probe(&paths, is_applied, probed.contains(subnet))
    };
    plan.owners.keys().copied().filter(is_unverified).collect()
}

/// All targets, each with the cause that makes it fail without a probe. A path without a BGP route is a target only if the
/// network has a fallback, because a retained or default route may still carry its traffic.
pub(super) fn all<'a>(
    plan: &'a NetworkProbes,
    routes: &'a PeerRoutes,
    unverified: &'a BTreeSet<Prefix>,
) -> impl Iterator<Item = (Key, Option<Cause>)> + 'a {
    let paths = plan.peers.keys().filter_map(|&(subnet, path)| {
        let (is_routed, is_overridden) = routes.state(&subnet, path);
        let cause = is_overridden.then_some(Cause::ForeignRoute);
        (is_routed || is_overridden || plan.fallback.is_some())
            .then_some(((subnet, Kind::Path(path)), cause))
    });
    let subnets = unverified
        .iter()
        .filter(|subnet| plan.owners.contains_key(subnet));
    paths.chain(subnets.map(|subnet| ((*subnet, Kind::Pods), None)))
}

/// The subnets whose route only OVN or zebra retains, if the network has a fallback.
pub(super) fn expiring(
    plan: &NetworkProbes,
    routes: &PeerRoutes,
    is_confirmed: impl Fn(&Prefix) -> bool,
) -> BTreeSet<Prefix> {
    let is_expiring = |subnet: &&Prefix| {
        let destination = routes.destinations.get(subnet);
        routes.withdrawn.contains(subnet) || destination.is_some_and(|to| !is_confirmed(to))
    };
    let subnets = plan.owners.keys().filter(|_| plan.fallback.is_some());
    subnets.filter(is_expiring).copied().collect()
}

/// Those of the `expiring` subnets that stay on the tunnel. Traffic that moved to such a route would be lost when it expires.
/// Traffic that already uses it stays, because FRR usually returns in time.
pub(super) fn held(plan: &NetworkProbes, expiring: &BTreeSet<Prefix>) -> BTreeSet<Prefix> {
    let tunneled = plan.fallback.iter().map(|fallback| &fallback.tunneled);
    let held = tunneled.flat_map(|subnets| subnets.intersection(expiring));
    held.copied().collect()
}

/// The routes that bgpd must confirm for [`expiring`], if there are any.
pub(super) fn to_confirm(plan: &NetworkProbes, routes: &PeerRoutes) -> Option<Request> {
    let fallback = plan.fallback.as_ref()?;
    let routes: BTreeSet<Prefix> = routes.destinations.values().copied().collect();
    (!routes.is_empty()).then(|| Request {
        vrf: fallback.vrf.clone(),
        routes,
    })
}

/// The tunnels to subnets whose paths all work. The reply takes such a path, so only the tunnel can lose the probe.
pub(super) fn tunnels<'a>(
    plan: &'a NetworkProbes,
    unverified: &'a BTreeSet<Prefix>,
) -> impl Iterator<Item = Key> + 'a {
    let subnets = plan.owners.keys();
    subnets
        .filter(|subnet| {
            (plan.routing == Routing::Steered || plan.fallback.is_some())
                && !unverified.contains(subnet)
        })
        .map(|subnet| (*subnet, Kind::Tunnel))
}

/// The subnets whose underlay loses only large packets, if the network has a fallback. Pods may use either path to them, so the tunnel
/// needs its own probe. That goes to the peer's transit port, which replies through the tunnel.
pub(super) fn narrow(plan: &NetworkProbes, verdicts: &Verdicts) -> BTreeSet<Prefix> {
    let narrow = verdicts.iter().filter(|(_, verdict)| {
        plan.fallback.is_some() && **verdict == Verdict::Failed(Cause::LargePacketsLost)
    });
    narrow.map(|((subnet, _), _)| *subnet).collect()
}

#[cfg(test)]
mod tests {
    use model::NodeName;
    use model::path::PathPreference;

    use super::*;
    use crate::loops::import::report::Override;

    fn subnet() -> Prefix {
        "10.128.2.0/24".parse().unwrap()
    }

    fn plan(routing: Routing) -> NetworkProbes {
        let node = NodeName::from("n2");
        NetworkProbes {
            device: "ovn-k8s-mp0".to_owned(),
            port: None,
            bridge: None,
            has_other_links: false,
            subnets: Vec::new(),
            preference: PathPreference::Auto,
            peers: [((subnet(), PodPath::Host), node.clone())].into(),
            owners: [(subnet(), node)].into(),
            routing,
            forwarding: plan_node::adopt::signs::Forwarding::default(),
            no_direct_path: None,
            announced_mac: None,
            fallback: None,
        }
    }

    #[test]
    fn a_working_path_suffices_in_adopt_mode_only_if_ovn_has_applied_it() {
        let verdicts = [((subnet(), PodPath::Host), Verdict::Working)].into();
        for (routing, is_steered, is_stalled, expected) in [
            (Routing::Steered, true, false, 0),
            (Routing::Steered, false, false, 1),
            (Routing::Steered, true, true, 1),
            (Routing::Single(PodPath::Host), false, true, 0),
        ] {
            let mut routes = PeerRoutes::default();
            routes.steered.extend(is_steered.then(subnet));
            let found = unverified(&plan(routing), &routes, &verdicts, is_stalled, &[].into());
            assert_eq!(
                found.len(),
                expected,
                "{routing:?} {is_steered} {is_stalled}"
            );
        }
    }

    #[test]
    fn a_subnet_without_a_route_is_probed_only_along_the_pods_route() {
        let (plan, routes) = (plan(Routing::Single(PodPath::Host)), PeerRoutes::default());
        let found = unverified(&plan, &routes, &Verdicts::new(), false, &[].into());
        let targets: Vec<_> = all(&plan, &routes, &found).collect();
        assert_eq!(targets, [((subnet(), Kind::Pods), None)]);
    }

    #[test]
    fn a_retained_route_keeps_its_traffic_but_gains_none() {
        let (mut plan, mut routes) = (plan(Routing::Single(PodPath::Host)), PeerRoutes::default());
        for (is_tunneled, is_retained) in [(true, true), (true, false), (false, true)] {
            plan.fallback = Some(plan_node::probing::Fallback {
                mtu: 1400,
                tunneled: is_tunneled.then(subnet).into_iter().collect(),
                transit: [].into(),
                vrf: None,
            });
            routes.destinations.clear();
            routes.withdrawn = is_retained.then(subnet).into_iter().collect();
            let by_ovn = expiring(&plan, &routes, |_| false);
            let aggregate: Prefix = "10.128.0.0/20".parse().unwrap();
            routes.withdrawn.clear();
            routes.destinations.insert(subnet(), aggregate);
            let is_confirmed = |to: &Prefix| *to == aggregate && !is_retained;
            let by_zebra = expiring(&plan, &routes, is_confirmed);
            for expiring in [by_ovn, by_zebra] {
                assert_eq!(expiring.contains(&subnet()), is_retained);
                let is_held = held(&plan, &expiring).contains(&subnet());
                assert_eq!(is_held, is_tunneled && is_retained);
            }
            let requested = to_confirm(&plan, &routes).map(|request| request.routes);
            assert_eq!(requested, Some([aggregate].into()));
        }
    }

    #[test]
    fn a_foreign_route_fails_the_path_and_leaves_reachability_to_probes() {
        let (mut routes, route) = (PeerRoutes::default(), String::new());
        let parts = ["10.128.2.200/32".parse().unwrap()].into();
        routes
            .overridden
            .insert(subnet(), Override { route, parts });
        for routing in [Routing::Single(PodPath::Host), Routing::Steered] {
            let (plan, found) = (plan(routing), [subnet()].into());
            let causes = Vec::from_iter(all(&plan, &routes, &found).map(|(_, cause)| cause));
            assert_eq!(causes, [Some(Cause::ForeignRoute), None], "{routing:?}");
        }
    }
}
