//! The node-level conditions of NodeRoutes: AgentReady, OvnApplied, PodsAttachable and Ready.
//! In: the node's health, its networks, the conditions written before. Out: the conditions.
//! Invariant: what is not known yet after a restart stays as it was written; a message does not change while its cause lasts.
//! Not here: deciding the health (`health`), conditions of networks (`conditions`).

use api::node_routes::{
    AGENT_READY, CONTROLLER_STALLED, MissingRoute, NORTHBOUND_DOWN, NORTHD_STALLED, NOT_READY,
    NetworkRoutes, NodeRoutesStatus, OVN_APPLIED, PEERS_UNREACHABLE, PODS_ATTACHABLE, READY,
    ROUTE_MISSING, SOUTHBOUND_DOWN, SWITCH_DATABASE_DOWN,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use model::Cause;
use model::gap::Absence;
use telemetry::Fault;

use super::conditions::stated;
use crate::health::{AgentState, Database, Health, OvnState, Unready};

/// A condition's status, reason and message.
type State<'a> = (&'a str, &'a str, String);

/// The conditions. `PodsAttachable` is absent until it first becomes False.
pub(super) fn conditions(
    health: &Health,
    networks: &[NetworkRoutes],
    existing: &[Condition],
) -> Vec<Condition> {
    let condition = |kind: &str, state: Option<State<'_>>| {
        let existing = existing.iter().find(|c| c.type_ == kind);
        let (status, reason, message) = match (state, existing) {
            (Some(state), _) => state,
            (None, Some(existing)) => return existing.clone(),
            (None, None) => ("Unknown", "Starting", "the node-agent is starting".into()),
        };
        Condition {
            reason: reason.to_owned(),
            ..stated(kind, existing, (status, ("", ""), message)).0
        }
    };
    let agent = condition(AGENT_READY, health.agent.as_ref().map(agent_state));
    let ovn = health
        .ovn
        .map(|state| match (state, &health.missing_rules) {
            (OvnState::Applied, Some(message)) => {
                ("False", Cause::RulesNotInstalled.name(), message.clone())
            }
            _ => ovn_state(state),
        });
    let ovn = condition(OVN_APPLIED, ovn);
    let has_failed =
        !health.faults.is_empty() || existing.iter().any(|c| c.type_ == PODS_ATTACHABLE);
    let pods = has_failed.then(|| condition(PODS_ATTACHABLE, pods_state(health)));
    let ready = condition(
        READY,
        Some(summary([&agent, &ovn], pods.as_ref(), networks)),
    );
    [agent, ovn]
        .into_iter()
        .chain(pods)
        .chain(of_components(health, existing))
        .chain([ready])
        .collect()
}

/// Until a restarted agent is ready, the conditions of a component that has not reported stay as they are. The tunnel probes can
/// take longer, and always report.
fn of_components(health: &Health, existing: &[Condition]) -> Vec<Condition> {
    let kept = existing.iter().filter(|c| {
        (health.agent != Some(AgentState::Ready) || c.type_ == api::reports::tunnels::CONDITION)
            && ![AGENT_READY, OVN_APPLIED, PODS_ATTACHABLE, READY].contains(&c.type_.as_str())
            && !health
                .conditions
                .keys()
                .any(|prefix| c.type_.starts_with(prefix))
    });
    let current = health.conditions.values().flatten().map(|now| {
        let before = existing.iter().find(|c| c.type_ == now.kind);
        let status = if now.is_true { "True" } else { "False" };
        stated(
            &now.kind,
            before,
            (status, (now.reason, ""), now.message.clone()),
        )
        .0
    });
    let mut all = Vec::from_iter(current.chain(kept.cloned()));
    all.sort_by(|a, b| a.type_.cmp(&b.type_));
    all
}

/// The checks that `AgentReady` is about.
pub(super) fn failing_checks(health: &Health, existing: Option<&NodeRoutesStatus>) -> Vec<String> {
    match &health.agent {
        Some(AgentState::NotReady(unready)) => {
            unready.checks.iter().map(ToString::to_string).collect()
        }
        Some(AgentState::Ready | AgentState::Down(_)) => Vec::new(),
        None => existing.map_or_else(Vec::new, |status| status.failing_checks.clone()),
    }
}

/// The first fault is the reason, and the message has all of them.
fn pods_state(health: &Health) -> Option<State<'static>> {
    let cause = match health.faults.keys().next() {
        Some(Fault::PodAddressesExhausted) => Cause::PodAddressesExhausted,
        Some(Fault::CniRequestsFailing) => Cause::CniRequestsFailing,
        None if health.agent.is_none() => return None,
        None => return Some(("True", PODS_ATTACHABLE, "new pods can be attached".into())),
    };
    let messages: Vec<&str> = health.faults.values().map(String::as_str).collect();
    Some(("False", cause.name(), messages.join("; ")))
}

