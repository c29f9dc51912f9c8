//! Our daemons beside an imitation of OVN-Kubernetes.
//!
//! In: both gateway modes, both families. Out: every applicable check passes in no-overlay mode, and a rollback leaves no
//! noverlay-managed state. Not here: real OVN-Kubernetes.

use std::process::Child;
use std::time::Duration;

use crate::beside_features;
use crate::beside_writers;
use crate::cluster;
use crate::without_sockets;

use crate::harness::{Standing, able, call, command, name, wait};
use crate::test_node::http;

/// What `hack/lab check-imitation` looks at.
const RECORDED: usize = 65;

/// The checks that a steered network passes, without those that change the lab.
const PATHS: &str = "pod-to-pod,encapsulation,source-addresses,routes";

#[test]
fn leaving_restores_the_nodes() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt"]);
    // What is compared at the end is not the same now.
    let said = call(&["transport", "no-overlay"]);
    for number in 0..3 {
        let changes = said.one("difference", &lab.node(number)).detail("/changes");
        let parts: Vec<&String> = changes.as_object().unwrap().keys().collect();
        for part in ["OVN_Northbound", "rules", "routes", "table inet noverlay"] {
            assert!(
                parts.iter().any(|name| name.ends_with(part)),
                "no {part} in {parts:?}"
            );
        }
    }
    what_others_change_meanwhile_is_told_from_ours(&lab, &lab.node(2));
    leave_nothing_and_say_so(&lab);
}

#[test]
fn all_checks_pass_with_local_gateways_and_ipv6() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt", "--gateway-mode", "local", "--families", "ipv6"]);
    let said = lab.prove(&["--quiet", "10"]);
    said.assert_all_hold();
    assert_eq!(said.passed("check").len(), 8, "{}", said.text);
    assert_eq!(said.check("encapsulation").detail("/path"), "direct");
}

#[test]
fn all_checks_pass_with_route_reflectors() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt", "--nodes", "5", "--topology", "route-reflector"]);
    lab.prove(&["--quiet", "10"]).assert_all_hold();
    let sessions = Vec::from_iter((0..5).map(|number| cluster::sessions(&lab, &lab.node(number))));
    assert!(
        sessions.contains(&4) && sessions.iter().any(|count| *count < 4),
        "{sessions:?}"
    );
}

#[test]
fn the_simulator_behaves_as_recorded() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt"]);
    the_imitation_does_what_was_recorded();
    lab.prove(&["--only", PATHS]).assert_all_hold();
}

#[test]
fn a_drained_node_keeps_its_guard_while_its_pods_are_advertised() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt"]);
    a_drained_node_keeps_outsiders_from_its_pods(&lab, &lab.node(1));
    // Waits until FRR has reloaded and the probes have confirmed every path.
    let switched = call(&["transport", "no-overlay"]);
    assert!(switched.good, "{}", switched.text);
    lab.prove(&["--only", PATHS]).assert_all_hold();
}

#[test]
fn a_node_rolls_back_while_ovn_kubernetes_advertises() {
    if able() {
        let lab = Standing::up(&["--adopt"]);
        beside_writers::a_node_goes_back_while_ovn_kubernetes_advertises(&lab);
        beside_features::route_advertisements_of_ovn_kubernetes_are_refused(&lab);
    }
}

/// Local gateway mode, both families, and no outbound SNAT.
fn local_without_snat(path: &str) -> Standing {
    let mode = ["--adopt", "--gateway-mode", "local", "--families", "dual"];
    Standing::up(&[&mode[..], &["--outbound-snat", "disabled", "--path", path]].concat())
}

#[test]
fn local_gateway_mode_both_families_and_pods_with_their_own_addresses_outside() {
    if !able() {
        return;
    }
    let lab = local_without_snat("host");
    // Pods have their own addresses outside when others have had the time to learn the routes.
    std::thread::sleep(Duration::from_secs(16));
    lab.prove(&["--only", PATHS]).assert_all_hold();
    a_host_that_drops_or_does_not_forward_goes_back(&lab, &lab.node(0));
    what_ovn_kubernetes_routes_itself_is_left_to_it(&lab, &lab.node(0));
}

