//! The delays of adopt mode, each with its reason.
//! In: nothing. Out: constants. Invariant: they are measured on the clock that the caller passes to `State::advance`.
//! Not here: the delays between steps (`steps`), and I/O deadlines and poll intervals (the node-agent).

use std::time::Duration;

/// Time for the cluster-manager, FRR and BGP to distribute the routes to this node's pods after the node became ready.
pub const ROUTE_PROPAGATION: Duration = Duration::from_secs(15);

/// After this time, the Northbound loop's feedback refers to a plan without the rows that send egress traffic to the host.
pub const MASQUERADE_HOLD: Duration = Duration::from_secs(10);

/// A deleted NAT row of OVN-Kubernetes keeps its exemption this long, because OVN-Kubernetes may re-create it.
pub const NAT_HOLD: Duration = Duration::from_secs(60);

/// OVN-Kubernetes owns a network after routing it this long. Its rows come and go while it starts.
pub const OWNERSHIP: Duration = Duration::from_secs(60);

/// The longest wait for an undated FRRNodeState or a bgpd that has exited, and for a subnet that OVN-Kubernetes may advertise permanently.
pub const WITHDRAWAL: Duration = Duration::from_secs(60);

/// How often a wait for a withdrawal is evaluated while bgpd's answer stays the same.
pub const WITHDRAWAL_RECHECK: Duration = Duration::from_secs(1);

/// The longest wait for the node's annotations to go during an uninstall. Another field manager may own one of them.
pub const ANNOTATION_REMOVAL: Duration = Duration::from_secs(10);

/// How often conflicts are evaluated without an event. Nothing reports a changed sysctl or another writer's first row.
pub const CONFLICT_RECHECK: Duration = Duration::from_secs(10);

/// How often they are evaluated while a sysctl keeps a network on the tunnel, so that its repair is noticed soon.
pub const SYSCTL_RECHECK: Duration = Duration::from_secs(2);