fn agent_state(state: &AgentState) -> State<'static> {
    let down = |reason, name| {
        let message = format!("the {name} database is stopped or not responding");
        ("False", reason, message)
    };
    match state {
        AgentState::Ready => ("True", AGENT_READY, "the node-agent is ready".into()),
        AgentState::Down(Database::Northbound) => down(NORTHBOUND_DOWN, "OVN Northbound"),
        AgentState::Down(Database::Southbound) => down(SOUTHBOUND_DOWN, "OVN Southbound"),
        AgentState::Down(Database::Switch) => down(SWITCH_DATABASE_DOWN, "Open vSwitch"),
        AgentState::NotReady(Unready { checks, causes }) => {
            let mut message = format!("the node-agent is not ready: {}", checks.join(", "));
            message.extend(causes.lines().flat_map(|cause| ["; ", cause]));
            ("False", NOT_READY, message)
        }
    }
}

fn ovn_state(state: OvnState) -> State<'static> {
    let (status, reason, message) = match state {
        OvnState::Applied => ("True", OVN_APPLIED, "OVN applies the node-agent's changes"),
        OvnState::Busy => (
            "False",
            Cause::OvnBusy.name(),
            "OVN is busy: its daemons are running, but recent changes have not taken effect yet",
        ),
        OvnState::NorthdStalled => (
            "False",
            NORTHD_STALLED,
            "ovn-northd is not processing changes (sb_cfg is behind nb_cfg): it is stopped, hung, or cannot reach the Southbound database",
        ),
        OvnState::ControllerStalled => (
            "False",
            CONTROLLER_STALLED,
            "ovn-controller is not installing flows (hv_cfg is behind sb_cfg): it is stopped, hung, or cannot reach ovs-vswitchd",
        ),
        OvnState::Unknown => ("Unknown", "DatabaseDown", "a database is down"),
    };
    (status, reason, message.to_owned())
}

/// The first problem: causes come before their symptoms.
fn summary<'a>(
    node: [&'a Condition; 2],
    pods: Option<&'a Condition>,
    networks: &'a [NetworkRoutes],
) -> State<'a> {
    let copy = |c: &'a Condition| (c.status.as_str(), c.reason.as_str(), c.message.clone());
    let of_networks = networks.iter().flat_map(|network| &network.conditions);
    let mut all = node.into_iter().chain(of_networks);
    (all.find(|c| c.status == "False").map(copy))
        .or_else(|| networks.iter().find_map(missing_route))
        .or_else(|| networks.iter().find_map(unreachable_peers))
        .or_else(|| pods.filter(|c| c.status == "False").map(copy))
        .or_else(|| node.into_iter().find(|c| c.status != "True").map(copy))
        .unwrap_or_else(|| ("True", READY, "the node-agent reports no problem".into()))
}

fn missing_route(network: &NetworkRoutes) -> Option<State<'static>> {
    // In adopt mode, a subnet with a kernel route may be held on the tunnel on purpose.
    let has_tunnel = network.paths.as_ref().is_some_and(|paths| paths.tunnel > 0);
    if has_tunnel && network.in_kernel >= network.expected {
        return None;
    }
    let message = format!("network {}: {}", network.name, network.missing.first()?);
    Some(("False", ROUTE_MISSING, message))
}

fn unreachable_peers(network: &NetworkRoutes) -> Option<State<'static>> {
    let paths = network.paths.as_ref().filter(|p| p.unreachable > 0)?;
    let (name, nodes) = (&network.name, paths.unreachable_nodes.join(", "));
    let message = format!("network {name}: pods cannot reach {nodes}");
    Some(("False", PEERS_UNREACHABLE, message))
}

/// Removes the claim of where a route is missing: an import that waits for the Northbound database cannot update it.
pub(super) fn mark_stale(networks: &mut [NetworkRoutes]) {
    for network in networks {
        let mut gaps = api::reports::gaps(network);
        for gap in &mut gaps {
            gap.absence = Absence::Unknown;
        }
        let entries = gaps
            .iter()
            .map(|gap| (gap.to_string(), MissingRoute::from(gap)));
        (network.missing, network.missing_routes) = entries.unzip();
    }
}

#[cfg(test)]
mod tests {
    use api::node_routes::Paths;

    use super::*;

    fn health(agent: AgentState, ovn: OvnState) -> Health {
        Health {
            agent: Some(agent),
            ovn: Some(ovn),
            ..Health::default()
        }
    }

    fn lacking() -> NetworkRoutes {
        NetworkRoutes {
            name: "default".into(),
            expected: 1,
            missing: vec!["n2 fd00:10::/64: neither in kernel nor in OVN".into()],
            ..NetworkRoutes::default()
        }
    }