#[test]
fn a_node_waits_for_its_flows_and_for_conflicts_to_be_removed() {
    if !able() {
        return;
    }
    let lab = local_without_snat("auto");
    what_is_written_counts_when_flows_have_followed(&lab);
    nothing_is_written_where_something_is_in_the_way(&lab, &lab.node(0));
    beside_features::ipsec_is_refused_unless_allowed(&lab, &lab.node(0));
    beside_features::force_forwarding_is_enough_for_ipv6(&lab, &lab.node(0));
}

/// Who reaches pods in each form of the network.
fn access(more: &[&str]) -> Standing {
    let lab = Standing::up(&[&["--adopt", "--families", "dual"], more].concat());
    let said = call(&["check-access"]);
    said.assert_all_hold();
    // Five forms, each by itself and with three features; a restart; with shared gateways a database that is away.
    let lines = 21 + usize::from(!more.contains(&"local"));
    assert_eq!(said.passed("access").len(), lines);
    lab
}

#[test]
fn services_policies_and_egress_ips_hold_in_each_form_and_nodes_are_uninstalled() {
    if able() {
        uninstalled(&access(&[]));
    }
}

#[test]
fn with_local_gateways_and_unmanaged_routing_the_same_reach_pods() {
    if able() {
        access(&["--gateway-mode", "local", "--routing", "unmanaged"]);
    }
}

/// `noverlay uninstall-node` says that nothing is left when nothing is, and else why not.
pub(crate) fn uninstalled(lab: &Standing) {
    let admin = lab.dir("underlay").join("admin.kubeconfig");
    let admin = format!("--kubeconfig={}", admin.display());
    let uninstall = |more: &[&str]| call(&[&["noverlay", &admin, "uninstall-node"], more].concat());
    let first = lab.node(0);
    let said = uninstall(&[&first, "nobody"]);
    assert!(!said.good && said.text.contains("\"nobody\""));
    let said = call(&["noverlay", "uninstall-node", "--all"]);
    assert!(
        !said.good && said.text.contains("forbidden"),
        "the read-only account"
    );
    let nodes = call(&["kubectl", "get", "nodes", "-o", "jsonpath={..annotations}"]);
    assert!(nodes.good && !nodes.text.contains("uninstall"));
    let said = uninstall(&[&first, "--timeout=4"]);
    assert!(!said.good && said.text.contains(" 4 s"));
    let said = uninstall(&["--all"]);
    assert!(
        said.good && (0..3).all(|number| said.text.contains(&format!("{}: ", lab.node(number))))
    );
    let reasons = "jsonpath={.items[*].status.networks[*].conditions[*].reason}";
    let reports = call(&["kubectl", "get", "noderoutes", "-o", reasons]).text;
    assert_eq!(reports.matches("Uninstalled").count(), 3, "{reports}");
    let said = uninstall(&[&first]);
    assert!(said.good && said.text.contains(&format!("{first}: ")));
    // Agents end as their DaemonSet's do: what they have not removed by now stays.
    for number in 0..3 {
        lab.daemon("stop", &lab.node(number), "node-agent");
    }
    call(&[
        "kubectl",
        "annotate",
        "nodes",
        "--all",
        "noverlay.io/uninstall-",
    ]);
    let said = call(&["transport", "geneve"]);
    assert!(said.good && said.has_step("restored"));
}

#[test]
fn a_folder_that_is_not_ovn_kubernetes_is_refused_in_one_line() {
    if !able() {
        return;
    }
    let said = call(&["up", "--no-prove", "--ovn-kubernetes", "/nowhere"]);
    let last = said.text.lines().last().unwrap_or_default();
    for word in [
        "--ovn-kubernetes /nowhere",
        "no ovnkube",
        "ovn/share/ovn/ovn-nb.ovsschema",
    ] {
        assert!(!said.good && last.contains(word), "{word}: {last}");
    }
    let both = call(&["up", "--adopt", "--ovn-kubernetes", "/nowhere"]);
    assert!(!both.good && both.text.contains("cannot be used with"));
}

