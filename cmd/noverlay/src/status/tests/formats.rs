//! The output of `noverlay status` in each format.

use clap::Parser;
use serde_json::{Value, json};

use super::super::StatusArguments;
use super::super::poll::Frame;
use super::rows;
use crate::diagnosis::tests::power_off;
use crate::output::Color;
use crate::why::tests::cluster::{Cluster, ROUTER};

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    status: StatusArguments,
}

fn parse(words: &str) -> Result<StatusArguments, clap::Error> {
    let words = ["status"].into_iter().chain(words.split_whitespace());
    Command::try_parse_from(words).map(|command| command.status)
}

fn frame(cluster: &Cluster, words: &str) -> anyhow::Result<Frame> {
    parse(words)?.frame(&cluster.snapshot(), Color(false))
}

fn text(cluster: &Cluster, words: &str) -> String {
    frame(cluster, words).unwrap().text
}

fn assert_rows(text: &str, wanted: &[&str]) {
    let rows = rows(text);
    for row in wanted {
        assert!(rows.iter().any(|line| line == row), "{row}\n{text}");
    }
}

fn powered_off(mode: &str) -> Cluster {
    let mut cluster = Cluster::managed(mode);
    power_off(&mut cluster);
    cluster
}

#[test]
fn a_healthy_cluster_has_the_released_columns() {
    let frame = frame(&Cluster::managed("build"), "").unwrap();
    let verdict =
        "Healthy: all 3 nodes have their BGP sessions and routes, and probes reach every peer";
    assert!(frame.is_healthy && frame.text.starts_with(verdict));
    let row = "n1 2 10.128.1.0/24,fd00:0:0:1::/64 2/2 success 4 4 4 ok";
    assert_rows(&frame.text, &[row, "the reports are at most 1s old"]);
}

#[test]
fn a_powered_off_node_is_at_fault_and_its_values_are_unknown() {
    let text = text(&powered_off("adopt"), "");
    let verdict = "Broken: NodeUnreachable on n1; some pods cannot reach each other\n";
    assert!(text.starts_with(verdict), "{text}");
    let wanted = [
        "n1: NodeUnreachable: no peer reaches the node, and it has been silent since 2026-01-01T11:59:30Z",
        "see: docs/troubleshooting.md#a-node-does-not-report",
        "n1 2 10.128.1.0/24,fd00:0:0:1::/64 ? ? ? ? ? ? NOT OK",
        "n2 3 10.128.2.0/24,fd00:0:0:2::/64 1/2 success 4 2 2 direct=2,tunnel=2 affected",
        "n1: last reported routes 30s ago, sessions 30s ago",
    ];
    assert_rows(&text, &wanted);
}

#[test]
fn routes_are_not_called_missing_while_the_northbound_database_is_down() {
    let mut cluster = Cluster::managed("build");
    cluster.agent_fails("AgentReady", "NorthboundDown");
    cluster.route_lost(1, 2);
    let text = text(&cluster, "");
    assert!(!text.contains("neither in kernel"), "{text}");
    let row = "n1 2 10.128.1.0/24,fd00:0:0:1::/64 2/2 success ? ? ? NOT OK";
    assert_rows(&text, &[row]);
}

#[test]
fn what_a_finding_explains_is_shown_only_on_request() {
    let mut cluster = Cluster::managed("build");
    let cause = |n| if n == 1 { "NoPeerReplies" } else { "NoReply" };
    cluster.around_n1(|c, n, peer| c.probes_fail(n, peer, cause(n)));
    let brief = text(&cluster, "");
    assert!(
        !brief.contains("details") && !brief.contains("by path"),
        "{brief}"
    );
    let explained = ["n1: NoPeerReplies: details", "n2: NoReply: details"];
    assert_rows(&text(&cluster, "-o wide"), &explained);
    assert_rows(&text(&cluster, "n2"), &explained[1..]);
}

#[test]
fn json_keeps_the_reports_keys_and_yaml_has_the_same_value() {
    let cluster = powered_off("build");
    let value: Value = serde_json::from_str(&text(&cluster, "-o json")).unwrap();
    let yaml: Value = serde_saphyr::from_str(&text(&cluster, "-o yaml")).unwrap();
    assert_eq!(yaml, value);
    let report = serde_json::to_value(super::Report::of(&cluster.snapshot())).unwrap();
    for (key, released) in report.as_object().unwrap() {
        assert!(key == "nodes" || value[key] == *released, "{key}");
    }
    let node = &value["nodes"][0];
    for (key, released) in report["nodes"][0].as_object().unwrap() {
        assert_eq!(node[key], *released, "{key}");
    }
    let added = ["state", "reportAgeSeconds", "routesStale"].map(|key| &node[key]);
    assert_eq!(json!(added), json!(["AtFault", 30, true]));
    assert_eq!(node["networks"][0]["unreachable"], Value::Null);
    assert_eq!(value["verdict"]["findings"][0]["node"], "n1");
}

