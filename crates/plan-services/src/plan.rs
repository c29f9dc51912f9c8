//! Combines a Service's frontends and backends into its plan.

mod chained;
mod external;
mod on_host;
mod other_nodes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;

use model::address::Family;
use model::problem::Problem;
use plan_node::Reserved;
use pod_network::NodeNetwork;

pub use self::on_host::OnHost;
use crate::aliases::{self, Aliases};
use crate::backends::{self, Backends, Selection, Targets};
use crate::balancers::{LoadBalancer, Role, Vips};
use crate::cluster::Cluster;
use crate::context::Inputs;
use crate::frontends::{self, Frontend, Kind};
use crate::host::{HealthCheck, HostPlan};
use crate::input::{Port, Protocol};
use crate::limits::{self, MAX_BACKENDS, MAX_FRONTENDS, MAX_PROBLEMS, MAX_SLICE_ENTRIES};
use crate::node_ports::{NodePort, NodePorts};
use crate::other_networks::{self, OtherNetworks};
use crate::sources::{self, PodFilter};

const TOO_LARGE: &str = "ServiceTooLarge";

/// The desired state of one Service on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// Its rows.
    pub load_balancers: Vec<LoadBalancer>,
    /// Its entries on the host.
    pub host: HostPlan,
    /// Its ACLs on the node switch.
    pub pod_filter: PodFilter,
    /// The parts of it that are ignored, and why.
    pub problems: BTreeSet<Problem>,
}

/// The result of [`plan_service`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ServicePlan {
    /// The state on the Service's own network.
    pub plan: Plan,
    /// The other networks' switches, if an endpoint is not a pod of the Service's network. They depend on all other frontends.
    pub other_networks: Option<OtherNetworks>,
    /// The host's shortcuts.
    pub on_host: OnHost,
    /// The node ports that have VIPs only for [`NodePorts::first_use`]. Pods must not reach them without a VIP, on the Service's
    /// network and on those of `other_networks`.
    pub deferred: BTreeSet<NodePort>,
}

/// What a Service is planned from.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Request<'a> {
    /// The Service, its endpoints and the node.
    pub inputs: &'a Inputs<'a>,
    /// The primary network of its namespace.
    pub network: &'a NodeNetwork,
    /// The zone, and the addresses of the nodes and the API server.
    pub cluster: &'a Cluster,
    /// The node ports of other nodes, which are balanced for this node's pods.
    pub node_ports: &'a NodePorts,
    /// Whether the host may choose endpoints itself. Its own firewall could drop the packets that take that path.
    pub host_chooses: bool,
}

impl<'a> Request<'a> {
    /// Without a zone, and without knowledge of other machines.
    #[must_use]
    pub fn new(inputs: &'a Inputs<'a>, network: &'a NodeNetwork) -> Self {
        static EMPTY: LazyLock<(Cluster, NodePorts)> = LazyLock::new(Default::default);
        Self {
            inputs,
            network,
            cluster: &EMPTY.0,
            node_ports: &EMPTY.1,
            host_chooses: false,
        }
    }
}

/// Plans a Service.
#[must_use]
pub fn plan_service(request: Request<'_>) -> ServicePlan {
    let Request {
        inputs,
        network,
        cluster,
        node_ports,
        host_chooses,
    } = request;
    let Inputs {
        service, networks, ..
    } = *inputs;
    let external = frontends::external(service, networks);
    let internal = limits::internal_frontends(service);
    let mut planner = Planner {
        inputs,
        network,
        cluster,
        node_ports,
        targets: Targets::new(inputs.slices),
        runs_on_nodes: Planner::runs_on_nodes(inputs, node_ports),
        frontends: internal + external.len(),
        vips: Vips::new(service),
        plan: Plan::default(),
        host_chooses,
        on_host: OnHost::default(),
        deferred: BTreeSet::new(),
    };
    planner.check();
    planner.check_size();
    if internal > MAX_FRONTENDS {
        return ServicePlan {
            plan: planner.plan,
            ..ServicePlan::default()
        };
    }
    planner.ports(external);
    let excess = planner.close_excess_node_ports();
    let Planner {
        vips,
        mut plan,
        on_host,
        deferred,
        ..
    } = planner;
    plan.load_balancers = vips.into_rows(inputs.key, networks);
    let filter = |on: &NodeNetwork| sources::pod_filter(&plan.host.exposures, on).or(&excess);
    let others = other_networks::plan(inputs, network, &plan.load_balancers, filter);
    plan.pod_filter = filter(network);
    plan.host.health_check = service.health_check_port.map(|port| HealthCheck {
        port,
        local_endpoints: backends::local_ready(inputs, network),
    });
    ServicePlan {
        plan,
        other_networks: others,
        on_host,
        deferred,
    }
}

