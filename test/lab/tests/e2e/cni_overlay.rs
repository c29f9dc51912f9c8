//! The overlay `cni` alone gives a new cluster its pod network, survives restarts of its pods, and can be removed.

use std::time::Duration;

use crate::harness::{Standing, able, call, wait};

const LIMIT: Duration = Duration::from_secs(180);

fn kubectl(line: &str) -> String {
    let words: Vec<&str> = ["kubectl", "--namespace=noverlay-system"]
        .into_iter()
        .chain(line.split(' '))
        .collect();
    let result = call(&words);
    assert!(result.good, "kubectl {line}: {}", result.text);
    result.text
}

fn shell(lab: &Standing, node: &str, script: &str) -> String {
    lab.exec(node, &["sh", "-c", script])
}

/// The index and addresses of the bridge. The index changes if the bridge is created again.
fn bridge(lab: &Standing, node: &str) -> String {
    shell(lab, node, "ip -4 -o address show dev br-ex | sort")
}

fn pod_addresses() -> String {
    kubectl("get pods --namespace=demo -o jsonpath={..podIP}/{..restartCount}")
}

fn assert_traffic(lab: &Standing) {
    assert!(
        wait(LIMIT, || call(&["status"]).good),
        "the lab does not become healthy"
    );
    lab.prove(&["--only", "pod-to-pod,source-addresses"])
        .assert_all_hold();
}

fn restart_pod(name: &str, node: &str) {
    let selector =
        format!("--selector=app.kubernetes.io/name={name} --field-selector=spec.nodeName={node}");
    kubectl(&format!("delete pod {selector} --timeout=180s"));
    let ready = "-o jsonpath={.items[*].status.conditions[?(@.type==\"Ready\")].status}";
    let replaced = wait(LIMIT, || {
        kubectl(&format!("get pods {selector} {ready}")).trim() == "True"
    });
    assert!(replaced, "{name} on {node} is not ready");
}

/// As frr-agent does for a new AS number. The old routes must not last for the 120 s of a graceful restart.
fn request_frr_restart(lab: &Standing) {
    let (nodes, old) = ([0, 1, 2].map(|index| lab.node(index)), "198.51.100.0/24");
    for node in &nodes {
        shell(
            lab,
            node,
            &format!("ip route add {old} dev br-ex proto bgp metric 20"),
        );
    }
    kubectl("exec daemonset/frr-agent -- python3 -c open('/var/run/frr/restart-requested','x')");
    let logs = "logs --selector=app.kubernetes.io/name=frr --tail=-1";
    assert!(wait(LIMIT, || kubectl(logs).contains("requested a restart")));
    let is_removed = |node: &String| !shell(lab, node, "ip route show proto bgp").contains(old);
    assert!(wait(LIMIT / 3, || nodes.iter().any(is_removed)));
    for node in &nodes {
        shell(lab, node, &format!("ip route flush {old}"));
    }
}

const HOST_PORT_POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: host-port, labels: {app: host-port}}, spec: {
    nodeName: n1, terminationGracePeriodSeconds: 1, containers: [{name: web, image: lab/toolbox, imagePullPolicy: Never,
    command: [httpd, -f, -p, '8080', -h, /etc], ports: [{containerPort: 8080, hostPort: 8081}]}]}}";
const DENY: &str = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny},
    spec: {podSelector: {matchLabels: {app: host-port}}}}";

