//! Finds the causes that belong to no node.
//! In: the snapshot and the report. Out: findings about the cluster-manager, networks and RouteAdvertisements.
//! Invariant: without noverlay's daemons, nothing that only they write is missed.
//! Not here: nodes.

use std::collections::BTreeSet;

use api::cluster_user_defined_network::Transport;
use api::heartbeat;
use kube_edge::lease::RENEW_DEADLINE;
use model::user_network::tenant;
use model::{Cause, NetworkName};

use super::nodes::since;
use super::{Evidence, Finding, list};
use crate::facts::{NetworkLine, Report};
use crate::snapshot::{Kind, Snapshot};

/// The findings that explain why nodes have no configuration. `is_installed`: some daemon of noverlay has run.
pub(super) fn blockers(
    snapshot: &Snapshot,
    evidence: &Evidence<'_>,
    report: &Report,
    is_installed: bool,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(mut message) = no_leader(snapshot).filter(|_| is_installed) {
        let waiting = report
            .nodes
            .iter()
            .filter(|node| !evidence.is_excluded(&node.name));
        let waiting = waiting.filter(|node| node.subnets.is_empty() || !node.knows_sessions());
        let waiting: Vec<&str> = waiting.map(|node| node.name.as_str()).collect();
        message.push_str(", so new nodes and changes get no configuration");
        if !waiting.is_empty() {
            message.push_str(&format!("; waiting: {}", list(&waiting)));
        }
        findings.push(Finding::new(Cause::NoClusterManager, message));
    }
    let is_geneve = |line: &NetworkLine| line.transport == Some(Transport::Geneve);
    if report.route_advertisements.is_empty() && report.networks.iter().all(is_geneve) {
        let message =
            "all networks use Geneve and nothing is advertised, so no routes were checked";
        findings.push(Finding::new(Cause::AllNetworksUseGeneve, message));
    } else if report.route_advertisements.is_empty() {
        let message = "no RouteAdvertisements: nothing is advertised";
        findings.push(Finding::new(Cause::NoRouteAdvertisements, message));
    }
    for line in report.route_advertisements.iter().filter(|ra| !ra.accepted) {
        let message = format!("{}: {}", line.name, line.message);
        findings.push(Finding::new(Cause::AdvertisementNotAccepted, message));
    }
    findings
}

/// The accepted user-defined networks without an overlay, named as in NodeRoutes.
pub(super) fn routed_networks(report: &Report) -> Vec<NetworkName> {
    let is_routed = |line: &&NetworkLine| {
        line.transport == Some(Transport::NoOverlay)
            && line.created == Some(true)
            && line.accepted == Some(true)
    };
    let lines = report.networks.iter().filter(is_routed);
    lines.map(|line| tenant::network_of(&line.name)).collect()
}

/// The accepted user-defined networks of which every node needs a subnet. Allocation starts with the first namespace.
pub(super) fn allocated_networks(snapshot: &Snapshot, report: &Report) -> Vec<NetworkName> {
    let is_in_use = |line: &&NetworkLine| {
        line.is_well()
            && !line.third_party
            && !line.is_tenant_overlay()
            && line.nodes_with_subnets.is_some()
            && !line.namespaces.is_empty()
    };
    let in_use: BTreeSet<&str> = report
        .networks
        .iter()
        .filter(is_in_use)
        .map(|line| &*line.name)
        .collect();
    let all = snapshot.networks.iter().map(api::read_cudn);
    all.filter(|cudn| in_use.contains(cudn.name.as_str()))
        .filter(|cudn| cudn.network.as_ref().is_ok_and(|network| network.primary))
        .map(|cudn| cudn.network_name())
        .collect()
}

/// Agents leave out the fields that the CRD lacks. Older agents, which have no Leases, match the older CRD.
fn outdated_definition(snapshot: &Snapshot) -> Option<Finding> {
    snapshot.leases.first()?;
    let mut lines = snapshot.definitions.iter();
    let line = lines
        .find(|line| line.starts_with("the installed CRDs lack") && line.contains("NodeRoutes"))?;
    let message = format!("{line}, so the node-agents' reports are incomplete");
    Some(Finding::new(Cause::CrdOutdated, message))
}

fn unassigned_egress_ips(snapshot: &Snapshot) -> impl Iterator<Item = Finding> {
    snapshot
        .egress_ips
        .iter()
        .flatten()
        .filter_map(|(name, request)| {
            let pending = request
                .assignment
                .nodes
                .is_empty()
                .then_some("the cluster-manager has not assigned it yet");
            let problem = request.assignment.problem.as_deref().or(pending)?;
            Some(Finding::new(
                if model::egress::is_service(name) {
                    Cause::EgressServiceNotServed
                } else {
                    Cause::EgressIpNotAssigned
                },
                format!("{}: {problem}", model::egress::title(name)),
            ))
        })
}

fn unserved_egress_ips(snapshot: &Snapshot) -> impl Iterator<Item = Finding> {
    snapshot.egress_faults.iter().flat_map(|(name, faults)| {
        faults.values().map(move |(cause, message)| {
            Finding::new(*cause, format!("EgressIP {name}: {message}"))
        })
    })
}

