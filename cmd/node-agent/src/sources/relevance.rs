//! Keeps the rows of pods and network policies from waking the loops that build the node.
//!
//! The loops' sessions do not monitor those rows. A switch or bridge still changes whenever a pod's port is added, so such a
//! change counts only if it concerns a monitored port.

use std::collections::BTreeMap;

use agent_core::COMPONENT;
use ovsdb::{Atom, Changes, Client, Condition, Datum, MonitorTable, Record, Replica, Uuid};

/// The component whose rows are left out of each table. Monitor conditions can express only one per table.
const HIDDEN: [(&str, &str); 6] = [
    ("Logical_Switch_Port", "pods"),
    ("Port", "pods"),
    ("Interface", "pods"),
    ("ACL", "policy"),
    ("Port_Group", "policy"),
    ("Address_Set", "policy"),
];

/// Leaves the components' rows out of the tables that have no conditions yet.
pub(crate) fn hide_components(tables: &mut [MonitorTable]) {
    for table in tables.iter_mut().filter(|t| t.conditions.is_empty()) {
        if let Some((_, component)) = HIDDEN.iter().find(|(name, _)| *name == table.table) {
            let marker = Datum::map([(COMPONENT, *component)]);
            table.conditions = vec![Condition::excludes("external_ids", marker)];
        }
    }
}

/// Decides whether a replica has changed in more than its references to unmonitored ports.
pub(super) struct Relevance {
    /// The table with the column `ports`, and the table that it refers to.
    tables: (&'static str, &'static str),
    generation: u64,
    /// The columns of each switch or bridge, without the unmonitored ports.
    parents: BTreeMap<Uuid, Vec<Datum>>,
}

impl Relevance {
    pub(super) fn new(parent: &'static str, ports: &'static str) -> Self {
        Self {
            tables: (parent, ports),
            generation: 0,
            parents: BTreeMap::new(),
        }
    }

    /// Whether only unmonitored ports were added or removed since the last call. Any doubt gives `false`.
    pub(super) fn is_hidden(&mut self, client: &Client) -> bool {
        client.with_replica(|replica| self.advance(replica)) == Some(true)
    }

    fn advance(&mut self, replica: &Replica) -> bool {
        let changes = replica.changes_since(self.generation);
        self.generation = replica.generation();
        let (parent, ports) = self.tables;
        let (Changes::Rows(changed), Ok(records), Ok(ports)) =
            (changes, replica.table(parent), replica.table(ports))
        else {
            self.parents.clear();
            return false;
        };
        let mut is_hidden = changed.len() == 1 && changed.contains_key(parent);
        for uuid in changed.get(parent).into_iter().flatten() {
            let now = records.get(uuid).map(|record| visible(record, ports));
            is_hidden &= now.is_some() && self.parents.remove(uuid) == now;
            match now {
                Some(columns) => self.parents.insert(*uuid, columns),
                None => self.parents.remove(uuid),
            };
        }
        is_hidden
    }
}

fn visible(record: &Record, ports: &BTreeMap<Uuid, Record>) -> Vec<Datum> {
    let is_monitored = |atom: &&Atom| matches!(atom, Atom::Uuid(id) if ports.contains_key(id));
    let column = |(name, datum): (&str, &Datum)| match datum.as_set() {
        Some(atoms) if name == "ports" => Datum::set(atoms.iter().filter(is_monitored).cloned()),
        _ => datum.clone(),
    };
    record.columns().map(column).collect()
}

#[cfg(test)]
mod tests {
    use ovsdb::cache::{TableLayout, Tables};
    use serde_json::{Value, json};

    use super::*;

    fn uuid(number: u8) -> String {
        Uuid::from_bytes([number; 16]).to_string()
    }

    #[test]
    fn only_a_reference_to_an_unmonitored_port_is_hidden() {
        let column = |name: &str, kind| (name.into(), serde_json::from_str(kind).unwrap());
        let name = || column("name", r#""string""#);
        let ports = column("ports", r#"{"key":"uuid","min":0,"max":"unlimited"}"#);
        let mut replica = Replica::new(Tables::new([
            TableLayout::new("Bridge", [name(), ports]),
            TableLayout::new("Port", [name()]),
        ]));
        let mut relevance = Relevance::new("Bridge", "Port");
        let bridge = |change: Value| json!({"Bridge": {uuid(1): change}});
        // A modification of a set lists the members to add or remove.
        let toggle = |port| bridge(json!({"modify": {"ports": ["uuid", uuid(port)]}}));
        for (update, is_hidden) in [
            (bridge(json!({"insert": {"name": "br-int"}})), false),
            (toggle(2), true),
            (toggle(2), true),
            (json!({"Port": {uuid(3): {"insert": {"name": "a"}}}}), false),
            (toggle(3), false),
            (toggle(2), true),
            (toggle(3), false),
            (bridge(json!({"modify": {"name": "other"}})), false),
            (bridge(json!({"delete": null})), false),
        ] {
            replica.apply(&update.to_string()).unwrap();
            assert_eq!(relevance.advance(&replica), is_hidden, "{update}");
        }
    }
}
