//! The gateway of a node whose external bridge has no uplink (`[gateway] allow-no-uplink`).
//! In: the Node's InternalIPs and the host's links. Out: a gateway whose next hop is the host.
//! Invariant: a bridge that has an uplink or an address is never treated this way.
//! Not here: the flows and routes that follow from it (`build`).

use std::net::IpAddr;

use model::address::{Family, InterfaceAddr};
use model::gateway::GatewayMode;
use model::names::is_management_device;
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

    pub(super) fn may_lack_uplink(&self) -> bool {
        self.allow_no_uplink && self.config.mode == GatewayMode::Local && !self.config.beside
    }

    /// The addresses that belong to this node alone. Those on `lo` may be anycast addresses, except for an InternalIP.
    pub(super) fn host_addresses<'a>(
        &'a self,
        internal_ips: &'a [IpAddr],
    ) -> impl Iterator<Item = &'a InterfaceAddr> {
        let is_node = move |ip: IpAddr| {
            self.may_lack_uplink() && !ip.is_loopback() && internal_ips.contains(&ip)
        };
        let links = self.links.iter().flatten();
        links
            .filter(|link| !is_management_device(&link.name))
            .flat_map(move |link| {
                let addresses = link.addresses.iter();
                addresses.filter(move |address| link.name != "lo" || is_node(address.ip))
            })
    }

    pub(super) fn lacks_uplink(&self, machine: &Machine) -> bool {
        let is_closed = machine.ports.as_ref().is_some_and(|bridge| {
            let mut kinds = bridge.ports.iter().map(|port| port.kind.as_str());
            kinds.all(|kind| matches!(kind, "internal" | "patch"))
        });
        self.may_lack_uplink() && is_closed && machine.bridge_addresses.is_empty()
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
                "status.addresses: no InternalIP ({}) is on an interface other than the management ports; set the kubelet's --node-ip to such an address",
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
        gateway.routed_links = self.links_of_loopback(&link.name)?;
        Ok(gateway)
    }

    /// The links that carry the node's traffic, if the interface with its address carries none.
    fn links_of_loopback(&self, interface: &str) -> Result<Vec<String>, NotYet> {
        let mut links = self.routed_link_names();
        if links.is_empty() && interface == "lo" {
            let message = "status.addresses: the InternalIP is on lo, and the node has no BGP route that shows its links and their MTU; configure a BGP session that receives a route";
            let subject = format!("Node/{}", self.config.node);
            return Err(NotYet::Unsound(Problem::new(
                subject,
                "NoRoutedLink",
                message,
            )));
        }
        // Some clouds give an ordinary NIC a /32.
        if links.iter().any(|link| link == interface) {
            links.clear();
        }
        Ok(links)
    }
}
