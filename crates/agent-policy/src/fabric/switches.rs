//! Finds the node's pod switches by their management ports, whether noverlay or OVN-Kubernetes created them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::{Mac, NetworkName, NodeName, Prefix};
use ovsdb::{AccessError, Replica, Uuid};

use crate::north::{Ids, PORT};

pub(super) struct Switch<'a> {
    /// The management port.
    pub(super) port: Uuid,
    pub(super) port_name: &'a str,
    pub(super) addresses: Vec<IpAddr>,
    /// The host, the router and the exempt pods. Routed packets have already passed the guard at their pod's port.
    pub(super) trusted: BTreeSet<Mac>,
}

pub(super) fn read<'a>(
    replica: &'a Replica,
    node: &NodeName,
    is_exempt: impl Fn(&str) -> bool,
) -> Result<Vec<Switch<'a>>, AccessError> {
    let (mut switches, mut pods) = (Vec::new(), Vec::new());
    for (uuid, row) in replica.table(PORT)? {
        let (name, ids): (&str, Ids<'_>) = (row.get("name")?, row.get("external_ids")?);
        let entries: Vec<&str> = row.get("addresses")?;
        let words = entries.iter().flat_map(|entry| entry.split_whitespace());
        let mac: Option<Mac> = words.clone().find_map(|word| word.parse().ok());
        if ids.contains_key("pod") {
            let network = ids
                .get("k8s.ovn.org/network")
                .map_or_else(NetworkName::default_network, |name| (*name).into());
            // The name ends with `<namespace>_<pod>`.
            let is_exempt = name.rsplit('_').nth(1).is_some_and(&is_exempt);
            pods.extend(mac.map(|mac| (!is_exempt, network.management_lsp(node), mac)));
        } else if name.starts_with("k8s-") && name.ends_with(node.as_str()) {
            let addresses = Vec::from_iter(words.filter_map(|word| word.parse::<IpAddr>().ok()));
            let router = addresses
                .iter()
                .min()
                .copied()
                .and_then(gateway)
                .map(Mac::of_ip);
            let trusted = mac.into_iter().chain(router).collect();
            switches.push(Switch {
                port: *uuid,
                port_name: name,
                addresses,
                trusted,
            });
        }
    }
    // Guarded pods come last, so one that has requested a trusted MAC address gains nothing.
    pods.sort();
    for (is_guarded, port_name, mac) in pods {
        for switch in switches
            .iter_mut()
            .filter(|switch| switch.port_name == port_name)
        {
            if is_guarded {
                switch.trusted.remove(&mac);
            } else {
                switch.trusted.insert(mac);
            }
        }
    }
    Ok(switches)
}

/// Address 1 of the subnet in which the management port has address 2.
fn gateway(management: IpAddr) -> Option<IpAddr> {
    Prefix::new(management, Prefix::host(management).bits() - 2)
        .ok()?
        .nth(1)
}
