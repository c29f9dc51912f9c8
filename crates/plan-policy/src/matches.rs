//! Terms of OVN's match language that policies and the fabric guard share.

use std::collections::BTreeSet;
use std::fmt::Display;

use model::Prefix;
use model::address::ClusterSubnet;
use model::node::addresses::MANAGEMENT;

pub(crate) fn one_of(
    field: &str,
    values: impl IntoIterator<Item = impl Display>,
) -> Option<String> {
    let values: BTreeSet<String> = values.into_iter().map(|v| v.to_string()).collect();
    match Vec::from_iter(values).as_slice() {
        [] => None,
        [value] => Some(format!("{field} == {value}")),
        values => Some(format!("{field} == {{{}}}", values.join(", "))),
    }
}

/// The bits of an address after the first `length`.
fn bits_after(range: &ClusterSubnet, length: u8) -> u128 {
    let length = length.max(range.cidr.bits());
    u128::MAX.unbounded_shr(u32::from(128 - range.cidr.family().host_len()) + u32::from(length))
}

/// The addresses of a range whose offset equals `offset` in the given `bits`.
fn masked(range: &ClusterSubnet, offset: u128, bits: u128) -> Option<String> {
    let family = range.cidr.family();
    let all = u128::MAX >> (128 - family.host_len());
    let mask = Prefix::all(family).nth(all & !bits_after(range, 0) | bits)?;
    Some(format!("{}/{mask}", range.cidr.nth(offset & bits)?))
}

/// One value for the address at `offset` in every node's subnet.
pub(crate) fn on_every_node(range: &ClusterSubnet, offset: u128) -> Option<String> {
    masked(range, offset, bits_after(range, range.host_len))
}

/// The values for the address at `offset` in every node's subnet.
///
/// A mask that is not a prefix makes Open vSwitch cache flows for each external address, so few subnets are listed one by one.
pub(crate) fn on_each_node<'a>(
    ranges: impl Iterator<Item = &'a ClusterSubnet> + Clone,
    offset: u128,
) -> Vec<String> {
    const MAX_LISTED: usize = 1024;
    let listed = ranges.clone().flat_map(|range| {
        let length = range.host_len.max(range.cidr.bits());
        (0..).map_while(move |index| {
            range
                .cidr
                .subnet(index, length)?
                .nth(offset & bits_after(range, length))
        })
    });
    if listed.clone().nth(MAX_LISTED).is_some() {
        return ranges
            .filter_map(|range| on_every_node(range, offset))
            .collect();
    }
    listed.map(|address| address.to_string()).collect()
}

/// The values for all addresses of a range except those of management ports. Their number does not depend on the nodes.
pub(crate) fn except_management(range: &ClusterSubnet) -> impl Iterator<Item = String> {
    let bits = 0..bits_after(range, range.host_len).count_ones();
    bits.filter_map(|bit| masked(range, !MANAGEMENT, 1 << bit))
}

pub(crate) fn is_management(range: &ClusterSubnet, address: Prefix) -> bool {
    has_offset(range, address, MANAGEMENT)
}

/// Whether an address is that of a gateway or of a management port.
pub(crate) fn is_of_node(range: &ClusterSubnet, address: Prefix) -> bool {
    has_offset(range, address, 1) || is_management(range, address)
}

fn has_offset(range: &ClusterSubnet, address: Prefix, offset: u128) -> bool {
    let subnet = Prefix::new(address.network(), range.host_len.max(range.cidr.bits()));
    range.cidr.contains(&address)
        && subnet
            .ok()
            .and_then(|subnet| subnet.nth(offset))
            .map(Prefix::host)
            == Some(address)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn few_subnets_need_no_mask() {
        let values = |cidr: &str, offset| {
            let range = ClusterSubnet {
                cidr: cidr.parse().unwrap(),
                host_len: 24,
            };
            on_each_node([range].iter(), offset)
        };
        assert_eq!(values("10.0.2.0/23", 2), ["10.0.2.2", "10.0.3.2"]);
        assert_eq!(values("10.0.2.0/24", u128::MAX), ["10.0.2.255"]);
        assert_eq!(values("10.0.0.0/13", 2), ["10.0.0.2/255.248.0.255"]);
    }

    #[test]
    fn masks_separate_management_ports_from_pods() {
        let bits = |text: &str| text.parse::<Ipv4Addr>().unwrap().to_bits();
        for (host_len, expected) in [(26, 8), (23, 1), (0, 1)] {
            let range = ClusterSubnet {
                cidr: "10.0.2.0/23".parse().unwrap(),
                host_len,
            };
            let mut ports = 0;
            for ip in (bits("10.0.1.0")..bits("10.0.5.0")).map(Ipv4Addr::from_bits) {
                let matches = |value: String| {
                    let (value, mask) = value.split_once('/').unwrap();
                    ip.to_bits() & bits(mask) == bits(value)
                };
                let is_port = is_management(&range, Prefix::host(ip.into()));
                ports += usize::from(is_port);
                assert_eq!(
                    on_every_node(&range, MANAGEMENT).is_some_and(matches),
                    is_port
                );
                assert_eq!(
                    except_management(&range).any(matches),
                    range.cidr.contains_ip(ip.into()) && !is_port
                );
            }
            assert_eq!(ports, expected);
        }
    }
}
