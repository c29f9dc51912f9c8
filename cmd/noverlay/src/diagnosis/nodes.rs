//! Finds the causes that a node's own objects show.
//! In: one node's evidence and its line of the report. Out: findings, and what they explain.
//! Invariant: the only conclusion from a stale report is that it is stale.
//! Not here: what nodes report about each other (`peers`).

use std::collections::BTreeSet;

use api::node_routes::{
    AGENT_READY, NOT_READY, OVN_APPLIED, PATHS_CARRY_MTU, PATHS_VERIFIED, PODS_ATTACHABLE,
    WITHDRAWALS_PROCESSED, WITHIN_LIMITS,
};
use api::reports;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use model::{Cause, NetworkName};

use super::evidence::{Freshness, NodeEvidence};
use super::explained::{Effect, Explained};
use super::symptoms::probe_kind;
use super::{Finding, list};
use crate::facts::{self, NodeLine};

/// What is known about the whole cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Context<'e> {
    pub(super) now: Timestamp,
    pub(super) has_agents: bool,
    /// A finding about the cluster explains why nodes lack their configuration.
    pub(super) is_unconfigured: bool,
    /// The accepted user-defined networks without an overlay.
    pub(super) networks: &'e [NetworkName],
    /// The user-defined networks of which every node needs a subnet.
    pub(super) allocated: &'e [NetworkName],
}

/// Collects the findings of one node.
pub(super) struct Examination<'e, 'a> {
    node: &'e NodeEvidence<'a>,
    context: Context<'e>,
    explained: &'e mut Explained<'a>,
    findings: Vec<Finding>,
}

impl<'e, 'a> Examination<'e, 'a> {
    pub(super) fn new(
        node: &'e NodeEvidence<'a>,
        context: Context<'e>,
        explained: &'e mut Explained<'a>,
    ) -> Self {
        Self {
            node,
            context,
            explained,
            findings: Vec::new(),
        }
    }

    /// `is_lost`: the node is silent, and its peers cannot reach it.
    pub(super) fn findings(mut self, line: &NodeLine, is_lost: bool) -> Vec<Finding> {
        let not_ready = facts::not_ready(self.node.object);
        let is_stale = self.node.routes_are_stale();
        if let Some(ip) = self.node.node.internal_ip_of_pods() {
            let message = format!("the Node's InternalIP {ip} is in one of its pod subnets");
            self.add(Cause::NodeAddressOfPods, message, &[Effect::Everything]);
        } else if let Some(message) = &self.node.setup_failure {
            self.add(Cause::NodeSetupFailed, message, &[Effect::Everything]);
        } else if is_lost {
            let silence = match self.since(self.node.agent) {
                since if since.is_empty() => "has stopped reporting".to_owned(),
                since => format!("has been silent{since}"),
            };
            let message = format!("no peer reaches the node, and it {silence}");
            self.add(Cause::NodeUnreachable, message, &[Effect::Everything]);
        } else if let (Some(message), true) = (&not_ready, is_stale) {
            self.add(Cause::NodeNotReady, message, &[Effect::Everything]);
        } else if line.subnets.is_empty() {
            self.annotations();
            self.unconfigured(Cause::NoNodeSubnet, "the node has no pod subnet");
        } else {
            self.node_agent();
            self.networks();
            self.frr(line);
            self.annotations();
            if let Some(message) = not_ready {
                self.add(Cause::NodeNotReady, message, &[]);
            }
            self.readiness();
            self.unreported_networks();
            self.missing_subnets();
            self.pod_network();
            self.evpn();
            for finding in super::encryption::findings(self.node) {
                self.push(finding, &[Effect::Traffic]);
            }
            for (finding, effects) in super::hosts::faults(self.node) {
                self.push(finding, effects);
            }
        }
        self.findings
    }

    fn evpn(&mut self) {
        for (network, condition) in self
            .node
            .evpn()
            .filter(|(_, condition)| condition.status == "False")
        {
            let finding = Finding::reported(condition).in_network(Some(network));
            if [Cause::EvpnDevicesMissing, Cause::EvpnFamilyMissing].contains(&finding.kind()) {
                self.explained
                    .add(self.node.name, Effect::Traffic, Some(network));
            }
            self.push(finding, &[]);
        }
    }

    fn add(&mut self, cause: Cause, message: impl Into<String>, effects: &[Effect]) {
        self.push(Finding::new(cause, message), effects);
    }

    fn has(&self, cause: Cause) -> bool {
        self.findings.iter().any(|finding| finding.kind() == cause)
    }

