//! What a node's Northbound database holds where a network's direct path goes.
//! In: a replica of [`super::monitor_beside`] that follows the direct path's keys. Out: a [`Site`].
//! Invariant: nothing is concluded here. Not here: the consequences (`plan_node::adopt::direct`).

use std::collections::{BTreeMap, BTreeSet};

use model::direct::{Existing, Localnet, Names, PRIORITY, Site};
use model::nb::{self, Table, priority};
use model::{Network, NodeName, Prefix};
use ovsdb::{AccessError, Record, Replica, Uuid};

use super::OwnerKeys;

/// Reads the site of `network`.
///
/// # Errors
/// If a table or column is not monitored, or a column has an unexpected type.
pub fn direct_site(
    replica: &Replica,
    network: &Network,
    node: &NodeName,
) -> Result<Site, AccessError> {
    let name = &network.name;
    let configured = crate::in_force::configured(replica)?;
    let mut site = Site {
        localnet: localnet(replica, &name.external_switch(node))?,
        has_static_bindings: replica.table(Table::StaticMacBinding.name()).is_ok(),
        per_pod_snat: name.is_default() && lacks_cluster_snat(replica, network, node)?,
        egress_ip_sets: super::egress_ip_sets(replica)?,
        nb_cfg: configured.map_or(0, |configured| configured.written),
        hv_cfg: configured.map_or(0, |configured| configured.in_force),
        ..Site::default()
    };
    let join_port = nb::rtoj(&name.cluster_router());
    if named(replica, Table::Switch, &name.join_switch())?.is_some()
        && let Some(port) = named(replica, Table::RouterPort, &join_port)?
    {
        let addresses = port.get::<BTreeSet<&str>>("networks")?;
        site.join = addresses.iter().flat_map(|text| text.parse()).collect();
    }
    let markers = OwnerKeys::new();
    for key in Names::of(name).keys() {
        for record in replica.table(key.table.name())?.values() {
            if record.get::<&str>("name")? != key.id {
                continue;
            }
            if markers.marker(record)?.is_none() {
                site.conflict = Some(key.to_string());
            } else if key.table == Table::Router {
                site.existing = Existing::Router;
            }
        }
    }
    let router = name.cluster_router();
    let record = named(replica, Table::Router, router.as_str())?;
    let from_join = format!("inport == \"{join_port}\"");
    for policy in children(replica, record, Table::Policy)? {
        let is_ours = markers.marker(policy)?.is_some();
        let level = policy.get::<i64>("priority")?;
        if !is_ours && level == PRIORITY {
            site.conflict = Some(format!("a policy of {router} with priority {PRIORITY}"));
        }
        let answers_probes =
            level == priority::PROBES && policy.get::<&str>("match")?.starts_with(&from_join);
        if is_ours && answers_probes && site.existing == Existing::Router {
            site.existing = Existing::Complete;
        }
    }
    Ok(site)
}

/// The localnet port of the switch with this name.
fn localnet(replica: &Replica, switch: &str) -> Result<Option<Localnet>, AccessError> {
    let switch = named(replica, Table::Switch, switch)?;
    for port in children(replica, switch, Table::SwitchPort)? {
        let options = port.get::<BTreeMap<&str, &str>>("options")?;
        if port.get::<&str>("type")? == "localnet"
            && let Some(physical_network) = options.get("network_name")
        {
            let requested = port.get::<Option<i64>>("tag_request")?;
            let vlan = requested.or(port.get::<Option<i64>>("tag")?);
            return Ok(Some(Localnet {
                physical_network: (*physical_network).to_owned(),
                vlan: vlan.filter(|vlan| *vlan != 0),
            }));
        }
    }
    Ok(None)
}

/// Whether the gateway router has NAT rows, but no SNAT row for a cluster subnet. OVN-Kubernetes always adds one for the join
/// address, so a router without any is still being built.
fn lacks_cluster_snat(
    replica: &Replica,
    network: &Network,
    node: &NodeName,
) -> Result<bool, AccessError> {
    let router = network.name.gateway_router(node);
    let Some(router) = named(replica, Table::Router, router.as_str())? else {
        return Ok(false);
    };
    // The configuration file may have a wider subnet than OVN-Kubernetes.
    let mut subnets = super::discover(replica, node)?.routed;
    subnets.extend(network.prefixes());
    for row in children(replica, Some(router), Table::Nat)? {
        let source = row.get::<&str>("logical_ip")?.parse::<Prefix>().ok();
        if row.get::<&str>("type")? == "snat"
            && source.is_some_and(|source| subnets.contains(&source))
        {
            return Ok(false);
        }
    }
    Ok(!router.get::<Vec<Uuid>>("nat")?.is_empty())
}

pub(super) fn named<'a>(
    replica: &'a Replica,
    table: Table,
    name: &str,
) -> Result<Option<&'a Record>, AccessError> {
    for record in replica.table(table.name())?.values() {
        if record.get::<&str>("name")? == name {
            return Ok(Some(record));
        }
    }
    Ok(None)
}

/// The monitored rows of `table` that `parent` refers to.
fn children<'a>(
    replica: &'a Replica,
    parent: Option<&Record>,
    table: Table,
) -> Result<Vec<&'a Record>, AccessError> {
    let Some((parent, (_, column))) = parent.zip(table.parent()) else {
        return Ok(Vec::new());
    };
    let rows = replica.table(table.name())?;
    let ids = parent.get::<Vec<Uuid>>(column)?;
    Ok(ids.iter().filter_map(|id| rows.get(id)).collect())
}
