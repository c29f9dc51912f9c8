//! Builds the FRRConfigurations, the RouteAdvertisements and MetalLB's objects of a translation.
//! Invariant: every object has its own name, and every FRRConfiguration passes the API server's validation.

use std::collections::BTreeSet;

use admission::{Kind, Validator};
use serde_json::{Map, Value, json};

use super::foreign::Field;
use crate::snapshot::DEFAULT_FRR_NAMESPACE;

/// The label of the FRRConfigurations whose neighbors get the pod subnets.
const LABEL: &str = "noverlay.io/pod-routes";
const METALLB_NAMESPACE: &str = "metallb-system";
/// The fields of a neighbor, and those of MetalLB's BGPPeer. The two must agree, because frr-agent merges them.
const SESSION: [(&str, &str); 11] = [
    ("address", "peerAddress"),
    ("asn", "peerASN"),
    ("dynamicASN", "dynamicASN"),
    ("localASN", "localASN"),
    ("port", "peerPort"),
    ("sourceaddress", "sourceAddress"),
    ("holdTime", "holdTime"),
    ("keepaliveTime", "keepaliveTime"),
    ("connectTime", "connectTime"),
    ("ebgpMultiHop", "ebgpMultiHop"),
    ("enableGracefulRestart", "enableGracefulRestart"),
];

/// An entry of `neighbors`.
#[derive(Default)]
pub(super) struct Neighbor(pub(super) Map<String, Value>);

impl Neighbor {
    pub(super) fn set(&mut self, key: &str, value: Option<impl Into<Value>>) {
        self.0
            .extend(value.map(|value| (key.to_owned(), value.into())));
    }

    /// `field` refers to the old password.
    pub(super) fn set_secret(&mut self, field: &Field<'_>, name: &str) {
        field.note(&format!("create the Secret {DEFAULT_FRR_NAMESPACE}/{name} with the type kubernetes.io/basic-auth, and this password in the key password"));
        self.set("passwordSecret", Some(json!({"name": name})));
    }
}

pub(super) struct Translation {
    /// `calico` or `cilium`.
    origin: &'static str,
    objects: Vec<Value>,
    /// The kinds and names of the objects.
    names: BTreeSet<(&'static str, String)>,
    has_pods: bool,
    validator: Validator,
}

impl Translation {
    pub(super) fn new(origin: &'static str) -> Self {
        Self {
            origin,
            objects: Vec::new(),
            names: BTreeSet::new(),
            has_pods: false,
            validator: Validator::default(),
        }
    }

    fn unique(&mut self, kind: &'static str, name: &str) -> String {
        let mut name = format!("{}-{name}", self.origin);
        while !self.names.insert((kind, name.clone())) {
            name += &format!("-{}", self.names.len());
        }
        name
    }

    /// Adds one of MetalLB's objects, and returns its name.
    pub(super) fn add_metallb(
        &mut self,
        source: &Field<'_>,
        kind: &'static str,
        name: &str,
        spec: Value,
    ) -> String {
        let name = self.unique(kind, name);
        if kind != "BGPPeer" {
            source.note(&format!(
                "the {kind} {name} needs MetalLB (docs/metallb.md)"
            ));
        }
        let version = if kind == "BGPPeer" {
            "metallb.io/v1beta2"
        } else {
            "metallb.io/v1beta1"
        };
        let metadata = json!({"name": name, "namespace": METALLB_NAMESPACE});
        let fields = [
            ("apiVersion", version.into()),
            ("kind", kind.into()),
            ("metadata", metadata),
            ("spec", spec),
        ];
        self.objects.push(Value::from_iter(fields));
        name
    }

