//! The traffic that the fast path may carry. No I/O.

use model::Prefix;
use model::gateway::GatewayMode;
use model::names::management_device;
use plan_node::adopt::steps::Step;
use plan_node::{Plan, Snapshot};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    /// The management port.
    pub(super) port: String,
    /// The default network's cluster subnets.
    pub(super) ranges: Vec<Prefix>,
    pub(super) own: Vec<Prefix>,
    pub(super) peers: Vec<Prefix>,
    pub(super) forwarding: Option<plan_node::adopt::signs::Forwarding>,
    pub(super) is_adopt_mode: bool,
}

impl Scope {
    /// `None` unless the host forwards pod-to-pod traffic without tracking it.
    pub(crate) fn of(snapshot: &Snapshot, plan: &Plan) -> Option<Self> {
        let (name, view) = snapshot.here().find(|(name, _)| name.is_default())?;
        let (node, step) = (view.node, plan.steps.get(name));
        let is_untracked = match step {
            Some(step) => matches!(step, Step::Ready | Step::Steering),
            None => node.mode == GatewayMode::Local && plan.has_pod_bypass(),
        };
        let probes = plan.probing.get(name).filter(|_| is_untracked)?;
        Some(Self {
            port: management_device(view.share.network.id),
            ranges: view.share.network.prefixes().collect(),
            forwarding: Some(probes.forwarding.clone()),
            peers: probes.owners.keys().copied().collect(),
            is_adopt_mode: step.is_some(),
            own: view.share.host_subnets.clone(),
        })
    }
}
