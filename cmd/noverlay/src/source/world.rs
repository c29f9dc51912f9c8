//! Reads the objects that the cluster-manager plans from.
//! In: a store. Out: untyped objects for `plan`.
//! Invariant: objects of a live cluster are complete except for unneeded `managedFields`, so that a change is compared with all of their fields.

use anyhow::{Context, bail};
use serde_json::Value;
use serde_json::value::RawValue;

use super::store::{Answer, Store, failure};
use crate::snapshot::Kind;

const REQUIRED: [Kind; 4] = [
    Kind::Node,
    Kind::Namespace,
    Kind::FrrConfiguration,
    Kind::RouteAdvertisements,
];
/// The cluster-manager treats these kinds as empty if they are not installed.
const OPTIONAL: [Kind; 3] = [
    Kind::ClusterUserDefinedNetwork,
    Kind::EgressIp,
    Kind::NetworkAttachmentDefinition,
];
pub(super) const OPENSHIFT: [Kind; 2] = [Kind::OperatorNetwork, Kind::OperatorSettings];

pub(super) async fn read(store: &Store, openshift: bool) -> anyhow::Result<offline::Objects> {
    let mut out = offline::Objects::default();
    let operator = OPENSHIFT.into_iter().filter(|_| openshift);
    for kind in REQUIRED.into_iter().chain(OPTIONAL).chain(operator) {
        let answer = add(store, kind, &mut out).await?.permitted(kind)?;
        if answer != Answer::NotInstalled || !REQUIRED.contains(&kind) {
            continue;
        }
        let (version, name) = kind.type_meta();
        if version == "v1" {
            bail!(
                "{}: the server answered 404; check its URL in the kubeconfig",
                failure(kind)
            );
        }
        crate::output::note(&format!(
            "warning: the CRD of {name} is not installed; the plan assumes that you install it"
        ));
    }
    // An earlier release's role lacks these kinds, and its cluster-manager ignores them.
    for kind in [
        Kind::UserDefinedNetwork,
        Kind::EgressQos,
        Kind::EgressService,
        Kind::Vtep,
    ] {
        add(store, kind, &mut out).await?;
    }
    for kind in Kind::ADMIN
        .map(|(kind, _)| kind)
        .into_iter()
        .chain([Kind::NetworkPolicy])
    {
        warn_if_denied(kind, &add(store, kind, &mut out).await?);
    }
    // For the bootstrap files. The list omits the running configurations.
    let states = store.list::<Value>(Kind::FrrNodeState, None).await?;
    warn_if_denied(Kind::FrrNodeState, &states.answer);
    for state in states.objects {
        if state.pointer("/metadata/annotations").is_some() {
            out.put(state).map_err(anyhow::Error::msg)?;
        }
    }
    Ok(out)
}

fn warn_if_denied(kind: Kind, answer: &Answer) {
    if let Answer::Denied(message) = answer {
        crate::output::note(&format!(
            "warning: {}: {message}; the plan assumes that there are none",
            failure(kind)
        ));
    }
}

pub(super) async fn add(
    store: &Store,
    kind: Kind,
    out: &mut offline::Objects,
) -> anyhow::Result<Answer> {
    let (version, name) = kind.type_meta();
    let mut visit = |object: &RawValue| {
        let mut object: serde_json::Map<String, Value> =
            serde_json::from_str(object.get()).with_context(|| format!("cannot read a {name}"))?;
        object.insert("apiVersion".to_owned(), version.into());
        object.insert("kind".to_owned(), name.into());
        let mut object = Value::from(object);
        offline::apply::trim_managed_fields(&mut object);
        out.put(object).map_err(anyhow::Error::msg)
    };
    store.each(kind, None, &mut visit).await
}
