//! The CNI plugin and the node-agent's pod component, called as a container runtime calls them.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use serde_json::{Value, json};

use crate::cluster::{apply, must};
use crate::cni_runtime::{
    DEADLINE, Sandbox, annotation, arguments, create_pod, finish, inventory, ips, manifest, pings,
    settles,
};
use crate::harness::{Standing, able, wait};
use crate::test_node::http;

#[test]
fn pods_are_attached_checked_and_detached() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--pod-network", "--nodes", "2", "--families", "dual"]);
    let before = inventory(&lab);
    for scenario in [
        add_check_and_del,
        the_agent_removes_the_ports_before_it_replies,
        spoofed_packets_are_dropped,
        late_requests_leave_the_new_sandbox_alone,
        static_pods_need_no_mirror_pod,
        errors_name_their_cause_and_leave_nothing,
        an_address_stays_in_the_namespace_that_lists_it,
        lost_rows_are_restored,
        bandwidth_annotations_limit_traffic,
        many_pods_at_once_cause_no_route_dump,
    ] {
        scenario(&lab);
        settles(&lab, &before);
    }
    gc_removes_only_unlisted_sandboxes(&lab);
}

fn on_node(lab: &Standing, words: &str) -> String {
    lab.exec(&lab.node(0), &words.split(' ').collect::<Vec<_>>())
}

/// Also a step of the build-mode smoke lab.
pub(crate) fn add_check_and_del(lab: &Standing) {
    let before = inventory(lab);
    let sandbox = Sandbox::new(lab, "web", &create_pod(lab, "default", "web"));
    sandbox.call("STATUS").unwrap();
    sandbox.fails("CHECK", 3, "no attachment");
    let result = sandbox.call("ADD").unwrap();
    assert!(!sandbox.run("ip address").contains("tentative"));
    for peer in lab.pod_addresses(1) {
        assert!(pings("web", &format!("-Mdo -s1452 {peer}")), "{peer}");
    }
    let published = annotation("default", "web");
    assert_eq!(
        published.pointer("/default/ip_addresses/1"),
        result.pointer("/ips/1/address")
    );
    assert_eq!(sandbox.call("ADD").unwrap(), result);

    let check = || finish(sandbox.start("CHECK", &json!({"prevResult": result})));
    check().unwrap();
    sandbox.run("ip route del default");
    assert!(check().unwrap_err().1.contains("no route to 0.0.0.0/0"));

    assert!(pings(&lab.node(0), ips(&result).first().unwrap()));
    sandbox.call("ADD").unwrap();
    assert!(pings("web", &lab.host(100)));
    // A datagram in each family. The ICMPv6 entries of the pings above must not crash ovs-vswitchd during the flush.
    for peer in lab.pod_addresses(1) {
        lab.exec("web", &["bash", "-c", &format!("echo >/dev/udp/{peer}/9")]);
    }
    let tracked = || {
        let entries = on_node(lab, "ovs-appctl dpctl/dump-conntrack");
        let has = |ip: &&String| entries.contains(&format!("udp,orig=(src={ip},"));
        ips(&result).iter().filter(has).count()
    };
    assert!(wait(DEADLINE, || tracked() == 2));
    for _ in 0..2 {
        sandbox.call("DEL").unwrap();
        assert!(!sandbox.has_eth0());
        settles(lab, &before);
    }
    assert_eq!(tracked(), 0);
    assert_ne!(ips(&sandbox.call("ADD").unwrap()), ips(&result));
    sandbox.call("DEL").unwrap();
}

