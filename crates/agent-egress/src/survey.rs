//! Reads the parts of the host's configuration that egress traffic depends on.

use std::collections::BTreeSet;
use std::net::IpAddr;

use host::firewall::Firewall;
use model::egress::{DEVICE_PREFIX, Requests, Slot};
use model::route::{MAIN_TABLE, PROTOCOL_BGP};
use model::{Family, Prefix};
use netlink::egress::EgressError;
use plan_egress::Site;
use plan_egress::host::Host;

use crate::error::Error;

/// An address, one of its slots, and a pod subnet that uses the slot.
pub(crate) type Flow = (IpAddr, Slot, Prefix);

/// The flows of all addresses, whichever node holds them.
pub(crate) fn flows(site: &Site, requests: &Requests) -> Vec<Flow> {
    let mut flows = Vec::new();
    for ((address, network), slot) in requests
        .values()
        .flat_map(|request| request.assignment.slots.iter().flatten())
    {
        let subnets = site.subnets(network).unwrap_or_default().iter();
        let own = subnets.filter(|subnet| subnet.family() == Family::of(*address));
        flows.extend(own.map(|subnet| (*address, *slot, *subnet)));
    }
    flows
}

/// Also returns the egress addresses that the links have.
pub(crate) async fn read(site: &Site, flows: &[Flow]) -> Result<(Host, BTreeSet<IpAddr>), Error> {
    let found = netlink::egress::survey().await?;
    let mut host = Host::default();
    (host.links, host.running, host.routes) = (found.links, found.running, found.routes);
    let has_default = |subnet: &Prefix| {
        host.routes
            .iter()
            .any(|route| route.table == MAIN_TABLE && route.prefix == Prefix::all(subnet.family()))
    };
    if !site.default_subnets().iter().all(has_default) {
        let dump =
            tokio::task::spawn_blocking(|| netlink::dump::routes(Some(MAIN_TABLE), PROTOCOL_BGP));
        let learned = dump.await.map_err(|error| EgressError::Io(error.into()))?;
        host.next_hops = site.next_hops(&learned.map_err(EgressError::from)?);
    }
    host.not_forwarding = Family::ALL
        .into_iter()
        .filter(|family| is_not_forwarding(*family))
        .collect();
    // An nft that cannot list other programs' rules is no reason to stop serving.
    let firewall = Firewall::read_forward().await.unwrap_or_else(|error| {
        tracing::debug!(%error, "cannot read the firewall");
        Firewall::default()
    });
    host.dropping = firewall.drop_policies(site.default_subnets(), Some(DEVICE_PREFIX));
    for &(address, slot, subnet) in flows {
        if let Some(rule) = firewall.drop_rule(subnet, &slot.device(), host.uplink(address)) {
            host.drop_rules.insert(address, (rule, subnet));
        }
    }
    Ok((host, found.addresses))
}

fn is_not_forwarding(family: Family) -> bool {
    let file = match family {
        // The egress devices inherit it.
        Family::V4 => "/proc/sys/net/ipv4/conf/default/forwarding",
        Family::V6 => "/proc/sys/net/ipv6/conf/all/forwarding",
    };
    std::fs::read_to_string(file).is_ok_and(|value| value.trim() == "0")
}
