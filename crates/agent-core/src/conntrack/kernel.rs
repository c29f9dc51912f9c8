//! Deletes the kernel datapath's conntrack entries through netlink.
//!
//! ovs-vswitchd would dump the whole table for each filter, in the thread that also adds ports. Here, all requests that
//! arrive during one dump share the next.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};

use netlink::conntrack::Entry;
use nix::net::if_::if_nametoindex;
use tokio::sync::oneshot;

use super::{Filter, Tuple};

type Request = (Vec<Filter>, oneshot::Sender<()>);

static WAITING: Mutex<Vec<Request>> = Mutex::new(Vec::new());
static DUMP: Mutex<()> = Mutex::new(());

/// Whether Open vSwitch uses only the kernel datapath. Each datapath has a device with its name.
pub(super) fn is_in_use() -> bool {
    if_nametoindex("ovs-system").is_ok() && if_nametoindex("ovs-netdev").is_err()
}

/// Returns whether the entries are gone.
pub(super) async fn flush(filters: &[Filter]) -> bool {
    let (done, result) = oneshot::channel();
    {
        let mut waiting = WAITING.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.is_empty() {
            tokio::task::spawn_blocking(serve);
        }
        waiting.push((filters.to_vec(), done));
    }
    result.await.is_ok()
}

fn serve() {
    let _dump = DUMP.lock().unwrap_or_else(PoisonError::into_inner);
    let requests = std::mem::take(&mut *WAITING.lock().unwrap_or_else(PoisonError::into_inner));
    let is_selected = selector(requests.iter().flat_map(|(filters, _)| filters));
    if let Err(error) = netlink::conntrack::delete(is_selected) {
        tracing::warn!(%error, "cannot delete conntrack entries through netlink, asking ovs-vswitchd");
        return;
    }
    for (_, done) in requests {
        // The caller may have been canceled.
        let _ = done.send(());
    }
}

/// Indexes the filters by address, so that the cost of an entry does not grow with their number.
fn selector<'a>(filters: impl Iterator<Item = &'a Filter>) -> impl Fn(&Entry) -> bool {
    let mut by_address: HashMap<IpAddr, Vec<Filter>> = HashMap::new();
    for filter in filters {
        let mut tuples = [filter.original, filter.reply].into_iter();
        if let Some(ip) = tuples.find_map(|tuple| tuple.source.or(tuple.destination)) {
            by_address.entry(ip).or_default().push(*filter);
        }
    }
    move |entry| {
        let ends = [
            entry.original.0,
            entry.original.1,
            entry.reply.0,
            entry.reply.1,
        ];
        let candidates = ends.into_iter().filter_map(|end| by_address.get(&end.ip()));
        candidates.flatten().any(|filter| {
            filter
                .protocol
                .is_none_or(|number| number == entry.protocol)
                && matches(filter.original, entry.original)
                && matches(filter.reply, entry.reply)
        })
    }
}

fn matches(tuple: Tuple, (from, to): (SocketAddr, SocketAddr)) -> bool {
    tuple.source.is_none_or(|ip| ip == from.ip())
        && tuple.destination.is_none_or(|ip| ip == to.ip())
        && tuple.source_port.is_none_or(|port| port == from.port())
        && tuple.destination_port.is_none_or(|port| port == to.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_needs_an_address_and_all_of_its_fields_must_match() {
        let [client, vip, backend] = ["10.0.0.3:7", "10.96.0.10:53", "10.0.1.3:53"]
            .map(|a| a.parse::<SocketAddr>().unwrap());
        let entry = Entry {
            protocol: 17,
            has_zone: true,
            original: (client, vip),
            reply: (backend, client),
        };
        let any = Tuple::default();
        let from = |end: SocketAddr| Tuple {
            source: Some(end.ip()),
            ..any
        };
        let to_vip = |port| Tuple {
            destination: Some(vip.ip()),
            destination_port: Some(port),
            ..any
        };
        for (protocol, original, reply, expected) in [
            (None, from(client), any, true),
            (None, any, from(backend), true),
            (None, from(backend), any, false),
            (Some(17), to_vip(53), any, true),
            (Some(17), to_vip(54), any, false),
            (Some(6), to_vip(53), any, false),
            (Some(17), to_vip(53), from(vip), false),
            (Some(17), any, any, false),
        ] {
            let filters = [Filter {
                protocol,
                original,
                reply,
            }];
            assert_eq!(selector(filters.iter())(&entry), expected, "{filters:?}");
        }
    }
}
