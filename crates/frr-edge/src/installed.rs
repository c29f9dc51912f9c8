//! Counts the IPv4 BGP routes that zebra has installed or left inactive, and installs them again.

use model::Prefix;
use serde_json::Value;

use crate::show::ShowError;
use crate::{Frr, program};

/// Sums a column of the BGP entries of a route summary.
fn count(summary: &Value, column: &str) -> u64 {
    let entries = summary.get("routes").and_then(Value::as_array);
    let is_bgp = |entry: &&Value| {
        matches!(
            entry.get("type").and_then(Value::as_str),
            Some("ebgp" | "ibgp")
        )
    };
    let entries = entries.into_iter().flatten().filter(is_bgp);
    entries
        .filter_map(|entry| entry.get(column)?.as_u64())
        .sum()
}

/// Whether a line of `show ip route` is an unselected BGP route with an inactive next hop. A route that covers its own next hop
/// is inactive by design.
fn is_inactive(line: &str) -> bool {
    let words: Vec<_> = line
        .split([' ', ','])
        .filter(|word| !word.is_empty())
        .collect();
    let ["B", prefix, _, "via", hop, rest @ ..] = words.as_slice() else {
        return false;
    };
    let (Ok(prefix), Ok(hop)) = (prefix.parse::<Prefix>(), hop.parse()) else {
        return false;
    };
    let covers_hop = !prefix.network().is_unspecified() && prefix.contains(&Prefix::host(hop));
    rest.contains(&"inactive") && !covers_hop
}

/// The `router bgp` line of a VRF, unless that instance has a table map.
fn router(running: &str, vrf: &str) -> Option<String> {
    let sections = running.split("\nrouter bgp ").skip(1);
    sections
        .filter(|section| !section.contains(" table-map "))
        .filter_map(|section| section.lines().next())
        .find(
            |line| match line.split(' ').collect::<Vec<_>>().as_slice() {
                [_, "vrf", name, ..] => *name == vrf,
                [_, "view", ..] => false,
                _ => vrf == "default",
            },
        )
        .map(|line| format!("router bgp {line}"))
}

impl Frr {
    /// The number of IPv4 BGP routes that the kernel has in a VRF, according to zebra.
    ///
    /// # Errors
    /// If zebra does not answer or does not know the VRF.
    pub async fn installed_routes(&self, vrf: &str) -> Result<u64, ShowError> {
        Ok(count(&self.route_summary(vrf).await?, "fib"))
    }

    /// The number of IPv4 routes that bgpd selected in a VRF, but whose next hop zebra could not resolve when it received them.
    ///
    /// # Errors
    /// As [`Self::installed_routes`].
    pub async fn inactive_routes(&self, vrf: &str) -> Result<u64, ShowError> {
        let summary = self.route_summary(vrf).await?;
        if count(&summary, "rib") == count(&summary, "fib") {
            return Ok(0);
        }
        // The JSON form of a large table is much more expensive for zebra.
        let command = format!("show ip route vrf {vrf} bgp");
        let table = self.ask("zebra", &command).await?;
        Ok(table.lines().map(is_inactive).map(u64::from).sum())
    }

    async fn route_summary(&self, vrf: &str) -> Result<Value, ShowError> {
        let command = format!("show ip route vrf {vrf} summary json");
        let text = self.ask("zebra", &command).await?;
        // zebra prints nothing for a VRF without a table.
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    /// Makes bgpd send a VRF's IPv4 routes to zebra, which replaces them in the kernel. Peers notice nothing.
    /// IPv6 is left alone, because zebra would delete each route before adding it.
    ///
    /// # Errors
    /// If bgpd does not answer.
    pub async fn reinstall_routes(&self, vrf: &str) -> Result<(), ShowError> {
        let running = self.ask("bgpd", "show running-config").await?;
        if let Some(router) = router(&running, vrf) {
            let mut vtysh = self.vtysh();
            vtysh.args(["-d", "bgpd", "-c", "configure", "-c", &router]);
            // Removing a table map has this effect even if there is none.
            vtysh.args([
                "-c",
                "address-family ipv4 unicast",
                "-c",
                "no table-map none",
            ]);
            program::run("vtysh -d bgpd", &mut vtysh, self.reload_timeout).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_installed_bgp_routes_count() {
        let entry = |kind, fib| json!({"type": kind, "rib": 9, "fib": fib});
        let vrf = json!({"routes": [entry("kernel", 4), entry("ebgp", 1), entry("ibgp", 2)]});
        assert_eq!((count(&vrf, "fib"), count(&vrf, "rib")), (3, 18));
    }

    #[test]
    fn only_unexpectedly_inactive_routes_count() {
        for (line, expected) in [
            (
                "B   10.1.0.0/24 [200/0] via 192.0.2.2 inactive, weight 1",
                true,
            ),
            ("B   0.0.0.0/0 [20/0] via 192.0.2.2, eth0 inactive", true),
            ("B   192.0.2.0/24 [20/0] via 192.0.2.2 inactive", false),
            ("B   10.1.0.0/24 [200/0] via 192.0.2.2, eth0", false),
            ("B>  10.1.0.0/24 [200/0] via 192.0.2.2 inactive", false),
        ] {
            assert_eq!(is_inactive(line), expected, "{line}");
        }
    }

    #[test]
    fn a_configured_table_map_is_not_removed() {
        let running = "!\nrouter bgp 1\n  table-map own\nexit\nrouter bgp 1 vrf red\nexit\n";
        assert_eq!(router(running, "default"), None);
        assert_eq!(router(running, "red").unwrap(), "router bgp 1 vrf red");
    }

    #[test]
    fn only_the_router_of_the_vrf_is_selected() {
        let running = "!\nrouter bgp 1 vrf red2\nrouter bgp 1 view red\nrouter bgp 1\n";
        assert_eq!(router(running, "default").unwrap(), "router bgp 1");
        assert_eq!(router(running, "red"), None);
    }
}
