//! Rules with DNS names in `why --port`. Only a pod's node knows their addresses, so the user names the lookup.

use std::net::IpAddr;

use anyhow::Context;
use model::{ObjectKey, Prefix};
use plan_policy::dns::{Pattern, normalize};
use plan_policy::{AdminDecision, Connection, Direction, Planner};

use super::endpoint::{Endpoint, Place};
use super::flow::{Check, Verdict};
use crate::snapshot::Snapshot;

/// How the client found the destination's address.
#[derive(Debug, Clone, Default)]
pub(super) struct Lookup {
    name: Option<String>,
    /// `None` if the destination is a pod, a node or a Service.
    address: Option<IpAddr>,
}

/// Splits `NAME=ADDRESS`.
pub(super) fn split(destination: &str) -> anyhow::Result<(Option<Lookup>, &str)> {
    let Some((name, address)) = destination.split_once('=') else {
        return Ok((None, destination));
    };
    let (name, ip) = normalize(name).zip(address.parse().ok()).with_context(|| {
        format!(
            "{destination} is not a DNS name with an address, such as www.example.com=192.0.2.1"
        )
    })?;
    let lookup = Lookup {
        name: Some(name),
        address: Some(ip),
    };
    Ok((Some(lookup), address))
}

/// A connection, and what is needed to decide it with any names.
pub(super) struct Case<'a> {
    pub(super) planner: &'a Planner,
    pub(super) connection: &'a Connection<'a>,
    /// The verdict of the NetworkPolicies.
    pub(super) otherwise: bool,
}

impl Case<'_> {
    fn allows(&self, has_name: &dyn Fn(&Pattern, bool) -> bool) -> Option<bool> {
        let decision = self.planner.decide_with_names(self.connection, has_name);
        decision.map_or(Some(self.otherwise), |decision| decision.allows)
    }
}

impl Lookup {
    pub(super) fn unnamed(destination: &Endpoint) -> Self {
        let address = destination.addresses.first().copied();
        Self {
            name: None,
            address: address.filter(|_| destination.place == Place::External),
        }
    }

    /// Rules see a Service's endpoint, which is not the address in the DNS answer.
    fn is_peer(&self, connection: &Connection<'_>) -> bool {
        self.address.map(Prefix::host) == Some(connection.peer)
    }

    fn names(&self, pattern: &Pattern) -> bool {
        self.name.as_ref().is_some_and(|name| pattern.matches(name))
    }

    fn matches(&self, connection: &Connection<'_>, pattern: &Pattern) -> bool {
        self.is_peer(connection) && self.names(pattern)
    }

    pub(super) fn decide(
        &self,
        planner: &Planner,
        connection: &Connection<'_>,
    ) -> Option<AdminDecision> {
        planner.decide_with_names(connection, &|pattern, _| self.matches(connection, pattern))
    }

    /// Names the rules that the connection has passed before its verdict. `field` is `ingress` or `egress`.
    pub(super) fn passed(
        &self,
        planner: &Planner,
        connection: &Connection<'_>,
        field: &str,
    ) -> String {
        let rules =
            planner.passing_rules(connection, &|pattern, _| self.matches(connection, pattern));
        rules
            .iter()
            .map(|(key, rule)| format!("; {key} ({field}[{rule}]) lets it pass"))
            .collect()
    }

    /// Why the verdict may be the opposite. `fault` is that of the client's node.
    pub(super) fn doubt(&self, case: &Case<'_>, fault: Option<&str>) -> Option<String> {
        let verdict = case.allows(&|pattern, _| self.matches(case.connection, pattern));
        let differs = |denying: bool| case.allows(&|_, denies| denies == denying) != verdict;
        if let Some(fault) = fault.filter(|_| differs(true)) {
            return Some(fault.to_owned());
        }
        let is_unknown = self.name.is_none() && self.is_peer(case.connection);
        (is_unknown && (differs(true) || differs(false))).then(|| {
            format!(
                "a rule with a DNS name may match first; give the destination as NAME={}",
                case.connection.peer.network()
            )
        })
    }

    /// Adds to the evidence how the verdict depends on what `node` has learned. Returns notes on how to verify that.
    pub(super) fn qualify(
        &self,
        check: &mut Check,
        case: &Case<'_>,
        snapshot: &Snapshot,
        node: &str,
    ) -> Vec<String> {
        let connection = case.connection;
        let lookup = self.name.as_ref().zip(self.address);
        let Some((name, address)) = lookup.filter(|_| connection.direction == Direction::Egress)
        else {
            return Vec::new();
        };
        let (named, unnamed) = (
            case.allows(&|p, _| self.names(p)),
            case.allows(&|_, _| false),
        );
        if !self.is_peer(connection) {
            if named != unnamed {
                let endpoint = connection.peer.network();
                check.evidence += &format!(
                    "; the rule for {name} does not match, because rules see the endpoint {endpoint} and not {address}"
                );
            }
            return Vec::new();
        }
        let (mut notes, mut conditions) = (Vec::new(), Vec::new());
        if named != unnamed {
            conditions.push(format!("{node} has learned {address} for {name}"));
            notes.push(format!(
                "This assumes that {node} has seen {address} in an answer for {name} from a trusted resolver. To list the name's addresses, run on {node}: {}",
                self.list_command(snapshot, connection.pod)
            ));
        }
        let is_allowed = named == Some(true);
        if case.allows(&|pattern, denies| self.names(pattern) || denies == is_allowed) != named {
            let other = if is_allowed { "denied" } else { "allowed" };
            conditions.push(format!("no {other} name has that address"));
            notes.push(format!(
                "This assumes that no {other} name has {address}. To list the names that have it, run on {node}: \
                 ovn-nbctl --columns=external_ids find Address_Set 'addresses{{>=}}\"{address}\"' | grep -o 'peers\"=.*'"
            ));
        }
        if check.verdict == Verdict::Allowed && !conditions.is_empty() {
            check.evidence += &format!(", if {}", conditions.join(" and "));
        }
        notes
    }

    /// Prints the address sets of the rules for the name that may apply to `pod`.
    fn list_command(&self, snapshot: &Snapshot, pod: &ObjectKey) -> String {
        let mut queries = Vec::new();
        for (policy, rules) in &snapshot.dns_names {
            if policy.namespace.is_empty() || policy.namespace == pod.namespace {
                let patterns = rules
                    .values()
                    .flatten()
                    .filter(|pattern| self.names(pattern));
                queries.extend(patterns.map(|pattern| {
                    format!("--columns=name,addresses find Address_Set 'external_ids:noverlay.io/peers=\"{pattern} in {policy}\"'")
                }));
            }
        }
        queries.dedup();
        format!("ovn-nbctl -- {}", queries.join(" -- "))
    }
}
