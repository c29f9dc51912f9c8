//! Static MAC bindings of our router ports.
//! In: a replica, and the ports of ours in it. Out: rows by their port's owner. Invariant: the table has no owner marker; ours
//! are bindings of ports of ours whose address is a link-local one or gives the MAC (as OVN derives it), and all
//! bindings of a direct path's external port.
//! Not here: which there are to be.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::Mac;
use model::nb::{Owner, RowKey, Table};
use ovsdb::{AccessError, Replica};

use super::{North, identity, text};
use crate::columns::decode as decode_columns;

/// Adds them.
///
/// # Errors
/// When a column holds what it cannot.
pub(super) fn decode(replica: &Replica, north: &mut North) -> Result<(), AccessError> {
    let mut owners: BTreeMap<String, Owner> = BTreeMap::new();
    for (owner, rows) in &north.owned {
        let ports = rows.keys().filter(|key| key.table == Table::RouterPort);
        owners.extend(ports.map(|key| (key.id.clone(), owner.clone())));
    }
    // OVN 22.03 has no such table.
    let bindings = replica.table(Table::StaticMacBinding.name());
    for (uuid, record) in bindings.into_iter().flatten() {
        let columns = decode_columns(Table::StaticMacBinding, record, &north.names)?;
        let port = text(&columns, "logical_port");
        let of_port = owners
            .get(port)
            .filter(|_| is_ours(text(&columns, "ip"), text(&columns, "mac")));
        // By the port's name, so that bindings are still found after somebody has deleted the router.
        let direct = model::direct::network_of_port(port).map(Owner::Network);
        if let Some(owner) = direct.or_else(|| of_port.cloned()) {
            let id = identity(Table::StaticMacBinding, &columns);
            let key = RowKey::root(Table::StaticMacBinding, id);
            north.put(owner, key, *uuid, columns);
        }
    }
    Ok(())
}

fn is_ours(ip: &str, mac: &str) -> bool {
    let Ok(ip) = ip.parse::<IpAddr>() else {
        return false;
    };
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(_) => false,
    };
    is_link_local || mac.parse() == Ok(Mac::of_ip(ip))
}
