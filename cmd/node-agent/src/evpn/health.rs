//! Reads bgpd and probes the remote VTEPs, and reports one condition for each EVPN network.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::reports::{EVPN, EVPN_VERIFIED};
use daemon::Daemon;
use frr_edge::Frr;
use frr_edge::evpn::{Origin, Sessions};
use futures::future::join_all;
use kube_edge::Cache;
use model::{Cause, NetworkName};
use plan_node::evpn::{Site, Tenant};
use prometheus::IntGauge;
use telemetry::{Condition, Faults};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::diagnosis::{History, Peers, missing_family, wrong_target};
use super::{Failures, Sites, pings};
use crate::planned::NodeEntry;
use crate::sources::Sources;

const PERIOD: Duration = Duration::from_secs(4);
/// bgpd builds its whole answer in memory, so a larger table is not read.
const MAX_ROUTES: u64 = 5000;
/// The pause after reading the table, as a multiple of the time that it took.
const REST: u32 = 100;

pub(super) struct Monitor {
    frr: Frr,
    nodes: Cache<NodeEntry>,
    faults: Faults,
    failing: IntGauge,
    sends_probes: bool,
    origins: BTreeSet<Origin>,
    /// The sessions when `origins` was read, and the earliest time to read it again.
    read: (Sessions, Instant),
    histories: BTreeMap<NetworkName, History>,
}

impl Monitor {
    pub(super) fn new(
        daemon: &Daemon,
        sources: &Sources,
        nodes: Cache<NodeEntry>,
    ) -> prometheus::Result<Self> {
        let failing = IntGauge::new(
            "noverlay_evpn_networks_failing",
            "EVPN networks whose condition on this node is False",
        )?;
        daemon.registry.register(Box::new(failing.clone()))?;
        Ok(Self {
            frr: sources.frr(),
            nodes,
            faults: daemon.readiness.faults().clone(),
            failing,
            sends_probes: !sources.settings.mtu_probe_interval.is_zero(),
            origins: BTreeSet::new(),
            read: (Sessions::default(), Instant::now()),
            histories: BTreeMap::new(),
        })
    }

    pub(super) async fn run(mut self, mut sites: Sites, failures: watch::Receiver<Failures>) {
        let mut conditions: BTreeMap<NetworkName, Condition> = BTreeMap::new();
        while let Ok(Some(site)) = sites
            .wait_for(Option::is_some)
            .await
            .map(|site| site.clone())
        {
            self.histories
                .retain(|name, _| site.tenants.contains_key(name));
            conditions.retain(|name, _| site.tenants.contains_key(name));
            if !site.is_empty() {
                let failures = failures.borrow().clone();
                conditions.extend(self.round(&site, failures).await);
            }
            self.failing.set(
                conditions
                    .values()
                    .map(|condition| i64::from(!condition.is_true))
                    .sum(),
            );
            self.faults
                .set_conditions(EVPN, conditions.values().cloned().collect());
            if site.is_empty() {
                drop(sites.changed().await);
            } else {
                sleep(PERIOD).await;
            }
        }
    }

    /// Leaves out the networks whose failure is too recent to count.
    async fn round(
        &mut self,
        site: &Site,
        mut failures: Failures,
    ) -> Vec<(NetworkName, Condition)> {
        let sessions = self.read_bgp().await;
        let peers = Vec::from_iter(site.tenants.values().map(|tenant| self.peers(tenant)));
        if self.sends_probes {
            self.probe(site, &peers).await;
        }
        let conditions = site
            .tenants
            .iter()
            .zip(&peers)
            .filter_map(|((name, tenant), peers)| {
                let ready = if self.sends_probes && !peers.is_empty() {
                    EVPN_VERIFIED
                } else {
                    Cause::NotProbed.name()
                };
                let devices = failures
                    .remove(name)
                    .map(|why| (Cause::EvpnDevicesMissing, why));
                let local = devices
                    .or_else(|| missing_family(&sessions.refusing))
                    .or_else(|| wrong_target(&tenant.evpn, &self.origins));
                let (history, kind) = (
                    self.histories.entry(name.clone()).or_default(),
                    format!("{EVPN}{name}"),
                );
                let condition = match history.fault(local, peers, tenant.mtu) {
                    Some((cause, message)) => Condition::new(&kind, false, cause.name(), message),
                    None if history.is_clean() => Condition::new(
                        &kind,
                        true,
                        ready,
                        format!("the VTEP address is {}", tenant.address),
                    ),
                    None => return None,
                };
                Some((name.clone(), condition))
            });
        conditions.collect()
    }

    /// Other reports cover a bgpd that does not answer.
    async fn read_bgp(&mut self) -> Sessions {
        let (sessions, start) = (
            self.frr.evpn_sessions().await.unwrap_or_default(),
            Instant::now(),
        );
        if sessions != self.read.0 && start >= self.read.1 {
            let origins = if (1..=MAX_ROUTES).contains(&sessions.routes) {
                self.frr.evpn_origins().await.ok()
            } else {
                None
            };
            let seen = origins.as_ref().map(|_| sessions.clone());
            self.read = (seen.unwrap_or_default(), start + REST * start.elapsed());
            self.origins = origins.unwrap_or_default();
        }
        sessions
    }

    fn peers(&self, tenant: &Tenant) -> Peers {
        let external = self
            .origins
            .iter()
            .filter(|origin| tenant.evpn.vrfs().any(|vrf| vrf.vni == origin.vni));
        let mut peers = Peers::from_iter(external.map(|origin| (origin.vtep, None)));
        self.nodes.with(|all| {
            for NodeEntry { node, vteps, .. } in all.values().map(|entry| &entry.value) {
                match vteps.get(&tenant.evpn.vtep) {
                    Some(address) if node.ready == Some(false) => drop(peers.remove(address)),
                    Some(address) => drop(peers.insert(*address, Some(node.name.clone()))),
                    None => {}
                }
            }
        });
        peers.remove(&tenant.address);
        peers
    }

    async fn probe(&mut self, site: &Site, peers: &[Peers]) {
        let (mut paths, mut segments, mut due) = (BTreeSet::new(), Vec::new(), Vec::new());
        for ((name, tenant), peers) in site.tenants.iter().zip(peers) {
            let addresses = self.histories.entry(name.clone()).or_default().due(peers);
            paths.extend(addresses.iter().map(|to| (tenant.address, *to, tenant.mtu)));
            let join = |to| tenant.segment.as_ref()?.peers.get(peers.get(to)?.as_ref()?);
            segments.push(pings::segment(
                tenant,
                addresses
                    .iter()
                    .filter_map(|to| Some((*to, *join(to)?)))
                    .collect(),
            ));
            due.push(addresses);
        }
        let (results, silent) = tokio::join!(
            join_all(paths.iter().copied().map(pings::underlay)),
            join_all(segments)
        );
        let results = BTreeMap::from_iter(paths.into_iter().zip(results));
        for (((name, tenant), addresses), silent) in site.tenants.iter().zip(due).zip(silent) {
            let history = self.histories.entry(name.clone()).or_default();
            for to in addresses {
                let underlay = results
                    .get(&(tenant.address, to, tenant.mtu))
                    .copied()
                    .flatten();
                history.record(
                    to,
                    underlay.or(silent.contains(&to).then_some(Cause::VxlanLost)),
                );
            }
        }
    }
}
