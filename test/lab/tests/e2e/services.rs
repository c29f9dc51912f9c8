//! Services with packets from pods, hosts and an external client, in both families and over TCP and UDP.

use std::net::IpAddr;
use std::process::Command;

use serde_json::{Value, json};

use crate::cluster::{kubectl, must};
use crate::harness::{Standing, able, name, wait};
use crate::services_traffic::{
    CHANGE, Server, both, endpoints, new_clients_get, pair, service, spread, steady_udp_clients_get,
};

const OUTSIDE: &str = "outside";

/// Two nodes, each with a server on the host and one in a pod. External addresses are routed to the first node.
struct Cluster {
    host: Server,
    pod: Server,
    other_host: Server,
    other_pod: Server,
    outside: [IpAddr; 2],
    // Last, so that the servers end before their namespaces.
    lab: Standing,
}

impl Cluster {
    fn up(options: &[&str]) -> Self {
        let common = ["--pod-network", "--nodes", "2", "--families", "dual"];
        let lab = Standing::up(&[&common, options].concat());
        let underlay = |index: u32| pair([&lab.host(index), &format!("fd00:30::{index:x}")]);
        let host = |number: u32| {
            let node = lab.node(number as usize);
            Server::start(&node, &node, underlay(number + 1))
        };
        let pod = |number| {
            let (node, addresses) = (lab.node(number), lab.pod_addresses(number));
            Server::start(&format!("{node}-pod"), &node, addresses.try_into().unwrap())
        };
        let route = |netns: &str, via: [IpAddr; 2]| {
            for (range, via) in ["192.0.2.0/24", "2001:db8::/64"].into_iter().zip(via) {
                lab.exec(
                    netns,
                    &["ip", "route", "add", range, "via", &via.to_string()],
                );
            }
        };
        route(OUTSIDE, underlay(1));
        route(&lab.node(1), underlay(100));
        Self {
            host: host(0),
            pod: pod(0),
            other_host: host(1),
            other_pod: pod(1),
            outside: underlay(100),
            lab,
        }
    }

    fn pod_endpoint_is_reached_through_every_frontend(&self) {
        let Self {
            lab,
            host,
            pod,
            other_host,
            other_pod,
            ..
        } = self;
        let external = pair(["192.0.2.1", "2001:db8::1"]);
        let vip = service(lab, "web", 30100, &json!({"externalIPs": external}));
        let (near, far, external) = (
            (host.addresses, 30100),
            (other_host.addresses, 30100),
            (external, 80),
        );
        let paths = [
            (pod.netns.as_str(), vip),
            (&other_pod.netns, vip),
            (&other_pod.netns, near),
            (&other_pod.netns, far),
            (&other_pod.netns, external),
            (&host.netns, vip),
            (&host.netns, near),
            (&other_host.netns, vip),
            (&other_host.netns, external),
            (OUTSIDE, near),
            (OUTSIDE, far),
            (OUTSIDE, external),
        ];
        new_clients_get(&paths.map(|(from, to)| (from, to, both("refused"))));
        endpoints(lab, "web", &[pod], &[]);
        new_clients_get(&paths.map(|(from, to)| (from, to, pod.answers())));
        new_clients_get(&[
            (&other_pod.netns, vip, pod.sees(other_pod.addresses)),
            (&pod.netns, vip, pod.sees(pair(["169.254.0.5", "fd69::5"]))),
        ]);
        // A terminating endpoint serves only while none is ready.
        endpoints(lab, "web", &[host], &[pod]);
        new_clients_get(&paths.map(|(from, to)| (from, to, host.answers())));
        endpoints(lab, "web", &[], &[other_pod]);
        new_clients_get(&paths.map(|(from, to)| (from, to, other_pod.answers())));
    }

    fn local_policies_keep_traffic_on_the_node(&self) {
        let Self {
            lab,
            host,
            pod,
            other_host,
            other_pod,
            outside,
        } = self;
        let external = pair(["192.0.2.2", "2001:db8::2"]);
        let spec = json!({"type": "LoadBalancer", "externalTrafficPolicy": "Local", "healthCheckNodePort": 30102, "externalIPs": external});
        let vip = service(lab, "local", 30101, &spec);
        let (near, far) = ((host.addresses, 30101), (other_host.addresses, 30101));
        for server in [host, pod] {
            endpoints(lab, "local", &[server], &[]);
            new_clients_get(&[
                (OUTSIDE, near, server.sees(*outside)),
                (OUTSIDE, (external, 80), server.sees(*outside)),
                (OUTSIDE, far, both("refused")),
                (&other_pod.netns, vip, server.answers()),
                (&other_host.netns, far, server.answers()),
            ]);
        }
        for (server, status, count) in [(host, "200", 1), (other_host, "503", 0)] {
            for address in server.addresses {
                let request = r"GET /healthz HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n";
                let script = format!(
                    "exec 3<>/dev/tcp/{address}/30102 && printf '{request}' >&3 && cat <&3"
                );
                let reply = lab.exec(OUTSIDE, &["timeout", "10", "bash", "-c", &script]);
                assert!(reply.contains(&format!("HTTP/1.1 {status}")), "{reply}");
                assert!(
                    reply.contains(&format!("\"localEndpoints\":{count}")),
                    "{reply}"
                );
            }
        }

        let vip = service(
            lab,
            "internal",
            30103,
            &json!({"internalTrafficPolicy": "Local"}),
        );
        endpoints(lab, "internal", &[pod], &[]);
        new_clients_get(&[
            (&pod.netns, vip, pod.answers()),
            (&host.netns, vip, pod.answers()),
            (&other_pod.netns, vip, both("refused")),
            (&other_host.netns, vip, both("refused")),
            (
                &other_host.netns,
                (other_host.addresses, 30103),
                pod.answers(),
            ),
            (OUTSIDE, (other_host.addresses, 30103), pod.answers()),
        ]);
    }

