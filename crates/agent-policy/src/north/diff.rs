//! Compares one desired port group or address set with its row, and adds the operations that make them equal.
//!
//! Invariant: members change by `mutate`, and unchanged ACLs keep their rows, so ovn-controller keeps their flows.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use agent_core::COMPONENT;
use ovsdb::{
    AccessError, Atom, Condition, Datum, Mutation, Record, Replica, Row, Transaction, Uuid,
};
use plan_policy::logging::Logs;
use plan_policy::{Acl, AddressSet, Direction, Planner};

use super::meter;
use super::{ACL, ADDRESS_SET, Ids, PORT_GROUP, has_tiers};

pub(super) const OWNER: (&str, &str) = (COMPONENT, "policy");
pub(crate) const DNS_OWNER: (&str, &str) = (COMPONENT, "dns");

/// The `external_ids` key for a set's description.
pub(super) const PEERS: &str = "noverlay.io/peers";
pub(super) const POLICY: &str = "noverlay.io/policy";
pub(super) const NETWORK: &str = "k8s.ovn.org/network";

/// The addresses to compare in an existing set.
#[derive(Clone, Copy)]
pub(crate) enum Extent<'a> {
    All,
    /// These, or all if the set's size shows that others differ too.
    Expected(&'a BTreeSet<IpAddr>),
    Only(&'a BTreeSet<IpAddr>),
}

type Actual<'a> = Option<(Uuid, &'a Record)>;

pub(crate) fn address_set(
    transaction: Transaction,
    name: &str,
    desired: Option<&AddressSet>,
    actual: Actual<'_>,
    extent: Extent<'_>,
) -> Result<Transaction, AccessError> {
    let Some(desired) = desired else {
        return Ok(delete(transaction, ADDRESS_SET, actual));
    };
    let owner = if name.starts_with(plan_policy::dns::SET_PREFIX) {
        DNS_OWNER
    } else {
        OWNER
    };
    let ids = Ids::from([owner, (PEERS, &desired.description)]);
    let desired = &desired.addresses;
    let Some((uuid, row)) = actual else {
        let row = named_row(name, ids).with("addresses", Datum::set(desired.iter().map(atom)));
        return Ok(transaction.insert(ADDRESS_SET, ovsdb::random_uuid(), row));
    };
    let stored = row
        .datum("addresses")
        .and_then(Datum::as_set)
        .unwrap_or_default();
    let (added, removed) = address_changes(desired, stored, extent);
    let mut mutations = id_changes(ids, row)?;
    mutations
        .extend((!removed.is_empty()).then(|| Mutation::delete("addresses", Datum::set(removed))));
    mutations.extend((!added.is_empty()).then(|| Mutation::insert("addresses", Datum::set(added))));
    Ok(mutate(transaction, ADDRESS_SET, uuid, mutations))
}

fn atom(address: &IpAddr) -> Atom {
    Atom::String(address.to_string().into())
}

/// The addresses to add and to remove. `stored` is sorted.
fn address_changes(
    desired: &BTreeSet<IpAddr>,
    stored: &[Atom],
    extent: Extent<'_>,
) -> (Vec<Atom>, Vec<Atom>) {
    let (mut added, mut removed) = (Vec::new(), Vec::new());
    let (Extent::Expected(candidates) | Extent::Only(candidates)) = extent else {
        let mut surplus: BTreeSet<&Atom> = stored.iter().collect();
        added.extend(
            desired
                .iter()
                .map(atom)
                .filter(|atom| !surplus.remove(atom)),
        );
        return (added, surplus.into_iter().cloned().collect());
    };
    for address in candidates {
        let atom = atom(address);
        match (
            desired.contains(address),
            stored.binary_search(&atom).is_ok(),
        ) {
            (true, false) => added.push(atom),
            (false, true) => removed.push(atom),
            _ => {}
        }
    }
    if matches!(extent, Extent::Expected(_))
        && stored.len() + added.len() != desired.len() + removed.len()
    {
        return address_changes(desired, stored, Extent::All);
    }
    (added, removed)
}

pub(super) fn port_group(
    transaction: Transaction,
    name: &str,
    planner: &Planner,
    actual: Actual<'_>,
    replica: &Replica,
) -> Result<Transaction, AccessError> {
    let Some(desired) = planner.port_groups().get(name) else {
        return Ok(delete(transaction, PORT_GROUP, actual));
    };
    let policy = desired.policy.to_string();
    let ids = Ids::from([
        OWNER,
        (POLICY, &policy),
        (NETWORK, desired.network.as_str()),
    ]);
    let ports = desired
        .ports
        .iter()
        .copied()
        .map(Uuid::from_bytes)
        .collect();
    write_group(
        transaction,
        (name, ids),
        (ports, &desired.acls),
        planner.logs(&desired.policy),
        actual,
        replica,
    )
}