    fn ready(health: &Health, network: NetworkRoutes) -> String {
        let ready = conditions(health, &[network], &[]).pop().unwrap();
        format!("{} {}", ready.status, ready.reason)
    }

    #[test]
    fn ready_names_the_cause_before_its_symptoms() {
        let down = health(AgentState::Down(Database::Northbound), OvnState::Unknown);
        assert_eq!(ready(&down, lacking()), "False NorthboundDown");
        let stalled = health(AgentState::Ready, OvnState::NorthdStalled);
        assert_eq!(ready(&stalled, lacking()), "False NorthdStalled");
        let healthy = health(AgentState::Ready, OvnState::Applied);
        assert_eq!(ready(&healthy, lacking()), "False RouteMissing");
        let on_tunnel = |unreachable| NetworkRoutes {
            in_kernel: 1,
            paths: Some(Paths {
                tunnel: 1,
                unreachable,
                ..Paths::default()
            }),
            ..lacking()
        };
        assert_eq!(ready(&healthy, on_tunnel(1)), "False PeersUnreachable");
        assert_eq!(ready(&healthy, on_tunnel(0)), "True Ready");
        assert_eq!(ready(&Health::default(), on_tunnel(0)), "Unknown Starting");
    }

    #[test]
    fn a_restarted_agent_keeps_its_conditions_until_it_knows_better() {
        let stalled = health(AgentState::Ready, OvnState::ControllerStalled);
        let written = conditions(&stalled, &[], &[]);
        assert_eq!(conditions(&Health::default(), &[], &written), written);
        assert_eq!(conditions(&stalled, &[], &written), written);
    }

    #[test]
    fn a_components_condition_survives_a_restart_until_it_reports() {
        let mut now = health(AgentState::Ready, OvnState::Applied);
        let own = telemetry::Condition::new("Own-1", false, "Broken", String::new());
        now.conditions.insert("Own-", vec![own]);
        let written = conditions(&now, &[], &[]);
        assert_eq!(written[2].reason, "Broken");
        let mut starting = Health::default();
        assert_eq!(conditions(&starting, &[], &written), written);
        starting.conditions.insert("Own-", Vec::new());
        assert_eq!(conditions(&starting, &[], &written).len(), 3);
    }

    #[test]
    fn a_stale_entry_keeps_its_node_and_subnet() {
        let mut networks = [lacking()];
        for _ in 0..2 {
            mark_stale(&mut networks);
            let typed = &networks[0].missing_routes[0];
            assert_eq!(
                (&*typed.node, typed.in_kernel, typed.in_ovn),
                ("n2", None, None)
            );
            assert_eq!(
                networks[0].missing,
                ["n2 fd00:10::/64: unknown while the Northbound database is down"]
            );
        }
    }

    #[test]
    fn failing_checks_follow_their_condition() {
        let unready = Unready {
            checks: vec!["pods", "services"],
            causes: "services: rejected\n".into(),
        };
        let unready = health(AgentState::NotReady(unready), OvnState::Applied);
        let message = conditions(&unready, &[], &[]).remove(0).message;
        assert_eq!(
            message,
            "the node-agent is not ready: pods, services; services: rejected"
        );
        let written = NodeRoutesStatus {
            failing_checks: failing_checks(&unready, None),
            ..NodeRoutesStatus::default()
        };
        assert_eq!(
            failing_checks(&Health::default(), Some(&written)),
            ["pods", "services"]
        );
        let healthy = health(AgentState::Ready, OvnState::Applied);
        assert!(failing_checks(&healthy, Some(&written)).is_empty());
    }

    #[test]
    fn a_fault_of_new_pods_has_its_own_condition() {
        let reasons = |all: &[Condition]| Vec::from_iter(all.iter().map(|c| &*c.reason)).join(" ");
        let healthy = health(AgentState::Ready, OvnState::Applied);
        assert_eq!(
            reasons(&conditions(&healthy, &[], &[])),
            "AgentReady OvnApplied Ready"
        );
        for fault in [Fault::PodAddressesExhausted, Fault::CniRequestsFailing] {
            let mut faulty = healthy.clone();
            faulty.faults.insert(fault, "details".into());
            let written = conditions(&faulty, &[], &[]);
            assert_eq!(
                reasons(&written),
                format!("AgentReady OvnApplied {fault:?} {fault:?}")
            );
            assert_eq!(conditions(&Health::default(), &[], &written), written);
            let repaired = conditions(&healthy, &[], &written);
            assert_eq!(
                reasons(&repaired),
                "AgentReady OvnApplied PodsAttachable Ready"
            );
        }
    }
}
