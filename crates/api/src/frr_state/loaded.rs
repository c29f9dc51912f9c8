//! Tells whether frr-agent has processed the current FRRConfigurations of its node.

use std::collections::BTreeSet;

/// The annotation on an FRRNodeState. It is written after the result of the reload.
pub const ANNOTATION: &str = "noverlay.io/loaded";

/// The annotation's value, from the UID and generation of each object that selects the node.
#[must_use]
pub fn digest<'a>(objects: impl IntoIterator<Item = (&'a str, Option<i64>)>) -> String {
    let lines = BTreeSet::from_iter(objects)
        .into_iter()
        .map(|(uid, generation)| format!("{uid} {}\n", generation.unwrap_or_default()));
    model::hash::short(&lines.collect::<String>())
}
