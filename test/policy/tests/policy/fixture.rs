//! An API server, a node's OVN databases, and the component under test. The fixture plays the CNI server.

use std::net::IpAddr;
use std::process::Command;
use std::sync::Arc;

use agent_core::{Context, attached};
use agent_policy::Policies;
use k8s_openapi::api::core::v1::{Namespace, Pod, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::{Api, Patch, PatchParams};
use kube_tests::{ApiServer, tools, until};
use model::gateway::GatewayMode;
use model::{Mac, NetworkName};
use ovn_tests::{NORTHD_TOOLS, Northd};
use ovsdb::{ClientConfig, Uuid};
use ovsdb_tests::{FaultProxy, Server, absent, mk_config};
use pod_network::{Networks, NodeNetwork};
use prometheus::{IntCounterVec, Opts, Registry};
use serde_json::{Value, json};
use telemetry::Readiness;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub(crate) struct Fixture {
    pub(crate) runtime: Runtime,
    pub(crate) api: ApiServer,
    pub(crate) northd: Northd,
    north: Server,
    pub(crate) kube: kube::Client,
    /// Between the component and the Southbound database.
    pub(crate) south: FaultProxy,
    pub(crate) unbuilt: watch::Sender<Option<Arc<agent_policy::Unbuilt>>>,
}

/// A running component, which stops when it is dropped.
pub(crate) struct Component {
    pub(crate) policies: Policies,
    pub(crate) context: Context,
    task: JoinHandle<()>,
}

impl Drop for Component {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Component {
    pub(crate) fn watches_remote_pods(&self, count: usize) -> bool {
        let text = prometheus::TextEncoder::new().encode_to_string(&self.context.registry.gather());
        text.unwrap()
            .contains(&format!("noverlay_network_policy_remote_pods {count}\n"))
    }

    pub(crate) fn transactions(&self) -> u64 {
        let count = |result| {
            self.context
                .transactions
                .with_label_values(&["north", result])
                .get()
        };
        count("success") + count("failure")
    }
}

/// The addresses of host `number`. Host 2 is the management port.
pub(crate) fn addresses(number: u8) -> [IpAddr; 2] {
    [format!("10.0.0.{number}"), format!("fd00::{number}")].map(|a| a.parse().unwrap())
}

fn mac(number: u8) -> Mac {
    Mac::of_ip(addresses(number)[0])
}

fn networks() -> Networks {
    let default = NodeNetwork {
        network: testkit::mk_network(),
        switch: "default".to_owned(),
        gateway_router: "GR_n1".into(),
        management_port: "management".to_owned(),
        subnets: Vec::new(),
        gateways: Vec::new(),
        management: ["10.0.0.2/24", "fd00::2/64"]
            .map(|a| a.parse().unwrap())
            .into(),
        join: Vec::new(),
        mtu: 1500,
    };
    Networks {
        node: "n1".into(),
        chassis: "n1".to_owned(),
        gateway_mode: GatewayMode::Shared,
        bridge_addresses: Vec::new(),
        host_addresses: Vec::new(),
        masquerade_subnets: Vec::new(),
        service_cidrs: Vec::new(),
        built: [(NetworkName::default_network(), default)].into(),
        primary: [].into(),
    }
}

impl Fixture {
    /// Each network has a switch of the same name, with a port `<network>-uplink` for all remote hosts.
    pub(crate) fn start() -> Option<Self> {
        let tools = tools().filter(|_| !absent(NORTHD_TOOLS))?;
        let (runtime, api, north) = (
            Runtime::new().unwrap(),
            ApiServer::start_empty(tools),
            Server::start(),
        );
        let kube = runtime.block_on(kube_edge::connect(Some(&api.kubeconfig("admin"))));
        let northd = Northd::over(&north);
        for network in ["default", "red"] {
            let uplink = format!("{network}-uplink");
            northd.nbctl(&["ls-add", network, "--", "lsp-add", network, &uplink]);
            northd.nbctl(&["lsp-set-addresses", &uplink, &mac(1).to_string()]);
        }
        northd.nbctl(&["lsp-add", "default", "management"]);
        let _runtime = runtime.enter();
        Some(Self {
            south: FaultProxy::start(north.path("proxy.sock"), north.path("sb.sock")),
            unbuilt: watch::Sender::new(Some(Arc::default())),
            runtime,
            api,
            northd,
            north,
            kube: kube.unwrap(),
        })
    }

    /// Starts the component with the permissions of `user`.
    pub(crate) fn component(&self, user: &str) -> Component {
        let kube = self
            .runtime
            .block_on(kube_edge::connect(Some(&self.api.kubeconfig(user))));
        self.component_with(kube.unwrap())
    }

    pub(crate) fn component_with(&self, kube: kube::Client) -> Component {
        let _runtime = self.runtime.enter();
        let south = ClientConfig {
            database: "OVN_Southbound".into(),
            ..mk_config(self.south.socket())
        };
        let north: ClientConfig = mk_config(&self.north.socket());
        let context = Context {
            node: "n1".into(),
            kube,
            networks: watch::channel(Some(Arc::new(networks()))).1,
            switch: north.clone(),
            north,
            registry: Registry::new(),
            readiness: Readiness::default(),
            transactions: IntCounterVec::new(
                Opts::new("transactions", "test"),
                &["database", "result"],
            )
            .unwrap(),
        };
        let (policies, task) =
            agent_policy::start_with_unbuilt(&context, Some(south), self.unbuilt.subscribe())
                .unwrap();
        Component {
            policies,
            context,
            task: self.runtime.spawn(task),
        }
    }

    fn apply<K>(&self, api: &Api<K>, name: &str, mut object: Value) -> K
    where
        K: kube::Resource<DynamicType = ()>
            + k8s_openapi::serde::de::DeserializeOwned
            + Clone
            + std::fmt::Debug,
    {
        object["apiVersion"] = K::api_version(&()).into();
        object["kind"] = K::kind(&()).into();
        object["metadata"]["name"] = name.into();
        let (params, patch) = (PatchParams::apply("test").force(), Patch::Apply(object));
        self.runtime
            .block_on(api.patch(name, &params, &patch))
            .unwrap()
    }

    pub(crate) fn namespace(&self, name: &str, team: &str) {
        let object = json!({"metadata": {"labels": {"team": team}}});
        self.apply::<Namespace>(&Api::all(self.kube.clone()), name, object);
        self.apply::<ServiceAccount>(
            &Api::namespaced(self.kube.clone(), name),
            "default",
            json!({}),
        );
    }

    pub(crate) fn policy(&self, namespace: &str, name: &str, spec: &Value) {
        let api = Api::namespaced(self.kube.clone(), namespace);
        self.apply::<NetworkPolicy>(&api, name, json!({"spec": spec}));
    }

    /// Creates pod `p<number>`, whose port `http` is 8000 + `number`. Namespace `red` is on the network `red`.
    pub(crate) fn pod(&self, namespace: &str, number: u8, app: &str) -> Pod {
        let (api, name) = (
            Api::namespaced(self.kube.clone(), namespace),
            format!("p{number}"),
        );
        let ports = json!([{"name": "http", "containerPort": 8000 + u16::from(number)}]);
        let node = if number < 20 { "n1" } else { "n2" };
        let spec = json!({"nodeName": node, "containers": [{"name": "c", "image": "none", "ports": ports}]});
        self.apply::<Pod>(
            &api,
            &name,
            json!({"metadata": {"labels": {"app": app}}, "spec": spec}),
        );
        let condition = attached::condition(&network_of(namespace).into(), &addresses(number));
        let patch = Patch::Strategic(json!({"status": {"conditions": [condition]}}));
        self.runtime
            .block_on(api.patch_status(&name, &PatchParams::default(), &patch))
            .unwrap()
    }

    /// Creates or recreates the switch port of pod `p<number>`.
    pub(crate) fn port(&self, namespace: &str, number: u8) -> Uuid {
        let (name, network) = (port_name(namespace, number), network_of(namespace));
        let [v4, v6] = addresses(number);
        let db = format!("--db=unix:{}", self.north.socket().display());
        let output = Command::new("ovn-nbctl")
            .args([
                &db,
                "--",
                "--if-exists",
                "lsp-del",
                &name,
                "--",
                "--id=@port",
                "create",
                "Logical_Switch_Port",
            ])
            .args([
                &format!("name={name}"),
                &format!("addresses=\"{} {v4} {v6}\"", mac(number)),
            ])
            .args([
                "external_ids:pod=true",
                &format!("external_ids:\"k8s.ovn.org/network\"={network}"),
            ])
            .args(["--", "add", "Logical_Switch", network, "ports", "@port"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout)
            .unwrap()
            .trim()
            .parse()
            .unwrap()
    }

    /// Creates a local pod and admits it.
    pub(crate) fn attach(
        &self,
        component: &Component,
        namespace: &str,
        number: u8,
        app: &str,
    ) -> Pod {
        let (pod, port) = (
            self.pod(namespace, number, app),
            self.port(namespace, number),
        );
        self.runtime
            .block_on(component.policies.admit(&pod, &[port]))
            .unwrap();
        pod
    }

    /// Reads the Northbound database without waiting for ovn-northd.
    pub(crate) fn list(&self, table: &str, columns: &str) -> String {
        let db = format!("--db=unix:{}", self.north.socket().display());
        let words = [
            &db,
            "--bare",
            &format!("--columns={columns}"),
            "list",
            table,
        ];
        String::from_utf8(
            Command::new("ovn-nbctl")
                .args(words)
                .output()
                .unwrap()
                .stdout,
        )
        .unwrap()
    }

    pub(crate) fn passes(&self, packet: &Packet<'_>) -> bool {
        let (network, local) = (
            network_of(packet.namespace),
            port_name(packet.namespace, packet.pod),
        );
        let uplink = format!("{network}-uplink");
        let (inport, outport, target) = match packet.way {
            Way::In => (uplink.as_str(), &local, packet.pod),
            Way::InFromHost => ("management", &local, packet.pod),
            Way::Out => (local.as_str(), &uplink, 1),
        };
        let ip = if packet.peer.contains(':') {
            "ip6"
        } else {
            "ip4"
        };
        let own = addresses(packet.pod)[usize::from(ip == "ip6")].to_string();
        let (source, destination) = match packet.way {
            Way::In | Way::InFromHost => (packet.peer, own.as_str()),
            Way::Out => (own.as_str(), packet.peer),
        };
        let flow = format!(
            "inport == {inport:?} && eth.src == 02:00:00:00:00:01 && eth.dst == {} && {ip}.src == {source} && {ip}.dst == {destination} && {}",
            mac(target),
            packet.rest
        );
        let trace = self.northd.traced(network, &flow, &[packet.state; 4]);
        assert!(trace.contains("ingress(dp="), "{flow}: {trace}");
        trace.contains(&format!("output to {outport:?}"))
    }

    pub(crate) fn await_event(&self, object: &str, text: &str) {
        wait_for(text, || {
            self.api.items("events").iter().any(|event| {
                event["involvedObject"]["name"] == object
                    && event["message"].as_str().unwrap().contains(text)
            })
        });
    }

    /// Waits until the packet passes or is dropped.
    pub(crate) fn eventually(&self, packet: &Packet<'_>, passes: bool) {
        until("the verdict", 20, || {
            (self.passes(packet) == passes)
                .then_some(())
                .ok_or(format!("{packet:?}"))
        });
    }
}

pub(crate) fn wait_for(what: &str, mut holds: impl FnMut() -> bool) {
    until(what, 20, || holds().then_some(()).ok_or_else(String::new));
}

fn network_of(namespace: &str) -> &str {
    if namespace == "red" { "red" } else { "default" }
}

fn port_name(namespace: &str, number: u8) -> String {
    let prefix = if namespace == "red" { "red.red_" } else { "" };
    format!("{prefix}{namespace}_p{number}")
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Way {
    In,
    InFromHost,
    Out,
}

/// A packet between a local pod and a peer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Packet<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) pod: u8,
    pub(crate) way: Way,
    pub(crate) peer: &'a str,
    /// The remaining fields, in OVN's match language.
    pub(crate) rest: &'a str,
    /// The connection tracking state.
    pub(crate) state: &'a str,
}

/// A new connection to port 80 of pod `shop/p10` from host 20.
pub(crate) const PACKET: Packet<'static> = Packet {
    namespace: "shop",
    pod: 10,
    way: Way::In,
    peer: "10.0.0.20",
    rest: "tcp.dst == 80",
    state: "new",
};
