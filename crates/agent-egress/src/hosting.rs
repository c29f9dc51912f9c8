//! The loop that sets up the addresses that are assigned to this node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use agent_core::Context;
use agent_core::nft::Keeper;
use agent_core::readiness::Check;
use agent_core::transact::transact;
use host::nft::elements::{BaseChain, ElementTable, Elements};
use model::egress::Hosted;
use ovsdb::Client;
use plan_egress::hosting::{TABLE, chains, plan};
use telemetry::WarnOnce;

use crate::announce::announce;
use crate::error::{Error, Outcomes, waiting};
use crate::inputs::Inputs;
use crate::switch;

/// How often the host is repaired, and the addresses are announced.
const PERIOD: Duration = Duration::from_secs(5);

pub(crate) async fn run(context: &Context, mut inputs: Inputs, check: Check) {
    let mut outcomes = Outcomes::new(check);
    let mut host = Host {
        context,
        switch: None,
        addresses: BTreeSet::new(),
        warned: WarnOnce::default(),
    };
    let mut keeper = Keeper::of(TABLE);
    let read = |inputs: &Inputs| Ok::<_, Error>(plan(&*inputs.site()?, &inputs.requests()?));
    loop {
        let (result, wanted) = match read(&inputs) {
            Ok(wanted) => (
                outcomes.check.during(host.apply(&wanted)).await,
                Some(wanted),
            ),
            // The steering loop reports it, if this node has used EgressIPs.
            Err(_) if inputs.is_forbidden() => (Ok(()), None),
            Err(error) => (Err(error), None),
        };
        let pause = outcomes
            .record(&result)
            .or(host.switch.as_ref().map(|_| PERIOD));
        let replanned = async {
            while read(&inputs).ok() == wanted {
                inputs.changed().await;
            }
        };
        tokio::select! {
            () = replanned => {}
            () = keeper.disturbed() => {}
            () = tokio::time::sleep(pause.unwrap_or_default()), if pause.is_some() => {}
        }
    }
}

struct Host<'a> {
    context: &'a Context,
    /// `None` while the node hosts nothing.
    switch: Option<Client>,
    /// The addresses of the last complete pass.
    addresses: BTreeSet<IpAddr>,
    warned: WarnOnce<()>,
}

impl Host<'_> {
    /// The table is written first and deleted last, so that no device forwards without it.
    async fn apply(&mut self, wanted: &[Hosted]) -> Result<(), Error> {
        let client = self
            .switch
            .get_or_insert_with(|| self.context.connect_switch(switch::monitor()));
        let mut table = ElementTable {
            name: TABLE,
            sets: Vec::new(),
            chains: Vec::new(),
        };
        if !wanted.is_empty() {
            table
                .chains
                .extend(chains(wanted).map(|(name, hook, rules)| BaseChain { name, hook, rules }));
            table.sync(&Elements::new(), false).await?;
        }
        let mut status = client.watch();
        let is_synced =
            tokio::time::timeout(PERIOD, status.wait_for(|now| now.connection.is_synced()))
                .await
                .is_ok();
        let transaction = client
            .with_replica(|replica| switch::diff(replica, wanted))
            .filter(|_| is_synced);
        let transaction =
            transaction.ok_or_else(|| waiting("a connection to the Open vSwitch database"))??;
        if !transaction.is_empty() {
            transact("switch", client, &transaction, &self.context.transactions).await?;
        }
        let on_link = netlink::egress::apply(wanted).await?;
        if wanted.is_empty() {
            table.delete().await?;
            self.switch = None;
        }
        let before = std::mem::replace(
            &mut self.addresses,
            wanted.iter().map(|hosted| hosted.address).collect(),
        );
        let removed = &before - &self.addresses;
        let finished = tokio::task::spawn_blocking(move || {
            let announced = announce(&on_link);
            if !removed.is_empty() {
                netlink::conntrack::delete(|entry| removed.contains(&entry.reply.1.ip()))?;
            }
            announced
        });
        if let Ok(Err(error)) = finished.await {
            self.warned.warn(
                (),
                format!(
                    "cannot announce egress addresses or delete their old connections: {error}"
                ),
            );
        }
        Ok(())
    }
}
