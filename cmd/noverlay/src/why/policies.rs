//! Asks the node-agent's planner which NetworkPolicies decide a connection.
//! In: a snapshot, and one end of a connection. Out: a check that names the policies.
//! Invariant: the verdict is unknown unless the policies are readable and the pod's node enforces them.
//! Not here: which addresses and ports a connection has (`connection`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use agent_policy::decode;
use kube::ResourceExt;
use model::{ObjectKey, Prefix};
use plan_policy::{Connection, Decision, Direction, Planner, Protocol};

use super::admin_policies;
use super::answer::listed;
use super::dns_names::{Case, Lookup};
use super::doubts;
use super::endpoint::{self, Endpoint};
use super::fabric;
use super::flow::{Check, Port, Verdict};
use crate::diagnosis::Diagnosis;
use crate::snapshot::{Kind, Snapshot};

pub(super) const EGRESS: &str = "egress-policy";
pub(super) const INGRESS: &str = "ingress-policy";
const INPUTS: [Kind; 3] = [Kind::NetworkPolicy, Kind::Pod, Kind::Namespace];

pub(super) struct Policies<'a> {
    snapshot: &'a Snapshot,
    diagnosis: &'a Diagnosis<'a>,
    planner: RefCell<Planner>,
    /// The results of [`Self::over_budget`], by node and namespace.
    budgets: RefCell<BTreeMap<[String; 2], Option<String>>>,
    fabric: Option<plan_policy::fabric::Fabric>,
    lookup: Lookup,
    /// What the checks so far have assumed.
    pub(super) notes: RefCell<Vec<String>>,
}

const fn protocol(port: Port) -> Protocol {
    match port.protocol {
        plan_services::Protocol::Tcp => Protocol::Tcp,
        plan_services::Protocol::Udp => Protocol::Udp,
        plan_services::Protocol::Sctp => Protocol::Sctp,
    }
}

impl<'a> Policies<'a> {
    pub(super) fn new(
        snapshot: &'a Snapshot,
        diagnosis: &'a Diagnosis<'a>,
        client: &Endpoint,
        lookup: Lookup,
    ) -> Self {
        let mut planner = Planner::default();
        for namespace in &snapshot.namespaces {
            planner.set_namespace(
                &namespace.name_any(),
                decode::labels(namespace.labels()).ok(),
            );
        }
        for policy in &snapshot.policies {
            planner.set_policy(
                &endpoint::key_of(policy),
                Some(Arc::new(decode::policy::decode(policy))),
            );
        }
        let is_build_mode = doubts::is_build_mode(snapshot);
        if is_build_mode {
            admin_policies::load(snapshot, client.node(), &mut planner);
        }
        for object in &snapshot.pods {
            let mut pod = decode::pod::for_planner(object);
            // OVN-Kubernetes records a pod's primary network only in the annotation.
            if let Some(pod) = pod.as_mut().filter(|_| !is_build_mode).map(Arc::make_mut) {
                let (network, addresses) = endpoint::primary_network(snapshot, object);
                (pod.network, pod.addresses) = (network, addresses.into());
            }
            planner.set_pod(&endpoint::key_of(object), pod);
        }
        Self {
            snapshot,
            diagnosis,
            planner: planner.into(),
            budgets: RefCell::default(),
            fabric: fabric::load(snapshot),
            lookup,
            notes: RefCell::default(),
        }
    }

    /// Evaluates the policies of `end` for a connection with `peer`.
    pub(super) fn check(
        &self,
        direction: Direction,
        end: &Endpoint,
        peer: Prefix,
        port: Port,
    ) -> Check {
        let (name, _) = words(direction);
        let label = &end.label;
        let Some((network, node)) = end.network().zip(end.node()) else {
            return Check::allowed(name, format!("NetworkPolicies do not apply to {label}"));
        };
        if let Some(reason) = doubts::unreadable(self.snapshot, &INPUTS) {
            return Check::unknown(name, reason);
        }
        let connection = end.pod.as_ref().map(|pod| Connection {
            pod,
            network,
            direction,
            peer,
            protocol: protocol(port),
            port: port.number,
        });
        let decision = connection
            .as_ref()
            .and_then(|connection| self.planner.borrow().decide(connection));
        let Some((connection, decision)) = connection.zip(decision) else {
            let addresses = listed(&end.addresses);
            let evidence = format!("{addresses} is not the primary address of a pod");
            return Check::unknown(name, evidence);
        };
        let outdated = doubts::outdated(self.diagnosis, node);
        if let Some(check) = self.guards(node, &connection) {
            return check;
        }
        let is_hairpin = end.addresses.iter().any(|own| Prefix::host(*own) == peer);
        let admin = self.lookup.decide(&self.planner.borrow(), &connection);
        let check = match admin.filter(|admin| !is_hairpin || admin.denies_hairpin()) {
            Some(admin) => admin_policies::describe(self.snapshot, &admin, words(direction)),
            None if is_hairpin => {
                let rule = "only a ClusterNetworkPolicy can deny a pod's connections to itself";
                return Check::allowed(name, rule);
            }
            None => describe(&decision, direction, label, port)
                .unless(self.over_budget(node, &decision)),
        };
        let is_allowed = check.verdict == Verdict::Allowed;
        let check = self.with_names(check, node, &connection, &decision);
        let mut check = check.unless(self.doubt(node, is_allowed));
        if is_allowed
            && outdated.is_some()
            && let Some((key, rule)) = self.planner.borrow().denies_unknown_source(&connection)
        {
            check.evidence += &format!(
                "; {key} (ingress[{rule}]) drops all pods that {node} has not learned yet"
            );
            check.policies.push(key.to_string());
        }
        check
    }

