//! The table of causes. A row has the name, scope, step, area, troubleshooting section and fix.
//! Invariant: the order is the rank, so a root cause comes before what it can lead to.
//! Not here: messages, which depend on the evidence.

use super::entry::{Area, Entry, Scope, Step};

macro_rules! catalog {
    ($($cause:ident = $name:literal, $scope:ident, $step:ident, $area:ident, $anchor:expr, $fix:expr;)*) => {
        /// Why something does not work. A lesser cause is more important.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Cause {
            $(#[doc = concat!("The reason `", $name, "`.")] $cause,)*
        }

        impl Cause {
            /// Every cause, the most important first.
            pub const ALL: &[Self] = &[$(Self::$cause,)*];

            /// The cause of this name. An unknown one, such as a newer node-agent's, is [`Self::Other`].
            #[must_use]
            pub fn named(name: &str) -> Self {
                match name {
                    $($name => Self::$cause,)*
                    _ => Self::Other,
                }
            }

            /// The name in conditions and in the output of commands.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$cause => $name,)*
                }
            }

            /// The rest of its row.
            #[must_use]
            pub const fn entry(self) -> Entry {
                match self {
                    $(Self::$cause => Entry {
                        scope: Scope::$scope,
                        step: Step::$step,
                        area: Area::$area,
                        anchor: $anchor,
                        fix: $fix,
                    },)*
                }
            }
        }
    };
}

const NODE_DOWN: &str = "a-node-does-not-report";
const SETUP: &str = "a-node-cannot-join-the-pod-network";
const OVN: &str = "ovn-is-down-or-stalled";
const SESSIONS: &str = "bgp-sessions-are-down";
const ROUTER: &str = "a-router-and-a-node-disagree";
const LOST: &str = "packets-are-lost";
const LARGE: &str = "large-packets-are-lost";
const GENEVE: &str = "traffic-stays-on-geneve";
const NEW_NODE: &str = "a-new-node-gets-no-configuration";
const START: &str = "pods-on-two-nodes-cannot-reach-each-other";
const KERNEL: &str = "a-route-is-missing-from-the-kernel";
const PREVENTS: &str = "ovn-kubernetes-prevents-the-switch";
const UNBUILT: &str = "a-network-is-not-built-on-a-node";
const PROBES: &str = "probes-give-no-result";
const DIRECT: &str = "the-direct-path-is-not-used";
const EVPN: &str = "an-evpn-network-does-not-work";
const WIREGUARD: &str = "encrypted-traffic-does-not-pass";
const INBOUND: &str = "external-hosts-cannot-reach-pods";
const HOST: &str = "other-software-on-a-node-interferes";
const DAEMON: &str = "a-daemon-is-not-ready";

const MTU: &str = "Raise the MTU of the underlay, or lower the pod MTU on all nodes.";
const FILTER: &str = "Let the underlay and the nodes' firewalls pass pod addresses; on a cloud, disable the source/destination check.";
const ADVERTISEMENT: &str =
    "Run kubectl describe routeadvertisements, and correct the object that the message names.";

