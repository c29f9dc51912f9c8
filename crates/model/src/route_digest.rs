//! The digest in NodeRoutes, which node-agents compute and the cluster-manager verifies.
//! In: node subnets and the state of their routes. Out: the hashed text, and the digests of complete reports.
//! Invariant: the format never changes, because daemons of different versions compare it.
//! Not here: whether a subnet has a route (`import::coverage`).

use std::collections::{BTreeMap, BTreeSet};

use crate::{NodeName, Prefix, hash};

/// One line of the hashed text. The lines are ordered by node, then by subnet.
#[must_use]
pub fn line(node: &NodeName, subnet: &Prefix, (in_kernel, in_ovn): (bool, bool)) -> String {
    format!("{node} {subnet} {in_kernel} {in_ovn}\n")
}

/// The digest that each node reports if it has routes to the subnets of all other nodes.
#[must_use]
pub fn complete(subnets: &BTreeMap<NodeName, BTreeSet<Prefix>>) -> BTreeMap<NodeName, String> {
    // Each node's hash skips its own lines. Advancing all hashes together shares their common prefix.
    let mut hashes: Vec<u64> = Vec::with_capacity(subnets.len());
    let mut prefix = hash::fnv1a64("");
    for (node, subnets) in subnets {
        let before = prefix;
        for subnet in subnets {
            for byte in line(node, subnet, (true, true)).bytes() {
                prefix = hash::step(prefix, byte);
                for earlier in &mut hashes {
                    *earlier = hash::step(*earlier, byte);
                }
            }
        }
        hashes.push(before);
    }
    let digests = hashes.into_iter().map(hash::letters);
    subnets.keys().cloned().zip(digests).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_digest_covers_the_subnets_of_the_other_nodes() {
        let node = |name: &str, subnets: &[&str]| {
            let subnets = subnets.iter().map(|subnet| subnet.parse().unwrap());
            (NodeName::from(name), subnets.collect())
        };
        let digests = complete(&BTreeMap::from([
            node("a", &["10.0.1.0/24"]),
            node("b", &["fd00:2::/64", "10.0.2.0/24"]),
            node("c", &["10.0.3.0/24"]),
        ]));
        let a = "a 10.0.1.0/24 true true\n";
        let b = "b 10.0.2.0/24 true true\nb fd00:2::/64 true true\n";
        let c = "c 10.0.3.0/24 true true\n";
        let expected = [[b, c], [a, c], [a, b]].map(|lines| hash::short(&lines.concat()));
        assert_eq!(digests.into_values().collect::<Vec<_>>(), expected);
    }
}
