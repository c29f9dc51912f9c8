//! MetalLB's address pools. A router must accept a whole pool, because each new Service gets another of its addresses.

use std::net::IpAddr;

use ipnet::{IpSubnets, Ipv4Subnets, Ipv6Subnets};
use model::Prefix;
use offline::Objects;
use serde_json::Value;

use crate::kinds::Kind;

/// The most addresses of one pool that raise the prefix limit.
const COUNTED_ADDRESSES: usize = 4096;

/// One IPAddressPool.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pool {
    pub(super) name: String,
    pub(super) prefixes: Vec<Prefix>,
}

impl Pool {
    /// Whether `prefix` is a single address of the pool.
    pub(super) fn has(&self, prefix: &Prefix) -> bool {
        *prefix == Prefix::host(prefix.network())
            && self.prefixes.iter().any(|own| own.contains(prefix))
    }

    /// How many routes the pool can add to a session.
    pub(super) fn routes(&self) -> usize {
        let size = |prefix: &Prefix| {
            let bits = prefix.family().host_len() - prefix.bits();
            1_usize.checked_shl(bits.into()).unwrap_or(usize::MAX)
        };
        let sizes = self.prefixes.iter().map(size);
        sizes.fold(0, usize::saturating_add).min(COUNTED_ADDRESSES)
    }
}

/// All pools. An unreadable entry is a problem, and is left out.
pub(super) fn all(objects: &Objects, problems: &mut Vec<String>) -> Vec<Pool> {
    let row = Kind::AddressPool.row();
    let is_metallb = |object: &&Value| object["apiVersion"] == row.version;
    let pool = |object: &Value| {
        let name = object.pointer("/metadata/name").and_then(Value::as_str);
        let name = name.unwrap_or_default();
        let entries = object.pointer("/spec/addresses").and_then(Value::as_array);
        let mut prefixes = Vec::new();
        for entry in entries.into_iter().flatten() {
            match entry.as_str().and_then(parse) {
                Some(found) => prefixes.extend(found),
                None => problems.push(format!(
                    "IPAddressPool {name}: spec.addresses has {entry}; allowed: a prefix, or FIRST-LAST in one IP family"
                )),
            }
        }
        Pool {
            name: name.to_owned(),
            prefixes,
        }
    };
    objects.all(row.name).filter(is_metallb).map(pool).collect()
}

fn parse(text: &str) -> Option<Vec<Prefix>> {
    let Some((first, last)) = text.split_once('-') else {
        let prefix = text.trim().parse::<ipnet::IpNet>().ok()?;
        return Some(vec![
            Prefix::new(prefix.network(), prefix.prefix_len()).ok()?,
        ]);
    };
    let subnets: IpSubnets = match (first.trim().parse().ok()?, last.trim().parse().ok()?) {
        (IpAddr::V4(first), IpAddr::V4(last)) if first <= last => {
            Ipv4Subnets::new(first, last, 0).into()
        }
        (IpAddr::V6(first), IpAddr::V6(last)) if first <= last => {
            Ipv6Subnets::new(first, last, 0).into()
        }
        _ => return None,
    };
    subnets
        .map(|subnet| Prefix::new(subnet.network(), subnet.prefix_len()).ok())
        .collect()
}
