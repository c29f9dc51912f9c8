//! Combines a Service's frontends and backends into its plan.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use model::ObjectKey;
use model::address::Family;
use model::gateway::GatewayMode;
use model::problem::Problem;
use plan_node::Reserved;
use pod_network::{Networks, NodeNetwork};

use crate::backends::{self, Backends, Selection};
use crate::balancers::{LoadBalancer, Role, Vips};
use crate::claims::Claims;
use crate::frontends::{self, Frontend, Kind};
use crate::host::{self, Exposure, HealthCheck, HostPlan};
use crate::input::{Port, Service, Slice, TrafficPolicy};

/// Everything that one Service's plan depends on.
pub struct Inputs<'a> {
    /// The node.
    pub networks: &'a Networks,
    /// The external frontends of all Services, including this one.
    pub claims: &'a Claims,
    /// The Service's namespace and name.
    pub key: &'a ObjectKey,
    /// The Service.
    pub service: &'a Service,
    /// Its EndpointSlices.
    pub slices: &'a [&'a Slice],
    /// Returns the addresses of a pod in the Service's namespace on its primary user-defined network.
    pub pod_addresses: &'a dyn Fn(&str) -> Vec<IpAddr>,
}

/// The desired state of one Service on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// Its rows.
    pub load_balancers: Vec<LoadBalancer>,
    /// Its entries on the host.
    pub host: HostPlan,
    /// The parts of it that are ignored, and why.
    pub problems: BTreeSet<Problem>,
}

/// Plans a Service on `network`, the primary network of its namespace.
#[must_use]
pub fn plan(inputs: &Inputs<'_>, network: &NodeNetwork) -> Plan {
    let Inputs {
        service, networks, ..
    } = *inputs;
    let mut planner = Planner {
        inputs,
        network,
        vips: Vips::new(service),
        plan: Plan::default(),
    };
    planner.check();
    let mut external = frontends::external(service, networks);
    external.retain(|frontend, (kind, _)| planner.owns(frontend, *kind));
    let mut used: BTreeSet<u16> = service.ports.iter().map(|port| port.port).collect();
    for port in &service.ports {
        let needs_alias = service.internal_policy != service.external_policy;
        let alias = needs_alias.then(|| free_port(port.port, &mut used));
        for cluster_ip in &service.cluster_ips {
            let family = Family::of(*cluster_ip);
            let frontends = external
                .iter()
                .filter(|(frontend, (_, of))| *of == port && Family::of(frontend.ip) == family);
            let frontends: Vec<_> = frontends.map(|(at, (kind, _))| (*at, *kind)).collect();
            planner.port(port, (*cluster_ip, alias.flatten()), &frontends);
        }
    }
    let Planner { vips, mut plan, .. } = planner;
    plan.load_balancers = vips.into_rows(inputs.key, networks);
    plan.host.health_check = service.health_check_port.map(|port| HealthCheck {
        port,
        local_endpoints: backends::local_ready(inputs, network),
    });
    plan
}

/// Reserves a second port on the cluster IP for `port`. If the traffic policies differ, the host sends external traffic there.
fn free_port(port: u16, used: &mut BTreeSet<u16>) -> Option<u16> {
    let first = port ^ 0x8000;
    let mut candidates = (0..=u16::MAX).map(|offset| first.wrapping_add(offset));
    candidates.find(|candidate| *candidate != 0 && used.insert(*candidate))
}

struct Planner<'a> {
    inputs: &'a Inputs<'a>,
    network: &'a NodeNetwork,
    vips: Vips<'a>,
    plan: Plan,
}

