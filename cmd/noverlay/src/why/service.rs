//! Selects a Service's endpoints for one client, with the node-agent's decoder and planner.
//! In: a frontend, a client, a port and an IP family. Out: the endpoints, and a check that names missing or unready ones.
//! Invariant: a check without endpoints never allows the connection.
//! Not here: policies and routes on the way to the endpoints (`connection`).

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use agent_services::decode;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use model::{Family, NetworkName};
use plan_services::{Slice, TrafficPolicy};

use super::answer::listed;
use super::endpoint::{self, Endpoint};
use super::flow::{Check, Port};
use super::frontend::{Entry, Frontend};
use super::real_ends;
use crate::diagnosis::node_ports::{self, PROXY_NAME};
use crate::snapshot::Snapshot;

pub(super) const SERVICE: &str = "service";

/// A Service as one node balances it.
pub(super) struct Balancer<'a> {
    snapshot: &'a Snapshot,
    frontend: &'a Frontend<'a>,
    pub(super) node: Option<&'a str>,
    /// The primary network of the Service's namespace.
    pub(super) network: NetworkName,
    policy: TrafficPolicy,
    node_ports: plan_services::NodePorts,
    owners: OnceCell<Vec<Endpoint>>,
    /// The node whose topology hints apply.
    near: Option<&'a str>,
    objects: Vec<&'a EndpointSlice>,
    slices: Vec<Slice>,
    /// The pods of the Service's namespace, by name.
    pods: BTreeMap<String, &'a Pod>,
}

impl<'a> Balancer<'a> {
    pub(super) fn new(
        snapshot: &'a Snapshot,
        frontend: &'a Frontend<'a>,
        client: &'a Endpoint,
    ) -> Self {
        let Frontend { key, service, .. } = frontend;
        let (node, policy) = match &frontend.entry {
            Entry::ClusterIp if client.node().is_some() => (client.node(), service.internal_policy),
            Entry::NodePort(node) if client.node() != Some(node) => {
                (Some(&**node), service.external_policy)
            }
            Entry::ClusterIp | Entry::NodePort(_) | Entry::LoadBalancer | Entry::ExternalIp => {
                (client.node(), TrafficPolicy::Cluster)
            }
        };
        let namespace = Some(key.namespace.clone());
        let objects = Vec::from_iter(snapshot.slices.iter().filter(|slice| {
            slice.metadata.namespace == namespace
                && slice.labels().get(decode::SERVICE_NAME) == Some(&key.name)
        }));
        let pods = snapshot
            .pods
            .iter()
            .filter(|pod| pod.metadata.namespace == namespace);
        let mut networks = pods
            .clone()
            .map(|pod| endpoint::primary_network(snapshot, pod).0);
        let network = networks.find(|network| !network.is_default());
        let network = network.unwrap_or_else(NetworkName::default_network);
        let is_on_switch = client.network() == Some(&network) && policy == TrafficPolicy::Cluster;
        let near = if is_on_switch { client.node() } else { node };
        let slices = objects
            .iter()
            .map(|slice| decode::slice(slice, near.unwrap_or_default()));
        Self {
            snapshot,
            frontend,
            node,
            network,
            policy,
            node_ports: node_ports::index(snapshot),
            owners: OnceCell::new(),
            near,
            slices: slices.collect(),
            objects,
            pods: pods.map(|pod| (pod.name_any(), pod)).collect(),
        }
    }

    /// Why the EndpointSlices do not show where connections go.
    pub(super) fn unsupported(&self) -> Option<String> {
        let Frontend { key, object, .. } = self.frontend;
        if let Some(proxy) = object.labels().get(PROXY_NAME) {
            return Some(format!("the proxy {proxy:?} implements Service {key}"));
        }
        let spec = object
            .spec
            .as_ref()
            .filter(|spec| spec.type_.as_deref() == Some("ExternalName"))?;
        let name = spec.external_name.as_ref()?;
        Some(format!(
            "Service {key} is a DNS alias for {name}; use that host's address"
        ))
    }

