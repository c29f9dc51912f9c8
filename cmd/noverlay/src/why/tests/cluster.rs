//! Clusters for the tests of `why` and `check`: healthy ones, and the reports that faults leave.
//! Node `nN` has the address 172.30.0.N, the subnets 10.128.N.0/24 and fd00:0:0:N::/64, and the pod `app/pN`.

use plan_cluster::fabric::members::LIST;
use serde_json::{Value, json};

use crate::snapshot::Snapshot;

const NOW: &str = "2026-01-01T12:00:00.000000Z";
const EARLIER: &str = "2026-01-01T11:00:00Z";
pub(crate) const ROUTER: u8 = 100;

pub(crate) fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": EARLIER})
}

pub(crate) fn settings(text: &str) -> settings::Settings {
    settings::parse("noverlay.conf", text, "127.0.0.1:9160".parse().unwrap()).unwrap()
}

/// A configuration with a no-overlay default network.
pub(crate) fn no_overlay(mode: &str, routing: &str, snat: &str) -> String {
    format!(
        "[default]\ntransport = no-overlay\ncluster-subnets = 10.128.0.0/16/24,fd00::/48/64\n\
         [kubernetes]\nservice-cidrs = 172.31.0.0/16\n[ovn]\ntopology = {mode}\n\
         [no-overlay]\nrouting = {routing}\noutbound-snat = {snat}\n[bgp-managed]\ntopology = full-mesh\n"
    )
}

