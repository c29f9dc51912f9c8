//! The probes of one network: its socket, and which targets can be probed.
//! In: the plan's targets, and the import's routes. Out: frames on the management port, and the targets for the prober.
//! Invariant: a socket that fails is reopened after [`RETRY`].
//! Not here: which probes are needed (`targets`), scheduling and verdicts (`probes`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model::path::{PodPath, probe_target};
use model::{Family, Prefix};
use plan_node::probing::{NetworkProbes, Port, Routing};
use probes::frame::{self, Echo, Request};
use probes::protocols::{self, Arrivals};
use probes::{Cause, Key, Kind, Probe, Size, Verdicts};
use tokio::time::Instant;

use super::socket::{self, PacketSocket};
use super::targets;
use crate::loops::import::report::PeerRoutes;

const RETRY: Duration = Duration::from_secs(1);
/// How often the neighbor entries are renewed while all probes are answered. They stay reachable for at least 15 s.
const RENEWAL: Duration = Duration::from_secs(10);
/// How often the bridge's MAC address is announced. Open vSwitch forgets an address after 300 s.
const ANNOUNCEMENT: Duration = Duration::from_secs(60);
const OLD_KERNEL: &str =
    "the kernel treats a subnet's first address as broadcast; IPv4 probes need Linux 5.14 or later";

/// One network's probes.
pub(super) struct Network {
    pub(super) plan: Arc<NetworkProbes>,
    pub(super) routes: Arc<PeerRoutes>,
    /// See [`targets::expiring`].
    pub(super) expiring: Arc<BTreeSet<Prefix>>,
    /// The subnets that are probed along the pods' route.
    unverified: BTreeSet<Prefix>,
    /// See [`targets::narrow`].
    narrow: BTreeSet<Prefix>,
    pub(super) has_tunnel: bool,
    pub(super) arrivals: Arrivals,
    /// The socket, or why there is none.
    socket: Result<PacketSocket, String>,
    /// When to try to open the socket.
    open_at: Option<Instant>,
    source_is_broadcast: bool,
    renewed: Option<Instant>,
    announced: Option<Instant>,
    /// The targets may differ from those that the prober has.
    is_dirty: bool,
}

impl Network {
    pub(super) fn new(plan: Arc<NetworkProbes>, routes: Arc<PeerRoutes>) -> Self {
        Self {
            plan,
            routes,
            expiring: Arc::default(),
            unverified: BTreeSet::new(),
            has_tunnel: false,
            arrivals: Arrivals::default(),
            socket: Err(String::new()),
            open_at: Some(Instant::now()),
            source_is_broadcast: false,
            renewed: None,
            announced: None,
            narrow: BTreeSet::new(),
            is_dirty: true,
        }
    }

    pub(super) fn update(
        &mut self,
        plan: &Arc<NetworkProbes>,
        routes: &Arc<PeerRoutes>,
        has_tunnel: bool,
    ) {
        self.is_dirty |= std::mem::replace(&mut self.has_tunnel, has_tunnel) != has_tunnel;
        if plan.port != self.plan.port || protocol_filter(plan) != protocol_filter(&self.plan) {
            self.open_at = Some(Instant::now());
        }
        self.is_dirty |= *plan != self.plan || *routes != self.routes;
        (self.plan, self.routes) = (Arc::clone(plan), Arc::clone(routes));
    }

    /// Opens the socket if that is due, and returns the targets if they may have changed.
    pub(super) async fn prepare(
        &mut self,
        identifier: u16,
    ) -> Option<BTreeMap<Key, Option<Cause>>> {
        if self.open_at.is_some_and(|at| at <= Instant::now()) {
            let socket = self.open(identifier).await;
            self.is_dirty |= socket.as_ref().err() != self.socket.as_ref().err();
            self.open_at = socket.is_err().then(|| Instant::now() + RETRY);
            (self.socket, self.renewed) = (socket, None);
            let source = self.source(PodPath::Host, Family::V4);
            self.source_is_broadcast =
                source.is_some_and(|source| socket::is_broadcast(&self.plan.device, source));
        }
        std::mem::take(&mut self.is_dirty).then(|| self.targets())
    }

