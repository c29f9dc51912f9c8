//! Limits how long bgpd defers route selection for a graceful restart.
//!
//! From FRR 10.5 on, a new bgpd waits 120 s for neighbors that are down, and every `vtysh -f` in a BGP instance's first two minutes
//! starts that timer again. So the first load gets a short time, and later ones none. A running timer is not affected.

use crate::{Frr, version};

const FIRST_AFFECTED: (u32, u32) = (10, 5);
const COMMAND: &str = "bgp graceful-restart select-defer-time";
/// Enough for live neighbors to connect and send their routes. node-setup uses the same time.
const START_SECONDS: u32 = 15;

impl Frr {
    /// The command to run before bgpd gets frr.conf for the first time.
    pub(crate) async fn deferral_at_start(&self) -> Option<String> {
        let running = self.ask("bgpd", "show running-config").await.ok()?;
        self.deferral(&(running + &self.config()?), START_SECONDS)
            .await
    }

    /// The line to put before `wanted` in a reload.
    pub(crate) async fn deferral_at_reload(&self, wanted: &str) -> String {
        self.deferral(wanted, 0).await.unwrap_or_default()
    }

    async fn deferral(&self, config: &str, seconds: u32) -> Option<String> {
        let shown = self.ask("bgpd", "show version").await.ok()?;
        line(shown.split_whitespace().nth(1)?, config, seconds)
    }
}

fn line(version: &str, config: &str, seconds: u32) -> Option<String> {
    (version::release(version)? >= FIRST_AFFECTED && !config.contains(COMMAND))
        .then(|| format!("{COMMAND} {seconds}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_affected_version_without_its_own_time_gets_one() {
        let set = line("10.7.1", "router bgp 1\n", 15).unwrap();
        assert_eq!(set, "bgp graceful-restart select-defer-time 15\n");
        assert_eq!(line("10.7.1", &set, 0), None);
        assert_eq!(line("10.3", "router bgp 1\n", 0), None);
    }
}
