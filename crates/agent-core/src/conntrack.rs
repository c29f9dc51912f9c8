//! Deletes conntrack entries of Open vSwitch, in all zones.
//!
//! For the userspace datapath, it sends the messages of `ovs-ofctl ct-flush` (3.1 or later), which can send only one per
//! process.

mod kernel;

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::Semaphore;

use crate::openflow::{self, EXPERIMENTER, length, message};

const TIMEOUT: Duration = Duration::from_secs(10);
/// ovs-vswitchd scans the table in its main thread, and has a short listen queue that its other clients need too.
static CONNECTIONS: Semaphore = Semaphore::const_new(2);

/// Nicira's experimenter ID, and `NXT_CT_FLUSH`.
const CT_FLUSH: [u8; 8] = [0, 0, 0x23, 0x20, 0, 0, 0, 32];

/// One direction of a connection. An absent field matches everything.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tuple {
    /// The source address.
    pub source: Option<IpAddr>,
    /// The destination address.
    pub destination: Option<IpAddr>,
    /// The source port. It needs a protocol.
    pub source_port: Option<u16>,
    /// The destination port. It needs a protocol.
    pub destination_port: Option<u16>,
}

/// Selects conntrack entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Filter {
    /// The IP protocol number.
    pub protocol: Option<u8>,
    /// The original direction.
    pub original: Tuple,
    /// The reply direction.
    pub reply: Tuple,
}

/// Why entries may remain.
#[derive(Debug, thiserror::Error)]
pub enum FlushError {
    /// ovs-vswitchd is not running, or does not answer.
    #[error("cannot flush conntrack entries: ovs-vswitchd is not answering on {socket:?}")]
    Io {
        /// The bridge's socket.
        socket: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// ovs-vswitchd has the request, and may still be working on it.
    #[error("ovs-vswitchd did not finish the conntrack flush within {TIMEOUT:?}")]
    Slow,
    /// ovs-vswitchd rejected a message.
    #[error("ovs-vswitchd rejected the conntrack flush, which needs Open vSwitch 3.1 or later")]
    Rejected,
}

/// Deletes the entries that match any filter, and returns when they are gone. `socket` is a bridge's `.mgmt` socket.
///
/// A filter without an address is ignored, because it would delete the connections of the whole node. With the userspace
/// datapath, a filter must not match ICMPv6: ovs-vswitchd 3.1.0 aborts when it deletes such an entry.
///
/// # Errors
/// If ovs-vswitchd does not answer, or rejects a message.
pub async fn flush(socket: &Path, filters: &[Filter]) -> Result<(), FlushError> {
    if kernel::is_in_use() && kernel::flush(filters).await {
        return Ok(());
    }
    let has_address = |tuple: Tuple| tuple.source.or(tuple.destination).is_some();
    let filters = filters.iter();
    let filters = filters.filter(|f| has_address(f.original) || has_address(f.reply));
    let request = Vec::from_iter(filters.flat_map(flush_message));
    let _permit = CONNECTIONS.acquire().await;
    let accepted = tokio::time::timeout(TIMEOUT, openflow::send(socket, &request)).await;
    netlink::conntrack::note_flush();
    match accepted.map_err(|_| FlushError::Slow)? {
        Ok(true) => Ok(()),
        Ok(false) => Err(FlushError::Rejected),
        Err(source) => {
            let socket = socket.to_owned();
            Err(FlushError::Io { socket, source })
        }
    }
}

fn flush_message(filter: &Filter) -> Vec<u8> {
    let mut body = CT_FLUSH.to_vec();
    body.extend([filter.protocol.unwrap_or(0), 0, 0, 0, 0, 0, 0, 0]);
    for (kind, tuple) in [(0, filter.original), (1, filter.reply)] {
        let mut fields = vec![0; 4];
        for (kind, ip) in [(0, tuple.source), (1, tuple.destination)] {
            let ip = ip.map(|ip| match ip {
                IpAddr::V4(ip) => ip.to_ipv6_mapped(),
                IpAddr::V6(ip) => ip,
            });
            fields.extend(ip.iter().flat_map(|ip| property(kind, &ip.octets())));
        }
        for (kind, port) in [(2, tuple.source_port), (3, tuple.destination_port)] {
            let value = port.map(u16::to_be_bytes).map(|[a, b]| [a, b, 0, 0]);
            fields.extend(value.iter().flat_map(|value| property(kind, value)));
        }
        if tuple != Tuple::default() {
            body.extend(property(kind, &fields));
        }
    }
    message(EXPERIMENTER, &body)
}

fn property(kind: u8, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&[0, kind][..], &length(4 + value.len()), value].concat();
    bytes.resize(bytes.len().next_multiple_of(8), 0);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_equals_that_of_ovs_ofctl() {
        // ct-flush ct_nw_src=10.0.0.3,ct_nw_proto=17,ct_tp_dst=53 ct_nw_src=10.0.0.9, with transaction ID 0.
        let recorded = "060400600000000000002320000000201100000000000000\
            00000028000000000000001400000000000000000000ffff0a000003000000000003000800350000\
            00010020000000000000001400000000000000000000ffff0a00000900000000";
        let from = |ip: &str| Tuple {
            source: ip.parse().ok(),
            ..Tuple::default()
        };
        let filter = Filter {
            protocol: Some(17),
            original: Tuple {
                destination_port: Some(53),
                ..from("10.0.0.3")
            },
            reply: from("10.0.0.9"),
        };
        let bytes = flush_message(&filter);
        let hex: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex.concat(), recorded);
    }
}
