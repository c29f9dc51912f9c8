//! Keeps a Service from hiding the real ends of a connection behind a node's address.

use std::net::SocketAddr;

use model::{Family, Prefix};

use super::{Planner, TOO_LARGE};
use crate::backends::{self, Backends, Selection};
use crate::balancers::Role;
use crate::frontends::{Frontend, Kind};
use crate::input::{Port, Protocol, TrafficPolicy};
use crate::limits::MAX_NODE_FRONTENDS;
use crate::node_ports::{self, UNRESTRICTED_PORTS, is_fabric_port};
use crate::sources::{PodFilter, any, list};

/// The backends of one Service on all other nodes' addresses together. Each VIP gets at least two.
const BACKENDS: usize = 8192;

impl Planner<'_> {
    /// Adds one port of the other nodes to the switch.
    pub(super) fn other_nodes(&mut self, port: &Port, family: Family, selection: &Selection) {
        let (inputs, nodes, protocol) = (self.inputs, self.node_ports, port.protocol);
        let Some(number) = port.node_port else {
            return;
        };
        let frontends = nodes
            .addresses
            .iter()
            .filter(|(ip, _)| Family::of(**ip) == family);
        let frontends = frontends.map(|(&ip, owners)| {
            let port = number;
            (Frontend { ip, protocol, port }, owners)
        });
        let is_reserved =
            |frontend: &Frontend| self.cluster.reserves(frontend, Kind::NodePort).is_some();
        let used = match (&nodes.first_use, nodes.is_excess(inputs.key)) {
            (_, false) => None,
            (None, true) => return,
            // The ACL would also hold back the packets for the port's real user.
            (Some(_), true)
                if frontends
                    .clone()
                    .any(|(frontend, _)| is_reserved(&frontend)) =>
            {
                None
            }
            (Some(used), true) => Some(used),
        };
        let frontends = Vec::from_iter(frontends.filter(|(frontend, _)| {
            used.is_none_or(|used| used.contains(frontend))
                && inputs.claims.owner(frontend) != Some(inputs.key)
                && !self.network.network.holds(&Prefix::host(frontend.ip))
                && !is_reserved(frontend)
        }));
        self.deferred
            .extend(used.map(|_| (family, protocol, number)));
        let limit = (BACKENDS / (nodes.addresses.len() * inputs.service.ports.len()).max(1)).max(2);
        let mut selection = selection.clone();
        selection.cluster = self.for_pods(protocol, &selection.cluster);
        selection.truncate(limit, inputs.networks.node.as_str());
        let by_node = (inputs.service.external_policy == TrafficPolicy::Local).then(|| {
            let address = |endpoint: &_| backends::address(inputs, self.network, endpoint);
            self.targets
                .by_node(port, family, |ip| nodes.node_of(ip), address)
        });
        for (frontend, owners) in frontends {
            let backends = match &by_node {
                Some(all) => owners
                    .iter()
                    .filter_map(|node| all.get(node))
                    .flatten()
                    .copied()
                    .filter(|backend| !self.is_chained(protocol, *backend))
                    .take(limit)
                    .collect(),
                None => selection.cluster.clone(),
            };
            self.vips
                .insert(protocol, Role::Switch, frontend.address(), backends);
        }
    }

    /// Drops what [`Self::other_nodes`] has no room for, because the other node would hide the pod and the endpoint.
    pub(super) fn close_excess_node_ports(&mut self) -> PodFilter {
        if !self.node_ports.is_excess(self.inputs.key) || self.node_ports.first_use.is_some() {
            return PodFilter::default();
        }
        let is_closed =
            self.node_ports.is_restricted(&self.inputs.key.namespace) || self.targets_fabric_port();
        if !is_closed && !self.node_ports.has_restrictions() {
            return PodFilter::default();
        }
        let pods = if is_closed {
            "pods"
        } else {
            "pods in namespaces with policies"
        };
        let message = format!(
            "spec.ports.nodePort: the namespace exceeds its share of {MAX_NODE_FRONTENDS} combinations of node address and node port, and a policy, an EgressIP or the fabric guard may apply, so {pods} reach these ports only on their own node; use the cluster IP"
        );
        self.report(TOO_LARGE, message);
        let own = Vec::from_iter(
            self.inputs
                .networks
                .host_addresses
                .iter()
                .copied()
                .map(Prefix::host),
        );
        let all = self.to_node_ports(&self.node_ports.cover);
        let mut allowed = self.to_node_ports(&own);
        if !is_closed {
            allowed.extend(
                all.iter()
                    .map(|to| format!("(inport == @{UNRESTRICTED_PORTS} && {to})")),
            );
        }
        PodFilter {
            drop: any(all),
            allow: any(allowed),
        }
    }

    /// One match for each family and protocol.
    fn to_node_ports(&self, prefixes: &[Prefix]) -> Vec<String> {
        let mut terms = Vec::new();
        for family in Family::ALL {
            let to = list(prefixes.iter().filter(|prefix| prefix.family() == family));
            for protocol in [Protocol::Tcp, Protocol::Udp, Protocol::Sctp] {
                let ports = node_ports::ports(self.inputs.service)
                    .filter(|port| (port.0, port.1) == (family, protocol));
                let ports = list(ports.map(|port| port.2));
                if !ports.is_empty() && !to.is_empty() {
                    let (ip, protocol) = (family.ovn_protocol(), protocol.name());
                    // Routed packets are untracked, and may be replies to a client with such a source port.
                    terms.push(format!(
                        "(ct.trk && {ip}.dst == {{{to}}} && {protocol}.dst == {{{ports}}})"
                    ));
                }
            }
        }
        terms
    }

    fn targets_fabric_port(&self) -> bool {
        let mut targets = self.inputs.slices.iter().flat_map(|slice| &slice.ports);
        targets.any(|target| is_fabric_port(target.protocol, target.port))
    }

    /// The gateway router gives every client the node's address, and has no fabric guard.
    pub(super) fn would_impersonate_node(&self, protocol: Protocol, backend: &SocketAddr) -> bool {
        is_fabric_port(protocol, backend.port()) && !backends::is_pod(self.network, backend.ip())
    }

    pub(super) fn report_fabric_ports(&mut self, protocol: Protocol, backends: &Backends) {
        if let Some(backend) = backends
            .iter()
            .find(|backend| self.would_impersonate_node(protocol, backend))
        {
            let message = format!(
                "endpoint {backend}/{protocol} is a host's BGP, BFD or tunnel port, so clients outside the Service's network cannot use it; connect to it directly"
            );
            self.report("ReservedPort", message);
        }
    }
}
