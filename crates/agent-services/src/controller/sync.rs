//! Plans Services and writes their rows in batches of bounded size.

use std::collections::BTreeSet;

use model::ObjectKey;
use plan_services::{Claims, HostPlan, OnHost, Plan, host_ports};
use pod_network::Networks;

use super::{Controller, Error};
use crate::north::Batch;
use crate::row_ids::ServiceId;
use crate::{deferred, host_port_guard, management_port};

/// The number of changed rows that ends a transaction. It bounds memory, while each transaction costs ovn-northd a run.
const BATCH_ROWS: usize = 1000;
/// The same for the backends in those rows.
const BATCH_BACKENDS: usize = 100_000;

impl Controller {
    pub(super) async fn sync_all(&mut self, networks: &Networks) -> Result<(), Error> {
        self.caches.watch_pods(networks);
        let mut keys = self.caches.take_all();
        keys.insert(host_ports::key());
        self.dependents = [host_ports::key()].into();
        let known = keys.iter().map(ServiceId::new);
        let known = known.chain([management_port::owner()]).collect();
        let mut batch = Batch::default();
        self.read(|replica| batch.delete_others(replica, &known))?;
        self.commit(batch).await?;
        // Services that were deleted in the meantime still have state here.
        keys.extend(self.ingress.services());
        keys.extend(self.problems.services());
        keys.extend(self.health.services());
        keys.extend(self.localhost.services());
        keys.extend(self.deferred.services());
        self.claims = Claims::default();
        self.held.clear();
        self.sync(keys, networks).await?;
        // No Service may be left that would update these ACLs.
        let mut batch = self.batch();
        self.guard_deferred(&mut batch, networks)?;
        self.commit(batch).await
    }

    pub(super) async fn sync(
        &mut self,
        mut keys: BTreeSet<ObjectKey>,
        networks: &Networks,
    ) -> Result<(), Error> {
        let revision = self.claims.revision();
        let mut rivals = BTreeSet::new();
        self.caches.services.with(|services| {
            for key in &keys {
                let service = services.get(key).map(|entry| &entry.value);
                rivals.extend(self.claims.update(key, service, networks));
            }
        });
        keys.extend(rivals);
        if revision != self.claims.revision() {
            keys.extend(self.dependents.iter().cloned());
        }
        if keys.remove(&host_ports::key()) {
            self.sync_host_ports(networks).await?;
        }
        let mut batch = self.batch();
        let mut hosts = Vec::new();
        let mut has_deferred = keys.iter().any(|key| self.deferred.contains(key));
        // A node port must never lack both its VIPs and its ACL, so the last transaction has the ACLs and all removals of such VIPs.
        let is_excess = |key: ObjectKey| (self.node_ports.ports.is_excess(&key), key);
        for (is_excess, key) in BTreeSet::from_iter(keys.into_iter().map(is_excess)) {
            has_deferred |= is_excess;
            if let Some((host, on_host)) = self.plan(&key, networks, &mut batch)? {
                self.on_client_ports.remove(&key);
                self.on_client_ports
                    .extend(on_host.needs_client_ports.then(|| key.clone()));
                self.health.update(&key, host.health_check);
                let relayed =
                    crate::localhost::targets(&self.caches.relayed_ports(&key), &host.exposures);
                self.localhost.update(&key, &relayed);
                self.held.remove(&key);
                hosts.push((key, host, on_host));
            } else {
                self.held.insert(key);
            }
            if !is_excess && (batch.touched.len() >= BATCH_ROWS || batch.backends >= BATCH_BACKENDS)
            {
                self.commit(batch).await?;
                batch = self.batch();
            }
        }
        self.ingress.update(hosts, self.held.is_empty());
        if has_deferred {
            self.guard_deferred(&mut batch, networks)?;
        }
        self.commit(batch).await
    }

