//! The report for objects as OVN-Kubernetes, frr-k8s and tenants write them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::SignedDuration;
use model::ObjectKey;

use super::*;

/// A condition without `observedGeneration`.
fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Condition {
    let condition = json!({"type": kind, "status": status, "reason": reason, "message": message,
        "lastTransitionTime": NOW});
    serde_json::from_value(condition).unwrap()
}

/// A Geneve network with the single condition that OVN-Kubernetes writes for it.
fn geneve_network(created: &str) -> ClusterUserDefinedNetwork {
    let mut network = cudn();
    network.metadata.generation = Some(3);
    network.spec.network.transport = None;
    network.spec.network.no_overlay = None;
    let created = condition("NetworkCreated", created, "Reason", "message");
    network.status.as_mut().unwrap().conditions = vec![created];
    network
}

fn network_line(network: &ClusterUserDefinedNetwork, mode: Option<OvnTopology>) -> NetworkLine {
    networks::lines(std::slice::from_ref(network), &[], &[], mode).remove(0)
}

#[test]
fn geneve_networks_of_ovn_kubernetes_do_not_affect_the_exit_code() {
    let report = report(|o| o.cudns = vec![geneve_network("True")]);
    assert!(report.is_well(), "{report:?}");
    let row = "blue 3 Geneve - 1/1 shop true true".to_owned();
    assert!(rows(&report.table()).contains(&row), "{}", report.table());

    let mut failed = geneve_network("False");
    for (mode, is_well) in [
        (None, true),
        (Some(OvnTopology::Adopt), true),
        (Some(OvnTopology::Build), false),
    ] {
        let line = network_line(&failed, mode);
        assert_eq!((line.created, line.is_well()), (Some(false), is_well));
        assert_eq!(line.message, "message");
    }
    // With a generation, the condition is the cluster-manager's.
    failed.status.as_mut().unwrap().conditions[0].observed_generation = Some(3);
    assert!(!network_line(&failed, None).is_well());
}

#[test]
fn a_no_overlay_network_of_ovn_kubernetes_needs_noverlays_condition() {
    let mut annotated = geneve_network("True");
    let value = r#"{"outboundSNAT":"Enabled","routing":"Managed"}"#.to_owned();
    annotated.metadata.annotations = Some([("noverlay.io/no-overlay".to_owned(), value)].into());
    let mut declared = geneve_network("True");
    declared.spec = cudn().spec;
    let kind = "noverlay.io/TransportAccepted";
    for (mut network, status, message) in [(annotated, "True", ""), (declared, "False", "why")] {
        assert!(!network_line(&network, None).is_well());
        let conditions = &mut network.status.as_mut().unwrap().conditions;
        conditions.push(condition(kind, status, "Reason", "why"));
        let line = network_line(&network, None);
        assert_eq!(line.is_well(), status == "True");
        assert_eq!(line.message, message);
    }
}

#[test]
fn a_node_on_which_ovn_kubernetes_advertises_routes_is_not_ok() {
    for (value, is_well) in [("enabled", false), ("disabled", true), ("leftover", true)] {
        let report = report(|o| {
            let key = "noverlay.io/ovn-route-advertisements".to_owned();
            o.nodes[0].annotations_mut().insert(key, value.to_owned());
        });
        assert_eq!(report.is_well(), is_well, "{value}");
        assert_eq!(report.table().contains("docs/migration.md"), !is_well);
    }
}

fn attachment(namespace: &str, name: &str, refused: &str) -> NetworkAttachmentDefinition {
    let annotations = json!({"noverlay.io/configuration-refused": refused,
        "noverlay.io/configuration-in-force": "[default]\ntransport = \"geneve\"\n"});
    let metadata = json!({"namespace": namespace, "name": name, "annotations": annotations});
    serde_json::from_value(json!({"metadata": metadata, "spec": {}})).unwrap()
}

#[test]
fn only_the_default_networks_attachment_reports_the_configuration() {
    let report = report(|o| {
        o.nads.push(attachment("a-tenant", "default", "forged"));
        o.nads.push(attachment("ovn-kubernetes", "a", "forged"));
    });
    assert!(report.is_well(), "{report:?}");
    assert_eq!(report.networks[0].transport, None);

    let openshift = networks::default_attachment(None, "openshift-frr-k8s");
    assert_eq!(openshift.to_string(), "openshift-ovn-kubernetes/default");
    let text = "[default]\ncluster-default-nad = a/b\n";
    let settings = settings::parse("a.conf", text, "127.0.0.1:0".parse().unwrap()).unwrap();
    let configured = networks::default_attachment(Some(&settings), "frr-k8s-system");
    assert_eq!(configured, ObjectKey::new("a", "b"));
}

