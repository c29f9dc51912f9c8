//! Flows that pass external Service traffic from the uplink to a gateway router, in shared gateway mode.
//!
//! These flows do not depend on any Service. The Services component owns [`FRONTEND_TABLE`], where each node port and external
//! address selects a network. A connection that selects none goes to the host.
//!
//! ```text
//!  uplink -> conntrack -> table 1: new -> table 8: which network? -> table 7: commit with its mark -> patch port
//!  patch port, from an external address -> conntrack -> table 6: reply with the network's mark -> uplink
//! ```

use model::address::Family;
use model::gateway::GatewayMode;
use model::ovs::Flow;

use super::{BridgeInput, HOST_MARK, ZONE, commit, mark, output, words};

/// The table of node ports and external addresses. The node's plan has no flow in it.
pub const FRONTEND_TABLE: u8 = 8;
const DISPATCH_TABLE: u8 = 7;
const REPLY_TABLE: u8 = 6;

/// The actions of a flow in [`FRONTEND_TABLE`] that sends a new connection to a network's gateway router.
#[must_use]
pub fn select_network(network_id: u16) -> String {
    format!("set_field:{:#x}->reg0", mark(network_id))
}

pub(super) fn flows(input: &BridgeInput) -> Vec<Flow> {
    let balanced = input.services.iter().filter(|s| s.load_balancers);
    let shared = balanced.filter(|_| input.mode == GatewayMode::Shared);
    shared
        .flat_map(|services| family_flows(input, services.masquerade.family()))
        .collect()
}

fn family_flows(input: &BridgeInput, family: Family) -> Vec<Flow> {
    let BridgeInput { uplink, mac, .. } = input;
    let (ip, _, destination) = words(family);
    let track = |table: u8| format!("ct(table={table},zone={ZONE})");
    let classify = format!("resubmit(,{FRONTEND_TABLE}),resubmit(,{DISPATCH_TABLE})");
    let inbound = format!("{ip},in_port={uplink},dl_dst={mac}");
    let mut flows = vec![
        Flow::new(0, 45, inbound, track(1)),
        Flow::new(1, 60, format!("ct_state=+new+trk,{ip}"), classify),
        Flow::new(DISPATCH_TABLE, 0, ip, "LOCAL"),
    ];
    for address in input.addresses.iter().filter(|a| Family::of(**a) == family) {
        let own = format!("{ip},{destination}={address}");
        let to_host = format!("{},LOCAL", commit(HOST_MARK));
        flows.push(Flow::new(DISPATCH_TABLE, 10, own, to_host));
    }
    for network in &input.networks {
        let (patch, mark) = (network.patch, mark(network.network_id));
        let to_router = format!("{},{}", commit(mark), output(patch));
        let outbound = format!("{ip},in_port={patch},dl_src={mac}");
        let reply = format!("ct_state=+rpl+trk,ct_mark={mark:#x},in_port={patch}");
        flows.extend([
            Flow::new(
                DISPATCH_TABLE,
                20,
                format!("{ip},reg0={mark:#x}"),
                to_router,
            ),
            Flow::new(0, 11, outbound, track(REPLY_TABLE)),
            Flow::new(REPLY_TABLE, 10, reply, output(*uplink)),
        ]);
    }
    flows
}
