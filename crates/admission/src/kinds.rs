//! The kinds that noverlay reads, with their schemas.
//! Invariant: a kind is identified by its API group and its name together.

use std::sync::OnceLock;

use api::cluster_user_defined_network::ClusterUserDefinedNetwork;
use api::egress_firewall::EgressFirewall;
use api::egress_ip::EgressIP;
use api::egress_qos::EgressQoS;
use api::egress_service::EgressService;
use api::frr_configuration::FRRConfiguration;
use api::nad::NetworkAttachmentDefinition;
use api::operator_network::Network;
use api::route_advertisements::RouteAdvertisements;
use api::user_defined_network::UserDefinedNetwork;
use api::vtep::VTEP;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Node, Secret};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{Cause, Violation};

/// A kind that has a schema here.
#[derive(Debug)]
pub struct Kind {
    /// For example `RouteAdvertisements`.
    pub name: &'static str,
    /// The only version that is served, with its group.
    pub api_version: &'static str,
    /// Whether objects have a namespace.
    pub namespaced: bool,
    source: Source,
    decode: fn(&Value) -> Option<Violation>,
    schema: OnceLock<Value>,
}

#[derive(Debug)]
enum Source {
    BuiltIn(fn() -> Value),
    Crd(&'static str),
}

macro_rules! kind {
    ($type:ident, $api_version:literal, namespaced: $namespaced:literal, crd: $file:literal) => {
        kind!(
            $type,
            $api_version,
            $namespaced,
            Source::Crd(include_str!(concat!("../../../manifests/crds/", $file)))
        )
    };
    ($type:ident, namespaced: $namespaced:literal) => {
        kind!($type, "v1", $namespaced, Source::BuiltIn(built_in::<$type>))
    };
    ($type:ident, $api_version:literal, $namespaced:literal, $source:expr) => {
        Kind {
            name: stringify!($type),
            api_version: $api_version,
            namespaced: $namespaced,
            source: $source,
            decode: decode::<$type>,
            schema: OnceLock::new(),
        }
    };
}

pub(crate) static KINDS: [Kind; 16] = [
    kind!(Node, namespaced: false),
    kind!(Namespace, namespaced: false),
    kind!(ConfigMap, namespaced: true),
    kind!(Secret, namespaced: true),
    kind!(FRRConfiguration, "frrk8s.metallb.io/v1beta1", namespaced: true, crd: "frrk8s.metallb.io_frrconfigurations.yaml"),
    kind!(RouteAdvertisements, "k8s.ovn.org/v1", namespaced: false, crd: "k8s.ovn.org_routeadvertisements.yaml"),
    kind!(ClusterUserDefinedNetwork, "k8s.ovn.org/v1", namespaced: false, crd: "k8s.ovn.org_clusteruserdefinednetworks.yaml"),
    kind!(UserDefinedNetwork, "k8s.ovn.org/v1", namespaced: true, crd: "k8s.ovn.org_userdefinednetworks.yaml"),
    kind!(EgressIP, "k8s.ovn.org/v1", namespaced: false, crd: "k8s.ovn.org_egressips.yaml"),
    kind!(NetworkAttachmentDefinition, "k8s.cni.cncf.io/v1", namespaced: true, crd: "k8s.cni.cncf.io_network-attachment-definitions.yaml"),
    kind!(Network, "operator.openshift.io/v1", namespaced: false, crd: "operator.openshift.io_networks.yaml"),
    kind!(EgressFirewall, "k8s.ovn.org/v1", namespaced: true, crd: "k8s.ovn.org_egressfirewalls.yaml"),
    kind!(EgressQoS, "k8s.ovn.org/v1", namespaced: true, crd: "k8s.ovn.org_egressqoses.yaml"),
    kind!(VTEP, "k8s.ovn.org/v1", namespaced: false, crd: "k8s.ovn.org_vteps.yaml"),
    kind!(EgressService, "k8s.ovn.org/v1", namespaced: true, crd: "k8s.ovn.org_egressservices.yaml"),
    kind!(
        NetworkPolicy,
        "networking.k8s.io/v1",
        true,
        Source::BuiltIn(built_in::<NetworkPolicy>)
    ),
];

fn group(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

/// The names that kubectl accepts in addition to a kind and its plural.
const ALIASES: [(&str, &str); 10] = [
    ("Node", "no"),
    ("Namespace", "ns"),
    ("ConfigMap", "cm"),
    ("RouteAdvertisements", "ra"),
    ("ClusterUserDefinedNetwork", "cudn"),
    ("UserDefinedNetwork", "udn"),
    ("EgressIP", "eip"),
    ("NetworkPolicy", "netpol"),
    ("NetworkPolicy", "networkpolicies"),
    ("NetworkAttachmentDefinition", "net-attach-def"),
];

impl Kind {
    /// All kinds that have a schema here.
    #[must_use]
    pub fn all() -> &'static [Self] {
        &KINDS
    }

    /// The kind for an argument of kubectl, such as `nodes`, `ra` or `egressips.v1.k8s.ovn.org`.
    #[must_use]
    pub fn of_resource(resource: &str) -> Option<&'static Self> {
        let resource = resource.to_ascii_lowercase();
        let (name, api) = resource.split_once('.').unwrap_or((&resource, ""));
        KINDS.iter().find(|kind| {
            let (group, version) = kind
                .api_version
                .split_once('/')
                .unwrap_or(("", kind.api_version));
            kind.is_called(name)
                && (group.starts_with(api) || format!("{version}.{group}").starts_with(api))
        })
    }

