//! Tells how far OVN has processed a Northbound write, by the counter `nb_cfg`.
//!
//! After a failed Southbound transaction, ovn-northd 25.03.0 can advance `sb_cfg` before its retry commits. The Southbound
//! database's own copy of the counter must therefore agree.

use ovsdb::{Client, ClientConfig, MonitorTable, Mutation, Mutator, Replica, Transaction};

const NORTH: &str = "NB_Global";
const SOUTH: &str = "SB_Global";
const COUNTER: &str = "nb_cfg";

/// The Northbound columns for [`written`] and [`translated`].
#[must_use]
pub fn monitor() -> MonitorTable {
    MonitorTable::new(NORTH, &[COUNTER, "sb_cfg"])
}

/// Opens the Southbound session for [`translated`].
#[must_use]
pub fn connect_south(base: ClientConfig) -> Client {
    let tables = vec![MonitorTable::new(SOUTH, &[COUNTER])];
    Client::connect(ClientConfig { tables, ..base })
}

/// Makes a transaction increment the counter.
#[must_use]
pub fn increment(transaction: Transaction) -> Transaction {
    let one = Mutation::new(COUNTER, Mutator::Add, 1_i64);
    transaction.mutate(NORTH, Vec::new(), vec![one])
}

/// The counter's value.
#[must_use]
pub fn written(north: &Replica) -> Option<i64> {
    read(north, NORTH, COUNTER)
}

/// The highest value whose writes are in the Southbound database.
#[must_use]
pub fn translated(north: &Replica, south: Option<&Client>) -> Option<i64> {
    let claimed = read(north, NORTH, "sb_cfg");
    match south {
        Some(south) => claimed.min(south.with_replica(|south| read(south, SOUTH, COUNTER))?),
        None => claimed,
    }
}

/// Waits until ovn-controller has installed the flows of all counted writes. The session must monitor `nb_cfg` and `hv_cfg`.
pub async fn installed(north: &Client) {
    let counters = || north.with_replica(|now| written(now).zip(read(now, NORTH, "hv_cfg")))?;
    let mut status = north.watch();
    let target = counters().map_or(0, |(written, _)| written);
    // A recreated database counts from zero again.
    while counters().is_some_and(|(written, installed)| installed < target.min(written)) {
        if status.changed().await.is_err() {
            return;
        }
    }
}

fn read(replica: &Replica, table: &str, column: &str) -> Option<i64> {
    replica.table(table).ok()?.values().next()?.get(column).ok()
}
