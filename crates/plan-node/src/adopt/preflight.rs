//! Whether a network may take its first step.
//! In: what occupies the place of its rows, and what was found on the host. Out: the reason to refuse it, if any.
//! Invariant: a check without a result is a refusal; a network that has started is not checked again.
//! Not here: conflicts that also roll a network back (`conflicts`), and reading the host (the node-agent).

use std::collections::BTreeSet;

use model::Prefix;
use model::gateway::GatewayMode;
use model::nb::Occupied;
use model::nft::Ruleset;

use crate::adopt::prerequisites::{self, IN_USE};
use crate::adopt::{host, host_obstacles};
use crate::{NetworkView, Unbuilt};

/// The nftables rules that the host must accept for a network.
pub type Request = Ruleset;

/// What the host showed for one network. Each error is the text of a failed read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Findings {
    /// The preferences of noverlay that third-party ip rules use, and whether its routing table has third-party routes.
    pub foreign_rules: Result<(BTreeSet<u32>, bool), String>,
    /// Whether nft and the kernel accept the requested rules.
    pub nftables: Result<(), String>,
    /// Third-party chains that drop forwarded traffic, each with the subnets that it does not accept.
    pub dropping: Result<Vec<(String, Vec<Prefix>)>, String>,
}

impl Default for Findings {
    /// A host without obstacles.
    fn default() -> Self {
        Self {
            foreign_rules: Ok((BTreeSet::new(), false)),
            nftables: Ok(()),
            dropping: Ok(Vec::new()),
        }
    }
}

pub(super) fn request(view: NetworkView<'_>) -> Request {
    host::ruleset(view, &[])
}

/// Why the network may not start. `by_host`: its egress traffic is to go through the host.
pub(super) fn refusal(
    view: NetworkView<'_>,
    by_host: bool,
    occupied: Option<&Result<Occupied, String>>,
    findings: Option<&Findings>,
) -> Option<Unbuilt> {
    let Some(findings) = findings else {
        return Some(Unbuilt::pending());
    };
    let occupied = match occupied {
        Some(Ok(occupied)) => occupied,
        Some(Err(error)) => return Some(unreadable("OVN_Northbound", error)),
        None => return Some(Unbuilt::unreadable("OVN_Northbound is not synced yet")),
    };
    let has_policies = by_host && view.node.mode == GatewayMode::Shared;
    let of_rows = prerequisites::refusal(view, occupied, has_policies).map(Unbuilt::from);
    of_rows.or_else(|| of_host(findings, &host::between(&request(view))))
}

fn of_host(findings: &Findings, subnets: &[Prefix]) -> Option<Unbuilt> {
    let refusal = |reason, message| Some(Unbuilt { reason, message });
    let in_use = match &findings.foreign_rules {
        Ok((preferences, is_table_taken)) => {
            host_obstacles::rules_in_use(preferences, *is_table_taken)
        }
        Err(error) => return Some(unreadable("ip rules", error)),
    };
    match (in_use, &findings.dropping, &findings.nftables) {
        (Some(message), _, _) => refusal(IN_USE, message),
        (None, Err(error), _) => refusal(
            "PacketFilterUnusable",
            format!(
                "cannot check for third-party firewall chains that drop forwarded traffic: {error}"
            ),
        ),
        (None, Ok(_), Err(error)) => refusal(
            "PacketFilterUnusable",
            format!(
                "cannot write nftables table inet noverlay: {error}; required: nft 1.0.6 or newer and a kernel with nftables nat, fib and ct support"
            ),
        ),
        (None, Ok(chains), Ok(())) => {
            let mut chains = chains.iter();
            let message = chains.find_map(|(chain, lacking)| {
                host_obstacles::drops_forwarded(chain, lacking, subnets)
            })?;
            refusal("HostDoesNotForward", message)
        }
    }
}

fn unreadable(what: &str, error: &str) -> Unbuilt {
    Unbuilt::unreadable(format!("cannot read {what}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_obstacle_on_the_host_is_reported() {
        let [own, other] = ["10.128.0.0/16", "10.150.0.0/16"].map(|text| text.parse().unwrap());
        let reason = |findings: &Findings| of_host(findings, &[own]).map(|why| why.reason);
        let mut findings = Findings::default();
        assert_eq!(reason(&findings), None);
        findings.dropping = Ok(vec![("forward".to_owned(), vec![other])]);
        assert_eq!(reason(&findings), None, "another network's subnet");
        findings.dropping = Ok(vec![("forward".to_owned(), vec![other, own])]);
        assert_eq!(reason(&findings), Some("HostDoesNotForward"));
        findings.nftables = Err("no fib".to_owned());
        assert_eq!(reason(&findings), Some("PacketFilterUnusable"));
        findings.foreign_rules = Ok(([2900].into(), false));
        assert_eq!(reason(&findings), Some(IN_USE));
        findings.foreign_rules = Err("no buffer space".to_owned());
        assert_eq!(reason(&findings), Some(crate::NOT_LOOKED_AT));
    }
}
