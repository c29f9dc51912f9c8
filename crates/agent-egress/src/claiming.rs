//! Runs the probes and announcements that `plan_egress::claims` asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use agent_core::nft::Keeper;
use host::nft::elements::{self, BaseChain, ElementTable, Elements};
use model::egress::{Service, segment};
use model::kernel::LinkFact;
use model::{Family, Mac};
use plan_egress::claims::{Claims, Holder, State};
use plan_egress::hosting::TABLE;
use plan_egress::neighbor::{Claim, Message, table_family, yield_rules, yield_set};
use telemetry::{Chain, WarnOnce};
use tokio::time::{Instant, sleep_until};

use crate::announce::Segments;

/// Each address's node, the claim that this node would make, and whether it has [`IGNORE_CONFLICTS`].
pub(crate) type Assignments = BTreeMap<IpAddr, (Holder, Claim, bool)>;

/// The annotation of an EgressIP whose addresses are free even if a device answers for them. Its value is `true`.
pub(crate) const IGNORE_CONFLICTS: &str = "noverlay.io/ignore-address-conflicts";

pub(crate) struct Claiming {
    pub(crate) claims: Claims,
    segments: Segments,
    start: Instant,
    /// Why the last probe of an address could not be sent.
    unsent: BTreeMap<IpAddr, String>,
    warned: WarnOnce<&'static str>,
    conflicts: WarnOnce<IpAddr>,
}

impl Claiming {
    pub(crate) fn new() -> Self {
        Self {
            claims: Claims::default(),
            segments: Segments::default(),
            start: Instant::now(),
            unsent: BTreeMap::new(),
            warned: WarnOnce::default(),
            conflicts: WarnOnce::default(),
        }
    }

    /// Follows those of the addresses that are on an Ethernet link. The others need no claim.
    pub(crate) fn follow(
        &mut self,
        wanted: &Assignments,
        links: &[LinkFact],
        configured: &BTreeSet<IpAddr>,
    ) -> io::Result<()> {
        let link = |address: &IpAddr| segment(links, *address).filter(|link| link.mac.is_some());
        let on_link = BTreeMap::from_iter(
            wanted
                .keys()
                .filter_map(|ip| Some((*ip, link(ip)?.clone()))),
        );
        self.claims.retain(|address| on_link.contains_key(address));
        self.unsent
            .retain(|address, _| on_link.contains_key(address));
        for (address, (holder, claim, ignores)) in
            wanted.iter().filter(|(ip, _)| on_link.contains_key(ip))
        {
            self.claims.assign(
                *address,
                *holder,
                *claim,
                configured.contains(address),
                self.start.elapsed(),
            );
            self.claims.ignore_devices(*address, *ignores);
        }
        self.segments.follow(on_link, links)
    }

    /// Probes and listens until the state of an address changes. It can be canceled.
    pub(crate) async fn changed(&mut self) {
        loop {
            let (now, mut has_changed) = (self.start.elapsed(), false);
            for heard in self.segments.receive() {
                if self.claims.is_conflict(heard) {
                    let message = format!(
                        "another device also answers for the egress address {}",
                        heard.address
                    );
                    self.conflicts.warn(heard.address, message);
                }
                has_changed |= self.claims.hear(heard, now);
            }
            if self.claims.deadline().is_some_and(|due| due <= now) {
                let before = self.claims.states();
                for (address, claim) in self.claims.advance(now) {
                    self.probe(address, claim);
                }
                has_changed |= self.claims.states() != before;
            }
            if has_changed {
                return;
            }
            let deadline = self.claims.deadline();
            tokio::select! {
                () = self.segments.readable() => {}
                () = sleep_until(self.start + deadline.unwrap_or_default()), if deadline.is_some() => {}
            }
        }
    }

    fn probe(&mut self, address: IpAddr, claim: Option<Claim>) {
        self.unsent.remove(&address);
        if let Err(error) = self.segments.send(Message::Probe, address, claim) {
            self.claims.unsent(address);
            self.unsent.insert(address, error.to_string());
        }
    }

    /// Announces the held addresses, and looks for a device that has taken one since. Also retries the unsent probes.
    pub(crate) fn announce(&mut self, is_configured: impl Fn(&IpAddr) -> bool) {
        for address in Vec::from_iter(self.unsent.keys().copied()) {
            self.probe(address, None);
        }
        for (address, claim) in
            Vec::from_iter(self.claims.held().filter(|(ip, _)| is_configured(ip)))
        {
            self.probe(address, Some(claim));
            if let Err(error) = self
                .segments
                .send(Message::Announcement, address, Some(claim))
            {
                self.warned.warn(
                    "announce",
                    format!("cannot announce an egress address: {error}"),
                );
            }
        }
    }

    /// What keeps this node from announcing an address in this state.
    pub(crate) fn obstacle(&self, address: IpAddr, state: State) -> Option<Service> {
        let link = &self.segments.link(address)?.name;
        if let State::InUse(mac) = state {
            return Some(Service::InUse(conflict(mac, link)));
        }
        let error = self.unsent.get(&address).filter(|_| state != State::Held)?;
        Some(Service::Unable(format!(
            "cannot send probes on link {link}: {error}"
        )))
    }

    /// The report for an address that this node serves.
    pub(crate) fn served(&self, address: IpAddr) -> Service {
        let rival = self.claims.rival(address, self.start.elapsed());
        match rival.zip(self.segments.link(address)) {
            Some((mac, link)) => Service::Contested(conflict(mac, &link.name)),
            None => Service::Served,
        }
    }

    /// Writes the rules that stand in for a stopped node-agent. The addresses also work on a kernel that rejects them.
    pub(crate) async fn write_rules(&mut self, keeper: &mut Keeper) {
        for family in Family::ALL {
            let name = table_family(family);
            let Some(table) = self.table(family) else {
                // A kernel without this family has no such table either.
                drop(keeper.write(elements::delete(name, TABLE)).await);
                continue;
            };
            if let Err(error) = keeper
                .write(table.sync_in(name, &Elements::new(), false))
                .await
            {
                let effect = "this node gives up egress addresses only while its node-agent runs";
                self.warned.warn(
                    name,
                    format!(
                        "cannot write table {name} {TABLE}, so {effect}: {}",
                        Chain(&error)
                    ),
                );
            }
        }
    }

    fn table(&self, family: Family) -> Option<ElementTable> {
        let chain = |name, hook| BaseChain {
            name,
            hook,
            rules: Vec::new(),
        };
        let mut sets = Vec::new();
        let mut input = chain("input", "type filter hook input priority 0");
        let mut output = chain("output", "type filter hook output priority 0");
        for (address, claim) in self
            .claims
            .held()
            .filter(|(ip, _)| Family::of(*ip) == family)
        {
            let (received, sent) = yield_rules(address, claim, self.segments.link(address)?);
            sets.push(yield_set(address));
            input.rules.extend(received);
            output.rules.extend(sent);
        }
        (!sets.is_empty()).then(|| ElementTable {
            name: TABLE,
            sets,
            chains: vec![input, output],
        })
    }
}

fn conflict(mac: Mac, link: &str) -> String {
    format!(
        "the device {mac} answers for it on link {link}; for proxy ARP, annotate the EgressIP {IGNORE_CONFLICTS}=true"
    )
}
