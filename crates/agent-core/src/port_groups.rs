//! Deletes port groups in two steps, so that their names can be reused at any time.
//!
//! If ovn-northd 25.09 to 26.03.1 sees the deletion of a group with ports and a new group of the same name in one iteration, it
//! drops the new group from the Southbound database. Its ACLs then match nothing. A group is therefore emptied first, and deleted
//! only after ovn-northd has processed that. A writer that needs the name in between finds the row and fills it again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ovsdb::{
    Atom, Client, ClientConfig, Condition, Datum, Operation, Record, Replica, Row, Transaction,
    Uuid,
};
use tokio::task::JoinSet;

use crate::sequence;

const TABLE: &str = "Port_Group";
const MEMBERS: [&str; 2] = ["ports", "acls"];

/// The port groups that one writer no longer wants.
#[derive(Debug)]
pub struct Deletions {
    config: ClientConfig,
    /// Open only while a group waits, so that the counter's changes cost nothing otherwise.
    counters: Option<Client>,
    /// The empty groups, and whether ovn-northd has seen them empty.
    empty: BTreeMap<Uuid, Arc<AtomicBool>>,
    waits: JoinSet<()>,
    is_pending: bool,
}

impl Deletions {
    /// Takes the address of the Northbound database.
    #[must_use]
    pub fn new(north: &ClientConfig) -> Self {
        Self {
            config: ClientConfig {
                tables: vec![sequence::monitor()],
                ..north.clone()
            },
            counters: None,
            empty: BTreeMap::new(),
            waits: JoinSet::new(),
            is_pending: false,
        }
    }

    /// Replaces each deletion of a port group by its next step. Call it with every transaction that the writer plans, even an
    /// empty one, and repeat a deletion until the row is gone.
    #[must_use]
    pub fn defer(&mut self, replica: &Replica, transaction: Transaction) -> Transaction {
        let before = std::mem::take(&mut self.empty);
        let operations = transaction.operations();
        self.is_pending = operations.iter().any(|op| deleted(replica, op).is_some());
        if !self.is_pending {
            self.counters = None;
            self.waits.abort_all();
            return transaction;
        }
        let (mut result, is_seen) = (Transaction::new("OVN_Northbound"), Arc::default());
        for operation in operations {
            result = match deleted(replica, operation) {
                None => result.push(operation.clone()),
                Some((uuid, row)) if has_members(row) => {
                    let clear = |row: Row, column| row.with(column, Datum::empty_set());
                    let empty = MEMBERS.into_iter().fold(Row::new(), clear);
                    result.update(TABLE, vec![Condition::uuid(uuid)], empty)
                }
                Some((uuid, _)) => {
                    let is_seen = before.get(&uuid).unwrap_or(&is_seen);
                    self.empty.insert(uuid, Arc::clone(is_seen));
                    if is_seen.load(Ordering::Acquire) {
                        result.push(operation.clone())
                    } else {
                        result
                    }
                }
            };
        }
        if self.empty.keys().any(|uuid| !before.contains_key(uuid)) {
            let connect = || Client::connect(self.config.clone());
            let counters = self.counters.get_or_insert_with(connect).clone();
            self.waits.spawn(async move {
                sequence::processed(&counters, None).await;
                is_seen.store(true, Ordering::Release);
            });
        }
        result
    }

    /// Whether the last transaction was meant to delete a group.
    #[must_use]
    pub const fn is_pending(&self) -> bool {
        self.is_pending
    }

    /// Waits until a group can be deleted. It can be canceled.
    pub async fn due(&mut self) {
        if self.waits.join_next().await.is_none() {
            std::future::pending::<()>().await;
        }
    }
}

/// The port group that an operation deletes.
fn deleted<'a>(replica: &'a Replica, operation: &Operation) -> Option<(Uuid, &'a Record)> {
    let Operation::Delete { table, conditions } = operation else {
        return None;
    };
    let Some([Atom::Uuid(uuid)]) = conditions.first()?.value.as_set() else {
        return None;
    };
    let row = replica.table(TABLE).ok()?.get(uuid)?;
    (*table == TABLE).then_some((*uuid, row))
}

fn has_members(row: &Record) -> bool {
    let mut columns = MEMBERS.iter().filter_map(|name| row.datum(name)?.as_set());
    columns.any(|members| !members.is_empty())
}
