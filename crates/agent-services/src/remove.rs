//! Removes what the component has written, after `[pod-network] services` is turned off.
//!
//! The node-agent's own loops remove the bridge's flows and the host's routes.

use std::time::Duration;

use agent_core::transact::{TransactionFailed, transact};
use host::nft::NftError;
use ovsdb::{AccessError, Client, ClientConfig, Condition, Replica, Transaction};
use prometheus::IntCounterVec;
use reconcile::Backoff;
use telemetry::{Chain, WarnOnce};

use crate::filter::{self, Routing};
use crate::{acls, groups, management_port, meters, north, unrestricted};

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("not connected to the Northbound database")]
    NotConnected,
    #[error("cannot read the Northbound database")]
    Read(#[from] AccessError),
    #[error(transparent)]
    Write(#[from] TransactionFailed),
    #[error(transparent)]
    Filter(#[from] NftError),
}

/// Deletes the component's rows and its nftables table. It retries until that succeeds, and writes nothing if there are none.
pub async fn remove(north: ClientConfig, transactions: IntCounterVec) {
    let tables = crate::controller::monitor();
    let north = Client::connect(ClientConfig { tables, ..north });
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(60));
    let mut warned = WarnOnce::default();
    while let Err(error) = attempt(&north, &transactions).await {
        warned.warn(
            (),
            format!(
                "cannot remove the Services' rows and rules: {}",
                Chain(&error)
            ),
        );
        tokio::time::sleep(backoff.pause()).await;
    }
}

async fn attempt(north: &Client, transactions: &IntCounterVec) -> Result<(), Error> {
    let table = filter::table(&Routing::default()).delete().await;
    drop(
        north
            .watch()
            .wait_for(|now| now.connection.is_synced())
            .await,
    );
    let transaction = north.with_replica(deletions).ok_or(Error::NotConnected)??;
    let had_rows = !transaction.is_empty();
    if had_rows {
        let transaction = transaction.comment("noverlay: Services are off");
        transact("north", north, &transaction, transactions).await?;
    }
    if table? || had_rows {
        tracing::info!(
            "removed the Services' rows and rules, because [pod-network] services is off"
        );
    }
    Ok(())
}

fn deletions(replica: &Replica) -> Result<Transaction, AccessError> {
    let mut transaction = groups::delete_all(replica)?;
    for table in [
        north::LOAD_BALANCER,
        meters::COPP,
        meters::METER,
        unrestricted::GROUP,
    ] {
        for uuid in replica.table(table)?.keys() {
            transaction = transaction.delete(table, vec![Condition::uuid(*uuid)]);
        }
    }
    let acls = replica.table(acls::ACL)?.iter().map(acls::found);
    let children = acls.chain(management_port::routes(replica)?);
    Ok(agent_core::rows::diff(children.collect(), []).fold(transaction, Transaction::push))
}
