//! What a reload does around FRR's tool: the version check, new prefixes, filters and changed AS numbers.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;

use frr_agent_tests::{Fixture, NEAR, lacks_tools};
use kube_tests::until;

fn advertise(fixture: &Fixture, prefixes: &str) {
    let neighbor = format!(
        "{{address: {NEAR}, asn: 64512, connectTime: 1s, toAdvertise: {{allowed: {{mode: all}}}}}}"
    );
    let router = format!("{{asn: 64512, prefixes: [{prefixes}], neighbors: [{neighbor}]}}");
    fixture.object("base", &format!("  bgp: {{routers: [{router}]}}"));
}

fn peer_learns(fixture: &Fixture, prefix: &str) {
    until(&format!("the peer has {prefix}"), 30, || {
        let routes = fixture.near().ask("bgpd", "show bgp ipv4 unicast").unwrap();
        routes.contains(prefix).then_some(()).ok_or(routes)
    });
}

#[test]
fn a_new_prefix_waits_for_neither_the_tool_nor_the_route_map_timer() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.own_tool();
    fixture.start_agent();
    advertise(&fixture, "10.2.0.0/24");
    peer_learns(&fixture, "10.2.0.0/24");

    // An explicit delay is kept. This one outlasts the test.
    let delay = "bgp route-map delay-timer 600";
    fixture.object("delay", &format!("  raw: {{rawConfig: \"{delay}\\n\"}}"));
    fixture.loads(delay);
    let gate = fixture.frr.dir().join("gate");
    fixture.tool_after(&format!(
        "import os, time\nwhile not os.path.exists({gate:?}): time.sleep(0.05)"
    ));
    advertise(&fixture, "10.1.0.0/24, 10.2.0.0/24");
    peer_learns(&fixture, "10.1.0.0/24");
    std::fs::write(gate, "").unwrap();
    fixture.loads("network 10.1.0.0/24");
    assert!(fixture.bgpd_has(delay));

    // This change starts the timer of 600 s, and only the next reload can make it expire.
    let local_pref = format!("route-map {NEAR}-out permit 1\\n set local-preference 321\\n");
    fixture.object("filter", &format!("  raw: {{rawConfig: \"{local_pref}\"}}"));
    fixture.loads("set local-preference 321");
    fixture.delete("delay");
    until("the peer has the new local preference", 30, || {
        let shown = "show bgp ipv4 unicast 10.2.0.0/24";
        let route = fixture.near().ask("bgpd", shown).unwrap();
        route.contains("localpref 321").then_some(()).ok_or(route)
    });
    until("the timer has its default again", 30, || {
        let running = fixture.frr.ask("bgpd", "show running-config").unwrap();
        (!running.contains("delay-timer"))
            .then_some(())
            .ok_or(running)
    });
}

#[test]
fn bgpd_gets_the_prefix_lists_that_only_bfdd_has() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.own_tool();
    let sockets = fixture.frr.dir().to_owned();
    fixture.tool_after(&format!(
        "import os, subprocess, sys
subprocess.run(['vtysh', '--vty_socket', {sockets:?}, '--config_dir', os.path.dirname(sys.argv[-1]), '-d', 'bfdd', '-f', sys.argv[-1]], capture_output=True)"
    ));
    advertise(&fixture, "10.2.0.0/24");
    fixture.start_agent();
    peer_learns(&fixture, "10.2.0.0/24");
}