struct Planner<'a> {
    inputs: &'a Inputs<'a>,
    network: &'a NodeNetwork,
    cluster: &'a Cluster,
    node_ports: &'a NodePorts,
    targets: Targets<'a>,
    runs_on_nodes: bool,
    /// The number of frontends, including cluster IPs.
    frontends: usize,
    vips: Vips<'a>,
    plan: Plan,
    host_chooses: bool,
    on_host: OnHost,
    deferred: BTreeSet<NodePort>,
}

impl Planner<'_> {
    fn report(&mut self, reason: &'static str, message: String) {
        let problems = &mut self.plan.problems;
        if problems.iter().filter(|p| p.reason == reason).count() < MAX_PROBLEMS {
            let subject = format!("Service/{}", self.inputs.key);
            problems.insert(Problem::new(subject, reason, message));
        }
    }

    fn check_size(&mut self) {
        let service = self.inputs.service;
        let count = limits::frontends(service, self.inputs.networks);
        if count > MAX_FRONTENDS {
            let effect = if limits::internal_frontends(service) > MAX_FRONTENDS {
                "the Service is ignored"
            } else {
                "only its cluster IPs work"
            };
            let message = format!(
                "spec: {count} combinations of port, address and source range exceed the limit of {MAX_FRONTENDS}, so {effect}; split the Service"
            );
            self.report(TOO_LARGE, message);
        }
        if self.targets.entries > MAX_SLICE_ENTRIES {
            let message = format!(
                "its EndpointSlices have more than {MAX_SLICE_ENTRIES} combinations of port and endpoint, and the rest is ignored; split the Service"
            );
            self.report(TOO_LARGE, message);
        }
    }

    fn select(&mut self, port: &Port, family: Family) -> Selection {
        let address = |endpoint: &_| backends::address(self.inputs, self.network, endpoint);
        let zone = self.cluster.zone.as_deref();
        let mut selection = self.targets.select(port, family, zone, address);
        self.report_fabric_ports(port.protocol, &selection.cluster);
        self.report_chained(port.protocol, &selection.cluster);
        // With affinity, Open vSwitch hashes only the client's address, and all nodes must agree.
        if self.inputs.service.affinity.is_none() {
            selection.keep_window(
                &self.cluster.internal_ips,
                &self.inputs.networks.host_addresses,
            );
        }
        let limit = self.backend_limit();
        if selection.truncate(limit, self.inputs.networks.node.as_str()) {
            let message = format!(
                "its combinations of port, address and endpoint exceed the limit of {MAX_BACKENDS}, so each node uses only {limit} endpoints; use fewer ports or addresses"
            );
            self.report(TOO_LARGE, message);
        }
        selection
    }

    /// The most backends of one frontend.
    fn backend_limit(&self) -> usize {
        MAX_BACKENDS / self.frontends.max(1)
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
                    "spec.clusterIPs: {ip} is outside [kubernetes] service-cidrs ({}), so hosts cannot reach it; set service-cidrs to the API server's Service CIDRs. ServiceCIDR objects are added unless they overlap pod or node addresses",
                    ranges.join(",")
                );
                self.report("ServiceOutOfRange", message);
            }
        }
    }

    fn owns(&mut self, frontend: &Frontend, kind: Kind) -> bool {
        let Inputs { claims, key, .. } = *self.inputs;
        if let Some(user) = self.cluster.reserves(frontend, kind) {
            let message = format!(
                "{}: {frontend} is ignored because it is reserved for {user}; choose another address or port",
                kind.field()
            );
            self.report("ReservedPort", message);
            return false;
        }
        let owner = self.node_ports.owner(frontend).or(claims.owner(frontend));
        let Some(owner) = owner.filter(|owner| *owner != key) else {
            return true;
        };
        let message = format!(
            "{}: {frontend} is ignored because Service {owner} uses it; choose another address or port",
            kind.field()
        );
        self.report("AddressConflict", message);
        false
    }

    /// Plans all ports, each with the external frontends that the Service owns.
    fn ports<'p>(&mut self, external: impl IntoIterator<Item = (Frontend, (Kind, &'p Port))>) {
        let service = self.inputs.service;
        let mut by_port: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (frontend, (kind, port)) in external {
            if self.owns(&frontend, kind) {
                let key = (port.protocol, port.port, Family::of(frontend.ip));
                by_port.entry(key).or_default().push((frontend, kind));
            }
        }
        for (port, aliases) in service.ports.iter().zip(aliases::allocate(service)) {
            for cluster_ip in &service.cluster_ips {
                let frontends =
                    by_port.remove(&(port.protocol, port.port, Family::of(*cluster_ip)));
                self.port(port, (*cluster_ip, aliases), &frontends.unwrap_or_default());
            }
        }
    }

    /// Plans one port in one family.
    fn port(
        &mut self,
        port: &Port,
        (cluster_ip, aliases): (IpAddr, Aliases),
        frontends: &[(Frontend, Kind)],
    ) {
        let service = self.inputs.service;
        let selection = self.select(port, Family::of(cluster_ip));
        let [internal, external, from_host] = [port.port, aliases.external, aliases.cluster]
            .map(|port| SocketAddr::new(cluster_ip, port));
        let backends = selection.of(service.internal_policy);
        let on_router = Some(self.for_router(port.protocol, backends));
        let on_switch = Some(self.for_pods(port.protocol, backends));
        self.vips.add(port.protocol, internal, on_switch, on_router);
        if frontends.is_empty() {
            return;
        }
        self.other_nodes(port, Family::of(cluster_ip), &selection);
        self.plan_on_host(frontends, &selection);
        let keeps_client = external != internal && self.forwards_from_uplink(frontends, &selection);
        if external != internal {
            let mut backends = selection.of(service.external_policy).clone();
            backends.retain(|backend| !self.is_left_to_host(backend));
            if keeps_client {
                self.vips
                    .insert(port.protocol, Role::LocalRouter, external, backends.clone());
            }
            let on_router = (!keeps_client).then(|| self.for_router(port.protocol, &backends));
            let on_switch = self
                .uses_management_port()
                .then(|| self.for_pods(port.protocol, &backends));
            self.vips.add(port.protocol, external, on_switch, on_router);
        }
        if from_host != internal && from_host != external {
            let on_router = Some(self.for_router(port.protocol, &selection.cluster));
            self.vips.add(port.protocol, from_host, None, on_router);
        }
        let through_vrf = self.through_vrf(port, Family::of(cluster_ip), &selection);
        for (frontend, kind) in frontends {
            let mut exposure = self.expose(*frontend, *kind, &selection, (external, from_host));
            exposure.keeps_client = keeps_client.then_some(external).or(through_vrf);
            self.plan.host.exposures.push(exposure);
        }
    }

    fn on_bridge(&self, ip: IpAddr) -> bool {
        let mut addresses = self.inputs.networks.bridge_addresses.iter();
        addresses.any(|address| address.ip == ip)
    }

    /// The gateway router shares the bridge's addresses, so it reaches the host at the host's masquerade address.
    fn for_router(&self, protocol: Protocol, backends: &Backends) -> Backends {
        let translate = |backend: &SocketAddr| {
            let mut subnets = self.inputs.networks.masquerade_subnets.iter();
            let subnet = subnets.find(|subnet| subnet.family() == Family::of(backend.ip()));
            let host = subnet.filter(|_| self.on_bridge(backend.ip()));
            let host = host.and_then(|subnet| subnet.nth(Reserved::Host as u128));
            host.map_or(*backend, |ip| SocketAddr::new(ip, backend.port()))
        };
        backends
            .iter()
            .filter(|backend| !self.would_impersonate_node(protocol, backend))
            .map(translate)
            .collect()
    }
}
