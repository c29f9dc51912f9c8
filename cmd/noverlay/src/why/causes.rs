//! Assigns each cause of the diagnosis to the step that it breaks.
//! In: a finding. Out: a step, and whether the finding concerns every peer of its node.
//! Invariant: a cause that is not listed is a reason of condition `Built`, and belongs to the network.
//! Not here: finding causes (`diagnosis`).

use super::answer::StepName;
use crate::diagnosis::{ALL_GENEVE, Diagnosis, Finding};
use crate::snapshot::{Kind, Snapshot};

pub(crate) const NO_NODE_AGENTS: &str = "NoNodeAgents";
pub(crate) const PROBING: &str = "Probing";
pub(crate) const NO_CLUSTER_MANAGER: &str = "NoClusterManager";

/// The findings, except those about missing reports whose CRD is not installed, as with an older frr-k8s,
/// and the note that all networks use Geneve.
pub(crate) fn findings(snapshot: &Snapshot, diagnosis: &Diagnosis<'_>) -> Vec<Finding> {
    let can_be_known = |finding: &&Finding| match finding.cause.as_str() {
        "BgpSessionsDown" => snapshot.has(Kind::BgpSessionState),
        "FrrAgentNotReporting" => snapshot.has(Kind::FrrNodeState),
        cause => cause != ALL_GENEVE,
    };
    let all = diagnosis.verdict.findings.iter();
    all.filter(can_be_known).cloned().collect()
}

pub(crate) fn step_of(finding: &Finding) -> StepName {
    match finding.cause.as_str() {
        "NoRouteAdvertisements"
        | "AdvertisementNotAccepted"
        | "AdvertisementIncomplete"
        | "RouteAdvertisementsEnabled"
        | "OvnKubernetesRoutes"
        | "LeftToOvnKubernetes" => StepName::Advertisement,
        "FrrConfigurationRejected" | NO_CLUSTER_MANAGER => StepName::FrrConfiguration,
        "FrrDaemonUnresponsive" if names_zebra_first(&finding.message) => StepName::KernelRoute,
        "RouteMissing" if finding.message.contains("in kernel, not in OVN") => StepName::OvnRoute,
        "FrrDaemonUnresponsive"
        | "FrrAgentNotReporting"
        | "NodeUnreachable"
        | "BgpSessionsDown"
        | "BfdDown" => StepName::Session,
        "RouteMissing" | "ForeignRoute" | "ConflictingRoute" | "MassWithdrawalSuppressed" => {
            StepName::KernelRoute
        }
        "AgentNotReporting"
        | "CrdOutdated"
        | "NotReady"
        | "NorthboundDown"
        | "SouthboundDown"
        | "SwitchDatabaseDown"
        | "NorthdStalled"
        | "ControllerStalled"
        | "OverLimit"
        | "NotSteered"
        | "StillSteered"
        | "NoRoutesOverTunnels"
        | "InUseByOthers"
        | "RowsBlocked"
        | "DirectPathUnavailable" => StepName::OvnRoute,
        "PerPodSnatNotSupported" | "OutboundSnatAnnotationInvalid" => StepName::Snat,
        "NoReply"
        | "NoPeerReplies"
        | "PeersUnreachable"
        | "LargePacketsLost"
        | "PathTooNarrow"
        | "DroppedOnHost"
        | "CannotProbe"
        | PROBING
        | "HostDoesNotForward"
        | "StrictReversePathFilter"
        | "PacketFilterUnusable" => StepName::Probe,
        _ => StepName::Network,
    }
}

fn names_zebra_first(message: &str) -> bool {
    let mut words = message.split(|c: char| !c.is_ascii_alphabetic());
    words.find(|word| ["zebra", "bgpd", "bfdd"].contains(word)) == Some("zebra")
}

/// The finding's message, after the name of its node unless it has that already.
pub(crate) fn message_of(finding: &Finding) -> String {
    let mut words = finding.message.split([' ', ',', ';', ':']);
    match &finding.node {
        Some(node) if words.all(|word| word != node) => format!("{node}: {}", finding.message),
        Some(_) | None => finding.message.clone(),
    }
}

/// Whether the finding may be about some of a node's peers only. The pair's own evidence then decides the step.
pub(super) fn is_per_peer(finding: &Finding) -> bool {
    matches!(
        finding.cause.as_str(),
        "BgpSessionsDown"
            | "BfdDown"
            | "RouteMissing"
            | "ForeignRoute"
            | "MassWithdrawalSuppressed"
            | "OverLimit"
            | "NoReply"
            | "NoPeerReplies"
            | "PeersUnreachable"
            | "LargePacketsLost"
            | "PathTooNarrow"
            | "DroppedOnHost"
            | "CannotProbe"
            | PROBING
    )
}
