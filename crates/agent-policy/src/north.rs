//! Follows the Northbound database: passes the pods' ports to the planner, and tracks which rows need to be compared.
//!
//! Rows are recognized by their name, so a row whose `external_ids` were edited is repaired and not duplicated.

pub(crate) mod diff;
mod hold;
pub(crate) mod meter;
mod shared;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::{Family, ObjectKey};
use ovsdb::{
    AccessError, Changes, Condition, Datum, MonitorTable, Record, Replica, Transaction, Uuid,
};
use plan_policy::{NAME_PREFIX, Planner, SwitchPort};

use self::diff::Extent;

pub(crate) const GLOBAL: &str = "NB_Global";
pub(crate) const PORT: &str = "Logical_Switch_Port";
pub(crate) const PORT_GROUP: &str = "Port_Group";
pub(crate) const ADDRESS_SET: &str = "Address_Set";
pub(crate) const ACL: &str = "ACL";

pub(crate) const ACL_COLUMNS: &[&str] = &[
    "direction",
    "priority",
    "match",
    "action",
    "options",
    "external_ids",
];

pub(crate) type Ids<'a> = BTreeMap<&'a str, &'a str>;

pub(crate) fn monitor() -> Vec<MonitorTable> {
    let is_pod = Condition::includes("external_ids", Datum::map([("pod", "true")]));
    vec![
        MonitorTable::new(GLOBAL, &["sb_cfg"]),
        MonitorTable::new(PORT, &["name", "addresses", "external_ids"]).or(is_pod),
        MonitorTable::new(PORT_GROUP, &["name", "ports", "acls", "external_ids"]),
        MonitorTable::new(ADDRESS_SET, &["name", "addresses", "external_ids"]),
        MonitorTable::new(ACL, ACL_COLUMNS).optional(&["tier"]),
        meter::monitor(),
    ]
}

pub(crate) fn has_tiers(replica: &Replica) -> bool {
    replica.has_column(ACL, "tier")
}

/// The descriptions of the existing address sets.
pub(crate) fn set_descriptions(replica: &Replica) -> Result<BTreeSet<String>, AccessError> {
    let mut descriptions = BTreeSet::new();
    for row in replica.table(ADDRESS_SET)?.values() {
        let ids: Ids<'_> = row.get("external_ids")?;
        descriptions.extend(ids.get(diff::PEERS).map(|text| (*text).to_owned()));
    }
    Ok(descriptions)
}

/// Whether a port group belongs to an administrator policy of this kind.
pub(crate) fn has_kind(replica: &Replica, kind: &str) -> bool {
    let rows = replica.table(PORT_GROUP).into_iter().flatten();
    let mut policies = rows.filter_map(|(_, row)| {
        row.get::<Ids<'_>>("external_ids")
            .ok()?
            .remove(diff::POLICY)
    });
    policies.any(|policy| policy.split(['/', ':']).any(|part| part == kind))
}

/// The rows of one table that have the component's name prefix.
#[derive(Debug, Default)]
struct Named {
    by_name: BTreeMap<String, Uuid>,
    by_uuid: BTreeMap<Uuid, String>,
    /// The names whose rows may differ from the plan.
    dirty: BTreeSet<String>,
    /// The dirty names that the last transaction left out.
    postponed: BTreeSet<String>,
}

impl Named {
    fn update(
        &mut self,
        rows: &BTreeMap<Uuid, Record>,
        changed: &BTreeSet<Uuid>,
    ) -> Result<(), AccessError> {
        // Removals come first, because a name can move to another row.
        for name in changed.iter().filter_map(|uuid| self.by_uuid.remove(uuid)) {
            self.by_name.remove(&name);
            self.dirty.insert(name);
        }
        for (uuid, row) in changed.iter().filter_map(|uuid| rows.get_key_value(uuid)) {
            let name: &str = row.get("name")?;
            if name.starts_with(NAME_PREFIX) && !name.starts_with(plan_policy::dns::SET_PREFIX) {
                self.by_name.insert(name.to_owned(), *uuid);
                self.by_uuid.insert(*uuid, name.to_owned());
                self.dirty.insert(name.to_owned());
            }
        }
        Ok(())
    }