    async fn open(&self, identifier: u16) -> Result<PacketSocket, String> {
        let device = &self.plan.device;
        let Some(port) = self.plan.port else {
            return Err(format!("{device} is missing or down"));
        };
        let socket = PacketSocket::open(port.index, identifier).await;
        let socket =
            socket.and_then(|socket| socket.widen(protocol_filter(&self.plan), identifier));
        socket.map_err(|error| {
            if error.kind() == io::ErrorKind::PermissionDenied {
                "the node-agent lacks the capability NET_RAW".to_owned()
            } else {
                format!("cannot open a packet socket on {device}: {error}")
            }
        })
    }

    /// Takes the verdicts of the paths, and returns the targets if they change because of them.
    pub(super) fn follow(
        &mut self,
        verdicts: &Verdicts,
        is_stalled: bool,
    ) -> Option<BTreeMap<Key, Option<Cause>>> {
        let before = std::mem::take(&mut self.unverified);
        self.unverified =
            targets::unverified(&self.plan, &self.routes, verdicts, is_stalled, &before);
        let was_narrow = std::mem::replace(&mut self.narrow, targets::narrow(&self.plan, verdicts));
        (self.unverified != before || self.narrow != was_narrow).then(|| self.targets())
    }

    fn targets(&self) -> BTreeMap<Key, Option<Cause>> {
        let targets = targets::all(&self.plan, &self.routes, &self.unverified);
        let blocked = |key| self.obstacle(key).map(|_| Cause::CannotProbe);
        let skipped = &self.unverified - &self.narrow;
        let tunnels = targets::tunnels(&self.plan, &skipped).filter(|_| self.has_tunnel);
        targets
            .chain(tunnels.map(|key| (key, None)))
            .map(|(key, cause)| (key, cause.or_else(|| blocked(key))))
            .collect()
    }

    /// Why a target cannot be probed.
    pub(super) fn obstacle(&self, (subnet, kind): Key) -> Option<&str> {
        // In adopt mode, a host path that cannot be probed is not the pods' route.
        let by_host = match kind {
            Kind::Path(path) => path == PodPath::Host,
            Kind::Pods => self.plan.routing == Routing::Single(PodPath::Host),
            Kind::Tunnel => self.plan.fallback.is_none(),
        };
        let needs_first_address = by_host && subnet.family() == Family::V4;
        match &self.socket {
            Err(why) => Some(why),
            Ok(_) => (needs_first_address && self.source_is_broadcast).then_some(OLD_KERNEL),
        }
    }

    fn source(&self, path: PodPath, family: Family) -> Option<IpAddr> {
        let mut subnets = self.plan.subnets.iter();
        path.probe_source(*subnets.find(|subnet| subnet.family() == family)?)
    }

    /// Lets the host forward replies for the host path's probe addresses to the management port, where the socket captures them.
    /// They bear the port's own MAC address, so OVN discards them.
    pub(super) async fn renew_neighbors(&mut self, is_losing: bool) {
        let period = if is_losing { RETRY } else { RENEWAL };
        let is_due = self.renewed.is_none_or(|at| at.elapsed() >= period);
        let Some(port) = self.plan.port.filter(|_| is_due && self.socket.is_ok()) else {
            return;
        };
        // During a transition, peers may still reply by the host path.
        let has_host_path = self.plan.peers.keys().any(|(_, of)| *of == PodPath::Host);
        if !has_host_path && self.plan.routing != Routing::Transition {
            return;
        }
        self.renewed = Some(Instant::now());
        for family in Family::ALL {
            if let Some(address) = self.source(PodPath::Host, family)
                && let Err(error) = netlink::neighbor::renew(port.index, address, port.mac).await
            {
                tracing::debug!(%address, %error, "cannot renew a neighbor entry for probes");
            }
        }
    }

