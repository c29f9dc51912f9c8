//! That something changed in the packet filter (nftables), whoever changed it.
//! In: the kernel's multicast group. Out: a wake-up. Invariant: lost events are an event too.
//! Not here: what changed, and reading or writing it (`host::nft`).

use netlink_sys::protocols::NETLINK_NETFILTER;
use netlink_sys::{AsyncSocket, AsyncSocketExt, SocketAddr, TokioSocket};

use crate::message;
use crate::watch::error::WatchError;

/// `NFNLGRP_NFTABLES`.
const GROUP: u32 = 7;
/// `ENOBUFS`.
const NO_BUFFERS: i32 = 105;
const DONT_WAIT: i32 = 0x40;
/// So many datagrams are taken at once; a rule is one.
const AT_ONCE: usize = 10_000;

/// `NFT_MSG_NEWGEN` in `NFNL_SUBSYS_NFTABLES`, the last event of a transaction.
const COMMITTED: u16 = 0x0a0f;
/// The attribute with the table's name in all other events.
const TABLE: u16 = 1;
/// The size of `struct nfgenmsg`.
const HEADER: usize = 4;

/// Whether the kernel certainly lacks the iptables extensions that the portmap plugin uses. It loads their modules if it can.
#[must_use]
pub fn lacks_iptables_extensions() -> bool {
    ["comment", "multiport"].into_iter().any(lacks_match)
}

fn lacks_match(name: &str) -> bool {
    use crate::conntrack::{encode, request};
    /// `NFNL_MSG_COMPAT_GET` in `NFNL_SUBSYS_NFT_COMPAT`.
    const GET: u16 = 0x0b00;
    let payload = [
        vec![message::AF_INET, 0, 0, 0],
        encode(1, format!("{name}\0").as_bytes()),
        // Any revision, and a match instead of a target.
        encode(2, &[0; 4]),
        encode(3, &[0; 4]),
    ];
    let answer = crate::dump::connect(NETLINK_NETFILTER).and_then(|socket| {
        let flags = netlink_packet_core::NLM_F_ACK;
        request(&socket, GET, flags, &payload.concat(), |_| {})
    });
    // The second error means that the kernel has no such subsystem.
    let kinds = [
        std::io::ErrorKind::NotFound,
        std::io::ErrorKind::InvalidInput,
    ];
    answer.is_err_and(|error| kinds.contains(&error.kind()))
}

/// Counts the transactions that concern a table. One transaction can span several datagrams.
#[derive(Debug, Default)]
struct Commits {
    is_concerned: bool,
    count: usize,
}

impl Commits {
    fn add(&mut self, datagram: &[u8], table: Option<&str>) {
        for event in message::messages(datagram) {
            match event {
                None => return self.lose(),
                Some((COMMITTED, ..)) => {
                    let counts = std::mem::take(&mut self.is_concerned);
                    self.count = self.count.saturating_add(counts.into());
                }
                Some((_, _, payload)) => {
                    let attributes = message::attributes(payload.get(HEADER..).unwrap_or_default());
                    let name = attributes.flatten().find(|(kind, _)| *kind == TABLE);
                    let name = name.and_then(|(_, name)| name.strip_suffix(&[0]));
                    self.is_concerned |= table.is_none_or(|own| name == Some(own.as_bytes()));
                }
            }
        }
    }

    fn lose(&mut self) {
        self.count = usize::MAX;
    }
}

/// The subscription.
pub struct FilterWatcher {
    socket: TokioSocket,
    buffer: Vec<u8>,
    commits: Commits,
}

impl FilterWatcher {
    /// Subscribes.
    ///
    /// # Errors
    /// When the kernel has no nftables, or refuses the group.
    pub fn open() -> Result<Self, WatchError> {
        let open = || -> std::io::Result<Self> {
            let mut socket = TokioSocket::new(NETLINK_NETFILTER)?;
            socket.socket_mut().bind(&SocketAddr::new(0, 0))?;
            socket.socket_mut().add_membership(GROUP)?;
            Ok(Self {
                socket,
                commits: Commits::default(),
                buffer: Vec::with_capacity(64 * 1024),
            })
        };
        open().map_err(WatchError)
    }

    /// Waits for a transaction that changes `table`, or any table. Cancel-safe.
    ///
    /// # Errors
    /// If the socket fails.
    pub async fn committed(&mut self, table: Option<&str>) -> Result<(), WatchError> {
        while self.take_commits(table) == 0 {
            self.buffer.clear();
            match self.socket.recv(&mut self.buffer).await {
                Ok(()) => self.commits.add(&self.buffer, table),
                Err(error) if error.raw_os_error() == Some(NO_BUFFERS) => self.commits.lose(),
                Err(error) => return Err(WatchError(error)),
            }
        }
        Ok(())
    }

    /// The number of such transactions since the last call, without waiting. It is `usize::MAX` if events were lost.
    pub fn take_commits(&mut self, table: Option<&str>) -> usize {
        for _ in 0..AT_ONCE {
            self.buffer.clear();
            match self.socket.socket_ref().recv(&mut self.buffer, DONT_WAIT) {
                Ok(length) if length > 0 => self.commits.add(&self.buffer, table),
                Err(error) if error.raw_os_error() == Some(NO_BUFFERS) => self.commits.lose(),
                Ok(_) | Err(_) => break,
            }
        }
        std::mem::take(&mut self.commits.count)
    }
}

impl std::fmt::Debug for FilterWatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FilterWatcher").finish_non_exhaustive()
    }
}