/// The plugin would delete the veth pair, and the sweep would then hide a DEL request that has no effect.
fn the_agent_removes_the_ports_before_it_replies(lab: &Standing) {
    let before = inventory(lab);
    let sandbox = Sandbox::new(lab, "direct", &create_pod(lab, "default", "direct"));
    sandbox.call("ADD").unwrap();
    let socket = lab.dir(&lab.node(0)).join("noverlay/cni.sock");
    let mut agent = UnixStream::connect(socket).unwrap();
    let request = json!({"command": "del", "sandbox": {"containerID": "direct", "ifname": "eth0"}});
    writeln!(agent, "{request}").unwrap();
    let reply = BufReader::new(agent).lines().next().unwrap().unwrap();
    assert_eq!(reply, r#"{"reply":"done"}"#);
    let after = inventory(lab);
    let left: Vec<_> = after.difference(&before).collect();
    assert!(
        matches!(left.as_slice(), [device] if device.starts_with("veth ")),
        "{left:?}"
    );
}

fn spoofed_packets_are_dropped(lab: &Standing) {
    let sandbox = Sandbox::new(lab, "spoof", &create_pod(lab, "default", "spoof"));
    let result = sandbox.call("ADD").unwrap();
    let (peer, gateway) = (lab.pod(0).to_string(), lab.gateway(0));
    let received = || {
        let counters = lab.exec("n1-pod", &["nstat", "-asz", "IcmpInEchos"]);
        counters.split_whitespace().nth(2).unwrap().to_owned()
    };
    let count = received();
    sandbox.run("ip address add 10.128.0.200/32 dev eth0");
    sandbox.run(&format!(
        "ip neigh replace {peer} dev eth0 lladdr 0a:58:0a:80:00:03"
    ));
    pings("spoof", &format!("-I 10.128.0.200 {peer}"));
    assert_eq!(received(), count);
    assert!(pings("spoof", &peer));
    assert_ne!(received(), count);

    // A frame for the host end of the veth pair must not reach the host past OVN.
    let device = result.pointer("/interfaces/0/name").and_then(Value::as_str);
    let mac = on_node(
        lab,
        &format!("cat /sys/class/net/{}/address", device.unwrap()),
    );
    let management = gateway.replace(".0.1", ".0.2");
    assert!(pings("spoof", &management));
    sandbox.run(&format!(
        "ip neigh replace {management} dev eth0 lladdr {}",
        mac.trim()
    ));
    assert!(!pings("spoof", &management));
}

fn late_requests_leave_the_new_sandbox_alone(lab: &Standing) {
    let peer = lab.pod(1).to_string();
    let original = create_pod(lab, "default", "db");
    let (first, second) = (
        Sandbox::new(lab, "first", &original),
        Sandbox::new(lab, "second", &original),
    );
    first.call("ADD").unwrap();
    second.call("ADD").unwrap();
    assert!(pings("second", &peer));
    first.call("DEL").unwrap();
    assert!(pings("second", &peer) && !first.has_eth0());

    let port = || on_node(lab, "ovn-nbctl get logical_switch_port default_db _uuid");
    let old_port = port();
    must(&["delete", "pod", "db", "--force"]);
    let third = Sandbox::new(lab, "third", &create_pod(lab, "default", "db"));
    third.call("ADD").unwrap();
    assert_ne!(port(), old_port);
    let published = annotation("default", "db");
    first.fails("ADD", 101, "was recreated");
    second.call("DEL").unwrap();
    assert!(pings("third", &peer));
    third.call("DEL").unwrap();
    first.fails("ADD", 101, "was recreated");
    assert_eq!(annotation("default", "db"), published);
}

fn static_pods_need_no_mirror_pod(lab: &Standing) {
    let uid = "0123456789abcdef0123456789abcdef";
    let sandbox = Sandbox::new(lab, "static", &arguments("default", "static-n1", uid));
    let result = sandbox.call("ADD").unwrap();
    assert!(pings("static", &lab.pod(1).to_string()));
    let mut mirror = manifest(lab, "default", "static-n1");
    let metadata = mirror.get_mut("metadata").and_then(Value::as_object_mut);
    let annotations = json!({"kubernetes.io/config.mirror": uid});
    metadata.unwrap().insert("annotations".into(), annotations);
    apply(lab, &mirror);
    assert_eq!(sandbox.call("ADD").unwrap(), result);
    let published = annotation("default", "static-n1");
    assert_eq!(
        published.pointer("/default/ip_addresses/0"),
        result.pointer("/ips/0/address")
    );
}

fn serves(sample: &str) -> bool {
    let (_, metrics) = http("n1", 9101, "/metrics");
    metrics.lines().any(|line| line == sample)
}

fn errors_name_their_cause_and_leave_nothing(lab: &Standing) {
    let before = inventory(lab);
    let unknown = Sandbox::new(lab, "unknown", &arguments("default", "unknown", "1-2"));
    unknown.fails("ADD", 101, "pod default/unknown does not exist");
    assert_eq!(inventory(lab), before);

    let labels = json!({"k8s.ovn.org/primary-user-defined-network": ""});
    apply(
        lab,
        &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "early", "labels": labels}}),
    );
    let early = Sandbox::new(lab, "early", &create_pod(lab, "early", "web"));
    early.fails("ADD", 11, "no primary user-defined network yet");

    let sandbox = Sandbox::new(lab, "failing", &create_pod(lab, "default", "failing"));
    let all: Vec<String> = (4..255).map(|host| format!("10.128.0.{host}")).collect();
    let addresses = format!("0a:00:00:00:00:01 {}", all.join(" "));
    on_node(lab, "ovn-nbctl lsp-add n1 foreign");
    lab.exec(
        "n1",
        &["ovn-nbctl", "lsp-set-addresses", "foreign", &addresses],
    );
    sandbox.fails(
        "ADD",
        100,
        "subnet 10.128.0.0/24 of network default is exhausted",
    );
    let exhausted = "noverlay_pod_addresses_available{network=\"default\"} 0";
    assert!(wait(DEADLINE, || serves(exhausted)));
    assert!(serves("noverlay_ready{condition=\"pods\"} 1"));
    on_node(lab, "ovn-nbctl lsp-del foreign");
    assert!(wait(DEADLINE, || !serves(exhausted)));

    sandbox.run("ip link add eth0 type veth peer name other");
    sandbox.fails("ADD", 5, "File exists");
    assert!(sandbox.has_eth0());
    sandbox.run("ip link del eth0");
    settles(lab, &before);
    assert!(wait(DEADLINE, || annotation("default", "failing").is_null()));

    lab.daemon("end", "n1", "ovsdb-ovnnb");
    sandbox.fails("ADD", 11, "OVN's Northbound database is not answering");
    sandbox.fails("STATUS", 50, "OVN's Northbound database is not answering");
    assert!(serves("noverlay_cni_requests_failing 0"));
    // The kubelet repeats a failed ADD.
    assert!(wait(DEADLINE, || sandbox.call("ADD").is_err()
        && serves("noverlay_cni_requests_failing 1")));
    assert!(serves("noverlay_ready{condition=\"pods\"} 0"));
    lab.daemon("start", "n1", "ovsdb-ovnnb");
    sandbox.wait_ready();
    assert_eq!(inventory(lab), before);
    sandbox.call("ADD").unwrap();
    assert!(wait(DEADLINE, || serves("noverlay_cni_requests_failing 0")));
    sandbox.call("DEL").unwrap();
}

