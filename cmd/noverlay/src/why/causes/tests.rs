//! The cause and the evidence that `why` gives for each kind of report.

use serde_json::{Value, json};

use crate::diagnosis::tests::{adopt, pod_network, wording};
use crate::snapshot::Snapshot;
use crate::why::tests::cluster::{Cluster, ROUTER, no_overlay};

const EXTERNAL: &str = "203.0.113.7";

fn ask(snapshot: &Snapshot, ends: [&str; 2]) -> Value {
    json!(crate::why::answer(snapshot, ends, "app").unwrap())
}

/// A step of the first direction.
fn step(cluster: &Cluster, ends: [&str; 2], name: &str) -> Value {
    let answer = ask(&cluster.snapshot(), ends);
    let steps = answer["directions"][0]["steps"].as_array().unwrap();
    steps
        .iter()
        .find(|step| step["step"] == name)
        .unwrap()
        .clone()
}

#[track_caller]
fn assert_passes_with(step: &Value, evidence: &str) {
    assert!(
        step["state"] == "Passed" && step["evidence"].as_str().unwrap().contains(evidence),
        "{step}"
    );
}

#[test]
fn why_does_not_depend_on_wording() {
    let pairs = [["n1", "n2"], ["n2", "n3"], ["10.128.1.3", "10.128.3.3"]];
    wording::assert_independent(|snapshot| json!(pairs.map(|ends| ask(snapshot, ends))));
}

#[test]
fn faults_that_only_stop_new_pods_fail_no_step() {
    for (fault, cause, section) in pod_network::FAULTS {
        let mut cluster = Cluster::managed("build");
        fault(&mut cluster);
        if ["PodAddressesExhausted", "CniRequestsFailing"].contains(&cause) {
            assert_eq!(ask(&cluster.snapshot(), ["n1", "n2"])["state"], "Healthy");
        } else {
            let step = step(&cluster, ["n1", "n2"], "network");
            assert!(step["docs"].as_str().unwrap().ends_with(section), "{step}");
        }
    }
}

#[test]
fn advertisements_of_ovn_kubernetes_on_any_node_explain_the_missing_one() {
    let mut one = Cluster::managed("adopt");
    one.config = Some(no_overlay("adopt", "managed", "disabled"));
    let mut all = one.clone();
    adopt::annotate_ovn_advertisements(&mut one, 3);
    adopt::enable_ovn_advertisements(&mut all);
    for cluster in [one, all] {
        for source in ["n1", EXTERNAL] {
            let step = step(&cluster, [source, "n2"], "advertisement");
            assert_eq!(step["cause"], "RouteAdvertisementsEnabled");
        }
    }
}

#[test]
fn the_probe_names_the_path_of_the_pair() {
    let mut cluster = Cluster::managed("adopt");
    cluster.around_n1(adopt::filter_direct_path);
    cluster.route_missing(3, 2, "in kernel, not in OVN");
    for (ends, path) in [
        (
            ["n1", "n2"],
            "10.128.2.0/24 takes the host path (DirectPathFiltered);",
        ),
        (
            ["n2", "n1"],
            "10.128.1.0/24 takes the host path (DirectPathFiltered);",
        ),
        (["n2", "n3"], "10.128.3.0/24 takes the direct path;"),
        (["n3", "n2"], "10.128.2.0/24 takes the tunnel"),
    ] {
        assert_passes_with(&step(&cluster, ends, "probe"), path);
    }
}

#[test]
fn a_truncated_list_of_filtered_paths_gives_only_what_is_certain() {
    for (last, path) in [
        (9, "takes the host path (DirectPathFiltered)"),
        (8, "takes the direct path or the host path"),
    ] {
        let mut cluster = Cluster::noverlay("adopt", "unmanaged", 9, |_| vec![ROUTER]);
        (2..=last).for_each(|peer| adopt::filter_direct_path(&mut cluster, 1, peer));
        cluster.report(1)["paths"]["failures"]
            .as_array_mut()
            .unwrap()
            .truncate(10);
        assert_passes_with(&step(&cluster, ["n1", "n8"], "probe"), path);
    }
}

#[test]
fn an_ipv6_peer_is_printed_as_an_address_and_an_interface_by_its_name() {
    for (reported, printed) in [
        (
            "fd00-0030-0000-0000-0000-0000-0000-0002",
            "router fd00:30::2 ",
        ),
        ("br-ex", "router br-ex "),
    ] {
        let mut cluster = Cluster::noverlay("adopt", "unmanaged", 2, |_| vec![ROUTER]);
        cluster.get("BGPSessionState", "1-100")["status"]["peer"] = json!(reported);
        assert_passes_with(&step(&cluster, ["n1", "n2"], "session"), printed);
    }
}

#[test]
fn connections_from_external_hosts_need_external_access_but_replies_do_not() {
    let (mut cluster, inbound) = (Cluster::managed("adopt"), [EXTERNAL, "app/p1"]);
    assert_eq!(
        step(&cluster, inbound, "network")["cause"],
        "ExternalAccessDisabled"
    );
    assert_eq!(ask(&cluster.snapshot(), inbound)["state"], "Broken");
    assert_eq!(
        ask(&cluster.snapshot(), ["app/p1", EXTERNAL])["state"],
        "Unknown"
    );
    let open = "[no-overlay]\nexternal-access = enabled";
    cluster.config = cluster
        .config
        .map(|text| text.replace("[no-overlay]", open));
    assert_passes_with(
        &step(&cluster, inbound, "network"),
        "external access is enabled",
    );
    cluster.config = None;
    assert_eq!(step(&cluster, inbound, "network")["state"], "Unknown");
}

#[test]
fn external_access_of_a_user_defined_network_follows_its_annotation() {
    let mut cluster = Cluster::managed("adopt");
    pod_network::add_network(&mut cluster, "Primary");
    for (value, state) in [
        ("enabled", "Passed"),
        ("disabled", "Failed"),
        ("yes", "Failed"),
    ] {
        cluster.get("ClusterUserDefinedNetwork", "blue")["metadata"]["annotations"] = json!({
            "noverlay.io/no-overlay": r#"{"outboundSNAT":"Enabled","routing":"Managed"}"#,
            "noverlay.io/external-access": value,
        });
        assert_eq!(
            step(&cluster, [EXTERNAL, "10.61.0.5"], "network")["state"],
            state,
            "{value}"
        );
    }
}
