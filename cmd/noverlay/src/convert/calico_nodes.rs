//! Calico's settings for single nodes. They are in Calico's own Node, or in annotations of the Kubernetes Node.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::foreign::{Field, Source, group, of_kind};
use super::index::{self, Index};

const HOSTNAME: &str = "kubernetes.io/hostname";
const AS_NUMBER: &str = "projectcalico.org/ASNumber";
const REFLECTOR: &str = "projectcalico.org/RouteReflectorClusterID";
/// Labels that only Calico's selectors see.
const LABELS: &str = "projectcalico.org/labels";
pub(super) const ANNOTATIONS: [&str; 3] = [AS_NUMBER, REFLECTOR, LABELS];

/// A node whose AS number differs from the cluster's.
#[derive(Clone)]
struct Exception<'a> {
    hostname: String,
    asn: u32,
    field: Field<'a>,
}

pub(super) struct Nodes<'a> {
    default_as: u32,
    by_name: BTreeMap<&'a str, Exception<'a>>,
    /// Those with the hostname label, whose other labels are then complete too.
    labelled: Index<Exception<'a>>,
    unlabelled: Vec<Exception<'a>>,
    /// The hostnames of the exceptions that a peer has selected.
    selected: BTreeSet<String>,
}

impl<'a> Nodes<'a> {
    pub(super) fn read(sources: &'a [Source], default_as: u32, has_mesh: bool) -> Self {
        let (mut by_name, mut labelled, mut unlabelled) = (BTreeMap::new(), Vec::new(), Vec::new());
        for source in of_kind(sources, "Node") {
            let field = as_number(source);
            let Some(asn) = field
                .is_set()
                .then(|| field.asn())
                .flatten()
                .filter(|asn| *asn != default_as)
            else {
                continue;
            };
            if has_mesh {
                field.reject("all nodes of a managed mesh have one AS number; peer with routers instead (docs/racks.md)");
            }
            let labels = source.labels();
            let hostname = labels
                .get(HOSTNAME)
                .map_or(source.name(), String::as_str)
                .to_owned();
            let exception = Exception {
                hostname,
                asn,
                field,
            };
            if let Some(earlier) = by_name
                .insert(source.name(), exception.clone())
                .filter(|earlier| earlier.asn != asn)
            {
                earlier
                    .field
                    .reject(&format!("another object gives this node AS {asn}"));
            }
            if labels.contains_key(HOSTNAME) {
                labelled.push((labels, exception));
            } else {
                unlabelled.push(exception);
            }
        }
        Self {
            default_as,
            by_name,
            labelled: Index::new(labelled),
            unlabelled,
            selected: BTreeSet::new(),
        }
    }

    /// The AS number and the selector of one node.
    pub(super) fn named(&mut self, name: &str) -> (u32, Value) {
        let found = self.by_name.get(name);
        self.selected
            .extend(found.map(|node| node.hostname.clone()));
        let (asn, hostname) =
            found.map_or((self.default_as, name), |node| (node.asn, &node.hostname));
        (asn, json!({"matchLabels": {HOSTNAME: hostname}}))
    }

    /// Divides a selector into one for each AS number of its nodes. The cluster's AS number also covers future nodes.
    pub(super) fn divide(&mut self, selector: &Value) -> Vec<(u32, Value)> {
        let known = index::selector(selector).map(|selector| self.labelled.select(&selector));
        let mut groups: BTreeMap<u32, BTreeSet<&str>> = BTreeMap::new();
        for node in known.into_iter().flatten().chain(&self.unlabelled) {
            groups.entry(node.asn).or_default().insert(&node.hostname);
            self.selected.insert(node.hostname.clone());
        }
        if groups.is_empty() {
            return vec![(self.default_as, selector.clone())];
        }
        let narrowed = |operator: &str, hostnames: &BTreeSet<&str>| {
            let mut terms = selector
                .get("matchExpressions")
                .and_then(Value::as_array)
                .cloned()
                .unwrap_or_default();
            terms.push(json!({"key": HOSTNAME, "operator": operator, "values": hostnames}));
            json!({"matchExpressions": terms})
        };
        let others = narrowed("NotIn", &groups.values().flatten().copied().collect());
        let own = groups
            .iter()
            .map(|(asn, hostnames)| (*asn, narrowed("In", hostnames)));
        std::iter::once((self.default_as, others))
            .chain(own)
            .collect()
    }

    pub(super) fn finish(self) {
        for node in self
            .by_name
            .values()
            .filter(|node| !self.selected.contains(&node.hostname))
        {
            node.field.reject("no translated BGPPeer selects this node");
        }
    }
}

/// Reports the node's other settings, and returns the field of its AS number.
fn as_number(source: &Source) -> Field<'_> {
    const REFLECTORS: &str = "[bgp-managed] topology = route-reflector chooses the reflectors";
    if group(&source.object).is_empty() {
        source.annotation(REFLECTOR).reject_if_set(REFLECTORS);
        let labels = source.annotation(LABELS);
        if labels.value != "{}" {
            labels.reject_if_set(
                "add these labels to the Node, because the selectors match only its own",
            );
        }
        return source.annotation(AS_NUMBER);
    }
    let (spec, bgp) = (source.spec(), source.spec().get("bgp"));
    bgp.get("routeReflectorClusterID").reject_if_set(REFLECTORS);
    // Calico writes these itself.
    for key in ["ipv4Address", "ipv6Address", "ipv4IPIPTunnelAddr"] {
        bgp.get(key).take();
    }
    for key in [
        "addresses",
        "orchRefs",
        "interfaces",
        "ipv4VXLANTunnelAddr",
        "vxlanTunnelMACAddr",
        "ipv6VXLANTunnelAddr",
        "vxlanTunnelMACAddrV6",
    ] {
        spec.get(key).take();
    }
    spec.get("wireguard")
        .reject_if_set("set [encryption] type = wireguard");
    bgp.get("asNumber")
}
