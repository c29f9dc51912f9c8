//! The fix, the documentation and the importance of each cause.
//! In: a cause. Out: static text.
//! Invariant: an unknown cause, such as a reason from a newer node-agent, gets general advice.
//! Not here: messages, which depend on the evidence.

const NODE_DOWN: &str = "a-node-does-not-report";
const SETUP: &str = "a-node-cannot-join-the-pod-network";
const OVN: &str = "ovn-is-down-or-stalled";
const SESSIONS: &str = "bgp-sessions-are-down";
const LOST: &str = "packets-are-lost";
const LARGE: &str = "large-packets-are-lost";
const GENEVE: &str = "traffic-stays-on-geneve";
const NEW_NODE: &str = "a-new-node-gets-no-configuration";
const START: &str = "pods-on-two-nodes-cannot-reach-each-other";
const KERNEL: &str = "a-route-is-missing-from-the-kernel";

const MTU: &str = "Raise the MTU of the underlay, or lower the pod MTU on all nodes.";
const FILTER: &str = "Let the underlay and the nodes' firewalls pass pod addresses; on a cloud, disable the source/destination check.";
const ADVERTISEMENT: &str =
    "Run kubectl describe routeadvertisements, and correct the object that the message names.";

/// Cause, anchor and fix, the most important cause first. Root causes come before what they can lead to.
#[rustfmt::skip]
const CAUSES: &[(&str, &str, &str)] = &[
    ("CrdOutdated", "a-crd-is-missing-or-outdated", "Apply manifests/crds/noverlay of the version that the daemons run."),
    ("NodeAddressOfPods", SETUP, "Set the kubelet's --node-ip to the node's own address, and restart the kubelet."),
    ("NodeSetupFailed", SETUP, "Follow the message. The log of the node's openvswitch pod has the details."),
    ("NodeUnreachable", NODE_DOWN, "Check the node's power, its link, and that ovs-vswitchd is running."),
    ("LargePacketsLost", LARGE, MTU),
    ("SwitchDatabaseDown", OVN, "Restart Open vSwitch's ovsdb-server on the node."),
    ("NorthboundDown", OVN, "Restart the node's OVN Northbound database, or correct [ovnnorth] address."),
    ("SouthboundDown", OVN, "Restart the node's OVN Southbound database, or correct [ovnsouth] address."),
    ("NorthdStalled", OVN, "Read the log of ovn-northd on the node, and restart it."),
    ("ControllerStalled", OVN, "Read the log of ovn-controller on the node, and restart it."),
    ("AgentNotReporting", NODE_DOWN, "Check the node-agent's pod, its log and its access to the API server, and restart it if it hangs."),
    ("FrrDaemonUnresponsive", SESSIONS, "Restart that FRR daemon, or the node's FRR pod."),
    ("ForeignRoute", LOST, "Delete the route that the message names."),
    ("HostDoesNotForward", LOST, "Enable the forwarding sysctl, or accept the pod subnets in the forward chain, as the message says."),
    ("StrictReversePathFilter", GENEVE, "Set rp_filter to 2 on the external bridge."),
    ("DroppedOnHost", LOST, "Check the node's forward chains (nft list ruleset), ip rules and forwarding sysctls."),
    ("FrrConfigurationRejected", "frr-rejects-the-configuration", "Correct or delete the FRRConfiguration that the message names."),
    ("NoClusterManager", NEW_NODE, "Check the cluster-manager's pods and logs in the namespace noverlay-system."),
    OTHER,
    ("NodeNotReady", NODE_DOWN, "Run kubectl describe node, and check the node and its kubelet."),
    ("NodeAnnotationMalformed", NEW_NODE, "Correct or remove the annotation that the message names."),
    ("NoNodeSubnet", NEW_NODE, "Check the Node's events for AllocationFailed. In adopt mode, check OVN-Kubernetes."),
    ("NoRouteAdvertisements", NEW_NODE, "Create a RouteAdvertisements, or enable no-overlay mode with managed routing."),
    ("AdvertisementNotAccepted", KERNEL, ADVERTISEMENT),
    ("FrrAgentNotReporting", NODE_DOWN, "Check the node's frr-agent or frr-k8s pod and its log, and restart it if it hangs."),
    ("BgpSessionsDown", SESSIONS, "Allow TCP port 179 between the peers, and check that bgpd runs and listens."),
    ("NoPeerReplies", LOST, FILTER),
    ("NoReply", LOST, FILTER),
    ("PathTooNarrow", LARGE, MTU),
    ("OverLimit", "a-route-is-missing-from-ovn", "Filter the routes that the node receives, or raise the network's route limit."),
    ("AdvertisementIncomplete", KERNEL, ADVERTISEMENT),
    ("RouteMissing", KERNEL, "Run noverlay why for the two nodes, and check the BGP filters between them."),
    ("PeersUnreachable", LOST, "Run noverlay why for the two nodes. In adopt mode, also allow Geneve (UDP port 6081)."),
    ("BfdDown", SESSIONS, "Allow UDP port 3784 between the peers, and check that bfdd runs. If zebra was restarted, restart bgpd too."),
    ("NetworkNotReady", START, "Correct the network or its RouteAdvertisements, as the message says."),
    ("ConfigurationRefused", START, "Restore the setting in the cluster-manager's configuration file."),
    ("MalformedObject", START, "Correct or delete the object."),
    ("MassWithdrawalSuppressed", "withdrawn-routes-stay-in-ovn", "Correct the BGP policy, or release the withdrawals."),
    ("NotReady", NODE_DOWN, "Check the agent's /readyz and its log."),
    ("Drained", GENEVE, "After maintenance, remove the Node's annotation noverlay.io/drain."),
    ("NotSteered", GENEVE, "Wait a few seconds. If this stays, check the step that the message names."),
    ("StillSteered", "a-rollback-does-not-finish", "Wait a few seconds. If this stays, check the step that the message names."),
    ("NetworkNotReported", START, "Wait a few seconds. If this stays, read the node-agent's log."),
    ("Probing", START, "Wait for the first probes, for example with noverlay status --wait."),
    ("AllNetworksUseGeneve", GENEVE, "None is needed, unless you meant to enable no-overlay mode."),
    ("NoNodeAgents", NODE_DOWN, "If noverlay is installed, check the node-agent's pods. Otherwise use noverlay check and noverlay why."),
];

const OTHER: (&str, &str, &str) = (
    "",
    START,
    "Follow the message, and look up the cause in docs/reference/status.md#noderoutes-conditions.",
);

/// The fix for a cause, and its anchor in `docs/troubleshooting.md`.
pub(crate) fn advice(cause: &str) -> (&'static str, &'static str) {
    let (_, anchor, fix) = CAUSES.get(rank(cause)).unwrap_or(&OTHER);
    (fix, anchor)
}

/// Lower is more important.
pub(super) fn rank(cause: &str) -> usize {
    let position = |cause: &str| CAUSES.iter().position(|(name, ..)| *name == cause);
    position(cause).or_else(|| position(OTHER.0)).unwrap_or(0)
}
