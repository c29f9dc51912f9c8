//! Compares the cluster's claims with this node's ports.

use std::collections::{BTreeMap, BTreeSet};

use api::layer2_port::Layer2PortSpec;
use model::address::Mac;
use pod_network::Networks;

use super::pool::Pool;
use crate::port::Port;

/// The logical switch port of another node's pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Remote {
    pub(crate) name: String,
    pub(crate) addresses: String,
    pub(crate) chassis: String,
    pub(crate) key: u32,
}

/// By switch.
pub(crate) type RemotePorts = BTreeMap<String, BTreeSet<Remote>>;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) remote: RemotePorts,
    /// The names of this node's claims that no port needs.
    pub(crate) surplus: Vec<String>,
    /// The ports whose claim was deleted, for example together with the Node.
    pub(crate) unclaimed: Vec<Port>,
    /// Describes a port whose addresses another node has claimed since then.
    pub(crate) conflict: Option<String>,
}

pub(super) fn claim_name(network_id: u16, key: u32) -> String {
    format!("{network_id}-{key}")
}

fn key_of(name: &str) -> Option<u32> {
    name.split_once('-')?.1.parse().ok()
}

/// Whether one of this node's claims is the current one of a port. It is kept even while the network is unknown.
pub(crate) fn is_needed(
    networks: &Networks,
    ports: &[Port],
    name: &str,
    claim: &Layer2PortSpec,
) -> bool {
    claim.chassis == networks.chassis
        && ports
            .iter()
            .any(|port| port.network.as_str() == claim.network && port.tunnel_key == key_of(name))
}

pub(crate) fn plan(
    networks: &Networks,
    ports: &[Port],
    claims: &BTreeMap<&str, &Layer2PortSpec>,
) -> Plan {
    let is_own = |claim: &Layer2PortSpec| claim.node == networks.node.as_str();
    let surplus = claims
        .iter()
        .filter(|(name, claim)| is_own(claim) && !is_needed(networks, ports, name, claim));
    let mut plan = Plan {
        surplus: surplus.map(|(name, _)| (*name).to_owned()).collect(),
        ..Plan::default()
    };
    for (network, built) in &networks.built {
        let Some(pool) = Pool::of(&built.network) else {
            continue;
        };
        let local = ports.iter().filter(|port| port.network == *network);
        let local = BTreeMap::from_iter(local.filter_map(|port| Some((port.tunnel_key?, port))));
        for (key, port) in &local {
            match claims.get(claim_name(built.network.id, *key).as_str()) {
                None => plan.unclaimed.push((*port).clone()),
                Some(claim) if is_own(claim) => {}
                Some(claim) => {
                    let (own, other) = (&port.pod.key, &claim.pod);
                    plan.conflict = Some(format!(
                        "pod {own} lost its Layer2Port, and pod {other} now has its addresses; delete pod {own}"
                    ));
                }
            }
        }
        let remote = claims
            .iter()
            // In a MAC-VRF, remote pods are behind the bridge.
            .filter(|_| built.network.has_tunnels())
            .filter(|(_, claim)| !is_own(claim) && claim.network == network.as_str());
        let remote = remote.filter_map(|(name, claim)| {
            let key = key_of(name).filter(|key| {
                !local.contains_key(key) && claim_name(built.network.id, *key) == *name
            })?;
            let addresses = pool.addresses(key)?;
            let ips =
                Vec::from_iter(addresses.iter().map(|address| address.ip.to_string())).join(" ");
            let addresses = format!("{} {ips}", Mac::of_ip(addresses.first()?.ip));
            Some(Remote {
                name: format!("noverlay-layer2-{name}"),
                addresses,
                chassis: claim.chassis.clone(),
                key,
            })
        });
        plan.remote.insert(built.switch.clone(), remote.collect());
    }
    plan
}
