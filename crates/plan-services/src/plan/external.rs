//! Plans how external clients reach a frontend: through the host, the management port or the gateway router.

use std::net::{IpAddr, SocketAddr};

use model::address::Family;
use model::gateway::GatewayMode;
use plan_node::Reserved;

use super::{Inputs, Planner};
use crate::backends::{Backends, Selection};
use crate::balancers::Role;
use crate::frontends::{Frontend, Kind};
use crate::host::Exposure;
use crate::input::{DEFAULT_AFFINITY, Port, TrafficPolicy};
use crate::sources;

/// The lowest start of `ip_local_port_range` that Linux allows by default.
const FIRST_EPHEMERAL_PORT: u16 = 1024;

impl Planner<'_> {
    /// Adds the VIP at which a user-defined network's management port receives the clients of a `Local` Service.
    ///
    /// Replies leave through the network's VRF, so it must continue in the host's routes.
    pub(super) fn through_vrf(
        &mut self,
        port: &Port,
        family: Family,
        selection: &Selection,
    ) -> Option<SocketAddr> {
        let network = &self.network.network;
        let is_possible = self.node_ports.vrfs_use_host_routes
            && self.inputs.service.external_policy == TrafficPolicy::Local
            && !network.name.is_default()
            && (network.advertised.default_vrf || !network.advertised.own_vrf)
            && !selection.local.is_empty()
            && selection
                .local
                .iter()
                .all(|backend| network.holds(&model::Prefix::host(backend.ip())));
        let subnet = self
            .inputs
            .networks
            .masquerade_subnets
            .iter()
            .find(|subnet| subnet.family() == family)?;
        let vip = SocketAddr::new(
            subnet.nth(Reserved::HostLocal as u128)?,
            port.node_port.filter(|_| is_possible)?,
        );
        self.vips
            .insert(port.protocol, Role::Switch, vip, selection.local.clone());
        Some(vip)
    }

    /// Whether the host forwards clients on the uplink to pods that must see their addresses. In shared gateway mode, pods reply
    /// to them through the gateway router, so the requests must enter there.
    pub(super) fn forwards_from_uplink(
        &self,
        frontends: &[(Frontend, Kind)],
        selection: &Selection,
    ) -> bool {
        let on_host = |backend: &SocketAddr| self.is_left_to_host(backend);
        let needs_host =
            |(frontend, kind): &(Frontend, Kind)| !self.can_bypass_host(frontend, *kind);
        self.inputs.networks.gateway_mode == GatewayMode::Shared
            && self.uses_management_port()
            && !selection.local.iter().all(on_host)
            && (selection.local.iter().any(on_host) || frontends.iter().any(needs_host))
    }

    pub(super) fn expose(
        &mut self,
        frontend: Frontend,
        kind: Kind,
        selection: &Selection,
        (external, from_host): (SocketAddr, SocketAddr),
    ) -> Exposure {
        let Inputs {
            service, networks, ..
        } = *self.inputs;
        let network = &self.network.network;
        let is_local = service.external_policy == TrafficPolicy::Local;
        let targets = self.host_targets(&selection.local, external);
        let sticky_seconds = service
            .affinity
            .filter(|seconds| *seconds < DEFAULT_AFFINITY && !is_local);
        let is_direct =
            targets.is_empty() && sticky_seconds.is_none() && self.can_bypass_host(&frontend, kind);
        let (protocol, vip) = (frontend.protocol, frontend.address());
        let on_router =
            (is_direct && !is_local).then(|| self.for_router(protocol, &selection.cluster));
        let on_switch = Some(self.for_pods(protocol, &selection.cluster));
        self.vips.add(protocol, vip, on_switch, on_router);
        if is_direct && is_local {
            self.vips
                .insert(protocol, Role::LocalRouter, vip, selection.local.clone());
        }
        let target = targets.first().copied().unwrap_or(external);
        let enters_ovn = targets.is_empty() || targets.contains(&external);
        let is_spread = targets.len() > 1 && self.backend_limit() >= Exposure::SLOTS.into();
        let ranges = service.source_ranges.as_ref();
        let ranges = ranges.filter(|_| kind == Kind::LoadBalancer);
        Exposure {
            frontend,
            is_node_address: networks.host_addresses.contains(&frontend.ip),
            target,
            spread: if is_spread { targets } else { Box::default() },
            sticky: service.affinity.map(|_| external.ip()),
            sticky_seconds,
            host_target: (from_host != target).then_some(from_host),
            via_management_port: self.uses_management_port() && enters_ovn,
            keeps_client: None,
            mark: (!network.name.is_default()).then(|| plan_node::kernel::mark(network.id)),
            direct: is_direct.then_some(network.id),
            sources: ranges.map(|ranges| sources::admitted(ranges, frontend.ip, networks)),
        }
    }

    /// Whether the bridge may send a frontend's traffic from the uplink to the gateway router.
    ///
    /// Those flows are stateless, so on an ephemeral port of the node they would also capture replies to its own connections.
    fn can_bypass_host(&self, frontend: &Frontend, kind: Kind) -> bool {
        let networks = self.inputs.networks;
        let is_safe = kind == Kind::NodePort || frontend.port < FIRST_EPHEMERAL_PORT;
        let is_virtual =
            kind == Kind::LoadBalancer && !self.cluster.internal_ips.contains(&frontend.ip);
        let is_shared =
            self.on_bridge(frontend.ip) || self.cluster.node_addresses.contains(&frontend.ip);
        networks.gateway_mode == GatewayMode::Shared
            && self.arrives_on_uplink(frontend.ip)
            && (!is_shared || is_safe || is_virtual)
    }

    /// Whether the address is the bridge's, or routed to it.
    fn arrives_on_uplink(&self, ip: IpAddr) -> bool {
        self.on_bridge(ip) || !self.inputs.networks.host_addresses.contains(&ip)
    }

    /// Replies from the host do not pass through OVN, so only the host can keep the client's address for its own endpoints.
    pub(super) fn is_left_to_host(&self, backend: &SocketAddr) -> bool {
        self.inputs.service.external_policy == TrafficPolicy::Local
            && self.inputs.networks.host_addresses.contains(&backend.ip())
    }

    /// The DNAT target for each local endpoint, or nothing if all are pods. `external` leads to the pods.
    fn host_targets(&self, local: &Backends, external: SocketAddr) -> Box<[SocketAddr]> {
        let mut targets: Vec<SocketAddr> = local.iter().copied().collect();
        targets.retain(|backend| self.is_left_to_host(backend));
        if !targets.is_empty() {
            targets.resize(local.len().min(Exposure::SLOTS.into()), external);
        }
        targets.into()
    }

    /// If replies to a client's own address leave through the management port, its requests must enter there.
    pub(super) fn uses_management_port(&self) -> bool {
        self.inputs.service.external_policy == TrafficPolicy::Local
            && self.network.network.name.is_default()
    }
}
