//! Resolves selected nodes to the addresses at which a local pod reaches them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::node::addresses::NodeAddresses;
use model::{Mac, NetworkName, Prefix};

#[derive(Debug, Default)]
pub(crate) struct Hosts {
    pub(crate) published: BTreeMap<String, NodeAddresses>,
    /// The pods' own node, with the addresses that only they can reach.
    pub(crate) local: (String, NodeAddresses),
}

impl Hosts {
    pub(crate) fn addresses(
        &self,
        selected: &[&String],
        network: &NetworkName,
        ranges: &[Prefix],
    ) -> BTreeSet<IpAddr> {
        let of = |name: &String| {
            self.published
                .get(name)
                .into_iter()
                .flat_map(|node| node.seen_from(network, ranges))
        };
        let mut addresses = BTreeSet::from_iter(selected.iter().copied().flat_map(of));
        let (name, local) = &self.local;
        if selected.contains(&name) {
            addresses.extend(local.seen_from(network, ranges));
            addresses.extend(
                local
                    .management(network)
                    .min()
                    .map(Mac::of_ip)
                    .map(link_local),
            );
        } else {
            // An address that several nodes have, such as a container bridge's, leads to the pod's own.
            for address in of(name) {
                addresses.remove(&address);
            }
        }
        addresses
    }
}

fn link_local(Mac([a, b, c, d, e, f]): Mac) -> IpAddr {
    [
        0xfe,
        0x80,
        0,
        0,
        0,
        0,
        0,
        0,
        a ^ 2,
        b,
        c,
        0xff,
        0xfe,
        d,
        e,
        f,
    ]
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_its_second_and_management_addresses_but_none_of_pods() {
        let network = NetworkName::default_network();
        let node = |index: u8| {
            let mut node = NodeAddresses::default();
            node.host = [[192, 0, 2, index], [172, 17, 0, 1], [10, 0, 7, 7]]
                .map(IpAddr::from)
                .into();
            node.subnets.insert(
                network.clone(),
                vec![format!("10.0.{index}.0/24").parse().unwrap()],
            );
            (format!("n{index}"), node)
        };
        let hosts = Hosts {
            published: [node(1), node(2)].into(),
            local: node(1),
        };
        let of = |name: &str| {
            format!(
                "{:?}",
                hosts.addresses(
                    &[&name.to_owned()],
                    &network,
                    &["10.0.0.0/16".parse().unwrap()]
                )
            )
        };
        assert_eq!(
            of("n1"),
            "{10.0.1.2, 172.17.0.1, 192.0.2.1, fe80::858:aff:fe00:102}"
        );
        assert_eq!(of("n2"), "{10.0.2.2, 192.0.2.2}");
    }
}
