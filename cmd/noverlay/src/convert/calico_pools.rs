//! Translates Calico's IPPools, and the Service ranges of its BGPConfiguration.

use std::collections::BTreeMap;

use model::Prefix;
use serde_json::{Value, json};

use super::foreign::{Field, Source, of_kind};
use super::translation::{Neighbor, Translation};

fn is_for(spec: &Field<'_>, purpose: &str) -> bool {
    let uses = spec
        .get("allowedUses")
        .take()
        .as_array()
        .filter(|uses| !uses.is_empty());
    uses.map_or(purpose == "Workload", |uses| uses.contains(&purpose.into()))
}

fn pools<'a>(sources: &'a [Source], purpose: &'a str) -> impl Iterator<Item = &'a Source> {
    of_kind(sources, "IPPool").filter(move |source| is_for(&source.spec(), purpose))
}

/// Whether Calico sends the pod subnets to its peers.
pub(super) fn exports_pods(sources: &[Source]) -> bool {
    let (mut hidden, mut has_exported) = (Vec::new(), false);
    for spec in pools(sources, "Workload").map(Source::spec) {
        for key in ["cidr", "blockSize", "ipipMode", "vxlanMode", "disabled"] {
            spec.get(key).take();
        }
        spec.get("nodeSelector").take_if("all()");
        spec.get("assignmentMode").take_if("Automatic");
        let snat = if spec.get("natOutgoing").flag() {
            "enabled"
        } else {
            "disabled"
        };
        spec.note(&format!("in the configuration file, set [default] cluster-subnets and transport, and [no-overlay] outbound-snat = {snat}"));
        let field = spec.get("disableBGPExport");
        if field.flag() {
            hidden.push(field);
        } else {
            has_exported = true;
        }
    }
    for field in &hidden {
        if has_exported {
            field.reject("a RouteAdvertisements covers all ranges of the pod network; filter this one on the routers");
        } else {
            field.note("the peers get no pod subnets, so there is no RouteAdvertisements");
        }
    }
    has_exported || hidden.is_empty()
}

/// Adds MetalLB's pools. Returns the names of those that Calico advertises.
pub(super) fn load_balancers(
    out: &mut Translation,
    sources: &[Source],
    ranges: &[Field<'_>],
) -> Vec<String> {
    let mut known = add_pools(out, sources);
    let mut advertised = Vec::new();
    for field in ranges.iter().map(|range| range.get("cidr")) {
        let Some(range) = field.prefix() else {
            continue;
        };
        let overlapping = Vec::from_iter(known.iter().filter(|(cidr, ..)| cidr.overlaps(&range)));
        if let Some((cidr, ..)) = overlapping.iter().find(|(cidr, ..)| !range.contains(cidr)) {
            field.reject(&format!(
                "it is only a part of the pool {cidr}, and MetalLB advertises whole pools"
            ));
            continue;
        }
        field.note("MetalLB advertises each Service's address instead of the range, so the routers must accept host routes");
        advertised.extend(
            overlapping
                .iter()
                .filter(|(.., is_exported)| *is_exported)
                .map(|(_, name, _)| name.clone()),
        );
        if overlapping.is_empty() {
            let name = out.add_pool(
                &field,
                &label(range),
                &[range.to_string()],
                true,
                &Value::Null,
            );
            field.note(&format!("if MetalLB already has a pool with these addresses, put its name into the BGPAdvertisement instead of {name}"));
            advertised.push(name.clone());
            known.push((range, name, true));
        }
    }
    advertised.sort();
    advertised.dedup();
    advertised
}

fn label(range: Prefix) -> String {
    range.to_string().replace(['.', ':', '/'], "-")
}

/// Returns each pool's range and name, and whether Calico exports it.
fn add_pools(out: &mut Translation, sources: &[Source]) -> Vec<(Prefix, String, bool)> {
    let mut known = Vec::new();
    for source in pools(sources, "LoadBalancer") {
        let spec = source.spec();
        let Some(cidr) = spec.get("cidr").prefix() else {
            continue;
        };
        for key in ["blockSize", "natOutgoing"] {
            spec.get(key).take();
        }
        for (key, default) in [
            ("ipipMode", "Never"),
            ("vxlanMode", "Never"),
            ("nodeSelector", "all()"),
            ("assignmentMode", "Automatic"),
            ("assignmentMode", "Manual"),
        ] {
            spec.get(key).take_if(default);
        }
        let is_automatic =
            !spec.get("disabled").flag() && spec.get("assignmentMode").value != "Manual";
        let name = out.add_pool(
            &spec,
            source.name(),
            &[cidr.to_string()],
            is_automatic,
            &Value::Null,
        );
        known.push((cidr, name, !spec.get("disableBGPExport").flag()));
    }
    known
}

/// One session of the nodes with one AS number.
struct Session<'a> {
    source: Field<'a>,
    name: &'a str,
    neighbor: Neighbor,
    nodes: Vec<Value>,
}

/// The peers that get Service addresses, by the router's address and the nodes' AS number.
/// MetalLB refuses two BGPPeers for one router on a node, so equal sessions are merged.
#[derive(Default)]
pub(super) struct Speakers<'a>(BTreeMap<(String, u32), Vec<Session<'a>>>);

impl<'a> Speakers<'a> {
    pub(super) fn add(
        &mut self,
        source: &Field<'a>,
        name: &'a str,
        (asn, nodes): (u32, Vec<Value>),
        neighbor: &Neighbor,
    ) {
        // A filter may withhold these addresses.
        if !source.get("filters").items().is_empty() {
            return;
        }
        let address = neighbor
            .0
            .get("address")
            .map(Value::to_string)
            .unwrap_or_default();
        let sessions = self.0.entry((address, asn)).or_default();
        match sessions.iter_mut().find(|one| one.neighbor.0 == neighbor.0) {
            Some(equal) => equal.nodes.extend(nodes),
            None => sessions.push(Session {
                source: source.clone(),
                name,
                neighbor: Neighbor(neighbor.0.clone()),
                nodes,
            }),
        }
    }

    pub(super) fn advertise(self, out: &mut Translation, field: &Field<'_>, pools: &[String]) {
        let mut peers = Vec::new();
        for ((_, asn), sessions) in self.0 {
            for one in &sessions {
                if sessions.len() > 1 {
                    one.source.get("peerIP").reject("another BGPPeer has other settings for this router; let only one of them select each node");
                }
                peers.extend(out.add_peer(&one.source, one.name, (asn, &one.nodes), &one.neighbor));
            }
        }
        if peers.is_empty() {
            return field.reject("the input has no BGPPeer without filters to advertise them to");
        }
        out.add_metallb(
            field,
            "BGPAdvertisement",
            "services",
            json!({"ipAddressPools": pools, "peers": peers}),
        );
    }
}
