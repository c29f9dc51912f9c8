//! Flows of the external bridge, by which host and gateway routers share one address and MAC.
//! In: a snapshot; of it ports, MAC and addresses of the bridge, and the networks behind it. Out: the whole table, to be put in as one bundle.
//! Invariant: no NORMAL action and no learning (but in [`plain_stage`], which serves no pods), so nothing can flap between host and OVN; what OVN sends from any other
//! source than a node address or a local pod is dropped.
//! Not here: bridges that these flows cannot serve ([`unsupported`]), a second uplink, services.
//!
//! ```text
//!            uplink P
//!   arp, host |  | 300 local pods (no conntrack)   50 node address -> ct, table 1: whose connection?
//!    LOCAL H -+  +- T patch port of a network         ct_mark of a network -> T, else -> H
//! ```
//! A flow's text is in the spelling of `ovs-ofctl -O OpenFlow15 dump-flows`, so that both can be compared.

pub(crate) mod bypass;
mod host_routes;
mod ingress;
mod layout;
mod services;
mod uplink_flows;
mod vlan;

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::address::{Family, Mac, Prefix};
use model::gateway::GatewayMode;
use model::names::NetworkName;
use model::ovs::{Flow, PortFact, patch_port};

use crate::datapath::Exit;
use crate::snapshot::{NetworkView, Snapshot};

pub use ingress::{
    AFFINITY_TABLE, FROM_HOST, FROM_ROUTER, FROM_UPLINK, FRONTEND_TABLE, HASH_CLIENT, KEEP_CLIENT,
    select_network,
};
pub use layout::unsupported;
pub use services::ServiceInput;
pub use uplink_flows::full;

/// Conntrack zone of the node address (OVN-Kubernetes: 64000).
const ZONE: u16 = model::numbers::zone::NODE;
/// `OFPP_NONE`, the uplink of a bridge that has none.
const NO_PORT: u32 = 0xffff;

/// A network behind the bridge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BridgeNetwork {
    /// Network id, 0 for the default network; gives the `ct_mark`.
    pub network_id: u16,
    /// Port number of the network's patch port; numbers only, its name is too long for a flow.
    pub patch: u32,
    /// The node's own pod subnets.
    pub pod_subnets: Vec<Prefix>,
    /// With which its gateway router translates, for the bridge to make the node's of; none of the default network, whose
    /// gateway router has the node's.
    pub masquerade: Vec<IpAddr>,
    /// With which its cluster router translates what its pods send to the host; none of the default network.
    pub management: Vec<IpAddr>,
    /// Its subnets on all nodes, where it is advertised.
    pub advertised: Vec<Prefix>,
    /// It has no overlay.
    pub no_overlay: bool,
}

/// What the flows are made of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BridgeInput {
    /// Port number of the uplink.
    pub uplink: u32,
    /// The networks whose patch port is there.
    pub networks: Vec<BridgeNetwork>,
    /// The other patch ports that receive ARP and neighbor advertisements: those of unknown networks and of the bypass router.
    pub unknown: Vec<u32>,
    /// Every network that may be declared is known.
    pub is_complete: bool,
    /// MAC of the bridge.
    pub mac: Mac,
    /// The node's addresses that host and gateway routers share.
    pub addresses: Vec<IpAddr>,
    /// Who forwards.
    pub mode: GatewayMode,
    /// A network has an overlay.
    pub tunnels: bool,
    /// How networks of users reach Services, by family; none while the node has no network of users.
    pub services: Vec<ServiceInput>,
}

/// What the bridge's flow table has to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FlowTable {
    /// The uplink is not known: whatever stands is left as it is.
    Unknown {
        /// Why; one sentence.
        why: String,
    },
    /// Several ports could be the uplink: flows that serve one of them stay, and where there are none the bridge forwards for
    /// the host alone.
    SeveralUplinks {
        /// Their numbers.
        ports: Vec<u32>,
        /// [`plain_stage`].
        flows: Vec<Flow>,
        /// One sentence.
        why: String,
    },
    /// The planned flows would disconnect a port or ignore its VLAN settings. Existing flows are left unchanged.
    Unsupported {
        /// [`plain_stage`], for a bridge that has no flows at all and therefore drops everything.
        flows: Vec<Flow>,
        /// Names the ports.
        why: String,
    },
    /// No network is known yet: [`host_stage`], where nothing that stands serves the uplink.
    Host {
        /// The uplink's number.
        uplink: u32,
        /// The flows.
        flows: Vec<Flow>,
    },
    /// The whole table of a bridge without an uplink, which connects only the host and the gateway routers.
    Internal {
        /// The flows.
        flows: Vec<Flow>,
        /// As for [`Self::Full`].
        complete: bool,
    },
    /// The whole table.
    Full {
        /// The uplink's number.
        uplink: u32,
        /// The flows.
        flows: Vec<Flow>,
        /// False: there are networks that are not known yet, so what stands for them stays.
        complete: bool,
    },
}

