//! Random NetworkPolicies from a seed.

use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::{Value, json};

pub(super) const NAMESPACES: [&str; 2] = ["shop", "bank"];
pub(super) const APPS: [&str; 3] = ["web", "db", "cache"];
pub(super) const PORTS: [u16; 3] = [8080, 8081, 8082];

/// A linear congruential generator.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(self.0 >> 33).unwrap() % limit
    }

    pub(super) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        items.get(self.below(items.len())).unwrap()
    }

    fn list(&mut self, item: impl Fn(&mut Self) -> Value) -> Value {
        let length = *self.pick(&[0, 1, 1, 2, 2, 3]);
        (0..length).map(|_| item(self)).collect()
    }

    fn selector(&mut self, key: &str, values: &[&str]) -> Value {
        let (first, second) = (self.pick(values), self.pick(values));
        match self.below(5) {
            0 => json!({}),
            1 => {
                json!({"matchExpressions": [{"key": "tier", "operator": self.pick(&["Exists", "DoesNotExist"])}]})
            }
            2 => {
                json!({"matchExpressions": [{"key": key, "operator": self.pick(&["In", "NotIn"]), "values": [first, second]}]})
            }
            _ => json!({"matchLabels": {key: first}}),
        }
    }

    fn peer(&mut self, addresses: &[IpAddr]) -> Value {
        let pods = self.selector("app", &APPS);
        let namespaces = self.selector("kubernetes.io/metadata.name", &NAMESPACES);
        let host = IpNet::from(*self.pick(addresses));
        let length = *self.pick(&[0, host.prefix_len() - 8, host.prefix_len() - 2]);
        let block = IpNet::new(host.addr(), length).unwrap().trunc();
        match self.below(5) {
            0 => json!({"podSelector": pods}),
            1 => json!({"namespaceSelector": namespaces}),
            2 => json!({"namespaceSelector": namespaces, "podSelector": pods}),
            3 => json!({"ipBlock": {"cidr": block}}),
            _ => json!({"ipBlock": {"cidr": block, "except": [host]}}),
        }
    }

    fn port(&mut self) -> Value {
        let protocol = *self.pick(&["TCP", "TCP", "UDP", "UDP", "SCTP"]);
        let port = self.pick(&PORTS);
        match self.below(4) {
            0 => json!({"protocol": protocol}),
            1 => json!({"protocol": protocol, "port": port}),
            2 => json!({"protocol": protocol, "port": port, "endPort": port + 1}),
            _ => {
                json!({"protocol": protocol, "port": if protocol == "UDP" { "dns" } else { "http" }})
            }
        }
    }

    /// A policy's `spec`. Its blocks contain some of the addresses.
    pub(super) fn policy(&mut self, addresses: &[IpAddr]) -> Value {
        let [ingress, egress] = ["from", "to"].map(|field| {
            self.list(|random| json!({field: random.list(|r| r.peer(addresses)), "ports": random.list(Self::port)}))
        });
        let types: [&[&str]; 3] = [&["Ingress"], &["Egress"], &["Ingress", "Egress"]];
        json!({"podSelector": self.selector("app", &APPS), "policyTypes": self.pick(&types), "ingress": ingress, "egress": egress})
    }
}