/// While it is half done, and while nobody withdraws what is announced; and says when it is back.
fn a_drained_node_keeps_outsiders_from_its_pods(lab: &Standing, node: &str) {
    // Half done: the drained node has BGP's routes to the others' pods, and what its host sends takes the tunnels all the same.
    // While nobody withdraws what is announced, nobody from outside may come in by it.
    for manager in ["cm-a", "cm-b"] {
        lab.daemon("end", "underlay", manager);
    }
    call(&["kubectl", "cordon", node]);
    let drain = "noverlay.io/drain=maintenance";
    call(&["kubectl", "annotate", "node", node, drain]);
    let is_told = || {
        let object = call(&["kubectl", "get", "node", node, "-o", "json"]).text;
        object.contains("drain") && !object.contains("underlay-ready")
    };
    assert!(wait(Duration::from_secs(20), is_told), "peers are not told");
    // By these words the administrator knows when FRR may end.
    let built = |words: &[&str]| {
        let said = call(&["kubectl", "get", "noderoutes", node, "-o", "json"]).text;
        words
            .iter()
            .map(|word| said.contains(word))
            .collect::<Vec<_>>()
    };
    // While the node waits for the withdrawal, the message names the annotation to check.
    let drained = [
        "\"Drained\"",
        "noverlay.io/drain",
        "noverlay.io/underlay-ready",
    ];
    let is_said = || built(&drained) == [true; 3];
    let waited = wait(Duration::from_secs(10), is_said);
    assert!(waited, "{:?}", built(&drained));
    std::thread::sleep(Duration::from_secs(15));
    let table = lab.exec(node, &["nft", "list", "table", "inet", "noverlay"]);
    assert!(table.contains("chain guard"), "{table}");
    without_sockets::the_guard_stays_until_the_withdrawal_is_reported(lab, node);
    let rules = || lab.exec(node, &["ip", "rule", "show"]);
    let is_back = || !rules().contains("2898:") && rules().contains("2901:");
    assert!(wait(Duration::from_secs(40), is_back), "{}", rules());
    let is_said = || built(&drained) == [true, true, false];
    let waited = wait(Duration::from_secs(10), is_said);
    assert!(waited, "{:?}", built(&drained));
    let has_routes = || lab.exec(node, &["ip", "route"]).contains("proto bgp");
    let waited = wait(Duration::from_secs(60), has_routes);
    assert!(waited, "there is no route to be kept from");
    lab.prove(&["--only", "1,3"]).assert_all_hold();
    call(&["kubectl", "uncordon", node]);
    call(&["kubectl", "annotate", "node", node, "noverlay.io/drain-"]);
}

/// The imitation itself is held to what was recorded of OVN-Kubernetes, thing by thing.
fn the_imitation_does_what_was_recorded() {
    let said = call(&["check-simulator"]);
    assert!(said.good, "{}", said.text);
    let as_recorded = said.passed("simulator").len();
    assert_eq!(as_recorded, RECORDED, "{}", said.text);
}

/// Where somebody else changes a node, too, the lab says what of it is not ours.
fn what_others_change_meanwhile_is_told_from_ours(lab: &Standing, node: &str) {
    let others = "pref 100 from 192.0.2.0/24 lookup main";
    let add = format!("ip rule add {others}; ovs-vsctl set bridge br-ex other_config:others=1");
    lab.exec(node, &["sh", "-c", &add]);
    let said = call(&["transport", "no-overlay"]);
    assert!(!said.good, "{}", said.text);
    let foreign = said.one("difference", node).detail("/foreign").to_string();
    for word in ["from 192.0.2.0/24", "others="] {
        assert!(foreign.contains(word), "{word}: {foreign}");
    }
    let delete = format!("ip rule del {others}; ovs-vsctl remove bridge br-ex other_config others");
    lab.exec(node, &["sh", "-c", &delete]);
    let said = call(&["transport", "no-overlay"]);
    assert!(said.good, "{}", said.text);
}

/// Whether a node leads its pods past the tunnels.
pub(crate) fn is_steered(lab: &Standing, node: &str) -> bool {
    let words = [
        "ovn-nbctl",
        "--bare",
        "--columns=_uuid",
        "find",
        "logical_router_policy",
        "priority=1010",
    ];
    !lab.exec(node, &words).trim().is_empty()
}

