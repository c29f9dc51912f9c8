//! Translates Cilium's CiliumBGPClusterConfig with the objects that it refers to, and the older CiliumBGPPeeringPolicy.
//!
//! Cilium accepts no routes. The RouteAdvertisements makes the nodes accept the pod subnets, which no-overlay mode needs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use input::Object;
use serde_json::{Map, Value, json};

use super::cilium_services;
use super::foreign::{Field, Source, group, of_kind};
use super::index::{self, Index};
use super::translation::{Neighbor, Translation};

pub(super) const GROUP: &str = "cilium.io";
/// The kinds other than `CiliumBGP*`.
pub(super) const KINDS: [&str; 2] = ["CiliumLoadBalancerIPPool", "CiliumL2AnnouncementPolicy"];
/// The start of the Node annotations that change a CiliumBGPPeeringPolicy's router.
pub(super) const ROUTER_ANNOTATION: &str = "cilium.io/bgp-virtual-router.";

/// A BGPAdvertisement's spec without its peers, and the field that it comes from.
type Services<'a> = (Field<'a>, Map<String, Value>);

#[derive(Default)]
struct Peer<'a> {
    neighbor: Neighbor,
    has_pods: bool,
    services: Vec<Services<'a>>,
}

/// The objects that peers refer to.
struct Referable<'a> {
    configs: BTreeMap<&'a str, &'a Source>,
    advertisements: Index<&'a Source>,
}

struct Output<'a> {
    objects: Translation,
    /// With the names of their BGPPeers, by `Field::identity`.
    services: BTreeMap<(&'a str, &'a str, String), (Services<'a>, BTreeSet<String>)>,
}

pub(super) fn owns(object: &Object) -> bool {
    group(object) == GROUP
        && (object.kind().starts_with("CiliumBGP") || KINDS.contains(&object.kind()))
}

pub(super) fn translate(sources: &[Source]) -> Vec<Value> {
    let mut out = Output {
        objects: Translation::new("cilium"),
        services: BTreeMap::new(),
    };
    let referable = Referable {
        configs: of_kind(sources, "CiliumBGPPeerConfig")
            .map(|source| (source.name(), source))
            .collect(),
        advertisements: Index::new(
            of_kind(sources, "CiliumBGPAdvertisement").map(|source| (source.labels(), source)),
        ),
    };
    let mut clusters = BTreeSet::new();
    for source in of_kind(sources, "CiliumBGPClusterConfig") {
        clusters.insert(source.name());
        instance(
            &mut out,
            source,
            &selector(source),
            ["bgpInstances", "peers"],
            |_, peer| configured_peer(&referable, peer),
        );
    }
    for source in of_kind(sources, "CiliumBGPNodeConfig") {
        // Cilium's operator derives such an object from its owner.
        if is_owned(source, &clusters) {
            source.spec().take();
            continue;
        }
        let node = json!({"matchLabels": {"kubernetes.io/hostname": source.name()}});
        instance(
            &mut out,
            source,
            &node,
            ["bgpInstances", "peers"],
            |_, peer| configured_peer(&referable, peer),
        );
    }
    for source in of_kind(sources, "CiliumBGPPeeringPolicy") {
        instance(
            &mut out,
            source,
            &selector(source),
            ["virtualRouters", "neighbors"],
            policy_peer,
        );
    }
    reject_unused(sources);
    for ((name, ..), ((field, mut spec), peers)) in out.services {
        spec.insert("peers".to_owned(), peers.into_iter().collect());
        out.objects
            .add_metallb(&field, "BGPAdvertisement", name, spec.into());
    }
    cilium_services::pools(&mut out.objects, sources);
    cilium_services::layer2(&mut out.objects, sources);
    out.objects.finish()
}

fn selector(source: &Source) -> Value {
    let nodes = source.spec().get("nodeSelector").take();
    if nodes.is_null() {
        json!({})
    } else {
        nodes.clone()
    }
}

fn is_owned(source: &Source, clusters: &BTreeSet<&str>) -> bool {
    let owners = source.field("metadata").get("ownerReferences").items();
    let is_translated = |owner: &Field<'_>| {
        owner.get("kind").value == "CiliumBGPClusterConfig"
            && owner
                .get("name")
                .value
                .as_str()
                .is_some_and(|name| clusters.contains(name))
    };
    owners.iter().any(is_translated)
}

