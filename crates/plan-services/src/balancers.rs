//! Groups a Service's VIPs into as few `Load_Balancer` rows as their options allow. Most Services need one row.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use model::ObjectKey;
use pod_network::Networks;

use crate::backends::Backends;
use crate::input::{Protocol, Service};

/// The largest `affinity_timeout` that OVN accepts, in seconds.
const MAX_AFFINITY: u32 = 65_535;
/// The offset in the masquerade subnet of the source address of a pod that reaches itself.
const HAIRPIN: u128 = 5;

/// The datapaths of a network that a row applies to. Each has one `Load_Balancer_Group`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Placement {
    /// The node switch and the gateway router.
    Both,
    /// The node switch.
    Switch,
    /// The gateway router.
    Router,
}

/// Distinguishes the rows of one Service and protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// VIPs with the same backends on the switch and the router.
    Common,
    /// Other VIPs on the switch.
    Switch,
    /// Other VIPs on the router.
    Router,
    /// VIPs on the router that keep the client's address.
    LocalRouter,
}

impl Role {
    /// Where the row applies.
    #[must_use]
    pub fn placement(self) -> Placement {
        match self {
            Self::Common => Placement::Both,
            Self::Switch => Placement::Switch,
            Self::Router | Self::LocalRouter => Placement::Router,
        }
    }

    fn suffix(self) -> &'static str {
        match self {
            Self::Common => "cluster",
            Self::Switch => "switch",
            Self::Router => "router",
            Self::LocalRouter => "local_router",
        }
    }
}

/// A `Load_Balancer` row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadBalancer {
    /// Column `name`.
    pub name: String,
    /// Column `protocol`.
    pub protocol: Protocol,
    /// Which of the Service's rows this is.
    pub role: Role,
    /// Column `vips`. A VIP without backends rejects connections.
    pub vips: BTreeMap<SocketAddr, Backends>,
    /// Column `options`.
    pub options: BTreeMap<&'static str, String>,
}

/// The VIPs of one Service.
#[derive(Debug, Default)]
pub(crate) struct Vips(BTreeMap<(Protocol, Role), BTreeMap<SocketAddr, Backends>>);

impl Vips {
    pub(crate) fn insert(&mut self, protocol: Protocol, role: Role, vip: SocketAddr, to: Backends) {
        self.0.entry((protocol, role)).or_default().insert(vip, to);
    }

    /// Adds a VIP to the switch, the router or both.
    pub(crate) fn add(
        &mut self,
        protocol: Protocol,
        vip: SocketAddr,
        switch: Option<Backends>,
        router: Option<Backends>,
    ) {
        let rows = if switch == router {
            [(Role::Common, switch), (Role::Router, None)]
        } else {
            [(Role::Switch, switch), (Role::Router, router)]
        };
        for (role, backends) in rows {
            if let Some(backends) = backends {
                self.insert(protocol, role, vip, backends);
            }
        }
    }

    pub(crate) fn into_rows(
        self,
        key: &ObjectKey,
        service: &Service,
        networks: &Networks,
    ) -> Vec<LoadBalancer> {
        let row = |((protocol, role), vips): ((Protocol, Role), _)| LoadBalancer {
            name: format!("Service_{key}_{protocol}_{}", role.suffix()),
            protocol,
            role,
            vips,
            options: options(service, networks, protocol, role),
        };
        self.0.into_iter().map(row).collect()
    }
}

fn options(
    service: &Service,
    networks: &Networks,
    protocol: Protocol,
    role: Role,
) -> BTreeMap<&'static str, String> {
    let subnets = networks.masquerade_subnets.iter();
    let hairpin = subnets.filter_map(|subnet| Some(subnet.nth(HAIRPIN)?.to_string()));
    let mut options = BTreeMap::from([
        ("hairpin_snat_ip", hairpin.collect::<Vec<_>>().join(" ")),
        ("neighbor_responder", "none".to_owned()),
        ("reject", "true".to_owned()),
    ]);
    if protocol == Protocol::Udp {
        // UDP has no handshake that would move a client away from a removed backend.
        options.insert("ct_flush", "true".to_owned());
    }
    if role == Role::LocalRouter {
        options.insert("skip_snat", "true".to_owned());
    }
    if let Some(seconds) = service.affinity {
        options.insert("affinity_timeout", seconds.min(MAX_AFFINITY).to_string());
    }
    options
}
