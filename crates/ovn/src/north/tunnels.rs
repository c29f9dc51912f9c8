//! Whether a network's tunnels are installed.

use model::NetworkName;
use model::nb::Table;
use ovsdb::{AccessError, Replica};

/// Whether the network has a transit switch.
///
/// # Errors
/// If switches are not monitored.
pub fn has_transit_switch(replica: &Replica, network: &NetworkName) -> Result<bool, AccessError> {
    let name = network.transit_switch();
    for record in replica.table(Table::Switch.name())?.values() {
        if record.get::<&str>("name")? == name {
            return Ok(true);
        }
    }
    Ok(false)
}
