//! The verdict for states that only adopt mode has.

use serde_json::json;

use super::{Cluster, Healthy, causes, verdict};
use crate::why::tests::cluster::condition;

pub(crate) fn annotate_ovn_advertisements(cluster: &mut Cluster, n: u8) {
    cluster.remove("RouteAdvertisements");
    let annotations = &mut cluster.get("Node", &format!("n{n}"))["metadata"]["annotations"];
    annotations["noverlay.io/ovn-route-advertisements"] = json!("enabled");
}

/// The cluster-manager has deleted its RouteAdvertisements, and all nodes have rolled back.
pub(crate) fn enable_ovn_advertisements(cluster: &mut Cluster) {
    cluster.remove("BGPSessionState");
    for n in 1..=3 {
        annotate_ovn_advertisements(cluster, n);
        cluster.network_fails(n, "Built", "RouteAdvertisementsEnabled");
    }
}

/// Moves both subnets of the peer to the host path.
pub(crate) fn filter_direct_path(cluster: &mut Cluster, n: u8, peer: u8) {
    let (report, cause) = (cluster.report(n), "DirectPathFiltered");
    report["conditions"] = json!([condition("PathsVerified", "True", cause, "details")]);
    let paths = &mut report["paths"];
    for (count, change) in [("direct", -2), ("host", 2), ("failed", 2)] {
        paths[count] = json!(paths[count].as_i64().unwrap() + change);
    }
    for subnet in [
        format!("10.128.{peer}.0/24"),
        format!("fd00:0:0:{peer}::/64"),
    ] {
        let failure =
            json!({"node": format!("n{peer}"), "subnet": subnet, "path": "direct", "cause": cause});
        paths["failures"].as_array_mut().unwrap().push(failure);
    }
}

#[test]
fn advertisements_of_ovn_kubernetes_are_the_only_finding() {
    let mut cluster = Cluster::managed("adopt");
    cluster.remove("RouteAdvertisements");
    assert_eq!(causes(&verdict(&cluster)), ["NoRouteAdvertisements"]);
    annotate_ovn_advertisements(&mut cluster, 3);
    assert_eq!(
        causes(&verdict(&cluster)),
        ["n3 RouteAdvertisementsEnabled"]
    );
    enable_ovn_advertisements(&mut cluster);
    let all = verdict(&cluster);
    assert_eq!(causes(&all), ["RouteAdvertisementsEnabled"]);
    assert_eq!(all.findings[0].message, "on n1, n2, n3: details");
    assert!(
        all.findings[0]
            .docs
            .ends_with("#ovn-kubernetes-prevents-the-switch")
    );
}

#[test]
fn a_filtered_direct_path_is_healthy_and_named_in_the_verdict() {
    let mut cluster = Cluster::managed("adopt");
    filter_direct_path(&mut cluster, 1, 2);
    let verdict = verdict(&cluster);
    assert_eq!(verdict.state, Healthy);
    assert!(
        verdict
            .message
            .ends_with("direct path (DirectPathFiltered on n1)"),
        "{verdict:?}"
    );
}