#[test]
fn manual_changes_around_a_reload_are_reverted() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.own_tool();
    let line = "bgp always-compare-med";
    let (sockets, done) = (fixture.frr.dir().to_owned(), fixture.frr.dir().join("done"));
    fixture.tool_after(&format!(
        "import os, subprocess, sys
if '--reload' in sys.argv and not os.path.exists({done:?}):
    subprocess.run([sys.executable, '/usr/lib/frr/frr-reload.py'] + sys.argv[1:])
    subprocess.run(['vtysh', '--vty_socket', {sockets:?}, '-d', 'bgpd', '-c', 'configure', '-c', 'router bgp 64512', '-c', {line:?}], check=True)
    sys.exit(os.mkdir({done:?}))"
    ));
    advertise(&fixture, "10.2.0.0/24");
    fixture.start_agent();
    fixture.loads("network 10.2.0.0/24");
    assert!(done.exists() && !fixture.bgpd_has(line));
    // The second change follows the repair of the first before the agent's next poll.
    let change = format!("configure\nrouter bgp 64512\n{line}");
    let note = fixture.folder().join("frr.conf.loaded");
    let loaded_at = || note.metadata().unwrap().modified().unwrap();
    for _ in 0..2 {
        let before = loaded_at();
        fixture.frr.vtysh(&change).unwrap();
        until("a repair", 90, || {
            (loaded_at() != before).then_some(()).ok_or(String::new())
        });
        assert!(!fixture.bgpd_has(line));
    }
}

fn neighbors(fixture: &Fixture, count: u8, asn: u32) {
    let neighbor = |n| format!("{{address: 10.22.0.{n}, asn: {asn}, password: s3cret-{n}}}");
    let neighbors: Vec<String> = (1..=count).map(neighbor).collect();
    let router = format!("{{asn: 64512, neighbors: [{}]}}", neighbors.join(", "));
    fixture.object("many", &format!("  bgp: {{routers: [{router}]}}"));
}

#[test]
fn neighbors_are_changed_and_deleted_before_the_tool_can_expose_their_passwords() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.own_tool();
    fixture.start_agent();
    neighbors(&fixture, 60, 65001);
    fixture.loads("neighbor 10.22.0.60 remote-as 65001");

    // The tool passes each line that it removes as an argument to a vtysh of its own.
    let calls = fixture.frr.dir().join("calls");
    fixture.tool(&format!(
        "import runpy, sys\nlog = open({calls:?}, 'a', 1)\nsys.addaudithook(lambda event, args: event == 'subprocess.Popen' and print(args[1], file=log))\nrunpy.run_path('/usr/lib/frr/frr-reload.py', run_name='__main__')\n"
    ));
    neighbors(&fixture, 50, 65002);
    fixture.loads("neighbor 10.22.0.50 remote-as 65002");
    let calls = std::fs::read_to_string(calls).unwrap();
    assert!(calls.contains("show running-config"), "{calls}");
    assert!(!calls.contains("neighbor"), "{calls}");
    assert!(fixture.bgpd_has("neighbor 10.22.0.50 password s3cret-50"));
    let running = fixture.frr.running().unwrap().join("\n");
    assert!(!running.contains("10.22.0.51") && !running.contains("65001"));
}

#[test]
fn the_agent_does_not_connect_to_mgmtd_during_a_reload() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    let socket = fixture.frr.dir().join("mgmtd.vty");
    if !socket.exists() {
        // FRR 8 has no mgmtd.
        return;
    }
    fixture.own_tool();
    fixture.start_agent();
    advertise(&fixture, "10.2.0.0/24");
    fixture.loads("network 10.2.0.0/24");

    // The tool waits for longer than the agent's periodic queries, and notes each connection to mgmtd meanwhile.
    let seen = fixture.frr.dir().join("seen");
    fixture.tool_after(&format!(
        "import os, select, socket, sys
path = {socket:?}
os.rename(path, path + '.real')
listener = socket.socket(socket.AF_UNIX)
listener.bind(path)
listener.listen()
print(len(select.select([listener], [], [], 12)[0]), file=open({seen:?}, 'a'), flush=True)
os.rename(path + '.real', path)"
    ));
    advertise(&fixture, "10.1.0.0/24, 10.2.0.0/24");
    peer_learns(&fixture, "10.1.0.0/24");
    // This makes the agent write a report, for which it would run vtysh.
    fixture.api.kubectl(&["delete", "frrnodestate", "fn1"]);
    fixture.state_says("lastReloadResult", "success", 30);
    let connections = until("the tool has stopped listening", 30, || {
        let text = std::fs::read_to_string(&seen).unwrap_or_default();
        text.lines().next().map(str::to_owned).ok_or(text)
    });
    assert_eq!(connections, "0");
}

