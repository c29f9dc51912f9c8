//! The node conditions by which a node-agent reports on egress addresses, one for each address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::Cause;
use model::egress::Service;

use crate::node_routes::NodeRoutesStatus;

/// The start of all of their types.
pub const PREFIX: &str = "Egress";
/// Always True. Without it, the node-agent is too old to report on addresses.
const REPORTED: &str = "EgressReported";
/// Keeps the object well below the API server's size limit.
const MOST: usize = 2048;

/// Encodes a report. `new` takes the type, status, reason and message.
pub fn conditions<C>(
    services: &BTreeMap<IpAddr, Service>,
    new: impl Fn(&str, bool, &'static str, String) -> C,
) -> Vec<C> {
    let addresses = services.iter().take(MOST).map(|(address, service)| {
        // A type has no colons, and ends with a letter or digit.
        let kind = format!("{PREFIX}-{address}-Served").replace(':', "_");
        if let Service::InUse(why) = service {
            new(&kind, false, Cause::EgressIpInUse.name(), why.clone())
        } else if let Service::Unable(why) = service {
            new(&kind, false, Cause::EgressIpNotServed.name(), why.clone())
        } else if let Service::Contested(why) = service {
            new(&kind, true, Cause::EgressIpInUse.name(), why.clone())
        } else {
            new(&kind, true, "Served", format!("the node holds {address}"))
        }
    });
    let message = "the node-agent reports on egress addresses".to_owned();
    addresses
        .chain([new(REPORTED, true, REPORTED, message)])
        .collect()
}

/// Decodes a report. `None` if the node-agent makes none.
#[must_use]
pub fn services(status: &NodeRoutesStatus) -> Option<BTreeMap<IpAddr, Service>> {
    status
        .conditions
        .iter()
        .find(|condition| condition.type_ == REPORTED)?;
    let all = status.conditions.iter().filter_map(|condition| {
        let address = condition.type_.strip_prefix(PREFIX)?.split('-').nth(1)?;
        let service = match (
            condition.status == "True",
            condition.reason == Cause::EgressIpInUse.name(),
        ) {
            (true, false) => Service::Served,
            (true, true) => Service::Contested(condition.message.clone()),
            (false, true) => Service::InUse(condition.message.clone()),
            (false, false) => Service::Unable(condition.message.clone()),
        };
        Some((address.replace('_', ":").parse().ok()?, service))
    });
    Some(all.collect())
}