    fn push(&mut self, finding: Finding, effects: &[Effect]) {
        self.findings.push(finding.on(self.node.name));
        for effect in effects {
            self.explained.add(self.node.name, *effect, None);
        }
    }

    /// Adds a finding about missing configuration, unless the cluster's findings explain it.
    fn unconfigured(&mut self, cause: Cause, message: &str) {
        for effect in [Effect::Routing, Effect::Traffic] {
            self.explained.add(self.node.name, effect, None);
        }
        if !self.context.is_unconfigured {
            self.add(cause, message, &[]);
        }
    }

    /// A time, not an age, so that the message does not change every second.
    fn since(&self, lease: Freshness) -> String {
        let Freshness::Stale(age) = lease else {
            return String::new();
        };
        since(self.context.now, age)
    }

    fn node_agent(&mut self) {
        let node = self.node;
        let silence = if node.agent.is_stale() {
            let since = self.since(node.agent);
            Some(format!("the node-agent has not reported{since}"))
        } else if node.routes_are_stale() {
            node.agent_pod.clone()
        } else {
            (node.routes.is_none() && self.context.has_agents)
                .then(|| "the node has no NodeRoutes report".to_owned())
        };
        if let Some(message) = silence {
            self.add(Cause::AgentNotReporting, message, &[Effect::Traffic]);
        }
        if let Some(condition) = self.ovn_failure() {
            // Installed tunnels keep working without ovn-northd and OVN's databases.
            let is_switch = [Cause::ControllerStalled, Cause::SwitchDatabaseDown]
                .contains(&Cause::named(&condition.reason));
            let effects: &[Effect] = if is_switch {
                &[Effect::Traffic, Effect::Tunnels]
            } else {
                &[Effect::Traffic]
            };
            self.push(Finding::reported(condition), effects);
        }
    }