    /// `allocation` is a `serviceAllocation`, or null.
    pub(super) fn add_pool(
        &mut self,
        source: &Field<'_>,
        name: &str,
        addresses: &[String],
        is_automatic: bool,
        allocation: &Value,
    ) -> String {
        let mut spec = Map::from_iter([("addresses".to_owned(), addresses.into())]);
        spec.extend((!is_automatic).then(|| ("autoAssign".to_owned(), false.into())));
        spec.extend(
            (!allocation.is_null()).then(|| ("serviceAllocation".to_owned(), allocation.clone())),
        );
        self.add_metallb(source, "IPAddressPool", name, spec.into())
    }

    /// Adds MetalLB's BGPPeer for a neighbor of the nodes with this AS number and these selectors. Returns its name.
    pub(super) fn add_peer(
        &mut self,
        source: &Field<'_>,
        name: &str,
        (asn, nodes): (u32, &[Value]),
        neighbor: &Neighbor,
    ) -> Option<String> {
        let interface = neighbor.0.get("sourceaddress").and_then(Value::as_str);
        if let Some(interface) = interface.filter(|text| text.parse::<std::net::IpAddr>().is_err())
        {
            source.reject(&format!("the peer gets no Service addresses, because MetalLB cannot take its source address from the interface {interface}"));
            return None;
        }
        let mut spec = Map::from_iter([("myASN".to_owned(), asn.into())]);
        spec.extend(
            SESSION
                .iter()
                .filter_map(|(from, to)| Some(((*to).to_owned(), neighbor.0.get(*from)?.clone()))),
        );
        if !nodes.contains(&json!({})) {
            spec.insert("nodeSelectors".to_owned(), nodes.into());
        }
        if let Some(secret) = neighbor
            .0
            .get("passwordSecret")
            .and_then(|secret| secret.get("name")?.as_str())
        {
            source.note(&format!(
                "also create the Secret {secret} in the namespace {METALLB_NAMESPACE}"
            ));
            spec.insert(
                "passwordSecret".to_owned(),
                json!({"name": secret, "namespace": METALLB_NAMESPACE}),
            );
        }
        Some(self.add_metallb(source, "BGPPeer", name, spec.into()))
    }

    /// Adds an FRRConfiguration with one router. If it is invalid, `source` gets the message.
    pub(super) fn add(
        &mut self,
        source: &Field<'_>,
        name: &str,
        nodes: &Value,
        router: &Value,
        has_pods: bool,
    ) {
        let name = self.unique(offline::kind::FRR, name);
        let labels = Map::from_iter(has_pods.then(|| (LABEL.to_owned(), self.origin.into())));
        let object = json!({
            "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": offline::kind::FRR,
            "metadata": {"name": name, "namespace": DEFAULT_FRR_NAMESPACE, "labels": labels},
            "spec": {"nodeSelector": nodes, "bgp": {"routers": [router]}},
        });
        let violations = Kind::named(offline::kind::FRR)
            .map(|kind| self.validator.review(kind, &mut object.clone(), None));
        let mut errors = Vec::from_iter(violations.iter().flatten().map(ToString::to_string));
        let decoded = api::decode_source(
            model::ObjectKey::new(DEFAULT_FRR_NAMESPACE, name),
            api::read_source(&object),
        );
        errors.extend(
            decoded
                .object
                .err()
                .into_iter()
                .flatten()
                .map(|problem| problem.message),
        );
        if let Some(error) = errors.first() {
            return source.reject(&format!("its FRRConfiguration would be invalid: {error}"));
        }
        self.has_pods |= has_pods;
        self.objects.push(object);
    }

    pub(super) fn finish(mut self) -> Vec<Value> {
        if self.has_pods {
            self.objects.push(json!({
                "apiVersion": "k8s.ovn.org/v1", "kind": offline::kind::RA, "metadata": {"name": self.origin},
                "spec": {
                    "advertisements": ["PodNetwork"], "nodeSelector": {},
                    "networkSelectors": [{"networkSelectionType": "DefaultNetwork"}],
                    "frrConfigurationSelector": {"matchLabels": {LABEL: self.origin}},
                },
            }));
        }
        self.objects
    }
}