/// What would drop what is forwarded takes the node back to the tunnels, in words, and is a way again when it is gone.
fn a_host_that_drops_or_does_not_forward_goes_back(lab: &Standing, node: &str) {
    let steered = || is_steered(lab, node);
    assert!(steered());
    let drop = "add table ip docker; add chain ip docker FORWARD { type filter hook forward priority 0; policy drop; }";
    // Every packet that the host forwards is lost from here on.
    lab.exec(node, &["nft", drop]);
    assert!(
        wait(Duration::from_secs(20), || !steered()),
        "it is steered still"
    );
    let told = || {
        let routes = call(&["kubectl", "get", "noderoutes", node, "-o", "json"]).text;
        routes.contains("ip docker FORWARD") && routes.contains("NotSteered")
    };
    assert!(wait(Duration::from_secs(20), told), "nobody is told");
    let says_ready = || {
        let object = call(&["kubectl", "get", "node", node, "-o", "json"]).text;
        object.contains("underlay-ready")
    };
    assert!(
        wait(Duration::from_secs(20), || !says_ready()),
        "peers are told that it takes packets from the wire"
    );
    lab.prove(&["--only", "1"]).assert_all_hold();
    lab.exec(node, &["nft", "delete table ip docker"]);
    assert!(
        wait(Duration::from_secs(30), steered),
        "it is not steered again"
    );
    // A host that does not forward is noticed without any event.
    lab.exec(node, &["sysctl", "-qw", "net.ipv4.conf.br-ex.forwarding=0"]);
    assert!(
        wait(Duration::from_secs(30), || !steered()),
        "it is steered still"
    );
    lab.exec(node, &["sysctl", "-qw", "net.ipv4.conf.br-ex.forwarding=1"]);
    assert!(
        wait(Duration::from_secs(30), steered),
        "it is not steered again"
    );
}

/// It gives way to OVN-Kubernetes where that leads the network past its tunnels itself; after
/// a minute it waits for the admin, over a restart of the agent, too.
fn what_ovn_kubernetes_routes_itself_is_left_to_it(lab: &Standing, node: &str) {
    let steered = || is_steered(lab, node);
    let own = lab.subnet(0);
    let hand = |words: &str| lab.exec(node, &["sh", "-c", words]);
    // As OVN-Kubernetes has it in local gateway mode: its gateway router leads to the node's subnet instead of the whole network.
    let routes = hand(&format!("ovn-nbctl lr-route-list GR_{node}"));
    let mut routes = routes.lines().map(|line| line.split_whitespace());
    let whole = routes.find_map(|mut words| {
        let (to, hop) = (words.next()?, words.next()?);
        hop.starts_with("100.64.").then(|| to.to_owned())
    });
    let whole = whole.expect("a route to the whole network");
    let [sign, unsign] = [(&whole, &own), (&own, &whole)].map(|(less, more)| {
        format!(
            "ovn-nbctl lr-route-del GR_{node} {less} -- lr-route-add GR_{node} {more} 100.64.0.1"
        )
    });
    let reported = |reason: &str| {
        let routes = call(&["kubectl", "get", "noderoutes", node, "-o", "json"]).text;
        routes.contains(&format!("\"{reason}\""))
    };
    // Beside the route to the whole network it is anybody's.
    hand(&format!(
        "ovn-nbctl lr-route-add GR_{node} {own} 100.64.0.1"
    ));
    std::thread::sleep(Duration::from_secs(12));
    assert!(steered(), "somebody's route is taken for OVN-Kubernetes'");
    hand(&format!("ovn-nbctl lr-route-del GR_{node} {own}"));
    hand(&sign);
    let gives_way = || !steered() && reported("OvnKubernetesRoutes");
    assert!(
        wait(Duration::from_secs(40), gives_way),
        "it does not give way"
    );
    giving_way_is_said_everywhere(node);
    let left = || reported("LeftToOvnKubernetes");
    assert!(wait(Duration::from_secs(90), left), "nobody is told");
    call(&["daemon", "stop", node, "node-agent"]);
    hand(&unsign);
    call(&["daemon", "start", node, "node-agent"]);
    std::thread::sleep(Duration::from_secs(20));
    assert!(
        !steered() && left(),
        "it was taken back before the admin allowed it"
    );
    let allow = "noverlay.io/takeover=allow";
    call(&["kubectl", "annotate", "node", node, allow]);
    assert!(
        wait(Duration::from_secs(40), steered),
        "the admin has allowed it"
    );
    call(&["kubectl", "annotate", "node", node, "noverlay.io/takeover-"]);
}