    /// Broadcasts [`NetworkProbes::announced_mac`] if that is due.
    pub(super) async fn announce_mac(&mut self, identifier: u16) {
        let is_due = self.announced.is_none_or(|at| at.elapsed() >= ANNOUNCEMENT);
        let source = self.plan.bridge.zip(self.plan.announced_mac);
        let Some((bridge, mac)) = source.filter(|_| is_due) else {
            return;
        };
        self.announced = Some(Instant::now());
        let socket = PacketSocket::open(bridge, identifier).await;
        if let Err(error) = socket.and_then(|socket| socket.send(&frame::announcement(mac))) {
            tracing::warn!(%mac, %error, "cannot announce the bridge's MAC address; peers may flood pod traffic");
        }
    }

    /// Returns whether the probe was sent.
    pub(super) fn send(&mut self, probe: &Probe, identifier: u16) -> bool {
        let port = self.plan.port;
        let request = port.and_then(|port| self.request(port, probe, identifier));
        let (Ok(socket), Some(frame)) = (&self.socket, request.and_then(|r| r.encode())) else {
            return false;
        };
        socket.send(&frame).unwrap_or_else(|error| {
            self.socket = Err(format!("cannot send on {}: {error}", self.plan.device));
            (self.open_at, self.is_dirty) = (Some(Instant::now() + RETRY), true);
            false
        })
    }

    fn request(&self, port: Port, probe: &Probe, identifier: u16) -> Option<Request> {
        let (subnet, kind) = probe.target;
        let fallback = self.plan.fallback.as_ref();
        let tunnel_mtu = fallback.map_or(port.mtu, |fallback| fallback.mtu.min(port.mtu));
        let (path, ttl, mtu) = match (kind, self.plan.routing, fallback) {
            (Kind::Path(path), ..) | (Kind::Pods, Routing::Single(path), None) => {
                (path, frame::TTL, port.mtu)
            }
            (Kind::Pods, routing, _) => (routing.pod_source(), frame::PODS_TTL, tunnel_mtu),
            (Kind::Tunnel, _, None) => (PodPath::Host, frame::TUNNEL_TTL, tunnel_mtu),
            (Kind::Tunnel, _, Some(_)) => (PodPath::Direct, frame::TUNNEL_TTL, tunnel_mtu),
        };
        let target = match fallback.filter(|_| kind == Kind::Tunnel) {
            Some(fallback) => *fallback.transit.get(&subnet)?,
            None => probe_target(subnet)?,
        };
        Some(Request {
            source: (port.mac, self.source(path, subnet.family())?),
            destination: (port.router_mac, target),
            identifier,
            sequence: probe.sequence,
            size: match probe.size {
                Size::Full => mtu,
                Size::Small => frame::SMALL,
            },
            ttl,
        })
    }

    /// The probes that the management port has captured.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = Echo> {
        let (plan, arrivals) = (&self.plan, &mut self.arrivals);
        let record = move |bytes: &[u8]| {
            if let Some((source, is_datagram)) = protocols::decode(bytes)
                && let Some((subnet, _)) = plan.owners.range(..=Prefix::host(source)).next_back()
                && subnet.contains_ip(source)
            {
                arrivals.record(*subnet, is_datagram);
            }
        };
        self.socket
            .as_ref()
            .map(|socket| socket.drain(record))
            .into_iter()
            .flatten()
    }

    /// Sends one round of [`protocols`], and stops at the first frame that the kernel refuses.
    pub(super) fn send_protocols(
        &self,
        (subnet, path): probes::Target,
        sequence: u64,
    ) -> Option<()> {
        let (port, socket) = (self.plan.port?, self.socket.as_ref().ok()?);
        let frames = protocols::frames(Request {
            source: (port.mac, self.source(path, subnet.family())?),
            destination: (port.router_mac, protocols::destination(subnet, path)?),
            identifier: 0,
            sequence,
            size: frame::SMALL,
            ttl: frame::TTL,
        })?;
        frames
            .iter()
            .try_for_each(|frame| socket.send(frame).ok()?.then_some(()))
    }
}

/// Only build mode has a single path.
fn protocol_filter(plan: &NetworkProbes) -> Vec<socket::Instruction> {
    let Routing::Single(path) = plan.routing else {
        return Vec::new();
    };
    plan.subnets
        .iter()
        .filter_map(|subnet| protocols::filter(*subnet, path))
        .flatten()
        .collect()
}
