//! Decodes NodeRoutes.
//! In: its status. Out: missing routes, narrow paths and causes.
//! Invariant: a typed field takes precedence. Text is read in the form that releases without that field wrote.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use model::Cause;
use model::gap::{Absence, Gap};

use crate::node_routes::{
    AGENT_READY, MissingRoute, NOT_READY, NetworkRoutes, NodeRoutesStatus, PATHS_CARRY_MTU,
    PATHS_VERIFIED,
};

/// The condition of this type, if it has this status.
#[must_use]
pub fn condition<'a>(all: &'a [Condition], kind: &str, status: &str) -> Option<&'a Condition> {
    all.iter().find(|c| c.type_ == kind && c.status == status)
}

/// The missing routes that the report lists. A malformed entry is skipped; the report's counts still include it.
#[must_use]
pub fn gaps(network: &NetworkRoutes) -> Vec<Gap<&str>> {
    if network.missing_routes.is_empty() {
        return network
            .missing
            .iter()
            .filter_map(|text| parse_gap(text))
            .collect();
    }
    network.missing_routes.iter().filter_map(gap).collect()
}

fn gap(route: &MissingRoute) -> Option<Gap<&str>> {
    let absence = match route.in_kernel.zip(route.in_ovn) {
        Some((true, true)) => return None,
        Some((true, false)) => Absence::Ovn,
        Some((false, true)) => Absence::Kernel,
        Some((false, false)) => Absence::Both,
        None => Absence::Unknown,
    };
    Some(Gap {
        node: &route.node,
        subnet: route.subnet.parse().ok()?,
        absence,
    })
}

/// Reads `NODE SUBNET: WHERE`.
fn parse_gap(text: &str) -> Option<Gap<&str>> {
    let (node, rest) = text.split_once(' ')?;
    let (subnet, place) = rest.split_once(": ")?;
    let mut known = [Absence::Kernel, Absence::Ovn, Absence::Unknown].into_iter();
    let absence = known.find(|absence| absence.as_str() == place);
    Some(Gap {
        node,
        subnet: subnet.parse().ok()?,
        absence: absence.unwrap_or(Absence::Both),
    })
}

/// The peers to which the path MTU is too small.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Narrow<'a> {
    /// The first of them.
    pub nodes: Vec<&'a str>,
    /// Their number, if the node-agent reports it.
    pub count: Option<i32>,
    /// The condition's message, for display.
    pub message: &'a str,
}

/// The narrow paths, if `PathsCarryMtu` is False.
#[must_use]
pub fn narrow_paths(network: &NetworkRoutes) -> Option<Narrow<'_>> {
    let message = &condition(&network.conditions, PATHS_CARRY_MTU, "False")?.message;
    let typed = network.narrow_paths.as_ref();
    let nodes = match typed {
        Some(paths) => paths.nodes.iter().map(String::as_str).collect(),
        None => {
            // Each peer appears as `node NAME (`.
            let parts = message.split("node ").skip(1);
            let names = parts.filter_map(|part| Some(part.split_once(" (")?.0));
            names.filter(|name| !name.contains(' ')).collect()
        }
    };
    Some(Narrow {
        nodes,
        count: typed.map(|paths| paths.count),
        message,
    })
}

/// The causes that the failing readiness checks stand for. Empty unless `AgentReady` has the reason `NotReady`.
#[must_use]
pub fn readiness_causes(status: &NodeRoutesStatus) -> BTreeSet<Cause> {
    let failed = condition(&status.conditions, AGENT_READY, "False");
    let Some(failed) = failed.filter(|c| c.reason == NOT_READY) else {
        return BTreeSet::new();
    };
    if !status.failing_checks.is_empty() {
        return status
            .failing_checks
            .iter()
            .map(|check| cause_of_check(check))
            .collect();
    }
    let rest = failed.message.strip_prefix("the node-agent is not ready: ");
    let checks = rest.and_then(|rest| rest.split("; ").next());
    checks
        .unwrap_or_default()
        .split(", ")
        .map(cause_of_check)
        .collect()
}

fn cause_of_check(check: &str) -> Cause {
    match check {
        "egress-ip" | "egress-node" => Cause::EgressIpsNotProgrammed,
        "pods" | "host-ports" | "layer2-ports" => Cause::PodsNotServed,
        "services" | "node-ports" | "published-host-ports" => Cause::ServicesNotProgrammed,
        "fabric-guard" => Cause::FabricGuardNotProgrammed,
        "network-policy" => Cause::NetworkPoliciesNotProgrammed,
        _ => Cause::NotReady,
    }
}

/// The condition that explains why a working network does not use the direct path to some peers.
#[must_use]
pub fn unused_direct_path(network: &NetworkRoutes) -> Option<&Condition> {
    let causes = [Cause::DirectPathFiltered, Cause::DirectPathUnavailable];
    let verified = condition(&network.conditions, PATHS_VERIFIED, "True");
    verified.filter(|c| causes.contains(&Cause::named(&c.reason)))
}
