//! Everything outside netfilter that decides how the host forwards pod traffic, and events for IPsec and other programs' rules.

use std::io;

use model::Prefix;
use model::kernel::LinkFact;
use model::route::{KernelRoute, MAIN_TABLE, RouteKind, TableId};
use netlink_sys::protocols::{NETLINK_NETFILTER, NETLINK_XFRM};
use netlink_sys::{AsyncSocket, AsyncSocketExt, SocketAddr, TokioSocket};
use nix::errno::Errno;

use crate::dump::{self, DumpError};
use crate::message::{self, AF_INET, AF_INET6, address, attributes, number};

/// The table of the host's own addresses, which precedes the main table.
pub const LOCAL_TABLE: TableId = 255;

/// `XFRM_MSG_GETPOLICY`, and the offset of `dir` in `struct xfrm_userpolicy_info`.
const GET_POLICY: u16 = 0x15;
const DIRECTION: usize = 160;
/// Larger directions belong to the policies of single sockets.
const FORWARD: u8 = 2;
/// `XFRMNLGRP_POLICY` and `NFNLGRP_NFTABLES`.
pub(crate) const POLICY_GROUP: u32 = 4;
pub(crate) const NFTABLES_GROUP: u32 = 7;

/// The kernel's state at one moment.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Survey {
    /// All links.
    pub links: Vec<LinkFact>,
    /// The main and local routes that overlap the ranges.
    /// One with an MTU or another further option is not `Unicast`.
    pub routes: Vec<KernelRoute>,
    /// The preferences of other programs' rules that may divert forwarded traffic within the ranges.
    pub diverting_rules: Vec<u32>,
    /// Whether the host has an IPsec policy.
    pub has_ipsec: bool,
}

/// Reads the state for traffic within `ranges`. It blocks.
///
/// # Errors
/// If any part cannot be read.
pub fn survey(ranges: &[Prefix]) -> Result<Survey, DumpError> {
    let mut routes = Vec::new();
    for table in [LOCAL_TABLE, MAIN_TABLE] {
        let is_wanted =
            |one: &message::Decoded| ranges.iter().any(|range| range.overlaps(&one.route.prefix));
        let collect = |mut one: message::Decoded| {
            if one.has_options {
                one.route.kind = RouteKind::Other;
            }
            routes.push(one.route);
        };
        if !dump::routes_once(Some(table), 0, is_wanted, collect)? {
            return Err(DumpError::Interrupted { what: "routes" });
        }
    }
    let mut diverting_rules = Vec::new();
    for family in [AF_INET, AF_INET6] {
        if ranges
            .iter()
            .any(|range| range.network().is_ipv4() == (family == AF_INET))
        {
            let rules = dump::rules(family)?.into_iter();
            diverting_rules.extend(
                rules
                    .filter(|rule| may_divert(rule, ranges))
                    .map(|rule| rule.preference),
            );
        }
    }
    Ok(Survey {
        links: dump::links()?,
        routes,
        diverting_rules,
        has_ipsec: has_ipsec()?,
    })
}

/// Whether the mark selects Services or a user-defined network. OVN-Kubernetes' rules for those have no protocol.
fn is_own_mark(mark: u32) -> bool {
    use model::numbers::mark::NETWORKS;
    mark == model::kernel::SERVICE_MARK || (NETWORKS..2 * NETWORKS).contains(&mark)
}

fn may_divert(rule: &crate::facts::Rule, ranges: &[Prefix]) -> bool {
    const INVERT: u32 = 2;
    const DESTINATION: u16 = 1;
    const SOURCE: u16 = 2;
    const MARK: u16 = 10;
    const OUTPUT_LINK: u16 = 17;
    const VRF: u16 = 19;
    let Some((&[_, to_bits, from_bits, _, _, _, _, _, flags @ ..], rest)) =
        rule.payload.split_first_chunk::<12>()
    else {
        return true;
    };
    let is_outside = |value, bits| {
        let prefix = address(value).and_then(|ip| Prefix::new(ip, bits).ok());
        prefix.is_some_and(|prefix| !ranges.iter().any(|range| range.overlaps(&prefix)))
    };
    let never_matches = rule.is_local
        || attributes(rest).flatten().any(|(kind, value)| match kind {
            DESTINATION => is_outside(value, to_bits),
            SOURCE => is_outside(value, from_bits),
            MARK => number(value).is_some_and(is_own_mark),
            OUTPUT_LINK | VRF => true,
            _ => false,
        });
    ![model::kernel::PROTOCOL, model::steering::PROTOCOL].contains(&rule.protocol)
        && ![LOCAL_TABLE, MAIN_TABLE].contains(&rule.table)
        && (!never_matches || u32::from_ne_bytes(flags) & INVERT != 0)
}