    fn source_ranges_restrict_only_load_balancer_ips(&self) {
        let Self {
            lab,
            host,
            pod,
            outside: [v4, v6],
            ..
        } = self;
        let ips = pair(["192.0.2.3", "2001:db8::3"]);
        let spec =
            |ranges: Value| json!({"type": "LoadBalancer", "loadBalancerSourceRanges": ranges});
        service(
            lab,
            "ranges",
            30104,
            &spec(json!([format!("{v4}/32"), format!("{v6}/64")])),
        );
        endpoints(lab, "ranges", &[pod], &[]);
        let status =
            json!({"status": {"loadBalancer": {"ingress": ips.map(|ip| json!({"ip": ip}))}}});
        must(&[
            "patch",
            "service",
            "ranges",
            "--subresource=status",
            "-p",
            &status.to_string(),
        ]);
        new_clients_get(&[(OUTSIDE, (ips, 80), pod.answers())]);
        service(lab, "ranges", 30104, &spec(json!(["198.51.100.0/24"])));
        new_clients_get(&[
            (OUTSIDE, (ips, 80), both("timeout")),
            (OUTSIDE, (host.addresses, 30104), pod.answers()),
        ]);
    }

    fn affinity_pins_each_client(&self) {
        let Self {
            lab,
            host,
            pod,
            other_pod,
            ..
        } = self;
        let (vips, port) = service(lab, "sticky", 30105, &json!({}));
        endpoints(lab, "sticky", &[pod, other_pod], &[]);
        let [v4, v6] = vips;
        let [node, _] = host.addresses;
        let clients = [
            (pod.netns.as_str(), v4, port),
            (&pod.netns, v6, port),
            (&host.netns, v4, port),
            (OUTSIDE, node, 30105),
        ];
        let reach = |backends: usize| {
            let mut last = Vec::new();
            let converged = wait(CHANGE, || {
                last = clients
                    .map(|(from, to, port)| spread(from, to, port))
                    .to_vec();
                let is_answer = |text: &String| text.contains("-pod ");
                last.iter()
                    .all(|seen| seen.len() == backends && seen.iter().all(is_answer))
            });
            assert!(converged, "expected {backends} backends: {last:#?}");
        };
        reach(2);
        for seconds in [10_800, 600] {
            let config = json!({"clientIP": {"timeoutSeconds": seconds}});
            service(
                lab,
                "sticky",
                30105,
                &json!({"sessionAffinity": "ClientIP", "sessionAffinityConfig": config}),
            );
            reach(1);
        }
        let has_timeout = || {
            lab.exec(&host.netns, &["ovn-nbctl", "list", "Load_Balancer"])
                .contains("noverlay_idle_timeout=\"600\"")
        };
        assert!(wait(CHANGE, has_timeout));
        reach(1);
    }

    fn steady_udp_clients_follow_the_endpoints(&self) {
        let Self {
            lab,
            host,
            pod,
            other_host,
            other_pod,
            ..
        } = self;
        // The API server allocates the first 16 addresses of a range last.
        let vip = (pair(["10.254.0.5", "fd97:254::5"]), 80);
        let node_port = (host.addresses, 30106);
        let all = |answer: [String; 2]| {
            let paths = [
                (other_pod.netns.as_str(), vip),
                (&other_host.netns, vip),
                (OUTSIDE, node_port),
                (&host.netns, node_port),
            ];
            paths.map(|(from, to)| (from, to, answer.clone()))
        };
        // These packets leave conntrack entries from before the Service exists.
        steady_udp_clients_get(&[
            (&other_pod.netns, vip, both("timeout")),
            (&other_host.netns, vip, both("timeout")),
            (OUTSIDE, node_port, both("refused")),
            (&host.netns, node_port, both("refused")),
        ]);
        endpoints(lab, "dns", &[pod], &[]);
        service(
            lab,
            "dns",
            30106,
            &json!({"clusterIP": "10.254.0.5", "clusterIPs": vip.0}),
        );
        steady_udp_clients_get(&all(pod.answers()));
        endpoints(lab, "dns", &[other_pod], &[]);
        steady_udp_clients_get(&all(other_pod.answers()));
    }

