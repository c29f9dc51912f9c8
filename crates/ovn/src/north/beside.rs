//! What is followed of OVN_Northbound beside OVN-Kubernetes, and what of it translates pods' packets on their way to the host.
//! In: names that are to be ours or that ours refer to; a replica. Out: tables with columns and conditions; NAT rows of others.
//! Invariant: no update comes of ports of pods, port groups, ACLs, address sets of pods and Services of OVN-Kubernetes, but of Services that
//! keep their clients' addresses, and of the sets of pods with an EgressIP.
//! Not here: what signs say (`signs`).

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use model::NetworkName;
use model::nb::{BESIDE, ByGateway, Columns, OWNER, RowKey, Table, Value, priority};
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Name, Record, Replica};

use super::{OwnerKeys, egress_ips, external_id, features, monitor, prerequisites, signs};
use crate::columns::decode as decode_columns;

const LOAD_BALANCER: &str = "Load_Balancer";

/// Rows of ours, those that have one of the names in `keys` or a priority of ours, NAT rows of the router ports in `keys`, NAT rows whose `logical_ip` is in `keys`,
/// routers and their routes, localnet ports, static MAC bindings, what tells that OVN-Kubernetes routes or advertises a network itself, and how far flows have followed
/// (`NB_Global.nb_cfg`, `hv_cfg`); `NB_Global.ipsec`; and the load balancers of [`by_gateway`].
#[must_use]
pub fn monitor_beside(keys: &[RowKey]) -> Vec<MonitorTable> {
    let mut tables = monitor();
    let conditions = conditions_beside(keys);
    for table in &mut tables {
        if *table.table == *crate::global::TABLE {
            let columns = crate::in_force::COLUMNS.map(Cow::Borrowed);
            table.columns.extend(columns);
            table.columns.push(Cow::Borrowed(features::IPSEC));
        }
        let of_table = conditions.get(&table.table);
        table
            .conditions
            .extend(of_table.into_iter().flatten().cloned());
        if *table.table == *Table::Acl.name() {
            table.optional.push(Cow::Borrowed(prerequisites::TIER));
        }
        // OVN 22.03 has no such table.
        if *table.table == *Table::StaticMacBinding.name() {
            table.optional.append(&mut table.columns);
        }
    }
    let keeps_clients = Condition::includes("options", Datum::map([("skip_snat", "true")]));
    tables.push(
        MonitorTable::new(LOAD_BALANCER, &["vips", "protocol", "external_ids"]).or(keeps_clients),
    );
    tables
}

/// What has to leave by gateway routers: answers of the endpoints of load balancers that keep their clients' addresses
/// (`options:skip_snat`; Services with `externalTrafficPolicy: Local`), and all of pods with external gateways (routes by source with
/// `options:ecmp_symmetric_reply`; AdminPolicyBasedExternalRoute, which only the default network has). What is no address is left out.
///
/// # Errors
/// When a table is not followed or a column holds what it cannot.
pub fn by_gateway(replica: &Replica) -> Result<BTreeSet<ByGateway>, AccessError> {
    let mut found = BTreeSet::new();
    for record in replica.table(LOAD_BALANCER)?.values() {
        let mut ids = record.get::<BTreeMap<&str, &str>>("external_ids")?;
        let network = ids.remove("k8s.ovn.org/network");
        let protocol = record.get::<Option<&str>>("protocol")?.unwrap_or("tcp");
        let vips = record.get::<BTreeMap<&str, &str>>("vips")?;
        let texts = vips.values().flat_map(|endpoints| endpoints.split(','));
        let endpoints = texts.filter_map(|text| text.trim().parse::<SocketAddr>().ok());
        found.extend(endpoints.map(|endpoint| ByGateway {
            network: network.map_or_else(NetworkName::default_network, NetworkName::from),
            pod: endpoint.ip(),
            port: Some((protocol.to_owned(), endpoint.port())),
        }));
    }
    for route in replica.table(Table::StaticRoute.name())?.values() {
        if route.get::<Option<&str>>("policy")? == Some("src-ip")
            && route
                .get::<BTreeMap<&str, &str>>("options")?
                .contains_key("ecmp_symmetric_reply")
            && let Some(Ok(pod)) = route
                .get::<&str>("ip_prefix")?
                .split('/')
                .next()
                .map(str::parse)
        {
            let network = NetworkName::default_network();
            found.insert(ByGateway {
                network,
                pod,
                port: None,
            });
        }
    }
    Ok(found)
}

