//! Writes an egress node's devices, nftables table, routes and addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use agent_core::nft::Keeper;
use agent_core::transact::transact;
use host::nft::elements::{BaseChain, ElementTable, Elements};
use model::egress::Hosted;
use netlink::egress::LinkRoutes;
use ovsdb::{Client, ClientConfig};
use plan_egress::hosting::{self, TABLE};
use prometheus::IntCounterVec;

use crate::error::{Error, waiting};
use crate::switch;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Devices {
    config: ClientConfig,
    transactions: IntCounterVec,
    /// `None` while the node hosts nothing.
    switch: Option<Client>,
    pub(crate) keeper: Keeper,
}

impl Devices {
    pub(crate) fn new(base: ClientConfig, transactions: IntCounterVec) -> Self {
        let config = ClientConfig {
            tables: switch::monitor(),
            ..base
        };
        Self {
            config,
            transactions,
            switch: None,
            keeper: Keeper::of(TABLE),
        }
    }

    /// The table is written first and deleted last, so that no device forwards without it.
    pub(crate) async fn apply(
        &mut self,
        wanted: &[Hosted],
        routes: &LinkRoutes,
        balanced: &BTreeSet<IpAddr>,
    ) -> Result<(), Error> {
        let mut table = ElementTable {
            name: TABLE,
            sets: Vec::new(),
            chains: Vec::new(),
        };
        if !wanted.is_empty() {
            let planned = hosting::table(wanted, balanced);
            table.sets = planned.maps;
            table
                .chains
                .extend(
                    planned
                        .chains
                        .map(|(name, hook, rules)| BaseChain { name, hook, rules }),
                );
            self.keeper
                .write(table.sync(&Elements::new(), false))
                .await?;
        }
        // A node whose Open vSwitch is down must still give up its addresses.
        let ports = self.write_ports(wanted).await;
        let mut plan = netlink::egress::Wanted::default();
        (plan.hosted, plan.routes, plan.balanced) =
            (wanted.to_vec(), routes.clone(), balanced.clone());
        let kernel = netlink::egress::sync(plan).await;
        ports?;
        kernel?;
        if wanted.is_empty() {
            self.keeper.write(table.delete()).await?;
            self.switch = None;
        }
        Ok(())
    }

    async fn write_ports(&mut self, wanted: &[Hosted]) -> Result<(), Error> {
        let is_new = self.switch.is_none();
        let client = self
            .switch
            .get_or_insert_with(|| Client::connect(self.config.clone()));
        let mut status = client.watch();
        if is_new {
            drop(
                tokio::time::timeout(
                    CONNECT_TIMEOUT,
                    status.wait_for(|now| now.connection.is_synced()),
                )
                .await,
            );
        }
        let is_synced = status.borrow().connection.is_synced();
        let transaction = client
            .with_replica(|replica| switch::diff(replica, wanted))
            .filter(|_| is_synced);
        let transaction =
            transaction.ok_or_else(|| waiting("a connection to the Open vSwitch database"))??;
        if !transaction.is_empty() {
            transact(
                "switch",
                client,
                &transaction.comment("noverlay: egress devices"),
                &self.transactions,
            )
            .await?;
        }
        Ok(())
    }
}
