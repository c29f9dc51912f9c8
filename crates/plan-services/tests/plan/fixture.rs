//! Builds inputs, and prints plans as lines.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::gateway::GatewayMode;
use model::network::Network;
use model::{NetworkName, NodeName, ObjectKey};
use plan_services::{
    Claims, Cluster, Endpoint, Inputs, Plan, Port, Protocol, Service, Slice, SlicePort,
};
use pod_network::{Networks, NodeNetwork};
use testkit::{mk_network, mk_user_network};

pub(crate) fn ips(texts: &[&str]) -> Box<[IpAddr]> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

pub(crate) fn networks() -> Networks {
    let node = NodeName::from("n1");
    let built = |network: Network| {
        let name = network.name.clone();
        let built = NodeNetwork {
            switch: name.switch(&node),
            gateway_router: name.gateway_router(&node),
            management_port: name.management_lsp(&node),
            subnets: Vec::new(),
            gateways: Vec::new(),
            management: Vec::new(),
            join: Vec::new(),
            mtu: 1500,
            network,
        };
        (name, built)
    };
    let red = mk_user_network("red", 3, &["10.20.0.0/16/24"], &["100.65.0.0/16"]);
    Networks {
        built: [mk_network(), red].map(built).into(),
        node,
        chassis: "n1".to_owned(),
        gateway_mode: GatewayMode::Shared,
        bridge_addresses: vec!["172.30.0.1/24".parse().unwrap()],
        host_addresses: ips(&["172.30.0.1"]).into(),
        masquerade_subnets: ["169.254.0.0/17", "fd69::/112"]
            .map(|s| s.parse().unwrap())
            .into(),
        service_cidrs: ["10.96.0.0/16", "fd02::/112"]
            .map(|s| s.parse().unwrap())
            .into(),
        primary: [("tenant".to_owned(), NetworkName::from("red"))].into(),
    }
}

/// A ready endpoint. Addresses in 10.128.1.0/24 and 172.30.0.1 are on this node.
pub(crate) fn ready(ip: &str) -> Endpoint {
    Endpoint {
        ip: ip.parse().unwrap(),
        ready: true,
        local: ip.starts_with("10.128.1.") || ip == "172.30.0.1",
        pod: None,
        hints: None,
    }
}

pub(crate) fn terminating(ip: &str) -> Endpoint {
    Endpoint {
        ready: false,
        ..ready(ip)
    }
}

pub(crate) fn port(name: &str, protocol: Protocol, port: u16, node_port: Option<u16>) -> Port {
    Port {
        name: name.into(),
        protocol,
        port,
        node_port,
    }
}

/// A slice in which the unnamed TCP port is 8080.
pub(crate) fn slice(endpoints: &[Endpoint]) -> Slice {
    let port = SlicePort {
        name: "".into(),
        protocol: Protocol::Tcp,
        port: 8080,
    };
    Slice {
        ports: [port].into(),
        endpoints: endpoints.into(),
        ..Slice::default()
    }
}

pub(crate) struct Case {
    pub(crate) networks: Networks,
    pub(crate) key: ObjectKey,
    pub(crate) service: Service,
    pub(crate) slices: Vec<Slice>,
    pub(crate) pods: BTreeMap<&'static str, Box<[IpAddr]>>,
    pub(crate) claims: Claims,
    pub(crate) cluster: Cluster,
    pub(crate) node_ports: plan_services::NodePorts,
}

impl Case {
    /// `shop/web` at 10.96.0.5:80.
    pub(crate) fn cluster_ip(endpoints: &[Endpoint]) -> Self {
        Self {
            networks: networks(),
            key: ObjectKey::new("shop", "web"),
            service: Service {
                cluster_ips: ips(&["10.96.0.5"]),
                ports: [port("", Protocol::Tcp, 80, None)].into(),
                ..Service::default()
            },
            slices: vec![slice(endpoints)],
            pods: BTreeMap::new(),
            claims: Claims::default(),
            cluster: Cluster::default(),
            node_ports: plan_services::NodePorts::default(),
        }
    }

    /// The same with node port 30080.
    pub(crate) fn node_port(endpoints: &[Endpoint]) -> Self {
        let mut case = Self::cluster_ip(endpoints);
        case.service.ports = [port("", Protocol::Tcp, 80, Some(30080))].into();
        case
    }

    pub(crate) fn plan(&mut self) -> Plan {
        self.whole_plan(false).plan
    }

    pub(crate) fn whole_plan(&mut self, host_chooses: bool) -> plan_services::ServicePlan {
        self.claims
            .update(&self.key, Some(&self.service), &self.networks);
        let inputs = Inputs {
            networks: &self.networks,
            claims: &self.claims,
            key: &self.key,
            service: &self.service,
            slices: &self.slices.iter().collect::<Vec<_>>(),
            pod_addresses: &|name| self.pods.get(name).cloned().unwrap_or_default().into(),
        };
        let network = self.networks.primary_of(&self.key.namespace);
        let built = self.networks.built.get(&network).unwrap();
        let mut request = plan_services::Request::new(&inputs, built);
        (request.cluster, request.node_ports) = (&self.cluster, &self.node_ports);
        request.host_chooses = host_chooses;
        plan_services::plan_service(request)
    }

    /// One line per VIP: protocol, role, VIP and backends.
    pub(crate) fn vips(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for row in self.plan().load_balancers {
            for (vip, backends) in row.vips {
                lines.push(format!(
                    "{} {:?} {vip} {backends:?}",
                    row.protocol, row.role
                ));
            }
        }
        lines
    }

    pub(crate) fn flows(&mut self) -> Vec<String> {
        let exposures = self.plan().host.exposures;
        let flows = exposures.iter().flat_map(|exposure| exposure.flows());
        flows
            .map(|flow| format!("{} {}", flow.matches, flow.actions))
            .collect()
    }

    pub(crate) fn problems(&mut self) -> Vec<String> {
        self.plan()
            .problems
            .iter()
            .map(ToString::to_string)
            .collect()
    }
}
