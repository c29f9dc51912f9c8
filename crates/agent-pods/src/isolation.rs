//! Closes the default network's port of a pod whose primary network is a user-defined one.
//!
//! Only the host's system services, such as the kubelet, may connect to it. A port joins the port group in the
//! transaction that creates it.

use std::collections::BTreeSet;

use cni_protocol::UNTRUSTED_MARK_BIT;
use model::address::Family;
use ovsdb::{
    AccessError, Condition, MonitorTable, Mutation, Replica, Row, Transaction, Uuid, random_uuid,
};
use pod_network::NodeNetwork;

use crate::port::{marked, marker};

const TABLE: &str = "Port_Group";
const GROUP: &str = "noverlay_infrastructure_locked";
/// Above all ACLs of network policies.
const DROP: i64 = 1500;
const ALLOW: i64 = 1501;

/// The port group.
#[derive(Debug)]
pub(crate) struct Group {
    uuid: Uuid,
    ports: BTreeSet<Uuid>,
    acls: BTreeSet<Acl>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Acl {
    direction: String,
    priority: i64,
    matches: String,
    action: String,
}

pub(crate) fn monitor() -> Vec<MonitorTable> {
    vec![
        MonitorTable::new(TABLE, &["ports", "acls"]).or(Condition::equal("name", GROUP)),
        MonitorTable::new("ACL", &["direction", "priority", "match", "action"]).or(marked()),
    ]
}

pub(crate) fn decode(replica: &Replica) -> Result<Option<Group>, AccessError> {
    let Some((&uuid, record)) = replica.table(TABLE)?.first_key_value() else {
        return Ok(None);
    };
    let (table, mut acls) = (replica.table("ACL")?, BTreeSet::new());
    let members: Vec<Uuid> = record.get("acls")?;
    for acl in members.iter().filter_map(|uuid| table.get(uuid)) {
        acls.insert(Acl {
            direction: acl.get("direction")?,
            priority: acl.get("priority")?,
            matches: acl.get("match")?,
            action: acl.get("action")?,
        });
    }
    let ports = record.get("ports")?;
    Ok(Some(Group { uuid, ports, acls }))
}

/// Whether the group closes these ports.
pub(crate) fn is_applied(
    group: Option<&Group>,
    locked: &BTreeSet<Uuid>,
    network: &NodeNetwork,
) -> bool {
    locked.is_empty()
        || group.is_some_and(|group| locked.is_subset(&group.ports) && group.acls == acls(network))
}

/// Adds the operations that make [`is_applied`] true.
pub(crate) fn ensure(
    mut transaction: Transaction,
    group: Option<&Group>,
    locked: &BTreeSet<Uuid>,
    network: &NodeNetwork,
) -> Transaction {
    if is_applied(group, locked, network) {
        return transaction;
    }
    let uuid = group.map_or_else(random_uuid, |group| group.uuid);
    let (this, name) = (
        || vec![Condition::uuid(uuid)],
        Row::new().with("name", GROUP),
    );
    transaction = match group {
        Some(_) => transaction.guard(TABLE, this(), name),
        None => transaction.insert(TABLE, uuid, name.with("external_ids", marker())),
    };
    let wanted = acls(network);
    if group.is_none_or(|group| group.acls != wanted) {
        let mut members = Vec::new();
        for acl in wanted {
            let row = Row::new()
                .with("direction", acl.direction)
                .with("priority", acl.priority)
                .with("match", acl.matches)
                .with("action", acl.action)
                .with("external_ids", marker());
            let member = random_uuid();
            transaction = transaction.insert("ACL", member, row);
            members.push(member);
        }
        transaction = transaction.update(TABLE, this(), Row::new().with("acls", members));
    }
    let ports = Mutation::insert("ports", locked.clone());
    transaction.mutate(TABLE, this(), vec![ports])
}

/// On a switch with stateful ACLs, OVN itself allows replies and neighbor discovery.
fn acls(network: &NodeNetwork) -> BTreeSet<Acl> {
    let acl = |port: &str, priority, condition: &str, action: &str| Acl {
        direction: if port == "inport" {
            "from-lport"
        } else {
            "to-lport"
        }
        .to_owned(),
        priority,
        matches: format!("{port} == @{GROUP}{condition}"),
        action: action.to_owned(),
    };
    let mut all = BTreeSet::from(["inport", "outport"].map(|port| acl(port, DROP, "", "drop")));
    for ip in network.management.iter().map(|address| address.ip) {
        let source = format!(
            " && {}.src == {ip} && pkt.mark[{UNTRUSTED_MARK_BIT}] == 0",
            Family::of(ip).ovn_protocol()
        );
        all.insert(acl("outport", ALLOW, &source, "allow-related"));
        if ip.is_ipv4() {
            let (to, from) = (
                format!(" && arp.tpa == {ip}"),
                format!(" && arp.spa == {ip}"),
            );
            all.insert(acl("inport", ALLOW, &to, "allow"));
            all.insert(acl("outport", ALLOW, &from, "allow"));
        }
    }
    all
}
