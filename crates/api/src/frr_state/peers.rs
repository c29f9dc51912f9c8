//! Finds the BGP peers of an FRRConfiguration or a bootstrap file, for the fabric guard.
//!
//! An invalid object counts too, because FRR may still run an earlier version of it.

use std::collections::{BTreeMap, BTreeSet};

use model::Prefix;
use model::node::addresses::BGP_PORT;
use serde_json::Value;

/// The annotation of an FRRNodeState with the peers of the node's bootstrap file. A label with this key selects such objects.
pub const BOOTSTRAP_PEERS: &str = "noverlay.io/bootstrap-peers";

/// A BGP neighbor or listen range, with its TCP port.
pub type Peer = (Prefix, u16);

/// The value of [`BOOTSTRAP_PEERS`], such as `192.0.2.1/32:179,fd00::/64:179`.
#[must_use]
pub fn to_annotation(peers: &BTreeSet<Peer>) -> String {
    Vec::from_iter(
        peers
            .iter()
            .map(|(prefix, port)| format!("{prefix}:{port}")),
    )
    .join(",")
}

/// Reads [`BOOTSTRAP_PEERS`], and skips malformed entries.
#[must_use]
pub fn from_annotations(annotations: &BTreeMap<String, String>) -> BTreeSet<Peer> {
    let text = annotations.get(BOOTSTRAP_PEERS).map_or("", String::as_str);
    let entry = |entry: &str| -> Option<Peer> {
        let (prefix, port) = entry.rsplit_once(':')?;
        Some((prefix.parse().ok()?, port.parse().ok()?))
    };
    text.split(',').filter_map(entry).collect()
}

/// The neighbors and listen ranges of an object, including those in its raw configuration.
#[must_use]
pub fn decode(object: &Value) -> Vec<Peer> {
    let neighbors =
        items(object, "/spec/bgp/routers").flat_map(|router| items(router, "/neighbors"));
    let declared = neighbors.filter_map(|neighbor| {
        let port = neighbor
            .get("port")
            .and_then(Value::as_u64)
            .and_then(|port| u16::try_from(port).ok());
        peer(neighbor.get("address")?.as_str()?, port)
    });
    let raw = object
        .pointer("/spec/raw/rawConfig")
        .and_then(Value::as_str);
    let raw = raw.unwrap_or_default().lines().filter_map(|line| {
        match *Vec::from_iter(line.split_whitespace()) {
            ["neighbor", address, "port", port] => peer(address, port.parse().ok()),
            ["neighbor" | "peer", address, ..] => peer(address, None),
            ["bgp", "listen", "range", range, ..] => Some((
                range.parse::<model::InterfaceAddr>().ok()?.subnet(),
                BGP_PORT,
            )),
            _ => None,
        }
    });
    declared.chain(raw).collect()
}

fn items<'a>(value: &'a Value, path: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value
        .pointer(path)
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
}

fn peer(address: &str, port: Option<u16>) -> Option<Peer> {
    Some((
        Prefix::host(address.parse().ok()?),
        port.filter(|port| *port != 0).unwrap_or(BGP_PORT),
    ))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_annotation_keeps_its_valid_entries() {
        let valid = "192.0.2.1/32:1179,fd00::/64:179";
        let text = format!("x,{valid},192.0.2.2/32:65536,");
        let peers = super::from_annotations(&[(super::BOOTSTRAP_PEERS.to_owned(), text)].into());
        assert_eq!(super::to_annotation(&peers), valid);
    }

    #[test]
    fn declared_and_raw_peers_are_found() {
        let object = serde_json::json!({"spec": {
            "bgp": {"routers": [{"neighbors": [{"address": "192.0.2.1", "port": 1179}, {"interface": "eth1"}]}]},
            "raw": {"rawConfig": " neighbor fd00::1 remote-as 1\n neighbor g peer-group\n bgp listen range 10.1.0.0/24 peer-group g"},
        }});
        let expected = [
            ("192.0.2.1/32", 1179),
            ("fd00::1/128", 179),
            ("10.1.0.0/24", 179),
        ];
        assert_eq!(
            super::decode(&object),
            expected.map(|(text, port)| (text.parse().unwrap(), port))
        );
    }
}
