//! The gateway of a node whose external bridge has no uplink (`[gateway] allow-no-uplink`).
//! In: the Node's InternalIPs and the host's links. Out: a gateway whose next hop is the host.
//! Invariant: a bridge that has an uplink or an address is never treated this way.
//! Not here: the flows and routes that follow from it (`build`).

use model::address::{Family, InterfaceAddr};
use model::gateway::GatewayMode;
use model::problem::Problem;

use super::{Memory, NotYet};
use crate::snapshot::{GatewayView, Machine, Reserved, of_family};

impl Memory {
    /// Sets whether the bridge may lack an uplink in local gateway mode.
    #[must_use]
    pub fn with_optional_uplink(mut self, allowed: bool) -> Self {
        self.allow_no_uplink = allowed;
        self
    }

    pub(super) fn lacks_uplink(&self, machine: &Machine) -> bool {
        let is_closed = machine.ports.as_ref().is_some_and(|bridge| {
            let mut kinds = bridge.ports.iter().map(|port| port.kind.as_str());
            kinds.all(|kind| matches!(kind, "internal" | "patch"))
        });
        self.allow_no_uplink
            && self.config.mode == GatewayMode::Local
            && !self.config.beside
            && is_closed
            && machine.bridge_addresses.is_empty()
    }

    /// Gives the gateway one address of the host per family: the InternalIP, or else another address of its interface.
    pub(super) fn through_host(
        &self,
        mut gateway: GatewayView,
        machine: &Machine,
    ) -> Result<GatewayView, NotYet> {
        let internal = self.own.iter().flat_map(|node| &node.internal_ips);
        let assigned = internal
            .clone()
            .filter_map(|ip| machine.host_cidrs.iter().find(|a| a.ip == *ip));
        let link = assigned.clone().find_map(|address| {
            let mut links = machine.links.iter().flatten();
            links.find(|link| link.addresses.contains(address))
        });
        let link = link.ok_or_else(|| {
            let listed: Vec<String> = internal.map(ToString::to_string).collect();
            let message = format!(
                "status.addresses: no InternalIP ({}) is on an interface other than lo and the management ports; set the kubelet's --node-ip to such an address",
                listed.join(", ")
            );
            let subject = format!("Node/{}", machine.name);
            NotYet::Unsound(Problem::new(subject, "NoNodeAddress", message))
        })?;
        let others = link
            .addresses
            .iter()
            .filter(|a| machine.host_cidrs.contains(a));
        let candidates = assigned.chain(others).copied();
        let first = |family| {
            candidates
                .clone()
                .find(|a: &InterfaceAddr| Family::of(a.ip) == family)
        };
        gateway.addresses = Family::ALL.into_iter().filter_map(first).collect();
        gateway.next_hops = (self.config.masquerade_subnets.iter())
            .filter(|subnet| of_family(&gateway.addresses, subnet.family()).is_some())
            .filter_map(|subnet| subnet.nth(Reserved::NextHop as u128))
            .collect();
        gateway.host_interface = Some(link.name.clone());
        Ok(gateway)
    }
}
