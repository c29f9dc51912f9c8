//! The loop that plans changed Services and writes their load balancers.
//!
//! Changes that arrive during a transaction form the next batch, so there is no debounce timer. All Services are compared again
//! if the node's networks change, another client edits the rows, or a write fails.

mod sync;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agent_core::Context;
use agent_core::port_groups::Deletions;
use agent_core::readiness::Check;
use agent_core::resync::Resync;
use agent_core::reuse::Reuse;
use agent_core::transact::{TransactionFailed, transact};
use model::ObjectKey;
use ovsdb::{AccessError, Changes, Client, MonitorTable, Replica, Transaction, Uuid};
use plan_services::{Claims, Cluster, Protocol};
use pod_network::Networks;
use reconcile::Backoff;
use telemetry::{Chain, WarnOnce};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::Instant;

use crate::caches::Caches;
use crate::deferred::Deferred;
use crate::filter::Routing;
use crate::first_use::{self, Demand};
use crate::health::{HealthChecks, Proxy};
use crate::ingress::Ingress;
use crate::management_port::{self, Untracked};
use crate::metrics::Metrics;
use crate::node::{NodeReceiver, NodeState, Underlay, UnderlayReceiver};
use crate::north::LOAD_BALANCER;
use crate::problems::Problems;
use crate::stale::NewVips;
use crate::used::MAX_USED;
use crate::{acls, groups, meters, node_ports, north, unrestricted};

