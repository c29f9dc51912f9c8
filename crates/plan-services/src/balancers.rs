//! Groups a Service's VIPs into as few `Load_Balancer` rows as their options allow. Most Services need one row.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use model::ObjectKey;
use pod_network::Networks;

use crate::backends::Backends;
use crate::input::{DEFAULT_AFFINITY, Protocol, Service};
use crate::limits::DATAPATH_HASH_BACKENDS;

/// The option with the seconds after which the node-agent ends an idle row's affinity. OVN ignores it.
pub const IDLE_TIMEOUT: &str = "noverlay_idle_timeout";

/// The offset in the masquerade subnet of the source address of a pod that reaches itself.
const HAIRPIN: u128 = 5;

/// The datapaths of a network that a row applies to. Each has its own load balancer groups.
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
    /// VIPs on the router that keep the client's address, or have no backends.
    LocalRouter,
    /// VIPs without backends on the switch and the router, if other VIPs have backends.
    Rejecting,
    /// With session affinity: the VIPs on the router that receive traffic from the host.
    FromHost,
}

impl Role {
    /// Where the row applies.
    #[must_use]
    pub fn placement(self) -> Placement {
        match self {
            Self::Common | Self::Rejecting => Placement::Both,
            Self::Switch => Placement::Switch,
            Self::Router | Self::LocalRouter | Self::FromHost => Placement::Router,
        }
    }

    fn suffix(self) -> &'static str {
        match self {
            Self::Common => "cluster",
            Self::Switch => "switch",
            Self::Router => "router",
            Self::LocalRouter => "local_router",
            Self::Rejecting => "reject",
            Self::FromHost => "host",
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
    /// Column `selection_fields`.
    pub selection_fields: &'static [&'static str],
    /// Column `options`.
    pub options: BTreeMap<&'static str, String>,
}

type VipMap = BTreeMap<SocketAddr, Backends>;

/// The VIPs of one Service.
pub(crate) struct Vips<'a> {
    service: &'a Service,
    rows: BTreeMap<(Protocol, Role), VipMap>,
}

impl<'a> Vips<'a> {
    pub(crate) fn new(service: &'a Service) -> Self {
        let rows = BTreeMap::new();
        Self { service, rows }
    }

    pub(crate) fn insert(&mut self, protocol: Protocol, role: Role, vip: SocketAddr, to: Backends) {
        self.rows
            .entry((protocol, role))
            .or_default()
            .insert(vip, to);
    }

    /// Adds a VIP to the switch, the router or both.
    pub(crate) fn add(
        &mut self,
        protocol: Protocol,
        vip: SocketAddr,
        switch: Option<Backends>,
        router: Option<Backends>,
    ) {
        let rows = if switch == router && self.service.affinity.is_none() {
            [(Role::Common, switch), (Role::Router, None)]
        } else if self.service.affinity.is_some() && self.service.cluster_ips.contains(&vip.ip()) {
            [(Role::Switch, switch), (Role::FromHost, router)]
        } else {
            [(Role::Switch, switch), (Role::Router, router)]
        };
        for (role, backends) in rows {
            if let Some(backends) = backends {
                self.insert(protocol, role, vip, backends);
            }
        }
    }

    pub(crate) fn into_rows(mut self, key: &ObjectKey, networks: &Networks) -> Vec<LoadBalancer> {
        self.separate_rejections();
        let row = |((protocol, role), vips): ((Protocol, Role), VipMap)| {
            let mut row = LoadBalancer {
                name: format!("Service_{key}_{protocol}_{}", role.suffix()),
                protocol,
                role,
                options: options(networks, protocol, role, &vips),
                vips,
                selection_fields: &[],
            };
            if row
                .vips
                .values()
                .any(|to| to.len() > DATAPATH_HASH_BACKENDS)
            {
                row.selection_fields = &["ip_src", "tp_src"];
            }
            set_affinity(&mut row, self.service.affinity);
            row
        };
        self.rows.into_iter().map(row).collect()
    }

    /// The router would SNAT its own rejections, so VIPs without backends need a row with `skip_snat`.
    ///
    /// If a row has no backends at all, it gets that option itself, and the first endpoint does not move any VIP.
    fn separate_rejections(&mut self) {
        let mut moved = Vec::new();
        for ((protocol, role), vips) in &mut self.rows {
            let target = match role {
                Role::Common => Role::Rejecting,
                Role::Router | Role::FromHost => Role::LocalRouter,
                Role::Switch | Role::LocalRouter | Role::Rejecting => continue,
            };
            if !rejects_all(vips) {
                let empty = vips.extract_if(.., |_, backends| backends.is_empty());
                moved.extend(empty.map(|(vip, _)| (*protocol, target, vip)));
            }
        }
        for (protocol, role, vip) in moved {
            self.insert(protocol, role, vip, Backends::new());
        }
    }
}

fn rejects_all(vips: &VipMap) -> bool {
    vips.values().all(Backends::is_empty)
}

fn options(
    networks: &Networks,
    protocol: Protocol,
    role: Role,
    vips: &VipMap,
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
    if role == Role::LocalRouter || (role != Role::Switch && rejects_all(vips)) {
        options.insert("skip_snat", "true".to_owned());
    }
    options
}

/// The client's address is hashed. OVN's own affinity drops the packet that it learns from, and its retransmissions.
fn set_affinity(row: &mut LoadBalancer, timeout: Option<u32>) {
    match (timeout, row.role) {
        (None, _) => {}
        (Some(seconds @ ..DEFAULT_AFFINITY), Role::Switch) => {
            row.options.insert(IDLE_TIMEOUT, seconds.to_string());
            row.selection_fields = &["eth_src", "ip_src"];
        }
        // `ip_src` covers only IPv4, and a pod's MAC address identifies it in both families. For traffic that the host
        // forwards, the bridge puts a hash of the client's address there.
        (Some(_), Role::Switch | Role::FromHost) => row.selection_fields = &["eth_src", "ip_src"],
        (Some(_), _) => row.selection_fields = &["ip_src"],
    }
}
