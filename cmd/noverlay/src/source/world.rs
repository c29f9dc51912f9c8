//! Reads the objects that the cluster-manager plans from.
//! In: a store. Out: untyped objects for `plan`.
//! Invariant: objects of a live cluster are complete except for unneeded `managedFields`, so that a change is compared with all of their fields.

use anyhow::{Context, ensure};
use serde_json::Value;
use serde_json::value::RawValue;

use super::answer::{Answer, failure};
use super::store::Store;
use crate::kinds::{Input, Kind, Row};

pub(super) async fn read(store: &Store, openshift: bool) -> anyhow::Result<offline::Objects> {
    let mut out = offline::Objects::default();
    for (kind, input) in Kind::inputs().filter(|(_, input)| openshift || *input != Input::OpenShift)
    {
        let answer = add(store, kind, &mut out).await?;
        match input {
            Input::Required if answer == Answer::NotInstalled => report_missing(kind)?,
            Input::Required | Input::Optional | Input::OpenShift => drop(answer.permitted(kind)?),
            Input::Warn => warn_if_denied(kind, &answer),
            Input::Silent => {}
        }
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

fn report_missing(kind: Kind) -> anyhow::Result<()> {
    let Row { version, name, .. } = kind.row();
    ensure!(
        version != "v1",
        "{}: the server answered 404; check its URL in the kubeconfig",
        failure(kind)
    );
    crate::output::note(&format!(
        "warning: the CRD of {name} is not installed; the plan assumes that you install it"
    ));
    Ok(())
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
    let Row { version, name, .. } = kind.row();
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
