//! Restores BGP routes that the kernel removed without zebra's knowledge.
//!
//! Linux reports no deletion for the IPv4 routes of a link that goes down. zebra installs them again only if bgpd changes them, which
//! it does not after a short flap, or for a peer in graceful restart. For the same reason, a route that zebra receives while the link
//! is down can stay inactive.

use std::collections::BTreeMap;
use std::time::Duration;

use frr_edge::Frr;
use model::address::{InterfaceAddr, Prefix};
use model::kernel::LinkFact;
use model::route::{MAIN_TABLE, TableId};
use prometheus::IntGauge;
use telemetry::Chain;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::beside::Beside;
use crate::mgmtd;

/// The largest number of comparisons between two repairs of a lasting difference.
const LONGEST_BACKOFF: u32 = 64;

/// Selects the comparisons that need a repair.
#[derive(Default)]
struct Deficit {
    repeats: u32,
    missing: u64,
    connected: u64,
}

impl Deficit {
    /// The two counts are not simultaneous, so a difference must repeat. Repairs that do not help become rarer, until more routes
    /// are missing or another subnet is connected.
    fn needs_repair(&mut self, missing: u64, connected: u64) -> bool {
        if missing > self.missing || connected > self.connected {
            self.repeats = self.repeats.min(1);
        }
        (self.missing, self.connected) = (missing, connected);
        self.repeats = if missing == 0 {
            0
        } else {
            self.repeats.saturating_add(1)
        };
        self.is_confirmed()
            && (self.repeats.is_power_of_two() || self.repeats.is_multiple_of(LONGEST_BACKOFF))
    }

    const fn is_confirmed(&self) -> bool {
        self.repeats > 1
    }

    const fn survived_a_repair(&self) -> bool {
        self.repeats > 2
    }
}

/// The table of each VRF, by the name that FRR uses.
fn tables(links: &[LinkFact]) -> BTreeMap<String, TableId> {
    let vrf = |link: &LinkFact| Some((link.name.clone(), link.vrf_table?));
    let main = ("default".to_owned(), MAIN_TABLE);
    links.iter().filter_map(vrf).chain([main]).collect()
}

/// Compares zebra's routes with the kernel's.
pub(crate) struct Monitor {
    pub(crate) frr: Frr,
    pub(crate) reloads: mgmtd::Access,
    pub(crate) owner: Beside,
    pub(crate) gauge: IntGauge,
}

impl Monitor {
    /// `pause_after` gives the time until the next comparison, from the duration of the last one.
    pub(crate) async fn run(self, pause_after: fn(Duration) -> Duration) {
        let (mut deficits, mut took) = (BTreeMap::<String, Deficit>::new(), Duration::ZERO);
        loop {
            tokio::time::sleep(pause_after(took)).await;
            let start = Instant::now();
            let Ok(Ok(links)) = spawn_blocking(netlink::dump::links).await else {
                continue;
            };
            let addresses = links.iter().flat_map(|link| &link.addresses);
            let subnets: Vec<_> = addresses.map(InterfaceAddr::subnet).collect();
            let tables = tables(&links);
            deficits.retain(|vrf, _| tables.contains_key(vrf));
            for (vrf, table) in tables {
                // Other tasks report a daemon that does not answer.
                let Ok((routes, connected)) = self.compare(&vrf, table, &subnets).await else {
                    continue;
                };
                let deficit = deficits.entry(vrf.clone()).or_default();
                if deficit.needs_repair(routes, connected) && !self.owner.frr_k8s() {
                    self.repair(&vrf, routes, deficit.survived_a_repair()).await;
                }
            }
            let confirmed = deficits.values().filter(|one| one.is_confirmed());
            let total: u64 = confirmed.map(|one| one.missing).sum();
            self.gauge.set(total.try_into().unwrap_or(i64::MAX));
            // A new difference is confirmed, and its first repair is checked, without delay.
            let is_new = deficits.values().any(|one| matches!(one.repeats, 1 | 2));
            took = if is_new {
                Duration::ZERO
            } else {
                start.elapsed()
            };
        }
    }

    /// The numbers of missing routes and of connected subnets.
    async fn compare(
        &self,
        vrf: &str,
        table: TableId,
        subnets: &[Prefix],
    ) -> anyhow::Result<(u64, u64)> {
        let counts = self.frr.route_counts(vrf).await?;
        let found = spawn_blocking(move || netlink::dump::count_ipv4_bgp_routes(table)).await??;
        let (found, mut missing) = (u64::try_from(found)?, 0);
        if found < counts.installed {
            // Routes may have been withdrawn between the two counts.
            let after = self.frr.route_counts(vrf).await?;
            missing = counts.installed.min(after.installed).saturating_sub(found);
        }
        if counts.received > counts.installed {
            // A table that is too large to list must not hide dropped routes.
            missing += self.frr.inactive_routes(vrf, subnets).await.unwrap_or(0);
        }
        Ok((missing, counts.connected))
    }

    async fn repair(&self, vrf: &str, routes: u64, is_repeated: bool) {
        tracing::warn!(
            vrf,
            routes,
            "the kernel lacks routes of zebra, reinstalling them"
        );
        let _no_reload = self.reloads.query().await;
        if is_repeated && let Err(error) = self.frr.stop_using_nexthop_objects().await {
            tracing::warn!(error = %Chain(&error), "cannot turn zebra's nexthop objects off");
        }
        if let Err(error) = self.frr.reinstall_routes(vrf).await {
            tracing::warn!(vrf, error = %Chain(&error), "cannot reinstall routes");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_difference_is_repaired_with_backoff() {
        let mut deficit = Deficit::default();
        let repairs =
            [0, 3, 0, 1, 1, 1, 1, 1, 1, 0, 2, 2].map(|n| u8::from(deficit.needs_repair(n, 1)));
        assert_eq!(repairs, [0, 0, 0, 0, 1, 0, 1, 0, 0, 0, 0, 1]);
        let later = Vec::from_iter((3..=256).filter(|_| deficit.needs_repair(2, 1)));
        assert_eq!(later, [4, 8, 16, 32, 64, 128, 192, 256]);
        assert!(deficit.needs_repair(3, 1), "another route is missing");
        assert!(deficit.needs_repair(3, 2), "a link has returned");
        assert!(!deficit.needs_repair(3, 2));
    }

    #[test]
    fn only_a_second_repair_counts_as_repeated() {
        let mut deficit = Deficit::default();
        let repairs = [1, 1, 1, 1, 0, 1, 1].into_iter().filter_map(|missing| {
            let is_due = deficit.needs_repair(missing, 1);
            is_due.then(|| deficit.survived_a_repair())
        });
        assert_eq!(Vec::from_iter(repairs), [false, true, false]);
    }
}
