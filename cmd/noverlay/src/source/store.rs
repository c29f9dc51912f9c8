//! Lists one kind of object from a cluster or a bundle.
//! In: a kind. Out: its objects, reduced to the allowed fields, or why they cannot be read.
//! Invariant: an object that cannot be decoded is reported and does not affect the others.
//! Not here: HTTP (`cluster`), which kinds a command needs (`assemble`, `world`).

use anyhow::{Context, anyhow};
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

use super::cluster::Cluster;
use super::configuration::{self, Configuration};
use super::environment::{self, Survey};
use super::fields;
use crate::bundle::archive::Archive;
use crate::snapshot::{Kind, LEADER_LEASE, Malformed, NAMESPACE};

/// Where objects are read from.
pub(crate) enum Store {
    Cluster(Cluster),
    Bundle(Box<Archive>),
}

/// Receives the JSON text of each object.
pub(crate) type Visitor<'a> = &'a mut dyn FnMut(&RawValue) -> anyhow::Result<()>;

/// How a read ended, if it did not fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// With the API server's time, if it is known.
    Read(Option<Timestamp>),
    NotInstalled,
    /// With the API server's message.
    Denied(String),
}

impl Answer {
    /// Turns a denial into an error.
    pub(crate) fn permitted(self, kind: Kind) -> anyhow::Result<Self> {
        match self {
            Self::Denied(message) => Err(anyhow!("{message}").context(failure(kind))),
            Self::Read(_) | Self::NotInstalled => Ok(self),
        }
    }

    pub(crate) const fn time(&self) -> Option<Timestamp> {
        match self {
            Self::Read(time) => *time,
            Self::NotInstalled | Self::Denied(_) => None,
        }
    }
}

/// A list response whose objects are not parsed yet.
#[derive(Deserialize)]
pub(crate) struct Page<'a> {
    #[serde(default)]
    metadata: ListMetadata,
    #[serde(borrow, deserialize_with = "Option::deserialize")]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Default, Deserialize)]
struct ListMetadata {
    #[serde(rename = "continue")]
    next: Option<String>,
}

impl<'a> Page<'a> {
    pub(crate) fn items(&self) -> impl Iterator<Item = &'a RawValue> {
        self.items.iter().flatten().copied()
    }

    /// The token of the next page.
    pub(super) fn next(&self) -> Option<&str> {
        self.metadata.next.as_deref().filter(|t| !t.is_empty())
    }
}

/// The decoded objects of one kind.
pub(crate) struct List<K> {
    pub(crate) kind: Kind,
    pub(crate) answer: Answer,
    pub(crate) objects: Vec<K>,
    pub(crate) malformed: Vec<Malformed>,
}

impl Kind {
    /// `apiVersion` and `kind` of the objects.
    pub(crate) const fn type_meta(self) -> (&'static str, &'static str) {
        const FRR: &str = "frrk8s.metallb.io/v1beta1";
        const OVN: &str = "k8s.ovn.org/v1";
        match self {
            Self::Node => ("v1", "Node"),
            Self::NodeRoutes => ("noverlay.io/v1alpha1", "NodeRoutes"),
            Self::FrrNodeState => (FRR, "FRRNodeState"),
            Self::BgpSessionState => (FRR, "BGPSessionState"),
            Self::FrrConfiguration => (FRR, "FRRConfiguration"),
            Self::RouteAdvertisements => (OVN, "RouteAdvertisements"),
            Self::ClusterUserDefinedNetwork => (OVN, "ClusterUserDefinedNetwork"),
            Self::UserDefinedNetwork => (OVN, "UserDefinedNetwork"),
            Self::EgressIp => (OVN, "EgressIP"),
            Self::NetworkAttachmentDefinition => {
                ("k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition")
            }
            Self::Namespace => ("v1", "Namespace"),
            Self::DaemonPod | Self::Pod => ("v1", "Pod"),
            Self::Lease | Self::LeaderLease => ("coordination.k8s.io/v1", "Lease"),
            Self::Configuration | Self::FrrStartup | Self::OperatorSettings => ("v1", "ConfigMap"),
            Self::DaemonSet => ("apps/v1", "DaemonSet"),
            Self::Deployment => ("apps/v1", "Deployment"),
            Self::Webhook => (
                "admissionregistration.k8s.io/v1",
                "ValidatingWebhookConfiguration",
            ),
            Self::OperatorNetwork => ("operator.openshift.io/v1", "Network"),
            Self::NetworkPolicy => ("networking.k8s.io/v1", "NetworkPolicy"),
            Self::Service => ("v1", "Service"),
            Self::EndpointSlice => ("discovery.k8s.io/v1", "EndpointSlice"),
            Self::ClusterNetworkPolicy => {
                ("policy.networking.k8s.io/v1alpha2", "ClusterNetworkPolicy")
            }
            Self::AdminNetworkPolicy => ("policy.networking.k8s.io/v1alpha1", "AdminNetworkPolicy"),
            Self::BaselineAdminNetworkPolicy => (
                "policy.networking.k8s.io/v1alpha1",
                "BaselineAdminNetworkPolicy",
            ),
            Self::EgressFirewall => (OVN, "EgressFirewall"),
            Self::Vtep => (OVN, "VTEP"),
            Self::EgressQos => (OVN, "EgressQoS"),
            Self::EgressService => (OVN, "EgressService"),
        }
    }