/// A host port answers an external host and a pod on its node, and is no way around a NetworkPolicy.
pub(crate) fn assert_host_port(lab: &Standing) {
    let apply = |object: &str| {
        let file = lab.dir("object.yaml");
        std::fs::write(&file, format!("---\n{object}")).unwrap();
        kubectl(&format!("apply --namespace=default -f {}", file.display()));
    };
    let address = kubectl("get node n1 -o jsonpath={.status.addresses[0].address}");
    let reaches = |client: &str, port: u16| {
        let connect = format!("exec 3<>/dev/tcp/{}/{port}", address.trim());
        lab.try_exec(client, &["timeout", "5", "bash", "-c", &connect])
            .good
    };
    let answers = |client: &str| reaches(client, 8081);
    apply(HOST_PORT_POD);
    for client in ["outside", "n1-pod"] {
        assert!(wait(LIMIT, || answers(client)), "no answer to {client}");
    }
    // The container can answer before the kubelet reports the pod's address.
    kubectl("wait pod host-port --namespace=default --for=jsonpath={.status.podIP} --timeout=2m");
    apply(&DENY.replace("app: host-port", "app: other"));
    // A mapping that the Node does not list, as before the pod's status has an address.
    let pod = kubectl("get pod host-port --namespace=default -o jsonpath={.status.podIP}");
    let chain = "chain c { type nat hook prerouting priority -100";
    let rule = format!("tcp dport 8082 dnat to {pod}:8080");
    shell(
        lab,
        "n1",
        &format!("nft 'table ip t {{ {chain}; {rule}; }}; }}'"),
    );
    assert!(wait(LIMIT, || !reaches("n2", 8082)));
    assert!(!reaches("n1-pod", 8082));
    assert!(reaches("outside", 8082) && reaches("n2", 8081));
    shell(lab, "n1", "nft delete table ip t");
    apply(DENY);
    assert!(wait(LIMIT, || !answers("outside")));
    assert!(!answers("n1-pod"));
    assert!(answers("n1"), "the node itself is always allowed");
}

#[test]
fn the_overlay_installs_restarts_and_uninstalls_the_pod_network() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--kubelets", "--overlay", "cni"]);
    let checks = lab.prove(&[]);
    checks.assert_all_hold();
    assert!(checks.passed("check").contains(&"workload"));
    assert_host_port(&lab);
    let node = lab.node(0);
    let before = (bridge(&lab, &node), pod_addresses());

    for name in ["openvswitch", "ovn", "frr", "node-agent"] {
        restart_pod(name, &node);
        assert_traffic(&lab);
    }
    request_frr_restart(&lab);
    kubectl("rollout restart daemonset/openvswitch");
    kubectl("rollout status daemonset/openvswitch --timeout=300s");
    // A rollout is complete while old pods are still terminating.
    let pods = "get pods --selector=app.kubernetes.io/name=openvswitch -o name";
    assert!(wait(LIMIT, || kubectl(pods).lines().count() == 3));
    let logs = kubectl(
        "logs --selector=app.kubernetes.io/name=openvswitch --container=openvswitch --tail=-1",
    );
    assert_eq!(logs.matches("restored the flows of br-int").count(), 3);
    assert_traffic(&lab);
    assert_eq!((bridge(&lab, &node), pod_addresses()), before);
    // New pods can be attached, too.
    kubectl("delete pods --namespace=demo --all");
    lab.prove(&["--only", "workload"]).assert_all_hold();

    let cluster = lab.dir("cluster");
    // Without --namespace: the overlay has objects in several.
    let cluster = cluster.to_str().unwrap();
    let deleted = call(&["kubectl", "delete", "--timeout=300s", "-k", cluster]);
    assert!(deleted.good, "{}", deleted.text);
    for node in (0..3).map(|index| lab.node(index)) {
        assert!(!shell(&lab, &node, "ip link").contains("br-ex"), "{node}");
        shell(
            &lab,
            &node,
            "ip route show default dev eth0 | (read -r _ _ router _; ping -c 1 -w 20 $router)",
        );
    }
}

#[test]
fn cni_routed_runs_real_pods_with_only_ipv6() {
    if !able() {
        return;
    }
    let lab = Standing::up(&[
        "--kubelets",
        "--overlay",
        "cni-routed",
        "--families",
        "ipv6",
    ]);
    let checks = lab.prove(&[]);
    checks.assert_all_hold();
    assert!(checks.passed("check").contains(&"workload"));
}