impl Planner<'_> {
    fn report(&mut self, reason: &'static str, message: String) {
        let subject = format!("Service/{}", self.inputs.key);
        self.plan
            .problems
            .insert(Problem::new(subject, reason, message));
    }

    fn check(&mut self) {
        let Inputs {
            service,
            networks,
            slices,
            ..
        } = *self.inputs;
        for message in &service.invalid {
            self.report("InvalidService", message.clone());
        }
        for message in frontends::rejected(service, networks) {
            self.report("InvalidService", message);
        }
        for message in slices.iter().flat_map(|slice| &slice.invalid) {
            self.report("InvalidEndpointSlice", message.clone());
        }
        let ranges = &networks.service_cidrs;
        for ip in &service.cluster_ips {
            if !ranges.iter().any(|range| range.contains_ip(*ip)) {
                let ranges: Vec<String> = ranges.iter().map(ToString::to_string).collect();
                let message = format!(
                    "spec.clusterIPs: {ip} is outside [kubernetes] service-cidrs ({}), so hosts cannot reach it; set service-cidrs to the API server's Service CIDRs",
                    ranges.join(",")
                );
                self.report("ServiceOutOfRange", message);
            }
        }
    }

    fn owns(&mut self, frontend: &Frontend, kind: Kind) -> bool {
        let Inputs { claims, key, .. } = *self.inputs;
        let Some(owner) = claims.owner(frontend).filter(|owner| *owner != key) else {
            return true;
        };
        let message = format!(
            "{}: {frontend} is ignored because Service {owner} uses it; choose another address or port",
            kind.field()
        );
        self.report("AddressConflict", message);
        false
    }

    /// Plans one port in one family.
    fn port(
        &mut self,
        port: &Port,
        (cluster_ip, alias): (IpAddr, Option<u16>),
        frontends: &[(Frontend, Kind)],
    ) {
        let service = self.inputs.service;
        let selection = Selection::new(self.inputs, self.network, port, Family::of(cluster_ip));
        let internal = SocketAddr::new(cluster_ip, port.port);
        let backends = selection.of(service.internal_policy);
        let on_router = Some(self.for_router(backends));
        self.vips
            .add(port.protocol, internal, Some(backends.clone()), on_router);
        let external = SocketAddr::new(cluster_ip, alias.unwrap_or(port.port));
        if external != internal && !frontends.is_empty() {
            let backends = selection.of(service.external_policy);
            let on_switch = self.uses_management_port().then(|| backends.clone());
            let on_router = Some(self.for_router(backends));
            self.vips.add(port.protocol, external, on_switch, on_router);
        }
        // Like pods, the host reaches all endpoints regardless of the external policy.
        let from_host = match service.internal_policy {
            TrafficPolicy::Cluster => internal,
            TrafficPolicy::Local => external,
        };
        for (frontend, kind) in frontends {
            self.expose(*frontend, *kind, &selection, (external, from_host));
        }
    }

    fn expose(
        &mut self,
        frontend: Frontend,
        kind: Kind,
        selection: &Selection,
        (external, from_host): (SocketAddr, SocketAddr),
    ) {
        let Inputs {
            service, networks, ..
        } = *self.inputs;
        let network = &self.network.network;
        let is_local = service.external_policy == TrafficPolicy::Local;
        let on_host = |ip: IpAddr| networks.host_addresses.contains(&ip);
        // Replies from the host do not pass through OVN, so only the host can keep the client's address for its own endpoints.
        let mut local = selection.local.iter().copied();
        let host_endpoint = local.find(|backend| is_local && on_host(backend.ip()));
        let is_direct = networks.gateway_mode == GatewayMode::Shared
            && host_endpoint.is_none()
            && (self.on_bridge(frontend.ip) || !on_host(frontend.ip));
        let (protocol, vip) = (frontend.protocol, frontend.address());
        let on_router = (is_direct && !is_local).then(|| self.for_router(&selection.cluster));
        self.vips
            .add(protocol, vip, Some(selection.cluster.clone()), on_router);
        if is_direct && is_local {
            self.vips
                .insert(protocol, Role::LocalRouter, vip, selection.local.clone());
        }
        let target = host_endpoint.unwrap_or(external);
        let ranges = service.source_ranges.as_ref();
        let ranges = ranges.filter(|_| kind == Kind::LoadBalancer);
        self.plan.host.exposures.push(Exposure {
            frontend,
            is_node_address: on_host(frontend.ip),
            target,
            host_target: (from_host != target).then_some(from_host),
            via_management_port: self.uses_management_port() && host_endpoint.is_none(),
            mark: (!network.name.is_default()).then(|| plan_node::kernel::mark(network.id)),
            direct: is_direct.then_some(network.id),
            sources: ranges.map(|ranges| host::disjoint(ranges, Family::of(frontend.ip))),
        });
    }

    /// In local gateway mode, replies to a client's own address leave through the management port, so requests must enter there.
    fn uses_management_port(&self) -> bool {
        self.inputs.networks.gateway_mode == GatewayMode::Local
            && self.inputs.service.external_policy == TrafficPolicy::Local
            && self.network.network.name.is_default()
    }

    fn on_bridge(&self, ip: IpAddr) -> bool {
        let mut addresses = self.inputs.networks.bridge_addresses.iter();
        addresses.any(|address| address.ip == ip)
    }

    /// The gateway router shares the bridge's addresses, so it reaches the host at the host's masquerade address.
    fn for_router(&self, backends: &Backends) -> Backends {
        let translate = |backend: &SocketAddr| {
            let mut subnets = self.inputs.networks.masquerade_subnets.iter();
            let subnet = subnets.find(|subnet| subnet.family() == Family::of(backend.ip()));
            let host = subnet.filter(|_| self.on_bridge(backend.ip()));
            let host = host.and_then(|subnet| subnet.nth(Reserved::Host as u128));
            host.map_or(*backend, |ip| SocketAddr::new(ip, backend.port()))
        };
        backends.iter().map(translate).collect()
    }
}
