//! Removes the component's rows, devices, addresses and rules after `[pod-network] cni` is turned off.

use std::time::Duration;

use agent_core::transact::transact;
use host::nft::NftError;
use ovsdb::{Client, ClientConfig};
use prometheus::IntCounterVec;
use reconcile::Backoff;
use telemetry::{Chain, WarnOnce};

use crate::claiming::Claiming;
use crate::devices::Devices;
use crate::error::{Error, waiting};
use crate::north;

/// Returns when nothing is left.
pub async fn remove(north: ClientConfig, switch: ClientConfig, transactions: IntCounterVec) {
    let north = Client::connect(ClientConfig {
        tables: north::monitor(),
        ..north
    });
    let mut devices = Devices::new(switch, transactions.clone());
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
    let mut warned = WarnOnce::default();
    loop {
        let host = devices.apply(&[], &[].into(), &[].into()).await;
        match remove_rows(&north, &transactions).await.and(host) {
            // A host without nft has no tables.
            Ok(()) | Err(Error::Nft(NftError::Run(_))) => break,
            Err(error) if error.is_waiting() => {}
            Err(error) => {
                warned.warn(
                    (),
                    format!("cannot remove EgressIPs, retrying: {}", Chain(&error)),
                );
            }
        }
        tokio::time::sleep(backoff.pause()).await;
    }
    Claiming::new().write_rules(&mut devices.keeper).await;
}

async fn remove_rows(client: &Client, transactions: &IntCounterVec) -> Result<(), Error> {
    let deletions =
        client.with_replica(|replica| north::diff(replica, &[].into(), &[], &[].into()));
    let deletions =
        deletions.ok_or_else(|| waiting("a connection to the Northbound database"))??;
    if !deletions.is_empty() {
        transact(
            "north",
            client,
            &deletions.comment("noverlay: remove EgressIPs"),
            transactions,
        )
        .await?;
    }
    Ok(())
}
