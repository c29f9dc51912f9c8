//! Recognizes the host ends of pods' veth pairs, and reports their deletion.
//!
//! Such a device has no addresses or routes, so the general watcher ignores it.

use netlink_sys::protocols::NETLINK_ROUTE;
use netlink_sys::{AsyncSocket, AsyncSocketExt, SocketAddr, TokioSocket};

use crate::message;
use crate::watch::error::WatchError;

const RTNLGRP_LINK: u32 = 1;
const RTM_DELLINK: u16 = 17;
const IFLA_IFNAME: u16 = 3;
/// The size of `struct ifinfomsg`.
const LINK_HEADER: usize = 16;
const DONT_WAIT: i32 = 0x40;

/// Whether a device has the name that the CNI plugin gives to the host end of a veth pair.
#[must_use]
pub fn is_pod_device(name: &str) -> bool {
    let is_hash = |hash: &str| hash.len() == 12 && hash.bytes().all(|b| b.is_ascii_hexdigit());
    name.strip_prefix("pod").is_some_and(is_hash)
}

/// Whether the payload of a link message describes a pod's device.
pub(crate) fn is_pod_link(payload: &[u8]) -> bool {
    let attributes = message::attributes(payload.get(LINK_HEADER..).unwrap_or_default());
    let name = attributes.flatten().find(|(kind, _)| *kind == IFLA_IFNAME);
    let name = name.and_then(|(_, name)| str::from_utf8(name).ok());
    name.is_some_and(|name| is_pod_device(name.trim_end_matches('\0')))
}

/// A subscription to link events.
pub struct PodLinkWatcher {
    socket: TokioSocket,
    buffer: Vec<u8>,
}

impl PodLinkWatcher {
    /// Subscribes.
    ///
    /// # Errors
    /// If the kernel refuses the socket.
    pub fn open() -> Result<Self, WatchError> {
        let mut socket = TokioSocket::new(NETLINK_ROUTE).map_err(WatchError)?;
        let inner = socket.socket_mut();
        inner.bind(&SocketAddr::new(0, 0)).map_err(WatchError)?;
        inner.add_membership(RTNLGRP_LINK).map_err(WatchError)?;
        let buffer = Vec::with_capacity(32 * 1024);
        Ok(Self { socket, buffer })
    }

    /// Waits until a pod's device is deleted or events are lost, and discards all queued events. It can be cancelled.
    pub async fn deleted(&mut self) {
        let is_deletion = |message: Option<(u16, u16, &[u8])>| {
            message.is_none_or(|(kind, _, payload)| kind == RTM_DELLINK && is_pod_link(payload))
        };
        loop {
            self.buffer.clear();
            let received = self.socket.recv(&mut self.buffer).await;
            if received.is_err() || message::messages(&self.buffer).any(is_deletion) {
                break;
            }
        }
        // After an overrun, the kernel reports no further loss until the queue is empty.
        let socket = self.socket.socket_ref();
        self.buffer.clear();
        while socket.recv(&mut self.buffer, DONT_WAIT).is_ok() {
            self.buffer.clear();
        }
    }
}

impl std::fmt::Debug for PodLinkWatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PodLinkWatcher").finish_non_exhaustive()
    }
}
