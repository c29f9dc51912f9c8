//! FRR's reload tool is slow: no route goes that is to stay. It is broken: FRR goes on with what it runs, and nobody is told that it was changed.
#![expect(
    clippy::indexing_slicing,
    clippy::disallowed_methods,
    reason = "a test stops at the first surprise"
)]

use std::time::{Duration, Instant};

use frr_agent_tests::{Fixture, NEAR, Since, lacks_tools};
use kube_tests::until;

/// Nobody answers there.
const OTHER: [&str; 2] = ["172.31.10.9", "172.31.10.8"];

fn nothing_is_applied(fixture: &Fixture, near: Since, far: Since) {
    let end = Instant::now() + Duration::from_secs(6);
    while Instant::now() < end {
        let said = fixture.state()["lastReloadResult"].to_string();
        assert!(!said.contains("applied"), "{said}");
        assert!(!said.contains("rejected"), "{said}");
        fixture.both_stay_up(near, far, 1);
    }
}

#[test]
fn a_tool_that_cannot_run_takes_nothing_away() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.own_tool();
    fixture.start_agent();
    fixture.peer_with("", "");
    let far = fixture.both_up();
    let near = fixture.near_since();
    fixture.state_says("lastReloadResult", "success", 10);

    fixture.tool("import sys\nsys.exit(1)\n");
    fixture.peer_at(OTHER[0], "", "");
    fixture.state_says("lastReloadResult", "failed", 15);
    nothing_is_applied(&fixture, near, far);
    fixture.state_says("lastReloadResult", "tool.py", 1);
    std::fs::remove_file(fixture.tool_file()).unwrap();
    fixture.peer_at(OTHER[1], "", "");
    fixture.state_says("lastReloadResult", "can't open file", 15);
    nothing_is_applied(&fixture, near, far);

    fixture.mend_tool();
    fixture.runs(&format!("neighbor {} remote-as 64512", OTHER[1]), 40);
    fixture.bgpd_loses(&format!("neighbor {NEAR} remote-as 64512"), 10);
    fixture.state_says("lastReloadResult", "success", 10);
    fixture.far_is_undisturbed(far);
}

/// FRR's own tool, with a pause after each of its two passes as with a large configuration.
const SLOW_TOOL: &str = "import runpy, subprocess, time
wait = subprocess.Popen.wait
def slowly(process, **more):
    said = wait(process, **more)
    if any('/reload-' in word for word in process.args):
        time.sleep(8)
    return said
subprocess.Popen.wait = slowly
runpy.run_path('/usr/lib/frr/frr-reload.py', run_name='__main__')
";

#[test]
fn a_route_stays_announced_while_one_that_sorts_before_it_is_added() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.own_tool();
    fixture.start_agent();
    let announce = |prefixes: &str| {
        let neighbor = format!(
            "{{address: {NEAR}, asn: 64512, connectTime: 1s, toAdvertise: {{allowed: {{mode: all}}}}}}"
        );
        let router = format!("{{asn: 64512, prefixes: [{prefixes}], neighbors: [{neighbor}]}}");
        fixture.object("base", &format!("  bgp: {{routers: [{router}]}}"));
    };
    let (stays, comes) = ("10.2.0.0/24", "10.1.0.0/24");
    announce(&format!("{stays}, 10.3.0.0/24"));
    let learned = || fixture.near().ask("bgpd", "show bgp ipv4 unicast").unwrap();
    until("the peer has the route", 60, || {
        learned().contains(stays).then_some(()).ok_or_else(learned)
    });
    fixture.state_says("lastReloadResult", "success", 30);
    fixture.tool(SLOW_TOOL);
    announce(&format!("{comes}, {stays}, 10.3.0.0/24"));
    until("the reload is over, and the peer has followed", 90, || {
        let routes = learned();
        assert!(routes.contains(stays), "it was withdrawn: {routes}");
        let is_over = fixture.state()["runningConfig"].to_string().contains(comes);
        (is_over && routes.contains(comes))
            .then_some(())
            .ok_or(routes)
    });
}