    /// Why the node-agent keeps a client from an endpoint that the Service has.
    pub(super) fn refusal(&self, client: &Endpoint, to: &Endpoint, target: Port) -> Option<Check> {
        let key = &self.frontend.key;
        if !super::doubts::is_build_mode(self.snapshot) {
            return None;
        }
        let deny = |cause, problem: String, fix: &str| {
            Check::denied(
                SERVICE,
                cause,
                format!("Service {key} {problem}"),
                fix.to_owned(),
            )
        };
        let label = &to.label;
        if self.is_isolated_from(client) {
            let problem = format!(
                "is in network {}, whose cluster IPs are closed to the pods of other networks",
                self.network
            );
            let fix = "Use a node port, or add a Service of the default network to [default] udn-allowed-default-services.";
            return Some(deny("NetworksIsolated", problem, fix));
        }
        if !self.is_on_switch_of(client) {
            let problem =
                format!("would give the client a node's address on port {target} of {label}");
            let fix = "Connect to the endpoint directly.";
            let is_fabric = plan_services::is_fabric_port(target.protocol, target.number);
            return (to.network().is_none() && is_fabric)
                .then(|| deny("FabricPortDenied", problem, fix));
        }
        let exempt = (to.is_host() && self.owners().iter().all(Endpoint::is_host)).then_some(key);
        if real_ends::is_chained(self.snapshot, &self.node_ports, (to, target), exempt) {
            let problem = format!(
                "lists port {target} of {label}, which is a Service's frontend or a hostPort, so pods do not use that endpoint"
            );
            let fix = "List the server's own address and port in the EndpointSlice.";
            return Some(deny("ChainedEndpoint", problem, fix));
        }
        None
    }

    fn is_isolated_from(&self, client: &Endpoint) -> bool {
        let key = &self.frontend.key;
        let is_listed = |settings: &settings::Settings| settings.allowed_services.contains(key);
        let may_be_open =
            self.network.is_default() && self.snapshot.settings.as_ref().is_none_or(is_listed);
        self.frontend.entry == Entry::ClusterIp
            && client.network().is_some_and(|own| *own != self.network)
            && !may_be_open
    }

    /// Whether the client's own switch balances the frontend. That of another network does if an endpoint is not a pod.
    pub(super) fn is_on_switch_of(&self, client: &Endpoint) -> bool {
        let is_no_pod =
            |owner: &Endpoint| owner.network() != Some(&self.network) && !owner.is_nowhere();
        client.network().is_some_and(|network| {
            *network == self.network
                || self.frontend.entry != Entry::ClusterIp
                    && super::doubts::is_build_mode(self.snapshot)
                    && self.owners().iter().any(is_no_pod)
        })
    }

    /// The pods and hosts behind all ports and families.
    fn owners(&self) -> &[Endpoint] {
        self.owners
            .get_or_init(|| {
                let entries = self.slices.iter().flat_map(|slice| &slice.endpoints);
                entries
                    .filter_map(|entry| self.owner(self.address(entry)?).ok())
                    .collect::<Vec<_>>()
            })
            .as_slice()
    }

    pub(super) fn families(&self) -> BTreeSet<Family> {
        let endpoints = self.slices.iter().flat_map(|slice| &slice.endpoints);
        match self.frontend.addresses.as_slice() {
            [] if endpoints.clone().next().is_none() => Family::ALL.into(),
            [] => endpoints.map(|endpoint| Family::of(endpoint.ip)).collect(),
            addresses => addresses.iter().copied().map(Family::of).collect(),
        }
    }

    /// EndpointSlices list pods by their addresses on the default network.
    fn address(&self, entry: &plan_services::Endpoint) -> Option<IpAddr> {
        let Some(name) = entry.pod.as_ref().filter(|_| !self.network.is_default()) else {
            return Some(entry.ip);
        };
        let (network, addresses) =
            endpoint::primary_network(self.snapshot, self.pods.get(&**name)?);
        let address = addresses
            .into_iter()
            .find(|ip| Family::of(*ip) == Family::of(entry.ip));
        address.filter(|_| network == self.network)
    }

    /// The pod or host that has a backend's address. Networks may overlap, so the Service's own pods come first.
    pub(super) fn owner(&self, address: IpAddr) -> anyhow::Result<Endpoint> {
        let mut entries = self.slices.iter().flat_map(|slice| &slice.endpoints);
        let entry = entries.find(|entry| self.address(entry) == Some(address));
        let pod = entry.and_then(|entry| self.pods.get(entry.pod.as_deref()?));
        match pod.map(|pod| endpoint::of_pod(self.snapshot, pod)) {
            Some(pod) if pod.addresses.contains(&address) => Ok(Endpoint {
                addresses: vec![address],
                ..pod
            }),
            Some(_) | None => endpoint::of_address(self.snapshot, address),
        }
    }

    /// The endpoints of a family that are ready, or terminating but still serving.
    fn serving(&self, family: Family) -> impl Iterator<Item = &plan_services::Endpoint> {
        let all = self.slices.iter().flat_map(|slice| &slice.endpoints);
        all.filter(move |entry| Family::of(entry.ip) == family)
    }

