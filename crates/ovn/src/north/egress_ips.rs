//! OVN-Kubernetes' address sets of the default network's pods that have an EgressIP.
//! In: a replica. Out: the sets' names. Invariant: sets are found by `external_ids`, because their hashed names differ by version.
//! Not here: the policies that use them (`plan_node::adopt::tunneled`).

use std::collections::{BTreeMap, BTreeSet};

use model::Family;
use model::names::DEFAULT_NETWORK;
use model::nb::Table;
use ovsdb::{AccessError, Replica};

/// The `external_ids` entry of these sets.
pub(super) const MARKER: (&str, &str) = ("k8s.ovn.org/name", "egressip-served-pods");

/// The family and name of each set.
///
/// # Errors
/// If the table is not monitored or a column has an unexpected type.
pub fn egress_ip_sets(replica: &Replica) -> Result<BTreeSet<(Family, String)>, AccessError> {
    let mut found = BTreeSet::new();
    for set in replica.table(Table::AddressSet.name())?.values() {
        let ids = set.get::<BTreeMap<&str, &str>>("external_ids")?;
        let has = |key: &str, value: &str| ids.get(key) == Some(&value);
        // A namespace can have the same name. Versions without user-defined networks omit `network`.
        if has(MARKER.0, MARKER.1)
            && has(model::nb::OWNER_TYPE, "EgressIP")
            && ids.get("network").is_none_or(|of| *of == DEFAULT_NETWORK)
        {
            let name = set.get::<&str>("name")?;
            let families = Family::ALL.into_iter();
            let families = families.filter(|family| has("ip-family", family.version()));
            found.extend(families.map(|family| (family, name.to_owned())));
        }
    }
    Ok(found)
}