/// An ingress Deny for any pods also drops the pods that a node has not seen, and a stopped node-agent sees no new ones.
fn unknown_clients(snapshot: &Snapshot, known: &[Finding]) -> Option<Finding> {
    let silent = known
        .iter()
        .filter(|finding| finding.kind() == Cause::AgentNotReporting);
    let silent = Vec::from_iter(silent.flat_map(Finding::nodes));
    silent.first().filter(|_| snapshot.enforces_policies())?;
    let (key, _) = snapshot.admin_policies.iter().find(|(_, policy)| {
        policy.ingress.iter().any(|rule| {
            rule.action == plan_policy::Action::Deny
                && rule
                    .traffic
                    .peers
                    .as_ref()
                    .is_some_and(|peers| !peers.pods.is_empty())
        })
    })?;
    let message = format!(
        "{key} has an ingress Deny, so its pods on {} drop connections from newly started pods",
        list(&silent)
    );
    Some(Finding::new(Cause::UnknownClientsDenied, message))
}

/// A leader stops working when it misses its renewal deadline, which is before its Lease expires.
fn no_leader(snapshot: &Snapshot) -> Option<String> {
    let Some(lease) = &snapshot.leader else {
        let message = "no cluster-manager has created its Lease";
        return snapshot.has(Kind::LeaderLease).then(|| message.to_owned());
    };
    let holder = lease.spec.as_ref().and_then(|s| s.holder_identity.as_ref());
    if holder.is_none_or(String::is_empty) {
        return Some("no cluster-manager holds the Lease".to_owned());
    }
    let age = heartbeat::age(lease, snapshot.now).filter(|age| *age > RENEW_DEADLINE)?;
    let since = since(snapshot.now, age.as_secs());
    Some(format!("no cluster-manager has renewed the Lease{since}"))
}

fn invalid_qos(snapshot: &Snapshot) -> impl Iterator<Item = Finding> {
    snapshot
        .egress_qos
        .iter()
        .filter_map(|(namespace, object)| {
            Some(Finding::new(
                Cause::EgressQosInvalid,
                format!(
                    "EgressQoS {namespace}/default: {}",
                    object.problems.first()?
                ),
            ))
        })
}

fn invalid_policies(snapshot: &Snapshot) -> impl Iterator<Item = Finding> {
    let enforced = snapshot
        .admin_policies
        .iter()
        .filter(|_| snapshot.enforces_policies());
    enforced.filter_map(|(key, policy)| {
        let message = format!("{key}: {}", policy.problems.first()?);
        Some(Finding::new(Cause::PolicyFailsClosed, message))
    })
}

/// The remaining findings. Conditions that only repeat one of the `known` findings are left out.
pub(super) fn others(
    snapshot: &Snapshot,
    report: &Report,
    is_installed: bool,
    known: &[Finding],
) -> Vec<Finding> {
    let has = |cause: Cause| known.iter().any(|finding| finding.kind() == cause);
    let malformed = snapshot.malformed.iter();
    let malformed = malformed.map(|object| Finding::new(Cause::MalformedObject, &object.message));
    let mut findings: Vec<Finding> = malformed.collect();
    findings.extend(outdated_definition(snapshot));
    findings.extend(invalid_policies(snapshot).chain(invalid_qos(snapshot)));
    findings.extend(super::node_ports::excess(snapshot));
    findings.extend(super::drained::findings(snapshot));
    findings.extend(unassigned_egress_ips(snapshot));
    findings.extend(unserved_egress_ips(snapshot));
    findings.extend(unknown_clients(snapshot, known));
    let is_advertised =
        !report.route_advertisements.is_empty() && !has(Cause::AdvertisementNotAccepted);
    for line in report.networks.iter().filter(|line| !line.is_well()) {
        // Only user-defined networks have the condition `NetworkCreated`.
        let network = line.created.map_or_else(
            || line.name.clone(),
            |_| tenant::network_of(&line.name).to_string(),
        );
        let finding = |cause: Cause, text: &str| {
            let message = format!("network {}: {text}", line.name);
            Finding::new(cause, message).in_network(Some(&network))
        };
        let change = line.transport_change.as_ref();
        findings.extend(change.map(|text| finding(Cause::TransportChanging, text)));
        // One entry only repeats the change.
        let refused = line
            .configuration_refused
            .iter()
            .filter(|text| change.is_none() || !text.ends_with(settings::UNTIL_READY));
        findings.extend(refused.map(|text| finding(Cause::ConfigurationRefused, text)));
        if line.created == Some(false)
            || (line.accepted == Some(false) && (is_advertised || has(Cause::AllNetworksUseGeneve)))
        {
            findings.push(finding(Cause::NetworkNotReady, &line.message));
        }
    }
    let expects_complete =
        is_installed && !has(Cause::FrrConfigurationRejected) && !has(Cause::BgpSecretMissing);
    for line in report.route_advertisements.iter().filter(|ra| ra.accepted) {
        let message = format!("{}: {}", line.name, line.message);
        if !line.complete && expects_complete {
            findings.push(Finding::new(Cause::AdvertisementIncomplete, message));
        } else if line.sessions_up.as_deref() == Some("False") && known.is_empty() {
            findings.push(Finding::new(Cause::BgpSessionsDown, message));
        }
    }
    findings
}