    /// `name` is in lower case.
    fn is_called(&self, name: &str) -> bool {
        let singular = name.trim_end_matches('s').replace('-', "");
        self.name
            .trim_end_matches('s')
            .eq_ignore_ascii_case(&singular)
            || ALIASES.contains(&(self.name, name))
    }

    /// The kind that an object is meant to have, even if its `kind` or `apiVersion` is misspelled.
    #[must_use]
    pub fn intended(object: &Value) -> Option<&'static Self> {
        let text = |key: &str| {
            object
                .get(key)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_ascii_lowercase()
        };
        let (name, version) = (text("kind"), text("apiVersion"));
        let is_near = |a: &str, b: &str, edits: usize| {
            a.len().abs_diff(b.len()) <= edits && strsim::osa_distance(a, b) <= edits
        };
        let has_group = |kind: &Self| match (group(kind.api_version), group(&version)) {
            (_, "") => true,
            ("", given) => given == "core",
            (ours, given) => is_near(ours, given, 3) || ours.ends_with(given),
        };
        // More edits would match real kinds: Pod is 2 from Node, and FRRK8sConfiguration 3 from FRRConfiguration.
        let is_misspelled = |kind: &Self| {
            let ours = kind.name.to_ascii_lowercase();
            is_near(&ours, &name, if ours.len() > 8 { 2 } else { 1 })
                || (name.len() > 6 && ours.starts_with(&name))
        };
        KINDS
            .iter()
            .find(|kind| (kind.is_called(&name) || is_misspelled(kind)) && has_group(kind))
    }

    /// The kind with this name, whatever the API group of the object is.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        KINDS.iter().find(|kind| kind.name == name)
    }

    /// The kind of an object, or `None` if it belongs to another API.
    ///
    /// # Errors
    /// If the object is meant to be of a known kind, but its `kind` or `apiVersion` is missing or misspelled.
    pub fn of(object: &Value) -> Result<Option<&'static Self>, String> {
        let text = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or_default();
        let (name, version) = (text("kind"), text("apiVersion"));
        let Some(kind) = Self::intended(object) else {
            return Ok(None);
        };
        let wanted = kind.api_version;
        if name != kind.name {
            Err(format!("unknown kind {name:?}; use {}", kind.name))
        } else if version.is_empty() {
            Err(format!("{name} without apiVersion; use {wanted}"))
        } else if version != wanted {
            Err(format!("unknown apiVersion {version:?}; use {wanted}"))
        } else {
            Ok(Some(kind))
        }
    }

    /// Whether Kubernetes itself defines the kind.
    #[must_use]
    pub fn is_built_in(&self) -> bool {
        matches!(self.source, Source::BuiltIn(_))
    }

    pub(crate) fn schema(&self) -> &Value {
        self.schema.get_or_init(|| match self.source {
            Source::BuiltIn(schema) => schema(),
            Source::Crd(text) => {
                let mut schema = of_crd(text).unwrap_or_default();
                // Most clusters have this CRD from Multus, which allows an object without `spec`.
                if self.name == "NetworkAttachmentDefinition"
                    && let Some(fields) = schema.as_object_mut()
                {
                    fields.remove("required");
                }
                schema
            }
        })
    }

    /// Why noverlay's own type cannot hold the object.
    pub(crate) fn decode(&self, object: &Value) -> Option<Violation> {
        if self.is_built_in() || object.get("spec").is_some() {
            (self.decode)(object)
        } else {
            None
        }
    }
}

fn decode<T: DeserializeOwned>(object: &Value) -> Option<Violation> {
    let error = serde_path_to_error::deserialize::<_, T>(object).err()?;
    let field = error.path().to_string();
    let message = if crate::violation::is_secret(&field) {
        "the value cannot be decoded; the data of a Secret must be base64".to_owned()
    } else {
        error.inner().to_string()
    };
    Some(Violation::new(
        Cause::Type,
        field.trim_start_matches('.'),
        message,
    ))
}

fn built_in<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::default().with(|settings| settings.inline_subschemas = true);
    let mut schema = settings
        .into_generator()
        .into_root_schema_for::<T>()
        .to_value();
    remove_required(&mut schema);
    schema
}

/// The API server does not enforce the `required` lists that it publishes for its own kinds.
fn remove_required(schema: &mut Value) {
    if let Value::Object(map) = schema {
        map.retain(|key, value| key != "required" || !value.is_array());
        map.values_mut().for_each(remove_required);
    }
}

/// The schema of a CRD, with the fields that every object has. A test checks that every shipped CRD has one.
fn of_crd(text: &str) -> Option<Value> {
    let file = input::File {
        name: String::new(),
        text: text.to_owned(),
    };
    let mut crd = file.documents().ok()?.objects().next()?.ok()?.value;
    let mut schema = crd
        .pointer_mut("/spec/versions/0/schema/openAPIV3Schema")?
        .take();
    let properties = schema.get_mut("properties")?.as_object_mut()?;
    let fields = [
        ("apiVersion", json!({"type": "string"})),
        ("kind", json!({"type": "string"})),
        ("metadata", built_in::<ObjectMeta>()),
        ("status", json!({})),
    ];
    properties.extend(fields.map(|(key, schema)| (key.to_owned(), schema)));
    Some(schema)
}
