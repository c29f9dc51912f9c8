//! The QoS rows that enforce pods' bandwidth limits. OVN implements them with meters, which a pod cannot remove.

use agent_core::rows::Owned;
use model::qos::Rule;
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Uuid};

use crate::bandwidth::Direction;
use crate::port::{marked, marker};

const TABLE: &str = "QoS";

pub(crate) fn monitor() -> MonitorTable {
    MonitorTable::new(TABLE, &["direction", "priority", "match", "bandwidth"]).or(marked())
}

fn on(switch: Uuid, row: Owned) -> Owned {
    row.under("Logical_Switch", Condition::uuid(switch), "qos_rules")
}

/// This component's rows among a switch's `qos_rules`.
pub(crate) fn decode(
    replica: &Replica,
    switch: Uuid,
    members: Vec<Uuid>,
) -> Result<Vec<Owned>, AccessError> {
    let table = replica.table(TABLE)?;
    let found = |uuid| Some(on(switch, Owned::found(TABLE, uuid, table.get(&uuid)?)));
    Ok(members.into_iter().filter_map(found).collect())
}

/// The row for one limit of a port.
pub(crate) fn limit(switch: Uuid, port: &str, direction: Direction, rate: u32) -> Owned {
    let rule = match direction {
        Direction::Ingress => Rule::ingress_limit(port, rate),
        Direction::Egress => Rule::egress_limit(port, rate),
    };
    // Open vSwitch before 3.5.2 loops forever if an ARP request for the router passes this meter and then the router's own.
    let matches = format!("{} && ip", rule.matches);
    let row = Row::new()
        .with("priority", rule.priority)
        .with("direction", rule.direction)
        .with("match", matches)
        .with("bandwidth", Datum::map(rule.bandwidth))
        .with("external_ids", marker());
    on(switch, Owned::new(TABLE, row))
}