#[test]
fn no_output_format_prints_control_characters() {
    let text = "a\u{1b}[2J\u{7}\r\t\u{7f}\u{9b}\u{202e}\nforged";
    let mut report = report(|o| {
        let status = o.states[0].status.as_mut().unwrap();
        status.last_reload_result = Some(text.to_owned());
        let network = &mut o.routes[0].status.as_mut().unwrap().networks[0];
        network.missing = vec![text.to_owned()];
        network.conditions = ["False", "Unknown"]
            .map(|s| condition(s, s, text, text))
            .into();
        let created = condition("NetworkCreated", "False", "Reason", text);
        o.cudns[0].status.as_mut().unwrap().conditions = vec![created];
        add_condition(&mut o.ras[0], "Complete", "False", text);
        o.nads.push(attachment("ovn-kubernetes", "default", text));
    });
    report.definitions = vec![text.to_owned()];
    let (table, json) = (report.table(), report.json().unwrap());
    let yaml = serde_saphyr::to_string(&report).unwrap();
    for output in [&table, &json, &yaml] {
        let is_raw = |c: char| c.is_control() && c != '\n';
        assert!(!output.contains(is_raw), "{output:?}");
    }
    assert!(!table.contains('\u{202e}'), "{table:?}");
    assert!(table.contains(r"n1: a\u{1b}[2J\u{7}\r\t"), "{table}");
    let is_forged = |row: &String| row.starts_with("forged");
    assert!(!rows(&table).iter().any(is_forged), "{table}");
    let value: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(value, serde_json::to_value(&report).unwrap());
}

#[test]
fn a_node_that_refuses_a_network_is_not_ok_and_shows_the_entire_message() {
    let message = "a long explanation; ".repeat(40) + "and the remedy";
    for network in ["default", "cluster_udn_blue"] {
        let report = report(|o| {
            let networks = &mut o.routes[0].status.as_mut().unwrap().networks;
            networks.retain(|routes| routes.name != network);
            networks.push(NetworkRoutes {
                name: network.to_owned(),
                conditions: vec![condition("Built", "False", "AnyReason", &message)],
                ..NetworkRoutes::default()
            });
        });
        assert!(!report.is_well());
        let table = report.table();
        let line = format!("\nn1: AnyReason: {message}\n");
        assert!(table.contains("NOT OK") && table.contains(&line), "{table}");
    }
}

#[test]
fn a_failed_path_is_shown_and_only_an_outage_is_not_ok() {
    for (status, cause, is_well) in [
        ("False", "NoReply", false),
        ("True", "DirectPathFiltered", true),
    ] {
        let report = report(|o| {
            let network = &mut o.routes[0].status.as_mut().unwrap().networks[0];
            network.conditions = vec![condition("PathsVerified", status, cause, "advice")];
            network.paths = Some(api::node_routes::Paths {
                host: 1,
                failed: 1,
                ..Default::default()
            });
        });
        let table = report.table();
        assert_eq!(report.is_well(), is_well, "{table}");
        assert!(
            table.contains(&format!("\nn1: {cause}: advice\n")),
            "{table}"
        );
        assert!(table.contains("0 direct, 1 host, 0 tunnel"), "{table}");
    }
}

fn ago(seconds: i64) -> Time {
    Time(NOW.parse::<Timestamp>().unwrap() - SignedDuration::from_secs(seconds))
}

#[test]
fn frr_k8s_gets_one_polling_interval_to_confirm_new_sessions() {
    type Change = fn(&mut Objects, i64);
    let first_report: Change = |o, age| {
        o.sessions[0].status.as_mut().unwrap().bgp_status = Some("Active".to_owned());
        o.sessions[0].metadata.creation_timestamp = Some(ago(age));
    };
    let new_advertisement: Change = |o, age| {
        o.sessions.clear();
        o.ras[0].metadata.creation_timestamp = Some(ago(age));
    };
    let new_node: Change = |o, age| {
        o.sessions.clear();
        o.states[0].metadata.creation_timestamp = Some(ago(age));
    };
    for change in [first_report, new_advertisement, new_node] {
        for (age, is_well) in [(125, true), (151, false)] {
            let report = report(|o| change(o, age));
            assert_eq!(report.is_well(), is_well, "{report:?}");
            assert!(report.table().contains("two minutes"), "{report:?}");
        }
        let without_a_route = report(|o| {
            change(o, 5);
            o.routes[0].status.as_mut().unwrap().networks[0].in_kernel = 1;
        });
        assert!(!without_a_route.nodes[0].sessions_pending);
        let with_frr_agent = report(|o| {
            change(o, 5);
            let (key, value) = plan_cluster::MANAGED_BY;
            o.states[0].labels_mut().insert(key.into(), value.into());
        });
        assert!(!with_frr_agent.is_well());
        assert!(!with_frr_agent.table().contains("two minutes"));
    }
}
