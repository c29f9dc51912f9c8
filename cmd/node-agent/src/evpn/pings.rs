//! Probes remote VTEPs: with pings between the VTEP addresses, and with frames through a MAC-VRF.
//!
//! The general prober covers the inside of a Layer 3 network. A probe that cannot be sent has failed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use host::echo::{self, Answer};
use model::evpn::{Device, OVERHEAD};
use model::{Cause, Mac};
use plan_node::evpn::Tenant;
use probes::frame::{Echo, Request, SMALL, TTL};

use crate::probing::socket::PacketSocket;

const TIMEOUT: Duration = Duration::from_secs(1);
const IDENTIFIER: u16 = model::evpn::PORT;

/// The source, the destination and the pod MTU.
pub(super) type Path = (Ipv4Addr, Ipv4Addr, u32);

pub(super) async fn underlay((from, to, mtu): Path) -> Option<Cause> {
    let ping = |size| echo::ask(from.into(), to.into(), size, TIMEOUT);
    if matches!(ping(mtu + OVERHEAD).await, Ok(Answer::Answered)) {
        return None;
    }
    Some(match ping(SMALL.into()).await {
        Ok(Answer::Answered) => Cause::VtepMtuTooSmall,
        Ok(Answer::Lost { .. }) | Err(_) => Cause::VtepUnreachable,
    })
}

/// Pings the routers of the nodes with these VTEP and join addresses. Returns the VTEPs that stay silent.
pub(super) async fn segment(
    tenant: &Tenant,
    peers: BTreeMap<Ipv4Addr, IpAddr>,
) -> BTreeSet<Ipv4Addr> {
    let all = peers.keys().copied().collect();
    exchange(tenant, peers).await.unwrap_or(all)
}

async fn exchange(
    tenant: &Tenant,
    peers: BTreeMap<Ipv4Addr, IpAddr>,
) -> io::Result<BTreeSet<Ipv4Addr>> {
    let ends = tenant
        .segment
        .as_ref()
        .and_then(|segment| Some((*segment.join.first()?, segment.router)));
    let Some((own, router)) = ends.filter(|_| !peers.is_empty()) else {
        return Ok(BTreeSet::new());
    };
    let device = nix::net::if_::if_nametoindex(Device::MacVxlan.name(tenant.id).as_str())?;
    let (socket, mut silent) = (
        PacketSocket::open(device, IDENTIFIER).await?,
        BTreeMap::new(),
    );
    for (vtep, join) in peers {
        // The replies to other nodes' probes pass this device too.
        let sequence = u64::from(tenant.address.to_bits()) << 32 | u64::from(vtep.to_bits());
        let request = Request {
            source: (Mac::of_ip(own), own),
            destination: (Mac::of_ip(join), router),
            identifier: IDENTIFIER,
            sequence,
            size: SMALL,
            ttl: TTL,
        };
        if let Some(frame) = request.encode() {
            socket.send(&frame)?;
        }
        silent.insert(sequence, vtep);
    }
    tokio::time::sleep(TIMEOUT).await;
    for echo in socket.drain(|_| {}) {
        if let Echo::Reply(sequence) = echo {
            silent.remove(&sequence);
        }
    }
    Ok(silent.into_values().collect())
}
