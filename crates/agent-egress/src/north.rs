//! Reads the pods' ports from the Northbound database, and compares the component's rows with their plan.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::ports::{self, NETWORK};
use agent_core::rows::{self, Owned};
use agent_core::{COMPONENT, sequence};
use model::{NetworkName, ObjectKey};
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Transaction, Uuid};
use plan_egress::qos::Marking;
use plan_egress::steering::Row as Planned;

pub(crate) const OWNER: (&str, &str) = (COMPONENT, "egress");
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
    let parents = [SWITCH, ROUTER].map(|table| MonitorTable::new(table, &["name"]));
    owned
        .into_iter()
        .chain(parents)
        .chain([sequence::monitor()])
        .collect()
}

/// The pod and network of each primary port.
pub(crate) fn pod_ports(
    replica: &Replica,
) -> Result<BTreeMap<Uuid, (ObjectKey, NetworkName)>, AccessError> {
    let mut ports = BTreeMap::new();
    for (uuid, row) in replica.table(PORT)? {
        ports.extend(ports::primary(row)?.map(|pod| (*uuid, pod)));
    }
    Ok(ports)
}

/// The changes to write. The rows of `unknown` networks stay, and a row whose parent does not exist yet is left out.
pub(crate) fn diff(
    replica: &Replica,
    planned: &BTreeMap<NetworkName, Vec<Planned<Uuid>>>,
    markings: &[Marking],
    unknown: &BTreeSet<NetworkName>,
) -> Result<Transaction, AccessError> {
    let (mut existing, mut wanted) = (Vec::new(), Vec::new());
    for (table, _) in TABLES {
        for (uuid, record) in replica.table(table)? {
            let ids: Ids<'_> = record.get("external_ids")?;
            let id = |key| ids.get(key).copied().unwrap_or_default();
            if id(OWNER.0) == OWNER.1 && !unknown.contains(&NetworkName::from(id(NETWORK))) {
                let row = Owned::found(table, *uuid, record);
                existing.push(match parent_column(table) {
                    Some((parents, column)) => {
                        let parent = named(replica, parents, id(PARENT));
                        row.under(
                            parents,
                            parent.map_or(Condition::includes(column, *uuid), Condition::uuid),
                            column,
                        )
                    }
                    None => row,
                });
            }
        }
    }
    for (network, rows) in planned {
        wanted.extend(rows.iter().filter_map(|row| owned(replica, network, row)));
    }
    wanted.extend(markings.iter().filter_map(|row| marking(replica, row)));
    Ok(rows::diff(existing, wanted).fold(Transaction::new("OVN_Northbound"), Transaction::push))
}

fn owned(replica: &Replica, network: &NetworkName, planned: &Planned<Uuid>) -> Option<Owned> {
    let (table, parent, row) = encode(planned);
    let ids = Datum::map([OWNER, (NETWORK, network.as_str()), (PARENT, parent)]);
    let row = Owned::new(table, row.with("external_ids", ids));
    if let Planned::Group { name, .. } = planned {
        return Some(row.at(named(replica, GROUP, name).unwrap_or_else(ovsdb::random_uuid)));
    }
    let (parents, column) = parent_column(table)?;
    Some(row.under(
        parents,
        Condition::uuid(named(replica, parents, parent)?),
        column,
    ))
}

fn marking(replica: &Replica, planned: &Marking) -> Option<Owned> {
    let ids = Datum::map([
        OWNER,
        (NETWORK, planned.network.as_str()),
        (PARENT, &planned.switch),
    ]);
    let row = Row::new()
        .with("priority", planned.priority)
        .with("match", &planned.matches)
        .with("direction", "to-lport")
        .with("action", Datum::map(planned.actions.clone()))
        .with("external_ids", ids);
    Some(Owned::new(QOS, row).under(
        SWITCH,
        Condition::uuid(named(replica, SWITCH, &planned.switch)?),
        "qos_rules",
    ))
}

/// The table and column that refer to a child.
fn parent_column(child: &str) -> Option<(&'static str, &'static str)> {
    match child {
        PORT => Some((SWITCH, "ports")),
        QOS => Some((SWITCH, "qos_rules")),
        ACL => Some((SWITCH, "acls")),
        POLICY => Some((ROUTER, "policies")),
        _ => None,
    }
}

fn named(replica: &Replica, table: &str, name: &str) -> Option<Uuid> {
    let mut rows = replica.table(table).ok()?.iter();
    rows.find_map(|(uuid, row)| (row.get::<&str>("name").ok()? == name).then_some(*uuid))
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
        Planned::Tracking { switch } => {
            (ACL, switch, rows::acl("to-lport", 0, "0", "allow-related"))
        }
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
