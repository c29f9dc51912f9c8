//! What OVN_Northbound shows of OVN-Kubernetes in adopt mode.
//! In: what `ovn::north` read. Out: plain values for `plan_node::adopt`. Invariant: they hold findings, not conclusions.
//! Not here: reading them, and what follows from them.

/// The features of OVN-Kubernetes that affect all networks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Features {
    /// `NB_Global.ipsec`: OVN encrypts its tunnels.
    pub ipsec: bool,
    /// OVN-Kubernetes has created a router.
    pub routers: bool,
    /// The Address_Set `advertised-network-subnets` exists. With `enable-route-advertisements`, OVN-Kubernetes creates it at
    /// startup, before any router. It never deletes it.
    pub advertised_set: bool,
    /// That Address_Set is not empty.
    pub advertised_subnets: bool,
}

/// What was found of a network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Signs {
    /// Its cluster router is there.
    pub router: bool,
    /// The management port's Logical_Switch_Port is there.
    pub port: bool,
    /// A route of the cluster router leads to another node over tunnels (`external_ids:ic-node`).
    pub tunnels: bool,
    /// A NAT row is of a network without an overlay, as OVN-Kubernetes makes it in shared gateway mode where it translates.
    pub no_overlay_snat: bool,
    /// The gateway router leads to the node's subnet of the network alone, as OVN-Kubernetes has it where the network is without an
    /// overlay; over tunnels it leads to the whole network.
    pub own_subnet_route: bool,
    /// OVN-Kubernetes advertises the network by BGP: its subnets are in the set of those that it does.
    pub advertised: bool,
    /// Rows of a topology that noverlay built itself.
    pub built: bool,
    /// Gateway routers are bound to more than one chassis (`options:chassis`): the zone has several nodes.
    pub several_nodes: bool,
}
