//! Reports each change after which the node may forward an open connection's packets differently.
//!
//! Invariant: lost and unreadable events count as changes.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use netlink_packet_core::{NLM_F_ACK, NlasIterator};
use netlink_sys::protocols::{NETLINK_GENERIC, NETLINK_NETFILTER, NETLINK_ROUTE, NETLINK_XFRM};
use netlink_sys::{AsyncSocket, AsyncSocketExt, TokioSocket};
use nix::sys::socket::{setsockopt, sockopt};
use nix::time::ClockId;
use tokio::sync::watch;

use crate::conntrack::{self, HEADER, attribute};
use crate::forwarding::{NFTABLES_GROUP, POLICY_GROUP, is_unsupported, subscribe};
use crate::message::{self, number};

/// `RTNLGRP_LINK`, and the groups for neighbors, tc, both families' addresses, routes, rules and sysctls, and nexthops.
const LINK_GROUP: u32 = 1;
const OTHER_GROUPS: [u32; 11] = [3, 4, 5, 7, 8, 9, 11, 19, 24, 25, 32];
/// `RTM_NEWLINK` and `RTM_DELLINK`, `RTM_NEWQDISC` and `RTM_DELQDISC`.
const DEVICE_EVENTS: [u16; 4] = [16, 17, 36, 37];
const NEW_NEIGHBOR: u16 = 28;
const DELETE_NEIGHBOR: u16 = 29;
/// The size of `struct ndmsg`.
const NEIGHBOR_HEADER: usize = 12;
const NDA_DST: u16 = 1;
const NDA_LLADDR: u16 = 2;
const OVS_FLOW_ATTR_USED: u16 = 5;
const BUFFER: usize = 4 << 20;
const DONT_WAIT: i32 = 0x40;
/// The most datagrams of one call, so that it ends under constant changes.
const AT_ONCE: usize = 1000;

/// What has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// Links or their qdiscs.
    Devices,
    /// Routes, neighbors, nftables, IPsec, conntrack entries or Open vSwitch's datapath flows.
    Forwarding,
}

/// The link-layer address of each neighbor, by device and address.
#[derive(Debug, Default)]
struct Neighbors(HashMap<(u32, Vec<u8>), Vec<u8>>);

impl Neighbors {
    /// Most events only confirm a neighbor.
    fn has_moved(&mut self, kind: u16, payload: &[u8]) -> Option<bool> {
        let attributes = payload.get(NEIGHBOR_HEADER..)?;
        let Some(address) = attribute(attributes, NDA_DST) else {
            return Some(false);
        };
        let key = (number(payload.get(4..8)?)?, address.to_vec());
        Some(match attribute(attributes, NDA_LLADDR) {
            Some(mac) if kind == NEW_NEIGHBOR => {
                self.0.insert(key, mac.to_vec()).as_deref() != Some(mac)
            }
            _ => self.0.remove(&key).is_some(),
        })
    }

    fn judge(&mut self, event: Event<'_>) -> Option<Decision> {
        match event {
            Some((kind @ (NEW_NEIGHBOR | DELETE_NEIGHBOR), _, payload)) => {
                (self.has_moved(kind, payload) != Some(false)).then_some(Decision::Forwarding)
            }
            Some((kind, ..)) if !DEVICE_EVENTS.contains(&kind) => Some(Decision::Forwarding),
            Some(_) => Some(Decision::Devices),
            None => {
                self.0.clear();
                Some(Decision::Devices)
            }
        }
    }
}

/// `None` stands for lost events.
type Event<'a> = Option<(u16, u16, &'a [u8])>;

/// Whether a datapath flow that was changed or deleted had a packet after `since`. New and idle flows had none.
fn was_in_use(event: Event<'_>, since: Duration) -> bool {
    // `struct genlmsghdr` and `struct ovs_header` precede the attributes.
    event.is_none_or(|(_, _, flow)| {
        let used = flow
            .get(8..)
            .and_then(|all| attribute(all, OVS_FLOW_ATTR_USED));
        let used = used.and_then(|bytes| bytes.try_into().ok());
        used.is_some_and(|bytes| Duration::from_millis(u64::from_ne_bytes(bytes)) >= since)
    })
}

/// The subscriptions.
pub struct DecisionWatcher {
    routing: TokioSocket,
    nftables: TokioSocket,
    ipsec: Option<TokioSocket>,
    flows: Option<TokioSocket>,
    flushes: watch::Receiver<()>,
    neighbors: Neighbors,
    memory: Duration,
}

impl std::fmt::Debug for DecisionWatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct(stringify!(DecisionWatcher))
            .finish_non_exhaustive()
    }
}

fn subscribe_with_buffer(protocol: isize, group: u32) -> io::Result<TokioSocket> {
    let socket = subscribe(protocol, group)?;
    setsockopt(socket.socket_ref(), sockopt::RcvBufForce, &BUFFER)?;
    Ok(socket)
}

