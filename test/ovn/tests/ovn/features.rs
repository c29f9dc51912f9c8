//! The features of OVN-Kubernetes, read from a real Northbound database with the node-agent's monitor conditions.
#![allow(clippy::unwrap_used, reason = "a test")]

use model::{NetworkName, NodeName};
use ovn::north::{Features, features, monitor_beside};
use ovn_tests::{Fixture, NORTHD_TOOLS, Northd};
use ovsdb_tests::absent;
use plan_node::beside::north::keys;

const SET: &str = "external_ids:k8s.ovn.org/owner-type=AdvertisedNetwork external_ids:k8s.ovn.org/name=advertised-network-subnets";
const OURS: &str = "external_ids:noverlay.io/owner=default";

#[tokio::test]
async fn ipsec_and_the_empty_set_of_advertised_subnets_are_found() {
    if absent(NORTHD_TOOLS) {
        return;
    }
    let keys = keys(&NetworkName::default_network(), &NodeName::from("n1"));
    let fixture = Fixture::following(monitor_beside(&keys)).await;
    let northd = Northd::over(&fixture.server);
    let after = async |words: &str| {
        northd.nbctl(&words.split(' ').collect::<Vec<_>>());
        fixture.settle().await;
        fixture.client.with_replica(features).unwrap().unwrap()
    };
    let mut wanted = Features::default();
    for words in [
        format!("create Logical_Router name=built {OURS}"),
        format!("create Address_Set name=built {SET} {OURS}"),
        "create Address_Set name=other external_ids:k8s.ovn.org/owner-type=AdvertisedNetwork"
            .to_owned(),
    ] {
        assert_eq!(after(&words).await, wanted, "{words}");
    }
    wanted.routers = true;
    assert_eq!(after("lr-add ovn_cluster_router").await, wanted);
    wanted.advertised_set = true;
    let create = format!("create Address_Set name=a1 {SET}");
    assert_eq!(after(&create).await, wanted);
    wanted.advertised_subnets = true;
    let fill = "add Address_Set a1 addresses \"10.150.0.0/16\"";
    assert_eq!(after(fill).await, wanted);
    (wanted.advertised_set, wanted.advertised_subnets) = (false, false);
    assert_eq!(after("destroy Address_Set a1").await, wanted);
    for ipsec in [true, false] {
        let found = after(&format!("set NB_Global . ipsec={ipsec}")).await;
        assert_eq!(found, Features { ipsec, ..wanted });
    }
}
