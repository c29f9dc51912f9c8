//! Closes the default network's port of a pod whose primary network is a user-defined one.
//!
//! Only the host's system services, such as the kubelet, may connect to it. A port joins the port group in the
//! transaction that creates it.

use std::collections::BTreeSet;

use agent_core::rows::{self, ACL_COLUMNS, Owned};
use cni_protocol::{TRUSTED_MARK_BIT, UNTRUSTED_MARK_BIT};
use model::address::Family;
use model::numbers::acl::{LOCKED_ALLOW, LOCKED_DROP};
use model::numbers::mark::{TRUSTED_CLIENT, UNTRUSTED_CLIENT};
use ovsdb::{
    AccessError, Condition, MonitorTable, Operation, Replica, Row, Transaction, Uuid, random_uuid,
};
use pod_network::NodeNetwork;

use crate::port::{marked, marker};

const TABLE: &str = "Port_Group";
const ACL: &str = "ACL";
const GROUP: &str = "noverlay_infrastructure_locked";

// The plugin does not link `model`.
const _: () =
    assert!(TRUSTED_CLIENT == 1 << TRUSTED_MARK_BIT && UNTRUSTED_CLIENT == 1 << UNTRUSTED_MARK_BIT);

/// Which of the host's packets may enter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admit {
    /// Those that the plugin's rules mark as trusted. Without the rules, nothing enters.
    Trusted,
    /// Those that are not marked as untrusted. An older plugin sets no other mark, and the userspace datapath sees none.
    Unmarked,
}

impl Admit {
    fn condition(self) -> String {
        let unmarked = format!("pkt.mark[{UNTRUSTED_MARK_BIT}] == 0");
        match self {
            Self::Trusted => format!("{unmarked} && pkt.mark[{TRUSTED_MARK_BIT}] == 1"),
            Self::Unmarked => unmarked,
        }
    }
}

/// The port group.
#[derive(Debug)]
pub(crate) struct Group {
    uuid: Uuid,
    ports: BTreeSet<Uuid>,
    admits: Admit,
    /// The group's own row and its ACLs.
    rows: Vec<Owned>,
}

pub(crate) fn monitor() -> Vec<MonitorTable> {
    vec![
        MonitorTable::new(TABLE, &["ports", "acls"]).or(Condition::equal("name", GROUP)),
        MonitorTable::new(ACL, &ACL_COLUMNS).or(marked()),
    ]
}

fn member(group: Uuid, acl: Owned) -> Owned {
    acl.under(TABLE, Condition::uuid(group), "acls")
}

pub(crate) fn decode(replica: &Replica) -> Result<Option<Group>, AccessError> {
    let Some((&uuid, record)) = replica.table(TABLE)?.first_key_value() else {
        return Ok(None);
    };
    let mut group = Group {
        uuid,
        ports: record.get("ports")?,
        admits: Admit::Trusted,
        rows: vec![Owned::found(TABLE, uuid, record)],
    };
    let (table, members) = (replica.table(ACL)?, record.get::<Vec<Uuid>>("acls")?);
    for (id, acl) in members.iter().filter_map(|id| table.get_key_value(id)) {
        if acl
            .get::<&str>("match")?
            .ends_with(&Admit::Unmarked.condition())
        {
            group.admits = Admit::Unmarked;
        }
        group.rows.push(member(uuid, Owned::found(ACL, *id, acl)));
    }
    Ok(Some(group))
}

/// The operations that close these ports. While `admit` is unknown, the group admits what it did before.
pub(crate) fn changes(
    group: Option<&Group>,
    mut locked: BTreeSet<Uuid>,
    network: &NodeNetwork,
    admit: Option<Admit>,
) -> Vec<Operation> {
    if locked.is_empty() {
        return Vec::new();
    }
    locked.extend(group.iter().flat_map(|group| &group.ports));
    let uuid = group.map_or_else(random_uuid, |group| group.uuid);
    let admit = admit.or(group.map(|group| group.admits));
    let owned = |table, row: Row| Owned::new(table, row.with("external_ids", marker()));
    let mut wanted = vec![owned(TABLE, name().with("ports", locked)).at(uuid)];
    let acls = acls(network, admit.unwrap_or(Admit::Trusted)).into_iter();
    wanted.extend(acls.map(|acl| member(uuid, owned(ACL, acl))));
    rows::diff(
        group.map(|group| group.rows.clone()).unwrap_or_default(),
        wanted,
    )
    .collect()
}

/// Adds `changes`. The transaction fails if the group was deleted, so that no port is created outside of it.
pub(crate) fn apply(
    mut transaction: Transaction,
    group: Option<&Group>,
    changes: Vec<Operation>,
) -> Transaction {
    if let Some(group) = group.filter(|_| !changes.is_empty()) {
        transaction = transaction.guard(TABLE, vec![Condition::uuid(group.uuid)], name());
    }
    changes.into_iter().fold(transaction, Transaction::push)
}

fn name() -> Row {
    Row::new().with("name", GROUP)
}

/// On a switch with stateful ACLs, OVN itself allows replies and neighbor discovery.
fn acls(network: &NodeNetwork, admit: Admit) -> Vec<Row> {
    const FROM_POD: (&str, &str) = ("from-lport", "inport");
    const TO_POD: (&str, &str) = ("to-lport", "outport");
    let acl = |(direction, port), priority, condition: &str, action| {
        rows::acl(
            direction,
            priority,
            &format!("{port} == @{GROUP}{condition}"),
            action,
        )
    };
    let mut all = Vec::from([FROM_POD, TO_POD].map(|side| acl(side, LOCKED_DROP, "", "drop")));
    for ip in network.management.iter().map(|address| address.ip) {
        let protocol = Family::of(ip).ovn_protocol();
        let source = format!(" && {protocol}.src == {ip} && {}", admit.condition());
        all.push(acl(TO_POD, LOCKED_ALLOW, &source, "allow-related"));
        if ip.is_ipv4() {
            for (side, field) in [(FROM_POD, "tpa"), (TO_POD, "spa")] {
                all.push(acl(
                    side,
                    LOCKED_ALLOW,
                    &format!(" && arp.{field} == {ip}"),
                    "allow",
                ));
            }
        }
    }
    all
}
