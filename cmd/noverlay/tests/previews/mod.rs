//! What `plan -f --diff` prints equals what `kubectl apply` and a real cluster-manager then write.
#![allow(deprecated, reason = "tests may call the released functions")]
#![expect(
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod changes;
mod written;

use kube_tests::{ApiServer, tools, until};
use serde_json::json;

use crate::ran::{Ran, noverlay};

fn configuration(mode: &str) -> String {
    format!(
        "[default]\ntransport = no-overlay\ncluster-subnets = 10.128.0.0/16/24\n[no-overlay]\noutbound-snat = enabled\n\
         routing = managed\n[bgp-managed]\ntopology = full-mesh\n[ovn]\ntopology = {mode}\n"
    )
}

fn plan(api: &ApiServer, user: &str, more: &[&str], input: &str) -> Ran {
    let kubeconfig = format!("--kubeconfig={}", api.kubeconfig(user).display());
    let config = format!("--config={}", api.path("noverlay.conf").display());
    noverlay(&[&["plan", &kubeconfig, &config], more].concat(), input)
}

struct Cluster {
    _manager: tokio::runtime::Runtime,
    api: ApiServer,
    /// The objects after the previous change. A late write therefore fails the next comparison.
    objects: offline::Objects,
}

impl Cluster {
    fn start(mode: &str) -> Option<Self> {
        let api = ApiServer::start(tools()?);
        api.kubectl(&["wait", "--for=condition=Established", "crd", "--all"]);
        api.apply(&changes::initial());
        if mode == "adopt" {
            act_as_ovn_kubernetes(&api);
            report_ready(&api, &["default"]);
        }
        std::fs::write(api.path("noverlay.conf"), configuration(mode)).unwrap();
        let manager = crate::manager_with(&api, &configuration(mode));
        until("the cluster-manager has written everything", 15, || {
            let ran = plan(&api, "noverlay-view", &["--diff"], "");
            (ran.out == "nothing would be written\n")
                .then_some(())
                .ok_or(ran.out + &ran.err)
        });
        let objects = written::read(&api);
        Some(Self {
            _manager: manager,
            api,
            objects,
        })
    }

    fn apply(&mut self, name: &str, object: &str) {
        self.compare(name, object, |api| api.apply(object));
    }

    fn apply_server_side(&mut self, name: &str, object: &str) {
        self.compare(name, object, |api| {
            api.try_kubectl_with(&["apply", "--server-side", "-f", "-"], object)
                .unwrap();
        });
    }

    fn compare(&mut self, name: &str, object: &str, apply: impl FnOnce(&ApiServer)) {
        let ran = plan(&self.api, "noverlay-view", &["--diff", "-f", "-"], object);
        let printed = written::printed(&ran.out);
        assert!(!printed.is_empty(), "{name}: {}{}", ran.out, ran.err);
        assert!(
            !ran.err.contains("without this change"),
            "{name}: {}",
            ran.err
        );
        apply(&self.api);
        self.objects = until(name, 5, || {
            let objects = written::read(&self.api);
            let actual = written::between(&self.objects, &objects);
            if actual == printed {
                return Ok(objects);
            }
            let (printed, actual): (Vec<_>, Vec<_>) = (
                printed.difference(&actual).collect(),
                actual.difference(&printed).collect(),
            );
            Err(format!(
                "only printed: {printed:#?}\nonly written: {actual:#?}"
            ))
        });
    }

    /// Changes an object as another tool would, in a way that needs no write of the cluster-manager.
    fn edit(&mut self, command: &str) {
        self.api.kubectl(&command.split(' ').collect::<Vec<_>>());
        self.objects = written::read(&self.api);
    }
}

/// Allocates node subnets and creates NetworkAttachmentDefinitions, which build mode does in the same format.
fn act_as_ovn_kubernetes(api: &ApiServer) {
    let text = "[default]\ncluster-subnets = 10.128.0.0/16/24\n[ovn]\ntopology = build\n";
    let settings =
        settings::parse_for("ovnkube.conf", text, settings::Daemon::ClusterManager).unwrap();
    let mut objects = written::read(api);
    offline::settle(&settings, &mut objects).unwrap();
    for node in objects.all(offline::kind::NODE) {
        let patch =
            json!({"metadata": {"annotations": node["metadata"]["annotations"]}}).to_string();
        api.kubectl(&[
            "patch",
            "node",
            node["metadata"]["name"].as_str().unwrap(),
            "-p",
            &patch,
        ]);
    }
    for attachment in objects.all(offline::kind::NAD) {
        api.apply(&attachment.to_string());
    }
}

/// Acts as the node-agents.
fn report_ready(api: &ApiServer, networks: &[&str]) {
    let annotation = format!(
        "noverlay.io/underlay-ready={}",
        json!({"boot": "", "networks": networks})
    );
    api.kubectl(&["annotate", "nodes", "--all", "--overwrite", &annotation]);
}

#[test]
fn plan_equals_the_writes_in_build_mode() {
    let Some(mut cluster) = Cluster::start("build") else {
        return;
    };
    cluster.apply(
        "advertise a network that has no source yet",
        &changes::advertisement("pods", "", ""),
    );
    common_changes(&mut cluster);
    cluster.apply("add a node", &changes::node(3, ""));
    cluster.apply(
        "add a namespace to a network",
        &changes::namespace("till", "blue"),
    );
    cluster.apply(
        "add a namespace without a network",
        &changes::namespace("depot", "amber"),
    );
    let routed = "transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}";
    cluster.apply(
        "add a no-overlay network",
        &changes::network("amber", 62, "", routed),
    );
    cluster.apply(
        "take a namespace out of a network",
        &changes::namespace("till", "none"),
    );
    cluster.apply(
        "replace a network's label",
        &changes::network("blue", 61, "labels: {other: x}", ""),
    );
}