fn subnets(n: u8) -> [String; 2] {
    [format!("10.128.{n}.0/24"), format!("fd00:0:0:{n}::/64")]
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Cluster {
    pub(crate) objects: Vec<Value>,
    pub(crate) config: Option<String>,
    size: u8,
}

impl Cluster {
    /// Three nodes in noverlay's managed full mesh.
    pub(crate) fn managed(mode: &str) -> Self {
        let peers = |n| (1..=3).filter(|peer| *peer != n).collect();
        Self::noverlay(mode, "managed", 3, peers)
    }

    /// `peers` gives the last bytes of the addresses of a node's BGP neighbors.
    pub(crate) fn noverlay(mode: &str, routing: &str, size: u8, peers: fn(u8) -> Vec<u8>) -> Self {
        let mut cluster = Self::ovn_kubernetes(size, peers);
        cluster.config = Some(no_overlay(mode, routing, "enabled"));
        let ours = json!({"app.kubernetes.io/managed-by": "noverlay"});
        for object in &mut cluster.objects {
            match object["kind"].as_str().unwrap() {
                "FRRNodeState" | "FRRConfiguration" => object["metadata"]["labels"] = ours.clone(),
                "Node" if routing == "managed" => {
                    object["metadata"]["labels"]["noverlay.io/bgp-fabric"] = json!("member");
                }
                "RouteAdvertisements" if routing == "managed" => {
                    object["metadata"]["labels"] = json!(plan_cluster::fabric::labels());
                }
                _ => {}
            }
        }
        if routing == "managed" {
            (1..=size).for_each(|n| cluster.fabric(n));
        }
        let conditions = &mut cluster.get("RouteAdvertisements", "pods")["status"]["conditions"];
        push(conditions, condition("Complete", "True", "Complete", ""));
        cluster.lease("noverlay-cluster-manager", "cluster-manager", "manager-0");
        (1..=size).for_each(|n| cluster.agents(n, mode));
        cluster
    }

    /// The objects of OVN-Kubernetes and frr-k8s when they advertise the default network themselves.
    pub(crate) fn ovn_kubernetes(size: u8, peers: fn(u8) -> Vec<u8>) -> Self {
        let mut cluster = Self {
            size,
            ..Self::default()
        };
        cluster.objects.push(json!({
            "kind": "RouteAdvertisements", "metadata": {"name": "pods", "creationTimestamp": EARLIER},
            "spec": {"advertisements": ["PodNetwork"], "nodeSelector": {}, "frrConfigurationSelector": {},
                     "networkSelectors": [{"networkSelectionType": "DefaultNetwork"}]},
            "status": {"conditions": [condition("Accepted", "True", "Accepted", "")]},
        }));
        for n in 1..=size {
            cluster.node(n);
            cluster.frr(n, &peers(n));
        }
        cluster
    }

    pub(crate) fn node(&mut self, n: u8) {
        let name = format!("n{n}");
        self.objects.push(json!({
            "kind": "Node",
            "metadata": {"name": name, "creationTimestamp": EARLIER, "labels": {"kubernetes.io/hostname": name}, "annotations": {
                "k8s.ovn.org/node-id": (u16::from(n) + 1).to_string(),
                "k8s.ovn.org/node-subnets": json!({"default": subnets(n)}).to_string(),
                "k8s.ovn.org/node-primary-ifaddr": json!({"ipv4": format!("172.30.0.{n}/24")}).to_string(),
            }},
            "status": {"addresses": [{"type": "InternalIP", "address": format!("172.30.0.{n}")}],
                       "conditions": [{"type": "Ready", "status": "True"}]},
        }));
        let addresses = [format!("10.128.{n}.3/24"), format!("fd00:0:0:{n}::3/64")];
        let networks = json!({"default": {"ip_addresses": addresses, "role": "primary"}});
        self.pod(&format!("p{n}"), &name, &networks);
    }

    pub(crate) fn pod(&mut self, name: &str, node: &str, networks: &Value) -> &mut Value {
        self.objects.push(json!({
            "kind": "Pod",
            "metadata": {"name": name, "namespace": "app", "annotations": {"k8s.ovn.org/pod-networks": networks.to_string()}},
            "spec": {"nodeName": node, "containers": []},
            "status": {"phase": "Running"},
        }));
        self.objects.last_mut().unwrap()
    }

    fn frr(&mut self, n: u8, peers: &[u8]) {
        let name = format!("n{n}");
        let accepted = json!([{"prefix": "10.128.0.0/16", "ge": 24, "le": 24}, {"prefix": "fd00::/48", "ge": 64, "le": 64}]);
        let neighbor = |peer: &u8| {
            json!({"address": format!("172.30.0.{peer}"), "asn": 64512,
                   "toAdvertise": {"allowed": {"mode": "filtered", "prefixes": subnets(n)}},
                   "toReceive": {"allowed": {"mode": "filtered", "prefixes": accepted}}})
        };
        let neighbors: Vec<Value> = peers.iter().map(neighbor).collect();
        self.objects.push(json!({
            "kind": "FRRConfiguration",
            "metadata": {"name": format!("generated-{name}"), "labels": {"k8s.ovn.org/route-advertisements": "pods"}},
            "spec": {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": name}},
                     "raw": {"rawConfig": "router bgp 64512\n"},
                     "bgp": {"routers": [{"asn": 64512, "prefixes": subnets(n), "neighbors": neighbors}]}},
        }));
        self.objects.push(json!({
            "kind": "FRRNodeState", "metadata": {"name": name, "creationTimestamp": EARLIER},
            "status": {"lastConversionResult": "success", "lastReloadResult": "success"},
        }));
        self.objects.extend(peers.iter().map(|peer| {
            json!({
                "kind": "BGPSessionState", "metadata": {"name": format!("{n}-{peer}"), "creationTimestamp": EARLIER},
                "status": {"node": name, "peer": format!("172.30.0.{peer}"), "bgpStatus": "Established", "bfdStatus": "Up"},
            })
        }));
    }

    /// Splits the node's FRRConfiguration as the managed fabric does: a prefix list, and route-maps that refer to it.
    fn fabric(&mut self, n: u8) {
        let own = self.get("FRRConfiguration", &format!("generated-n{n}"));
        let mut peers = own.clone();
        let [v4, v6] = subnets(n);
        own["spec"]["bgp"]["routers"][0]["neighbors"] = json!([]);
        own["spec"]["raw"]["rawConfig"] = json!(format!(
            "ip prefix-list {LIST} seq 5 permit {v4}\nipv6 prefix-list {LIST} seq 5 permit {v6}\n"
        ));
        let router = &mut peers["spec"]["bgp"]["routers"][0];
        router["prefixes"] = json!([]);
        let mut maps = String::new();
        for neighbor in router["neighbors"].as_array_mut().unwrap() {
            neighbor["toAdvertise"] = json!({});
            let address = neighbor["address"].as_str().unwrap();
            maps += &format!(
                "route-map {address}-out permit 60000\n match ip address prefix-list {LIST}\nexit\n"
            );
        }
        peers["spec"]["raw"]["rawConfig"] = json!(maps);
        peers["metadata"]["name"] = json!(format!("peers-n{n}"));
        self.objects.push(peers);
    }

    pub(crate) fn agents(&mut self, n: u8, mode: &str) {
        let name = format!("n{n}");
        let count = 2 * (i32::from(self.size) - 1);
        self.objects.push(json!({
            "kind": "NodeRoutes", "metadata": {"name": name},
            "status": {"mode": mode, "version": env!("CARGO_PKG_VERSION"), "conditions": [], "networks": [{
                "name": "default", "expected": count, "inKernel": count, "inOvn": count, "imported": count, "digest": "", "missing": [],
                "paths": {"direct": count, "host": 0, "tunnel": 0, "failed": 0, "failures": [], "unreachable": 0, "unreachableNodes": []},
                "conditions": [condition("PathsVerified", "True", "Verified", "")],
            }]},
        }));
        for daemon in ["node-agent", "frr-agent"] {
            self.lease(&format!("{daemon}-{name}"), daemon, &name);
        }
    }

    fn lease(&mut self, name: &str, daemon: &str, holder: &str) {
        self.objects.push(json!({
            "kind": "Lease", "metadata": {"name": name, "labels": {"app.kubernetes.io/name": daemon}},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": 9, "renewTime": NOW},
        }));
    }

    pub(crate) fn get(&mut self, kind: &str, name: &str) -> &mut Value {
        let mut objects = self.objects.iter_mut();
        let found = objects.find(|o| o["kind"] == kind && o["metadata"]["name"] == name);
        found.unwrap_or_else(|| panic!("no {kind} {name}"))
    }

    pub(crate) fn remove(&mut self, kind: &str) {
        self.objects.retain(|object| object["kind"] != kind);
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        let objects = self.objects.iter().cloned();
        let mut snapshot = objects.fold(Snapshot::for_test(), Snapshot::with);
        snapshot.settings = self.config.as_deref().map(settings);
        snapshot
    }
}

fn push(list: &mut Value, item: Value) {
    list.as_array_mut().unwrap().push(item);
}

fn add(number: &mut Value, amount: i64) {
    *number = json!((number.as_i64().unwrap() + amount).max(0));
}

/// What the agents report during faults.
impl Cluster {
    /// The node's report on the default network.
    pub(crate) fn report(&mut self, n: u8) -> &mut Value {
        &mut self.get("NodeRoutes", &format!("n{n}"))["status"]["networks"][0]
    }

    fn is_adopt(&mut self) -> bool {
        self.get("NodeRoutes", "n1")["status"]["mode"] == "adopt"
    }

    /// Calls `change` for both directions between n1 and each other node.
    pub(crate) fn around_n1(&mut self, change: impl Fn(&mut Self, u8, u8)) {
        for peer in 2..=self.size {
            change(self, 1, peer);
            change(self, peer, 1);
        }
    }

    pub(crate) fn silence(&mut self, lease: &str) {
        self.get("Lease", lease)["spec"]["renewTime"] = json!("2026-01-01T11:59:30.000000Z");
    }

    pub(crate) fn session(&mut self, n: u8, peer: u8, bgp: &str, bfd: &str) {
        let status = &mut self.get("BGPSessionState", &format!("{n}-{peer}"))["status"];
        (status["bgpStatus"], status["bfdStatus"]) = (json!(bgp), json!(bfd));
    }

    pub(crate) fn frr_result(&mut self, field: &str, result: &str) {
        self.get("FRRNodeState", "n1")["status"][field] = json!(result);
    }

    pub(crate) fn agent_fails(&mut self, kind: &str, reason: &str) {
        let conditions = &mut self.get("NodeRoutes", "n1")["status"]["conditions"];
        push(conditions, condition(kind, "False", reason, "details"));
    }

    /// Sets the node's results of tunnel probes.
    pub(crate) fn tunnels(&mut self, n: u8, network: &str, lost: &[&str]) {
        let lost = lost.iter().map(|node| (*node).into()).collect();
        let report = api::reports::tunnels::Report::new(network.into(), lost);
        let new = report.encode(|kind, is_true, reason, message| {
            condition(
                kind,
                if is_true { "True" } else { "False" },
                reason,
                &message,
            )
        });
        let conditions = &mut self.get("NodeRoutes", &format!("n{n}"))["status"]["conditions"];
        if let Some(list) = conditions.as_array_mut() {
            list.retain(|condition| condition["type"] != new["type"]);
        }
        push(conditions, new);
    }

    pub(crate) fn network_fails(&mut self, n: u8, kind: &str, reason: &str) {
        let conditions = &mut self.report(n)["conditions"];
        let list = conditions.as_array_mut().unwrap();
        list.retain(|condition| condition["type"] != kind);
        list.push(condition(kind, "False", reason, "details"));
    }

    pub(crate) fn route_missing(&mut self, n: u8, peer: u8, gap: &str) {
        let is_adopt = self.is_adopt();
        let report = self.report(n);
        for subnet in subnets(peer) {
            push(
                &mut report["missing"],
                json!(format!("n{peer} {subnet}: {gap}")),
            );
            add(
                &mut report["inKernel"],
                -i64::from(!gap.starts_with("in kernel")),
            );
            add(&mut report["inOvn"], -1);
            add(&mut report["paths"]["direct"], -1);
            add(&mut report["paths"]["tunnel"], is_adopt.into());
        }
    }

    pub(crate) fn unreachable(&mut self, n: u8, peer: u8) {
        let paths = &mut self.report(n)["paths"];
        add(&mut paths["unreachable"], 2);
        push(&mut paths["unreachableNodes"], json!(format!("n{peer}")));
    }

    /// The route is gone, so only a tunnel can carry the traffic.
    pub(crate) fn route_lost(&mut self, n: u8, peer: u8) {
        self.route_missing(n, peer, "neither in kernel nor in OVN");
        if !self.is_adopt() {
            self.unreachable(n, peer);
        }
    }

    /// The probes fail, so only a tunnel can carry the traffic.
    pub(crate) fn probes_fail(&mut self, n: u8, peer: u8, cause: &str) {
        self.network_fails(n, "PathsVerified", cause);
        for subnet in subnets(peer) {
            let failure = json!({"node": format!("n{peer}"), "subnet": subnet, "path": "host", "cause": cause});
            push(&mut self.report(n)["paths"]["failures"], failure);
            add(&mut self.report(n)["paths"]["failed"], 1);
        }
        if self.is_adopt() {
            self.route_missing(n, peer, "in kernel, not in OVN");
        }
        if !self.is_adopt() || cause == "LargePacketsLost" {
            self.unreachable(n, peer);
        }
    }
}