fn an_address_stays_in_the_namespace_that_lists_it(lab: &Standing) {
    let first = Sandbox::new(lab, "first", &create_pod(lab, "kube-public", "first"));
    let address = ips(&first.call("ADD").unwrap()).remove(0);
    first.call("DEL").unwrap();
    let others = (4..255)
        .map(|host| format!("10.128.0.{host}"))
        .filter(|other| *other != address);
    let addresses = format!("0a:00:00:00:00:01 {}", Vec::from_iter(others).join(" "));
    on_node(lab, "ovn-nbctl lsp-add n1 foreign");
    lab.exec(
        "n1",
        &["ovn-nbctl", "lsp-set-addresses", "foreign", &addresses],
    );

    let second = Sandbox::new(lab, "second", &create_pod(lab, "default", "second"));
    second.fails("ADD", 100, "is exhausted");
    assert!(ips(&first.call("ADD").unwrap()).contains(&address));
    first.call("DEL").unwrap();
    must(&["delete", "pod", "-n", "kube-public", "first", "--force"]);
    assert!(wait(DEADLINE, || second.call("ADD").is_ok()));
    second.call("DEL").unwrap();
    on_node(lab, "ovn-nbctl lsp-del foreign");
}

fn lost_rows_are_restored(lab: &Standing) {
    let before = inventory(lab);
    let device = before.iter().find(|name| name.starts_with("pod")).unwrap();
    for damage in [
        "ovn-nbctl --wait=hv lsp-del default_pod-n1",
        "ovn-nbctl --wait=hv lsp-set-port-security default_pod-n1 0a:00:00:00:00:01",
        "ovn-nbctl --wait=hv ls-del n1",
        &format!("ovs-vsctl del-port {device}"),
    ] {
        on_node(lab, damage);
        settles(lab, &before);
        let peer = lab.pod(1).to_string();
        assert!(wait(DEADLINE, || pings("n1-pod", &peer)), "{damage}");
    }
}

fn bandwidth_annotations_limit_traffic(lab: &Standing) {
    let sandbox = Sandbox::new(lab, "slow", &create_pod(lab, "default", "slow"));
    let annotate = |text: String| must(&["annotate", "--overwrite", "pod", "slow", &text]);
    let rules = || on_node(lab, "ovn-nbctl qos-list n1");
    let answered = || {
        on_node(lab, "ovn-nbctl --wait=hv sync");
        let summary = sandbox.run(&format!("ping -qn -c200 -i0.005 -W1 -s1400 {}", lab.pod(0)));
        let count = summary
            .split(", ")
            .find_map(|part| part.strip_suffix(" received"));
        count.unwrap().parse::<u32>().unwrap()
    };
    for direction in ["ingress", "egress"] {
        let name = format!("kubernetes.io/{direction}-bandwidth");
        annotate(format!("{name}=fast"));
        let (_, message) = sandbox.call("ADD").unwrap_err();
        assert!(
            message.contains(&format!("{name} is \"fast\"; allowed")),
            "{message}"
        );
        annotate(format!("{name}=1k"));
        sandbox.call("ADD").unwrap();
        // The burst has room for 95 of these packets.
        let count = answered();
        assert!((50..150).contains(&count), "{direction}: {count}");
        let before = rules();
        for loss in [
            "ovn-nbctl qos-del n1",
            "ovn-nbctl lsp-del default_slow -- qos-del n1",
        ] {
            on_node(lab, loss);
            assert!(wait(DEADLINE, || rules() == before), "{loss}");
        }
        sandbox.call("DEL").unwrap();
        assert!(wait(DEADLINE, || rules().trim().is_empty()));
        annotate(format!("{name}-"));
    }
    sandbox.call("ADD").unwrap();
    assert!(answered() >= 150);
}

