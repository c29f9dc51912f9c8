//! Kills the plugin or the node-agent at each step of ADD and DEL. A frozen daemon holds the request at the step.

use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::cni_runtime::{DEADLINE, Sandbox, create_pod, finish, inventory, ips, pings, settles};
use crate::harness::{Standing, able, wait};
use crate::test_node::tool_in;

/// The command, and the node and name of the daemon that it waits for.
const STEPS: [(&str, &str, &str); 7] = [
    ("ADD", "n1", "ovsdb-ovnnb"),
    ("ADD", "underlay", "kube-apiserver"),
    ("ADD", "n1", "ovsdb-conf"),
    ("ADD", "n1", "ovn-controller"),
    ("DEL", "n1", "ovsdb-conf"),
    ("DEL", "n1", "ovs-vswitchd"),
    ("DEL", "n1", "ovsdb-ovnnb"),
];

fn up() -> Standing {
    // Freezing ovs-vswitchd stops the userspace datapath, and must not end the BGP sessions.
    Standing::up(&[
        "--pod-network",
        "--nodes",
        "2",
        "--families",
        "dual",
        "--bfd-interval",
        "10000",
    ])
}

#[test]
fn a_kill_at_any_step_leaks_nothing_and_gives_no_address_twice() {
    if !able() {
        return;
    }
    let lab = up();
    let before = inventory(&lab);
    let arguments = create_pod(&lab, "default", "victim");
    let next = Sandbox::new(&lab, "next", &create_pod(&lab, "default", "next"));
    for kills_agent in [false, true] {
        for (number, (command, node, daemon)) in STEPS.into_iter().enumerate() {
            println!("{command} waits for {daemon}; killing the agent: {kills_agent}");
            let sandbox = Sandbox::new(&lab, &format!("v{number}{kills_agent}"), &arguments);
            if command == "DEL" {
                sandbox.call("ADD").unwrap();
            }
            lab.daemon("freeze", node, daemon);
            let mut plugin = sandbox.start(command, &Value::Null);
            assert!(wait(DEADLINE, || is_held(&lab, &sandbox, command, daemon)));
            // DEL stops waiting by itself.
            assert!(command == "DEL" || plugin.try_wait().unwrap().is_none());
            if kills_agent {
                lab.daemon("stop", "n1", "node-agent");
                let code = finish(plugin).err().map(|(code, _)| code);
                assert_eq!(code, (command == "ADD").then_some(11));
                assert!(!sandbox.has_eth0());
            } else {
                plugin.kill().unwrap();
                plugin.wait().unwrap();
            }
            lab.daemon("thaw", node, daemon);
            if kills_agent {
                lab.daemon("start", "n1", "node-agent");
            }
            next.wait_ready();
            next.call("ADD").unwrap();
            // The inventory asserts that no two ports have the same addresses.
            inventory(&lab);
            next.call("DEL").unwrap();
            if !kills_agent {
                // The runtime deletes the network namespace without calling DEL.
                drop(sandbox);
            }
            settles(&lab, &before);
        }
    }
}

#[test]
fn del_succeeds_while_a_daemon_is_down_or_hung() {
    if !able() {
        return;
    }
    let lab = up();
    let before = inventory(&lab);
    let arguments = create_pod(&lab, "default", "victim");
    for (daemon, fault, repair) in [
        ("ovsdb-ovnnb", "stop", "start"),
        ("ovsdb-ovnnb", "freeze", "thaw"),
        ("node-agent", "freeze", "thaw"),
    ] {
        println!("{fault} {daemon}");
        let sandbox = Sandbox::new(&lab, "victim", &arguments);
        sandbox.wait_ready();
        sandbox.call("ADD").unwrap();
        lab.daemon(fault, "n1", daemon);
        let mut plugin = sandbox.command("DEL");
        let plugin = sandbox.spawn(plugin.stderr(Stdio::piped()), &Value::Null);
        let output = plugin.wait_with_output().unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{message}");
        // `kubeadm reset` allows two seconds.
        assert!(message.contains("did not answer within 1s"), "{message}");
        assert!(!sandbox.has_eth0());
        lab.daemon(repair, "n1", daemon);
        settles(&lab, &before);
    }
}

/// Whether the request has reached the frozen daemon.
fn is_held(lab: &Standing, sandbox: &Sandbox<'_>, command: &str, daemon: &str) -> bool {
    let has_unread_transaction = |socket: &str| {
        let sockets = lab.exec("n1", &["ss", "-Hx"]);
        let lines = sockets.lines().filter(|line| line.contains(socket));
        let mut unread = lines.map(|line| line.split_whitespace().nth(2).unwrap());
        // An echo request is shorter.
        unread.any(|bytes| bytes.parse::<u32>().unwrap() > 200)
    };
    match daemon {
        "ovsdb-ovnnb" => has_unread_transaction("/ovnnb_db.sock"),
        "ovsdb-conf" => has_unread_transaction("/db.sock"),
        "kube-apiserver" => sandbox.has_eth0(),
        _ => {
            let condition = format!("external_ids:\"noverlay.io/container-id\"={}", sandbox.id);
            let found = lab.exec("n1", &["ovs-vsctl", "find", "interface", &condition]);
            found.is_empty() == (command == "DEL")
        }
    }
}

#[test]
fn a_restart_loses_no_packet_and_collects_stale_ports() {
    if !able() {
        return;
    }
    let lab = up();
    let before = inventory(&lab);
    let [running, deleted, vanished] = ["running", "deleted", "vanished"]
        .map(|name| Sandbox::new(&lab, name, &create_pod(&lab, "default", name)));
    let result = running.call("ADD").unwrap();
    let with_running = inventory(&lab);
    deleted.call("ADD").unwrap();
    vanished.call("ADD").unwrap();
    let peer = lab.pod(1).to_string();
    assert!(pings("running", &peer));
    let mut ping = tool_in("running", &["ping", "-n", "-i0.02", &peer]);
    let log = lab.dir("n1").join("ping.log");
    let ping = ping.stdout(Stdio::from(std::fs::File::create(&log).unwrap()));
    let mut ping = ping.spawn().unwrap();

    lab.daemon("end", "n1", "node-agent");
    running.fails("STATUS", 50, "the node-agent is not ready");
    running.fails("ADD", 11, "the node-agent is not ready");
    deleted.call("DEL").unwrap();
    drop(vanished);
    lab.daemon("start", "n1", "node-agent");
    settles(&lab, &with_running);
    lab.daemon("stop", "n1", "node-agent");
    lab.daemon("start", "n1", "node-agent");
    running.wait_ready();
    assert_eq!(ips(&running.call("ADD").unwrap()), ips(&result));

    let replies = || {
        let text = std::fs::read_to_string(&log).unwrap();
        let numbers = text
            .split_whitespace()
            .filter_map(|w| w.strip_prefix("icmp_seq="));
        numbers
            .filter_map(|n| n.parse().ok())
            .collect::<Vec<usize>>()
    };
    // A later reply shows that an outage at the end would have left a gap.
    let count = replies().len();
    assert!(wait(DEADLINE, || replies().len() > count + 50));
    kill(Pid::from_raw(ping.id().try_into().unwrap()), Signal::SIGINT).unwrap();
    ping.wait().unwrap();
    assert_eq!(replies(), (1..=replies().len()).collect::<Vec<_>>());
    drop(running);
    settles(&lab, &before);
}
