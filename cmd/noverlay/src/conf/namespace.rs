//! Detects the namespace from which FRR reads its FRRConfigurations.
//! In: a cluster, or the namespaces of the input. Out: one namespace.
//! Invariant: an ambiguous input is an error, and a forbidden read is not.

use std::collections::BTreeSet;

use anyhow::bail;
use kube::api::DynamicObject;

use crate::snapshot::{DEFAULT_FRR_NAMESPACE, Kind};
use crate::source::configuration::Configuration;
use crate::source::store::Store;

/// The default namespace if it is among them or there are none, otherwise the only one.
pub(super) fn among(mut namespaces: BTreeSet<String>) -> anyhow::Result<String> {
    if namespaces.contains(DEFAULT_FRR_NAMESPACE) {
        namespaces.clear();
    }
    if namespaces.len() > 1 {
        let names = Vec::from_iter(namespaces).join(", ");
        bail!(
            "FRRConfigurations are in several namespaces ({names}); choose one with --frr-namespace"
        );
    }
    Ok(namespaces
        .pop_first()
        .unwrap_or_else(|| DEFAULT_FRR_NAMESPACE.to_owned()))
}

/// The namespace of the BGPSessionStates, of the configuration, or of the FRRConfigurations, in this order.
pub(super) async fn detect(store: &Store) -> anyhow::Result<String> {
    let of_sessions = namespaces(store, Kind::BgpSessionState).await?;
    if of_sessions.len() == 1 {
        return among(of_sessions);
    }
    if let Configuration::Found(file) = store.configuration().await?
        && let Ok(settings) = file.settings()
    {
        return Ok(settings.managed.frr_namespace);
    }
    among(namespaces(store, Kind::FrrConfiguration).await?)
}

async fn namespaces(store: &Store, kind: Kind) -> anyhow::Result<BTreeSet<String>> {
    let objects = store.list::<DynamicObject>(kind, None).await?.objects;
    Ok(objects
        .into_iter()
        .filter_map(|object| object.metadata.namespace)
        .collect())
}
