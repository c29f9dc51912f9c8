//! Pods that answer on TCP and UDP, Services for them, and clients that test connections.
#![expect(
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use super::generator::{APPS, NAMESPACES, PORTS, Random};
use crate::cluster::{apply, kubectl};
use crate::harness::{Standing, call};
use crate::test_node::tool_in;

const PYTHON: [&str; 4] = ["python3", "-S", "-c", include_str!("traffic.py")];
pub(super) const SERVICE_PORT: u16 = 80;

/// A pod, a host or a Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct End {
    /// As an argument of `noverlay why`.
    pub(super) name: String,
    pub(super) netns: String,
    /// IPv4 comes first.
    pub(super) addresses: Vec<IpAddr>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Case<'a> {
    pub(super) from: &'a End,
    pub(super) to: &'a End,
    /// An index into the addresses.
    pub(super) family: usize,
    pub(super) protocol: &'static str,
    pub(super) port: u16,
}

#[derive(Default)]
pub(super) struct Site {
    pub(super) pods: Vec<End>,
    pub(super) hosts: Vec<End>,
    /// The first has no ready endpoint. Each other has a ready and an unready one.
    pub(super) services: Vec<End>,
    servers: Vec<Child>,
}

pub(super) fn add_pod(arguments: &str) {
    let result = call(&Vec::from_iter(
        ["pod", "add"]
            .into_iter()
            .chain(arguments.split_whitespace()),
    ));
    assert!(result.good, "{}", result.text);
}

pub(super) fn apply_all(lab: &Standing, items: &[Value]) {
    apply(
        lab,
        &json!({"apiVersion": "v1", "kind": "List", "items": items}),
    );
}

impl Site {
    pub(super) fn new(lab: &Standing, random: &mut Random) -> Self {
        let mut site = Self::default();
        for n in 0..8 {
            let (node, namespace, name) = (lab.node(n % 2), NAMESPACES[n / 4], format!("p{n}"));
            let (app, tier) = (APPS[n % 3], *random.pick(&["", "-l tier=front"]));
            let (http, dns) = (random.pick(&PORTS), random.pick(&PORTS));
            add_pod(&format!(
                "{node} {name} -n {namespace} -l app={app} {tier} --port http={http} --port dns={dns}/UDP"
            ));
            let pod = kubectl(&["get", "pod", "-n", namespace, &name, "-o", "json"]);
            let addresses = [0, 1].map(|i| {
                pod["status"]["podIPs"][i]["ip"]
                    .as_str()
                    .unwrap()
                    .parse()
                    .unwrap()
            });
            let netns = format!("{namespace}.{name}");
            let server = tool_in(&netns, &PYTHON)
                .arg("serve")
                .args(PORTS.map(|p| p.to_string()))
                .spawn();
            site.servers.push(server.unwrap());
            site.pods.push(End {
                name: format!("{namespace}/{name}"),
                netns,
                addresses: addresses.into(),
            });
        }
        for n in 0..2 {
            let name = lab.address(n);
            site.hosts.push(End {
                addresses: vec![name.parse().unwrap()],
                name,
                netns: lab.node(n),
            });
        }
        site.services = [0, 1, 2, 5]
            .map(|n| site.service(lab, n, *random.pick(&PORTS)))
            .into();
        site
    }

    /// A Service for the pod with this number and the next one.
    fn service(&self, lab: &Standing, n: usize, target: u16) -> End {
        let (namespace, name) = (NAMESPACES[n / 4], format!("s{n}"));
        let ports = |port: u16| {
            ["TCP", "UDP"].map(|p| json!({"name": p.to_lowercase(), "protocol": p, "port": port}))
        };
        let mut objects = vec![json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"namespace": namespace, "name": name},
            "spec": {"ipFamilyPolicy": "RequireDualStack", "ports": ports(SERVICE_PORT)},
        })];
        for (family, kind) in ["IPv4", "IPv6"].into_iter().enumerate() {
            let endpoints = [(n, n != 0), (n + 1, false)].map(|(pod, ready)| {
                json!({"addresses": [self.pods[pod].addresses[family]], "conditions": {"ready": ready}})
            });
            objects.push(json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": kind,
                "metadata": {"namespace": namespace, "name": format!("{name}-{family}"), "labels": {"kubernetes.io/service-name": name}},
                "ports": ports(target), "endpoints": endpoints,
            }));
        }
        apply_all(lab, &objects);
        let service = kubectl(&["get", "service", "-n", namespace, &name, "-o", "json"]);
        End {
            name: format!("svc/{namespace}/{name}"),
            netns: String::new(),
            addresses: serde_json::from_value(service["spec"]["clusterIPs"].clone()).unwrap(),
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for server in &mut self.servers {
            drop(server.kill());
            drop(server.wait());
        }
    }
}

/// Opens all connections at the same time, and returns whether each was answered.
pub(super) fn connect<'a>(cases: &[Case<'a>]) -> BTreeMap<Case<'a>, bool> {
    let groups = cases.chunk_by(|a, b| a.from == b.from);
    let clients = Vec::from_iter(groups.map(|group| {
        let targets = group
            .iter()
            .map(|c| format!("{},{},{}", c.protocol, c.to.addresses[c.family], c.port));
        let mut command = tool_in(&group[0].from.netns, &PYTHON);
        command
            .arg("connect")
            .args(targets)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    }));
    let printed = clients
        .into_iter()
        .flat_map(|client| client.wait_with_output().unwrap().stdout);
    let results = Vec::from_iter(
        printed
            .filter(u8::is_ascii_digit)
            .map(|digit| digit == b'1'),
    );
    assert_eq!(results.len(), cases.len());
    cases.iter().copied().zip(results).collect()
}
