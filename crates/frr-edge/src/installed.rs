//! Counts the BGP routes that zebra has installed, and installs them again.

use serde_json::{Deserializer, Value};

use crate::Frr;
use crate::show::ShowError;

/// Sums the BGP entries of a route summary. FRR 8 prints one document for each VRF, and FRR 10 nests them.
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

/// The `router bgp` lines of the instances that have no table map.
fn routers(running: &str) -> impl Iterator<Item = String> {
    let sections = running.split("\nrouter bgp ").skip(1);
    let plain = sections.filter(|section| !section.contains(" table-map "));
    plain.filter_map(|section| Some(format!("router bgp {}", section.lines().next()?)))
}

impl Frr {
    /// The number of BGP routes that the kernel has in all VRFs, according to zebra.
    ///
    /// # Errors
    /// If zebra does not answer.
    pub async fn installed_routes(&self) -> Result<u64, ShowError> {
        let mut total = 0;
        for ip in ["ip", "ipv6"] {
            let command = format!("show {ip} route vrf all summary json");
            let text = self.ask("zebra", &command).await?;
            let documents = Deserializer::from_str(&text)
                .into_iter()
                .map_while(Result::ok);
            total += documents.map(|summary| count(&summary)).sum::<u64>();
        }
        Ok(total)
    }

    /// Makes bgpd send all its routes to zebra, which replaces them in the kernel. Peers notice nothing.
    ///
    /// # Errors
    /// If bgpd does not answer.
    pub async fn reinstall_routes(&self) -> Result<(), ShowError> {
        let running = self.ask("bgpd", "show running-config").await?;
        for router in routers(&running) {
            // Removing a table map has this effect even if there is none.
            self.in_both_families(&router, &["no table-map none"])
                .await?;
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
        assert_eq!(Vec::from_iter(routers(running)), ["router bgp 1 vrf red"]);
    }
}
