//! Every pod opens a new UDP flow to every target once a second, and judges each packet that it receives.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::netns;
use crate::run::now;

/// Open to all pods, and the port of the Services.
pub(super) const OPEN: u16 = 8000;
/// Always open to trusted pods, and never to others.
pub(super) const TRUSTED: u16 = 8001;
/// Opened by policies that come and go.
pub(super) const CHANGING: u16 = 8002;
/// Never open.
pub(super) const CLOSED: u16 = 8003;
pub(super) const PORTS: [u16; 4] = [OPEN, TRUSTED, CHANGING, CLOSED];
const ROUND: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);

/// What the pods' threads share with the test.
#[derive(Default)]
pub(super) struct Board {
    pub(super) targets: Vec<SocketAddr>,
    /// By client address: the server that answered for each target in the last round.
    pub(super) answers: BTreeMap<IpAddr, BTreeMap<SocketAddr, IpAddr>>,
    /// The first packet that should not have arrived.
    pub(super) violation: Option<String>,
    pub(super) sent: u64,
    pub(super) forbidden: u64,
}

#[derive(Clone, Default)]
pub(super) struct Traffic(Arc<Mutex<Board>>);

impl Traffic {
    pub(super) fn board(&self) -> MutexGuard<'_, Board> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends and answers on one address of a pod until the result is dropped.
    pub(super) fn join(&self, namespace: &str, client: Client) -> Result<Participant> {
        let (traffic, (stop, stopped)) = (self.clone(), channel());
        // A thread inherits the network namespace of its parent.
        let thread = netns::inside(namespace, move || {
            let servers = PORTS
                .iter()
                .map(|port| open(client.address, *port))
                .collect::<Result<Vec<_>>>()?;
            Ok(std::thread::spawn(move || {
                if let Err(error) = traffic.exchange(client, &servers, &stopped) {
                    traffic
                        .board()
                        .violation
                        .get_or_insert(format!("{}: {error:#}", client.address));
                }
                traffic.board().answers.remove(&client.address);
            }))
        })?;
        Ok(Participant(Some((stop, thread))))
    }

    fn exchange(
        &self,
        client: Client,
        servers: &[UdpSocket],
        stopped: &Receiver<()>,
    ) -> Result<()> {
        let (request, reply) = (
            serde_json::to_vec(&client)?,
            serde_json::to_vec(&client.address)?,
        );
        loop {
            let (socket, start) = (open(client.address, 0)?, now());
            let targets = self.board().targets.clone();
            for target in targets.iter().filter(|target| client.probes(target)) {
                if socket.send_to(&request, target).is_ok() {
                    let mut board = self.board();
                    board.sent += 1;
                    board.forbidden += u64::from(client.is_forbidden(target.port()));
                }
            }
            while start.elapsed() < ROUND {
                if stopped.recv_timeout(POLL) != Err(RecvTimeoutError::Timeout) {
                    return Ok(());
                }
                for server in servers {
                    while let Some((source, sender)) = receive::<Client>(server) {
                        if let Some(violation) = sender.violation(source.ip(), server.local_addr()?)
                        {
                            self.board().violation.get_or_insert(violation);
                        }
                        // A lost reply is a missing answer.
                        drop(server.send_to(&reply, source));
                    }
                }
            }
            let answers = std::iter::from_fn(|| receive(&socket)).collect();
            self.board().answers.insert(client.address, answers);
        }
    }
}

pub(super) struct Participant(Option<(Sender<()>, JoinHandle<()>)>);

impl Drop for Participant {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}

/// The payload of a request.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Client {
    pub(super) address: IpAddr,
    pub(super) is_trusted: bool,
}

impl Client {
    pub(super) fn probes(self, target: &SocketAddr) -> bool {
        target.is_ipv4() == self.address.is_ipv4() && target.ip() != self.address
    }

    pub(super) fn is_forbidden(self, port: u16) -> bool {
        port == CLOSED || port == TRUSTED && !self.is_trusted
    }

    fn violation(self, source: IpAddr, server: SocketAddr) -> Option<String> {
        let address = self.address;
        if self.is_forbidden(server.port()) {
            return Some(format!("a denied packet from {address} reached {server}"));
        }
        // A pod that reaches itself through a Service needs another source.
        (source != address && server.ip() != address)
            .then(|| format!("a packet from {address} reached {server} with the source {source}"))
    }
}

fn open(address: IpAddr, port: u16) -> Result<UdpSocket> {
    let socket = UdpSocket::bind((address, port))?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

fn receive<T: for<'a> Deserialize<'a>>(socket: &UdpSocket) -> Option<(SocketAddr, T)> {
    let mut buffer = [0; 256];
    let (length, source) = socket.recv_from(&mut buffer).ok()?;
    Some((source, serde_json::from_slice(buffer.get(..length)?).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denied_and_translated_packets_are_violations() {
        let [address, server, node] = [3, 4, 9].map(|last| IpAddr::from([10, 0, 0, last]));
        for (is_trusted, source, to, is_violation) in [
            (false, address, (server, OPEN), false),
            (true, address, (server, TRUSTED), false),
            (false, address, (server, TRUSTED), true),
            (true, address, (server, CLOSED), true),
            (true, node, (server, OPEN), true),
            (true, node, (address, OPEN), false),
        ] {
            let violation = Client {
                address,
                is_trusted,
            }
            .violation(source, to.into());
            assert_eq!(violation.is_some(), is_violation, "{source} to {to:?}");
        }
    }
}
