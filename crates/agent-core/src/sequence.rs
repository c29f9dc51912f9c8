//! Tells how far OVN has processed a Northbound write, by the counter `nb_cfg`.
//!
//! After a failed Southbound transaction, ovn-northd 25.03.0 can advance `sb_cfg` before its retry commits. The Southbound
//! database's own copy of the counter must therefore agree.
//!
//! Only one increment is in flight. If the next one arrives before ovn-northd 26.03.1 has acknowledged the last, it recomputes
//! everything. A writer therefore commits its rows first, and then asks for an increment, which all waiting writers share.

use std::time::Duration;

pub use crate::compat::*;
use ovsdb::{
    Client, ClientConfig, Condition, Function, MonitorTable, Mutation, Mutator, OpResult, Replica,
    Transaction,
};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) const NORTH: &str = "NB_Global";
const SOUTH: &str = "SB_Global";
pub(crate) const COUNTER: &str = "nb_cfg";
const ACKNOWLEDGED: &str = "sb_cfg";
/// The pause after a failed transaction.
const RETRY: Duration = Duration::from_millis(500);

/// The Northbound columns for [`written`] and [`translated`].
#[must_use]
pub fn monitor() -> MonitorTable {
    MonitorTable::new(NORTH, &[COUNTER, ACKNOWLEDGED])
}

/// Opens the Southbound session for [`translated`].
#[must_use]
pub fn connect_south(base: ClientConfig) -> Client {
    let tables = vec![MonitorTable::new(SOUTH, &[COUNTER])];
    Client::connect(ClientConfig { tables, ..base })
}

/// Returns once the counter covers every transaction that was committed before the call. The session must monitor `sb_cfg`.
pub async fn advance(north: &Client) {
    advance_from(north, None).await;
}

/// Waits until the counter differs from `start`, or from its current value.
async fn advance_from(north: &Client, mut start: Option<i64>) {
    let mut status = north.watch();
    loop {
        drop(status.wait_for(|now| now.connection.is_synced()).await);
        let Ok(reply) = north.transact(&attempt(start)).await else {
            tokio::time::sleep(RETRY).await;
            continue;
        };
        let current = reply.results.iter().find_map(|result| {
            let OpResult::Selected(rows) = result else {
                return None;
            };
            rows.first()?.get::<i64>(COUNTER).ok()
        });
        match (start, current) {
            (None, Some(_)) => start = current,
            (Some(_), Some(_)) if current != start => return,
            _ if status.changed().await.is_err() => return,
            _ => {}
        }
    }
}

/// Increments the counter if it is at `start` and ovn-northd has acknowledged that, and then reads it.
fn attempt(start: Option<i64>) -> Transaction {
    let mut transaction = Transaction::new("OVN_Northbound").comment("noverlay: nb_cfg");
    if let Some(start) = start {
        let is_idle = vec![
            Condition::equal(COUNTER, start),
            Condition::new(ACKNOWLEDGED, Function::GreaterOrEqual, start),
        ];
        let one = Mutation::new(COUNTER, Mutator::Add, 1_i64);
        transaction = transaction.mutate(NORTH, is_idle, vec![one]);
    }
    transaction.select(NORTH, Vec::new(), &[COUNTER])
}

/// Increments the counter for a loop that cannot wait for [`advance`].
#[derive(Debug)]
pub struct Increments {
    north: Client,
    start: watch::Sender<Option<i64>>,
    _task: JoinSet<()>,
}

impl Increments {
    /// The session must monitor `sb_cfg`.
    #[must_use]
    pub fn new(north: Client) -> Self {
        let (start, mut requests) = watch::channel(None);
        let mut task = JoinSet::new();
        let session = north.clone();
        task.spawn(async move {
            while requests.changed().await.is_ok() {
                let start = *requests.borrow_and_update();
                advance_from(&session, start).await;
            }
        });
        Self {
            north,
            start,
            _task: task,
        }
    }

    /// Takes the counter's value after a write, and returns the value that will cover that write.
    #[must_use]
    pub fn request(&self, current: i64) -> i64 {
        self.start.send_replace(Some(current));
        current.saturating_add(1)
    }

    /// Requests an increment for the session's last transaction. The session must also monitor `nb_cfg`.
    pub fn after_write(&self) {
        self.start.send_replace(self.current());
    }

    /// Waits until ovn-controller has installed the flows of the requested writes. The session must monitor all three counters.
    pub async fn installed(&self) {
        // The previous process may have ended between a write and its increment.
        if self.start.borrow().is_none() {
            self.after_write();
        }
        let (start, mut status) = (*self.start.borrow(), self.north.watch());
        while self.current() == start && status.changed().await.is_ok() {}
        installed(&self.north).await;
    }

    fn current(&self) -> Option<i64> {
        self.north.with_replica(written)?
    }
}

/// Returns once ovn-northd has processed every transaction that was committed before the call. `north` must monitor the columns
/// of [`monitor`].
pub async fn processed(north: &Client, south: Option<&Client>) {
    advance(north).await;
    let (mut status, mut south_status) = (north.watch(), south.unwrap_or(north).watch());
    let counters = || north.with_replica(|now| written(now).zip(translated(now, south)))?;
    let mut target = i64::MAX;
    loop {
        if let Some((written, translated)) = counters() {
            // A recreated database counts from zero again.
            target = target.min(written);
            if translated >= target {
                return;
            }
        }
        tokio::select! {
            Ok(()) = status.changed() => {}
            Ok(()) = south_status.changed() => {}
            else => return,
        }
    }
}

/// The counter's value.
#[must_use]
pub fn written(north: &Replica) -> Option<i64> {
    read(north, NORTH, COUNTER)
}

/// The highest value whose writes are in the Southbound database.
#[must_use]
pub fn translated(north: &Replica, south: Option<&Client>) -> Option<i64> {
    let claimed = read(north, NORTH, ACKNOWLEDGED);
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

/// Returns once ovn-controller has installed the flows of every transaction that was committed before the call. The session must
/// monitor all three counters.
pub async fn confirm(north: &Client) {
    advance(north).await;
    installed(north).await;
}

fn read(replica: &Replica, table: &str, column: &str) -> Option<i64> {
    replica.table(table).ok()?.values().next()?.get(column).ok()
}
