//! Finds the conditions that describe an object's current spec.
//! Invariant: a condition of an older generation is not current.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The current condition of a type. OVN-Kubernetes writes conditions without `observedGeneration`, which count as current.
pub(super) fn current<'a>(
    conditions: &'a [Condition],
    kind: &str,
    generation: Option<i64>,
) -> Option<&'a Condition> {
    conditions.iter().find(|condition| {
        let generations = condition.observed_generation.zip(generation);
        condition.type_ == kind && generations.is_none_or(|(observed, now)| observed == now)
    })
}