impl FlowTable {
    /// Why the bridge cannot carry pod traffic as planned until an administrator changes its ports.
    #[must_use]
    pub fn refusal(&self) -> Option<&str> {
        match self {
            Self::SeveralUplinks { why, .. } | Self::Unsupported { why, .. } => Some(why),
            Self::Unknown { .. }
            | Self::Host { .. }
            | Self::Internal { .. }
            | Self::Full { .. } => None,
        }
    }
}

/// The flow table of a snapshot. MAC and addresses are those that the host has now: an uplink that was exchanged brings another
/// MAC, and the host must be reached by it.
#[must_use]
pub fn plan(snapshot: &Snapshot) -> FlowTable {
    let machine = &snapshot.machine;
    let ports = machine.ports.as_ref().map(|ports| ports.ports.as_slice());
    let ports = ports.unwrap_or_default();
    let uplink = match uplink(&machine.bridge, ports) {
        Ok(uplink) => uplink,
        Err(NoUplink::Waiting(_)) if machine.gateway.as_ref().is_some_and(|g| !g.has_uplink()) => {
            NO_PORT
        }
        Err(NoUplink::Waiting(why)) => return FlowTable::Unknown { why },
        Err(NoUplink::Several { ports, why }) => {
            let flows = plain_stage(&ports);
            return FlowTable::SeveralUplinks { ports, flows, why };
        }
    };
    let complete = snapshot.unknown().next().is_none();
    match input(snapshot, ports, uplink) {
        input if uplink == NO_PORT => FlowTable::Internal {
            complete: complete && input.is_some(),
            flows: input.as_ref().map_or_else(Vec::new, internal),
        },
        Some(mut input) => {
            let bypass = bypass::patch(snapshot);
            input.unknown.extend(bypass);
            let mut flows = full(&input);
            match bypass {
                Some(patch) => flows.extend(bypass::flows(&input, patch)),
                None if !complete => flows.extend(bypass::overwritten(snapshot, &input)),
                None => {}
            }
            if let Some(node) = &snapshot.node {
                flows.extend(host_routes::flows(&input, &node.host_paths));
                flows.sort();
            }
            FlowTable::Full {
                uplink,
                flows,
                complete,
            }
        }
        None => FlowTable::Host {
            uplink,
            flows: host_stage(uplink),
        },
    }
}

/// `None` until the gateway is known and a network has its patch port.
fn input(snapshot: &Snapshot, ports: &[PortFact], uplink: u32) -> Option<BridgeInput> {
    let machine = &snapshot.machine;
    let patch = |name: &NetworkName| {
        let patch = patch_port(&machine.bridge, name, &machine.name);
        ports.iter().find(|port| port.name == patch)?.ofport
    };
    let mut networks: Vec<BridgeNetwork> = snapshot
        .here()
        .filter_map(|(name, view)| {
            Some(BridgeNetwork {
                network_id: view.share.network.id,
                patch: patch(name)?,
                pod_subnets: over_uplink(view),
                masquerade: view.gateway_masquerade(),
                management: view.management_masquerade(),
                advertised: advertised(view),
                no_overlay: view.datapath().carrier.is_routed(),
            })
        })
        .collect();
    // One uplink: what arrives for a subnet can be one network's only, that of the smallest id (`check` says so).
    networks.sort_by_key(|network| network.network_id);
    let mut taken: BTreeSet<Prefix> = BTreeSet::new();
    for network in &mut networks {
        network.pod_subnets.retain(|subnet| taken.insert(*subnet));
    }
    let unknown = snapshot.unknown().filter_map(|(name, _)| patch(name));
    let gateway = machine.gateway.as_ref().filter(|_| !networks.is_empty())?;
    Some(BridgeInput {
        uplink,
        networks,
        unknown: unknown.collect(),
        is_complete: !snapshot.unlisted && snapshot.unknown().next().is_none(),
        mac: gateway.mac,
        addresses: gateway.addresses.iter().map(|a| a.ip).collect(),
        mode: machine.mode,
        tunnels: snapshot.here().any(|(_, view)| view.has_tunnels()),
        services: snapshot
            .node
            .as_ref()
            .map_or_else(Vec::new, services::input),
    })
}

/// Without an uplink, only Service traffic crosses the bridge.
fn internal(input: &BridgeInput) -> Vec<Flow> {
    let parts = [services::flows, services::to_host, ingress::flows];
    let flows: BTreeSet<Flow> = parts.iter().flat_map(|part| part(input)).collect();
    flows.into_iter().collect()
}

