//! Advertises the addresses of nodes that only BGP leads to, so that one FRRConfiguration serves all of them.
//! In: a source with the annotation, and a node. Out: host prefixes, and text for FRR.
//! Invariant: without the annotation, generated objects stay as OVN-Kubernetes writes them.

use model::frr::FrrConfiguration;
use model::node::Node;
use model::{Family, Prefix};

pub(crate) const ANNOTATION: &str = "noverlay.io/advertise-node-address";

/// Why the source's annotation has no effect.
pub(super) fn problem(source: &FrrConfiguration, is_adopted: bool) -> Option<String> {
    match source.annotations.get(ANNOTATION)?.as_str() {
        // A rollback deletes the generated objects, which would disconnect the node.
        "true" if is_adopted => Some(format!(
            "annotation {ANNOTATION} is ignored; it needs [ovn] topology = build"
        )),
        "true" | "false" => None,
        other => Some(format!(
            "annotation {ANNOTATION}: {other:?} is ignored; allowed: true, false"
        )),
    }
}

/// The node's first InternalIP of each family, if the source asks for them.
pub(super) fn prefixes(source: &FrrConfiguration, node: &Node) -> Vec<Prefix> {
    if source
        .annotations
        .get(ANNOTATION)
        .is_none_or(|value| value != "true")
    {
        return Vec::new();
    }
    let first = |family| {
        node.internal_ips
            .iter()
            .find(|ip| Family::of(**ip) == family)
    };
    let addresses = Family::ALL.into_iter().filter_map(first);
    addresses.copied().map(Prefix::host).collect()
}

/// Makes these addresses the source of the host's traffic along BGP routes. The kernel would otherwise pick the address of a link,
/// which fails with that link, or of another interface, which the routers do not know.
pub(super) fn preferred_sources(addresses: &[Prefix]) -> String {
    let text = |address: &Prefix| {
        let name = format!("noverlay-node-address-{}", address.family().version());
        let ip = match address.family() {
            Family::V4 => "ip",
            Family::V6 => "ipv6",
        };
        let source = address.network();
        format!(
            "route-map {name} permit 1\n set src {source}\nexit\n{ip} protocol bgp route-map {name}\n"
        )
    };
    addresses.iter().map(text).collect()
}
