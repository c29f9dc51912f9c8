//! Makes zebra apply a new `set src` to the ECMP routes that it has already installed.
//!
//! zebra 10.3 keeps a route's old source until its next hops change. Limiting bgpd to one path for a moment changes them, and
//! removes no route.

use std::time::Duration;

use crate::Frr;
use crate::program::{self, ProgramError};

/// For bgpd and zebra to install the single paths.
const SETTLE: Duration = Duration::from_secs(1);

/// The default VRF's `router bgp` line, if `wanted` has a new source and leaves the number of paths to FRR.
fn router_to_refresh<'a>(before: &str, wanted: &'a str) -> Option<&'a str> {
    let lines = || wanted.lines().map(str::trim);
    let mut sources = lines().filter(|line| line.starts_with("set src "));
    let is_needed = sources.any(|source| !before.lines().any(|line| line.trim() == source))
        && !lines().any(|line| line.starts_with("maximum-paths "));
    lines().find(|line| is_needed && line.starts_with("router bgp ") && !line.contains(" vrf "))
}

impl Frr {
    /// `before` is zebra's configuration before `wanted` was loaded. If this is interrupted, the next reload removes the limit.
    pub(crate) async fn refresh_sources(
        &self,
        before: &str,
        wanted: &str,
    ) -> Result<(), ProgramError> {
        let Some(router) = router_to_refresh(before, wanted) else {
            return Ok(());
        };
        self.in_both_families(router, &["maximum-paths 1", "maximum-paths ibgp 1"])
            .await?;
        tokio::time::sleep(SETTLE).await;
        self.in_both_families(router, &["no maximum-paths", "no maximum-paths ibgp"])
            .await
    }

    async fn in_both_families(&self, router: &str, commands: &[&str]) -> Result<(), ProgramError> {
        let mut vtysh = self.vtysh();
        vtysh.args(["-d", "bgpd", "-c", "configure", "-c", router]);
        for family in ["address-family ipv4 unicast", "address-family ipv6 unicast"] {
            for command in [&[family], commands, &["exit"]].concat() {
                vtysh.args(["-c", command]);
            }
        }
        program::run("vtysh -d bgpd", &mut vtysh, self.reload_timeout)
            .await
            .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_source_changes_the_paths_and_never_a_configured_limit() {
        let routers = "router bgp 1 vrf red\nrouter bgp 1\n";
        let wanted = format!("{routers}route-map a permit 1\n  set src 192.0.2.1\n");
        assert_eq!(router_to_refresh("", routers), None);
        assert_eq!(router_to_refresh(" set src 192.0.2.1\n", &wanted), None);
        assert_eq!(
            router_to_refresh(" set src 192.0.2.10\n", &wanted),
            Some("router bgp 1")
        );
        assert_eq!(
            router_to_refresh("", &(wanted + " maximum-paths 2\n")),
            None
        );
    }
}
