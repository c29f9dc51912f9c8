//! Translates Calico's BGPPeers and BGPConfigurations, with the nodes and pools that affect them.
//!
//! Calico sends the pod subnets to every peer, accepts all routes, and always uses graceful restart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use input::Object;
use serde_json::{Value, json};

use super::calico_nodes::Nodes;
use super::foreign::{Field, Source, USE_SERVICE_RANGES, group, of_kind};
use super::translation::{Neighbor, Translation};
use super::{calico_pools, calico_selector};

/// The kind in Calico 2, which had no API group.
const OLD_PEER: &str = "bgpPeer";
const DEFAULT_AS: u32 = 64512;

pub(super) const GROUPS: [&str; 2] = ["projectcalico.org", "crd.projectcalico.org"];
pub(super) const KINDS: [&str; 5] = ["BGPPeer", "BGPConfiguration", "BGPFilter", "IPPool", "Node"];

/// The new Secrets' names, by the name and key of the old ones.
type Secrets<'a> = BTreeMap<(&'a str, &'a str), String>;

pub(super) fn owns(object: &Object) -> bool {
    object.kind() == OLD_PEER || GROUPS.contains(&group(object)) && KINDS.contains(&object.kind())
}

pub(super) fn translate(sources: &[Source]) -> Vec<Value> {
    let default = of_kind(sources, "BGPConfiguration")
        .find(|source| source.name() == "default")
        .map(Source::spec);
    let asn = default.as_ref().map_or(Some(DEFAULT_AS), configuration);
    reject_other_kinds(sources);
    let has_mesh = default
        .as_ref()
        .is_some_and(|spec| spec.get("nodeToNodeMeshEnabled").value != false);
    let mut nodes = Nodes::read(sources, asn.unwrap_or(DEFAULT_AS), has_mesh);
    let (mut out, secrets) = (Translation::new("calico"), secrets(sources));
    let ranges = default
        .as_ref()
        .map(|spec| spec.get("serviceLoadBalancerIPs"));
    let pools = calico_pools::load_balancers(
        &mut out,
        sources,
        &ranges.as_ref().map(Field::items).unwrap_or_default(),
    );
    let (has_pods, mut speakers) = (
        calico_pools::exports_pods(sources),
        calico_pools::Speakers::default(),
    );
    for source in of_kind(sources, "BGPPeer") {
        let spec = source.spec();
        if spec.get("peerSelector").is_set() {
            spec.take();
            spec.get("peerSelector").reject("for sessions between nodes, set [no-overlay] routing = managed and [bgp-managed] topology");
            continue;
        }
        let (Some(_), Some(groups), Some(neighbor)) =
            (asn, groups(&spec, &mut nodes), neighbor(&spec, &secrets))
        else {
            spec.reject(
                "the peer is left out, because its nodes, address or AS numbers are unknown",
            );
            continue;
        };
        if default.is_none() {
            spec.note(&format!("the input has no BGPConfiguration default, so the nodes get Calico's default AS {DEFAULT_AS}"));
        }
        for (asn, selectors) in groups {
            if spec.get("asNumber").asn() != Some(asn) {
                spec.get("peerIP").note("Calico allows several hops; if this peer is not on the nodes' segment, set ebgpMultiHop: true");
            }
            let router = json!({"asn": asn, "neighbors": [neighbor.0]});
            for selector in &selectors {
                out.add(&spec, source.name(), selector, &router, has_pods);
            }
            speakers.add(&spec, source.name(), (asn, selectors), &neighbor);
        }
    }
    if let Some(field) = ranges.filter(|_| !pools.is_empty()) {
        speakers.advertise(&mut out, &field, &pools);
    }
    nodes.finish();
    out.finish()
}

fn reject_other_kinds(sources: &[Source]) {
    for peer in of_kind(sources, OLD_PEER) {
        peer.spec()
            .reject("apiVersion v1 is not supported; allowed: projectcalico.org/v3");
    }
    for filter in of_kind(sources, "BGPFilter") {
        filter
            .spec()
            .reject("list the prefixes to accept in the neighbor's toReceive");
    }
}

fn secret<'a>(peer: &Field<'a>) -> (Field<'a>, Option<(&'a str, &'a str)>) {
    let field = peer.get("password").get("secretKeyRef");
    let text = |key: &str| {
        field
            .get(key)
            .value
            .as_str()
            .filter(|text| !text.is_empty())
    };
    let reference = text("name").zip(text("key"));
    (field, reference)
}