    /// Whether commands work without the permission to read it.
    pub(crate) fn is_optional(self) -> bool {
        self >= Self::Lease
    }

    /// The URL path of the collection.
    pub(crate) fn path(self, namespace: Option<&str>) -> String {
        let (version, _) = self.type_meta();
        let root = if version == "v1" { "api" } else { "apis" };
        let namespace = namespace.map_or_else(String::new, |name| format!("namespaces/{name}/"));
        format!("/{root}/{version}/{namespace}{}", self.plural())
    }

    fn namespace(self) -> Option<&'static str> {
        let is_ours = matches!(
            self,
            Self::DaemonPod
                | Self::Lease
                | Self::LeaderLease
                | Self::Configuration
                | Self::OperatorSettings
        );
        is_ours.then_some(NAMESPACE)
    }

    /// The name, if a single object is read.
    fn name(self) -> Option<&'static str> {
        let named = [
            (Self::LeaderLease, LEADER_LEASE),
            (Self::OperatorNetwork, "cluster"),
            (Self::OperatorSettings, "noverlay-operator"),
        ];
        let found = named.into_iter().find(|(kind, _)| *kind == self);
        found.map(|(_, name)| name)
    }

    /// Whether it has many small objects in a large cluster. Leases must be current, and FRRNodeStates can be too large for one response.
    const fn is_per_node(self) -> bool {
        matches!(
            self,
            Self::Node | Self::NodeRoutes | Self::BgpSessionState | Self::DaemonPod
        )
    }

    /// A page has a few megabytes: small enough to hold one of every kind, large enough to need few round trips.
    pub(crate) fn page(self) -> ListParams {
        let limit = if matches!(self, Self::FrrNodeState | Self::FrrConfiguration) {
            100
        } else if matches!(self, Self::Node | Self::NodeRoutes | Self::DaemonPod) {
            250
        } else if matches!(self, Self::BgpSessionState | Self::Lease) {
            2000
        } else {
            500
        };
        ListParams::default().limit(limit)
    }
}

/// The start of the error for a failed read.
pub(crate) fn failure(kind: Kind) -> String {
    match kind.name() {
        Some(name) => format!("cannot get {}/{name}", kind.plural()),
        None => format!("cannot list {}", kind.plural()),
    }
}

impl Cluster {
    /// Visits the complete objects of a kind. `namespace` overrides the kind's own.
    pub(crate) async fn each(
        &self,
        kind: Kind,
        namespace: Option<&str>,
        visit: Visitor<'_>,
    ) -> anyhow::Result<Answer> {
        let path = kind.path(namespace.or(kind.namespace()));
        let answer = match kind.name() {
            Some(name) => self.get(&path, name, visit).await,
            None if kind.is_per_node() => self.list_cached(&path, kind.page(), visit).await,
            None => self.list(&path, kind.page(), visit).await,
        };
        answer.with_context(|| failure(kind))
    }
}

