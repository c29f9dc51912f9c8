//! Walks the steps from one node's pods to another's, and joins their evidence with the diagnosis.
//! In: two ends in one network, and the findings. Out: one direction of the answer.
//! Invariant: a finding fails a step only if it concerns one of the two nodes, their network, or the cluster-manager.
//! Not here: the evidence of each step (`configuration`, `sessions`, `routes`, `probes`).

use api::node_routes::{AGENT_READY, BUILT, NetworkRoutes};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use model::cause::{self, Area, Cause, Scope};
use model::node::Fact;
use model::{Family, Prefix};

use super::Section;
use super::answer::{Delivery, Direction, Step, StepName, listed};
use super::causes;
use super::endpoint::Endpoint;
use super::network::{Carrier, Network};
use crate::diagnosis::{Diagnosis, Finding, NodeEvidence};
use crate::snapshot::Snapshot;

/// What both directions share.
pub(super) struct Context<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) diagnosis: &'a Diagnosis<'a>,
    pub(super) findings: &'a [Finding],
    pub(super) network: Network<'a>,
    /// The IP families that both endpoints have.
    pub(super) families: Vec<Family>,
    pub(super) is_adopt_mode: bool,
    /// Whether an external host opens the connection.
    pub(super) is_inbound: bool,
}

impl Context<'_> {
    /// The step `advertisement`. While OVN-Kubernetes' own advertisements are on, creating one would do harm.
    pub(super) fn diagnosed_advertisement(&self) -> Step {
        let step = self.advertisement();
        match self
            .findings
            .iter()
            .find(|f| f.kind() == Cause::RouteAdvertisementsEnabled)
        {
            Some(finding) if step.has_failed() => step.explained_by(finding),
            Some(_) | None => step,
        }
    }

    /// Whether Geneve carries what is not routed.
    pub(super) fn has_tunnel(&self) -> bool {
        let reports = self.snapshot.node_routes.iter().flat_map(|r| &r.status);
        let mut steps = reports.flat_map(|status| &status.tunnels);
        self.is_adopt_mode && !self.network.lacks_tunnel
            || steps.any(|step| step.network == self.network.name.as_str())
    }
}

/// An endpoint on a node.
pub(super) struct End<'a> {
    pub(super) endpoint: &'a Endpoint,
    pub(super) name: &'a str,
    pub(super) node: &'a NodeEvidence<'a>,
    /// The node's subnets that the endpoint uses.
    pub(super) subnets: Vec<Prefix>,
    /// Whether its peers have lost it, so that none of its reports is current.
    pub(super) is_lost: bool,
    /// The node's report on the network, unless it is stale.
    pub(super) report: Option<&'a NetworkRoutes>,
}

/// One direction.
pub(super) struct Walk<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) from: &'a End<'a>,
    pub(super) to: &'a End<'a>,
}

impl<'a> End<'a> {
    pub(super) fn of(context: &'a Context<'a>, endpoint: &'a Endpoint) -> Option<Self> {
        let node = context.diagnosis.evidence.node(endpoint.node()?)?;
        let network = &context.network.name;
        let subnets = node.node.subnets.known().and_then(|all| all.get(network));
        let subnets = subnets.into_iter().flatten().copied();
        let subnets = subnets.filter(|subnet| context.families.contains(&subnet.family()));
        let report = node.network(network.as_str());
        let is_lost = context.diagnosis.is_lost(node.name);
        Some(Self {
            endpoint,
            is_lost,
            name: node.name,
            node,
            subnets: subnets.collect(),
            report: report.filter(|_| !node.routes_are_stale() && !is_lost),
        })
    }

    /// The condition of this type in the current report, if it is False.
    pub(super) fn failing(&self, kind: &str) -> Option<&'a Condition> {
        let of_node = self.node.routes.iter().flat_map(|r| &r.conditions);
        let mut conditions = self.report?.conditions.iter().chain(of_node);
        conditions.find(|c| c.type_ == kind && c.status == "False")
    }

    /// Whether the node reports no problem with building the network.
    pub(super) fn is_built(&self) -> bool {
        !self.is_lost && self.failing(BUILT).is_none()
    }

    /// Why the node's route counts cannot be used.
    pub(super) fn without_routes(&self) -> String {
        let name = self.name;
        if let Some(condition) = self.failing(AGENT_READY) {
            let reason = &condition.reason;
            return format!("the report of {name} may be out of date ({reason})");
        }
        match (self.node.routes, self.node.agent.seconds()) {
            (None, _) => format!("no node-agent reports on {name}"),
            (Some(_), _) if !self.node.routes_are_stale() && !self.is_lost => {
                format!("the node-agent of {name} reports no routes for this network")
            }
            (Some(_), Some(age)) => format!("the report of {name} is stale ({age} s old)"),
            (Some(_), None) => format!("the report of {name} is stale"),
        }
    }

    pub(super) fn describe(&self) -> String {
        let Endpoint {
            label, addresses, ..
        } = self.endpoint;
        let (name, subnets) = (self.name, listed(&self.subnets));
        match (self.endpoint.is_host(), listed(addresses)) {
            (true, _) => format!("{label} is on the host network of {name}"),
            (false, own) if own.is_empty() => format!("{name} has {subnets}"),
            (false, own) if own == *label => format!("{label} is on {name} in {subnets}"),
            (false, own) => format!("{label} has {own} on {name}"),
        }
    }
}

