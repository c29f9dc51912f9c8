//! Rules with DNS names in `why --port`. Only a pod's node knows their addresses, so the user names the lookup.

use std::net::IpAddr;

use anyhow::Context;
use plan_policy::dns::normalize;
use plan_policy::{AdminDecision, Connection, Planner};

/// How the client found the destination's address.
#[derive(Debug, Clone)]
pub(super) enum Lookup {
    /// The destination is a pod, a node or a Service.
    None,
    Unknown,
    Of(String),
}

/// Splits `NAME=ADDRESS`.
pub(super) fn split(destination: &str) -> anyhow::Result<(Option<Lookup>, &str)> {
    let Some((name, address)) = destination.split_once('=') else {
        return Ok((None, destination));
    };
    let name = normalize(name).filter(|_| address.parse::<IpAddr>().is_ok());
    let name = name.with_context(|| {
        format!(
            "{destination} is not a DNS name with an address, such as www.example.com=192.0.2.1"
        )
    })?;
    Ok((Some(Lookup::Of(name)), address))
}

impl Lookup {
    pub(super) fn decide(
        &self,
        planner: &Planner,
        connection: &Connection<'_>,
    ) -> Option<AdminDecision> {
        planner.decide_with_names(
            connection,
            &|pattern, _| matches!(self, Self::Of(name) if pattern.matches(name)),
        )
    }

    /// Why the verdict may be the opposite. `otherwise` is that of the NetworkPolicies, and `fault` that of the client's node.
    pub(super) fn doubt(
        &self,
        planner: &Planner,
        connection: &Connection<'_>,
        otherwise: bool,
        fault: Option<&str>,
    ) -> Option<String> {
        let allows = |decision: Option<AdminDecision>| {
            decision.map_or(Some(otherwise), |decision| decision.allows)
        };
        let verdict = allows(self.decide(planner, connection));
        let differs = |denying: bool| {
            allows(planner.decide_with_names(connection, &|_, denies| denies == denying)) != verdict
        };
        if let Some(fault) = fault.filter(|_| differs(true)) {
            return Some(fault.to_owned());
        }
        (matches!(self, Self::Unknown) && (differs(true) || differs(false))).then(|| {
            format!(
                "a rule with a DNS name may match first; give the destination as NAME={}",
                connection.peer.network()
            )
        })
    }
}
