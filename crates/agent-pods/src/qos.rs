//! The QoS rows that enforce pods' bandwidth limits. OVN implements them with meters, which a pod cannot remove.

use std::collections::{BTreeMap, BTreeSet};

use ovsdb::{
    AccessError, Condition, MonitorTable, Mutation, Replica, Row, Transaction, Uuid, random_uuid,
};

use crate::bandwidth::Direction;
use crate::port::{marked, marker};

const TABLE: &str = "QoS";
const PRIORITY: i64 = 1000;
/// In kilobits. A meter would drop every offloaded 64 KiB segment if its burst were smaller than that.
const MIN_BURST: u32 = 1100;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rule {
    direction: String,
    matches: String,
    bandwidth: BTreeMap<String, i64>,
}

impl Rule {
    pub(crate) fn new(port: &str, direction: Direction, rate: u32) -> Self {
        let (direction, field) = match direction {
            Direction::Ingress => ("to-lport", "outport"),
            Direction::Egress => ("from-lport", "inport"),
        };
        // TCP reaches the rate only if the burst outlasts a retransmission timeout.
        let bandwidth = [("rate", rate), ("burst", MIN_BURST.max(rate / 2))];
        Self {
            direction: direction.to_owned(),
            matches: format!("{field} == \"{port}\""),
            bandwidth: bandwidth
                .map(|(key, value)| (key.to_owned(), value.into()))
                .into(),
        }
    }
}

pub(crate) fn monitor() -> MonitorTable {
    MonitorTable::new(TABLE, &["direction", "match", "bandwidth"]).or(marked())
}

/// This component's rows among a switch's `qos_rules`.
pub(crate) fn decode(
    replica: &Replica,
    members: Vec<Uuid>,
) -> Result<BTreeMap<Uuid, Rule>, AccessError> {
    let (table, mut rules) = (replica.table(TABLE)?, BTreeMap::new());
    for (uuid, record) in members.iter().filter_map(|uuid| table.get_key_value(uuid)) {
        let rule = Rule {
            direction: record.get("direction")?,
            matches: record.get("match")?,
            bandwidth: record.get("bandwidth")?,
        };
        rules.insert(*uuid, rule);
    }
    Ok(rules)
}

/// The changes that one switch needs.
pub(crate) struct Difference {
    switch: Uuid,
    missing: BTreeSet<Rule>,
    surplus: Vec<Uuid>,
}

impl Difference {
    /// `None` if the switch has exactly the wanted rules.
    pub(crate) fn of(
        switch: Uuid,
        existing: &BTreeMap<Uuid, Rule>,
        wanted: BTreeSet<Rule>,
    ) -> Option<Self> {
        let mut missing = wanted;
        let surplus = existing.iter().filter(|(_, rule)| !missing.remove(*rule));
        let surplus: Vec<Uuid> = surplus.map(|(uuid, _)| *uuid).collect();
        (!missing.is_empty() || !surplus.is_empty()).then_some(Self {
            switch,
            missing,
            surplus,
        })
    }

    /// The server deletes a row when no switch refers to it.
    pub(crate) fn apply(self, mut transaction: Transaction) -> Transaction {
        let mut added = Vec::new();
        for rule in self.missing {
            let row = Row::new()
                .with("priority", PRIORITY)
                .with("direction", rule.direction)
                .with("match", rule.matches)
                .with("bandwidth", rule.bandwidth)
                .with("external_ids", marker());
            let uuid = random_uuid();
            transaction = transaction.insert(TABLE, uuid, row);
            added.push(uuid);
        }
        let mutations = vec![
            Mutation::insert("qos_rules", added),
            Mutation::delete("qos_rules", self.surplus),
        ];
        transaction.mutate(
            "Logical_Switch",
            vec![Condition::uuid(self.switch)],
            mutations,
        )
    }
}
