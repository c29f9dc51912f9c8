//! Counts the IPv4 BGP routes that zebra has installed or left inactive, and installs them again.

use model::Prefix;
use serde_json::Value;

use crate::forwarding::NEXTHOP_OBJECTS;
use crate::show::ShowError;
use crate::{Frr, program};

/// The numbers of zebra's IPv4 routes in a VRF.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouteCounts {
    /// BGP routes that zebra has received.
    pub received: u64,
    /// BGP routes that the kernel has, according to zebra.
    pub installed: u64,
    /// Subnets of links that are up and have a carrier.
    pub connected: u64,
}

fn counts(summary: &Value) -> RouteCounts {
    let sum = |kinds: &[&str], column: &str| {
        let entries = summary.get("routes").and_then(Value::as_array);
        let number = |entry: &Value| {
            let kind = entry.get("type")?.as_str()?;
            entry
                .get(column)?
                .as_u64()
                .filter(|_| kinds.contains(&kind))
        };
        entries.into_iter().flatten().filter_map(number).sum()
    };
    RouteCounts {
        received: sum(&["ebgp", "ibgp"], "rib"),
        installed: sum(&["ebgp", "ibgp"], "fib"),
        connected: sum(&["connected"], "rib"),
    }
}

/// Whether a line of `show ip route` is an unselected BGP route with an inactive next hop. A route that is the best match for its own
/// next hop is inactive by design.
fn is_inactive(line: &str, subnets: &[Prefix]) -> bool {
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
    let hop = Prefix::host(hop);
    let is_better = |subnet: &Prefix| subnet.contains(&hop) && !subnet.contains(&prefix);
    rest.contains(&"inactive") && (!prefix.contains(&hop) || subnets.iter().any(is_better))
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
    /// Reads zebra's route summary of a VRF.
    ///
    /// # Errors
    /// If zebra does not answer or does not know the VRF.
    pub async fn route_counts(&self, vrf: &str) -> Result<RouteCounts, ShowError> {
        let command = format!("show ip route vrf {vrf} summary json");
        let text = self.ask("zebra", &command).await?;
        // zebra prints nothing for a VRF without a table.
        Ok(counts(&serde_json::from_str(&text).unwrap_or_default()))
    }

    /// The number of IPv4 routes that bgpd selected in a VRF, but whose next hop zebra could not resolve when it received them.
    /// `subnets` are those of the host's addresses.
    ///
    /// # Errors
    /// As [`Self::route_counts`].
    pub async fn inactive_routes(&self, vrf: &str, subnets: &[Prefix]) -> Result<u64, ShowError> {
        // The JSON form of a large table is much more expensive for zebra.
        let command = format!("show ip route vrf {vrf} bgp");
        let table = self.ask("zebra", &command).await?;
        Ok(table
            .lines()
            .map(|line| u64::from(is_inactive(line, subnets)))
            .sum())
    }

    /// Makes zebra write next hops into each route, until it restarts. With nexthop objects, zebra 10.7 skips the update of a route
    /// whose object is unchanged, even if the kernel has lost that route.
    ///
    /// # Errors
    /// If zebra does not answer, or rejects the command.
    pub async fn stop_using_nexthop_objects(&self) -> Result<(), ShowError> {
        let command = format!("no {NEXTHOP_OBJECTS}");
        Ok(self.configure("zebra", &[command]).await?)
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
        let vrf = json!({"routes": [entry("connected", 4), entry("ebgp", 1), entry("ibgp", 2)]});
        let found = counts(&vrf);
        assert_eq!(
            (found.installed, found.received, found.connected),
            (3, 18, 9)
        );
    }

    #[test]
    fn only_unexpectedly_inactive_routes_count() {
        for (line, expected) in [
            (
                "B   10.1.0.0/24 [200/0] via 192.0.2.2 inactive, weight 1",
                true,
            ),
            ("B   0.0.0.0/0 [20/0] via 192.0.2.2, eth0 inactive", true),
            ("B   192.0.0.0/8 [20/0] via 192.0.2.2 inactive", true),
            ("B   192.0.2.0/24 [20/0] via 192.0.2.2 inactive", false),
            ("B   10.1.0.0/24 [200/0] via 192.0.2.2, eth0", false),
            ("B>  10.1.0.0/24 [200/0] via 192.0.2.2 inactive", false),
        ] {
            assert_eq!(
                is_inactive(line, &["192.0.2.0/24".parse().unwrap()]),
                expected,
                "{line}"
            );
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
