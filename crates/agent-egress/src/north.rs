//! Reads the pods' ports from the Northbound database, and compares the component's rows with their plan.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::COMPONENT;
use model::{NetworkName, ObjectKey};
use ovsdb::{
    AccessError, Condition, Datum, MonitorTable, Mutation, Record, Replica, Row, Transaction, Uuid,
};
use plan_egress::steering::Row as Planned;

pub(crate) const GLOBAL: &str = "NB_Global";
pub(crate) const OWNER: (&str, &str) = (COMPONENT, "egress");
const NETWORK: &str = "k8s.ovn.org/network";
/// The `external_ids` key with the name of the row's switch or router, whose large reference columns are not monitored.
const PARENT: &str = "parent";
const SWITCH: &str = "Logical_Switch";
const ROUTER: &str = "Logical_Router";
const PORT: &str = "Logical_Switch_Port";
const GROUP: &str = "Port_Group";
const POLICY: &str = "Logical_Router_Policy";
const QOS: &str = "QoS";
const ACL: &str = "ACL";
const TABLES: [(&str, &[&str]); 5] = [
    (GROUP, &["external_ids", "name", "ports"]),
    (
        PORT,
        &["external_ids", "name", "type", "addresses", "options"],
    ),
    (
        POLICY,
        &["external_ids", "priority", "match", "action", "nexthops"],
    ),
    (
        QOS,
        &["external_ids", "priority", "match", "action", "direction"],
    ),
    (
        ACL,
        &["external_ids", "priority", "match", "action", "direction"],
    ),
];

type Ids<'a> = BTreeMap<&'a str, &'a str>;

pub(crate) fn monitor() -> Vec<MonitorTable> {
    let has = |entry: (&str, &str)| Condition::includes("external_ids", Datum::map([entry]));
    let owned = TABLES.map(|(table, columns)| {
        MonitorTable::new(table, columns)
            .or(has(OWNER))
            .or(has(("pod", "true")))
    });
    let others = [(GLOBAL, "nb_cfg"), (SWITCH, "name"), (ROUTER, "name")]
        .map(|(table, column)| MonitorTable::new(table, &[column]));
    owned.into_iter().chain(others).collect()
}

/// The pod and network of each primary port.
pub(crate) fn pod_ports(
    replica: &Replica,
) -> Result<BTreeMap<Uuid, (ObjectKey, NetworkName)>, AccessError> {
    let mut ports = BTreeMap::new();
    for (uuid, row) in replica.table(PORT)? {
        let ids: Ids<'_> = row.get("external_ids")?;
        let is_primary = ids.contains_key("pod")
            && ids.get("noverlay.io/role") != Some(&"infrastructure-locked");
        let mut parts = row.get::<&str>("name")?.rsplit('_');
        if let (true, Some(pod), Some(namespace)) = (is_primary, parts.next(), parts.next()) {
            let network = ids
                .get(NETWORK)
                .map_or_else(NetworkName::default_network, |name| (*name).into());
            ports.insert(*uuid, (ObjectKey::new(namespace, pod), network));
        }
    }
    Ok(ports)
}

