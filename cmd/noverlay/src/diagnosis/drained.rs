//! Build mode: reports drained nodes, and whether their traffic has left the underlay. Adopt mode reports that in `Built`.

use std::collections::BTreeSet;

use api::node_routes::{MODE_BUILD, OVN_APPLIED, TunnelStep};
use model::Cause;
use model::node::Node;
use model::tunneling::{DRAINED, Role, Step};

use super::Finding;
use crate::snapshot::Snapshot;

pub(super) fn findings(snapshot: &Snapshot) -> Vec<Finding> {
    let mut reports = snapshot.node_routes.iter().flat_map(|r| &r.status);
    if !reports.any(|status| status.mode.as_deref() == Some(MODE_BUILD)) {
        return Vec::new();
    }
    let cordoned = snapshot.nodes.iter().filter(|node| {
        node.spec
            .as_ref()
            .is_some_and(|spec| spec.unschedulable == Some(true))
    });
    let drained: Vec<Node> = cordoned
        .map(api::decode_node)
        .filter(Node::is_drained)
        .collect();
    if drained.is_empty() {
        return Vec::new();
    }
    let message = match still_routing(snapshot, &drained) {
        None => "the node is drained: its pod traffic uses Geneve".to_owned(),
        Some(node) => format!(
            "the drain is waiting for the tunnels of {node}, which need probes and UDP port 6081"
        ),
    };
    let finding = |node: &Node| Finding {
        node: Some(node.name.to_string()),
        ..Finding::new(Cause::Drained, &message)
    };
    drained.iter().map(finding).collect()
}

/// A node that has not confirmed the drain, or whose probes show fewer working tunnels than it requires.
fn still_routing<'a>(snapshot: &'a Snapshot, drained: &[Node]) -> Option<&'a str> {
    let nodes = snapshot.nodes.iter().map(api::decode_node);
    let live: BTreeSet<String> = nodes
        .filter(|node| node.ready != Some(false))
        .map(|node| node.name.to_string())
        .collect();
    snapshot.node_routes.iter().find_map(|report| {
        let name = report
            .metadata
            .name
            .as_deref()
            .filter(|name| live.contains(*name))?;
        let is_stalled =
            api::reports::condition(&report.status.as_ref()?.conditions, OVN_APPLIED, "False")
                .is_some();
        let is_drained = drained.iter().any(|node| node.name.as_str() == name);
        let mut networks = report.status.iter().flat_map(|status| &status.networks);
        let is_routing = networks.any(|network| {
            let subnets = drained.iter().filter_map(|node| {
                node.subnets
                    .known()?
                    .get(&model::NetworkName::from(network.name.as_str()))
            });
            let subnets = i32::try_from(subnets.flatten().count()).unwrap_or(i32::MAX);
            let unreachable = network.paths.as_ref().map_or(0, |paths| paths.unreachable);
            let needed = if is_drained {
                network.expected - unreachable
            } else {
                subnets.min(network.expected)
            };
            let mut steps = report.status.iter().flat_map(|status| &status.tunnels);
            let is_unconfirmed = steps.any(|step| step.network == network.name && !confirms(step));
            let tunneled = network.paths.as_ref().map_or(0, |paths| paths.tunnel) - unreachable;
            tunneled < needed || (needed > 0 && is_unconfirmed)
        });
        (is_routing || is_stalled).then_some(name)
    })
}

/// The counts alone do not show this, because they include the tunnels to other nodes.
fn confirms(report: &TunnelStep) -> bool {
    match &report.waiting {
        Some(why) => why.ends_with(DRAINED),
        None => Step::parse(&report.step).is_some_and(|step| step.role == Role::Preferred),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tunnel_to_another_node_does_not_confirm_a_drain() {
        let drained = "10.128.1.0/24 of n1 is reached through the tunnel during a drain";
        let other = "10.128.3.0/24 of n3 does not answer through the underlay";
        for (step, waiting, expected) in [
            ("standby/1", Some(drained), true),
            ("standby/1", Some(other), false),
            ("standby/1", None, false),
            ("preferred/1", None, true),
        ] {
            let report = TunnelStep {
                network: "default".to_owned(),
                step: step.to_owned(),
                waiting: waiting.map(str::to_owned),
            };
            assert_eq!(confirms(&report), expected, "{report:?}");
        }
    }
}
