//! Holds a pod's first packets for another node's node port until that has a VIP, and then sends them again.
//!
//! An ACL drops and logs those packets (`deferred.rs`). If this task fails, they stay dropped, so no policy is bypassed.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::time::Duration;

use agent_core::logged_packets::{self, Packet};
use agent_core::sequence;
use etherparse::LaxSlicedPacket;
use ovsdb::Client;
use plan_services::{Frontend, Protocol};
use telemetry::WarnOnce;
use tokio::sync::{mpsc, oneshot, watch};

use crate::deferred::ACL_NAME;
use crate::used::User;

/// The most packets that wait. Their senders must repeat any others.
const MAX_HELD: usize = 1024;
const RECONNECT: Duration = Duration::from_secs(1);

/// Frontends that pods want to use.
pub(crate) struct Demand {
    pub(crate) frontends: BTreeMap<Frontend, User>,
    /// Dropped once the Northbound database has their VIPs.
    pub(crate) done: oneshot::Sender<()>,
}

/// The controller's end of the task.
pub(crate) struct Handle {
    /// Whether any node port is deferred. Otherwise the task does not listen.
    pub(crate) is_needed: watch::Sender<bool>,
    pub(crate) demands: mpsc::Receiver<Demand>,
}

/// Also returns the task. `socket` is the integration bridge's management socket.
pub(crate) fn start(north: Client, socket: PathBuf) -> (Handle, impl Future<Output = ()>) {
    let (is_needed, needed) = watch::channel(false);
    let (sender, demands) = mpsc::channel(1);
    let task = async move {
        let (hold, held) = mpsc::channel(MAX_HELD);
        tokio::join!(
            listen(&socket, needed, hold),
            release(&socket, &north, held, sender)
        );
    };
    (Handle { is_needed, demands }, task)
}

async fn listen(socket: &Path, mut is_needed: watch::Receiver<bool>, hold: mpsc::Sender<Packet>) {
    let mut warned = WarnOnce::default();
    while is_needed.wait_for(|is_needed| *is_needed).await.is_ok() {
        let error = tokio::select! {
            Err(error) = logged_packets::receive(socket, ACL_NAME, &hold) => error,
            _ = is_needed.changed() => continue,
        };
        let socket = socket.display();
        warned.warn(
            (),
            format!("pods cannot start to use other nodes' node ports: {socket}: {error}"),
        );
        tokio::time::sleep(RECONNECT).await;
    }
}

async fn release(
    socket: &Path,
    north: &Client,
    mut held: mpsc::Receiver<Packet>,
    demands: mpsc::Sender<Demand>,
) {
    // A packet that gets no VIP comes back, and must not circle.
    let (hasher, mut sent) = (RandomState::new(), VecDeque::new());
    let mut packets = Vec::new();
    while held.recv_many(&mut packets, MAX_HELD).await > 0 {
        let frontends = packets
            .iter()
            .filter_map(|packet| Some((destination(packet.frame())?, Some(packet.port()))))
            .collect();
        let (done, written) = oneshot::channel();
        let mut packets = std::mem::take(&mut packets);
        packets.retain(|packet| !sent.contains(&hasher.hash_one(packet)));
        sent.extend(packets.iter().map(|packet| hasher.hash_one(packet)));
        sent.drain(..sent.len().saturating_sub(2 * MAX_HELD));
        drop(demands.send(Demand { frontends, done }).await);
        drop(written.await);
        sequence::confirm(north).await;
        if let Err(error) = logged_packets::resend(socket, &packets).await {
            tracing::warn!("the first packets for other nodes' node ports are lost: {error}");
        }
    }
}

fn destination(frame: &[u8]) -> Option<Frontend> {
    let packet = LaxSlicedPacket::from_ethernet(frame).ok()?;
    let payload = packet.ip_payload()?;
    let ip = match packet.net.as_ref()? {
        etherparse::LaxNetSlice::Ipv4(ip) => ip.header().destination_addr().into(),
        etherparse::LaxNetSlice::Ipv6(ip) => ip.header().destination_addr().into(),
        etherparse::LaxNetSlice::Arp(_) => return None,
    };
    let mut protocols = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp].into_iter();
    let protocol = protocols.find(|protocol| *protocol as u8 == payload.ip_number.0)?;
    // All three start with the two ports.
    let &[_, _, high, low] = payload.payload.first_chunk()?;
    let port = u16::from_be_bytes([high, low]);
    Some(Frontend { ip, protocol, port })
}

#[cfg(test)]
mod tests {
    use etherparse::PacketBuilder;

    use super::*;

    #[test]
    fn a_frame_names_its_frontend_unless_it_is_cut_off() {
        let ethernet = || PacketBuilder::ethernet2([2; 6], [4; 6]);
        let (mut tcp, mut udp) = (Vec::new(), Vec::new());
        let v4 = ethernet().ipv4([10, 0, 0, 3], [192, 0, 2, 7], 64);
        v4.tcp(40_000, 30_080, 1, 1).write(&mut tcp, &[]).unwrap();
        let v6 = ethernet().ipv6([1; 16], [2; 16], 64);
        v6.udp(40_000, 30_053).write(&mut udp, b"query").unwrap();
        let text = |frame| destination(frame).map(|frontend| frontend.to_string());
        assert_eq!(text(&tcp).unwrap(), "192.0.2.7:30080/TCP");
        assert_eq!(
            text(&udp).unwrap(),
            "[202:202:202:202:202:202:202:202]:30053/UDP"
        );
        for length in 0..38 {
            assert_eq!(text(&tcp[..length]), None);
        }
    }
}
