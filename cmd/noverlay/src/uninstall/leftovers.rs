//! Reports the routing objects that noverlay created and that outlive the cleanup of the nodes.
//! In: RouteAdvertisements, FRRConfigurations and NetworkAttachmentDefinitions. Out: lines, and whether it is safe to continue.
//! Invariant: it reports that nothing remains only after it has listed both kinds.

use std::collections::BTreeSet;

use api::frr_configuration::FRRConfiguration;
use api::nad::NetworkAttachmentDefinition;
use api::route_advertisements::RouteAdvertisements;
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::{Resource, ResourceExt};
use model::user_network::attachment::{ROUTE_ADVERTISEMENTS, names_in};
use plan_cluster::MANAGED_BY;

use super::print;
use crate::status::read;

/// Prints what remains. Returns false if OVN-Kubernetes acts on any of it, because pods may then be cut off.
pub(super) async fn report(client: &kube::Client) -> bool {
    check(client).await.unwrap_or_else(|error| {
        let error = telemetry::Chain(error.as_ref());
        print(&format!(
            "cannot check for remaining objects that noverlay created: {error}"
        ));
        // The permission to patch Nodes is sufficient for the command.
        true
    })
}

async fn check(client: &kube::Client) -> anyhow::Result<bool> {
    let selector = format!("{}={}", MANAGED_BY.0, MANAGED_BY.1);
    let ours = ListParams::default().labels(&selector);
    let advertisements = list::<RouteAdvertisements>(client, &ours).await?;
    let configurations = list::<FRRConfiguration>(client, &ours).await?;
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
    let attachments = list::<NetworkAttachmentDefinition>(client, &ListParams::default()).await?;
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

async fn list<K: Resource<DynamicType = ()>>(
    client: &kube::Client,
    params: &ListParams,
) -> anyhow::Result<Vec<DynamicObject>> {
    let api = kube_edge::untyped::<K>(client.clone(), None);
    read::or_empty(read::list(api, &K::plural(&()), params).await)
}