    fn row<'a>(&self, rows: &'a BTreeMap<Uuid, Record>, name: &str) -> Option<(Uuid, &'a Record)> {
        let uuid = *self.by_name.get(name)?;
        Some((uuid, rows.get(&uuid)?))
    }
}

/// What has been read from the replica.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    generation: Option<u64>,
    /// The pod of each port, or `None` if policies do not apply to the port.
    ports: BTreeMap<Uuid, Option<ObjectKey>>,
    groups: Named,
    sets: Named,
    /// The addresses to compare in sets that are not dirty, so that a pod change does not cost more in a large set.
    addresses: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The addresses of the last write, whose update from the server needs no full comparison either.
    echo: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The namespaces that the last transaction left out.
    held: BTreeSet<String>,
    /// The namespaces that wait for the addresses of DNS names. All wait with the empty one, as in `hold`.
    pub(crate) waiting: BTreeSet<String>,
}

impl Tracker {
    /// Reads the rows that changed since the previous call.
    pub(crate) fn update(
        &mut self,
        replica: &Replica,
        planner: &mut Planner,
    ) -> Result<(), AccessError> {
        let changes = self.generation.map(|since| replica.changes_since(since));
        let changed = |table: &str, known: &mut dyn Iterator<Item = &Uuid>| match &changes {
            Some(Changes::Rows(rows)) => Ok(rows.get(table).cloned().unwrap_or_default()),
            Some(Changes::Everything) | None => {
                let rows = replica.table(table)?.keys().copied();
                Ok::<BTreeSet<Uuid>, AccessError>(rows.chain(known.copied()).collect())
            }
        };
        for uuid in changed(PORT, &mut self.ports.keys())? {
            self.update_port(uuid, replica.table(PORT)?.get(&uuid), planner)?;
        }
        let mut echo = std::mem::take(&mut self.echo);
        echo.retain(|name, _| {
            matches!(changes, Some(Changes::Rows(_))) && !self.sets.dirty.contains(name)
        });
        for (table, named) in [
            (PORT_GROUP, &mut self.groups),
            (ADDRESS_SET, &mut self.sets),
        ] {
            let uuids = changed(table, &mut named.by_uuid.keys())?;
            named.update(replica.table(table)?, &uuids)?;
        }
        for (name, addresses) in echo {
            if self.sets.dirty.remove(&name) {
                self.addresses.entry(name).or_default().extend(addresses);
            }
        }
        let acls = changed(ACL, &mut std::iter::empty())?;
        if !acls.is_empty() {
            for (uuid, row) in replica.table(PORT_GROUP)? {
                if row
                    .get::<Vec<Uuid>>("acls")?
                    .iter()
                    .any(|acl| acls.contains(acl))
                {
                    self.groups
                        .dirty
                        .extend(self.groups.by_uuid.get(uuid).cloned());
                }
            }
        }
        self.generation = Some(replica.generation());
        Ok(())
    }

    fn update_port(
        &mut self,
        uuid: Uuid,
        row: Option<&Record>,
        planner: &mut Planner,
    ) -> Result<(), AccessError> {
        if let Some(Some(pod)) = self.ports.remove(&uuid) {
            planner.set_port(&pod, uuid.to_bytes(), None);
        }
        if let Some(row) = row {
            let pod = switch_port(row)?.map(|(pod, port)| {
                planner.set_port(&pod, uuid.to_bytes(), Some(port));
                pod
            });
            self.ports.insert(uuid, pod);
        }
        Ok(())
    }

    /// Whether the planner knows all of these ports.
    pub(crate) fn has_ports(&self, ports: &[Uuid]) -> bool {
        ports.iter().all(|port| self.ports.contains_key(port))
    }