#[test]
fn a_restart_of_frr_cancels_a_running_reload() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.own_tool();
    fixture.start_agent();
    advertise(&fixture, "10.2.0.0/24");
    fixture.loads("network 10.2.0.0/24");

    // The tool's next run never ends, and its output prevents a timeout.
    let started = fixture.frr.dir().join("started");
    fixture.tool_after(&format!(
        "import os, time
if not os.path.exists({started:?}):
    open({started:?}, 'w').close()
    while True:
        print(time.time(), flush=True)
        time.sleep(1)"
    ));
    advertise(&fixture, "10.1.0.0/24");
    until("the tool runs", 30, || {
        std::fs::metadata(&started).map_err(|error| error.to_string())
    });
    fixture.frr.signal("bgpd", "KILL").unwrap();
    peer_learns(&fixture, "10.1.0.0/24");
    fixture.state_says("lastReloadResult", "success", 30);
}

#[test]
fn frr_of_another_release_is_reported_and_left_unchanged() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    let socket = fixture.frr.dir().join("bgpd.vty");
    let real = fixture.frr.dir().join("real.vty");
    std::fs::rename(&socket, &real).unwrap();
    let bgpd = UnixListener::bind(&socket).unwrap();
    std::thread::spawn(move || {
        for stream in bgpd.incoming().flatten() {
            for _command in BufReader::new(&stream).split(0).map_while(Result::ok) {
                // The agent may have closed the connection.
                drop((&stream).write_all(b"FRRouting 7.5.1 (fn1).\n\0\0\0\0"));
            }
        }
    });
    advertise(&fixture, "10.2.0.0/24");
    fixture.start_agent();
    let both = "the node runs FRR 7.5.1, but frr-agent has vtysh ";
    fixture.state_says("lastReloadResult", both, 30);
    assert!(!fixture.folder().join("frr.conf").exists());
    let zebra = fixture.frr.ask("zebra", "show running-config").unwrap();
    assert!(!zebra.contains("prefix-list"), "{zebra}");

    std::fs::rename(&real, &socket).unwrap();
    fixture.loads("network 10.2.0.0/24");
}

/// The peer has to open the session, so bgpd must listen.
fn leak(fixture: &Fixture, asn: u32, prefix: &str) {
    let allowed = format!("{{allowed: {{prefixes: [{prefix}]}}}}");
    let neighbor = format!("{{address: {NEAR}, asn: 64512, port: 9, toAdvertise: {allowed}}}");
    let default = format!("prefixes: [{prefix}], imports: [{{vrf: red}}], neighbors: [{neighbor}]");
    let red = "vrf: red, imports: [{vrf: default}]";
    let routers = format!("{{asn: {asn}, {default}}}, {{asn: {asn}, {red}}}");
    fixture.object("base", &format!("  bgp: {{routers: [{routers}]}}"));
}

#[test]
fn bgp_returns_after_a_router_with_vrf_imports_was_removed_or_renumbered() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    let active = frr_agent_tests::peer(10, "10.9.0.0/24").replace("passive", "timers connect 1");
    fixture.near().load(&active).unwrap();
    fixture.start_agent();
    leak(&fixture, 64512, "10.1.0.0/24");
    peer_learns(&fixture, "10.1.0.0/24");
    fixture.delete("base");
    fixture.bgpd_loses("network 10.1.0.0/24", 30);
    leak(&fixture, 64512, "10.2.0.0/24");
    peer_learns(&fixture, "10.2.0.0/24");

    leak(&fixture, 64600, "10.3.0.0/24");
    let version = fixture.frr.ask("bgpd", "show version").unwrap();
    if !version.starts_with("FRRouting 8.") {
        fixture.state_says("lastReloadResult", "from AS 64512 to 64600", 30);
        assert!(fixture.established(NEAR));
        assert!(fixture.frr.dir().join("restart-requested").exists());
        fixture.frr.signal("bgpd", "KILL").unwrap();
    }
    let external = active.replace("as 64512", "as 64600");
    fixture.near().load(&external).unwrap();
    peer_learns(&fixture, "10.3.0.0/24");
}