fn reject_unused(sources: &[Source]) {
    let unused =
        of_kind(sources, "CiliumBGPPeerConfig").chain(of_kind(sources, "CiliumBGPAdvertisement"));
    for source in unused.filter(|source| source.is_unused()) {
        source.spec().reject("no translated peer uses this object");
    }
    for source in of_kind(sources, "Node") {
        let keys = source
            .field("metadata")
            .get("annotations")
            .value
            .as_object()
            .into_iter()
            .flat_map(Map::keys);
        for key in keys.filter(|key| key.starts_with(ROUTER_ANNOTATION)) {
            source.annotation(key).reject("for a router ID, set routers[].id in an FRRConfiguration that selects only this node");
        }
    }
}

fn instance<'a>(
    out: &mut Output<'a>,
    source: &'a Source,
    nodes: &Value,
    [instances, peers]: [&str; 2],
    translate: impl Fn(&Field<'a>, &Field<'a>) -> Option<Peer<'a>>,
) {
    let instances = source.spec().get(instances).items();
    let Some((first, others)) = instances.split_first() else {
        return;
    };
    for other in others {
        other.reject("FRR has one instance per VRF; add its peers to the first one, with localASN");
    }
    first.get("name").take();
    first.get("localPort").take_if(179);
    let Some(asn) = first.get("localASN").asn() else {
        return first.reject("the instance is left out, because its AS number is unknown");
    };
    let mut groups: BTreeMap<bool, Vec<_>> = BTreeMap::new();
    for field in first.get(peers).items() {
        let Some(peer) = translate(first, &field) else {
            field.reject("the peer is left out, because its address or AS number is unknown");
            continue;
        };
        let speakers = (asn, std::slice::from_ref(nodes));
        let name = peer.services.first().and_then(|_| {
            out.objects
                .add_peer(&field, source.name(), speakers, &peer.neighbor)
        });
        for (services, name) in peer.services.into_iter().zip(name.iter().cycle()) {
            let (_, names) = out
                .services
                .entry(services.0.identity())
                .or_insert((services, BTreeSet::new()));
            names.insert(name.clone());
        }
        groups
            .entry(peer.has_pods)
            .or_default()
            .push(peer.neighbor.0);
    }
    for (has_pods, neighbors) in groups.into_iter().rev() {
        if !has_pods {
            first.get(peers).note(
                "some peers get no pod subnets from Cilium, so no RouteAdvertisements selects them",
            );
        }
        let mut router = Map::from_iter([("asn".to_owned(), asn.into())]);
        let id = first.get("routerID");
        router.extend(id.is_set().then(|| ("id".to_owned(), id.take().clone())));
        router.insert("neighbors".to_owned(), neighbors.into());
        out.objects
            .add(first, source.name(), nodes, &router.into(), has_pods);
    }
}

/// The neighbor, and its address family as Cilium names it.
fn identify(peer: &Field<'_>) -> Option<(Neighbor, &'static str)> {
    peer.get("autoDiscovery")
        .reject_if_set("give the router's address, or the interface of an unnumbered session");
    let address: IpAddr = peer.get("peerAddress").parse("an IP address", |value| {
        value.as_str()?.split('/').next()?.parse().ok()
    })?;
    let (mut out, asn) = (Neighbor::default(), peer.get("peerASN"));
    out.set("address", Some(address.to_string()));
    if !asn.is_set() || asn.take() == 0 {
        asn.note("any AS becomes dynamicASN: external; use internal for iBGP");
        out.set("dynamicASN", Some("external"));
    } else {
        out.set("asn", Some(asn.asn()?));
    }
    Some((out, if address.is_ipv4() { "ipv4" } else { "ipv6" }))
}

/// The settings that both APIs have, in different places.
fn session(
    out: &mut Neighbor,
    config: &Field<'_>,
    timers: &Field<'_>,
    port: &Field<'_>,
    hops: &Field<'_>,
) {
    for (from, to, default) in [
        ("holdTimeSeconds", "holdTime", Some(90)),
        ("keepAliveTimeSeconds", "keepaliveTime", Some(30)),
        ("connectRetryTimeSeconds", "connectTime", None),
    ] {
        out.set(
            to,
            timers
                .get(from)
                .number(1..=65_535)
                .or(default)
                .map(|seconds| format!("{seconds}s")),
        );
    }
    out.set("port", port.number(1..=65_535));
    if hops.number(1..=255).is_some_and(|hops| hops > 1) {
        hops.note("ebgpMultiHop allows 255 hops");
        out.set("ebgpMultiHop", Some(true));
    }
    let restart = config.get("gracefulRestart");
    out.set(
        "enableGracefulRestart",
        restart.get("enabled").flag().then_some(true),
    );
    restart.get("restartTimeSeconds").take_if(120);
    let secret = config.get("authSecretRef");
    if let Some(name) = secret
        .is_set()
        .then(|| secret.parse("the name of a Secret", Value::as_str))
        .flatten()
    {
        out.set_secret(&secret, name);
    }
}

