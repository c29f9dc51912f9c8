//! The node conditions that compare a host with what the pod network needs. Each is present only while it is False.

use model::Cause;

/// A condition's type and its reason.
pub type Check = (&'static str, Cause);

/// A running pod has no port.
pub const PODS: Check = ("RunningPodsAttached", Cause::PodsNotAttached);
/// A pod's address is outside the node's subnets.
pub const ADDRESSES: Check = ("PodAddressesCurrent", Cause::PodAddressesStale);
/// The container runtime prefers another network configuration.
pub const CNI: Check = ("CniSelected", Cause::CniConfigurationShadowed);
/// The host has kube-proxy's rules.
pub const PROXY: Check = ("OnlyServiceProxy", Cause::KubeProxyRules);
/// A firewall drops forwarded pod traffic.
pub const FORWARD: Check = ("FirewallForwards", Cause::FirewallDropsPodTraffic);
/// A firewall closes a port that other nodes need.
pub const INPUT: Check = ("FirewallPortsOpen", Cause::FirewallClosesPorts);
/// The host's firewall, or one of its tables, cannot be read.
pub const READABLE: Check = ("FirewallReadable", Cause::FirewallUnreadable);
/// An interface has a name that nftables rules cannot express.
pub const LINK_NAMES: Check = ("InterfaceNamesUsable", Cause::InterfaceNameUnusable);
/// A peer's ICMP probes arrive without their UDP datagrams.
pub const PROTOCOLS: Check = ("UdpPasses", Cause::OnlyIcmpPasses);
/// Another program listens on the BGP port.
pub const BGP_PORT: Check = ("BgpPortAvailable", Cause::BgpPortInUse);
/// The conntrack table is almost full.
pub const CONNTRACK: Check = ("ConntrackAvailable", Cause::ConntrackTableFull);
/// ovs-vswitchd does not run.
pub const SWITCH: Check = ("SwitchRunning", Cause::SwitchStopped);
/// Another plugin has changed the MAC address of a pod's interface.
pub const MACS: Check = ("PodMacsCurrent", Cause::PodMacChanged);
/// During a migration, Calico or Cilium has policy objects of its own.
pub const FOREIGN_POLICIES: Check = ("PoliciesCarriedOver", Cause::ForeignPolicies);
/// A border node does not advertise a network's range.
pub const BORDER: Check = ("BorderRangesAdvertised", Cause::BorderRangeWithdrawn);
/// Some Layer 2 pods lack their host routes.
pub const POD_ROUTES: Check = ("PodRoutesAdvertised", Cause::PodRoutesMissing);
/// All faults.
pub const ALL: &[Check] = &[
    PODS,
    ADDRESSES,
    CNI,
    PROXY,
    FORWARD,
    INPUT,
    PROTOCOLS,
    BGP_PORT,
    CONNTRACK,
    READABLE,
    LINK_NAMES,
    SWITCH,
    MACS,
    FOREIGN_POLICIES,
    BORDER,
    POD_ROUTES,
];

/// `[pod-network] migrate` is on. The message has the other plugin's files.
pub const MIGRATION: Check = ("MigrationComplete", Cause::MigrationInProgress);
/// During a migration: True while the container runtime uses noverlay's configuration. False is no fault.
pub const ATTACHES_NEW_PODS: &str = "AttachesNewPods";
/// The faults that are normal until a migration is complete.
pub const DURING_MIGRATION: &[Check] = &[PODS, PROXY];
/// During a migration, noverlay attaches the new pods of a Node on which this label is `true`.
pub const MIGRATED_LABEL: &str = "noverlay.io/migrated";

/// Whether a Node has [`MIGRATED_LABEL`].
#[must_use]
pub fn is_migrated(labels: &std::collections::BTreeMap<String, String>) -> bool {
    labels
        .get(MIGRATED_LABEL)
        .is_some_and(|value| value == "true")
}

/// The first names, and the number of the others.
#[must_use]
pub fn abridged(names: &[String]) -> String {
    match names.split_at_checked(10) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        Some(_) | None => names.join(", "),
    }
}