/// The changes to write. The rows of `unknown` networks stay, and a row whose parent does not exist yet is left out.
pub(crate) fn diff(
    replica: &Replica,
    planned: &BTreeMap<NetworkName, Vec<Planned<Uuid>>>,
    unknown: &BTreeSet<NetworkName>,
) -> Result<Transaction, AccessError> {
    let mut surplus: Vec<(&'static str, Uuid, &Record, &str)> = Vec::new();
    for (table, _) in TABLES {
        for (uuid, record) in replica.table(table)? {
            let ids: Ids<'_> = record.get("external_ids")?;
            let id = |key| ids.get(key).copied().unwrap_or_default();
            if id(OWNER.0) == OWNER.1 && !unknown.contains(&NetworkName::from(id(NETWORK))) {
                surplus.push((table, *uuid, record, id(PARENT)));
            }
        }
    }
    let mut transaction = Transaction::new("OVN_Northbound");
    for (network, row) in planned
        .iter()
        .flat_map(|(network, rows)| rows.iter().map(move |row| (network, row)))
    {
        let (table, parent, row) = encode(row);
        let row = row.with(
            "external_ids",
            Datum::map([OWNER, (NETWORK, network.as_str()), (PARENT, parent)]),
        );
        let is_same = |record: &Record| {
            row.columns()
                .all(|(column, value)| column == "ports" || record.datum(column) == Some(value))
        };
        let new = ovsdb::random_uuid();
        if let Some(index) = surplus
            .iter()
            .position(|(of, _, record, _)| *of == table && is_same(record))
        {
            let (_, uuid, record, _) = surplus.swap_remove(index);
            if record.datum("ports") != row.datum("ports") {
                transaction = transaction.update(table, vec![Condition::uuid(uuid)], row);
            }
        } else if table == GROUP {
            transaction = transaction.insert(table, new, row);
        } else if let Some((parents, parent, column)) = find_parent(replica, table, parent) {
            transaction = transaction.insert(table, new, row).mutate(
                parents,
                vec![parent],
                vec![Mutation::insert(column, new)],
            );
        }
    }
    for (table, uuid, _, parent) in surplus {
        transaction = match find_parent(replica, table, parent) {
            Some((parents, parent, column)) => {
                transaction.mutate(parents, vec![parent], vec![Mutation::delete(column, uuid)])
            }
            None => transaction.delete(table, vec![Condition::uuid(uuid)]),
        };
    }
    Ok(transaction)
}

/// The table, row and column that refer to a child.
fn find_parent(
    replica: &Replica,
    child: &str,
    name: &str,
) -> Option<(&'static str, Condition, &'static str)> {
    let (table, column) = match child {
        PORT => (SWITCH, "ports"),
        QOS => (SWITCH, "qos_rules"),
        ACL => (SWITCH, "acls"),
        POLICY => (ROUTER, "policies"),
        _ => return None,
    };
    let (uuid, _) = replica
        .table(table)
        .ok()?
        .iter()
        .find(|(_, row)| row.get::<&str>("name").is_ok_and(|own| own == name))?;
    Some((table, Condition::uuid(*uuid), column))
}

/// The table, the parent's name and the columns.
fn encode(planned: &Planned<Uuid>) -> (&'static str, &str, Row) {
    let rule =
        |priority: i64, matches: &str| Row::new().with("priority", priority).with("match", matches);
    match planned {
        Planned::Group { name, ports } => (
            GROUP,
            "",
            Row::new().with("name", name).with("ports", ports.clone()),
        ),
        Planned::Port {
            switch,
            name,
            addresses,
            key,
            chassis,
        } => {
            let row = binding(*key, chassis.as_deref()).with("name", name);
            (PORT, switch, row.with("addresses", addresses))
        }
        Planned::Policy {
            router,
            priority,
            matches,
            action,
            next_hop,
        } => {
            let next_hops = Datum::set(next_hop.map(|ip| ip.to_string()));
            (
                POLICY,
                router,
                rule(*priority, matches)
                    .with("action", *action)
                    .with("nexthops", next_hops),
            )
        }
        Planned::Mark {
            switch,
            direction,
            priority,
            matches,
            mark,
        } => {
            let row = rule(*priority, matches).with("direction", *direction);
            (
                QOS,
                switch,
                row.with("action", Datum::map([("mark", *mark)])),
            )
        }
        Planned::Tracking { switch } => (
            ACL,
            switch,
            rule(0, "0")
                .with("direction", "to-lport")
                .with("action", "allow-related"),
        ),
    }
}

fn binding(key: u32, chassis: Option<&str>) -> Row {
    let key = key.to_string();
    let remote = chassis.map(|chassis| ("requested-chassis", chassis));
    let options = remote
        .into_iter()
        .chain([("requested-tnl-key", key.as_str())]);
    Row::new()
        .with("type", remote.map_or("", |_| "remote"))
        .with("options", Datum::map(options))
}