/// The entries of `families` that a session to an address of the family `afi` carries.
fn families<'a>(config: &Field<'a>, afi: &str) -> Vec<Field<'a>> {
    let mut all = config.get("families").items();
    all.retain(|family| {
        let is_carried = family.get("afi").take() == afi && family.get("safi").take() == "unicast";
        if !is_carried {
            family.reject(&format!("a session with an {afi} address carries only {afi} unicast; use one neighbor for each family"));
        }
        is_carried
    });
    all
}

fn policy_peer<'a>(router: &Field<'a>, peer: &Field<'a>) -> Option<Peer<'a>> {
    let selector = router.get("serviceSelector");
    let services = cilium_services::selected(&selector, &router.get("serviceAdvertisements"));
    let has_pods = router.get("exportPodCIDR").flag();
    let (mut out, afi) = identify(peer)?;
    session(
        &mut out,
        peer,
        peer,
        &peer.get("peerPort"),
        &peer.get("eBGPMultihopTTL"),
    );
    let is_carried = !peer.get("families").is_set() || !families(peer, afi).is_empty();
    Some(Peer {
        neighbor: out,
        has_pods: has_pods && is_carried,
        services: Vec::from_iter(services.filter(|_| is_carried).map(|spec| (selector, spec))),
    })
}

fn configured_peer<'a>(referable: &Referable<'a>, peer: &Field<'a>) -> Option<Peer<'a>> {
    peer.get("name").take();
    let (neighbor, afi) = identify(peer)?;
    let mut out = Peer {
        neighbor,
        ..Peer::default()
    };
    let set_source = |out: &mut Peer<'_>, field: Field<'_>| {
        out.neighbor.set(
            "sourceaddress",
            field.is_set().then(|| field.take().clone()),
        )
    };
    let reference = peer.get("peerConfigRef");
    reference.get("group").take_if(GROUP);
    reference.get("kind").take_if("CiliumBGPPeerConfig");
    let name = reference.get("name").take().as_str().unwrap_or_default();
    let Some(config) = referable.configs.get(name).map(|source| source.spec()) else {
        reference.reject_if_set(&format!(
            "the input has no CiliumBGPPeerConfig {name:?}; add it with -f"
        ));
        set_source(&mut out, peer.get("localAddress"));
        return Some(out);
    };
    let transport = config.get("transport");
    session(
        &mut out.neighbor,
        &config,
        &config.get("timers"),
        &transport.get("peerPort"),
        &config.get("ebgpMultihop"),
    );
    set_source(&mut out, transport.get("sourceInterface"));
    set_source(&mut out, peer.get("localAddress"));
    for family in families(&config, afi) {
        for entry in advertisements(referable, &family.get("advertisements")) {
            match entry.get("advertisementType").take().as_str() {
                Some("PodCIDR") => out.has_pods = true,
                Some("Service") => match cilium_services::advertisement(&entry) {
                    Some(spec) => out.services.push((entry, spec)),
                    None => entry
                        .reject("it has no selector that MetalLB can use, or no LoadBalancerIP"),
                },
                other => entry.reject(&format!(
                    "advertisementType {:?} is not supported; allowed: PodCIDR, Service",
                    other.unwrap_or_default()
                )),
            }
        }
    }
    Some(out)
}

/// The entries of the CiliumBGPAdvertisements that a selector matches. An absent selector matches none.
fn advertisements<'a>(referable: &Referable<'a>, field: &Field<'_>) -> Vec<Field<'a>> {
    let Some(selector) = field
        .is_set()
        .then(|| field.parse("a label selector", index::selector))
        .flatten()
    else {
        return Vec::new();
    };
    let selected = referable.advertisements.select(&selector).into_iter();
    let entries =
        Vec::from_iter(selected.flat_map(|source| source.spec().get("advertisements").items()));
    if entries.is_empty() {
        field.reject("it selects no CiliumBGPAdvertisement in the input; add one with -f");
    }
    entries
}