/// The node's subnets of a network whose pods are reached over the bridge: where nobody outside knows them there are none, and one that is advertised into its own VRF alone is
/// reached over that VRF's interfaces, and others may have the same subnets here.
pub(crate) fn over_uplink(view: NetworkView<'_>) -> Vec<Prefix> {
    let advertised = view.share.network.advertised;
    let elsewhere = advertised.own_vrf && !advertised.default_vrf;
    let subnets = view.share.host_subnets.iter().copied();
    subnets
        .filter(|_| view.is_advertised() && !elsewhere)
        .collect()
}

/// All subnets of a network that is advertised.
fn advertised(view: NetworkView<'_>) -> Vec<Prefix> {
    let subnets = view.share.network.prefixes();
    subnets.filter(|_| view.is_advertised()).collect()
}

/// Why there is no uplink.
#[derive(Debug, PartialEq, Eq)]
enum NoUplink {
    /// It is not there yet.
    Waiting(String),
    /// Several ports could be it.
    Several { ports: Vec<u32>, why: String },
}

/// The one port that is neither the bridge itself, nor internal, nor a patch. With several it cannot be known which of
/// them leads to the physical network.
fn uplink(bridge: &str, ports: &[PortFact]) -> Result<u32, NoUplink> {
    let outside: Vec<&PortFact> = ports.iter().filter(|p| is_uplink(bridge, p)).collect();
    match outside.as_slice() {
        [] => Err(NoUplink::Waiting(format!(
            "bridge {bridge} has no port to the physical network yet"
        ))),
        [port] => port.ofport.ok_or_else(|| {
            let why = format!("port {} of bridge {bridge} has no number yet", port.name);
            NoUplink::Waiting(why)
        }),
        several => {
            let names: Vec<&str> = several.iter().map(|p| p.name.as_str()).collect();
            let why = format!(
                "bridge {bridge} has several uplink ports ({}); keep exactly one. Existing uplink flows are kept; without them, only host traffic is forwarded",
                names.join(", ")
            );
            let ports = several.iter().filter_map(|p| p.ofport).collect();
            Err(NoUplink::Several { ports, why })
        }
    }
}

fn is_uplink(bridge: &str, port: &PortFact) -> bool {
    port.name != bridge && port.kind != "internal" && port.kind != "patch"
}

/// The first stage, from the uplink's number alone: everything goes between host and uplink.
/// BGP and the API server are reached by it before OVN is there.
#[must_use]
pub fn host_stage(uplink_port: u32) -> Vec<Flow> {
    let mut flows = vec![
        Flow::new(0, 10, format!("in_port={uplink_port}"), "LOCAL"),
        Flow::new(0, 10, "in_port=LOCAL", output(uplink_port)),
    ];
    flows.sort();
    flows
}

/// The first stage where several ports lead out of the node and nobody can tell which is the one: the switch forwards as
/// if it had no flows at all, so that the host is not cut off. What comes from a patch port is dropped: no pods.
#[must_use]
pub fn plain_stage(ports: &[u32]) -> Vec<Flow> {
    let from = |port: String| Flow::new(0, 10, format!("in_port={port}"), "NORMAL");
    let mut flows: Vec<Flow> = ports.iter().map(|port| from(port.to_string())).collect();
    flows.push(from("LOCAL".to_owned()));
    flows.sort();
    flows
}

fn output(port: u32) -> String {
    format!("output:{port}")
}

fn commit(mark: u32) -> String {
    format!("ct(commit,zone={ZONE},exec(set_field:{mark:#x}->ct_mark))")
}

/// The same, with the node's address as source, and a port that nobody has there.
fn translate(mark: u32, address: &IpAddr) -> String {
    format!("ct(commit,zone={ZONE},nat(src={address}),exec(set_field:{mark:#x}->ct_mark))")
}

/// `ct_mark` of a network's connections (OVN-Kubernetes: 1 for the default network, else 3 + id).
fn mark(network_id: u16) -> u32 {
    match network_id {
        0 => 1,
        id => 3 + u32::from(id),
    }
}

/// Protocol, source and destination in the words of ovs-fields(7).
fn words(family: Family) -> (&'static str, &'static str, &'static str) {
    match family {
        Family::V4 => ("ip", "nw_src", "nw_dst"),
        Family::V6 => ("ipv6", "ipv6_src", "ipv6_dst"),
    }
}

impl BridgeInput {
    const fn exit(&self) -> Exit {
        Exit::of(self.mode)
    }
}
#[cfg(test)]
mod tests;
