//! Ways to break line 7: writes of somebody, at each layer, while all should be quiet.

use super::bgp;
use crate::harness::{Said, Standing, call};

/// Seconds of quiet in which something is done: far more than a few commands take, also on a machine with other jobs.
const QUIET: u64 = 20;

/// FRR refuses a neighbor that is itself, but not one that becomes itself.
pub(super) fn self_neighbor(lab: &Standing) {
    let node = lab.node(0);
    let underlay = lab.record("/values/underlays/0");
    let itself = format!("{}.77", underlay.rsplit_once('.').unwrap().0);
    let address = format!("{itself}/32");
    let as_number = lab.record("/values/as_number");
    for agent in ["node-agent", "frr-agent"] {
        lab.daemon("freeze", &node, agent);
    }
    bgp(lab, &[&format!("neighbor {itself} remote-as {as_number}")]);
    lab.exec(&node, &["ip", "address", "add", &address, "dev", "lo"]);
    let said = lab.prove(&["--only", "7", "--quiet", "1"]);
    lab.exec(&node, &["ip", "address", "del", &address, "dev", "lo"]);
    bgp(lab, &[&format!("no neighbor {itself}")]);
    for agent in ["node-agent", "frr-agent"] {
        lab.daemon("thaw", &node, agent);
    }
    said.assert_fails(7, "FRR");
    // frr.conf has no such neighbor either, which is another complaint of the same layer.
    let check = said.check("steady-state");
    assert_eq!(check.cause.as_deref(), Some("own-neighbor"));
    check.assert_names(&itself);
}

/// Not one of our accounts, and nothing that anybody of ours looks at.
pub(super) fn object_written_by_somebody(lab: &Standing) {
    let node = lab.node(1);
    let said = lab.disturb(QUIET, || {
        let said = call(&["kubectl", "annotate", "node", &node, "example.com/x=y"]);
        assert!(said.good, "{}", said.text);
    });
    said.assert_fails(7, "object");
    assert_eq!(found(&said, "api-write", "lab-admin"), 1);
    call(&["kubectl", "annotate", "node", &node, "example.com/x-"]);
}

