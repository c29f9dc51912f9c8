//! What OVN_Northbound holds where rows beside OVN-Kubernetes' are to go.
//! In: a replica, names and priorities that are to be ours. Out: rows of others that have them, and the addresses of the ports that
//! ours rely on. Invariant: nothing is concluded here. Not here: what follows (`plan_node::beside::prerequisites`).

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::nb::{Occupied, RowKey, Table, priority};
use ovsdb::{AccessError, Record, Replica, Uuid};

use super::{OwnerKeys, external_id};

/// Column of ACL since OVN 23.06; ours are of tier 0.
pub(super) const TIER: &str = "tier";

/// Looks at a network whose cluster router is named so. `keys`: its Port_Group and Address_Sets, which are to be ours, and its ports.
///
/// # Errors
/// When a table is not followed or a column holds what it cannot.
pub fn occupied(
    replica: &Replica,
    cluster_router: &str,
    keys: &[RowKey],
) -> Result<Occupied, AccessError> {
    let owner = OwnerKeys::new().owner;
    let is_foreign = |record: &Record| external_id(record, &owner).map(|found| found.is_none());
    let mut found = Occupied::default();
    for key in keys {
        for record in replica.table(key.table.name())?.values() {
            if record.get::<&str>("name")? != key.id {
                continue;
            }
            if key.table == Table::SwitchPort {
                found.management_port.extend(ips(record, "addresses")?);
            } else if key.table == Table::RouterPort {
                found.router_port.extend(ips(record, "networks")?);
            } else if is_foreign(record)? {
                found.names.insert(key.clone());
            }
        }
    }
    let policies = replica.table(Table::Policy.name())?;
    for router in replica.table(Table::Router.name())?.values() {
        if router.get::<&str>("name")? == cluster_router {
            let refers = router.get::<BTreeSet<Uuid>>("policies")?;
            for policy in refers.iter().filter_map(|id| policies.get(id)) {
                if is_foreign(policy)? {
                    found.policies.insert(policy.get::<i64>("priority")?);
                }
            }
        }
    }
    for acl in replica.table(Table::Acl.name())?.values() {
        let tier = acl.get::<i64>(TIER).unwrap_or_default();
        found.acl |= is_foreign(acl)? && tier == 0 && acl.get::<i64>("priority")? == priority::ACL;
    }
    Ok(found)
}

/// The addresses in a column of texts such as `MAC IP IP` or `IP/BITS`.
fn ips(record: &Record, column: &'static str) -> Result<Vec<IpAddr>, AccessError> {
    let texts = record.get::<BTreeSet<&str>>(column)?;
    let words = texts.iter().flat_map(|text| text.split([' ', '/']));
    Ok(words.filter_map(|word| word.parse().ok()).collect())
}