/// A new Secret holds one password, so an old one with several keys becomes several.
fn secrets(sources: &[Source]) -> Secrets<'_> {
    let mut keys: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, key) in of_kind(sources, "BGPPeer").filter_map(|peer| secret(&peer.spec()).1) {
        keys.entry(name).or_default().insert(key);
    }
    let mut taken = BTreeSet::from_iter(keys.keys().map(|name| (*name).to_owned()));
    let mut out = Secrets::new();
    for (name, keys) in keys {
        for key in &keys {
            let suffix = key
                .to_ascii_lowercase()
                .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
            let mut new = format!("{name}-{suffix}").trim_end_matches('-').to_owned();
            while keys.len() > 1 && !taken.insert(new.clone()) {
                new += &format!("-{}", taken.len());
            }
            out.insert(
                (name, key),
                if keys.len() > 1 { new } else { name.to_owned() },
            );
        }
    }
    out
}

/// Returns the nodes' AS number.
fn configuration(spec: &Field<'_>) -> Option<u32> {
    let number = spec.get("asNumber");
    let asn = if number.is_set() {
        number.asn()?
    } else {
        DEFAULT_AS
    };
    let mesh = spec.get("nodeToNodeMeshEnabled");
    if mesh.take().as_bool() != Some(false) {
        mesh.note(&format!("for the mesh, set [no-overlay] routing = managed, and [bgp-managed] topology = full-mesh and as-number = {asn}"));
    }
    for key in ["serviceClusterIPs", "serviceExternalIPs"] {
        spec.get(key).reject_if_set(USE_SERVICE_RANGES);
    }
    for key in ["communities", "prefixAdvertisements"] {
        spec.get(key)
            .reject_if_set("set communities on the router, or with a route-map in spec.raw");
    }
    spec.get("nodeMeshPassword")
        .reject_if_set("set [bgp-managed] password-secret");
    spec.get("logSeverityScreen").take_if("Info");
    spec.get("listenPort").take_if(179);
    spec.get("bindMode").take_if("None");
    Some(asn)
}

/// The selectors of a peer's nodes, by the nodes' AS number.
fn groups(spec: &Field<'_>, nodes: &mut Nodes<'_>) -> Option<BTreeMap<u32, Vec<Value>>> {
    let (node, selector) = (spec.get("node"), spec.get("nodeSelector"));
    let pairs = if node.is_set() {
        vec![nodes.named(node.parse("a node's name", Value::as_str)?)]
    } else if selector.is_set() {
        let alternatives = selector.parse(calico_selector::ALLOWED, |value| {
            calico_selector::translate(value.as_str()?)
        })?;
        alternatives
            .iter()
            .flat_map(|one| nodes.divide(one))
            .collect()
    } else {
        nodes.divide(&json!({}))
    };
    let mut groups: BTreeMap<u32, Vec<Value>> = BTreeMap::new();
    for (asn, selector) in pairs {
        groups.entry(asn).or_default().push(selector);
    }
    Some(groups)
}

fn neighbor(spec: &Field<'_>, secrets: &Secrets<'_>) -> Option<Neighbor> {
    let address = spec
        .get("peerIP")
        .parse("an IP address, optionally with a port", |value| {
            let text = value.as_str()?;
            let with_port = || {
                text.parse()
                    .ok()
                    .map(|both: SocketAddr| (both.ip(), Some(both.port())))
            };
            text.parse::<IpAddr>()
                .ok()
                .map(|ip| (ip, None))
                .or_else(with_port)
        });
    let (asn, (ip, port)) = spec.get("asNumber").asn().zip(address)?;
    let mut out = Neighbor::default();
    out.set("address", Some(ip.to_string()));
    out.set("port", port);
    out.set("asn", Some(asn));
    out.set("enableGracefulRestart", Some(true));
    let local = spec.get("localASNumber");
    out.set("localASN", local.is_set().then(|| local.asn()).flatten());
    if spec.get("filters").items().is_empty() {
        out.set("toReceive", Some(json!({"allowed": {"mode": "all"}})));
    } else {
        spec.get("filters").reject(
            "the neighbor exchanges only the pod subnets; add other prefixes to its toReceive",
        );
    }
    let (field, reference) = secret(spec);
    if let Some(name) = reference.and_then(|reference| secrets.get(&reference)) {
        field.get("name").take();
        field.get("key").take();
        out.set_secret(&field, name);
    }
    spec.get("sourceAddress").take_if("None");
    spec.get("keepOriginalNextHop").take_if(false);
    spec.get("maxRestartTime").take_if("120s");
    Some(out)
}
