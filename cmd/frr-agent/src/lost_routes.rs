//! Restores BGP routes that the kernel removed without zebra's knowledge.
//!
//! Linux reports no deletion for the IPv4 routes of a link that goes down. zebra installs them again only if bgpd changes them, which
//! it does not after a short flap, or for a peer in graceful restart.

use std::time::Duration;

use frr_edge::Frr;
use telemetry::Chain;
use tokio::time::Instant;

use crate::mgmtd;

/// Selects the comparisons that need a repair.
#[derive(Default)]
struct Deficit {
    repeats: u32,
}

impl Deficit {
    /// The two counts are not simultaneous, so a difference must repeat. Repairs that do not help become rarer.
    fn needs_repair(&mut self, missing: u64) -> bool {
        self.repeats = if missing == 0 {
            0
        } else {
            self.repeats.saturating_add(1)
        };
        self.repeats > 1 && self.repeats.is_power_of_two()
    }
}

async fn missing(frr: &Frr) -> anyhow::Result<u64> {
    let expected = frr.installed_routes().await?;
    let found = tokio::task::spawn_blocking(netlink::dump::count_bgp_routes).await??;
    Ok(expected.saturating_sub(found.try_into()?))
}

/// `pause_after` gives the time until the next comparison, from the duration of the last one.
pub(crate) async fn run(frr: Frr, reloads: mgmtd::Access, pause_after: fn(Duration) -> Duration) {
    let (mut deficit, mut took) = (Deficit::default(), Duration::ZERO);
    loop {
        tokio::time::sleep(pause_after(took)).await;
        let start = Instant::now();
        // Other tasks report a daemon that does not answer.
        let Ok(routes) = missing(&frr).await else {
            continue;
        };
        took = if routes == 0 {
            start.elapsed()
        } else {
            Duration::ZERO
        };
        if deficit.needs_repair(routes) {
            tracing::warn!(
                routes,
                "the kernel lacks routes of zebra, reinstalling them"
            );
            let _no_reload = reloads.query().await;
            if let Err(error) = frr.reinstall_routes().await {
                tracing::warn!(error = %Chain(&error), "cannot reinstall routes");
            }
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
            [0, 3, 0, 1, 1, 1, 1, 1, 1, 0, 2, 2].map(|n| u8::from(deficit.needs_repair(n)));
        assert_eq!(repairs, [0, 0, 0, 0, 1, 0, 1, 0, 0, 0, 0, 1]);
    }
}
