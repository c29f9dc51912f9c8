//! Verifies the paths to other nodes' pods with ICMP echo requests.
//! In: the paths to probe, the time, and captured frames. Out: frames to send, and a verdict for each path.
//! Invariant: no I/O and no clock; only a probe that was sent can be lost.
//! Not here: sockets (the node-agent), and which paths to probe or use (`plan-node`).

pub mod frame;
mod health;
mod prober;
pub mod protocols;
pub mod reach;
pub mod summary;
pub mod tunnels;

use std::collections::BTreeMap;

use model::Prefix;
use model::path::PodPath;

pub use prober::{Probe, Prober, Sent, Sighting, Size};

/// A peer's pod subnet and one path to it.
pub type Target = (Prefix, PodPath);

/// What a probe tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// One path, whether or not pods use it.
    Path(PodPath),
    /// The route that pods' packets take now, which may be the tunnel or a path that OVN has failed to remove.
    Pods,
    /// The tunnel, while pods use another path. Hosts still depend on it.
    Tunnel,
}

/// A peer's pod subnet and one kind of probe.
pub type Key = (Prefix, Kind);

/// The verdicts of one network. A target without an entry is not being probed.
pub type Verdicts = BTreeMap<Target, Verdict>;

/// What the probes show about a target.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Verdict {
    /// No result yet.
    #[default]
    Unknown,
    /// It answers at the pod MTU.
    Working,
    /// It has never answered. It must not be used, but is not reported yet, because the peer may still be learning its routes.
    Silent,
    /// It answers, but must not be used yet: it has failed repeatedly, or its route is about to expire.
    Held,
    /// It must not be used.
    Failed(Cause),
}

impl Verdict {
    /// Whether traffic may use the path. `None` if that is not known yet, so that traffic stays on its current path.
    #[must_use]
    pub const fn is_usable(self) -> Option<bool> {
        match self {
            Self::Working => Some(true),
            Self::Unknown => None,
            Self::Silent | Self::Held | Self::Failed(_) => Some(false),
        }
    }
}

/// The most likely cause of a failure. More specific causes sort first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// This node cannot send probes.
    CannotProbe,
    /// A non-BGP kernel route overrides the route to the subnet.
    ForeignRoute,
    /// IP forwarding is disabled on this host.
    HostDoesNotForward,
    /// The request entered this host's network stack and did not leave it.
    DroppedOnHost,
    /// Only small probes are answered.
    LargePacketsLost,
    /// None of several peers answers.
    NoPeerReplies,
    /// The peer does not answer.
    NoReply,
    /// The direct path fails while the host path works. This is not an outage.
    DirectPathFiltered,
}

impl Cause {
    /// The name in NodeRoutes, metrics and logs.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::CannotProbe => "CannotProbe",
            Self::ForeignRoute => "ForeignRoute",
            Self::HostDoesNotForward => "HostDoesNotForward",
            Self::DroppedOnHost => "DroppedOnHost",
            Self::LargePacketsLost => "LargePacketsLost",
            Self::NoPeerReplies => "NoPeerReplies",
            Self::NoReply => "NoReply",
            Self::DirectPathFiltered => "DirectPathFiltered",
        }
    }

    /// What was observed, and what to check.
    #[must_use]
    pub const fn explanation(self) -> &'static str {
        match self {
            Self::CannotProbe => {
                "this node cannot send probes; set [no-overlay] probe-interval = 0 to rely on BGP alone"
            }
            Self::ForeignRoute => "a non-BGP route overrides the route to the subnet; remove it",
            Self::HostDoesNotForward => {
                "this host does not forward pod traffic; enable IP forwarding"
            }
            Self::DroppedOnHost => {
                "probes enter this host but do not leave it; check its routes, forward chains and ip rules"
            }
            Self::LargePacketsLost => {
                "small probes are answered, but probes at the pod MTU are lost; check the underlay's MTU"
            }
            Self::NoPeerReplies => {
                "no peer answers; check whether the underlay or this node's firewall filters pod addresses"
            }
            Self::NoReply => {
                "the peer does not answer; check its firewall and routes, and whether the underlay filters pod addresses"
            }
            Self::DirectPathFiltered => {
                "only the host path works; check whether the underlay filters MAC addresses, or set [no-overlay] path = host"
            }
        }
    }
}
