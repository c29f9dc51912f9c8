//! The Northbound rows for external traffic on the default network's management port, in local gateway mode.
//!
//! The host and the pod's own port track this traffic. The management port needs to do so only for `Local` Services, which it
//! balances. The stateless ACLs have the lowest priority, so they never decide a verdict.

use agent_core::rows::{self, Owned, acl};
use model::gateway::GatewayMode;
use model::{Family, ObjectKey, Prefix};
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Transaction};
use plan_services::OnHost;
use pod_network::{Networks, NodeNetwork};

use crate::acls::{self, ACL, MARKER};
use crate::choices::local_source;
use crate::groups::{ROUTER, SWITCH};
use crate::row_ids::ServiceId;

const ROUTE: &str = "Logical_Router_Static_Route";
const ROUTES: &str = "static_routes";

/// What the management port need not track.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Untracked {
    Nothing,
    /// The connections whose endpoint the host has chosen.
    Chosen,
    /// Also the TCP connections that pods open.
    Clients,
}

pub(crate) fn monitor() -> MonitorTable {
    MonitorTable::new(ROUTE, &["ip_prefix", "nexthop"]).or(acls::is_managed())
}

/// The owner of the ACLs. No Service can have this name.
pub(crate) fn owner() -> ServiceId {
    ServiceId::new(&ObjectKey::new("", "management port"))
}

/// The existing routes. Older node-agents ignore them, so open connections survive a downgrade.
pub(crate) fn routes(replica: &Replica) -> Result<Vec<Owned>, AccessError> {
    let found = replica.table(ROUTE)?.iter().map(|(uuid, record)| {
        Owned::found(ROUTE, *uuid, record).under(ROUTER, Condition::includes(ROUTES, *uuid), ROUTES)
    });
    Ok(found.collect())
}

pub(crate) fn update(
    replica: &Replica,
    networks: &Networks,
    untracked: Untracked,
) -> Result<Transaction, AccessError> {
    let mut existing = routes(replica)?;
    let own = replica.table(ACL)?.range(owner().rows());
    existing.extend(own.map(acls::found));
    let mut wanted = Vec::new();
    let network = networks.default_network();
    if let Some(network) = network.filter(|_| networks.gateway_mode == GatewayMode::Local) {
        let exists = |table, name: &str| -> Result<bool, AccessError> {
            let mut rows = replica.table(table)?.values();
            Ok(rows.any(|row| row.get::<&str>("name").is_ok_and(|own| own == name)))
        };
        let router = network.network.name.cluster_router();
        if exists(ROUTER, router.as_str())? && exists(SWITCH, &network.switch)? {
            for (subnet, first) in network.subnets.iter().zip((0..).step_by(8)) {
                let all = route(network, subnet.family()).into_iter();
                let all = all
                    .chain(stateless(network, *subnet, untracked))
                    .zip(first..);
                wanted.extend(all.map(|(row, number)| row.at(owner().uuid(number))));
            }
        }
    }
    let start = Transaction::new(ovn::north::DATABASE);
    Ok(rows::diff(existing, wanted).fold(start, Transaction::push))
}

/// Leads the replies to [`local_source`] back to the host.
fn route(network: &NodeNetwork, family: Family) -> Option<Owned> {
    let mut hosts = network.management.iter().map(|address| address.ip);
    let host = hosts.find(|ip| Family::of(*ip) == family)?;
    let row = Row::new()
        .with("ip_prefix", local_source(network, family)?.to_string())
        .with("nexthop", host.to_string())
        .with("external_ids", Datum::map([MARKER]));
    let router = Condition::equal("name", network.network.name.cluster_router().as_str());
    Some(Owned::new(ROUTE, row).under(ROUTER, router, ROUTES))
}

fn stateless(network: &NodeNetwork, subnet: Prefix, untracked: Untracked) -> Vec<Owned> {
    let ip = subnet.family().ovn_protocol();
    let source = local_source(network, subnet.family());
    let mut all = Vec::new();
    for (level, pod_side) in [(Untracked::Chosen, false), (Untracked::Clients, true)] {
        for (direction, field, pod, other) in [
            ("to-lport", "outport", "src", "dst"),
            ("from-lport", "inport", "dst", "src"),
        ] {
            let traffic = if pod_side {
                Some(format!("tcp.{pod} >= {}", OnHost::CLIENT_PORTS))
            } else {
                source.map(|source| format!("{ip}.{other} == {source}"))
            };
            let Some(traffic) = traffic.filter(|_| level <= untracked) else {
                continue;
            };
            let port = &network.management_port;
            let matches = format!("{field} == \"{port}\" && {ip}.{pod} == {subnet} && {traffic}");
            let priority = model::numbers::acl::MANAGEMENT_STATELESS;
            let row = acl(direction, priority, &matches, "allow-stateless");
            let row = row.with("external_ids", Datum::map([MARKER]));
            let switch = Condition::equal("name", network.switch.as_str());
            all.push(Owned::new(ACL, row).under(SWITCH, switch, "acls"));
        }
    }
    all
}
