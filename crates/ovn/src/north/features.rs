//! The features of OVN-Kubernetes that a node's Northbound database shows, whichever network they affect.
//! In: a replica of [`super::monitor_beside`]. Out: what was found. Invariant: rows with noverlay's owner marker show nothing.
//! Not here: the consequences (`plan_node::beside::signs`).

use std::collections::{BTreeMap, BTreeSet};

use model::nb::{OWNER, Table};
pub use model::ovnk::Features;
use ovsdb::{AccessError, Datum, Replica};

use super::signs::{ADVERTISED, OWNER_TYPE};

/// Column of `NB_Global`.
pub(super) const IPSEC: &str = "ipsec";

/// The entry of `external_ids` that names the Address_Set; its `name` column is a hash.
const ADVERTISED_SUBNETS: (&str, &str) = ("k8s.ovn.org/name", "advertised-network-subnets");

/// Reads the features.
///
/// # Errors
/// If a table or column is not monitored, or a column has an unexpected type.
pub fn features(replica: &Replica) -> Result<Features, AccessError> {
    let mut found = Features::default();
    for record in replica.table(crate::global::TABLE)?.values() {
        found.ipsec |= record.get::<&Datum>(IPSEC)? == &Datum::from(true);
    }
    for record in replica.table(Table::Router.name())?.values() {
        let ids = record.get::<BTreeMap<&str, &str>>("external_ids")?;
        found.routers |= !ids.contains_key(OWNER) && !ids.contains_key(model::direct::OWNER);
    }
    for record in replica.table(Table::AddressSet.name())?.values() {
        let ids = record.get::<BTreeMap<&str, &str>>("external_ids")?;
        let has = |(key, value): (&str, &str)| ids.get(key) == Some(&value);
        if has((OWNER_TYPE, ADVERTISED)) && has(ADVERTISED_SUBNETS) && !ids.contains_key(OWNER) {
            found.advertised_set = true;
            found.advertised_subnets |= !record.get::<BTreeSet<&str>>("addresses")?.is_empty();
        }
    }
    Ok(found)
}