/// Beside the condition: by metric, `noverlay status` and event.
fn giving_way_is_said_everywhere(node: &str) {
    let (_, metrics) = http(node, 9101, "/metrics");
    assert!(
        metrics.contains("noverlay_network_built{network=\"default\"} 0"),
        "{metrics}"
    );
    let status = call(&["noverlay", "status"]);
    assert!(
        !status.good && status.text.contains("OvnKubernetesRoutes"),
        "{}",
        status.text
    );
    let (_, _, message) = cluster::of_network(node, "default", "Built").expect("the condition");
    // The end of the message follows the rollback's progress, and the event is not repeated for that.
    let cause = message.split(';').next().unwrap();
    let is_told = || {
        let events = call(&[
            "kubectl",
            "get",
            "events",
            "-A",
            "-o",
            "jsonpath={.items[*].message}",
        ]);
        events.text.contains(cause)
    };
    assert!(wait(Duration::from_secs(20), is_told), "no event");
}

/// The lab on its way to another transport; it ends with the test, since whoever is at work on a lab keeps others from it.
struct Follows(Child);

impl Follows {
    fn begin(transport: &str) -> Self {
        Self(command(&["transport", transport]).spawn().unwrap())
    }

    fn finish(mut self) {
        assert!(self.0.wait().unwrap().success(), "it has not followed");
    }
}

