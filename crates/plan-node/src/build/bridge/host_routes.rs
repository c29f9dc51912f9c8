//! Flows that give the host the load-balanced traffic for endpoints behind its other interfaces, in shared gateway mode.

use std::collections::BTreeSet;

use model::address::Family;
use model::ovs::Flow;

use super::services::HOST_ZONE;
use super::{BridgeInput, ZONE, commit, mark, output, words};
use crate::host_paths::HostPaths;

/// Finds the longest prefix.
const ROUTE_TABLE: u8 = 13;
/// Keeps replies on the uplink if their request arrived there.
const DIRECTION_TABLE: u8 = 14;

pub(super) fn flows(input: &BridgeInput, paths: &HostPaths) -> BTreeSet<Flow> {
    let mut flows = BTreeSet::new();
    let Some(default) = input.networks.iter().find(|n| n.network_id == 0) else {
        return flows;
    };
    let uplink = output(input.uplink);
    for (prefix, is_host) in paths.through_host() {
        let Some(node) = input
            .addresses
            .iter()
            .find(|ip| Family::of(**ip) == prefix.family())
        else {
            continue;
        };
        let (ip, source, destination) = words(prefix.family());
        let to = format!("{ip},{destination}={prefix}");
        let from_router = format!("{to},in_port={},{source}={node}", default.patch);
        let route = if is_host {
            format!("ct(table={DIRECTION_TABLE},zone={ZONE})")
        } else {
            format!("{},{uplink}", commit(mark(0)))
        };
        let to_host = format!("ct(commit,zone={HOST_ZONE}),resubmit(,4)");
        flows.extend([
            Flow::new(0, 101, from_router, format!("resubmit(,{ROUTE_TABLE})")),
            Flow::new(ROUTE_TABLE, prefix.bits().into(), to, route),
            Flow::new(DIRECTION_TABLE, 10, "ct_state=+rpl+trk", uplink.as_str()),
            Flow::new(DIRECTION_TABLE, 0, ip, to_host),
        ]);
    }
    flows
}
