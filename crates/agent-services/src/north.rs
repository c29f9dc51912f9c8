//! Compares planned load balancers with the Northbound replica, and collects the differences in one transaction.
//!
//! A row's UUID starts with a hash of its Service's name. All rows of a Service are therefore adjacent in the replica, and are
//! found without an index or a scan.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use agent_core::rows::{self, Owned};
use model::ObjectKey;
use model::network::Network;
use ovsdb::notation::RowId;
use ovsdb::{
    AccessError, Atom, Condition, Datum, MonitorTable, Mutation, Operation, Record, Replica, Row,
    Schema, Transaction, Uuid,
};
use plan_services::{
    Frontend, LoadBalancer, NodePorts, Placement, PodFilter, Protocol, keep_positions,
};
use pod_network::{Networks, NodeNetwork};

use crate::acls::{self, ACL, MARKER};
use crate::deferred::{self, Deferred};
use crate::groups;
use crate::row_ids::ServiceId;

pub(crate) const LOAD_BALANCER: &str = "Load_Balancer";

pub(crate) fn monitor() -> Vec<MonitorTable> {
    let columns = ["vips", "protocol", "selection_fields", "options"];
    let balancers = MonitorTable::new(LOAD_BALANCER, &columns).or(acls::is_managed());
    let counters = MonitorTable::new("NB_Global", &["nb_cfg", "sb_cfg", "hv_cfg"]);
    let tables = [balancers, counters, acls::monitor()].into_iter();
    tables.chain(groups::monitor()).collect()
}

/// The operations for any number of Services.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    operations: Vec<Operation>,
    /// The rows to add to each group.
    members: BTreeMap<Uuid, BTreeSet<Uuid>>,
    /// The rows and groups that the operations change.
    pub(crate) touched: BTreeSet<Uuid>,
    /// The number of backends in the changed rows.
    pub(crate) backends: usize,
    /// The UDP VIPs that get their first backend.
    pub(crate) new_udp: BTreeSet<Frontend>,
    /// Whether a UDP row changes, after which ovn-controller may flush conntrack entries.
    pub(crate) changes_udp: bool,
    /// Whether `selection_fields` accepts `ipv6_src`.
    hashes_ipv6: bool,
}

impl Batch {
    pub(crate) fn new(schema: Option<&Schema>) -> Self {
        // OVN 25.03 added both that value and this column.
        let is_recent =
            |schema: &Schema| schema.has_column("Logical_Router_Static_Route", "selection_fields");
        Self {
            hashes_ipv6: schema.is_some_and(is_recent),
            ..Self::default()
        }
    }

    /// Makes `planned` the only ACLs of a Service on the built networks. A switch that does not exist yet gets none.
    pub(crate) fn set_acls(
        &mut self,
        replica: &Replica,
        (key, networks): (&ObjectKey, &Networks),
        planned: &[(&NodeNetwork, &PodFilter)],
    ) -> Result<(), AccessError> {
        let id = ServiceId::new(key);
        let mut wanted = Vec::new();
        for (built, filter) in planned {
            let Some(switch) = switch_of(replica, built)? else {
                continue;
            };
            let [high, low] = built.network.id.to_be_bytes();
            for (priority, acl) in acls::wanted(filter, switch, &key.to_string()) {
                wanted.push(acl.at(id.uuid(u32::from_be_bytes([high, low, 0, priority]))));
            }
        }
        self.set_built_acls(own_acls(replica, id)?, networks, wanted);
        Ok(())
    }

    /// Updates the ACLs of the deferred node ports on the built networks.
    pub(crate) fn set_deferred(
        &mut self,
        replica: &Replica,
        (deferred, nodes): (&Deferred, &NodePorts),
        networks: &Networks,
    ) -> Result<(), AccessError> {
        let mut wanted = Vec::new();
        for built in networks.built.values() {
            if let Some(switch) = switch_of(replica, built)? {
                wanted.extend(deferred.acls(nodes, built, switch));
            }
        }
        let existing = replica.table(ACL)?.iter();
        self.set_built_acls(
            existing.filter(|(uuid, _)| deferred::is_guard(**uuid)),
            networks,
            wanted,
        );
        Ok(())
    }

