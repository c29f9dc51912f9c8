//! Translates Calico's BGPPeers and BGPConfigurations.
//!
//! Calico sends the pod subnets to every peer, accepts all routes, and always uses graceful restart.

use std::net::{IpAddr, SocketAddr};

use input::Object;
use serde_json::{Value, json};

use super::calico_selector;
use super::foreign::{Field, Source, USE_METALLB, group, of_kind};
use super::translation::{Neighbor, Translation};

/// The kind in Calico 2, which had no API group.
const OLD_PEER: &str = "bgpPeer";
const DEFAULT_AS: u32 = 64512;

pub(super) fn owns(object: &Object) -> bool {
    object.kind() == OLD_PEER
        || matches!(group(object), "projectcalico.org" | "crd.projectcalico.org")
            && matches!(
                object.kind(),
                "BGPPeer" | "BGPConfiguration" | "BGPFilter" | "Node"
            )
}

pub(super) fn translate(sources: &[Source]) -> Vec<Value> {
    let default = of_kind(sources, "BGPConfiguration").find(|source| source.name() == "default");
    let asn = default.map_or(Some(DEFAULT_AS), |source| configuration(&source.spec()));
    for peer in of_kind(sources, OLD_PEER) {
        peer.spec()
            .reject("apiVersion v1 is not supported; allowed: projectcalico.org/v3");
    }
    for filter in of_kind(sources, "BGPFilter") {
        filter
            .spec()
            .reject("list the prefixes to accept in the neighbor's toReceive");
    }
    for spec in of_kind(sources, "Node").map(Source::spec) {
        spec.take();
        spec.get("bgp")
            .get("asNumber")
            .reject_if_set("set routers[].asn in the FRRConfigurations that select the node");
        spec.get("bgp")
            .get("routeReflectorClusterID")
            .reject_if_set("[bgp-managed] topology = route-reflector chooses the reflectors");
    }
    let mut out = Translation::new("calico");
    for source in of_kind(sources, "BGPPeer") {
        let spec = source.spec();
        if spec.get("peerSelector").is_set() {
            spec.take();
            spec.get("peerSelector").reject("for sessions between nodes, set [no-overlay] routing = managed and [bgp-managed] topology");
            continue;
        }
        let (Some(asn), Some(selectors), Some(neighbor)) = (asn, nodes(&spec), neighbor(&spec))
        else {
            spec.reject(
                "the peer is left out, because its nodes, address or AS numbers are unknown",
            );
            continue;
        };
        if default.is_none() {
            spec.note(&format!("the input has no BGPConfiguration default, so the nodes get Calico's default AS {DEFAULT_AS}"));
        }
        if spec.get("asNumber").asn() != Some(asn) {
            spec.get("peerIP").note("Calico allows several hops; if this peer is not on the nodes' segment, set ebgpMultiHop: true");
        }
        let router = json!({"asn": asn, "neighbors": [neighbor.0]});
        for selector in &selectors {
            out.add(&spec, source.name(), selector, &router, true);
        }
    }
    out.finish()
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
    for key in [
        "serviceClusterIPs",
        "serviceExternalIPs",
        "serviceLoadBalancerIPs",
    ] {
        spec.get(key).reject_if_set(USE_METALLB);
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

fn nodes(spec: &Field<'_>) -> Option<Vec<Value>> {
    let (node, selector) = (spec.get("node"), spec.get("nodeSelector"));
    if node.is_set() {
        let name = node.parse("a node's name", Value::as_str)?;
        Some(vec![
            json!({"matchLabels": {"kubernetes.io/hostname": name}}),
        ])
    } else if selector.is_set() {
        selector.parse(calico_selector::ALLOWED, |value| {
            calico_selector::translate(value.as_str()?)
        })
    } else {
        Some(vec![json!({})])
    }
}

fn neighbor(spec: &Field<'_>) -> Option<Neighbor> {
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
    let secret = spec.get("password").get("secretKeyRef");
    secret.get("key").take();
    out.set_secret(&secret.get("name"));
    spec.get("sourceAddress").take_if("None");
    spec.get("keepOriginalNextHop").take_if(false);
    spec.get("maxRestartTime").take_if("120s");
    Some(out)
}
