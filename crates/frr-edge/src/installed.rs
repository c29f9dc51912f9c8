//! Counts the IPv4 BGP routes that zebra has installed, and installs them again.

use serde_json::Value;

use crate::show::ShowError;
use crate::{Frr, program};

/// Sums the BGP entries of a route summary.
fn count(summary: &Value) -> u64 {
    match summary {
        Value::Array(entries) => entries.iter().map(count).sum(),
        Value::Object(fields) => match fields.get("type").and_then(Value::as_str) {
            Some("ebgp" | "ibgp") => fields.get("fib").and_then(Value::as_u64).unwrap_or(0),
            _ => fields.values().map(count).sum(),
        },
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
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
        let command = format!("show ip route vrf {vrf} summary json");
        let text = self.ask("zebra", &command).await?;
        // zebra prints nothing for a VRF without a table.
        Ok(serde_json::from_str(&text).as_ref().map_or(0, count))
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
        assert_eq!(count(&vrf), 3);
        assert_eq!(count(&json!({"default": vrf, "type": vrf})), 6);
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