    async fn sync_host_ports(&mut self, networks: &Networks) -> Result<(), Error> {
        let Some(network) = networks.default_network() else {
            return Ok(());
        };
        let rows = host_ports::plan(
            (networks, network),
            (&self.claims, &self.cluster, &self.node_ports.ports),
        );
        let mut batch = self.batch();
        self.read(|replica| {
            batch.set(
                replica,
                (&host_ports::key(), networks),
                &[(vec![&network.network], &rows)],
            )
        })?;
        self.commit(batch).await?;
        let guard = host_port_guard::elements(networks, &self.cluster, &self.node_ports.ports);
        self.ingress.set_guard(guard);
        Ok(())
    }

    fn guard_deferred(&self, batch: &mut Batch, networks: &Networks) -> Result<(), Error> {
        self.read(|replica| {
            batch.set_deferred(replica, (&self.deferred, &self.node_ports.ports), networks)
        })
    }

    /// Adds a Service's rows to `batch`. Returns `None`, and changes nothing, if its network or pods are not known yet.
    fn plan(
        &mut self,
        key: &ObjectKey,
        networks: &Networks,
        batch: &mut Batch,
    ) -> Result<Option<(HostPlan, OnHost)>, Error> {
        self.dependents.remove(key);
        let Some(entry) = self.caches.services.get(key) else {
            self.read(|replica| batch.remove(replica, key))?;
            self.problems.update(key, "", BTreeSet::new());
            self.deferred.set(key, BTreeSet::new(), Vec::new());
            return Ok(Some(Default::default()));
        };
        let primary = networks.primary_of(&key.namespace);
        let network = networks.built.get(&primary);
        let Some(network) = network.filter(|_| self.caches.knows_pods(&key.namespace)) else {
            if !self.deferred.contains(key) {
                let ports = self.node_ports.ports.excess_ports(key, &entry.value);
                let mut names =
                    self.read(|replica| deferred::guarded(replica, &ports, networks))?;
                names.push(primary);
                self.deferred.set(key, ports, names);
            }
            return Ok(None);
        };
        let planned = self.caches.plan(
            (key, &entry.value),
            (networks, network),
            (&self.claims, &self.cluster, &self.node_ports.ports),
            self.host_chooses,
        );
        let Plan {
            load_balancers,
            host,
            pod_filter,
            problems,
        } = planned.plan;
        let mut filters = vec![(network, &pod_filter)];
        let mut rows = vec![(vec![&network.network], &*load_balancers)];
        if let Some(others) = &planned.other_networks {
            self.dependents.insert(key.clone());
            for (name, filter) in &others.pod_filters {
                filters.extend(networks.built.get(name).map(|built| (built, filter)));
            }
            for (shared, names) in &others.load_balancers {
                let members = names.iter().filter_map(|name| networks.built.get(name));
                rows.push((members.map(|built| &built.network).collect(), shared));
            }
        }
        let names = filters.iter().map(|(on, _)| on.network.name.clone());
        self.deferred.set(key, planned.deferred, names.collect());
        self.read(|replica| batch.set_acls(replica, (key, networks), &filters))?;
        self.read(|replica| batch.set(replica, (key, networks), &rows))?;
        self.problems.update(key, &entry.uid, problems);
        Ok(Some((host, planned.on_host)))
    }

    fn batch(&self) -> Batch {
        Batch::new(self.north.schema().as_deref())
    }

    async fn commit(&mut self, mut batch: Batch) -> Result<(), Error> {
        let Some(transaction) = batch.take_transaction() else {
            return Ok(());
        };
        self.transact(&transaction).await?;
        self.written.append(&mut batch.touched);
        // The ACL has kept these out of conntrack, and a flush could hit the packets that are sent again.
        for first_used in self
            .demand
            .iter()
            .flat_map(|demand| demand.frontends.keys())
        {
            batch.new_udp.remove(first_used);
        }
        if batch.changes_udp || !batch.new_udp.is_empty() {
            drop(self.new_vips.send(batch.new_udp));
        }
        Ok(())
    }
}
