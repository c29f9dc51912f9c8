//! `why` on a cluster in which OVN-Kubernetes runs no-overlay mode itself.

use serde_json::json;

use super::cluster::{Cluster, ROUTER, condition};
use super::{add_blue, ask, cause, states};
use crate::diagnosis::Diagnosis;
use crate::diagnosis::State::Unknown;
use crate::snapshot::{Kind, Snapshot};
use crate::why::causes;

#[test]
fn without_noverlay_the_steps_on_the_nodes_are_unknown_and_name_a_command() {
    let mut cluster = Cluster::ovn_kubernetes(3, |_| vec![ROUTER]);
    let answer = ask(&cluster, "app/p1", "10.128.2.3");
    assert_eq!((answer.state, &*states(&answer, 0)), (Unknown, "PPPPUUUU"));
    let commands = answer.directions[0].steps.iter().flat_map(|s| &s.fix);
    assert_eq!(
        Vec::from_iter(commands),
        [
            "On n1, run: ip route show table all match 10.128.2.0/24",
            "On n1, run: ovn-nbctl lr-route-list GR_n1",
            "On n1, run: ovn-nbctl lr-nat-list GR_n1",
            "In a pod on n1, run: ping -c 3 10.128.2.3",
        ]
    );
    cluster.session(2, ROUTER, "Active", "N/A");
    let answer = ask(&cluster, "app/p1", "app/p2");
    assert!(
        answer
            .message
            .ends_with("step session fails: BgpSessionsDown on n2"),
        "{answer:#?}"
    );
}

#[test]
fn a_missing_report_of_frr_k8s_is_a_fault_only_if_its_crd_is_installed() {
    let mut cluster = Cluster::ovn_kubernetes(3, |_| vec![ROUTER]);
    let mut kinds = Vec::new();
    for (name, kind, fault, expected) in [
        (
            "BGPSessionState",
            Kind::BgpSessionState,
            "BgpSessionsDown",
            "PPPUUUUU",
        ),
        (
            "FRRNodeState",
            Kind::FrrNodeState,
            "FrrAgentNotReporting",
            "PPUUUUUU",
        ),
    ] {
        cluster.remove(name);
        let mut snapshot = cluster.snapshot();
        let found = diagnosis_causes(&snapshot);
        assert!(found.iter().any(|cause| cause == fault), "{found:?}");
        kinds.push(kind);
        snapshot.not_installed.extend(&kinds);
        assert_eq!(diagnosis_causes(&snapshot), ["NoNodeAgents"]);
        let answer = crate::why::answer(&snapshot, ["n1", "n2"], "app").unwrap();
        assert_eq!(states(&answer, 0), expected);
    }
    assert_eq!(cause(&ask(&cluster, "n1", "n2"), 0), "FrrAgentNotReporting");
}

fn diagnosis_causes(snapshot: &Snapshot) -> Vec<String> {
    let findings = causes::findings(snapshot, &Diagnosis::of(snapshot));
    findings.into_iter().map(|finding| finding.cause).collect()
}

#[test]
fn a_default_network_of_unknown_transport_may_be_an_overlay() {
    let mut cluster = Cluster::ovn_kubernetes(3, |_| vec![ROUTER]);
    let router = &mut cluster.get("FRRConfiguration", "generated-n1")["spec"]["bgp"]["routers"][0];
    router["neighbors"][0]["toReceive"] = json!({});
    assert_eq!(states(&ask(&cluster, "n1", "n2"), 0), "PPUPUUUU");

    let mut managed = cluster.clone();
    managed.get("RouteAdvertisements", "pods")["metadata"]["name"] =
        json!("ovnk-managed-bgp-default");
    assert_eq!(cause(&ask(&managed, "n1", "n2"), 0), "SubnetNotAccepted");

    cluster.remove("RouteAdvertisements");
    cluster.remove("FRRConfiguration");
    assert_eq!(states(&ask(&cluster, "n1", "n2"), 0), "PUSSSSUU");
}

#[test]
fn a_user_defined_network_has_its_transport_and_its_state_in_the_object() {
    let mut cluster = Cluster::ovn_kubernetes(3, |_| vec![ROUTER]);
    add_blue(&mut cluster);
    let object = cluster.get("ClusterUserDefinedNetwork", "blue");
    object["spec"]["network"]["transport"] = json!("NoOverlay");
    object["spec"]["network"]["noOverlay"] =
        json!({"outboundSNAT": "Enabled", "routing": "Unmanaged"});
    object["status"]["conditions"][1] = condition("TransportAccepted", "False", "Invalid", "no");
    let first_cause = |cluster: &Cluster| cause(&ask(cluster, "app/b1", "app/b2"), 0).to_owned();
    assert_eq!(first_cause(&cluster), "NoRouteAdvertisements");

    let selectors = &mut cluster.get("RouteAdvertisements", "pods")["spec"]["networkSelectors"];
    selectors.as_array_mut().unwrap().push(json!({
        "networkSelectionType": "ClusterUserDefinedNetworks",
        "clusterUserDefinedNetworkSelector": {"networkSelector": {"matchLabels": {"color": "blue"}}},
    }));
    assert_eq!(first_cause(&cluster), "NetworkNotReady");
    assert_eq!(states(&ask(&cluster, "app/p1", "app/p2"), 0), "PPPPUUUU");

    let object = cluster.get("ClusterUserDefinedNetwork", "blue");
    object["status"]["conditions"][1]["status"] = json!("True");
    assert_eq!(first_cause(&cluster), "SubnetNotAdvertised");
}
