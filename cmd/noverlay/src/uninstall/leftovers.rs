//! Reports the routing objects that noverlay created and that outlive the cleanup of the nodes.
//! In: RouteAdvertisements, FRRConfigurations and NetworkAttachmentDefinitions. Out: lines, and whether it is safe to continue.
//! Invariant: it reports that nothing remains only after it has listed both kinds.

use std::collections::BTreeSet;

use anyhow::Context;
use kube::ResourceExt;
use kube::core::DynamicObject;
use model::user_network::attachment::{ROUTE_ADVERTISEMENTS, names_in};
use plan_cluster::MANAGED_BY;
use serde_json::value::RawValue;

use super::print;
use crate::snapshot::Kind;
use crate::source::answer::failure;
use crate::source::cluster::Cluster;

/// Prints what remains. Returns false if OVN-Kubernetes acts on any of it, because pods may then be cut off.
pub(super) async fn report(cluster: &Cluster) -> bool {
    check(cluster).await.unwrap_or_else(|error| {
        let error = crate::source::one_line(&error);
        print(&format!(
            "cannot check for remaining objects that noverlay created: {error}"
        ));
        // The permission to patch Nodes is sufficient for the command.
        true
    })
}

async fn check(cluster: &Cluster) -> anyhow::Result<bool> {
    let selector = format!("{}={}", MANAGED_BY.0, MANAGED_BY.1);
    let advertisements = list(cluster, Kind::RouteAdvertisements, &selector).await?;
    let configurations = list(cluster, Kind::FrrConfiguration, &selector).await?;
    if advertisements.is_empty() && configurations.is_empty() {
        print("no RouteAdvertisements or FRRConfigurations that noverlay created remain");
        return Ok(true);
    }
    print(&format!(
        "{} RouteAdvertisements and {} FRRConfigurations that noverlay created remain",
        advertisements.len(),
        configurations.len()
    ));
    print(&format!(
        "to remove them, roll back to Geneve, or stop the cluster-manager and run: kubectl delete routeadvertisements,frrconfigurations --all-namespaces -l {selector}"
    ));
    // OVN-Kubernetes records on each network the RouteAdvertisements that it has accepted.
    let attachments = list(cluster, Kind::NetworkAttachmentDefinition, "").await?;
    let lists = attachments.iter();
    let lists = lists.filter_map(|object| object.annotations().get(ROUTE_ADVERTISEMENTS));
    let accepted: BTreeSet<&str> = lists.flat_map(|list| names_in(list)).collect();
    let names = advertisements.iter().map(ResourceExt::name_any);
    let harmful: Vec<String> = names.filter(|n| accepted.contains(n.as_str())).collect();
    for name in &harmful {
        print(&format!(
            "not done: OVN-Kubernetes has accepted RouteAdvertisements {name}, so pods may have no external connectivity until it is deleted"
        ));
    }
    Ok(harmful.is_empty())
}

/// A kind that is not installed counts as empty.
async fn list(cluster: &Cluster, kind: Kind, selector: &str) -> anyhow::Result<Vec<DynamicObject>> {
    let mut objects = Vec::new();
    let mut visit = |object: &RawValue| {
        objects.push(serde_json::from_str(object.get())?);
        Ok(())
    };
    let (path, params) = (kind.path(None), kind.page().labels(selector));
    let answer = cluster.list(&path, params, &mut visit).await;
    answer.with_context(|| failure(kind))?.permitted(kind)?;
    Ok(objects)
}
