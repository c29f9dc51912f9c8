//! Removes the component's rows after it has been turned off.

use std::time::Duration;

use agent_core::transact::transact;
use ovsdb::{Client, ClientConfig, Condition, MonitorTable, Replica, Transaction};
use plan_policy::NAME_PREFIX;
use prometheus::IntCounterVec;
use reconcile::Backoff;
use telemetry::Chain;

use crate::north::{ADDRESS_SET, PORT_GROUP, meter};

/// The database deletes the ACLs with their port groups.
const TABLES: [&str; 3] = [PORT_GROUP, ADDRESS_SET, meter::TABLE];

/// Deletes all rows of NetworkPolicies in one transaction, and retries until none is left. It needs no API server.
pub async fn remove_rows(north: ClientConfig, transactions: IntCounterVec) {
    let tables = TABLES
        .map(|table| MonitorTable::new(table, &["name"]))
        .into();
    let client = Client::connect(ClientConfig { tables, ..north });
    let mut status = client.watch();
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(30));
    while status
        .wait_for(|now| now.connection.is_synced())
        .await
        .is_ok()
    {
        if let Some(transaction) = client.with_replica(deletions) {
            if transaction.is_empty() {
                return;
            }
            let transaction = transaction.comment("noverlay: network policies are off");
            match transact("north", &client, &transaction, &transactions).await {
                Ok(()) => tracing::info!("[pod-network] network-policy is off: removed its rows"),
                Err(error) => tracing::warn!("cannot remove network policies: {}", Chain(&error)),
            }
        }
        tokio::time::sleep(backoff.pause()).await;
    }
}

fn deletions(replica: &Replica) -> Transaction {
    let mut transaction = Transaction::new("OVN_Northbound");
    for table in TABLES {
        for (uuid, row) in replica.table(table).into_iter().flatten() {
            if row
                .get::<&str>("name")
                .is_ok_and(|name| name.starts_with(NAME_PREFIX))
            {
                transaction = transaction.delete(table, vec![Condition::uuid(*uuid)]);
            }
        }
    }
    transaction
}
