//! The columns of the catalog of causes.
//! Not here: the rows (`catalog`).

/// What the catalog has on one cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The traffic that it concerns.
    pub scope: Scope,
    /// The step that it breaks, unless the evidence shows another.
    pub step: Step,
    /// The part of `noverlay check` that reports it.
    pub area: Area,
    /// Its section in `docs/troubleshooting.md`.
    pub anchor: &'static str,
    /// What an operator should do.
    pub fix: &'static str,
}

/// The traffic that a cause concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// That of a node with any peer, or that of all nodes.
    Node,
    /// That with some peers. The reporting node is at fault.
    SomePeers,
    /// That between two nodes. Either one, or the underlay, may be at fault.
    Pair,
    /// None between pods: the routes work, but for example new pods do not start or a policy is invalid.
    NewPods,
}

/// The steps of `noverlay why`, in the order in which a route travels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// The network is set up on the node.
    Network,
    /// A RouteAdvertisements selects it.
    Advertisement,
    /// FRR is configured to send and accept the subnet.
    FrrConfiguration,
    /// BGP and BFD sessions are up.
    Session,
    /// The kernel has the route.
    KernelRoute,
    /// OVN has applied the route.
    OvnRoute,
    /// Packets get the right source address.
    Snat,
    /// Packets arrive.
    Probe,
}

/// The part of a cluster that a cause is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Area {
    /// The cluster-manager and its configuration.
    Installation,
    /// API objects that cannot be decoded.
    Objects,
    /// The nodes themselves.
    Nodes,
    /// The agents and their reports.
    Reports,
    /// The path between pods, which [`Step`] divides further.
    Routing,
    /// Pod attachments, Services and NetworkPolicies.
    PodNetwork,
}
