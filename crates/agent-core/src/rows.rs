//! Compares a small set of owned OVSDB rows with its plan.
//!
//! Invariant: a row that already matches is not written. The cost is quadratic, so policies and load balancers have their own diffs.

use ovsdb::{Condition, Mutation, Operation, Record, Row, Uuid, random_uuid};

/// The columns of [`acl`].
pub const ACL_COLUMNS: [&str; 4] = ["direction", "priority", "match", "action"];

/// An ACL in tier 0.
#[must_use]
pub fn acl(direction: &str, priority: i64, matches: &str, action: &str) -> Row {
    let row = Row::new()
        .with("direction", direction)
        .with("priority", priority);
    row.with("match", matches).with("action", action)
}

/// The column that refers to a row. The server deletes such a row with its last reference.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Parent {
    table: &'static str,
    row: Condition,
    column: &'static str,
}

impl Parent {
    fn mutate(self, mutation: fn(&'static str, Uuid) -> Mutation, child: Uuid) -> Operation {
        Operation::Mutate {
            table: self.table.into(),
            conditions: vec![self.row],
            mutations: vec![mutation(self.column, child)],
        }
    }
}

/// A row that exists or is wanted.
#[derive(Debug, Clone)]
pub struct Owned {
    table: &'static str,
    uuid: Option<Uuid>,
    row: Row,
    parent: Option<Parent>,
}

impl Owned {
    /// A wanted row that is identified by its content and its parent. A change replaces it.
    #[must_use]
    pub fn new(table: &'static str, row: Row) -> Self {
        Self {
            table,
            uuid: None,
            row,
            parent: None,
        }
    }

    /// An existing row. Only its monitored columns are compared.
    #[must_use]
    pub fn found(table: &'static str, uuid: Uuid, record: &Record) -> Self {
        let columns = record.columns();
        let row = columns.fold(Row::new(), |row, (name, value)| {
            row.with(name.to_owned(), value.clone())
        });
        Self::new(table, row).at(uuid)
    }

    /// Identifies the row by its UUID. A change updates it in place.
    #[must_use]
    pub fn at(mut self, uuid: Uuid) -> Self {
        self.uuid = Some(uuid);
        self
    }

    /// Names the row and column that refer to it.
    #[must_use]
    pub fn under(mut self, table: &'static str, row: Condition, column: &'static str) -> Self {
        self.parent = Some(Parent { table, row, column });
        self
    }

    fn satisfies(&self, wanted: &Self) -> bool {
        let mut columns = wanted.row.columns();
        columns.all(|(name, value)| self.row.datum(name).is_none_or(|own| own == value))
    }

    fn is(&self, wanted: &Self) -> bool {
        self.table == wanted.table
            && match wanted.uuid {
                Some(_) => self.uuid == wanted.uuid,
                None => self.parent == wanted.parent && self.satisfies(wanted),
            }
    }
}

/// The operations that turn `existing` into `wanted`, each with the row that it concerns. A new parent must precede its children.
#[must_use]
pub fn changes(
    mut existing: Vec<Owned>,
    wanted: impl IntoIterator<Item = Owned>,
) -> Vec<(Uuid, Operation)> {
    let mut changes = Vec::new();
    for wanted in wanted {
        let position = existing.iter().position(|found| found.is(&wanted));
        let found = position.map(|index| existing.swap_remove(index));
        if found.as_ref().is_some_and(|found| found.satisfies(&wanted)) {
            continue;
        }
        let uuid = wanted.uuid.unwrap_or_else(random_uuid);
        let (table, row) = (wanted.table.into(), wanted.row);
        if found.is_some() {
            let conditions = vec![Condition::uuid(uuid)];
            changes.push((
                uuid,
                Operation::Update {
                    table,
                    conditions,
                    row,
                },
            ));
        } else {
            let id = uuid.into();
            changes.push((uuid, Operation::Insert { table, id, row }));
            changes.extend(
                wanted
                    .parent
                    .map(|parent| (uuid, parent.mutate(Mutation::insert, uuid))),
            );
        }
    }
    changes.extend(existing.into_iter().filter_map(|surplus| {
        let uuid = surplus.uuid?;
        let operation = match surplus.parent {
            Some(parent) => parent.mutate(Mutation::delete, uuid),
            None => Operation::Delete {
                table: surplus.table.into(),
                conditions: vec![Condition::uuid(uuid)],
            },
        };
        Some((uuid, operation))
    }));
    changes
}

/// The operations of [`changes`].
pub fn diff(
    existing: Vec<Owned>,
    wanted: impl IntoIterator<Item = Owned>,
) -> impl Iterator<Item = Operation> {
    changes(existing, wanted)
        .into_iter()
        .map(|(_, operation)| operation)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(switch: &str, matches: &str) -> Owned {
        let row = Owned::new("ACL", acl("to-lport", 1, matches, "drop"));
        row.under("Logical_Switch", Condition::equal("name", switch), "acls")
    }

    fn kinds(existing: &[Owned], wanted: &[Owned]) -> String {
        let operations = diff(existing.to_vec(), wanted.to_vec());
        let transaction = operations.fold(ovsdb::Transaction::new(""), ovsdb::Transaction::push);
        format!("{:?}", transaction.kinds())
    }

    #[test]
    fn a_row_is_replaced_unless_its_uuid_identifies_it() {
        let uuid = random_uuid();
        let existing = [rule("a", "ip4").at(uuid)];
        assert_eq!(kinds(&existing, &[rule("a", "ip4")]), "[]");
        assert_eq!(kinds(&existing, &[rule("a", "ip6").at(uuid)]), "[Update]");
        for other in [rule("a", "ip6"), rule("b", "ip4")] {
            assert_eq!(kinds(&existing, &[other]), "[Insert, Mutate, Mutate]");
        }
    }

    #[test]
    fn duplicates_and_surplus_root_rows_are_deleted() {
        let existing = [
            rule("a", "ip4"),
            rule("a", "ip4"),
            Owned::new("Port_Group", Row::new()),
        ];
        let existing = existing.map(|row| row.at(random_uuid()));
        assert_eq!(kinds(&existing, &[rule("a", "ip4")]), "[Delete, Mutate]");
    }
}