    fn conflicting_service_gets_an_event_and_the_address_later(&self) {
        let Self {
            lab,
            pod,
            other_pod,
            ..
        } = self;
        let external = pair(["192.0.2.1", "2001:db8::1"]);
        let vip = service(lab, "rival", 30107, &json!({"externalIPs": external}));
        endpoints(lab, "rival", &[pod], &[]);
        new_clients_get(&[
            (&other_pod.netns, vip, pod.answers()),
            (OUTSIDE, (external, 80), other_pod.answers()),
        ]);
        let selector = "involvedObject.name=rival,reason=AddressConflict";
        let has_event = || {
            let events = kubectl(&["get", "events", "--field-selector", selector, "-o", "json"]);
            events
                .to_string()
                .contains("192.0.2.1:80/TCP is ignored because Service default/web uses it")
        };
        assert!(wait(CHANGE, has_event));
        must(&["delete", "service", "web"]);
        new_clients_get(&[(OUTSIDE, (external, 80), pod.answers())]);
    }

    /// The rows, the nftables table with its handles, and the flows of the frontends.
    fn state(&self) -> [String; 3] {
        let run = |words: &str| {
            self.lab
                .exec(&self.host.netns, &words.split(' ').collect::<Vec<_>>())
        };
        [
            run("ovn-nbctl --columns=_uuid,name,vips,options list Load_Balancer"),
            run("nft --handle list table inet noverlay-services"),
            run("ovs-ofctl --no-stats --sort dump-flows br-ex table=8"),
        ]
        .map(|text| {
            let parts = text.split(['\n', ',', '{', '}']);
            let mut lines: Vec<&str> = parts.map(str::trim).collect();
            lines.sort_unstable();
            lines.join("\n")
        })
    }

    fn restart_removes_only_deleted_services_and_edits_are_repaired(&self) {
        let Self { lab, host, pod, .. } = self;
        let is_settled = || !self.state().concat().contains(" . 30100 : ");
        assert!(
            wait(CHANGE, is_settled),
            "the deleted Service is still there"
        );
        let before = self.state();
        service(lab, "brief", 30108, &json!({}));
        endpoints(lab, "brief", &[pod], &[]);
        let brief = (host.addresses, 30108);
        new_clients_get(&[(OUTSIDE, brief, pod.answers())]);
        lab.daemon("stop", &host.node, "node-agent");
        must(&["delete", "service", "brief"]);
        new_clients_get(&[(OUTSIDE, brief, pod.answers())]);
        lab.daemon("start", &host.node, "node-agent");
        assert!(
            wait(CHANGE, || self.state() == before),
            "{:#?}",
            self.state()
        );

        lab.exec(
            &host.netns,
            &["ovn-nbctl", "lb-del", "Service_default/rival_TCP_cluster"],
        );
        lab.exec(
            &host.netns,
            &[
                "ovn-nbctl",
                "clear",
                "Logical_Switch",
                &host.node,
                "load_balancer_group",
            ],
        );
        new_clients_get(&[(
            &pod.netns,
            (host.addresses, 30107),
            pod.sees(pair(["169.254.0.5", "fd69::5"])),
        )]);
        assert_eq!(self.state(), before);
    }
}

fn services_work(options: &[&str]) {
    if !able() {
        return;
    }
    let cluster = Cluster::up(options);
    cluster.pod_endpoint_is_reached_through_every_frontend();
    cluster.local_policies_keep_traffic_on_the_node();
    cluster.source_ranges_restrict_only_load_balancer_ips();
    cluster.affinity_pins_each_client();
    cluster.steady_udp_clients_follow_the_endpoints();
    cluster.conflicting_service_gets_an_event_and_the_address_later();
    cluster.restart_removes_only_deleted_services_and_edits_are_repaired();
}

#[test]
fn services_work_with_the_shared_gateway() {
    services_work(&["--gateway-mode", "shared"]);
}

#[test]
fn services_work_with_the_local_gateway() {
    services_work(&["--gateway-mode", "local"]);
}

#[test]
fn services_work_over_geneve() {
    services_work(&["--transport", "geneve"]);
}

/// Runs `test/services/traffic`: the table of all paths through a Service, and the features beyond it.
pub(crate) fn every_path_works(lab_options: &[&str], options: &[&str]) {
    if !able() {
        return;
    }
    let common = ["--pod-network", "--nodes", "2", "--families", "dual"];
    let _lab = Standing::up(&[&common, lab_options].concat());
    let mut command = Command::new("python3");
    command.current_dir("../services");
    command
        .args(["-B", "-m", "traffic", "../../hack/lab", name()])
        .args(options);
    assert!(command.status().unwrap().success());
}

#[test]
fn every_path_works_with_the_shared_gateway() {
    every_path_works(&["--gateway-mode", "shared"], &[]);
}

#[test]
fn every_path_works_with_the_local_gateway() {
    every_path_works(&["--gateway-mode", "local"], &[]);
}

#[test]
fn every_path_works_without_an_uplink() {
    every_path_works(&["--gateway-mode", "local"], &["--no-uplink"]);
}

#[test]
fn every_path_works_over_geneve() {
    every_path_works(&["--transport", "geneve"], &[]);
}