pub(crate) fn is_unsupported(error: &io::Error) -> bool {
    error.raw_os_error().map(Errno::from_raw) == Some(Errno::EPROTONOSUPPORT)
}

/// Whether the host has an IPsec policy. It blocks.
///
/// # Errors
/// If the policies cannot be read.
pub fn has_ipsec() -> Result<bool, DumpError> {
    let is_global = |policy: &[u8]| policy.get(DIRECTION).is_none_or(|way| *way <= FORWARD);
    match dump::any(NETLINK_XFRM, GET_POLICY, "IPsec policies", is_global) {
        Err(DumpError::Socket { source, .. }) if is_unsupported(&source) => Ok(false),
        Ok(false) => blocks_by_default().map_err(|source| DumpError::Socket {
            what: "IPsec's default policy",
            source,
        }),
        result => result,
    }
}

/// Kernels before 5.15 answer with an error, and have no such policy.
fn blocks_by_default() -> io::Result<bool> {
    const GET_DEFAULT: u16 = 0x28;
    const BLOCK: u8 = 1;
    let socket = dump::connect(NETLINK_XFRM)?;
    socket.send(
        &dump::framed(GET_DEFAULT, netlink_packet_core::NLM_F_REQUEST, &[0; 4]),
        0,
    )?;
    let (reply, _) = socket.recv_from_full()?;
    let mut messages = message::messages(&reply).flatten();
    Ok(messages.any(|(kind, _, directions)| kind == GET_DEFAULT && directions.contains(&BLOCK)))
}

/// Follows IPsec policies, and nftables' tables, chains and rules.
pub struct PolicyWatcher {
    ipsec: Option<TokioSocket>,
    nftables: TokioSocket,
}

impl std::fmt::Debug for PolicyWatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PolicyWatcher").finish_non_exhaustive()
    }
}

pub(crate) fn subscribe(protocol: isize, group: u32) -> io::Result<TokioSocket> {
    let mut socket = TokioSocket::new(protocol)?;
    socket.socket_mut().bind(&SocketAddr::new(0, 0))?;
    socket.socket_mut().add_membership(group)?;
    Ok(socket)
}

impl PolicyWatcher {
    /// Subscribes.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn open() -> io::Result<Self> {
        let ipsec = match subscribe(NETLINK_XFRM, POLICY_GROUP) {
            Err(error) if is_unsupported(&error) => None,
            result => Some(result?),
        };
        let nftables = subscribe(NETLINK_NETFILTER, NFTABLES_GROUP)?;
        Ok(Self { ipsec, nftables })
    }

    /// Waits for a change outside the tables that `is_own` accepts. Lost events count as one. It can be canceled.
    pub async fn changed(&mut self, is_own: fn(&str) -> bool) {
        loop {
            tokio::select! {
                Some(_) = async { Some(self.ipsec.as_ref()?.recv_from_full().await) } => return,
                event = self.nftables.recv_from_full() => match event {
                    Ok((datagram, _)) if !changes_rules(&datagram, is_own) => {}
                    _ => return,
                },
            }
        }
    }
}

fn changes_rules(datagram: &[u8], is_own: fn(&str) -> bool) -> bool {
    /// `NFT_MSG_NEWSET` to `NFT_MSG_NEWGEN`: sets, their elements, and the end of a transaction.
    const IGNORED: std::ops::RangeInclusive<u16> = 0x0a09..=0x0a0f;
    const TABLE: u16 = 1;
    message::messages(datagram).any(|event| {
        event.is_none_or(|(kind, _, payload)| {
            let mut all = attributes(payload.get(4..).unwrap_or_default()).flatten();
            !IGNORED.contains(&kind)
                && !all.any(|(attribute, name)| {
                    attribute == TABLE
                        && is_own(String::from_utf8_lossy(name).trim_end_matches('\0'))
                })
        })
    })
}
