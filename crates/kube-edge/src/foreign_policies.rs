//! Finds the policy objects of Calico and Cilium, which noverlay does not enforce.

use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Client, ResourceExt};

type GroupVersion = (&'static str, &'static str);

/// Of each kind, at most this many are read.
const LIMIT: u32 = 20;
const CALICO: &[&str] = &["GlobalNetworkPolicy", "NetworkPolicy"];
const CILIUM: &[&str] = &[
    "CiliumClusterwideNetworkPolicy",
    "CiliumNetworkPolicy",
    "CiliumEgressGatewayPolicy",
    "CiliumLocalRedirectPolicy",
];
/// Each project's kinds and API versions. The first installed version counts, because Calico's second one repeats the first.
const PROJECTS: [(&[&str], &[GroupVersion]); 2] = [
    (
        CALICO,
        &[("crd.projectcalico.org", "v1"), ("projectcalico.org", "v3")],
    ),
    (CILIUM, &[("cilium.io", "v2")]),
];

/// The objects, as kubectl names them. A project that is not installed needs no permission.
///
/// # Errors
/// If the API server fails or denies a request.
pub async fn list(client: &Client) -> Result<Vec<String>, kube::Error> {
    let mut found = Vec::new();
    for (kinds, versions) in PROJECTS {
        for (group, version) in versions {
            let installed = match client
                .list_api_group_resources(&format!("{group}/{version}"))
                .await
            {
                Err(kube::Error::Api(status)) if status.code == 404 => continue,
                other => other?.resources,
            };
            let wanted = installed
                .iter()
                .filter(|one| kinds.contains(&one.kind.as_str()) && !one.name.contains('/'));
            for one in wanted {
                let resource = ApiResource::from_gvk_with_plural(
                    &GroupVersionKind::gvk(group, version, &one.kind),
                    &one.name,
                );
                let api: Api<DynamicObject> = Api::all_with(client.clone(), &resource);
                found.extend(
                    api.list_metadata(&ListParams::default().limit(LIMIT))
                        .await?
                        .iter()
                        .map(|object| {
                            let namespace = object
                                .namespace()
                                .map(|name| name + "/")
                                .unwrap_or_default();
                            format!("{}.{group} {namespace}{}", one.kind, object.name_any())
                        }),
                );
            }
            break;
        }
    }
    Ok(found)
}