#[test]
fn one_node_is_shown_with_its_networks_and_sessions() {
    let cluster = powered_off("build");
    let text = text(&cluster, "node/n2");
    let wanted = [
        "n2 default 4 2 2 direct=2 2 n1",
        "172.30.0.1 n1 - Connect Down",
        "172.30.0.3 n3 - Established Up",
    ];
    assert_rows(&text, &wanted);
    assert!(!text.contains("10.128.3.0/24"), "{text}");
    let error = frame(&cluster, "n9").unwrap_err().to_string();
    let wanted = "node \"n9\" not found; the cluster's nodes are: n1, n2, n3";
    assert_eq!(error, wanted);
}

#[test]
fn the_graph_has_each_session_once_as_current_reports_show_it() {
    let graph = text(&powered_off("build"), "-o dot");
    let wanted = [
        r#""n1" [label="n1\nNodeUnreachable", shape=box, style=filled, fillcolor=lightcoral];"#,
        r#""n1" -- "n2" [color=red, style=dashed, label="down"];"#,
        r#""n2" -- "n3" [color=darkgreen];"#,
    ];
    assert_rows(&graph, &wanted);
    assert_eq!(graph.matches(" -- ").count(), 3);
}

#[test]
fn text_from_objects_is_escaped_and_complete_in_every_format() {
    let hostile = "a\u{1b}[2J\u{9b}\u{202e}\r\"\\\nforged";
    let long = "a long explanation; ".repeat(20) + "asn is 64512";
    let mut cluster = Cluster::managed("adopt");
    cluster.frr_result("lastConversionResult", &format!("{hostile} {long}"));
    cluster.network_fails(1, "Built", hostile);
    cluster.report(1)["name"] = json!(hostile);
    cluster.get("NodeRoutes", "n1")["status"]["version"] = json!(hostile);
    cluster.session(1, 2, hostile, hostile);
    cluster.get("BGPSessionState", "1-2")["status"]["peer"] = json!(hostile);
    for format in ["table", "wide", "json", "yaml", "dot"] {
        for node in ["", "n1"] {
            let text = text(&cluster, &format!("{node} -o {format}"));
            let is_raw = |c: char| (c.is_control() && c != '\n') || c == '\u{202e}';
            assert!(!text.contains(is_raw), "{text:?}");
            assert!(!text.contains("\nforged"), "{text}");
            assert!(format == "dot" || text.contains("64512"), "{text}");
        }
    }
    assert!(text(&cluster, "").contains(&long));
    assert!(text(&cluster, "-o dot").contains(r#"\\r\"\\\\nforged""#));
}

#[test]
fn color_marks_the_verdict_and_the_nodes() {
    let snapshot = powered_off("build").snapshot();
    let colored = |words| parse(words).unwrap().frame(&snapshot, Color(true)).unwrap();
    let text = colored("").text;
    assert!(text.starts_with("\x1b[31mBroken\x1b[0m: "), "{text:?}");
    assert!(text.contains("\x1b[33maffected\x1b[0m\n"), "{text:?}");
    assert!(!colored("-o dot").text.contains('\x1b'));
}

#[test]
fn a_report_that_only_ages_is_no_change() {
    let arguments = parse("--watch").unwrap();
    let content = |snapshot: &_| arguments.frame(snapshot, Color(false)).unwrap().content;
    let mut snapshot = powered_off("build").snapshot();
    let before = content(&snapshot);
    snapshot.now += std::time::Duration::from_secs(2);
    assert_eq!(content(&snapshot), before);
    assert_ne!(content(&Cluster::managed("build").snapshot()), before);
}

#[test]
fn a_timeout_needs_wait_or_watch_and_a_duration() {
    assert!(parse("--wait --timeout 2m").is_ok());
    assert!(parse("-w --wait --timeout 30").is_ok());
    assert!(parse("--timeout 2m").is_err());
    assert!(parse("--wait --timeout soon").is_err());
}

#[test]
fn a_node_on_the_userspace_datapath_is_named() {
    let mut cluster = Cluster::managed("build");
    cluster.agent_fails("ConnectionCache", "HostFirewall");
    assert!(!text(&cluster, "").contains("datapath:"));
    let mut cluster = Cluster::managed("build");
    cluster.agent_fails("ConnectionCache", "UserspaceDatapath");
    assert!(text(&cluster, "").contains("\ndatapath: slow on n1, where"));
}

#[test]
fn a_router_that_sends_nothing_is_named_only_while_routes_are_missing() {
    let mut cluster = Cluster::noverlay("build", "unmanaged", 2, |_| vec![ROUTER]);
    let evidence = json!({"acceptsNothing": true, "countsRejections": true}).to_string();
    cluster.get("BGPSessionState", "1-100")["metadata"]["annotations"] =
        json!({"noverlay.io/session-evidence": evidence});
    let is_named = |cluster: &Cluster| {
        let view: Value = serde_json::from_str(&text(cluster, "n1 -o json")).unwrap();
        view["nodes"][0]["peers"][0]["evidence"].is_string()
    };
    assert!(!is_named(&cluster));
    cluster.route_lost(1, 2);
    assert!(is_named(&cluster));
}
