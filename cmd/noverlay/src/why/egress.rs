//! The step `snat` for a pod that an EgressIP or EgressService selects, and the note about its EgressQoS.

use kube::ResourceExt;
use model::Cause;
use model::egress::{Exit, Pod, is_service, title};

use super::answer::{Step, StepName};
use super::endpoint::{Endpoint, key_of};
use super::walk::{Context, End};
use crate::snapshot::Snapshot;

pub(super) fn dscp_note(
    snapshot: &Snapshot,
    source: &Endpoint,
    destination: &Endpoint,
) -> Option<String> {
    let key = source
        .pod
        .as_ref()
        .filter(|_| source.node() != destination.node())?;
    let object = snapshot.egress_qos.get(&key.namespace)?;
    let pod = snapshot.pods.iter().find(|pod| key_of(*pod) == *key)?;
    let segment = super::network::segments(snapshot).remove(source.network()?);
    let (to, way, (index, dscp)) = destination.addresses.iter().find_map(|&to| {
        let way = match segment.as_ref().filter(|own| own.pods.is_in_subnets(to)) {
            None => "routed",
            Some(own) if own.is_bridged && own.pods.is_external(to) => "bridged",
            Some(_) => return None,
        };
        Some((to, way, object.decide(pod.labels(), to)?))
    })?;
    Some(format!(
        "EgressQoS {}/default (egress[{index}]) sets DSCP {dscp} on {way} packets to {to}.",
        key.namespace
    ))
}

impl Context<'_> {
    /// `None` if no EgressIP applies. Replies to inbound connections never use one.
    pub(super) fn egress_ip(&self, end: &End<'_>) -> Option<Step> {
        let requests = self
            .snapshot
            .egress_ips
            .as_ref()
            .filter(|all| !all.is_empty() && !self.is_inbound)?;
        let step = StepName::Snat;
        let Some(pod) = self.labeled_pod(end) else {
            return Some(step.unknown(
                "an EgressIP may apply, depending on the labels of the pod and its namespace",
            ));
        };
        let Some((name, exit)) = pod.exit(requests, *self.families.first()?) else {
            let mut all = requests.iter();
            let (name, _) = all.find(|(_, request)| {
                request.is_external()
                    && request.selects_namespace(&pod.namespace_labels)
                    && request.pods.matches(&pod.labels)
            })?;
            return Some(step.unknown(format!(
                "another controller assigned EgressIP {name}, so noverlay does not translate to it"
            )));
        };
        let Some(exit) = exit else {
            let problem = requests
                .get(name)?
                .assignment
                .problem
                .as_deref()
                .unwrap_or("it has no assigned address of this IP family");
            return Some(step.failed(
                Cause::EgressIpNotAssigned.name(),
                format!(
                    "{} selects the pod, whose traffic is dropped: {problem}",
                    title(name)
                ),
            ));
        };
        if let Some(problem) = requests
            .get(name)?
            .assignment
            .problem
            .as_ref()
            .filter(|_| is_service(name))
        {
            return Some(step.failed(
                Cause::EgressServiceNotServed.name(),
                format!("{} selects the pod, but {problem}", title(name)),
            ));
        }
        Some(self.egress_node(end, name, exit))
    }

    /// The node that routes the pod's external traffic if an EgressIP or EgressService selects it.
    pub(super) fn exit_node(&self, end: &End<'_>) -> Option<&str> {
        let requests = self.snapshot.egress_ips.as_ref();
        let requests = requests.filter(|_| !self.is_inbound)?;
        let pod = self.labeled_pod(end)?;
        let (_, exit) = pod.exit(requests, *self.families.first()?)?;
        Some(exit?.node.as_str())
    }

    fn egress_node(&self, end: &End<'_>, name: &str, exit: Exit<'_>) -> Step {
        let step = StepName::Snat;
        let mut evidence = format!(
            "{} selects the pod, so its traffic leaves from {} as {}",
            title(name),
            exit.node,
            exit.address
        );
        if exit.node.as_str() != end.name {
            evidence += &format!(", after the Geneve tunnel from {}", end.name);
        }
        let holder = self.diagnosis.evidence.node(exit.node.as_str());
        if holder.is_some_and(|holder| super::tunnels::is_down(end.node, holder)) {
            let evidence = format!("{evidence}; but that tunnel is down");
            return step.failed(Cause::TunnelDown.name(), evidence);
        }
        let faults = self.snapshot.egress_faults.get(name);
        match faults.and_then(|all| all.get(&exit.address)) {
            Some((cause @ Cause::EgressIpNotServed, why)) => {
                return step.failed(cause.name(), format!("{evidence}; but {why}"));
            }
            Some((Cause::EgressIpHeldTwice | Cause::EgressIpInUse, why)) => {
                return step.unknown(format!("{evidence}; but {why}"));
            }
            _ => {}
        }
        let fault = self.findings.iter().find(|finding| {
            [
                Cause::EgressIpsNotProgrammed,
                Cause::TunnelDown,
                Cause::AgentNotReporting,
                Cause::NodeUnreachable,
            ]
            .contains(&finding.kind())
                && finding
                    .nodes()
                    .any(|node| node == end.name || node == exit.node.as_str())
        });
        match fault {
            Some(finding) => step.unknown(format!(
                "{evidence}; but {}",
                super::causes::message_of(finding)
            )),
            None => step.passed(evidence),
        }
    }

    fn labeled_pod(&self, end: &End<'_>) -> Option<Pod> {
        let key = end.endpoint.pod.clone()?;
        let pod = self.snapshot.pods.iter().find(|pod| {
            pod.name_any() == key.name && pod.metadata.namespace.as_ref() == Some(&key.namespace)
        })?;
        let namespace = self
            .snapshot
            .namespaces
            .iter()
            .find(|namespace| namespace.name_any() == key.namespace)?;
        Some(Pod {
            key,
            network: self.network.name.clone(),
            labels: pod.labels().clone(),
            namespace_labels: namespace.labels().clone(),
        })
    }
}