    /// A network that is declared but not built keeps its ACLs.
    fn set_built_acls<'a>(
        &mut self,
        existing: impl Iterator<Item = (&'a Uuid, &'a Record)>,
        networks: &Networks,
        wanted: Vec<Owned>,
    ) {
        let is_whole = (networks.primary.values()).all(|name| networks.built.contains_key(name));
        let existing = existing.filter(|(uuid, _)| {
            let [.., high, low, _, _] = uuid.to_bytes();
            let mut built = networks.built.values();
            is_whole || built.any(|built| built.network.id == u16::from_be_bytes([high, low]))
        });
        self.replace_acls(existing.map(acls::found).collect(), wanted);
    }

    fn replace_acls(&mut self, existing: Vec<Owned>, wanted: Vec<Owned>) {
        for (uuid, operation) in rows::changes(existing, wanted) {
            self.touched.insert(uuid);
            self.operations.push(operation);
        }
    }

    /// Makes `planned` the only rows of a Service. The first entry is for its own network, and other networks can share rows.
    ///
    /// A network that is declared but not built keeps its rows. Its pods still run, and their policies depend on them.
    pub(crate) fn set(
        &mut self,
        replica: &Replica,
        (key, node): (&ObjectKey, &Networks),
        planned: &[(Vec<&Network>, &[LoadBalancer])],
    ) -> Result<(), AccessError> {
        let id = ServiceId::new(key);
        let rows = replica.table(LOAD_BALANCER)?;
        let mut existing: BTreeMap<&Uuid, &Record> = rows.range(id.rows()).collect();
        let unbuilt = |row: Uuid| -> BTreeSet<Uuid> {
            let names = (node.primary.values()).filter(|name| !node.built.contains_key(*name));
            let groups = names.map(|name| groups::of_row(name, Placement::Switch, row));
            groups.collect()
        };
        for (index, (networks, balancers)) in planned.iter().enumerate() {
            let Some(first) = networks.first() else {
                continue;
            };
            for balancer in *balancers {
                let uuid = id.row(first, balancer);
                let record = existing.remove(&uuid);
                self.note_new_udp(balancer, record)?;
                self.write(uuid, key, balancer, record);
                let wanted = BTreeSet::from_iter(
                    networks
                        .iter()
                        .map(|on| groups::of_row(&on.name, balancer.role.placement(), uuid)),
                );
                self.join(replica, uuid, &wanted)?;
                if index > 0 {
                    self.leave_others(replica, uuid, &(&wanted | &unbuilt(uuid)))?;
                }
            }
        }
        for uuid in existing.into_keys().copied() {
            let kept = unbuilt(uuid);
            if (groups::containing(replica, uuid)?.iter()).any(|group| kept.contains(group)) {
                self.leave_others(replica, uuid, &kept)?;
            } else {
                self.delete(replica, uuid)?;
            }
        }
        Ok(())
    }

    /// Deletes the rows and ACLs of a Service on all networks.
    pub(crate) fn remove(&mut self, replica: &Replica, key: &ObjectKey) -> Result<(), AccessError> {
        let id = ServiceId::new(key);
        self.replace_acls(
            own_acls(replica, id)?.map(acls::found).collect(),
            Vec::new(),
        );
        let mut rows = replica.table(LOAD_BALANCER)?.range(id.rows());
        rows.try_for_each(|(uuid, _)| self.delete(replica, *uuid))
    }

    fn join(
        &mut self,
        replica: &Replica,
        row: Uuid,
        wanted: &BTreeSet<Uuid>,
    ) -> Result<(), AccessError> {
        for group in wanted {
            if !groups::contains(replica, *group, row)? {
                self.members.entry(*group).or_default().insert(row);
                self.touched.insert(*group);
            }
        }
        Ok(())
    }

    fn leave_others(
        &mut self,
        replica: &Replica,
        row: Uuid,
        wanted: &BTreeSet<Uuid>,
    ) -> Result<(), AccessError> {
        for group in groups::containing(replica, row)? {
            if !wanted.contains(&group) {
                self.touched.insert(group);
                self.operations.push(Operation::Mutate {
                    table: groups::GROUP.into(),
                    conditions: vec![Condition::uuid(group)],
                    mutations: vec![Mutation::delete(groups::MEMBERS, BTreeSet::from([row]))],
                });
            }
        }
        Ok(())
    }

    /// Deletes the rows of all Services except `known`.
    pub(crate) fn delete_others(
        &mut self,
        replica: &Replica,
        known: &BTreeSet<ServiceId>,
    ) -> Result<(), AccessError> {
        let is_orphan = |row: &&Uuid| !known.contains(&ServiceId::of_row(**row));
        let surplus = replica.table(ACL)?.iter();
        let surplus = surplus.filter(|(row, _)| is_orphan(row) && !deferred::is_guard(**row));
        self.replace_acls(surplus.map(acls::found).collect(), Vec::new());
        let mut orphans = replica.table(LOAD_BALANCER)?.keys().filter(is_orphan);
        orphans.try_for_each(|uuid| self.delete(replica, *uuid))
    }

    /// The database removes a deleted row from its group.
    fn delete(&mut self, replica: &Replica, uuid: Uuid) -> Result<(), AccessError> {
        self.touched.insert(uuid);
        let [.., protocol, _] = uuid.to_bytes();
        self.changes_udp |= protocol == Protocol::Udp as u8;
        self.touched.extend(groups::containing(replica, uuid)?);
        self.operations.push(Operation::Delete {
            table: LOAD_BALANCER.into(),
            conditions: vec![Condition::uuid(uuid)],
        });
        Ok(())
    }

    fn write(
        &mut self,
        uuid: Uuid,
        key: &ObjectKey,
        balancer: &LoadBalancer,
        record: Option<&Record>,
    ) {
        let fields = balancer.selection_fields;
        let ipv6 = (self.hashes_ipv6 && !fields.is_empty()).then_some("ipv6_src");
        let columns = [
            ("vips", vips(balancer, record)),
            ("protocol", Datum::from(balancer.protocol.name())),
            (
                "selection_fields",
                Datum::set(fields.iter().copied().chain(ipv6)),
            ),
            ("options", Datum::from(balancer.options.clone())),
        ];
        let mut row = Row::new();
        for (column, value) in columns {
            if record.and_then(|record| record.datum(column)) != Some(&value) {
                row.set(column, value);
            }
        }
        if row.columns().next().is_none() {
            return;
        }
        let table = LOAD_BALANCER.into();
        self.changes_udp |= balancer.protocol == Protocol::Udp && record.is_some();
        self.backends += balancer.vips.values().map(BTreeSet::len).sum::<usize>();
        self.touched.insert(uuid);
        self.operations.push(if record.is_some() {
            let conditions = vec![Condition::uuid(uuid)];
            Operation::Update {
                table,
                conditions,
                row,
            }
        } else {
            let owner = key.to_string();
            let ids = [
                MARKER,
                ("k8s.ovn.org/kind", "Service"),
                ("k8s.ovn.org/owner", &owner),
            ];
            let row = row
                .with("name", &balancer.name)
                .with("external_ids", Datum::map(ids));
            let id = uuid.into();
            Operation::Insert { table, id, row }
        });
    }

    fn note_new_udp(
        &mut self,
        balancer: &LoadBalancer,
        record: Option<&Record>,
    ) -> Result<(), AccessError> {
        if balancer.protocol != Protocol::Udp {
            return Ok(());
        }
        let old = record
            .map(|record| record.get::<&Datum>("vips"))
            .transpose()?;
        for (vip, _) in balancer
            .vips
            .iter()
            .filter(|(_, backends)| !backends.is_empty())
        {
            let backends = old.and_then(|vips| vips.value_of(&vip.to_string().into()));
            if backends.is_none_or(|backends| *backends == Atom::from("")) {
                self.new_udp.insert(Frontend {
                    ip: vip.ip(),
                    protocol: Protocol::Udp,
                    port: vip.port(),
                });
            }
        }
        Ok(())
    }

    /// Takes the operations, or returns `None` if there are none.
    pub(crate) fn take_transaction(&mut self) -> Option<Transaction> {
        if self.touched.is_empty() {
            return None;
        }
        let start = Transaction::new(ovn::north::DATABASE).comment("noverlay: Services");
        let operations = std::mem::take(&mut self.operations).into_iter();
        let mut transaction = operations.fold(start, Transaction::push);
        for (group, rows) in std::mem::take(&mut self.members) {
            let insert = vec![Mutation::insert(groups::MEMBERS, rows)];
            transaction = transaction.mutate(groups::GROUP, vec![Condition::uuid(group)], insert);
        }
        Some(transaction)
    }
}

