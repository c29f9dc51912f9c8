//! The loop that writes the Northbound rows, and publishes which pods may be connected.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agent_core::port_groups::Deletions;
use agent_core::readiness::Check;
use agent_core::sequence::Increments;
use agent_core::transact::transact;
use agent_core::{Context, resync, sequence};
use ovsdb::{Client, ClientConfig, Uuid};
use telemetry::Chain;
use tokio::sync::{Notify, watch};

use crate::admission::Progress;
use crate::error::{Error, Outcomes, waiting};
use crate::inputs::Inputs;
use crate::north;
use crate::pods::Pods;

const RECHECK: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    context: &Context,
    south: ClientConfig,
    mut inputs: Inputs,
    progress: watch::Sender<Progress>,
    check: Check,
) {
    let mut outcomes = Outcomes::new(check);
    loop {
        let north = context.connect_north(north::monitor());
        let session = Session {
            context,
            deletions: Deletions::new(&context.north),
            increments: Increments::new(north.clone()),
            north,
            south: sequence::connect_south(south.clone()),
            wake: Arc::default(),
            pods: None,
            written: BTreeMap::new(),
        };
        session.run(&mut inputs, &progress, &mut outcomes).await;
        while !inputs.may_exist() && !inputs.qos.may_exist() {
            progress.send_replace(Progress::default());
            // No event says that a list has been refused.
            drop(tokio::time::timeout(RECHECK, inputs.changed()).await);
        }
    }
}

struct Session<'a> {
    context: &'a Context,
    north: Client,
    south: Client,
    deletions: Deletions,
    increments: Increments,
    wake: Arc<Notify>,
    /// `None` without EgressIPs.
    pods: Option<Pods>,
    /// For each selected port and its pod's UID, the `nb_cfg` that includes its rows.
    written: BTreeMap<(Uuid, String), i64>,
}

impl Session<'_> {
    /// Returns when no EgressIP and no row is left.
    async fn run(
        mut self,
        inputs: &mut Inputs,
        progress: &watch::Sender<Progress>,
        outcomes: &mut Outcomes,
    ) {
        let (mut north, mut south) = (self.north.watch(), self.south.watch());
        loop {
            let mut settled = BTreeMap::new();
            let result = outcomes.check.during(self.pass(inputs, &mut settled)).await;
            let obstacle = result.as_ref().err().map(|error| Chain(error).to_string());
            progress.send_replace(Progress { settled, obstacle });
            let pause = outcomes.record(&result).unwrap_or(resync::PERIOD);
            if result.is_ok() && self.pods.is_none() && !self.deletions.is_pending() {
                return;
            }
            tokio::select! {
                () = inputs.changed() => {}
                () = self.wake.notified() => {}
                () = self.deletions.due() => {}
                Ok(()) = north.changed() => {}
                Ok(()) = south.changed() => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    async fn pass(
        &mut self,
        inputs: &Inputs,
        settled: &mut BTreeMap<Uuid, String>,
    ) -> Result<(), Error> {
        let (requests, site) = (inputs.current_requests()?, inputs.site()?);
        if !self.north.watch().borrow().connection.is_synced() {
            return Err(offline());
        }
        let qos = inputs.qos_objects()?;
        let (mut plan, unknown) = if requests.is_empty() && qos.is_empty() {
            self.pods = None;
            (
                plan_egress::steering::plan(&site, &requests, &BTreeMap::new()),
                [].into(),
            )
        } else {
            let pods = self
                .pods
                .get_or_insert_with(|| Pods::watch(self.context, &self.wake));
            *settled = pods.update(
                self.north
                    .with_replica(north::pod_ports)
                    .ok_or_else(offline)??,
            )?;
            (
                plan_egress::steering::plan(&site, &requests, &pods.by_port),
                site.unknown.clone(),
            )
        };
        let markings = self.pods.as_ref().map_or_else(Vec::new, |pods| {
            plan_egress::qos::plan(&site, &qos, &pods.by_port, &mut plan)
        });
        // The other pods start even if the write fails.
        let mut selected =
            Vec::from_iter(settled.extract_if(.., |port, _| plan.selected.contains(port)));
        // A pod of an unknown network has no rows yet, and would leave with the node's address.
        selected.retain(|(port, _)| {
            let pod = self.pods.as_ref().and_then(|pods| pods.by_port.get(port));
            pod.is_some_and(|pod| site.subnets(&pod.network).is_some())
        });
        let transaction = self
            .north
            .with_replica(|replica| {
                north::diff(replica, &plan.rows, &markings, &unknown)
                    .map(|transaction| self.deletions.defer(replica, transaction))
            })
            .ok_or_else(offline)??;
        if !transaction.is_empty() {
            let transaction = transaction.comment("noverlay: EgressIPs");
            transact(
                "north",
                &self.north,
                &transaction,
                &self.context.transactions,
            )
            .await?;
        }
        self.settle(selected, settled).and(inputs.qos.check())
    }

    /// Adds the selected pods whose rows have reached the Southbound database.
    fn settle(
        &mut self,
        selected: Vec<(Uuid, String)>,
        settled: &mut BTreeMap<Uuid, String>,
    ) -> Result<(), Error> {
        let read = |north: &_| {
            Some((
                sequence::written(north)?,
                sequence::translated(north, Some(&self.south)),
            ))
        };
        let (current, reached) = self
            .north
            .with_replica(read)
            .flatten()
            .ok_or_else(offline)?;
        let before = std::mem::take(&mut self.written);
        for pod in selected {
            // A recreated database counts from zero again.
            let known = before.get(&pod).filter(|needed| **needed <= current + 1);
            let needed = known.map_or_else(|| self.increments.request(current), |needed| *needed);
            settled.extend((reached >= Some(needed)).then(|| pod.clone()));
            self.written.insert(pod, needed);
        }
        Ok(())
    }
}

fn offline() -> Error {
    waiting("a connection to the Northbound database")
}