/// The conditions alone, by table, for other keys than a client began with; tables of which all rows are followed are not among them.
#[must_use]
pub fn conditions_beside(keys: &[RowKey]) -> BTreeMap<Name, Vec<Condition>> {
    let tables = Table::ALL.into_iter();
    let tables = tables.map(|table| (Name::from(table.name()), conditions(table, keys)));
    tables.filter(|(_, all)| !all.is_empty()).collect()
}

/// Which rows of a table; of none, all.
fn conditions(table: Table, keys: &[RowKey]) -> Vec<Condition> {
    let has =
        |key: &str, value: &str| Condition::includes("external_ids", Datum::map([(key, value)]));
    // Rows of the default network did not always bear the other marker.
    let default = NetworkName::default_network();
    let ours = || [has(BESIDE.0, BESIDE.1), has(OWNER, default.as_str())];
    let of_table = |table: Table| keys.iter().filter(move |key| key.table == table);
    let named = || of_table(table).map(|key| Condition::equal("name", key.id.as_str()));
    let of_priority = |priority: i64| Condition::equal("priority", priority);
    match table {
        // Few, and none of a pod.
        Table::Router | Table::StaticRoute | Table::StaticMacBinding => Vec::new(),
        Table::SwitchPort => {
            let others = [
                has(BESIDE.0, BESIDE.1),
                Condition::equal("type", "localnet"),
            ];
            named().chain(others).collect()
        }
        // A node switch changes with every pod.
        Table::Switch | Table::PortGroup => named().chain(ours()).collect(),
        Table::RouterPort => {
            let join = Condition::equal("name", super::discovery::join_port().as_str());
            named().chain(ours()).chain([join]).collect()
        }
        Table::AddressSet => {
            let of_others = has(signs::OWNER_TYPE, signs::ADVERTISED);
            let egress = has(egress_ips::MARKER.0, egress_ips::MARKER.1);
            named().chain(ours()).chain([of_others, egress]).collect()
        }
        Table::Nat => {
            let ports = of_table(Table::RouterPort);
            let of_ports = ports.map(|key| Condition::equal("logical_port", key.id.as_str()));
            let of_others = has(signs::OWNER_TYPE, signs::NO_OVERLAY_SNAT);
            let of_subnets =
                of_table(table).map(|key| Condition::equal("logical_ip", key.id.as_str()));
            of_ports
                .chain(of_subnets)
                .chain(ours())
                .chain([of_others])
                .collect()
        }
        Table::Policy => {
            let all = [
                priority::PODS,
                model::direct::PRIORITY,
                priority::TO_HOST,
                priority::EXCEPTION,
            ];
            all.map(of_priority).into_iter().chain(ours()).collect()
        }
        Table::Acl | Table::GroupAcl => [of_priority(priority::ACL)]
            .into_iter()
            .chain(ours())
            .collect(),
        Table::GatewayChassis => ours().into(),
    }
}

/// Rows of NAT that are somebody else's and translate what leaves by a router port, whatever its destination, by `NAT.logical_port`.
///
/// # Errors
/// When a table is not followed or a column holds what it cannot.
pub fn translations(replica: &Replica) -> Result<BTreeMap<String, Vec<Columns>>, AccessError> {
    let keys = OwnerKeys::new();
    let names = BTreeMap::new();
    let mut found: BTreeMap<String, Vec<Columns>> = BTreeMap::new();
    for record in replica.table(Table::Nat.name())?.values() {
        if external_id(record, &keys.owner)?.is_some() || is_limited(record)? {
            continue;
        }
        let columns = decode_columns(Table::Nat, record, &names)?;
        if columns.get("type") != Some(&Value::Text("snat".to_owned())) {
            continue;
        }
        if let Some(Value::Set(ports)) = columns.get("logical_port")
            && let Some(port) = ports.first()
        {
            found.entry(port.clone()).or_default().push(columns);
        }
    }
    Ok(found)
}

/// Whether a row translates what goes to some destinations only, or not to some.
fn is_limited(record: &Record) -> Result<bool, AccessError> {
    for column in ["allowed_ext_ips", "exempted_ext_ips"] {
        if !record
            .get::<&Datum>(column)?
            .as_set()
            .unwrap_or_default()
            .is_empty()
        {
            return Ok(true);
        }
    }
    Ok(false)
}