impl Drop for Follows {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// On the way in one node's ovn-controller stands still, on the way out its northd: it is as far as its flows are, not as its rows.
fn what_is_written_counts_when_flows_have_followed(lab: &Standing) {
    let (still, other) = (lab.node(2), lab.node(0));
    let says_ready = |node: &str| {
        let object = call(&["kubectl", "get", "node", node, "-o", "json"]);
        assert!(object.good, "{}", object.text);
        object.text.contains("underlay-ready")
    };
    let rows = |node: &str, words: &str| {
        lab.exec(node, &["sh", "-c", &format!("ovn-nbctl --bare {words}")])
    };
    let group = "--columns=name find port_group name=noverlay_mp_default";
    let policy = "--columns=priority find logical_router_policy priority=1010";
    let said = call(&["transport", "geneve"]);
    assert!(said.good, "{}", said.text);

    lab.daemon("freeze", &still, "ovn-controller");
    let follows = Follows::begin("no-overlay");
    let written = || !rows(&still, group).trim().is_empty() && says_ready(&other);
    assert!(wait(Duration::from_secs(40), written), "nothing is written");
    for _ in 0..6 {
        std::thread::sleep(Duration::from_secs(1));
        assert!(!says_ready(&still), "its flows are not there yet");
    }
    let routes = call(&["kubectl", "get", "noderoutes", &still, "-o", "json"]).text;
    assert!(routes.contains("hv_cfg"), "{routes}");
    let sets = || rows(&other, "--columns=addresses list address_set");
    let (ready, waits) = (lab.subnet(1), lab.subnet(2));
    // Its route comes by cluster-manager, FRR and BGP.
    let follows_it = || sets().contains(&ready);
    assert!(wait(Duration::from_secs(30), follows_it), "{}", sets());
    assert!(!sets().contains(&waits), "{}", sets());
    lab.daemon("thaw", &still, "ovn-controller");
    follows.finish();

    lab.daemon("freeze", &still, "ovn-northd");
    let follows = Follows::begin("geneve");
    let written = || rows(&still, policy).trim().is_empty() && !says_ready(&other);
    assert!(wait(Duration::from_secs(40), written), "nothing is written");
    // Peers are told all the same; the host's part stays, for longer than it does where flows follow.
    let is_told = || !says_ready(&still);
    assert!(wait(Duration::from_secs(20), is_told), "peers are not told");
    for _ in 0..14 {
        std::thread::sleep(Duration::from_secs(1));
        let rules = lab.exec(&still, &["ip", "rule", "show"]);
        assert!(
            rules.contains("2898:"),
            "pods' packets go by the host still: {rules}"
        );
    }
    lab.daemon("thaw", &still, "ovn-northd");
    follows.finish();
    // And nobody reads for ever that it is on its way.
    let is_over = || {
        let routes = call(&["kubectl", "get", "noderoutes", "-o", "json"]);
        routes.good && !routes.text.contains("StillSteered")
    };
    assert!(wait(Duration::from_secs(20), is_over), "the report is old");
}

/// From the tunnels: each obstacle is named in turn, and the node has nothing of ours until the last one is gone.
fn nothing_is_written_where_something_is_in_the_way(lab: &Standing, node: &str) {
    let hand = |words: &str| lab.exec(node, &["sh", "-c", words]);
    let obstacles = [
        (
            "ovn-nbctl lr-policy-add ovn_cluster_router 1010 ip4.dst==192.0.2.1 drop",
            "priority 1010",
            "ovn-nbctl lr-policy-del ovn_cluster_router 1010",
        ),
        (
            "ip rule add pref 2899 to 192.0.2.1 lookup main",
            "preference 2899",
            "ip rule del pref 2899",
        ),
        (
            "nft 'add table ip docker; add chain ip docker FORWARD { type filter hook forward priority 0; policy drop; }'",
            "ip docker FORWARD",
            "nft delete table ip docker",
        ),
    ];
    for (add, ..) in obstacles {
        hand(add);
    }
    let follows = Follows::begin("no-overlay");
    for (_, named, remove) in obstacles {
        let is_named = || {
            call(&["kubectl", "get", "noderoutes", node, "-o", "json"])
                .text
                .contains(named)
        };
        assert!(wait(Duration::from_secs(40), is_named), "{named}");
        let ours = hand("ovn-nbctl list port_group | grep -v fabric; nft list tables");
        assert!(!ours.contains("noverlay"), "{ours}");
        hand(remove);
    }
    drop(follows);
    assert!(call(&["transport", "no-overlay"]).good);
}

/// Agents that are told to leave take away what their nodes have, are ready then, and pods have the tunnels.
fn leave_nothing_and_say_so(lab: &Standing) {
    let nodes = [0, 1, 2].map(|index| lab.node(index));
    let [first, others @ ..] = &nodes;
    std::thread::scope(|scope| {
        scope.spawn(|| leaves(lab, first));
        // Others still announce their pods, and it says that it waits for them.
        let waits = || {
            let routes = call(&["kubectl", "get", "noderoutes", first, "-o", "json"]).text;
            routes.contains("uninstall-node --all")
        };
        let is_said = wait(Duration::from_secs(60), waits);
        for node in others {
            scope.spawn(move || leaves(lab, node));
        }
        assert!(is_said, "it does not say what it waits for");
    });
    // Agents are gone; nothing is left to follow, and what nodes hold is compared with what they held before.
    let said = call(&["transport", "geneve"]);
    assert!(said.good && said.has_step("restored"), "{}", said.text);
    lab.prove(&["--only", "1,3"]).assert_all_hold();
}

fn leaves(lab: &Standing, node: &str) {
    let folder = format!("/run/noverlay-lab/{}", name());
    let text = format!("{folder}/{node}/node-agent/config/noverlay.conf");
    let text = std::fs::read_to_string(text).unwrap();
    // What the container has there.
    let text = text.replace(
        "/etc/noverlay/",
        &format!("{folder}/{node}/node-agent/config/"),
    );
    let ovs = format!("{folder}/{node}/ovs");
    // The third node's has an address already.
    let north = if text.contains("[ovnnorth]") {
        String::new()
    } else {
        format!("[ovnnorth]\naddress = unix:{ovs}/ovnnb_db.sock\n")
    };
    let own = format!(
        "{text}\n{north}[ovs]\nrundir = {ovs}\n[kubernetes]\nkubeconfig = {folder}/underlay/admin.kubeconfig\n"
    );
    let conf = format!("{folder}/{node}/leave.conf");
    std::fs::write(&conf, own).unwrap();
    let program = std::env::current_exe().unwrap();
    let program = program.parent().and_then(|deps| deps.parent()).unwrap();
    // Beside the one that runs there is no place for another.
    let agent = format!(
        "{}/node-agent --config {conf} --node {node}",
        program.display()
    );
    let said = lab.try_exec(node, &["sh", "-c", &format!("{agent} --leave 2>&1")]);
    let running = lab.daemon_record(node, "node-agent");
    let refused = &format!("(process {})", running.get("pid").unwrap());
    assert!(!said.good && said.text.contains(refused), "{}", said.text);
    call(&["daemon", "end", node, "node-agent"]);
    let script = format!(
        r#"{agent} --leave & agent=$!
        for try in $(seq 120); do
            sleep 1
            answer=$({{ exec 3<>/dev/tcp/127.0.0.1/9101 && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && head -n 1 <&3; }} 2>/dev/null)
            case $answer in *' 200 '*) echo nothing is left after $try s; break ;; esac
        done
        kill $agent; wait $agent; true"#,
    );
    let said = lab.exec(node, &["bash", "-c", &script]);
    assert!(said.contains("nothing is left"), "{said}");
}