/// Kernel, databases, bridge and FRR, by foreign tools and without a comment of ours.
#[expect(clippy::too_many_lines, reason = "one sequence of events")]
pub(super) fn written_below_the_api(lab: &Standing) {
    let node = lab.node(0);
    for agent in ["node-agent", "frr-agent"] {
        lab.daemon("freeze", &node, agent);
    }
    let flow = "table=9,priority=1,in_port=77";
    let add = format!("{flow} actions=drop");
    let said = lab.disturb(QUIET, || {
        lab.exec(
            &node,
            &["ip", "route", "add", "198.51.100.0/24", "dev", "lo"],
        );
        lab.exec(
            &node,
            &["ip", "route", "del", "198.51.100.0/24", "dev", "lo"],
        );
        // Through the server's own protocol: no tool's comment, and gone again before anybody compares.
        for operation in [
            r#"{"op":"insert","table":"Address_Set","row":{"name":"sabotage"}}"#,
            r#"{"op":"delete","table":"Address_Set","where":[["name","==","sabotage"]]}"#,
        ] {
            let transaction = format!(r#"["OVN_Northbound",{operation}]"#);
            let server = format!(
                "unix:{}/ovnnb_db.sock",
                lab.dir(&node).join("ovs").display()
            );
            lab.exec(&node, &["ovsdb-client", "transact", &server, &transaction]);
        }
        lab.exec(
            &node,
            &["ovs-vsctl", "set", "open", ".", "external_ids:sabotage=1"],
        );
        lab.exec(
            &node,
            &[
                "ovn-sbctl",
                "set",
                "SB_Global",
                ".",
                "external_ids:sabotage=1",
            ],
        );
        lab.exec(
            &node,
            &["ovs-ofctl", "-O", "OpenFlow15", "add-flow", "br-ex", &add],
        );
        lab.exec(
            &node,
            &[
                "ovs-ofctl",
                "-O",
                "OpenFlow15",
                "--strict",
                "del-flows",
                "br-ex",
                flow,
            ],
        );
        bgp(lab, &["bgp log-neighbor-changes"]);
    });
    bgp(lab, &["no bgp log-neighbor-changes"]);
    lab.exec(
        &node,
        &[
            "ovs-vsctl",
            "remove",
            "open",
            ".",
            "external_ids",
            "sabotage",
        ],
    );
    lab.exec(
        &node,
        &[
            "ovn-sbctl",
            "remove",
            "SB_Global",
            ".",
            "external_ids",
            "sabotage",
        ],
    );
    for agent in ["node-agent", "frr-agent"] {
        lab.daemon("thaw", &node, agent);
    }
    said.assert_fails(7, "FRR");
    for (kind, subject, count) in [
        ("frr-running-config", node.clone(), 1),
        ("changes", format!("{node}/kernel"), 2),
        ("database", format!("{node}/ovnnb"), 2),
        ("database", format!("{node}/ovnsb"), 1),
        ("changes", format!("{node}/br-ex"), 2),
    ] {
        assert_eq!(found(&said, kind, &subject), count, "{kind} {subject}");
    }
    assert_ne!(found(&said, "database", &format!("{node}/conf")), 0);
}

/// Sessions that are ended, and up again when somebody looks.
pub(super) fn sessions_cleared(lab: &Standing) {
    // What they write when a session goes is of other layers.
    let agents = || {
        let nodes = (0..3).map(|number| lab.node(number));
        nodes.flat_map(|node| ["node-agent", "frr-agent"].map(|agent| (node.clone(), agent)))
    };
    for (node, agent) in agents() {
        lab.daemon("freeze", &node, agent);
    }
    let node = lab.node(0);
    let folder = lab.dir(&node).join("frr").to_string_lossy().into_owned();
    let clear = ["vtysh", "--vty_socket", &folder, "-c", "clear bgp *"];
    let said = lab.disturb(QUIET, || drop(lab.exec(&node, &clear)));
    for (node, agent) in agents() {
        lab.daemon("thaw", &node, agent);
    }
    said.assert_fails(7, "FRR");
    for number in [1, 2] {
        let session = format!("{node}/{}", lab.address(number));
        assert_eq!(found(&said, "session", &session), 1, "{session}");
    }
    lab.recovers("1,5");
}

/// FRR is given what it runs already: nothing changes, but it was written.
pub(super) fn reload_of_the_same(lab: &Standing) {
    let node = lab.node(0);
    let folder = lab.dir(&node).join("frr").to_string_lossy().into_owned();
    let file = format!("{folder}/frr.conf");
    let again = lab
        .dir(&node)
        .join("again.conf")
        .to_string_lossy()
        .into_owned();
    std::fs::write(&again, "ip nht resolve-via-default\n").unwrap();
    let said = lab.disturb(QUIET, || {
        lab.exec(&node, &["vtysh", "--vty_socket", &folder, "-f", &again]);
        lab.exec(&node, &["touch", &file]);
    });
    said.assert_fails(7, "FRR");
    assert_eq!(found(&said, "frr-conf-written", &node), 1);
    assert_eq!(found(&said, "frr-reload", &format!("{node}/bgpd")), 1);
}

/// Nothing else is wrong.
pub(super) fn a_daemon_tells_of_a_panic(lab: &Standing) {
    let log = lab.dir(&lab.node(0)).join("node-agent.log");
    let before = std::fs::metadata(&log).unwrap().len();
    let file = || std::fs::File::options().append(true).open(&log).unwrap();
    std::io::Write::write_all(&mut file(), b"thread 'main' panicked at nothing\n").unwrap();
    let said = lab.prove(&["--only", "7", "--quiet", "1"]);
    file().set_len(before).unwrap();
    said.assert_fails(7, "lab");
}

/// How many times the steady-state check saw this happen to this subject.
fn found(said: &Said, kind: &str, subject: &str) -> u64 {
    let findings = said
        .check("steady-state")
        .detail("/findings")
        .as_array()
        .unwrap()
        .iter();
    let matching = findings.filter(|found| found["kind"] == kind && found["subject"] == subject);
    matching.filter_map(|found| found["count"].as_u64()).sum()
}