    fn backends(&self, port: Port, family: Family, policy: TrafficPolicy) -> BTreeSet<SocketAddr> {
        if self.frontend.addresses.is_empty() {
            // DNS returns the ready endpoints of a headless Service, and nothing translates the port.
            let ready = self.serving(family).filter(|entry| entry.ready);
            return ready.map(|entry| (entry.ip, port.number).into()).collect();
        }
        let slices = Vec::from_iter(&self.slices);
        let mut nodes = self.snapshot.nodes.iter();
        let node = nodes.find(|node| node.metadata.name.as_deref() == self.near);
        let zone = node.and_then(|node| node.labels().get("topology.kubernetes.io/zone"));
        let scope = (policy, zone.map(String::as_str));
        let select = |port| {
            plan_services::select_backends_in_zone(&slices, port, family, scope, |entry| {
                self.address(entry)
            })
        };
        self.frontend.port(port).map(select).unwrap_or_default()
    }

    fn unready(&self, family: Family) -> BTreeSet<&str> {
        let slices = self
            .objects
            .iter()
            .filter(|slice| slice.address_type == address_type(family));
        let entries = slices.flat_map(|slice| &slice.endpoints);
        let unready =
            entries.filter(|entry| entry.conditions.as_ref().and_then(|c| c.ready) == Some(false));
        let names = unready.filter_map(|entry| {
            let pod = entry.target_ref.as_ref().and_then(|pod| pod.name.as_ref());
            pod.or(entry.addresses.first())
        });
        names.map(String::as_str).collect()
    }

    pub(super) fn select(&self, port: Port, family: Family) -> (Check, BTreeSet<SocketAddr>) {
        let key = &self.frontend.key;
        let backends = self.backends(port, family, self.policy);
        let mut check = if backends.is_empty() {
            let (cause, problem, fix) = self.problem(port, family);
            let fix = format!(
                "{fix}: kubectl -n {} describe service {}",
                key.namespace, key.name
            );
            Check::denied(SERVICE, cause, format!("Service {key} {problem}"), fix)
        } else {
            Check::allowed(
                SERVICE,
                format!("Service {key} sends {port} to {}", listed(&backends)),
            )
        };
        let unready = listed(self.unready(family));
        if !unready.is_empty() {
            check.evidence += &format!("; not ready: {unready}");
        }
        (check, backends)
    }

    /// The cause, the evidence and the fix for a port without backends.
    fn problem(&self, port: Port, family: Family) -> (&'static str, String, &'static str) {
        let (frontend, version) = (self.frontend, address_type(family));
        if !frontend.addresses.is_empty() && frontend.port(port).is_none() {
            let problem = format!("has no port {port}, only {}", listed(frontend.ports()));
            return (
                "ServicePortMissing",
                problem,
                "Use one of its ports, not a targetPort",
            );
        }
        if !self
            .backends(port, family, TrafficPolicy::Cluster)
            .is_empty()
        {
            let field = if frontend.entry == Entry::ClusterIp {
                "internal"
            } else {
                "external"
            };
            let problem = format!(
                "has {field}TrafficPolicy Local and no ready endpoint on {}",
                self.node.unwrap_or_default()
            );
            return (
                "NoLocalEndpoints",
                problem,
                "Run one of its pods on that node, or set the policy to Cluster",
            );
        }
        if self
            .serving(family)
            .any(|entry| entry.ready && self.address(entry).is_some())
        {
            let problem = format!("has ready endpoints, but none has the targetPort of {port}");
            return (
                "TargetPortMissing",
                problem,
                "Compare the targetPort with the pods' port names and protocols",
            );
        }
        if !self.unready(family).is_empty() {
            return (
                "EndpointsNotReady",
                format!("has no ready {version} endpoint"),
                "Check the readiness probes of its pods",
            );
        }
        let problem = format!("has no {version} endpoints: {}", self.selection());
        (
            "NoEndpoints",
            problem,
            "Check that its selector matches running pods",
        )
    }

    fn selection(&self) -> String {
        let selector = self
            .frontend
            .object
            .spec
            .as_ref()
            .and_then(|spec| spec.selector.as_ref());
        let Some(selector) = selector.filter(|labels| !labels.is_empty()) else {
            return "it has no selector, and no EndpointSlice lists any".to_owned();
        };
        let text =
            Vec::from_iter(selector.iter().map(|(key, value)| format!("{key}={value}"))).join(",");
        let selected = self.pods.iter().filter(|(_, pod)| {
            selector
                .iter()
                .all(|(key, value)| pod.labels().get(key) == Some(value))
        });
        match listed(selected.map(|(name, _)| name)).as_str() {
            "" => format!("its selector {text} matches no pod"),
            pods => format!(
                "its selector {text} matches {pods}, but no EndpointSlice has a usable address"
            ),
        }
    }
}

const fn address_type(family: Family) -> &'static str {
    match family {
        Family::V4 => "IPv4",
        Family::V6 => "IPv6",
    }
}
