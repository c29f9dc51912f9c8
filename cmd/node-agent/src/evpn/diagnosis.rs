//! Chooses the peers to probe, and names the first cause of an EVPN network's failure. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use api::reports::host::abridged;
use frr_edge::evpn::Origin;
use model::evpn::{Evpn, OVERHEAD};
use model::{Cause, NodeName};

/// A round probes this many failing peers of a network, and as many others.
const BATCH: usize = 8;
/// A failure counts after this many rounds, because new networks and nodes need a moment.
const ROUNDS: u8 = 3;

/// The remote VTEPs, with their nodes.
pub(super) type Peers = BTreeMap<Ipv4Addr, Option<NodeName>>;
pub(super) type Fault = (Cause, String);

/// One network's recent results.
#[derive(Debug, Default)]
pub(super) struct History {
    failing: BTreeMap<Ipv4Addr, (Cause, u8)>,
    turn: usize,
    local_rounds: u8,
}

impl History {
    pub(super) fn due(&mut self, peers: &Peers) -> BTreeSet<Ipv4Addr> {
        // External VTEPs leave half of the places to nodes.
        let mut external = 0..BATCH / 2;
        self.failing.retain(|address, _| {
            peers
                .get(address)
                .is_some_and(|node| node.is_some() || external.next().is_some())
        });
        self.turn = (self.turn + BATCH) % peers.len().max(1);
        let next = peers.keys().cycle().skip(self.turn).take(BATCH);
        next.chain(self.failing.keys()).copied().collect()
    }

    pub(super) fn record(&mut self, address: Ipv4Addr, failure: Option<Cause>) {
        let rounds = self
            .failing
            .remove(&address)
            .map_or(0, |(_, rounds)| rounds);
        if let Some(cause) = failure.filter(|_| self.failing.len() < BATCH) {
            self.failing
                .insert(address, (cause, rounds.saturating_add(1)));
        }
    }

    /// Ends a round. `local` is what the node found without probes.
    pub(super) fn fault(&mut self, local: Option<Fault>, peers: &Peers, mtu: u32) -> Option<Fault> {
        self.local_rounds = local
            .as_ref()
            .map_or(0, |_| self.local_rounds.saturating_add(1));
        let local = local.filter(|_| self.local_rounds >= ROUNDS);
        local.into_iter().chain(self.probed(peers, mtu)).min()
    }

    /// Whether nothing has failed in the last round.
    pub(super) fn is_clean(&self) -> bool {
        self.failing.is_empty() && self.local_rounds == 0
    }

    fn probed(&self, peers: &Peers, mtu: u32) -> Option<Fault> {
        let failed = || {
            self.failing
                .iter()
                .filter(|(_, (_, rounds))| *rounds >= ROUNDS)
        };
        let cause = failed().map(|(_, (cause, _))| *cause).min()?;
        let names = failed()
            .filter(|(_, (own, _))| *own == cause)
            .map(|(address, _)| match peers.get(address) {
                Some(Some(node)) => format!("{address} ({node})"),
                Some(None) | None => address.to_string(),
            });
        let names = abridged(&Vec::from_iter(names));
        let message = if cause == Cause::VtepUnreachable {
            format!("no reply to pings from this node's VTEP address to VTEP {names}")
        } else if cause == Cause::VtepMtuTooSmall {
            format!(
                "packets of {} bytes (the pod MTU and VXLAN's {OVERHEAD}) do not reach VTEP {names}",
                mtu + OVERHEAD
            )
        } else {
            format!("pings reach VTEP {names}, but frames inside VXLAN do not")
        };
        Some((cause, message))
    }
}

pub(super) fn missing_family(refusing: &[String]) -> Option<Fault> {
    let message = || {
        format!(
            "neighbor {} has not enabled the address family l2vpn evpn",
            abridged(refusing)
        )
    };
    (!refusing.is_empty()).then(|| (Cause::EvpnFamilyMissing, message()))
}

/// Finds a VTEP that uses one of the network's VNIs, but none of whose routes for it are imported.
pub(super) fn wrong_target(evpn: &Evpn, origins: &BTreeSet<Origin>) -> Option<Fault> {
    evpn.vrfs().find_map(|vrf| {
        let own = || origins.iter().filter(|origin| origin.vni == vrf.vni);
        let imported =
            own().filter(|origin| origin.targets.iter().any(|target| vrf.imports(target)));
        let imported = BTreeSet::from_iter(imported.map(|origin| origin.vtep));
        let wrong = own().find(|origin| !imported.contains(&origin.vtep))?;
        let message = format!(
            "VTEP {} advertises VNI {} with route target {}, but the network imports {}",
            wrong.vtep,
            vrf.vni,
            abridged(&wrong.targets),
            vrf.import()
        );
        Some((Cause::RouteTargetMismatch, message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_peer_has_its_turn_and_a_failure_counts_in_its_third_round() {
        let peers = Peers::from_iter((1..=20).map(|last| (Ipv4Addr::new(192, 0, 2, last), None)));
        let (mut history, dead) = (History::default(), Ipv4Addr::new(192, 0, 2, 9));
        let (mut seen, mut causes) = (BTreeSet::new(), Vec::new());
        for round in 0..4 {
            for address in history.due(&peers) {
                seen.insert(address);
                history.record(
                    address,
                    (address == dead && round < 3).then_some(Cause::VtepUnreachable),
                );
            }
            causes.push(history.fault(None, &peers, 1450).map(|(cause, _)| cause));
        }
        assert_eq!(seen.len(), peers.len());
        assert_eq!(causes, [None, None, Some(Cause::VtepUnreachable), None]);
    }
}