/// Creates or updates a port group. Its ACLs get the component that `ids` names.
pub(crate) fn write_group(
    mut transaction: Transaction,
    (name, ids): (&str, Ids<'_>),
    (ports, desired): (BTreeSet<Uuid>, &BTreeSet<Acl>),
    logs: Option<&Logs>,
    actual: Actual<'_>,
    replica: &Replica,
) -> Result<Transaction, AccessError> {
    let owner = ids.get(COMPONENT).map(|name| (COMPONENT, *name));
    let acl_rows = replica.table(ACL)?;
    let attached: BTreeSet<Uuid> = actual
        .map(|(_, row)| row.get("acls"))
        .transpose()?
        .unwrap_or_default();
    let mut by_match: BTreeMap<&str, Vec<(Uuid, &Record)>> = BTreeMap::new();
    for (uuid, row) in attached
        .iter()
        .filter_map(|uuid| acl_rows.get_key_value(uuid))
    {
        by_match
            .entry(row.get("match")?)
            .or_default()
            .push((*uuid, row));
    }
    let mut acls = BTreeSet::new();
    for acl in desired {
        // Only this key is compared, so an agent from before policy logs also replaces a logged row.
        let log = logs.and_then(|logs| logs.get(acl));
        let summary = log.map(|log| format!("{} {} {}", log.name, log.severity, log.meter));
        let own_ids = Ids::from_iter(
            owner
                .into_iter()
                .chain(summary.as_deref().map(|text| (meter::SUMMARY, text))),
        );
        let mut row = acl_row(acl, has_tiers(replica)).with("external_ids", own_ids);
        let mut candidates = by_match.get(acl.matches.as_str()).into_iter().flatten();
        if let Some((uuid, _)) = candidates.find(|(_, actual)| is_equal(&row, actual)) {
            acls.insert(*uuid);
        } else {
            if let Some(log) = log {
                row = row
                    .with("log", true)
                    .with("name", &log.name)
                    .with("severity", log.severity)
                    .with("meter", &log.meter);
            }
            let uuid = ovsdb::random_uuid();
            transaction = transaction.insert(ACL, uuid, row);
            acls.insert(uuid);
        }
    }
    let Some((uuid, row)) = actual else {
        let row = named_row(name, ids).with("ports", ports).with("acls", acls);
        return Ok(transaction.insert(PORT_GROUP, ovsdb::random_uuid(), row));
    };
    let mut mutations = member_changes("ports", &ports, &row.get("ports")?);
    mutations.extend(member_changes("acls", &acls, &attached));
    mutations.extend(id_changes(ids, row)?);
    Ok(mutate(transaction, PORT_GROUP, uuid, mutations))
}

fn acl_row(acl: &Acl, has_tiers: bool) -> Row {
    let (direction, options) = match acl.direction {
        Direction::Ingress => ("to-lport", Datum::empty_map()),
        Direction::Egress => ("from-lport", Datum::map([("apply-after-lb", "true")])),
    };
    let row = Row::new()
        .with("direction", direction)
        .with("options", options)
        .with("priority", acl.verdict.priority())
        .with("action", acl.verdict.action())
        .with("match", &acl.matches);
    if has_tiers {
        row.with("tier", acl.verdict.tier())
    } else {
        row
    }
}

fn is_equal(desired: &Row, actual: &Record) -> bool {
    let mut columns = desired.columns();
    columns.all(|(column, value)| actual.datum(column) == Some(value))
}

fn named_row(name: &str, ids: Ids<'_>) -> Row {
    Row::new().with("name", name).with("external_ids", ids)
}

pub(super) fn member_changes<T>(
    column: &'static str,
    desired: &BTreeSet<T>,
    actual: &BTreeSet<T>,
) -> Vec<Mutation>
where
    T: Ord + Copy + Into<Atom>,
{
    let added: Vec<T> = desired.difference(actual).copied().collect();
    let removed: Vec<T> = actual.difference(desired).copied().collect();
    let insert = (!added.is_empty()).then(|| Mutation::insert(column, added));
    let delete = (!removed.is_empty()).then(|| Mutation::delete(column, removed));
    delete.into_iter().chain(insert).collect()
}

/// Keys that others added stay.
fn id_changes(mut desired: Ids<'_>, row: &Record) -> Result<Vec<Mutation>, AccessError> {
    let actual: Ids<'_> = row.get("external_ids")?;
    desired.retain(|key, value| actual.get(key) != Some(value));
    if desired.is_empty() {
        return Ok(Vec::new());
    }
    Ok(vec![
        Mutation::delete("external_ids", Datum::set(desired.keys().copied())),
        Mutation::insert("external_ids", desired),
    ])
}

pub(super) fn mutate(
    transaction: Transaction,
    table: &'static str,
    uuid: Uuid,
    mutations: Vec<Mutation>,
) -> Transaction {
    if mutations.is_empty() {
        return transaction;
    }
    transaction.mutate(table, vec![Condition::uuid(uuid)], mutations)
}

fn delete(transaction: Transaction, table: &'static str, actual: Actual<'_>) -> Transaction {
    match actual {
        Some((uuid, _)) => transaction.delete(table, vec![Condition::uuid(uuid)]),
        None => transaction,
    }
}
