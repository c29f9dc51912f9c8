//! Finds the pod of a logical switch port, whichever program created the port.

use std::collections::BTreeMap;

use model::{NetworkName, ObjectKey};
use ovsdb::{AccessError, Record};

/// The `external_ids` key with the network's name.
pub const NETWORK: &str = "k8s.ovn.org/network";
/// The `external_ids` key that says what a pod may use the port for.
pub const ROLE: &str = "noverlay.io/role";
/// The role of the default network's port of a pod on a user-defined network.
pub const LOCKED: &str = "infrastructure-locked";

/// The pod and the network, if the row is a pod's primary port.
///
/// # Errors
/// If `name` or `external_ids` is not monitored.
pub fn primary(row: &Record) -> Result<Option<(ObjectKey, NetworkName)>, AccessError> {
    let ids: BTreeMap<&str, &str> = row.get("external_ids")?;
    let is_primary = ids.contains_key("pod") && ids.get(ROLE) != Some(&LOCKED);
    // The name ends with `<namespace>_<pod>`, and neither of them can contain an underscore.
    let mut parts = row.get::<&str>("name")?.rsplit('_');
    let (true, Some(pod), Some(namespace)) = (is_primary, parts.next(), parts.next()) else {
        return Ok(None);
    };
    let network = ids
        .get(NETWORK)
        .map_or_else(NetworkName::default_network, |name| (*name).into());
    Ok(Some((ObjectKey::new(namespace, pod), network)))
}
