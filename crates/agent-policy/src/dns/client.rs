//! Sends the node's own queries, and keeps its connections for the next ones.
//!
//! TCP needs neither a second attempt for large answers nor a defense against forged ones. A connection carries one query at
//! a time, because CoreDNS answers them in order, and a slow name would delay the others.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::answer::Answer;

const TIMEOUT: Duration = Duration::from_secs(3);
/// CoreDNS closes a connection after eight idle seconds.
pub(super) const IDLE: Duration = Duration::from_secs(6);

/// Why a lookup failed. The greater one says more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    NoResponse,
    /// With the response code.
    Response(u8),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoResponse => write!(f, "no resolver answers"),
            Self::Response(0 | 3) => write!(f, "a resolver returns unreadable answers to"),
            Self::Response(2) => write!(f, "a resolver returns SERVFAIL to"),
            Self::Response(5) => write!(f, "a resolver returns REFUSED to"),
            Self::Response(code) => write!(f, "a resolver returns the error {code} to"),
        }
    }
}

type Idle = BTreeMap<SocketAddr, Vec<(Instant, TcpStream)>>;

#[derive(Debug, Default)]
pub(super) struct Client(Mutex<Idle>);

impl Client {
    fn idle(&self) -> MutexGuard<'_, Idle> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether any idle connection remains.
    pub(super) fn close_idle(&self, now: Instant) -> bool {
        let mut idle = self.idle();
        idle.retain(|_, streams| {
            streams.retain(|(used, _)| now < *used + IDLE);
            !streams.is_empty()
        });
        !idle.is_empty()
    }

    /// Asks the servers in turn, until one has an answer.
    pub(super) async fn look_up(
        &self,
        servers: &[SocketAddr],
        name: &str,
        kind: TYPE,
    ) -> Result<Answer, Failure> {
        let (query, mut failure) = (query(name, kind).unwrap_or_default(), Failure::NoResponse);
        for server in servers {
            let Ok(Some(response)) = timeout(TIMEOUT, self.ask(*server, &query)).await else {
                continue;
            };
            match Answer::parse(&response) {
                Some(answer) if answer.names.first().is_some_and(|own| **own == *name) => {
                    return Ok(answer);
                }
                _ => failure = Failure::Response(response.get(3).map_or(0, |flags| flags & 15)),
            }
        }
        Err(failure)
    }

    async fn ask(&self, server: SocketAddr, query: &[u8]) -> Option<Vec<u8>> {
        let idle = self.idle().get_mut(&server).and_then(Vec::pop);
        // The server may have closed it.
        if let Some((_, stream)) = idle
            && let Some(response) = self.exchange(server, stream, query).await
        {
            return Some(response);
        }
        let stream = TcpStream::connect(server).await.ok()?;
        self.exchange(server, stream, query).await
    }

    async fn exchange(
        &self,
        server: SocketAddr,
        mut stream: TcpStream,
        query: &[u8],
    ) -> Option<Vec<u8>> {
        stream.write_all(query).await.ok()?;
        let mut response = vec![0; stream.read_u16().await.ok()?.into()];
        stream.read_exact(&mut response).await.ok()?;
        let entry = (Instant::now(), stream);
        self.idle().entry(server).or_default().push(entry);
        Some(response)
    }
}

/// With the length in front.
fn query(name: &str, kind: TYPE) -> Option<Vec<u8>> {
    let mut packet = Packet::new_query(1);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    packet.questions.push(Question::new(
        Name::new_unchecked(name),
        kind.into(),
        CLASS::IN.into(),
        false,
    ));
    let query = packet.build_bytes_vec().ok()?;
    Some([&u16::try_from(query.len()).ok()?.to_be_bytes(), &query[..]].concat())
}
