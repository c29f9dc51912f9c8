//! What would stop working if an uplink joined the bridge. No I/O.
//! In: the uplink and the host's routes. Out: one sentence for each problem, with its remedy.

use super::{Address, Route, Uplink, default_route};

impl Uplink {
    /// A DHCP client receives nothing on a port of the bridge. Addresses from SLAAC need no lease.
    pub(crate) fn lease(&self) -> Option<String> {
        let is_leased = |a: &&Address| a.dynamic && (a.local.is_ipv4() || a.prefixlen == 128);
        let address = self.addresses.iter().find(is_leased)?.local;
        Some(format!(
            "{address} is a dynamic address, and its DHCP lease could not be renewed (configure a static address, or let the host create the bridge)"
        ))
    }

    /// The shared gateway uses only the uplink.
    pub(crate) fn missing_default_route(&self, routes: &[Route], ipv6: bool) -> Option<String> {
        let other = default_route(routes, ipv6).filter(|route| !route.uses(&self.name))?;
        default_route(&self.routes, ipv6).is_none().then(|| format!(
            "the default route uses {}, so pods would have no egress (set [gateway] mode = local or next-hop, and confirm with --uplink={})",
            other.dev.as_deref().unwrap_or("other interfaces"),
            self.name
        ))
    }
}