impl Walk<'_> {
    pub(super) fn direction(&self) -> Direction {
        let labels = (&*self.from.endpoint.label, &*self.to.endpoint.label);
        let network = self.network();
        let (steps, otherwise, delivery) = if let Some(end) = self.end_without_subnet() {
            let otherwise = format!("{} has no pod subnet", end.name);
            (vec![network], otherwise, Delivery::Lost)
        } else if self.from.name == self.to.name {
            let otherwise = format!("the packets do not leave {}", self.from.name);
            (vec![network], otherwise, self.local_delivery())
        } else if !self.context.network.uses_bgp() {
            let (probe, delivery) = self
                .tunnel()
                .unwrap_or_else(|| (self.probe(), self.delivery()));
            let mut steps = vec![network, self.snat(), probe];
            if self.context.network.carrier == Carrier::Unknown {
                steps.push(self.context.diagnosed_advertisement());
            }
            let otherwise = "an overlay needs no BGP routes between nodes".to_owned();
            (steps, otherwise, delivery)
        } else if self.to.endpoint.is_host() {
            let steps = vec![network, self.snat()];
            let otherwise = "the underlay carries packets to a node's own address".to_owned();
            (steps, otherwise, self.host_delivery())
        } else if self.context.network.evpn.is_some() && !self.context.network.is_layer3 {
            self.bridged(network)
        } else {
            (self.routed(network), String::new(), self.delivery())
        };
        let own = Direction::new(labels, &steps, &otherwise, delivery);
        let steps: Vec<Step> = own.steps.into_iter().map(|s| self.diagnosed(s)).collect();
        Direction::new(labels, &steps, "", delivery)
    }

    fn routed(&self, network: Step) -> Vec<Step> {
        vec![
            network,
            self.context.diagnosed_advertisement(),
            self.frr_configuration(),
            self.session(),
            self.kernel_route(),
            self.ovn_route(),
            self.snat(),
            self.probe(),
        ]
    }

    pub(super) fn ends(&self) -> [&End<'_>; 2] {
        [self.from, self.to]
    }

    fn end_without_subnet(&self) -> Option<&End<'_>> {
        let mut ends = self.ends().into_iter();
        ends.find(|end| self.context.network.is_layer3 && end.subnets.is_empty())
    }

    /// Without a cluster-manager, nothing else about a new node is a fault of its own.
    fn awaits_manager(&self) -> bool {
        let mut findings = self.context.findings.iter();
        self.end_without_subnet().is_some() && findings.any(|f| f.kind() == Cause::NoClusterManager)
    }

    fn network(&self) -> Step {
        let Network { name, carrier, .. } = &self.context.network;
        if let Some(end) = self.end_without_subnet() {
            let evidence = match &end.node.node.subnets {
                Fact::Malformed(problem) => problem.clone(),
                Fact::Absent | Fact::Known(_) => {
                    format!("{} has no subnet of network {name}", end.name)
                }
            };
            if self.awaits_manager() {
                return StepName::Network.unknown(evidence + " yet");
            }
            let step = StepName::Network.failed(Cause::NoNodeSubnet.name(), evidence);
            return step
                .on(end.name)
                .fix(format!(
                    "Read its events: kubectl describe node {}",
                    end.name
                ))
                .docs(Section::NEW_NODE);
        }
        let transport = match carrier {
            Carrier::Overlay => "overlay",
            Carrier::NoOverlay if self.context.network.evpn.is_some() => "EVPN",
            Carrier::NoOverlay => "no overlay",
            Carrier::Unknown => "transport unknown",
        };
        let (from, to) = (self.from.describe(), self.to.describe());
        StepName::Network.passed(format!("network {name} ({transport}): {from}; {to}"))
    }

    fn snat(&self) -> Step {
        let (from, name) = (self.from.name, &self.context.network.name);
        // A node reports on a Geneve network only if it is advertised or has a problem.
        let is_plain_overlay =
            self.context.network.carrier == Carrier::Overlay && self.from.node.tunnels().is_some();
        if self.from.report.is_none() && !is_plain_overlay {
            let command = format!("ovn-nbctl lr-nat-list GR_{}{from}", name.scope());
            let step = StepName::Snat.unknown(self.from.without_routes());
            return step.run_on(from, &command);
        }
        StepName::Snat.passed(if self.to.endpoint.is_host() {
            format!("packets to a node get the address of {from}")
        } else if self.from.endpoint.is_host() {
            format!("the pod sees an address of {from}")
        } else {
            format!("network {name} has no SNAT between its pods")
        })
    }

    /// Pods of one node depend only on its Open vSwitch and OVN.
    fn local_delivery(&self) -> Delivery {
        if self.from.node.routes.is_none() || self.from.node.routes_are_stale() || self.from.is_lost
        {
            Delivery::Unknown("no node-agent reports on their node")
        } else if self.faults().iter().any(|fault| self.applies(fault)) {
            Delivery::Unknown("no probe tests traffic within a node")
        } else {
            Delivery::SameNode
        }
    }

    /// The findings about the two nodes in this network, most important first.
    pub(super) fn findings(&self) -> impl Iterator<Item = &Finding> {
        let is_end = |name: &String| name == self.from.name || name == self.to.name;
        let network = self.context.network.name.as_str();
        self.context.findings.iter().filter(move |finding| {
            let is_ours = match (&finding.node, &finding.peer) {
                (Some(node), peer) => is_end(node) && peer.as_ref().is_none_or(is_end),
                // A network without an accepted advertisement is not ready either, but that has its own step.
                (None, _) if finding.kind() == Cause::NetworkNotReady => {
                    let network = &self.context.network;
                    let lacks_advertisement =
                        network.uses_bgp() && self.context.advertisement().has_failed();
                    !network.name.is_default() && !lacks_advertisement
                }
                (None, _) if finding.kind() == Cause::RouteAdvertisementsEnabled => self
                    .ends()
                    .iter()
                    .any(|end| end.node.ovn_advertisements().is_some()),
                (None, _) => {
                    finding.kind() == Cause::NoClusterManager || causes::is_per_peer(finding)
                }
            };
            is_ours
                && !self.is_about_other_vteps(finding)
                && ![Cause::Probing, Cause::EgressIpsNotProgrammed].contains(&finding.kind())
                && finding.kind().entry().scope != Scope::NewPods
                && finding.network.as_deref().is_none_or(|n| n == network)
        })
    }

    /// What is wrong with either node, whoever its peer is.
    fn faults(&self) -> Vec<Finding> {
        let findings = self.findings().filter(|f| !causes::is_per_peer(f));
        let mut faults: Vec<Finding> = findings.cloned().collect();
        for end in self.ends() {
            faults.extend(
                end.failing(BUILT)
                    .map(|c| Finding::reported(c).on(end.name)),
            );
        }
        // A node that loses large packets may also lose its reports.
        let silent = [Cause::AgentNotReporting, Cause::FrrAgentNotReporting];
        for narrow in self
            .findings()
            .filter(|f| f.kind() == Cause::LargePacketsLost)
        {
            faults.retain(|f| f.node != narrow.node || !silent.contains(&f.kind()));
        }
        if self.awaits_manager() {
            faults.retain(|fault| fault.kind() == Cause::NoClusterManager);
        }
        faults
    }

    /// Whether the packets depend on the part that the fault is in.
    fn applies(&self, fault: &Finding) -> bool {
        let is_local = self.from.name == self.to.name;
        let uses_bgp = !is_local && self.context.network.uses_bgp();
        match fault.step {
            _ if uses_bgp || self.awaits_manager() => true,
            cause::Step::Network | cause::Step::OvnRoute => true,
            cause::Step::Session => !is_local && fault.kind() == Cause::NodeUnreachable,
            cause::Step::Advertisement
            | cause::Step::FrrConfiguration
            | cause::Step::KernelRoute
            | cause::Step::Snat
            | cause::Step::Probe => false,
        }
    }

    /// Fails the step if a node has a fault in it, and otherwise gives a failed step the cause that explains it.
    fn diagnosed(&self, step: Step) -> Step {
        let faults = self.faults();
        let mut own = faults.iter().filter(|f| causes::step_of(f) == step.step);
        if let Some(fault) = own.find(|fault| self.applies(fault)) {
            let mut evidence = causes::message_of(fault);
            if step.has_failed() {
                evidence += &format!("; {}", step.evidence);
            }
            return step.step.failed(&fault.cause, evidence).explained_by(fault);
        }
        // The nearest cause at or before the step. Of equally near ones, the most important.
        let nearest = self
            .findings()
            .chain(&faults)
            .filter(|finding| causes::step_of(finding) <= step.step)
            .filter(|finding| finding.kind() != Cause::NoClusterManager)
            .filter(|finding| finding.kind().entry().area != Area::PodNetwork)
            .min_by_key(|finding| std::cmp::Reverse(causes::step_of(finding)));
        match nearest {
            Some(finding) if step.has_failed() => {
                let mut step = step.explained_by(finding);
                // The pair's own evidence does not name the router.
                if step.step == StepName::KernelRoute
                    && (Cause::BgpNextHopUnreachable..=Cause::BgpRoutesNotSent)
                        .contains(&finding.kind())
                {
                    step.evidence += &format!("; {}", finding.message);
                }
                step
            }
            Some(_) | None => step,
        }
    }
}
