//! Reads the messages of the condition `WireGuard`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The peers that a False condition names, each with its cause and its explanation.
pub fn silent_peers(condition: &Condition) -> impl Iterator<Item = (&str, model::Cause, &str)> {
    // Each appears as `node NAME (CAUSE: WHY)`.
    condition.message.split(')').filter_map(|part| {
        let (before, inside) = part.split_once(" (")?;
        let (cause, why) = inside.split_once(": ")?;
        Some((
            before.rsplit_once("node ")?.1,
            model::Cause::named(cause),
            why,
        ))
    })
}

/// In the message of a True condition, this precedes the networks that leave the node in clear text.
pub const NOT_ENCRYPTED: &str = "; not encrypted: ";

/// Those networks.
pub fn unencrypted_networks(condition: &Condition) -> impl Iterator<Item = &str> {
    let listed = condition.message.split_once(NOT_ENCRYPTED);
    listed.into_iter().flat_map(|(_, names)| names.split(", "))
}