#[test]
fn plan_equals_the_writes_in_adopt_mode() {
    let Some(mut cluster) = Cluster::start("adopt") else {
        return;
    };
    let both = ["default", "cluster_udn_blue"];
    let switch = |cluster: &mut Cluster, name: &str, routing: Option<&str>| {
        let request = routing.map(|routing| {
            format!(
                "noverlay.io/no-overlay: '{}'",
                json!({"outboundSNAT": "Enabled", "routing": routing})
            )
        });
        let metadata = format!(
            "labels: {{export: x}}, annotations: {{{}}}",
            request.unwrap_or_default()
        );
        let object = changes::network("blue", 61, &metadata, "");
        cluster.compare(name, &object, |api| {
            api.apply(&object);
            report_ready(api, if routing.is_some() { &both } else { &both[..1] });
        });
    };
    switch(
        &mut cluster,
        "switch a network to managed routing",
        Some("Managed"),
    );
    switch(&mut cluster, "roll the managed network back", None);
    cluster.apply(
        "advertise a network that has no source yet",
        &changes::advertisement("pods", "", ""),
    );
    switch(
        &mut cluster,
        "switch a network to unmanaged routing",
        Some("Unmanaged"),
    );
    common_changes(&mut cluster);
    switch(&mut cluster, "roll the unmanaged network back", None);
}

fn common_changes(cluster: &mut Cluster) {
    use changes::{advertisement, node, source};
    let (selected, rack) = (
        "labels: {use: pods}",
        "nodeSelector: {matchLabels: {rack: a}}",
    );
    let one = "neighbors: [{address: 192.0.2.1, asn: 65001}]";
    let two = "neighbors: [{address: 192.0.2.1, asn: 65001}, {address: 192.0.2.2, asn: 65002, holdTime: 30s, keepaliveTime: 10s}]";
    for (name, object) in [
        ("add a source", source("tor", selected, one, "")),
        ("add a neighbor", source("tor", selected, two, "")),
        ("remove a neighbor", source("tor", selected, one, "")),
        ("label a node", node(1, "rack: a")),
        (
            "restrict a source to a rack",
            source("tor", selected, one, rack),
        ),
        ("move a node into the rack", node(2, "rack: a")),
        ("remove a node's label", node(1, "")),
        ("remove the node selector", source("tor", selected, one, "")),
        (
            "remove the default VRF's router",
            source("tor", selected, &format!("vrf: red, {one}"), ""),
        ),
        ("restore the router", source("tor", selected, two, "")),
        (
            "set an invalid target VRF",
            advertisement("pods", "", "targetVRF: nowhere"),
        ),
        ("remove the target VRF", advertisement("pods", "", "")),
        (
            "add a competing advertisement",
            advertisement("later", "", ""),
        ),
    ] {
        cluster.apply(name, &object);
    }
    cluster
        .edit(r#"patch routeadvertisements pods --type=merge -p {"spec":{"targetVRF":"default"}}"#);
    cluster.apply(
        "keep a patched field",
        &advertisement("pods", "labels: {a: b}", ""),
    );
    cluster.edit("label -n frr-k8s-system frrconfiguration tor team=network");
    cluster.apply(
        "replace the selected label",
        &source("tor", "labels: {spare: x}", two, ""),
    );
    cluster.apply("remove all labels", &source("tor", "", two, ""));
    cluster.apply_server_side(
        "add a source on the server",
        &source("edge", selected, one, rack),
    );
    cluster.edit("label -n frr-k8s-system frrconfiguration edge team=network");
    cluster.apply_server_side(
        "remove a field on the server",
        &source("edge", selected, one, ""),
    );
    cluster.apply_server_side("remove a label on the server", &source("edge", "", one, ""));
    cluster.apply("select a source again", &source("tor", selected, one, ""));
}

#[test]
fn a_new_cluster_can_be_planned_and_checked_and_its_frr_namespace_is_detected() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    api.apply(&changes::node(1, ""));
    let kubeconfig = format!("--kubeconfig={}", api.kubeconfig("admin").display());
    let config = format!("--config={}", api.path("noverlay.conf").display());
    let good = configuration("build");
    for (text, status, words) in [
        (good.clone(), 0, ""),
        (
            good.replace("10.128.", "172.30."),
            1,
            "cluster-subnets 172.30.0.0/16 overlaps 172.30.0.1",
        ),
        (
            good + "[kubernetes]\nservice-cidrs = 10.0.0.0/8\n",
            1,
            "overlaps [kubernetes] service-cidrs",
        ),
    ] {
        std::fs::write(api.path("noverlay.conf"), text).unwrap();
        let planned = plan(&api, "admin", &[], "");
        assert!(
            planned.out.contains("create FRRConfiguration")
                && planned.err.contains("is not installed"),
            "{}",
            planned.err
        );
        for ran in [
            planned,
            noverlay(&["check", "--pre", &kubeconfig, &config], ""),
        ] {
            assert!(
                ran.status == Some(status) && ran.out.contains(words),
                "{}{}",
                ran.out,
                ran.err
            );
        }
    }
    api.install("frrk8s.metallb.io_frrconfigurations.yaml");
    api.kubectl(&["wait", "--for=condition=Established", "crd", "--all"]);
    api.apply(&changes::source("tor", "", "", "").replace("frr-k8s-system", "kube-system"));
    let ran = noverlay(
        &["frr", "diff", "--node=n1", "--against=-", &kubeconfig],
        "",
    );
    assert!(
        ran.out.contains("+router bgp 64512"),
        "{}{}",
        ran.out,
        ran.err
    );
}