catalog! {
    CrdOutdated = "CrdOutdated", Node, OvnRoute, Reports, "a-crd-is-missing-or-outdated",
        "Apply manifests/crds/noverlay of the version that the daemons run.";
    NodeAddressOfPods = "NodeAddressOfPods", Node, Network, Routing, SETUP,
        "Set the kubelet's --node-ip to the node's own address, and restart the kubelet.";
    NodeSetupFailed = "NodeSetupFailed", Node, Network, Routing, SETUP,
        "Follow the message. The log of the node's openvswitch pod has the details.";
    NodeUnreachable = "NodeUnreachable", Node, Session, Nodes, NODE_DOWN,
        "Check the node's power, its link, and that ovs-vswitchd is running.";
    LargePacketsLost = "LargePacketsLost", Pair, Probe, Routing, LARGE,
        MTU;
    SwitchDatabaseDown = "SwitchDatabaseDown", Node, OvnRoute, Routing, OVN,
        "Restart Open vSwitch's ovsdb-server on the node.";
    NorthboundDown = "NorthboundDown", Node, OvnRoute, Routing, OVN,
        "Restart the node's OVN Northbound database, or correct [ovnnorth] address.";
    SouthboundDown = "SouthboundDown", Node, OvnRoute, Routing, OVN,
        "Restart the node's OVN Southbound database, or correct [ovnsouth] address.";
    NorthdStalled = "NorthdStalled", Node, OvnRoute, Routing, OVN,
        "Read the log of ovn-northd on the node, and restart it.";
    SwitchStopped = "SwitchStopped", Node, OvnRoute, Routing, OVN,
        "Read the log of the node's openvswitch pod, and restart it.";
    ControllerStalled = "ControllerStalled", Node, OvnRoute, Routing, OVN,
        "Read the log of ovn-controller on the node, and restart it.";
    OvnBusy = "OvnBusy", Node, OvnRoute, Routing, "ovn-is-busy",
        "Wait, because a restart would repeat the work. If this recurs, add the Kustomize component large-cluster.";
    RulesNotInstalled = "RulesNotInstalled", Node, OvnRoute, Routing, OVN,
        "Restart ovn-northd on the node. If the difference remains, its log names the row that it rejects.";
    AgentNotReporting = "AgentNotReporting", Node, OvnRoute, Reports, NODE_DOWN,
        "Check the node-agent's pod, its log and its access to the API server, and restart it if it hangs.";
    FrrDaemonUnresponsive = "FrrDaemonUnresponsive", Node, Session, Routing, SESSIONS,
        "Restart that FRR daemon, or the node's FRR pod.";
    ForeignRoute = "ForeignRoute", SomePeers, KernelRoute, Routing, LOST,
        "Delete the route that the message names.";
    HostDoesNotForward = "HostDoesNotForward", Node, Probe, Routing, LOST,
        "Enable the forwarding sysctl, or accept the pod subnets in the forward chain, as the message says.";
    StrictReversePathFilter = "StrictReversePathFilter", Node, Probe, Routing, GENEVE,
        "Set rp_filter to 2 on the external bridge.";
    DroppedOnHost = "DroppedOnHost", SomePeers, Probe, Routing, LOST,
        "Check the node's forward chains (nft list ruleset), ip rules and forwarding sysctls.";
    FirewallDropsPodTraffic = "FirewallDropsPodTraffic", Node, Probe, Routing, HOST,
        "Run the commands in the message as root, or add equivalent rules to your firewall's configuration.";
    FirewallClosesPorts = "FirewallClosesPorts", Node, Session, Routing, HOST,
        "Run the commands in the message as root. You can limit these ports to the nodes and their BGP peers.";
    OnlyIcmpPasses = "OnlyIcmpPasses", Node, Probe, Routing, LOST,
        "Let the underlay and the nodes' firewalls pass all protocols between pod addresses.";
    BgpPortInUse = "BgpPortInUse", Node, Session, Routing, HOST,
        "Find the program with ss -ltnp 'sport = 179', stop it, and restart FRR on the node.";
    ConntrackTableFull = "ConntrackTableFull", Node, Network, PodNetwork, HOST,
        "Raise the sysctl net.netfilter.nf_conntrack_max, or find the busiest client with conntrack -L.";
    FirewallUnreadable = "FirewallUnreadable", Node, Probe, Routing, HOST,
        "Run nft list ruleset on the node, and correct or delete the table that it cannot list.";
    InterfaceNameUnusable = "InterfaceNameUnusable", Node, Network, Routing, HOST,
        "Rename the interface.";
    BgpSecretMissing = "BgpSecretMissing", Node, FrrConfiguration, Routing, "frr-rejects-the-configuration",
        "Create the Secret that the message names, with type kubernetes.io/basic-auth and a key password. The cluster-manager restores noverlay-generated-bgp itself; if it does not, read its log.";
    FrrConfigurationRejected = "FrrConfigurationRejected", Node, FrrConfiguration, Routing, "frr-rejects-the-configuration",
        "Correct or delete the FRRConfiguration that the message names.";
    NoClusterManager = "NoClusterManager", Node, FrrConfiguration, Installation, NEW_NODE,
        "Check the cluster-manager's pods and logs in the namespace noverlay-system.";
    RouteAdvertisementsEnabled = "RouteAdvertisementsEnabled", Node, Advertisement, Routing, PREVENTS,
        "Turn off OVN-Kubernetes' own route advertisements, as docs/migration.md describes. Until then, create no RouteAdvertisements.";
    OvnKubernetesRoutes = "OvnKubernetesRoutes", Node, Advertisement, Routing, PREVENTS,
        "Stop OVN-Kubernetes from routing or advertising the network, as docs/migration.md describes.";
    LeftToOvnKubernetes = "LeftToOvnKubernetes", Node, Advertisement, Routing, PREVENTS,
        "When OVN-Kubernetes no longer routes the network, annotate the Node with noverlay.io/takeover=allow.";
    IpsecEnabled = "IpsecEnabled", Node, Network, Routing, PREVENTS,
        "Stay on Geneve, or accept clear text with [no-overlay] allow-unencrypted = true.";
    ConfigurationMismatch = "ConfigurationMismatch", Node, Network, Routing, PREVENTS,
        "Remove the named key from noverlay.conf or give it OVN-Kubernetes' value, and restart the daemons.";
    PerPodSnatNotSupported = "PerPodSnatNotSupported", Node, Snat, Routing, PREVENTS,
        "Keep outbound SNAT enabled. In local gateway mode, also disable external access and advertise no overlay.";
    ZoneHasSeveralNodes = "ZoneHasSeveralNodes", Node, Network, Routing, PREVENTS,
        "Run OVN-Kubernetes with interconnect and one zone per node.";
    UnknownTopology = "UnknownTopology", Node, Network, Routing, PREVENTS,
        "Keep the network on Geneve: its router and management port must have the first two addresses of the node's subnet.";
    BuiltByNoverlay = "BuiltByNoverlay", Node, Network, Routing, PREVENTS,
        "Set [ovn] topology = build, or point [ovnnorth] address at OVN-Kubernetes' database.";
    NotThere = "NotThere", Node, Network, Routing, PREVENTS,
        "Check the node's ovnkube pod, and that [ovnnorth] address names its database.";
    NoVrfDevice = "NoVrfDevice", Node, Network, Routing, PREVENTS,
        "Read the log of the node's ovnkube pod, which creates the network's VRF.";
    NoRoutesOverTunnels = "NoRoutesOverTunnels", Node, OvnRoute, Routing, PREVENTS,
        "Check that the other nodes are up, and that OVN-Kubernetes uses Geneve for the network.";
    InUseByOthers = "InUseByOthers", Node, OvnRoute, Routing, GENEVE,
        "Remove the third-party rule, route or row that the message names.";
    ConflictingRoute = "ConflictingRoute", Node, KernelRoute, Routing, GENEVE,
        "Delete the route that diverts traffic for the node's own pods.";
    PacketFilterUnusable = "PacketFilterUnusable", Node, Probe, Routing, GENEVE,
        "Correct the nft error in the message, and check that the node's kernel supports nftables.";
    SubnetsOverlap = "SubnetsOverlap", Node, Network, Routing, GENEVE,
        "Recreate the network with a subnet that no other routed network uses.";
    NoOverlayAnnotationInvalid = "NoOverlayAnnotationInvalid", Node, Network, Routing, GENEVE,
        "Correct or remove the network's annotation noverlay.io/no-overlay.";
    OutboundSnatAnnotationInvalid = "OutboundSnatAnnotationInvalid", Node, Snat, Routing, GENEVE,
        "Set the RouteAdvertisements' annotation noverlay.io/outbound-snat to enabled or disabled.";
    Uninstalled = "Uninstalled", Node, Network, Routing, GENEVE,
        "Finish the uninstallation, or remove the Node's annotation noverlay.io/uninstall.";
    AttachmentMalformed = "AttachmentMalformed", Node, Network, Routing, UNBUILT,
        "Correct the named field of the network's NetworkAttachmentDefinition.";
    NetworkIdMissing = "NetworkIdMissing", Node, Network, Routing, UNBUILT,
        "Check the controller that annotates the NetworkAttachmentDefinition with its ID: the cluster-manager, or OVN-Kubernetes in adopt mode.";
    NetworkTaken = "NetworkTaken", Node, Network, Routing, UNBUILT,
        "Delete one of the two networks that have the same ID or row names.";
    RouteAdvertisementsNotListed = "RouteAdvertisementsNotListed", Node, Network, Routing, UNBUILT,
        "Install the RouteAdvertisements CRD, and let the node-agent list and watch that kind.";
    NodeSubnetOutside = "NodeSubnetOutside", Node, Network, Routing, UNBUILT,
        "Restore the network's subnets, or drain the node and correct its annotation k8s.ovn.org/node-subnets.";
    NodeSubnetTooSmall = "NodeSubnetTooSmall", Node, Network, Routing, UNBUILT,
        "Give the node a subnet with room for its router, its management port and pods.";
    NoTunnels = "NoTunnels", Node, Network, Routing, UNBUILT,
        "Set ovn-encap-type=geneve, ovn-encap-ip and ovn-is-interconn=true in Open vSwitch's external_ids.";
    NoRoutedLink = "NoRoutedLink", Node, Network, Routing, UNBUILT,
        "Check that the node has a BGP session, and that it receives a route.";
    MtuTooLarge = "MtuTooLarge", Node, Network, Routing, UNBUILT,
        "Lower the network's MTU, or raise that of the node's uplink.";
    MtuTooSmall = "MtuTooSmall", Node, Network, Routing, UNBUILT,
        "Raise the uplink's MTU, so that Geneve leaves 1280 bytes for IPv6.";
    SubnetHoldsHosts = "SubnetHoldsHosts", Node, Network, Routing, UNBUILT,
        "Recreate the network with a subnet that contains no node or API server address.";
    RowsBlocked = "RowsBlocked", Node, OvnRoute, Routing, UNBUILT,
        "Remove the named rows from the Northbound database, and use one database per node.";
    TransportNotSupported = "TransportNotSupported", Node, Network, Routing, UNBUILT,
        "Use Geneve for this network, or Layer 3 for no-overlay mode.";
    BridgeNotSupported = "BridgeNotSupported", Node, Network, Routing, UNBUILT,
        "Leave one uplink on the external bridge, make it carry the host's VLAN, and remove the other ports.";
    LayoutNotSupported = "LayoutNotSupported", Node, Network, Routing, UNBUILT,
        "Correct defaultGatewayIPs or infrastructureSubnets, so that the gateway and management port get the first two addresses.";
    VrfNameTaken = "VrfNameTaken", Node, Network, Routing, UNBUILT,
        "Rename or delete the device that has the VRF's name.";
    VrfRefused = "VrfRefused", Node, Network, Routing, UNBUILT,
        "Load the kernel module vrf on the node. The node-agent retries every five minutes.";
    NoMasqueradeAddress = "NoMasqueradeAddress", Node, Network, Routing, UNBUILT,
        "Enlarge the masquerade subnet in [gateway].";
    PlanRefused = "PlanRefused", Node, Network, Routing, UNBUILT,
        "Correct the input that the message names. If it is valid, report a bug with the output of noverlay bundle.";
    NotLookedAt = "NotLookedAt", Node, Network, Routing, GENEVE,
        "Wait a few seconds. If this stays, check the node-agent's access to OVN and to the API server.";
    CannotProbe = "CannotProbe", SomePeers, Probe, Routing, PROBES,
        "Grant the node-agent NET_RAW, bring the management port up, and use Linux 5.14 or newer.";
    DirectPathUnavailable = "DirectPathUnavailable", Node, OvnRoute, Routing, DIRECT,
        "Remove the obstacle that the message names, or set [no-overlay] path = host.";
    Other = "Other", Node, Network, Routing, START,
        "Follow the message, and look up the cause in docs/reference/status.md#noderoutes-conditions.";
    NodeNotReady = "NodeNotReady", Node, Network, Nodes, NODE_DOWN,
        "Run kubectl describe node, and check the node and its kubelet.";
    NodeAnnotationMalformed = "NodeAnnotationMalformed", Node, Network, Routing, NEW_NODE,
        "Correct or remove the annotation that the message names.";
    NoNodeSubnet = "NoNodeSubnet", Node, Network, Routing, NEW_NODE,
        "Check the Node's events for AllocationFailed. In adopt mode, check OVN-Kubernetes.";
    NoRouteAdvertisements = "NoRouteAdvertisements", Node, Advertisement, Routing, NEW_NODE,
        "Create a RouteAdvertisements, or enable no-overlay mode with managed routing.";
    AdvertisementNotAccepted = "AdvertisementNotAccepted", Node, Advertisement, Routing, KERNEL,
        ADVERTISEMENT;
    FrrAgentNotReporting = "FrrAgentNotReporting", Node, Session, Reports, NODE_DOWN,
        "Check the node's frr-agent or frr-k8s pod and its log, and restart it if it hangs.";
    BgpAsMismatch = "BgpAsMismatch", Pair, Session, Routing, ROUTER,
        "Correct the AS number on the side that the message names. noverlay router-config prints what the nodes expect.";
    BgpPasswordMismatch = "BgpPasswordMismatch", Pair, Session, Routing, ROUTER,
        "Set the same TCP MD5 password on the router and in the neighbor's passwordSecret, or remove it from both.";
    BgpPrefixLimit = "BgpPrefixLimit", Pair, Session, Routing, ROUTER,
        "Raise the prefix limit on the side that the message names, and clear the session there. noverlay router-config suggests a limit.";
    BgpSessionRejected = "BgpSessionRejected", Pair, Session, Routing, ROUTER,
        "Compare the setting that the notification names with the output of noverlay router-config.";
    BgpSessionsDown = "BgpSessionsDown", Pair, Session, Routing, SESSIONS,
        "Allow TCP port 179 between the peers, and check that bgpd runs and listens. If sessions stay Idle, also allow BFD (UDP port 3784). A router also stays silent if it has another password or does not know the node; noverlay router-config prints what it needs.";
    NoPeerReplies = "NoPeerReplies", Pair, Probe, Routing, LOST,
        FILTER;
    NoReply = "NoReply", Pair, Probe, Routing, LOST,
        FILTER;
    PathTooNarrow = "PathTooNarrow", Pair, Probe, Routing, LARGE,
        MTU;
    OverLimit = "OverLimit", SomePeers, OvnRoute, Routing, "a-route-is-missing-from-ovn",
        "Filter the routes that the node receives, or raise the network's route limit.";
    AdvertisementIncomplete = "AdvertisementIncomplete", Node, Advertisement, Routing, KERNEL,
        ADVERTISEMENT;
    BgpNextHopUnreachable = "BgpNextHopUnreachable", Pair, KernelRoute, Routing, ROUTER,
        "On the router, set next-hop-self for the nodes, or keep a next hop on their segment.";
    BgpFirstAsMismatch = "BgpFirstAsMismatch", Pair, KernelRoute, Routing, ROUTER,
        "On the router, do not make the nodes route server clients. Or add no neighbor ADDRESS enforce-first-as to the nodes' raw configuration.";
    BgpAsLoop = "BgpAsLoop", Pair, KernelRoute, Routing, ROUTER,
        "On the router, set as-override for the nodes, or remove their AS number from the path. Nodes accept it only as the origin.";
    BgpRoutesFiltered = "BgpRoutesFiltered", Pair, KernelRoute, Routing, ROUTER,
        "Allow the router's aggregate or default route in the FRRConfiguration's toReceive, or let the router send each node's subnet.";
    BgpRoutesNotSent = "BgpRoutesNotSent", Pair, KernelRoute, Routing, ROUTER,
        "On the router, check the causes that the message lists. noverlay router-config prints what it must accept and send.";
    EvpnDevicesMissing = "EvpnDevicesMissing", Node, Network, Routing, EVPN,
        "Check the VTEP's Accepted condition, and that no other VXLAN device of the node has the VNI.";
    EvpnFamilyMissing = "EvpnFamilyMissing", Node, Session, Routing, EVPN,
        "Activate the address family l2vpn evpn for the node on that router.";
    VtepUnreachable = "VtepUnreachable", Node, KernelRoute, Routing, EVPN,
        "Let the routers and toReceive pass the routes of all VTEPs, and allow ICMP echo between them.";
    RouteTargetMismatch = "RouteTargetMismatch", Node, KernelRoute, Routing, EVPN,
        "Let the other VTEP export and import the network's route target.";
    VtepMtuTooSmall = "VtepMtuTooSmall", Node, Probe, Routing, EVPN,
        "Raise the MTU between the VTEPs, or recreate the network with a smaller mtu.";
    VxlanLost = "VxlanLost", Node, Probe, Routing, EVPN,
        "Allow UDP port 4789 between the VTEPs, and let the routers pass EVPN routes between the nodes.";
    WireGuardUnavailable = "WireGuardUnavailable", Node, Network, Routing, WIREGUARD,
        "Install the kernel module wireguard on the node, and keep UDP ports 6082 and 6083 free.";
    WireGuardWrongKey = "WireGuardWrongKey", Pair, Probe, Routing, WIREGUARD,
        "Check that the node-agents of both nodes run and reach the API server. They then repair the keys.";
    WireGuardPortBlocked = "WireGuardPortBlocked", Pair, Probe, Routing, WIREGUARD,
        "Allow UDP ports 6082 and 6083 between all nodes.";
    WireGuardNoHandshake = "WireGuardNoHandshake", Pair, Probe, Routing, WIREGUARD,
        "Run noverlay status for the other node.";
    RouteMissing = "RouteMissing", Pair, KernelRoute, Routing, KERNEL,
        "Check the BGP filters of both nodes, and of the routers between them.";
    PeersUnreachable = "PeersUnreachable", Pair, Probe, Routing, LOST,
        "Run noverlay why for the two nodes. In adopt mode, also allow Geneve (UDP port 6081).";
    TunnelDown = "TunnelDown", Pair, Probe, Routing, LOST,
        "Allow Geneve (UDP port 6081) between the nodes. Geneve networks, EgressIPs, the fallback and adopt mode need it.";
    BfdDown = "BfdDown", Pair, Session, Routing, SESSIONS,
        "Allow UDP port 3784 between the peers, and check that bfdd runs. If zebra was restarted, restart bgpd too.";
    NetworkNotReady = "NetworkNotReady", Node, Network, Routing, START,
        "Correct the network or its RouteAdvertisements, as the message says.";
    TransportChanging = "TransportChanging", Node, Network, Installation, "the-configuration-is-not-in-effect",
        "A change takes about a minute. If this stays, provide what it waits for, or restore the previous setting.";
    ConfigurationRefused = "ConfigurationRefused", Node, Network, Installation, "the-configuration-is-not-in-effect",
        "Restore the setting in the cluster-manager's configuration file.";
    MalformedObject = "MalformedObject", Node, Network, Objects, START,
        "Correct or delete the object.";
    MassWithdrawalSuppressed = "MassWithdrawalSuppressed", SomePeers, KernelRoute, Routing, "withdrawn-routes-stay-in-ovn",
        "Correct the BGP policy, or release the withdrawals.";
    NotReady = "NotReady", Node, OvnRoute, Reports, DAEMON,
        "Check the agent's /readyz and its log.";
    CniConfigurationShadowed = "CniConfigurationShadowed", Node, Network, PodNetwork, HOST,
        "Uninstall the other plugin, and run the command in the message as root. Then delete the pods that it attached.";
    PodsNotAttached = "PodsNotAttached", NewPods, Network, PodNetwork, HOST,
        "Delete these pods, so that they are recreated in noverlay's network.";
    PodAddressesStale = "PodAddressesStale", NewPods, Network, PodNetwork, HOST,
        "Delete these pods, so that they are recreated with addresses from the node's subnet.";
    PodMacChanged = "PodMacChanged", NewPods, Network, PodNetwork, HOST,
        "Remove mac from the chained plugin's configuration or the pod's request, and delete these pods.";
    KubeProxyRules = "KubeProxyRules", Node, Network, PodNetwork, HOST,
        "Delete or disable kube-proxy. Then run the commands in the message as root, or reboot the node.";
    PodsNotServed = "PodsNotServed", Node, Network, PodNetwork, "the-node-agent-cannot-serve-pods",
        "Restore the database or network that the node-agent waits for. Its /readyz names it.";
    NetworkPoliciesNotProgrammed = "NetworkPoliciesNotProgrammed", Node, Network, PodNetwork, "networkpolicies-are-not-programmed",
        "Check that the node-agent can watch NetworkPolicies, Pods and Namespaces, and read its log for rejected ACLs.";
    ServicesNotProgrammed = "ServicesNotProgrammed", Node, Network, PodNetwork, "services-are-not-programmed",
        "Check that the node-agent can watch Services and EndpointSlices, and read its log for rejected load balancers, flows or nftables rules.";
    FabricGuardNotProgrammed = "FabricGuardNotProgrammed", NewPods, Network, PodNetwork, DAEMON,
        "Read the node-agent's /readyz, and apply this version's roles. Until then, pods may reach the nodes' BGP and tunnel ports.";
    EgressIpsNotProgrammed = "EgressIpsNotProgrammed", Node, Snat, PodNetwork, "an-egressip-does-not-work",
        "Check that the node-agent can watch EgressIPs. Its /readyz has the error.";
    EgressIpNotAssigned = "EgressIpNotAssigned", Node, Snat, PodNetwork, "an-egressip-does-not-work",
        "Correct the EgressIP, or provide a node for it, as the message says.";
    EgressIpInUse = "EgressIpInUse", Node, Snat, PodNetwork, "an-egressip-does-not-work",
        "Choose an unused address, or remove it from its other holder.";
    EgressIpNotServed = "EgressIpNotServed", Node, Snat, PodNetwork, "an-egressip-does-not-work",
        "Repair the egress node as the message says, or label a healthy node with k8s.ovn.org/egress-assignable.";
    EgressIpHeldTwice = "EgressIpHeldTwice", Node, Snat, PodNetwork, "an-egressip-does-not-work",
        "Restore the former egress node's agents and their access to the API server, or shut that node down.";
    EgressServiceNotServed = "EgressServiceNotServed", Node, Snat, PodNetwork, "an-egressip-does-not-work",
        "Correct the EgressService, its Service or its node, as the message says.";
    EgressQosInvalid = "EgressQosInvalid", NewPods, Network, PodNetwork, "a-service-or-networkpolicy-does-not-work",
        "Correct the field that the message names.";
    HostClientRulesMissing = "HostClientRulesMissing", NewPods, Network, PodNetwork, "the-kubelet-cannot-probe-a-pod",
        "Install nft on the host, and start any pod of a user-defined network on the node.";
    DnsLookupsNotObserved = "DnsLookupsNotObserved", NewPods, Network, PodNetwork, "a-rule-with-a-dns-name-does-not-work",
        "Correct what the message names. Until then, wildcard names allow nothing, and a Deny rule with a name denies every address.";
    DnsLookupsFailing = "DnsLookupsFailing", NewPods, Network, PodNetwork, "a-rule-with-a-dns-name-does-not-work",
        "Check that the nodes reach TCP port 53 of the resolvers, and that these can resolve the name.";
    UnknownClientsDenied = "UnknownClientsDenied", NewPods, Network, PodNetwork, NODE_DOWN,
        "Restore the node-agent. It admits the new pods when it has read their labels.";
    PodAddressesExhausted = "PodAddressesExhausted", NewPods, Network, PodNetwork, "pod-addresses-are-exhausted",
        "Move pods to other nodes, and keep the kubelet's maxPods below the size of the node's subnet.";
    CniRequestsFailing = "CniRequestsFailing", NewPods, Network, PodNetwork, "a-pod-does-not-start",
        "Run kubectl describe pod on a pending pod of the node, and look up its CNI error.";
    PolicyFailsClosed = "PolicyFailsClosed", NewPods, Network, PodNetwork, "networkpolicies-are-not-programmed",
        "Correct the field that the message names. Until then, the policy denies more than it specifies.";
    ForeignPolicies = "ForeignPolicies", NewPods, Network, PodNetwork, HOST,
        "Replace these objects with Kubernetes policies. Then delete them, or set [pod-network] drop-foreign-policies = true.";
    MigrationInProgress = "MigrationInProgress", NewPods, Network, PodNetwork, HOST,
        "Continue with docs/migrate-cni.md.";
    BorderRangeWithdrawn = "BorderRangeWithdrawn", NewPods, Advertisement, Routing, INBOUND,
        "Repair the node's path to the other nodes, or correct what the message names. It then advertises the range again.";
    PodRoutesMissing = "PodRoutesMissing", NewPods, Advertisement, Routing, INBOUND,
        "Move pods to other nodes, or correct what the message names. Until then, packets for these pods take a second hop.";
    ServiceRangeOverlap = "ServiceRangeOverlap", NewPods, Network, PodNetwork, "a-service-or-networkpolicy-does-not-work",
        "Drain the node, delete its Node and join it again, so that it gets another subnet. The pod range needs room outside the Service range.";
    TooManyNodePorts = "TooManyNodePorts", NewPods, Network, PodNetwork, "a-service-or-networkpolicy-does-not-work",
        "Let pods use the cluster IPs. Remove unused node ports, for example with allocateLoadBalancerNodePorts: false.";
    TooManyHostPorts = "TooManyHostPorts", NewPods, Network, PodNetwork, "a-service-or-networkpolicy-does-not-work",
        "Replace host ports with Services, or use hostNetwork for pods with large port ranges.";
    Drained = "Drained", Node, Network, Routing, GENEVE,
        "After maintenance, remove the Node's annotation noverlay.io/drain.";
    NotSteered = "NotSteered", Node, OvnRoute, Routing, GENEVE,
        "Wait a few seconds. If this stays, check the step that the message names.";
    StillSteered = "StillSteered", Node, OvnRoute, Routing, "a-rollback-does-not-finish",
        "Wait a few seconds. If this stays, check the step that the message names.";
    NetworkNotReported = "NetworkNotReported", Node, Network, Routing, UNBUILT,
        "Wait a few seconds. If this stays, read the node-agent's log.";
    Probing = "Probing", Pair, Probe, Routing, PROBES,
        "Wait for the first probes, for example with noverlay status --wait.";
    AllNetworksUseGeneve = "AllNetworksUseGeneve", Node, Network, Routing, GENEVE,
        "None is needed, unless you meant to enable no-overlay mode.";
    NoNodeAgents = "NoNodeAgents", Node, Network, Reports, NODE_DOWN,
        "If noverlay is installed, check the node-agent's pods. Otherwise use noverlay check and noverlay why.";
    DirectPathFiltered = "DirectPathFiltered", Pair, Probe, Routing, DIRECT,
        "Let the underlay accept a second MAC address per node, or set [no-overlay] path = host.";
    ExternalAccessDisabled = "ExternalAccessDisabled", Node, Network, Routing, INBOUND,
        "Use a Service, or set [no-overlay] external-access = enabled. For a user-defined network, annotate it with noverlay.io/external-access=enabled.";
    ProbesNotPermitted = "ProbesNotPermitted", Node, Probe, Routing, PROBES,
        "Grant the node-agent NET_RAW.";
    NotProbed = "NotProbed", Pair, Probe, Routing, PROBES,
        "Allow ICMP echo between the nodes, and set [default] mtu-probe-interval above 0.";
    DatabaseDown = "DatabaseDown", Node, OvnRoute, Routing, OVN,
        "Restart the database that the condition AgentReady names.";
    Starting = "Starting", Node, OvnRoute, Reports, DAEMON,
        "Wait for the node-agent to start. If this stays, read its log.";
}