    /// Whether the rows of a namespace wait for the pods of other nodes, or for DNS names.
    pub(crate) fn holds(&self, namespace: &str) -> bool {
        self.held.contains(namespace)
            || self.waiting.contains(namespace)
            || self.waiting.contains("")
    }

    /// Marks rows whose desired state changed.
    pub(crate) fn invalidate(&mut self, changes: &plan_policy::Changes) {
        self.groups
            .dirty
            .extend(changes.port_groups.iter().cloned());
        for name in &changes.address_sets {
            if let Some(addresses) = changes.addresses.get(name) {
                self.addresses
                    .entry(name.clone())
                    .or_default()
                    .extend(addresses);
            } else {
                self.sets.dirty.insert(name.clone());
            }
        }
    }

    /// Makes the next pass read all rows again, and compare every existing or planned one.
    pub(crate) fn invalidate_all(&mut self, planner: &Planner) {
        self.generation = None;
        self.groups.dirty.extend(
            planner
                .port_groups()
                .keys()
                .chain(planner.shared_rules())
                .cloned(),
        );
        self.sets
            .dirty
            .extend(planner.address_sets().keys().cloned());
    }

    /// The transaction that makes the marked rows equal the plan. They stay marked until [`Self::written`].
    ///
    /// Unless the plan `is_complete`, existing sets keep the addresses of unknown pods, and no set is created or deleted.
    pub(crate) fn diff(
        &mut self,
        replica: &Replica,
        planner: &Planner,
        is_complete: bool,
    ) -> Result<Transaction, AccessError> {
        let mut transaction = Transaction::new("OVN_Northbound");
        self.held.clear();
        let mut decided = BTreeMap::new();
        if !is_complete {
            let rows = replica.table(PORT_GROUP)?;
            self.held = hold::namespaces(planner, &self.groups, &self.sets, rows);
            decided = planner.decided_addresses();
            self.sets
                .dirty
                .extend(decided.keys().map(|name| (*name).to_owned()));
        }
        let partial = self
            .addresses
            .keys()
            .filter(|name| !self.sets.dirty.contains(*name));
        let mut unchanged = Vec::new();
        let in_use = hold::sets_in_use(planner, replica.table(ACL)?);
        for name in self.sets.dirty.iter().chain(partial) {
            let actual = self.sets.row(replica.table(ADDRESS_SET)?, name);
            let changed = self.addresses.get(name);
            let certain = decided.get(name.as_str()).map(|known| {
                BTreeSet::from_iter(known.iter().chain(changed.into_iter().flatten()).copied())
            });
            let extent = match (&certain, changed) {
                (Some(addresses), _) => Extent::Only(addresses),
                (None, Some(addresses)) if !self.sets.dirty.contains(name) => {
                    Extent::Expected(addresses)
                }
                _ => Extent::All,
            };
            let desired = planner.address_sets().get(name);
            if !is_complete && desired.is_some() != actual.is_some()
                || desired.is_none() && (in_use.contains(name.as_str()) || !self.waiting.is_empty())
            {
                self.sets.postponed.insert(name.clone());
                continue;
            }
            let before = transaction.operations().len();
            transaction = diff::address_set(transaction, name, desired, actual, extent)?;
            if transaction.operations().len() == before {
                unchanged.push(name.clone());
            }
        }
        // These get no echo, so their next update is a third party's.
        for name in unchanged {
            self.addresses.remove(&name);
        }
        self.diff_groups(transaction, replica, planner)
    }