impl Store {
    /// Visits the objects of a kind. A bundle ignores `namespace`.
    pub(super) async fn each(
        &self,
        kind: Kind,
        namespace: Option<&str>,
        visit: Visitor<'_>,
    ) -> anyhow::Result<Answer> {
        match self {
            Self::Cluster(cluster) => cluster.each(kind, namespace, visit).await,
            Self::Bundle(archive) => archive.each(kind, visit),
        }
    }

    /// The allowed fields of the objects of a kind, decoded.
    pub(crate) async fn list<K: DeserializeOwned>(
        &self,
        kind: Kind,
        namespace: Option<&str>,
    ) -> anyhow::Result<List<K>> {
        let (mut objects, mut malformed) = (Vec::new(), Vec::new());
        let mut visit = |object: &RawValue| {
            let text = fields::reduce(kind, object)?;
            match serde_json::from_str(&text) {
                Ok(object) => objects.push(object),
                Err(_) => malformed.push(explain::<K>(kind, &text)),
            }
            Ok(())
        };
        let answer = self.each(kind, namespace, &mut visit).await?;
        Ok(List {
            kind,
            answer,
            objects,
            malformed,
        })
    }

    pub(crate) async fn configuration(&self) -> anyhow::Result<Configuration> {
        match self {
            Self::Cluster(cluster) => configuration::read(cluster).await,
            Self::Bundle(archive) => Ok(archive.manifest.configuration.clone()),
        }
    }

    pub(crate) async fn environment(&self) -> anyhow::Result<Survey> {
        match self {
            Self::Cluster(cluster) => environment::read(cluster).await,
            Self::Bundle(archive) => Ok(archive.manifest.survey.clone()),
        }
    }

    /// What the installed CRDs lack, or why that is not known.
    pub(crate) async fn definitions(&self) -> Vec<String> {
        let cluster = match self {
            Self::Cluster(cluster) => cluster,
            Self::Bundle(archive) => return archive.manifest.definitions.clone(),
        };
        match cluster
            .limited(daemon::crds::lacking(&cluster.client))
            .await
        {
            Ok(lacking) => sentences(&lacking),
            Err(error) => vec![format!("cannot check the fields of the CRDs: {error}")],
        }
    }
}

fn sentences(lacking: &daemon::crds::Lacking) -> Vec<String> {
    let missing = lacking.missing.iter();
    let missing = missing.map(|what| format!("the installed CRDs lack {what}"));
    let unknown = lacking.unknown.iter();
    let unknown = unknown
        .map(|(version, error)| format!("cannot check the fields of the {version} CRDs: {error}"));
    missing.chain(unknown).collect()
}

/// Decodes an object again, to name the field that does not fit.
fn explain<K: DeserializeOwned>(kind: Kind, text: &str) -> Malformed {
    let object: Value = serde_json::from_str(text).unwrap_or_default();
    let field = |path| object.pointer(path).and_then(Value::as_str);
    let name = field("/metadata/name").unwrap_or("?").to_owned();
    let namespace = field("/metadata/namespace").map_or_else(String::new, |n| format!("{n}/"));
    let error = serde_path_to_error::deserialize::<_, K>(&object).err();
    let error = error.map_or_else(|| "invalid JSON".to_owned(), |error| error.to_string());
    let (_, type_name) = kind.type_meta();
    Malformed {
        kind,
        message: format!("cannot read {type_name} {namespace}{name}: {error}"),
        name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_unreadable_definitions_are_reported() {
        let lacking = daemon::crds::Lacking {
            missing: vec!["k8s.ovn.org/v1 EgressIP".to_owned()],
            unknown: vec![("noverlay.io/v1alpha1", "timed out".to_owned())],
        };
        let expected = [
            "the installed CRDs lack k8s.ovn.org/v1 EgressIP",
            "cannot check the fields of the noverlay.io/v1alpha1 CRDs: timed out",
        ];
        assert_eq!(sentences(&lacking), expected);
    }

    #[test]
    fn a_response_without_items_is_not_an_empty_list() {
        assert!(serde_json::from_str::<Page<'_>>("{}").is_err());
        let page: Page<'_> = serde_json::from_str(r#"{"items": null}"#).unwrap();
        assert_eq!(page.items().count(), 0);
    }
}
