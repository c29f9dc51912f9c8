//! Parses the ACL records in ovn-controller's log.

use std::net::IpAddr;

use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum Verdict {
    Allowed,
    Denied,
    Passed,
}

#[derive(Debug)]
pub(super) struct Record {
    pub(super) time: Timestamp,
    pub(super) node: String,
    /// The ACL's name.
    pub(super) name: String,
    pub(super) verdict: Verdict,
    pub(super) protocol: String,
    /// The source and the destination.
    pub(super) ends: [(IpAddr, Option<u16>); 2],
}

impl Record {
    /// The line may start with the kubelet's timestamp.
    pub(super) fn parse(node: &str, line: &str) -> Option<Self> {
        let (head, rest) = line.split_once("|acl_log(")?;
        let (name, rest) = rest.split_once("name=\"")?.1.split_once('"')?;
        let field = |key: &str| {
            rest.trim_end()
                .split([',', ' '])
                .find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
        };
        let end = |v4, v6, port| {
            Some((
                field(v4).or_else(|| field(v6))?.parse().ok()?,
                field(port).and_then(|port| port.parse().ok()),
            ))
        };
        let protocol = rest.split_once(": ")?.1.split(',').next()?;
        Some(Self {
            time: head.split([' ', '|']).next()?.parse().ok()?,
            node: node.to_owned(),
            name: name.to_owned(),
            verdict: match field("verdict")? {
                "allow" => Verdict::Allowed,
                "drop" | "reject" => Verdict::Denied,
                // Older versions of OVN have no word for it.
                _ => Verdict::Passed,
            },
            protocol: field("nw_proto")
                .unwrap_or(protocol.trim_end_matches('6'))
                .to_uppercase(),
            ends: [
                end("nw_src", "ipv6_src", "tp_src")?,
                end("nw_dst", "ipv6_dst", "tp_dst")?,
            ],
        })
    }
}
