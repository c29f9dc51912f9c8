//! The steps between a pod and a host outside the cluster.
//! In: the pod's end and the external address. Out: both directions.
//! Invariant: the delivery is unknown, because no probe leaves the cluster, unless noverlay itself drops the connection.
//! Not here: EgressIPs (`egress`), EgressFirewalls and external gateways.

use std::net::IpAddr;

use api::frr_configuration::Neighbor;
use model::Cause;
use model::gateway::GatewayMode;

use super::Section;
use super::answer::{Delivery, Direction, Step, StepName, StepState};
use super::network::Carrier;
use super::sessions;
use super::walk::{Context, End};

const UNKNOWN: Delivery = Delivery::Unknown("no probe leaves the cluster");

impl Context<'_> {
    fn external_route_in_ovn(&self, node: &str, router: &str) -> Step {
        let (step, settings) = (StepName::OvnRoute, self.snapshot.settings.as_ref());
        if settings.is_some_and(|settings| settings.gateway.mode == GatewayMode::Local) {
            return step.skipped("in local gateway mode, the host routes external traffic");
        }
        step.unknown("NodeRoutes covers only pod subnets")
            .run_on(node, &format!("ovn-nbctl lr-route-list {router}"))
    }

    /// The direction out of the cluster, and the one into it.
    pub(super) fn external(&self, end: &End<'_>, address: &str) -> [Direction; 2] {
        let (label, name) = (&*end.endpoint.label, end.name);
        let network = StepName::Network.passed(format!(
            "network {}: {}; {address} is in no pod subnet and on no node",
            self.network.name,
            end.describe()
        ));
        let route = StepName::KernelRoute.unknown("NodeRoutes covers only pod subnets");
        let router = format!("GR_{}{name}", self.network.name.scope());
        let probe = StepName::Probe.unknown("no probe leaves the cluster");
        let (egress, exit) = (self.egress_ip(end), self.exit_node(end));
        let sent = egress
            .as_ref()
            .filter(|step| step.has_failed())
            .map_or(UNKNOWN, |_| Delivery::Lost);
        let (lookup, skipped) = match self.network.evpn {
            Some(_) => (
                "show vrf VRF match",
                "the fabric must advertise the host over EVPN",
            ),
            None => ("get", "the default route suffices"),
        };
        let outbound = [
            network.clone(),
            route.run_on(
                exit.unwrap_or(name),
                &format!("ip route {lookup} {address}"),
            ),
            match exit {
                Some(exit) => StepName::OvnRoute.skipped(format!("the host of {exit} routes it")),
                None => self.external_route_in_ovn(name, &router),
            },
            egress
                .clone()
                .unwrap_or_else(|| self.outbound_snat(end, &router)),
            probe.fix(format!("In a pod on {name}, run: ping -c 3 {address}")),
        ];
        let admission = self.admission(end, network);
        let delivery = if admission.has_failed() {
            Delivery::Lost
        } else {
            UNKNOWN
        };
        let mut inbound = vec![admission];
        let otherwise = if egress.is_some() {
            "replies go to the source address of the step snat"
        } else if self.network.outbound_snat == Some(true) {
            "replies go to the node's address"
        } else {
            "the routers outside the cluster decide"
        };
        if egress.is_none() {
            inbound.extend(self.advertised_to_routers(end));
        }
        [
            Direction::new((label, address), &outbound, skipped, sent),
            Direction::new((address, label), &inbound, otherwise, delivery),
        ]
    }

    /// The inbound step `network`. In adopt mode, replies always pass, but new connections need external access.
    fn admission(&self, end: &End<'_>, passed: Step) -> Step {
        let is_guarded = self.is_adopt_mode
            && self.network.carrier == Carrier::NoOverlay
            && end.node.routes.is_some();
        if !(self.is_inbound && is_guarded) {
            return passed;
        }
        let (step, evidence) = (passed.step, passed.evidence);
        let closed = |why: String| {
            step.failed(
                Cause::ExternalAccessDisabled.name(),
                format!("{evidence}; {why}"),
            )
        };
        match self.external_access() {
            Some(Ok(true)) => step.passed(format!("{evidence}; external access is enabled")),
            Some(Ok(false)) => closed(format!(
                "external access is disabled, so {} drops new connections",
                end.name
            )),
            Some(Err(problem)) => closed(problem),
            None => step
                .unknown(format!(
                    "{evidence}; no object shows whether external access is enabled"
                ))
                .fix("Pass the configuration file with --config."),
        }
    }

    /// The network's setting, if it can be read.
    fn external_access(&self) -> Option<Result<bool, String>> {
        if self.network.name.is_default() {
            return Some(Ok(self.snapshot.settings.as_ref()?.external_access));
        }
        let mut all = self.snapshot.networks.iter().map(api::read_cudn);
        Some(
            all.find(|cudn| cudn.network_name() == self.network.name)?
                .external_access(),
        )
    }

    fn outbound_snat(&self, end: &End<'_>, router: &str) -> Step {
        let (step, name) = (StepName::Snat, end.name);
        match self.network.outbound_snat {
            Some(true) => step.passed(format!(
                "outbound SNAT is enabled, so the host sees the address of {name}"
            )),
            Some(false) => step.passed(
                "outbound SNAT is disabled, so the host sees the pod's address and needs a route to it",
            ),
            None => step
                .unknown("no object shows whether outbound SNAT is enabled")
                .run_on(name, &format!("ovn-nbctl lr-nat-list {router}")),
        }
    }

    /// Whether routers learn the pod's subnet. Replies depend on that only without SNAT.
    fn advertised_to_routers(&self, end: &End<'_>) -> Vec<Step> {
        let nodes = self.snapshot.nodes.iter().map(api::decode_node);
        let nodes: Vec<IpAddr> = nodes.flat_map(|node| node.own_addresses()).collect();
        let is_router = |neighbor: &Neighbor| {
            let address = neighbor.address.as_deref().and_then(|a| a.parse().ok());
            address.is_none_or(|address| !nodes.contains(&address))
        };
        let mut configured = self.advertising(end, is_router);
        let routers = self.sessions(end, |session| session.peer.is_none());
        let session = sessions::judge(end, &routers);
        let border =
            (configured.has_failed() || session.has_failed()).then(|| self.through_border(end));
        if let Some(steps) = border.flatten() {
            let mut all = vec![self.diagnosed_advertisement()];
            all.extend(steps);
            return if self.is_inbound {
                all
            } else {
                self.for_replies(all)
            };
        } else if configured.has_failed() {
            configured.evidence += " to a router";
            let fix = "Peer with your routers, give them static routes, or enable outbound SNAT.";
            configured = configured.fix(fix).docs(Section::EXTERNAL);
        } else if end.subnets.is_empty() && self.network.evpn.is_none() {
            let unknown = StepName::FrrConfiguration.unknown("the node has no subnet of its own");
            configured = self.pod_route(end).unwrap_or(unknown);
        }
        let mut steps = self.for_replies(vec![self.diagnosed_advertisement(), configured, session]);
        if let Some(fault) = self.evpn_fault(end) {
            steps.retain(|step| step.step != fault.step);
            steps.push(fault);
        }
        steps
    }

    /// With outbound SNAT, replies need no route to the pod.
    fn for_replies(&self, mut steps: Vec<Step>) -> Vec<Step> {
        for step in steps.iter_mut().filter(|s| s.state != StepState::Passed) {
            *step = match self.network.outbound_snat {
                Some(false) => continue,
                Some(true) => step.step.skipped(format!(
                    "{}; only new connections to the pod would need that",
                    step.evidence
                )),
                None => step.step.unknown(format!(
                    "{}; replies need that if outbound SNAT is disabled",
                    step.evidence
                )),
            };
        }
        steps
    }
}
