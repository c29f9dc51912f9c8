//! Lists the objects that `noverlay status` and `noverlay uninstall-node` read.
//! In: a client. Out: typed objects, or an error that names the kind and the object.
//! Invariant: every call has a deadline.

use anyhow::Context;
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;

/// The API server does not serve a kind.
#[derive(Debug)]
struct NotInstalled;

impl std::fmt::Display for NotInstalled {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("its CRD is not installed; see docs/install.md")
    }
}

impl std::error::Error for NotInstalled {}

/// Whether the cluster cannot be read because a kind is not installed.
pub(crate) fn lacks_a_kind(error: &anyhow::Error) -> bool {
    error.is::<NotInstalled>()
}

/// The result of a list call, with a kind that is not installed counted as empty.
pub(crate) fn or_empty<K>(listed: anyhow::Result<Vec<K>>) -> anyhow::Result<Vec<K>> {
    match listed {
        Err(error) if lacks_a_kind(&error) => Ok(Vec::new()),
        other => other,
    }
}

/// Lists objects; `what` is the plural name of their kind.
pub(crate) async fn list<K>(api: Api<K>, what: &str, params: &ListParams) -> anyhow::Result<Vec<K>>
where
    K: Resource + Clone + DeserializeOwned + std::fmt::Debug,
{
    let answer = tokio::time::timeout(kube_edge::client::CALL_DEADLINE, api.list(params)).await;
    let error = match answer.with_context(|| format!("cannot list {what}: timed out"))? {
        Ok(list) => return Ok(list.items),
        Err(kube::Error::Api(status)) if status.code == 404 => anyhow::Error::new(NotInstalled),
        Err(error) => error.into(),
    };
    Err(error.context(format!("cannot list {what}")))
}

/// Lists custom resources in one namespace, or in all. Their CRDs allow an object without `spec`.
pub(super) async fn custom<K>(
    client: &kube::Client,
    namespace: Option<&str>,
) -> anyhow::Result<Vec<K>>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
{
    let api = kube_edge::untyped::<K>(client.clone(), namespace);
    let objects = list(api, &K::plural(&()), &ListParams::default()).await?;
    let parse = |mut object: DynamicObject| {
        if let Some(fields) = object.data.as_object_mut() {
            let empty = || serde_json::json!({});
            fields.entry("spec").or_insert_with(empty);
        }
        let name = object.name_any();
        let parsed = serde_json::to_value(object).and_then(serde_json::from_value);
        parsed.with_context(|| format!("cannot read {} {name}", K::kind(&())))
    };
    objects.into_iter().map(parse).collect()
}
