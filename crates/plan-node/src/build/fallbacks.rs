//! The gateway router's routes in build mode that give way to imported ones.
//! In: a network's share of the node, and the imported prefixes. Out: those routes, and the topology without them.
//! Invariant: a fallback and an imported route never exist for the same prefix. Not here: what may be imported (`learn`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::address::Prefix;
use model::gateway::BgpDefault;
use model::names::RouterName;
use model::nb::{self, Columns, Rows, Table, Value};

pub use crate::compat::fallbacks::*;
use crate::snapshot::NetworkView;

/// Rows of the topology that give way to an imported route of the same prefix, by prefix: those that drop what has no
/// route, and the configured default route where a learned one may replace it. Both at once would be equal paths.
#[must_use]
pub fn fallbacks(view: NetworkView<'_>, default: BgpDefault) -> BTreeMap<Prefix, Vec<Columns>> {
    let mut found: BTreeMap<Prefix, Vec<Columns>> = BTreeMap::new();
    for (prefix, columns) in
        gateway_routes(&crate::north::topology::plan(view), &view.gateway_router())
    {
        let discards = columns.get("nexthop") == Some(&Value::Text(nb::DISCARD.to_owned()));
        let network = &view.share.network;
        let tunnels = network.has_fallback()
            && network.prefixes().any(|all| all == prefix)
            && !view.share.host_subnets.contains(&prefix);
        if discards || tunnels || (prefix.is_default() && default == BgpDefault::Replace) {
            found.entry(prefix).or_default().push(columns.clone());
        }
    }
    found
}

/// The rows of a topology without those of `fallbacks` that give way to an imported route; `imported` are the prefixes of
/// imported routes that stand on the gateway router.
#[must_use]
pub fn without_fallbacks(
    mut rows: Rows,
    router: &RouterName,
    fallbacks: &BTreeMap<Prefix, Vec<Columns>>,
    imported: &BTreeSet<Prefix>,
) -> Rows {
    let to_delete: Vec<&Columns> = fallbacks
        .iter()
        .filter(|(prefix, _)| imported.contains(prefix))
        .flat_map(|(_, rows)| rows)
        .collect();
    rows.retain(|key, columns| {
        key.table != Table::StaticRoute
            || !key.is_child_of(Table::Router, router.as_str())
            || !to_delete.contains(&&*columns)
    });
    rows
}

/// A plan's routes of a router, by destination.
pub(crate) fn gateway_routes<'a>(
    rows: &'a Rows,
    router: &RouterName,
) -> impl Iterator<Item = (Prefix, &'a Columns)> {
    let routes = rows.iter().filter(move |(key, _)| {
        key.table == Table::StaticRoute && key.is_child_of(Table::Router, router.as_str())
    });
    routes.filter_map(|(_, columns)| {
        let prefix = match columns.get("ip_prefix") {
            Some(Value::Text(text)) => text
                .parse::<Prefix>()
                .ok()
                .or_else(|| text.parse::<IpAddr>().ok().map(Prefix::host)),
            Some(
                Value::Number(_)
                | Value::Flag(_)
                | Value::Set(_)
                | Value::Entries(_)
                | Value::Ref(_),
            )
            | None => None,
        };
        Some((prefix?, columns))
    })
}