fn own_acls(
    replica: &Replica,
    id: ServiceId,
) -> Result<impl Iterator<Item = (&Uuid, &Record)>, AccessError> {
    let rows = replica.table(ACL)?.range(id.rows());
    Ok(rows.filter(|(uuid, _)| !deferred::is_guard(**uuid)))
}

fn switch_of(replica: &Replica, network: &NodeNetwork) -> Result<Option<Uuid>, AccessError> {
    let mut switches = replica.table(groups::SWITCH)?.iter();
    let found = switches.find(|(_, row)| {
        row.get::<&str>("name")
            .is_ok_and(|name| name == network.switch)
    });
    Ok(found.map(|(uuid, _)| *uuid))
}

/// The VIPs in a Service's rows.
pub(crate) fn frontends(replica: &Replica, key: &ObjectKey) -> Result<Vec<Frontend>, AccessError> {
    let mut frontends = Vec::new();
    for (uuid, row) in replica
        .table(LOAD_BALANCER)?
        .range(ServiceId::new(key).rows())
    {
        let [.., number, _] = uuid.to_bytes();
        let protocols = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp].into_iter();
        for protocol in protocols.filter(|protocol| *protocol as u8 == number) {
            let vips = row.get::<BTreeMap<&str, &str>>("vips")?.into_keys();
            frontends.extend(vips.filter_map(|vip| {
                let vip: SocketAddr = vip.parse().ok()?;
                let (ip, port) = (vip.ip(), vip.port());
                Some(Frontend { ip, protocol, port })
            }));
        }
    }
    Ok(frontends)
}

