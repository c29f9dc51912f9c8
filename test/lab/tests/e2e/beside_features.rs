//! Steps for an adopt lab in no-overlay mode: OVN-Kubernetes' route advertisements, IPsec and per-device IPv6 forwarding.
//!
//! In: a running lab. Out: nodes roll back with a reason, and return when the cause is gone. Not here: real OVN-Kubernetes, or an IPsec
//! daemon; the steps write the rows that those would.

use std::time::Duration;

use crate::beside::is_steered;
use crate::cluster;
use crate::harness::{Standing, wait};

const LIMIT: Duration = Duration::from_secs(60);

fn shell(lab: &Standing, node: &str, script: &str) -> String {
    lab.exec(node, &["sh", "-c", script])
}

/// Waits until the node has stopped steering for this reason, and gives the condition's message.
fn refuses(lab: &Standing, node: &str, reason: &str) -> String {
    let built = || cluster::of_network(node, "default", "Built").unwrap_or_default();
    let has_stopped = || !is_steered(lab, node) && built().1 == reason;
    assert!(wait(LIMIT, has_stopped), "{reason}: {:?}", built());
    built().2
}

fn steers(lab: &Standing, node: &str) {
    let built = || cluster::of_network(node, "default", "Built");
    assert!(wait(LIMIT, || is_steered(lab, node)), "{:?}", built());
}

fn has_advertisements(wanted: usize) {
    let count = || {
        let list = cluster::kubectl(&["get", "routeadvertisements", "-o", "json"]);
        list.get("items")
            .and_then(|items| items.as_array())
            .map(Vec::len)
    };
    assert!(wait(LIMIT, || count() == Some(wanted)), "{:?}", count());
}

/// The feature is turned on under running traffic, and the command in the condition's message ends the refusal.
pub(crate) fn route_advertisements_of_ovn_kubernetes_are_refused(lab: &Standing) {
    let node = lab.node(0);
    let create = "ovn-nbctl create Address_Set name=a1 external_ids:k8s.ovn.org/owner-type=AdvertisedNetwork \
                  external_ids:k8s.ovn.org/name=advertised-network-subnets";
    shell(lab, &node, create);
    let message = refuses(lab, &node, "RouteAdvertisementsEnabled");
    let other = lab.node(1);
    let reported = refuses(lab, &other, "RouteAdvertisementsEnabled");
    assert!(
        reported.contains(&format!("node {node} reports")),
        "{reported}"
    );
    has_advertisements(0);
    lab.recovers("1");
    let (_, command) = message.split_once("on each node: ").expect("a command");
    shell(lab, &node, command.split(';').next().unwrap());
    has_advertisements(1);
    steers(lab, &node);
    steers(lab, &other);
}

pub(crate) fn ipsec_is_refused_unless_allowed(lab: &Standing, node: &str) {
    shell(lab, node, "ovn-nbctl set NB_Global . ipsec=true");
    refuses(lab, node, "IpsecEnabled");
    let file = lab.config(node, "node-agent");
    let text = std::fs::read_to_string(&file).unwrap();
    let new = file.with_extension("new");
    std::fs::write(&new, text + "\n[no-overlay]\nallow-unencrypted = true\n").unwrap();
    std::fs::rename(new, file).unwrap();
    steers(lab, node);
    shell(lab, node, "ovn-nbctl set NB_Global . ipsec=false");
}

pub(crate) fn ipsec_is_reported_in_build_mode(lab: &Standing, node: &str) {
    let reason = || cluster::of_network(node, "default", "Encrypted").map(|found| found.1);
    for (value, expected) in [(true, Some("IpsecEnabled")), (false, None)] {
        shell(
            lab,
            node,
            &format!("ovn-nbctl set NB_Global . ipsec={value}"),
        );
        assert!(wait(LIMIT, || reason().as_deref() == expected), "{value}");
    }
}

/// Needs a lab with IPv6. Without `force_forwarding` in the kernel, the global switch is the only remedy.
pub(crate) fn force_forwarding_is_enough_for_ipv6(lab: &Standing, node: &str) {
    shell(lab, node, "sysctl -qw net.ipv6.conf.all.forwarding=0");
    let message = refuses(lab, node, "HostDoesNotForward");
    let has_sysctl = lab.try_exec(node, &["sysctl", "net.ipv6.conf.lo.force_forwarding"]);
    let remedies: &[&str] = if has_sysctl.good {
        &["br-ex.force_forwarding", "ovn-k8s-mp0.force_forwarding"]
    } else {
        &["all.forwarding"]
    };
    for sysctl in remedies {
        assert!(message.contains(sysctl), "{message}");
        shell(lab, node, &format!("sysctl -qw net.ipv6.conf.{sysctl}=1"));
    }
    steers(lab, node);
    lab.recovers("1");
}
