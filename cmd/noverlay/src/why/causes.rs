//! Assigns each cause of the diagnosis to the step that it breaks.
//! In: a finding. Out: a step, and whether the finding concerns every peer of its node.
//! Invariant: both follow from the catalog and the evidence, never from a message.
//! Not here: finding causes (`diagnosis`).

use model::cause::{Cause, Scope, Step};

use super::StepName;
use crate::diagnosis::{Diagnosis, Finding};
use crate::snapshot::{Kind, Snapshot};

/// The findings, except those about missing reports whose CRD is not installed, as with an older frr-k8s,
/// and the note that all networks use Geneve.
pub(crate) fn findings(snapshot: &Snapshot, diagnosis: &Diagnosis<'_>) -> Vec<Finding> {
    let can_be_known = |finding: &&Finding| {
        let lacks = |cause, kind| finding.kind() == cause && !snapshot.has(kind);
        !lacks(Cause::BgpSessionsDown, Kind::BgpSessionState)
            && !lacks(Cause::FrrAgentNotReporting, Kind::FrrNodeState)
            && finding.kind() != Cause::AllNetworksUseGeneve
    };
    let all = diagnosis.verdict.findings.iter();
    all.filter(can_be_known).cloned().collect()
}

pub(crate) fn step_of(finding: &Finding) -> StepName {
    match finding.step {
        Step::Network => StepName::Network,
        Step::Advertisement => StepName::Advertisement,
        Step::FrrConfiguration => StepName::FrrConfiguration,
        Step::Session => StepName::Session,
        Step::KernelRoute => StepName::KernelRoute,
        Step::OvnRoute => StepName::OvnRoute,
        Step::Snat => StepName::Snat,
        Step::Probe => StepName::Probe,
    }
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
    matches!(finding.kind().entry().scope, Scope::SomePeers | Scope::Pair)
}

#[cfg(test)]
mod tests;