fn many_pods_at_once_cause_no_route_dump(lab: &Standing) {
    let names: Vec<String> = (0..30).map(|n| format!("many{n}")).collect();
    let items: Vec<Value> = names.iter().map(|n| manifest(lab, "default", n)).collect();
    apply(
        lab,
        &json!({"apiVersion": "v1", "kind": "List", "items": items}),
    );
    let sandbox = |name: &String| Sandbox::new(lab, name, &arguments("default", name, ""));
    let sandboxes: Vec<Sandbox<'_>> = names.iter().map(sandbox).collect();
    let dumps = || {
        let (_, metrics) = http("n1", 9101, "/metrics");
        let is_wanted =
            |line: &&str| line.starts_with(r#"noverlay_import_resyncs_total{cause="links""#);
        metrics.lines().find(is_wanted).map(str::to_owned)
    };
    let (count, before) = (dumps(), inventory(lab));
    let call_all = |command| {
        let plugins: Vec<_> = sandboxes
            .iter()
            .map(|s| s.start(command, &Value::Null))
            .collect();
        plugins.into_iter().for_each(|p| drop(finish(p).unwrap()));
    };
    call_all("ADD");
    assert_eq!(inventory(lab).len(), before.len() + 3 * names.len());
    call_all("DEL");
    settles(lab, &before);
    assert_eq!(dumps(), count);
}

/// This also removes the lab's own pod on n1.
fn gc_removes_only_unlisted_sandboxes(lab: &Standing) {
    let [kept, stale] =
        ["kept", "stale"].map(|n| Sandbox::new(lab, n, &create_pod(lab, "default", n)));
    kept.call("ADD").unwrap();
    stale.call("ADD").unwrap();
    let valid = json!({"cni.dev/valid-attachments": [{"containerID": "kept", "ifname": "eth0"}]});
    finish(kept.start("GC", &valid)).unwrap();
    stale.fails("CHECK", 3, "no attachment");
    assert!(!stale.has_eth0() && pings("kept", &lab.pod(1).to_string()));
}

/// Geneve networks work without VRFs, except for their management ports. The shard `vm-pods` covers no-overlay networks.
#[test]
fn a_pod_with_a_user_defined_network_is_isolated_on_the_default_one() {
    if !able() {
        return;
    }
    let networks = "green=geneve:10.150.0.0/16/24,blue=layer2:10.160.0.0/16";
    let lab = Standing::up(&["--pod-network", "--nodes", "2", "--network", networks]);
    let before = inventory(&lab);
    let layer2 = Sandbox::new(&lab, "layer2", &create_pod(&lab, "blue", "web"));
    let result = layer2.call("ADD").unwrap();
    finish(layer2.start("CHECK", &json!({"prevResult": result}))).unwrap();
    assert!(
        annotation("blue", "web")
            .pointer("/blue~1blue/tunnel_id")
            .is_some()
    );
    layer2.call("DEL").unwrap();

    let sandbox = Sandbox::new(&lab, "green", &create_pod(&lab, "green", "web"));
    let result = sandbox.call("ADD").unwrap();
    finish(sandbox.start("CHECK", &json!({"prevResult": result}))).unwrap();
    let [locked, primary] = ips(&result).try_into().unwrap();
    assert!(
        sandbox
            .run("ip route show default")
            .contains("dev ovn-udn1")
    );
    let published = annotation("green", "web");
    assert_eq!(published.pointer("/green~1green/role").unwrap(), "primary");
    assert!(wait(DEADLINE, || pings("n2-pod-green", &primary)));
    assert!(pings("n1", &locked));
    for outsider in ["n1-pod", "n2-pod", "n2"] {
        assert!(!pings(outsider, &locked), "{outsider}");
    }
    assert!(!pings("green", &lab.pod(0).to_string()));
    sandbox.call("DEL").unwrap();
    settles(&lab, &before);
}
