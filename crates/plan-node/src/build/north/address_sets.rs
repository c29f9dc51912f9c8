//! Address_Set rows, named as OVN-Kubernetes names them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::nb::{RowKey, Table, Value};
use model::{Family, hash};

use super::rows_builder::{RowsBuilder, text, texts};

pub(super) const CONTROLLER: &str = "k8s.ovn.org/owner-controller";

pub(super) const NAME: &str = "k8s.ovn.org/name";

pub(super) const ID: &str = "k8s.ovn.org/id";

pub(super) fn put_set(
    id: &str,
    addresses: BTreeSet<String>,
    ids: Vec<(&str, String)>,
    rows_builder: &mut RowsBuilder,
) -> RowKey {
    let name = hash::row_name(id);
    let key = RowKey::root(Table::AddressSet, name.as_str());
    rows_builder.put(
        key.clone(),
        [
            ("name", text(name)),
            ("addresses", texts(addresses)),
            ("external_ids", Value::entries(ids)),
        ],
    );
    key
}

pub(super) fn of(addresses: &BTreeSet<IpAddr>, family: Family) -> impl Iterator<Item = &IpAddr> {
    addresses
        .iter()
        .filter(move |ip| Family::of(**ip) == family)
}