/// The Northbound tables that the component reads.
pub(crate) fn monitor() -> Vec<MonitorTable> {
    north::monitor()
        .into_iter()
        .chain(meters::monitor())
        .chain([unrestricted::monitor(), management_port::monitor()])
        .collect()
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("not connected to the Northbound database")]
    NotConnected,
    #[error("cannot read the Northbound database")]
    Read(#[from] AccessError),
    #[error(transparent)]
    Write(#[from] TransactionFailed),
}

pub(crate) struct Controller {
    context: Context,
    north: Client,
    deletions: Deletions,
    reuse: Reuse<Uuid>,
    caches: Caches,
    claims: Claims,
    node: NodeReceiver,
    /// The state that `cluster` was derived from.
    state: Arc<NodeState>,
    cluster: Cluster,
    node_ports: node_ports::Tracker,
    deferred: Deferred,
    first_use: first_use::Handle,
    /// The frontends that pods are waiting for.
    demand: Option<Demand>,
    /// Whether the first-use VIPs of the previous process have been read.
    knows_used: bool,
    ingress: Ingress,
    health: HealthChecks,
    localhost: crate::localhost::Relays,
    problems: Problems,
    new_vips: NewVips,
    metrics: Metrics,
    /// The networks of the last complete pass; `None` if the next pass must cover all Services.
    synced: Option<Arc<Networks>>,
    /// The replica's generation up to which changes have been examined.
    generation: u64,
    /// The rows that this controller has changed since then.
    written: BTreeSet<Uuid>,
    /// The Services whose network or pods are not known yet.
    held: BTreeSet<ObjectKey>,
    /// The plans that depend on all frontends: the host ports, and Services with endpoints that are not pods.
    dependents: BTreeSet<ObjectKey>,
    /// The Services that need the management port to track pods' client ports.
    on_client_ports: BTreeSet<ObjectKey>,
    /// Whether the Services were planned for a host that chooses endpoints.
    host_chooses: bool,
    is_attached: bool,
    /// The rows whose session affinity must end.
    expired: BTreeSet<Uuid>,
}

impl Controller {
    pub(crate) fn new(
        context: &Context,
        (north, node): (Client, NodeReceiver),
        (ingress, problems, new_vips, first_use): (Ingress, Problems, NewVips, first_use::Handle),
        metrics: Metrics,
    ) -> Self {
        Self {
            caches: Caches::start(context.kube.clone(), context.node.clone()),
            context: context.clone(),
            north,
            deletions: Deletions::new(&context.north),
            reuse: Reuse::new(&context.north),
            claims: Claims::default(),
            ingress,
            localhost: crate::localhost::Relays::default(),
            health: HealthChecks::new(Proxy::new(&context.readiness, &node)),
            node,
            state: Arc::default(),
            cluster: Cluster::default(),
            node_ports: node_ports::Tracker::default(),
            deferred: Deferred::default(),
            first_use,
            demand: None,
            knows_used: false,
            problems,
            new_vips,
            metrics,
            synced: None,
            generation: 0,
            written: BTreeSet::new(),
            held: BTreeSet::new(),
            dependents: BTreeSet::new(),
            on_client_ports: BTreeSet::new(),
            host_chooses: false,
            is_attached: false,
            expired: BTreeSet::new(),
        }
    }

    pub(crate) async fn run(
        mut self,
        mut check: Check,
        mut underlay: UnderlayReceiver,
        mut expired: UnboundedReceiver<Uuid>,
    ) {
        let mut status = self.north.watch();
        let mut networks = self.context.networks.clone();
        let mut node = self.node.clone();
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
        let mut warned = WarnOnce::default();
        let mut resync = Resync::default();
        loop {
            let is_connected = status.borrow_and_update().connection.is_synced();
            let current = networks.borrow_and_update().clone();
            let current = current.filter(|networks| networks.default_network().is_some());
            let current = current.zip(node.borrow_and_update().clone());
            let current = current.zip(underlay.borrow_and_update().clone());
            if let Some(((current, state), underlay)) =
                current.filter(|_| is_connected && self.caches.is_filled())
            {
                if let Err(error) = check.during(self.pass(&current, state, underlay)).await {
                    let message = format!("cannot write the load balancers: {}", Chain(&error));
                    check.record(Some(&message));
                    warned.warn((), message);
                    self.metrics.failed("ovn");
                    check.during(tokio::time::sleep(backoff.pause())).await;
                    continue;
                }
                backoff.reset();
                warned.clear(&());
                let awaited = "waiting for the networks' switches and routers";
                check.record((!self.is_attached).then_some(awaited));
            } else if !is_connected {
                check.record(Some("waiting for a connection to the Northbound database"));
            } else if !self.caches.is_filled() {
                check.record(Some(
                    "waiting for the API server to list services and endpointslices",
                ));
            } else {
                check.record(Some("waiting for the default network to be built"));
            }
            let event = async {
                tokio::select! {
                    () = self.caches.changed() => {}
                    () = self.deletions.due() => {}
                    Ok(()) = status.changed() => {}
                    Ok(()) = networks.changed() => {}
                    Ok(()) = node.changed() => {}
                    Some(row) = expired.recv() => self.expired.extend([row]),
                    Some(demand) = self.first_use.demands.recv() => self.demand = Some(demand),
                    Ok(()) = underlay.changed() => {}
                    // This catches edits that coincided with a write to the same row.
                    () = resync.due() => self.synced = None,
                }
            };
            check.during(event).await;
        }
    }

    async fn pass(
        &mut self,
        networks: &Arc<Networks>,
        state: Arc<NodeState>,
        underlay: Arc<Underlay>,
    ) -> Result<(), Error> {
        let started = Instant::now();
        let (rows_edited, datapaths_changed) = self.examine_replica()?;
        let synced = self.synced.take();
        let is_current = synced.is_some_and(|synced| Arc::ptr_eq(&synced, networks));
        let changed = self.caches.take_changed();
        let is_alike =
            state.cluster.zone == self.cluster.zone && underlay.host_chooses == self.host_chooses;
        self.host_chooses = underlay.host_chooses;
        let mut changed = changed.filter(|_| is_current && is_alike && !rows_edited);
        let has_bypass = underlay.has_bypass;
        self.ingress
            .set_routing(Routing::new(networks, &state.through_host, &underlay));
        let affected = self
            .node_ports
            .update(underlay, &self.caches.services, &self.dependents);
        let used = self.note_use(networks, &affected)?;
        if let Some(keys) = &mut changed {
            keys.extend(affected.into_iter().chain(used));
        }
        if self.update_cluster(state)
            && let Some(keys) = &mut changed
        {
            keys.extend(self.caches.with_listed_addresses());
            keys.extend(self.dependents.iter().cloned());
        }
        // A new switch also needs the ACLs.
        if (changed.is_none() || datapaths_changed) && self.attach(networks).await? {
            changed = None;
        }
        match changed {
            Some(keys) if keys.is_empty() => {}
            Some(keys) => {
                self.sync(keys, networks).await?;
                self.metrics.synced("changed", started.elapsed());
            }
            None => {
                self.sync_all(networks).await?;
                self.metrics.synced("all", started.elapsed());
            }
        }
        drop(self.demand.take().map(|demand| demand.done));
        let is_needed = !self.deferred.is_empty();
        self.first_use
            .is_needed
            .send_if_modified(|old| std::mem::replace(old, is_needed) != is_needed);
        self.delete_unrestricted().await?;
        self.write_management_port(networks, has_bypass).await?;
        self.end_affinity().await?;
        self.synced = Some(Arc::clone(networks));
        let rows = self.read(|replica| Ok(replica.table(LOAD_BALANCER)?.len()))?;
        let services = self.caches.services.with(BTreeMap::len);
        self.metrics.count(services, rows, self.problems.len());
        Ok(())
    }

    /// Returns whether the reserved addresses may have changed.
    fn update_cluster(&mut self, state: Arc<NodeState>) -> bool {
        let api_endpoints = self.caches.api_endpoints();
        if Arc::ptr_eq(&state, &self.state) && api_endpoints == self.cluster.api_endpoints {
            return false;
        }
        self.cluster = Cluster {
            api_endpoints,
            ..state.cluster.clone()
        };
        self.state = state;
        true
    }

    /// Returns the Services whose first-use VIPs change. `affected` includes those that have just become deferred.
    fn note_use(
        &mut self,
        networks: &Networks,
        affected: &BTreeSet<ObjectKey>,
    ) -> Result<BTreeSet<ObjectKey>, Error> {
        let ports = &self.node_ports.ports;
        let mut existing = Vec::new();
        let keys = if self.knows_used {
            affected
        } else {
            ports.excess()
        };
        for key in keys.iter().filter(|key| ports.is_excess(key)) {
            existing.extend(self.read(|replica| north::frontends(replica, key))?);
        }
        existing
            .retain(|vip| ports.owner(vip).is_some() && !networks.host_addresses.contains(&vip.ip));
        // These were created in advance. Only UDP's connections would notice their removal.
        if self.knows_used || existing.len() > MAX_USED {
            existing.retain(|vip| vip.protocol == Protocol::Udp);
        }
        self.knows_used = true;
        let wanted = self
            .demand
            .iter()
            .flat_map(|demand| demand.frontends.clone());
        let existing = existing.into_iter().map(|vip| (vip, None));
        Ok(self.node_ports.note_use(existing.chain(wanted)))
    }

    async fn delete_unrestricted(&mut self) -> Result<(), Error> {
        let transaction = self.read(unrestricted::delete)?;
        let defer = |replica: &Replica| self.deletions.defer(replica, transaction);
        let Some(transaction) = self.north.with_replica(defer) else {
            return Ok(());
        };
        if !transaction.is_empty() {
            self.transact(&transaction.comment("noverlay: pods without policies"))
                .await?;
        }
        Ok(())
    }

    async fn write_management_port(
        &mut self,
        networks: &Networks,
        has_bypass: bool,
    ) -> Result<(), Error> {
        // The host's own rules may set ct marks, which OVN would take for its own in a reply that it does not track.
        let spares_clients = self.host_chooses && self.on_client_ports.is_empty();
        let untracked = match (has_bypass, spares_clients) {
            (false, _) => Untracked::Nothing,
            (true, false) => Untracked::Chosen,
            (true, true) => Untracked::Clients,
        };
        let transaction =
            self.read(|replica| management_port::update(replica, networks, untracked))?;
        if !transaction.is_empty() {
            self.transact(&transaction.comment("noverlay: management port"))
                .await?;
        }
        Ok(())
    }

    async fn end_affinity(&mut self) -> Result<(), Error> {
        let mut rows = std::mem::take(&mut self.expired);
        let transaction = self.read(|replica| crate::affinity::rotate(replica, &rows))?;
        if !transaction.is_empty() {
            self.transact(&transaction.comment("noverlay: session affinity expired"))
                .await?;
            self.written.append(&mut rows);
        }
        Ok(())
    }

    fn read<T>(&self, read: impl FnOnce(&Replica) -> Result<T, AccessError>) -> Result<T, Error> {
        Ok(self.north.with_replica(read).ok_or(Error::NotConnected)??)
    }

    /// Returns whether another client changed load balancers or groups, and whether switches or routers changed.
    fn examine_replica(&mut self) -> Result<(bool, bool), Error> {
        let (changes, generation) = self
            .read(|replica| Ok((replica.changes_since(self.generation), replica.generation())))?;
        self.generation = generation;
        let written = std::mem::take(&mut self.written);
        let Changes::Rows(tables) = changes else {
            return Ok((true, true));
        };
        let edited = |table| {
            tables
                .get(table)
                .is_some_and(|rows| !rows.is_subset(&written))
        };
        Ok((
            [LOAD_BALANCER, groups::GROUP, acls::ACL]
                .into_iter()
                .any(edited),
            [groups::SWITCH, groups::ROUTER, meters::COPP, meters::METER]
                .into_iter()
                .any(edited),
        ))
    }

    /// Attaches the meters and groups. Returns whether any group changed.
    async fn attach(&mut self, networks: &Networks) -> Result<bool, Error> {
        let meters = self.read(|replica| meters::attach(replica, networks))?;
        if !meters.is_empty() {
            self.transact(&meters).await?;
        }
        let attachment = self.read(|replica| groups::attach(replica, networks))?;
        if !attachment.transaction.is_empty() {
            self.transact(&attachment.transaction).await?;
        }
        self.is_attached = attachment.is_complete;
        Ok(!attachment.transaction.is_empty())
    }

    async fn transact(&mut self, transaction: &Transaction) -> Result<(), Error> {
        let (created, deleted) = north::created_and_deleted(transaction);
        let counter = &self.context.transactions;
        let write = transact("north", &self.north, transaction, counter);
        Ok(self.reuse.write(&created, deleted, write).await?)
    }
}
