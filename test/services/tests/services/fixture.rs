//! An API server, a node's OVN databases, and the part of the component that writes load balancers.

use std::sync::Arc;

use agent_core::{Context, attached};
use agent_services::Options;
use kube_tests::{ApiServer, tools, until};
use model::gateway::GatewayMode;
use model::network::Network;
use ovn_tests::{NORTHD_TOOLS, Northd};
use ovsdb_tests::{Server, absent, mk_config};
use pod_network::{Networks, NodeNetwork};
use prometheus::{IntCounterVec, Opts, Registry, TextEncoder};
use serde_json::{Value, json};
use telemetry::Readiness;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub(crate) struct Fixture {
    runtime: Runtime,
    pub(crate) api: ApiServer,
    pub(crate) northd: Northd,
    north: Server,
}

/// A running component, which stops when it is dropped.
pub(crate) struct Component {
    context: Context,
    networks: watch::Sender<Option<Arc<Networks>>>,
    task: JoinHandle<()>,
}

impl Drop for Component {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Component {
    pub(crate) fn set(&self, networks: &Networks) {
        self.networks.send_replace(Some(Arc::new(networks.clone())));
    }

    pub(crate) fn wait_until_ready(&self) {
        until("readiness", 20, || {
            let missing = self.context.readiness.missing();
            (!missing.contains(&"services"))
                .then_some(())
                .ok_or(format!("{missing:?}"))
        });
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

    /// How often all Services were planned.
    pub(crate) fn full_passes(&self) -> u64 {
        let text = TextEncoder
            .encode_to_string(&self.context.registry.gather())
            .unwrap();
        let name = r#"noverlay_service_sync_duration_seconds_count{scope="all"} "#;
        text.lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap()
            .parse()
            .unwrap()
    }
}

/// The networks `default` and `red`, each with a switch and a namespace of its name.
pub(crate) fn networks() -> Networks {
    let built = |network: Network| {
        let name = network.name.clone();
        let built = NodeNetwork {
            switch: name.to_string(),
            gateway_router: format!("GR_{name}").into(),
            management_port: String::new(),
            subnets: Vec::new(),
            gateways: Vec::new(),
            management: Vec::new(),
            join: Vec::new(),
            mtu: 1500,
            network,
        };
        (name, built)
    };
    let red = testkit::mk_user_network("red", 1, &["10.20.0.0/16/24"], &["100.65.0.0/16"]);
    Networks {
        node: "n1".into(),
        chassis: "n1".to_owned(),
        gateway_mode: GatewayMode::Shared,
        bridge_addresses: Vec::new(),
        host_addresses: Vec::new(),
        masquerade_subnets: vec!["169.254.0.0/17".parse().unwrap()],
        service_cidrs: vec!["10.96.0.0/16".parse().unwrap()],
        built: [testkit::mk_network(), red].map(built).into(),
        primary: [("red".to_owned(), "red".into())].into(),
    }
}

impl Fixture {
    pub(crate) fn start() -> Option<Self> {
        let tools = tools().filter(|_| !absent(NORTHD_TOOLS))?;
        let (api, north) = (ApiServer::start_empty(tools), Server::start());
        let northd = Northd::over(&north);
        for name in ["default", "red"] {
            let script = format!(
                "ls-add {name} -- lr-add GR_{name} -- set Logical_Router GR_{name} options:chassis=n1"
            );
            northd.nbctl(&script.split(' ').collect::<Vec<_>>());
        }
        api.kubectl(&["create", "namespace", "red"]);
        api.kubectl(&["create", "serviceaccount", "-n", "red", "default"]);
        // A cache is ready before it reports its listing. A second thread could plan in between, and then plan all Services again.
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        Some(Self {
            runtime,
            api,
            northd,
            north,
        })
    }

    pub(crate) fn component(&self, networks: &Networks) -> Component {
        let _runtime = self.runtime.enter();
        let kubeconfig = self.api.kubeconfig("admin");
        let kube = self.runtime.block_on(kube_edge::connect(Some(&kubeconfig)));
        let north = mk_config(&self.north.socket());
        let (sender, networks) = watch::channel(Some(Arc::new(networks.clone())));
        let transactions =
            IntCounterVec::new(Opts::new("transactions", "test"), &["database", "result"]);
        let context = Context {
            node: "n1".into(),
            kube: kube.unwrap(),
            networks,
            switch: north.clone(),
            north,
            registry: Registry::new(),
            readiness: Readiness::default(),
            transactions: transactions.unwrap(),
        };
        let options = Options {
            ovs_rundir: self.api.path("no-switch"),
            bridge: "br-ex".to_owned(),
        };
        let (load_balancers, _host) = agent_services::start(&context, options).unwrap();
        Component {
            context,
            networks: sender,
            task: self.runtime.spawn(load_balancers),
        }
    }

    fn apply(&self, object: &Value) {
        self.api.apply(&object.to_string());
    }

    /// Creates a Service at 10.96.0.`number`, port 80.
    pub(crate) fn service(&self, namespace: &str, name: &str, number: u8) {
        self.apply(&json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"namespace": namespace, "name": name},
            "spec": {"clusterIP": format!("10.96.0.{number}"), "ports": [{"port": 80}]},
        }));
    }

    /// Makes the pod `server` a Service's only endpoint.
    pub(crate) fn endpoint(&self, namespace: &str, name: &str, ip: &str) {
        self.apply(&json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"namespace": namespace, "name": name, "labels": {"kubernetes.io/service-name": name}},
            "ports": [{"port": 8080}], "endpoints": [{"addresses": [ip], "targetRef": {"kind": "Pod", "name": "server"}}],
        }));
    }

    /// Creates or updates the pod `server`, with its address on the user-defined network.
    pub(crate) fn pod(&self, namespace: &str, address: Option<&str>) {
        self.apply(&json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": namespace, "name": "server"},
            "spec": {"automountServiceAccountToken": false, "containers": [{"name": "c", "image": "none"}]},
        }));
        if let Some(address) = address {
            let condition = attached::condition(&"red".into(), &[address.parse().unwrap()]);
            let patch = json!({"status": {"conditions": [condition]}}).to_string();
            let command = format!("patch pod server -n {namespace} --subresource=status -p");
            let arguments: Vec<&str> = command.split(' ').chain([patch.as_str()]).collect();
            self.api.kubectl(&arguments);
        }
    }

    /// Waits until a datapath's logical flows for 10.96.0.`number` contain `action`, or until it has none.
    #[track_caller]
    pub(crate) fn eventually(&self, datapath: &str, number: u8, action: Option<&str>) {
        let vip = format!("== 10.96.0.{number} ");
        until("the logical flows", 20, || {
            let flows = self.northd.sbctl(&["lflow-list", datapath]);
            let own: Vec<&str> = flows.lines().filter(|flow| flow.contains(&vip)).collect();
            let matches = action.map_or(own.is_empty(), |action| {
                own.iter().any(|flow| flow.contains(action))
            });
            matches
                .then_some(())
                .ok_or(format!("{datapath}, expected {action:?}: {own:#?}"))
        });
    }
}