    /// The check of a guard that drops the connection before any policy's rules apply.
    fn guards(&self, node: &str, connection: &Connection<'_>) -> Option<Check> {
        let (name, _) = words(connection.direction);
        if connection.direction == Direction::Egress {
            let check = fabric::check(self.snapshot, self.fabric.as_ref()?, connection, name)?;
            return Some(check.unless(doubts::outdated(self.diagnosis, node)));
        }
        let check = admin_policies::free_address(&self.planner.borrow(), connection, name)?;
        Some(check.unless(self.doubt(node, false)))
    }

    /// Adds what depends on the addresses of DNS names.
    fn with_names(
        &self,
        mut check: Check,
        node: &str,
        connection: &Connection<'_>,
        decision: &Decision,
    ) -> Check {
        let fault = self
            .diagnosis
            .evidence
            .node(node)
            .and_then(|node| node.failed(api::reports::DNS_LOOKUPS_OBSERVED));
        let case = Case {
            planner: &self.planner.borrow(),
            connection,
            otherwise: decision.allows(),
        };
        check.evidence +=
            &self
                .lookup
                .passed(case.planner, connection, words(connection.direction).1);
        let notes = self.lookup.qualify(&mut check, &case, self.snapshot, node);
        self.notes.borrow_mut().extend(notes);
        let fault = fault.map(|condition| condition.message.as_str());
        check.unless(self.lookup.doubt(&case, fault))
    }

    /// Why the node may have rejected the policies that allow a connection.
    fn over_budget(&self, node: &str, decision: &Decision) -> Option<String> {
        let (key, _) = decision
            .allowing
            .first()
            .filter(|_| doubts::is_build_mode(self.snapshot))?;
        let mut known = self.budgets.borrow_mut();
        let excess = known
            .entry([node.to_owned(), key.namespace.clone()])
            .or_insert_with(|| {
                let local = self.snapshot.pods.iter().filter(|pod| {
                    pod.metadata.namespace.as_ref() == Some(&key.namespace)
                        && pod
                            .spec
                            .iter()
                            .any(|spec| spec.node_name.as_deref() == Some(node))
                });
                crate::budgets::excess(
                    &mut self.planner.borrow_mut(),
                    &Vec::from_iter(local.filter_map(decode::pod::for_planner)),
                )
            });
        Some(format!(
            "{node} lets the most recent policies allow nothing ({})",
            excess.as_ref()?
        ))
    }

    fn doubt(&self, node: &str, is_allowed: bool) -> Option<String> {
        if !doubts::is_build_mode(self.snapshot) {
            return Some(
                "OVN-Kubernetes enforces policies, and its AdminNetworkPolicies are not evaluated"
                    .to_owned(),
            );
        }
        // A kind that is not installed has no objects.
        let mut admin = Vec::from_iter(Kind::admin_policies().map(|(kind, _)| kind));
        admin.retain(|kind| !self.snapshot.not_installed.contains(kind));
        doubts::disabled(self.snapshot, "network-policy", |on| on.network_policy)
            .filter(|_| !is_allowed)
            .or_else(|| doubts::unreadable(self.snapshot, &admin))
            .or_else(|| doubts::malformed(self.snapshot, &admin))
            .or_else(|| doubts::malformed(self.snapshot, &INPUTS))
            .or_else(|| doubts::outdated(self.diagnosis, node))
    }
}

/// The name of the check, and the field of a policy.
const fn words(direction: Direction) -> (&'static str, &'static str) {
    match direction {
        Direction::Egress => (EGRESS, "egress"),
        Direction::Ingress => (INGRESS, "ingress"),
    }
}

fn describe(decision: &Decision, direction: Direction, pod: &str, port: Port) -> Check {
    let (name, field) = words(direction);
    let Some(first) = decision.isolating.first() else {
        return Check::allowed(
            name,
            format!("no NetworkPolicy restricts the {field} of {pod}"),
        );
    };
    let rules = |rules: &[(ObjectKey, usize)]| {
        listed(
            rules
                .iter()
                .map(|(key, index)| format!("{key} ({field}[{index}])")),
        )
    };
    let mut policies = Vec::from_iter(&decision.isolating);
    let mut check = if decision.allows() {
        policies.retain(|key| {
            decision
                .allowing
                .iter()
                .any(|(allowing, _)| allowing == *key)
        });
        Check::allowed(
            name,
            format!("allowed by NetworkPolicy {}", rules(&decision.allowing)),
        )
    } else if !decision.undecided.is_empty() {
        let rules = rules(&decision.undecided);
        Check::unknown(
            name,
            format!(
                "NetworkPolicy {rules} has an ipBlock, and the client's address after SNAT is not known"
            ),
        )
    } else {
        let mut evidence = format!(
            "{pod} is isolated by NetworkPolicy {}, and no {field} rule allows this connection",
            listed(&policies)
        );
        if !decision.other_ports.is_empty() {
            evidence += &format!(
                "; {port} is not among the ports of {}",
                rules(&decision.other_ports)
            );
        }
        for (key, problem) in &decision.invalid {
            evidence += &format!("; {key} is invalid and allows nothing: {problem}");
        }
        let fix = format!(
            "To allow it, add an {field} rule for this peer and {port}: kubectl -n {} edit networkpolicy {}",
            first.namespace, first.name
        );
        Check::denied(name, "NetworkPolicyDenied", evidence, fix)
    };
    check.policies = policies.iter().map(ToString::to_string).collect();
    check
}
