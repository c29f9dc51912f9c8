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
    let mut objects = Vec::new();
    each(&api, what, params, |object| objects.push(object)).await?;
    Ok(objects)
}

/// Visits objects one page at a time.
async fn each<K>(
    api: &Api<K>,
    what: &str,
    params: &ListParams,
    visit: impl FnMut(K),
) -> anyhow::Result<()>
where
    K: Clone + DeserializeOwned + std::fmt::Debug,
{
    let error = match kube_edge::list::each(api, params.clone(), visit).await {
        Ok(()) => return Ok(()),
        Err(error) if error.is_not_found() => anyhow::Error::new(NotInstalled),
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
    let parse = |mut object: DynamicObject| {
        if let Some(fields) = object.data.as_object_mut() {
            let empty = || serde_json::json!({});
            fields.entry("spec").or_insert_with(empty);
            // An FRRNodeState holds its node's whole configuration, which no report uses.
            if let Some(status) = fields.get_mut("status").and_then(|s| s.as_object_mut()) {
                status.remove("runningConfig");
            }
        }
        let name = object.name_any();
        let parsed = serde_json::to_value(object).and_then(serde_json::from_value);
        parsed.with_context(|| format!("cannot read {} {name}", K::kind(&())))
    };
    let mut objects = Vec::new();
    let visit = |object| objects.push(parse(object));
    each(&api, &K::plural(&()), &ListParams::default(), visit).await?;
    objects.into_iter().collect()
}
