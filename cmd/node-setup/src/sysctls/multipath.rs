//! The kernel settings of a node whose address is on a loopback or dummy device, and whose links are equal paths.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use anyhow::Result;

use super::{number, raise, set};
use crate::system::{self, command, output};

pub(crate) fn is_needed(node: IpAddr) -> Result<bool> {
    let dummy = output(&mut command(&format!(
        "ip -brief address show type dummy to {node}"
    )))?;
    Ok(!dummy.trim().is_empty()
        || system::addresses()?.any(|(name, ip)| name == "lo" && ip == node))
}

/// Must be repeated, because a new interface gets the host's defaults.
pub(crate) fn apply(root: &Path) -> Result<()> {
    for family in ["ipv4", "ipv6"] {
        // The default hashes no ports, so a tunnel would use only one link.
        raise(root, &format!("{family}/fib_multipath_hash_policy"), 1)?;
        // FRR cannot remove a route while it restarts.
        raise(
            root,
            &format!("{family}/conf/all/ignore_routes_with_linkdown"),
            1,
        )?;
    }
    for (device, value) in reverse_path_filters(system::addresses()?) {
        let name = format!("ipv4/conf/{device}/rp_filter");
        if number(root, &name).is_some_and(|current| current != value) {
            set(root, &name, &value.to_string())?;
        }
    }
    Ok(())
}

/// On an interface without an IPv4 address, the loose filter (2) is as strict as 1, and would drop asymmetric traffic. It therefore
/// moves from `all` to the interfaces that have one. Pods' interfaces rely on their own strict filter.
fn reverse_path_filters(addresses: impl Iterator<Item = (String, IpAddr)>) -> Vec<(String, u64)> {
    let mut filters = BTreeMap::new();
    for (label, ip) in addresses.filter(|(name, _)| !name.starts_with("pod")) {
        let device = label.split(':').next().unwrap_or_default();
        let filter = filters.entry(device.to_owned()).or_insert(0);
        if ip.is_ipv4() {
            *filter = 2;
        }
    }
    filters.into_iter().chain([("all".to_owned(), 0)]).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_unnumbered_links_lose_their_filter() {
        let addresses = [
            ("eth0", "fe80::1"),
            ("mgmt0:1", "192.0.2.1"),
            ("mgmt0", "fe80::2"),
            ("pod0a", "fe80::3"),
        ];
        let addresses = addresses.map(|(name, ip)| (name.to_owned(), ip.parse().unwrap()));
        let expected =
            [("eth0", 0), ("mgmt0", 2), ("all", 0)].map(|(name, value)| (name.to_owned(), value));
        assert_eq!(super::reverse_path_filters(addresses.into_iter()), expected);
    }
}