    /// A database is down, or OVN has stalled.
    fn ovn_failure(&self) -> Option<&'a Condition> {
        let database = self
            .node
            .failed(AGENT_READY)
            .filter(|c| c.reason != NOT_READY);
        database.or_else(|| self.node.failed(OVN_APPLIED))
    }

    /// One finding for each reason, however many networks have it.
    fn networks(&mut self) {
        for network in self.node.current_networks() {
            for condition in &network.conditions {
                let is_about_peers = condition.type_ == PATHS_CARRY_MTU
                    || (condition.type_ == PATHS_VERIFIED
                        && probe_kind(&condition.reason).is_some());
                let is_failed = condition.status == "False" && !is_about_peers;
                // Clear text explains no loss of traffic.
                if is_failed && condition.type_ != "Encrypted" {
                    let name = Some(network.name.as_str());
                    let is_about_routes = condition.type_ == WITHIN_LIMITS
                        || (condition.type_ == WITHDRAWALS_PROCESSED && network.retained == 0);
                    let effect = if is_about_routes {
                        Effect::Routes
                    } else {
                        Effect::Traffic
                    };
                    self.explained.add(self.node.name, effect, name);
                } else if !is_failed && condition.reason != Cause::Probing.name() {
                    continue;
                }
                let mut known = self.findings.iter_mut();
                if let Some(known) = known.find(|finding| finding.cause == condition.reason) {
                    known.network = None;
                } else {
                    let finding = Finding::reported(condition);
                    let finding = finding.on(self.node.name).in_network(Some(&network.name));
                    self.findings.push(finding);
                }
            }
        }
    }

    fn frr(&mut self, line: &NodeLine) {
        let node = self.node;
        if node.sessions_are_stale() {
            let since = self.since(node.frr_agent);
            let pod = node.frr_agent_pod.clone();
            let message = (pod.filter(|_| !node.frr_agent.is_stale()))
                .unwrap_or_else(|| format!("frr-agent has not reported{since}"));
            return self.add(Cause::FrrAgentNotReporting, message, &[]);
        }
        let status = node.frr.and_then(|state| state.status.as_ref());
        for fault in status.into_iter().flat_map(reports::frr_faults) {
            let effects: &[Effect] = if fault.cause == Cause::FrrDaemonUnresponsive {
                &[Effect::Routing, Effect::Traffic]
            } else {
                &[Effect::Routing]
            };
            self.push(
                Finding::new(fault.cause, fault.message).at_step(fault.step),
                effects,
            );
        }
        if line.frr == "unknown" {
            let message = "neither frr-k8s nor frr-agent has reported a result in FRRNodeState";
            self.add(Cause::FrrAgentNotReporting, message, &[Effect::Routing]);
        } else if self.findings.is_empty() && !line.knows_sessions() && !line.sessions_pending {
            self.unconfigured(Cause::BgpSessionsDown, "the node reports no BGP session");
        }
    }

    fn annotations(&mut self) {
        let cause = Cause::RouteAdvertisementsEnabled;
        if let Some(message) = facts::ovn_route_advertisements(self.node.object)
            && !self.has(cause)
        {
            self.add(cause, message, &[Effect::Traffic]);
        }
        for message in facts::malformed_annotations(&self.node.node) {
            self.add(Cause::NodeAnnotationMalformed, message, &[Effect::Traffic]);
        }
    }

    /// Reported only without another finding, which would be its cause.
    fn unreported_networks(&mut self) {
        let node = self.node;
        if !self.findings.is_empty() || node.routes.is_none() {
            return;
        }
        let subnets = node.node.subnets.known();
        let reported: BTreeSet<&str> = node.current_networks().iter().map(|n| &*n.name).collect();
        let has_subnet = |name: &&NetworkName| subnets.is_some_and(|all| all.contains_key(*name));
        let names = self
            .context
            .networks
            .iter()
            .filter(has_subnet)
            .map(NetworkName::as_str);
        let names: Vec<&str> = names.filter(|name| !reported.contains(name)).collect();
        if !names.is_empty() {
            let message = format!(
                "the node has a subnet of {}, but reports no routes for it",
                list(&names)
            );
            let only = names.first().copied().filter(|_| names.len() == 1);
            let finding = Finding::new(Cause::NetworkNotReported, message);
            self.findings.push(finding.on(node.name).in_network(only));
        }
    }

    /// The node-agent need not report a network of which it has no subnet.
    fn missing_subnets(&mut self) {
        if !self.context.has_agents || self.has(Cause::NoNodeSubnet) {
            return;
        }
        let subnets = self.node.node.subnets.known();
        for network in self.context.allocated {
            if subnets
                .and_then(|all| all.get(network))
                .is_none_or(|own| own.is_empty())
            {
                let message = format!("the node has no subnet of network {network}");
                let finding = Finding::new(Cause::NoNodeSubnet, message);
                self.push(finding.in_network(Some(network.as_str())), &[]);
            }
        }
    }

    /// Faults of pods, Services and NetworkPolicies. They explain no lost route or probe.
    fn pod_network(&mut self) {
        // All three need OVN.
        let is_explained = self.ovn_failure().is_some();
        if let Some(condition) = self.node.failed(AGENT_READY).filter(|_| !is_explained) {
            for cause in self
                .readiness_causes()
                .into_iter()
                .filter(|cause| *cause != Cause::NotReady)
            {
                self.add(cause, &condition.message, &[]);
            }
        }
        for kind in [
            reports::HOST_CLIENTS_MARKED,
            reports::DNS_LOOKUPS_OBSERVED,
            reports::DNS_NAMES_RESOLVED,
        ] {
            if let Some(condition) = self.node.failed(kind) {
                self.push(Finding::reported(condition), &[]);
            }
        }
        let explains_requests = is_explained || self.has(Cause::PodsNotServed);
        if let Some(finding) = self.node.failed(PODS_ATTACHABLE).map(Finding::reported)
            && !(explains_requests && finding.kind() == Cause::CniRequestsFailing)
        {
            self.push(finding, &[]);
        }
    }

    fn readiness_causes(&self) -> BTreeSet<Cause> {
        self.node
            .routes
            .map(reports::readiness_causes)
            .unwrap_or_default()
    }

    /// An agent is also unready for most of the causes above, so this is reported only without them.
    fn readiness(&mut self) {
        let node = self.node;
        if !self.findings.is_empty() {
            return;
        }
        if let Some(condition) = node.failed(AGENT_READY) {
            if self.readiness_causes().contains(&Cause::NotReady) {
                self.add(Cause::NotReady, &condition.message, &[Effect::Traffic]);
            }
        } else if let Some(message) = node.agent_pod.as_ref().or(node.frr_agent_pod.as_ref()) {
            self.add(Cause::NotReady, message, &[]);
        }
    }
}

/// ` since TIME`, for an event `age` seconds before `now`.
pub(super) fn since(now: Timestamp, age: u64) -> String {
    let age = SignedDuration::from_secs(i64::try_from(age).unwrap_or(i64::MAX));
    let time = now.checked_sub(age).unwrap_or(Timestamp::MIN);
    format!(" since {time:.0}")
}
