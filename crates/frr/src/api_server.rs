//! Advertises the addresses that all API servers share.
//!
//! The text never changes: FRR advertises such an address while it is on one of the host's interfaces.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use model::frr::FrrConfiguration;
use model::{Family, Prefix};

use crate::config::{NodeConfig, vrf_key};

/// The name of the route-map and of its prefix-lists.
const NAME: &str = "noverlay-api-server";
const DEFAULT_PORT: u16 = 6443;

/// Parses the value of [`model::frr::API_SERVER_ADDRESS`].
///
/// # Errors
/// If an entry is no unicast address.
pub fn parse(text: &str) -> Result<BTreeSet<SocketAddr>, String> {
    let entry = |word: &str| {
        let address = word
            .parse()
            .or_else(|_| word.parse().map(|ip| SocketAddr::new(ip, DEFAULT_PORT)))
            .ok();
        let is_special = |ip: IpAddr| ip.is_loopback() || ip.is_unspecified() || ip.is_multicast();
        let usable = address.filter(|address| !is_special(address.ip()) && address.port() != 0);
        usable.ok_or_else(|| format!("{word:?} is invalid; allowed: unicast addresses with optional ports, such as 198.18.1.1 or 198.18.1.1:6443,[2001:db8::1]:6443"))
    };
    text.split(',').map(str::trim).map(entry).collect()
}

/// The raw configuration that advertises the addresses to the neighbors in the default VRF.
///
/// # Errors
/// If that would not work, or would not stop when the node fails.
pub fn text(config: &NodeConfig, addresses: &BTreeSet<SocketAddr>) -> Result<String, String> {
    let router = config
        .routers
        .iter()
        .find(|router| vrf_key(&router.vrf).is_empty())
        .ok_or("it needs a router in the default VRF")?;
    let mut raws = config.raw.iter();
    if raws.any(|raw| raw.config.contains("redistribute connected")) {
        return Err("it would replace the raw configuration's `redistribute connected`; use routers[].prefixes instead".to_owned());
    }
    let (mut text, mut families) = (String::new(), BTreeSet::new());
    for prefix in addresses.iter().map(|address| Prefix::host(address.ip())) {
        let family = prefix.family();
        let neighbors = Vec::from_iter(
            router
                .neighbors
                .iter()
                .filter(|neighbor| neighbor.families().has(family)),
        );
        if !families.insert(family) {
            return Err("it allows one address per IP family".to_owned());
        } else if router.prefixes.contains(&prefix) {
            return Err(format!(
                "{prefix} is also in routers[].prefixes, which are always advertised; use an address that no node has"
            ));
        } else if neighbors.is_empty() {
            return Err(format!(
                "no neighbor carries {prefix}; add an IP{} or unnumbered one",
                family.version()
            ));
        } else if let Some(neighbor) = neighbors
            .iter()
            .find(|neighbor| neighbor.session.bfd_profile.is_none())
        {
            return Err(format!(
                "neighbor {} needs a bfdProfile, or it would keep sending clients to a failed node",
                neighbor.peer.as_str()
            ));
        }
        // The numbers follow those of all generated entries.
        let (ip, number) = match family {
            Family::V4 => ("ip", 64_004),
            Family::V6 => ("ipv6", 64_006),
        };
        text += &format!("{ip} prefix-list {NAME} seq 1 permit {prefix}\n");
        let outbound = neighbors
            .iter()
            .map(|neighbor| format!("{}-out", neighbor.id(&router.vrf)));
        for map in outbound.chain([NAME.to_owned()]) {
            text += &format!(
                "route-map {map} permit {number}\n match {ip} address prefix-list {NAME}\nexit\n"
            );
        }
        text += &format!(
            "router bgp {}\n address-family ip{} unicast\n  redistribute connected route-map {NAME}\n exit-address-family\nexit\n",
            router.asn,
            family.version()
        );
    }
    Ok(text)
}

/// The addresses that an object with this text advertises.
pub fn prefixes(object: &FrrConfiguration) -> impl Iterator<Item = Prefix> {
    let lines = object.raw.iter().flat_map(|raw| raw.config.lines());
    lines
        .filter(|line| line.contains(NAME))
        .filter_map(|line| line.rsplit(' ').next()?.parse().ok())
}