    fn diff_groups(
        &mut self,
        mut transaction: Transaction,
        replica: &Replica,
        planner: &Planner,
    ) -> Result<Transaction, AccessError> {
        for name in &self.groups.dirty {
            let actual = self.groups.row(replica.table(PORT_GROUP)?, name);
            let rule = planner.shared_rule(name);
            if rule.is_some() || actual.is_some_and(|(_, row)| shared::is_marked(row)) {
                let waits = |port: &Uuid| {
                    let pod = self.ports.get(port).and_then(Option::as_ref);
                    pod.is_some_and(|pod| {
                        self.holds(&pod.namespace) || planner.unfinished().contains(&pod.namespace)
                    })
                };
                let is_final;
                (transaction, is_final) =
                    shared::write(transaction, (name, rule.as_ref()), actual, replica, waits)?;
                self.groups
                    .postponed
                    .extend((!is_final).then(|| name.clone()));
                continue;
            }
            let desired = planner.port_groups().get(name);
            let policy = hold::policy_of(desired, actual.map(|(_, row)| row));
            if policy.is_some_and(|key| self.holds(&key.namespace) || planner.is_unfinished(&key)) {
                self.groups.postponed.insert(name.clone());
                continue;
            }
            // A deletion takes several transactions.
            if desired.is_none() && actual.is_some() {
                self.groups.postponed.insert(name.clone());
            }
            transaction = diff::port_group(transaction, name, planner, actual, replica)?;
        }
        Ok(transaction)
    }

    pub(crate) fn written(&mut self) {
        for named in [&mut self.groups, &mut self.sets] {
            named.dirty = std::mem::take(&mut named.postponed);
        }
        self.echo = std::mem::take(&mut self.addresses);
    }
}

/// `None` for the default-network port of a pod on a user-defined network, which the pods component locks.
fn switch_port(row: &Record) -> Result<Option<(ObjectKey, SwitchPort)>, AccessError> {
    let Some((pod, network)) = agent_core::ports::primary(row)? else {
        return Ok(None);
    };
    let addresses: Vec<&str> = row.get("addresses")?;
    let words = addresses.iter().flat_map(|entry| entry.split_whitespace());
    let ips = words.filter_map(|word| word.parse::<IpAddr>().ok());
    let families: BTreeSet<Family> = ips.map(Family::of).collect();
    let port = SwitchPort {
        name: row.get("name")?,
        network,
        families: if families.is_empty() {
            Family::ALL.into()
        } else {
            families
        },
    };
    Ok(Some((pod, port)))
}

#[cfg(test)]
mod tests {
    use model::NetworkName;
    use ovsdb::cache::{TableLayout, Tables};
    use plan_policy::Policy;

    use super::*;

    #[test]
    fn a_full_comparison_finds_missing_and_surplus_rows_without_an_event() {
        let name = || [("name".into(), serde_json::from_str("\"string\"").unwrap())];
        let tables =
            [PORT, PORT_GROUP, ADDRESS_SET, ACL].map(|table| TableLayout::new(table, name()));
        let mut replica = Replica::new(Tables::new(tables));
        let surplus = serde_json::json!({"initial": {"name": format!("{NAME_PREFIX}old")}});
        let rows = serde_json::json!({ADDRESS_SET: {ovsdb::random_uuid().to_string(): surplus}});
        replica.apply(&rows.to_string()).unwrap();
        let (mut planner, key) = (Planner::default(), ObjectKey::new("shop", "web"));
        let port = SwitchPort {
            name: "shop_web".to_owned(),
            network: NetworkName::default_network(),
            families: Family::ALL.into(),
        };
        planner.set_policy(&key, Some(Policy::deny_all().into()));
        planner.set_port(&key, [1; 16], Some(port));

        // The replica never shows the writes.
        let pass = |tracker: &mut Tracker, planner: &mut Planner| {
            tracker.update(&replica, planner).unwrap();
            tracker.invalidate(&planner.plan());
            let transaction = tracker.diff(&replica, planner, true).unwrap();
            tracker.written();
            transaction.operations().len()
        };
        let mut tracker = Tracker::default();
        let operations = pass(&mut tracker, &mut planner);
        assert!(operations > 1);
        assert_eq!(pass(&mut tracker, &mut planner), 0);
        tracker.invalidate_all(&planner);
        assert_eq!(pass(&mut tracker, &mut planner), operations);
    }
}