/// The rows that a transaction creates, and the load balancers and groups that it deletes.
pub(crate) fn created_and_deleted(transaction: &Transaction) -> (Vec<Uuid>, Vec<Uuid>) {
    let (mut created, mut deleted) = (Vec::new(), Vec::new());
    for operation in transaction.operations() {
        if let Operation::Insert {
            id: RowId::Uuid(uuid),
            ..
        } = operation
        {
            created.push(*uuid);
        } else if let Operation::Delete { table, conditions } = operation
            && [LOAD_BALANCER, groups::GROUP].contains(&&**table)
            && let Some([Atom::Uuid(uuid)]) = conditions.first().and_then(|c| c.value.as_set())
        {
            deleted.push(*uuid);
        }
    }
    (created, deleted)
}

/// Column `vips`. Backends are sorted, unless clients are hashed to their positions in `record`.
fn vips(balancer: &LoadBalancer, record: Option<&Record>) -> Datum {
    let record = record.filter(|_| !balancer.selection_fields.is_empty());
    let old = record.and_then(|record| record.get::<BTreeMap<String, String>>("vips").ok());
    let old = old.unwrap_or_default();
    Datum::map(balancer.vips.iter().map(|(vip, backends)| {
        let vip = vip.to_string();
        let old = old.get(&vip).into_iter().flat_map(|list| list.split(','));
        let old: Vec<SocketAddr> = old.filter_map(|text| text.parse().ok()).collect();
        let backends = keep_positions(&old, backends);
        (
            vip,
            Vec::from_iter(backends.iter().map(SocketAddr::to_string)).join(","),
        )
    }))
}