/// The multicast group for changes of Open vSwitch's datapath flows, if the module is loaded.
fn flow_group() -> io::Result<Option<u32>> {
    const CONTROLLER: u16 = 0x10;
    const GET_FAMILY: u8 = 3;
    const FAMILY_NAME: u16 = 2;
    const GROUPS: u16 = 7;
    const GROUP_ID: u16 = 2;
    let mut request = vec![GET_FAMILY, 1, 0, 0];
    request.extend(conntrack::encode(FAMILY_NAME, b"ovs_flow\0"));
    let (socket, mut group) = (crate::dump::connect(NETLINK_GENERIC)?, None);
    let read = |family: &[u8]| {
        let groups = attribute(family.get(HEADER..)?, GROUPS)?;
        let first = NlasIterator::new(groups).next()?.ok()?;
        number(attribute(first.value(), GROUP_ID)?)
    };
    let each = |family: &[u8]| group = read(family);
    match conntrack::request(&socket, CONTROLLER, NLM_F_ACK, &request, each) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(|()| group),
    }
}

/// Waits for events, and passes all queued ones to `each`. It can be canceled, and never returns without a socket.
async fn receive(socket: Option<&TokioSocket>, mut each: impl FnMut(Event<'_>)) {
    let Some(socket) = socket else {
        return std::future::pending().await;
    };
    let mut buffer = match socket.recv_from_full().await {
        Ok((datagram, _)) => datagram,
        Err(_) => {
            each(None);
            Vec::new()
        }
    };
    buffer.reserve(32 * 1024);
    for _ in 0..AT_ONCE {
        message::messages(&buffer).for_each(&mut each);
        buffer.clear();
        match socket.socket_ref().recv(&mut buffer, DONT_WAIT) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
            Err(_) => each(None),
            Ok(_) => {}
        }
    }
    // After an overrun, the kernel reports no further loss until the queue is empty.
    each(None);
}

impl DecisionWatcher {
    /// Subscribes. Changes of datapath flows that have been idle for `memory` are ignored.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn open(memory: Duration) -> io::Result<Self> {
        let routing = subscribe_with_buffer(NETLINK_ROUTE, LINK_GROUP)?;
        for group in OTHER_GROUPS {
            routing.socket_ref().add_membership(group)?;
        }
        let ipsec = match subscribe(NETLINK_XFRM, POLICY_GROUP) {
            Err(error) if is_unsupported(&error) => None,
            result => Some(result?),
        };
        let flows = flow_group()?.map(|group| subscribe_with_buffer(NETLINK_GENERIC, group));
        Ok(Self {
            routing,
            nftables: subscribe(NETLINK_NETFILTER, NFTABLES_GROUP)?,
            ipsec,
            flows: flows.transpose()?,
            flushes: conntrack::flushes(),
            neighbors: Neighbors::default(),
            memory,
        })
    }

    /// Waits for a change. It can be canceled.
    pub async fn changed(&mut self) -> Decision {
        let memory = self.memory;
        loop {
            let (mut routing, mut has_flow) = (None, false);
            let note_routing = |event: Event<'_>| {
                let decision = self.neighbors.judge(event);
                if routing != Some(Decision::Devices) {
                    routing = decision.or(routing);
                }
            };
            let note_flow = |event: Event<'_>| {
                let now = ClockId::CLOCK_MONOTONIC.now().map(Duration::from);
                has_flow |= was_in_use(event, now.unwrap_or_default().saturating_sub(memory));
            };
            let is_changed = tokio::select! {
                () = receive(Some(&self.routing), note_routing) => false,
                () = receive(self.flows.as_ref(), note_flow) => false,
                () = receive(Some(&self.nftables), |_| ()) => true,
                () = receive(self.ipsec.as_ref(), |_| ()) => true,
                Ok(()) = self.flushes.changed() => true,
            };
            let other = (is_changed || has_flow).then_some(Decision::Forwarding);
            if let Some(decision) = routing.or(other) {
                return decision;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conntrack::encode;

    #[test]
    fn a_neighbor_counts_only_if_its_link_layer_address_changes() {
        let mut neighbors = Neighbors::default();
        let mut has_moved = |kind, mac: Option<u8>| {
            let mut payload = vec![0; NEIGHBOR_HEADER];
            payload.extend(encode(NDA_DST, &[192, 0, 2, 1]));
            payload.extend(
                mac.map(|mac| encode(NDA_LLADDR, &[mac; 6]))
                    .unwrap_or_default(),
            );
            neighbors.judge(Some((kind, 0, &payload))).is_some()
        };
        assert!(!has_moved(NEW_NEIGHBOR, None));
        assert!(has_moved(NEW_NEIGHBOR, Some(2)));
        assert!(!has_moved(NEW_NEIGHBOR, Some(2)));
        assert!(has_moved(NEW_NEIGHBOR, Some(4)));
        assert!(has_moved(DELETE_NEIGHBOR, Some(4)));
    }

    #[test]
    fn only_a_datapath_flow_with_recent_packets_counts() {
        let counts = |used: Option<u64>| {
            let used = used.map(|time| encode(OVS_FLOW_ATTR_USED, &time.to_ne_bytes()));
            let flow = [vec![0; 8], used.unwrap_or_default()].concat();
            was_in_use(Some((0, 0, &flow)), Duration::from_secs(5))
        };
        assert_eq!(
            [None, Some(4999), Some(5000)].map(counts),
            [false, false, true]
        );
        assert!(was_in_use(None, Duration::MAX));
    }
}
