//! Objects, servers and clients for the Service tests. `services_echo.py` answers with its name and the client's address.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::{apply, kubectl};
use crate::harness::{Standing, wait};
use crate::test_node::tool_in;

/// How long a change may take to reach the datapath.
pub(crate) const CHANGE: Duration = Duration::from_secs(40);
const ECHO: &str = include_str!("services_echo.py");

/// An echo server, and the endpoint that it stands for.
pub(crate) struct Server {
    pub(crate) netns: String,
    pub(crate) node: String,
    /// IPv4, then IPv6.
    pub(crate) addresses: [IpAddr; 2],
    process: Child,
}

impl Server {
    pub(crate) fn start(netns: &str, node: &str, addresses: [IpAddr; 2]) -> Self {
        let mut command = tool_in(netns, &["python3", "-S", "-c", ECHO, "serve", netns]);
        command.args(addresses.map(|address| address.to_string()));
        Self {
            netns: netns.to_owned(),
            node: node.to_owned(),
            addresses,
            process: command.spawn().unwrap(),
        }
    }

    /// The answers to a client that it sees with these addresses.
    pub(crate) fn sees(&self, client: [IpAddr; 2]) -> [String; 2] {
        client.map(|address| format!("{} {address}", self.netns))
    }

    /// The beginning of its answers to any client.
    pub(crate) fn answers(&self) -> [String; 2] {
        both(&self.netns)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

pub(crate) fn both(answer: &str) -> [String; 2] {
    [answer.to_owned(), answer.to_owned()]
}

pub(crate) fn pair(addresses: [&str; 2]) -> [IpAddr; 2] {
    addresses.map(|address| address.parse().unwrap())
}

/// An address of each family, and a port.
pub(crate) type Target = ([IpAddr; 2], u16);

/// Creates or updates a dual-stack Service for TCP and UDP port 80, and returns its cluster IPs.
pub(crate) fn service(lab: &Standing, name: &str, node_port: u16, more: &Value) -> Target {
    let port = |protocol: &str| json!({"name": protocol.to_lowercase(), "protocol": protocol, "port": 80, "nodePort": node_port});
    let mut spec = json!({"type": "NodePort", "ipFamilyPolicy": "RequireDualStack", "ports": [port("TCP"), port("UDP")]});
    let fields = spec.as_object_mut().unwrap();
    fields.extend(more.as_object().unwrap().clone());
    let metadata = json!({"namespace": "default", "name": name});
    apply(
        lab,
        &json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}),
    );
    let object = kubectl(&["get", "service", name, "-o", "json"]);
    let ips = object.pointer("/spec/clusterIPs").unwrap().clone();
    (serde_json::from_value(ips).unwrap(), 80)
}

/// Sets a Service's ready and terminating endpoints.
pub(crate) fn endpoints(lab: &Standing, name: &str, ready: &[&Server], terminating: &[&Server]) {
    let slice = |(index, family): (usize, &str)| {
        let endpoint = |server: &Server, ready: bool| {
            let conditions = json!({"ready": ready, "serving": true, "terminating": !ready});
            json!({"addresses": [server.addresses.get(index)], "nodeName": server.node, "conditions": conditions})
        };
        let all = ready.iter().map(|server| endpoint(server, true));
        let all = all.chain(terminating.iter().map(|server| endpoint(server, false)));
        let port = |protocol: &str| json!({"name": protocol.to_lowercase(), "protocol": protocol, "port": 8080});
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": family,
            "metadata": {"namespace": "default", "name": format!("{name}-{index}"), "labels": {"kubernetes.io/service-name": name}},
            "ports": [port("TCP"), port("UDP")], "endpoints": all.collect::<Vec<_>>(),
        })
    };
    let items = [(0, "IPv4"), (1, "IPv6")].map(slice);
    apply(
        lab,
        &json!({"apiVersion": "v1", "kind": "List", "items": items}),
    );
}

fn client(netns: &str, questions: &[String]) -> Child {
    let mut command = tool_in(netns, &["python3", "-S", "-c", ECHO, "ask"]);
    command.args(questions).stdout(Stdio::piped());
    command.spawn().unwrap()
}

fn answers(client: Child) -> Vec<String> {
    let output = client.wait_with_output().unwrap();
    assert!(output.status.success());
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(str::to_owned).collect()
}

/// The distinct answers to 24 TCP connections.
pub(crate) fn spread(netns: &str, address: IpAddr, port: u16) -> BTreeSet<String> {
    let questions = vec![format!("tcp,{address},{port},0"); 24];
    answers(client(netns, &questions)).into_iter().collect()
}

/// The client's network namespace, its target, and the expected answer in each family. A name alone matches any client address.
pub(crate) type Case<'a> = (&'a str, Target, [String; 2]);

/// Tries all cases at once, and returns those with another answer. `source` is a protocol and its source port, or 0.
fn mismatches(cases: &[Case<'_>], sources: &[(&str, u16)]) -> Vec<String> {
    let mut clients = Vec::new();
    for (netns, (addresses, port), expected) in cases {
        let each = addresses
            .iter()
            .zip(expected)
            .flat_map(|(address, expected)| {
                let question = move |(protocol, source): &(&str, u16)| {
                    format!("{protocol},{address},{port},{source}")
                };
                sources
                    .iter()
                    .map(move |source| (question(source), expected))
            });
        let (questions, expected): (Vec<String>, Vec<&String>) = each.unzip();
        clients.push((netns, client(netns, &questions), questions, expected));
    }
    let mut wrong = Vec::new();
    for (netns, client, questions, expected) in clients {
        for ((answer, question), expected) in answers(client).iter().zip(questions).zip(expected) {
            if answer != expected && !answer.starts_with(&format!("{expected} ")) {
                wrong.push(format!(
                    "{netns} to {question}: {answer:?}, expected {expected:?}"
                ));
            }
        }
    }
    wrong
}

#[track_caller]
fn converge(cases: &[Case<'_>], sources: &[(&str, u16)]) {
    let mut last = Vec::new();
    let converged = wait(CHANGE, || {
        last = mismatches(cases, sources);
        last.is_empty()
    });
    assert!(converged, "{last:#?}");
}

/// Waits until new TCP and UDP clients get the expected answers.
#[track_caller]
pub(crate) fn new_clients_get(cases: &[Case<'_>]) {
    converge(cases, &[("tcp", 0), ("udp", 0)]);
}

/// Waits until UDP clients that keep their source port, and therefore their conntrack entries, get the expected answers.
#[track_caller]
pub(crate) fn steady_udp_clients_get(cases: &[Case<'_>]) {
    converge(cases, &[("udp", 7777)]);
}
