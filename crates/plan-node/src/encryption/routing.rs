//! The routes and ip rules that lead pod traffic into the devices.
//!
//! The routes come from the Nodes, because BGP's next hops are on the underlay. Traffic between hosts matches no rule.

use model::encryption::{
    Action, DEVICE_PREFIX, HOST_TABLE, POD_TABLE, Routing, SMALL_TABLE, Selector, Step, Target,
};
use model::numbers::mark::{ENCRYPT, ENCRYPT_SMALL};
use model::numbers::rule::{
    ENCRYPT_HOST, ENCRYPT_ISOLATED, ENCRYPT_LOOSE, ENCRYPT_VRF, ENCRYPTED_DROP, ENCRYPTED_INPUT,
};
use model::{Family, Prefix};

use super::Site;
use super::steps::Sessions;

pub(super) const GENEVE: u16 = 6081;

impl Site {
    /// What the kernel needs at a step.
    #[must_use]
    pub fn routing(&self, step: Step, sessions: &Sessions) -> Routing {
        let mut routing = Routing::default();
        if step < Step::Sending {
            return routing;
        }
        for member in self.members.values() {
            let small = member
                .hosts
                .iter()
                .filter(|ip| ip.is_ipv6())
                .map(|ip| (SMALL_TABLE, Prefix::host(*ip)));
            let hosts = member
                .hosts
                .iter()
                .map(|ip| (HOST_TABLE, Prefix::host(*ip)))
                .chain(small);
            routing.unreachable.extend(hosts.clone());
            if let Some(generation) = member.generation(sessions) {
                let all = hosts.chain(member.subnets.iter().map(|subnet| (POD_TABLE, *subnet)));
                let route = |(table, to): (_, Prefix)| {
                    (
                        (table, to),
                        Target::Device(generation, self.source(to.family())),
                    )
                };
                routing.routes.extend(all.map(route));
            }
        }
        for network in &self.networks {
            routing
                .unreachable
                .extend(network.ranges.iter().map(|range| (POD_TABLE, *range)));
            routing.routes.extend(
                network
                    .own
                    .iter()
                    .map(|own| ((POD_TABLE, *own), Target::Throw)),
            );
        }
        for family in self.sources.iter().map(|ip| Family::of(*ip)) {
            let mut rules = self.sending_rules(family);
            if step == Step::Guarded {
                rules.extend(self.receiving_rules(family));
            }
            routing.rules.extend(
                rules
                    .into_iter()
                    .map(|(at, selectors, action)| (family, at, selectors, action)),
            );
        }
        routing
    }

    fn sending_rules(&self, family: Family) -> Vec<(u32, Vec<Selector>, Action)> {
        let (to_pods, to_hosts) = (Action::Lookup(POD_TABLE), Action::Lookup(HOST_TABLE));
        let mut rules = vec![
            (ENCRYPT_HOST, vec![Selector::Mark(ENCRYPT)], to_hosts),
            (
                ENCRYPT_HOST,
                vec![Selector::Input("lo".to_owned()), Selector::UdpPort(GENEVE)],
                to_hosts,
            ),
        ];
        if family == Family::V6 {
            rules.push((
                ENCRYPT_HOST,
                vec![Selector::Mark(ENCRYPT_SMALL)],
                Action::Lookup(SMALL_TABLE),
            ));
        }
        for network in &self.networks {
            rules.extend(
                of(&network.ranges, family)
                    .map(|range| (ENCRYPT_HOST, vec![Selector::To(range)], to_pods)),
            );
            let Some(vrf) = network.vrf.clone().map(Selector::Input) else {
                rules.extend(
                    of(&network.own, family)
                        .map(|own| (ENCRYPT_HOST, vec![Selector::From(own)], to_hosts)),
                );
                continue;
            };
            // These come before the VRF's own table, so they must not lead to a network that it isolates.
            if self.is_loose && !network.ranges.is_empty() {
                rules.push((ENCRYPT_LOOSE, vec![vrf.clone()], to_pods));
            } else {
                let own = |range| (ENCRYPT_VRF, vec![vrf.clone(), Selector::To(range)], to_pods);
                rules.extend(of(&network.ranges, family).map(own));
            }
            rules.push((ENCRYPT_VRF, vec![vrf], to_hosts));
        }
        if rules.iter().any(|(at, ..)| *at == ENCRYPT_LOOSE) {
            let default = self.networks.iter().filter(|network| network.vrf.is_none());
            let skip = |range| {
                (
                    ENCRYPT_ISOLATED,
                    vec![Selector::To(range)],
                    Action::Goto(ENCRYPT_VRF),
                )
            };
            rules.extend(
                default
                    .flat_map(|network| of(&network.ranges, family))
                    .map(skip),
            );
        }
        rules
    }

    /// Keeps clear packets with a pod's source from the local pods, even without the guard.
    fn receiving_rules(&self, family: Family) -> Vec<(u32, Vec<Selector>, Action)> {
        let mut trusted = vec!["lo".to_owned(), self.bridge.clone()];
        trusted.extend([0, 1].map(|slot| format!("{DEVICE_PREFIX}{slot}")));
        let mut rules = Vec::new();
        for network in self
            .networks
            .iter()
            .filter(|network| !network.own.is_empty())
        {
            trusted.extend(network.vrf.iter().chain([&network.port]).cloned());
            for (range, own) in of(&network.ranges, family)
                .flat_map(|range| of(&network.own, family).map(move |own| (range, own)))
            {
                rules.push((
                    ENCRYPTED_DROP,
                    vec![Selector::From(range), Selector::To(own)],
                    Action::Drop,
                ));
            }
        }
        let skip = |device| {
            (
                ENCRYPTED_INPUT,
                vec![Selector::Input(device)],
                Action::Goto(ENCRYPT_HOST),
            )
        };
        rules.extend(trusted.into_iter().map(skip));
        rules
    }
}

pub(super) fn of(prefixes: &[Prefix], family: Family) -> impl Iterator<Item = Prefix> + Clone {
    prefixes
        .iter()
        .copied()
        .filter(move |prefix| prefix.family() == family)
}
