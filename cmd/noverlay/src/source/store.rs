//! Lists one kind of object from a cluster or a bundle.
//! In: a kind. Out: its objects, reduced to the allowed fields, or why they cannot be read.
//! Invariant: an object that cannot be decoded is reported and does not affect the others.
//! Not here: HTTP (`cluster`), which kinds a command needs (`assemble`, `world`).

use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

use super::answer::{Answer, Visitor};
use super::cluster::Cluster;
use super::configuration::{self, Configuration};
use super::environment::{self, Survey};
use crate::bundle::archive::Archive;
use crate::kinds::{Kind, fields};
use crate::snapshot::Malformed;

/// Where objects are read from.
pub(crate) enum Store {
    Cluster(Cluster),
    Bundle(Box<Archive>),
}

/// The decoded objects of one kind.
pub(crate) struct List<K> {
    pub(crate) kind: Kind,
    pub(crate) answer: Answer,
    pub(crate) objects: Vec<K>,
    pub(crate) malformed: Vec<Malformed>,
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
    let type_name = kind.row().name;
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
}
