//! The `Load_Balancer_Group` rows of each network, and their attachment to its node switch and gateway router.
//!
//! Groups have no `external_ids`, so their name prefix marks them as noverlay's.

use std::collections::{BTreeMap, BTreeSet};

use model::NetworkName;
use ovsdb::{
    AccessError, Atom, Condition, Datum, MonitorTable, Mutation, Record, Replica, Row, Transaction,
    Uuid,
};
use plan_services::Placement;
use pod_network::Networks;

use crate::row_ids::hashed_uuid;

pub(crate) const GROUP: &str = "Load_Balancer_Group";
pub(crate) const MEMBERS: &str = "load_balancer";
pub(crate) const SWITCH: &str = "Logical_Switch";
pub(crate) const ROUTER: &str = "Logical_Router";
const ATTACHED: &str = "load_balancer_group";
const PREFIX: &str = "noverlay_services_";
const PLACEMENTS: [Placement; 3] = [Placement::Both, Placement::Switch, Placement::Router];
/// The number of groups for each placement. If one load balancer changes, ovn-northd revisits every member of its group.
const SHARDS: u8 = 16;

pub(crate) fn monitor() -> [MonitorTable; 3] {
    [
        MonitorTable::new(GROUP, &["name", MEMBERS]),
        MonitorTable::new(SWITCH, &["name", ATTACHED, "copp"]),
        MonitorTable::new(ROUTER, &["name", ATTACHED, "copp"]),
    ]
}

fn name(network: &NetworkName, placement: Placement, shard: u8) -> String {
    let scope = match placement {
        Placement::Both => "cluster",
        Placement::Switch => "switch",
        Placement::Router => "router",
    };
    format!("{PREFIX}{network}_{scope}_{shard:x}")
}

/// The names and UUIDs of a network's groups with these placements.
fn all(network: &NetworkName, placements: &[Placement]) -> impl Iterator<Item = (String, Uuid)> {
    let names = placements
        .iter()
        .flat_map(move |placement| (0..SHARDS).map(move |shard| name(network, *placement, shard)));
    names.map(|name| {
        let id = hashed_uuid(&name);
        (name, id)
    })
}

/// The group of a load balancer. The first byte of its UUID is a hash of its Service's name.
pub(crate) fn of_row(network: &NetworkName, placement: Placement, row: Uuid) -> Uuid {
    let [first, ..] = row.to_bytes();
    hashed_uuid(&name(network, placement, first % SHARDS))
}

fn has_member(group: &Record, row: Uuid) -> bool {
    let members = group.datum(MEMBERS).and_then(Datum::as_set);
    members.is_some_and(|members| members.binary_search(&Atom::from(row)).is_ok())
}

pub(crate) fn contains(replica: &Replica, group: Uuid, row: Uuid) -> Result<bool, AccessError> {
    let group = replica.table(GROUP)?.get(&group);
    Ok(group.is_some_and(|group| has_member(group, row)))
}

pub(crate) fn containing(replica: &Replica, row: Uuid) -> Result<Vec<Uuid>, AccessError> {
    let groups = replica.table(GROUP)?.iter();
    let groups = groups.filter(|(_, group)| has_member(group, row));
    Ok(groups.map(|(uuid, _)| *uuid).collect())
}

/// The result of comparing the groups with the node's networks.
#[derive(Debug)]
pub(crate) struct Attachment {
    /// Creates, attaches and deletes groups. It is empty if nothing differs.
    pub(crate) transaction: Transaction,
    /// Whether the default network's switch and router exist.
    pub(crate) is_complete: bool,
}

pub(crate) fn attach(replica: &Replica, networks: &Networks) -> Result<Attachment, AccessError> {
    let mut transaction = Transaction::new(ovn::north::DATABASE);
    let groups = replica.table(GROUP)?;
    let mut wanted: BTreeMap<(&str, &str), BTreeSet<Uuid>> = BTreeMap::new();
    for (network, built) in &networks.built {
        for (datapath, placement) in [
            ((SWITCH, built.switch.as_str()), Placement::Switch),
            ((ROUTER, built.gateway_router.as_str()), Placement::Router),
        ] {
            let ids = all(network, &[Placement::Both, placement])
                .map(|(_, id)| id)
                .collect();
            wanted.insert(datapath, ids);
        }
        for (name, id) in all(network, &PLACEMENTS).filter(|(_, id)| !groups.contains_key(id)) {
            transaction = transaction.insert(GROUP, id, Row::new().with("name", name));
        }
    }
    let declared = networks.built.keys().chain(networks.primary.values());
    let obsolete = obsolete(groups, declared.collect())?;
    transaction = link(replica, transaction, &mut wanted, obsolete)?;
    if !transaction.is_empty() {
        transaction = transaction.comment("noverlay: load balancer groups");
    }
    let is_complete = networks.default_network().is_some_and(|built| {
        !wanted.contains_key(&(SWITCH, built.switch.as_str()))
            && !wanted.contains_key(&(ROUTER, built.gateway_router.as_str()))
    });
    Ok(Attachment {
        transaction,
        is_complete,
    })
}

/// Detaches and deletes all groups.
pub(crate) fn delete_all(replica: &Replica) -> Result<Transaction, AccessError> {
    let all = obsolete(replica.table(GROUP)?, BTreeSet::new())?;
    link(
        replica,
        Transaction::new(ovn::north::DATABASE),
        &mut BTreeMap::new(),
        all,
    )
}

/// Attaches the `wanted` groups and deletes the `obsolete` ones. The datapaths that remain in `wanted` do not exist.
fn link<'a>(
    replica: &'a Replica,
    mut transaction: Transaction,
    wanted: &mut BTreeMap<(&'a str, &'a str), BTreeSet<Uuid>>,
    obsolete: BTreeSet<Uuid>,
) -> Result<Transaction, AccessError> {
    for table in [SWITCH, ROUTER] {
        for (id, record) in replica.table(table)? {
            let attached: BTreeSet<Uuid> = record.get(ATTACHED)?;
            let own = wanted.remove(&(table, record.get("name")?));
            let (missing, surplus) = (&own.unwrap_or_default() - &attached, &attached & &obsolete);
            if !missing.is_empty() || !surplus.is_empty() {
                let mutations = vec![
                    Mutation::insert(ATTACHED, missing),
                    Mutation::delete(ATTACHED, surplus),
                ];
                transaction = transaction.mutate(table, vec![Condition::uuid(*id)], mutations);
            }
        }
    }
    for id in obsolete {
        transaction = transaction.delete(GROUP, vec![Condition::uuid(id)]);
    }
    Ok(transaction)
}

/// The groups of networks that no longer exist. A network that is declared but not built keeps its groups.
fn obsolete(
    groups: &BTreeMap<Uuid, Record>,
    declared: BTreeSet<&NetworkName>,
) -> Result<BTreeSet<Uuid>, AccessError> {
    let kept = declared
        .into_iter()
        .flat_map(|network| all(network, &PLACEMENTS));
    let kept: BTreeSet<Uuid> = kept.map(|(_, id)| id).collect();
    let mut obsolete = BTreeSet::new();
    for (id, group) in groups {
        if group.get::<&str>("name")?.starts_with(PREFIX) && !kept.contains(id) {
            obsolete.insert(*id);
        }
    }
    Ok(obsolete)
}
