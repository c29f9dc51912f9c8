//! docs/guides.md: its commands, on a real API server, with a cluster-manager that has the guide's configuration.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

use std::collections::BTreeSet;

use kube_tests::{ApiServer, tools, top, until};
use serde_json::{Value, json};

use crate::faults::annotated::{mk_red, nodes};
use crate::harness::Manager;
use crate::page::{AGENT_REPORT, blocks, run};

/// Where the fixture's commands wait: what the manager has not written yet is looked for again.
const WAIT: &str = r#"kubectl() {
  [ "$1" = wait ] || { command kubectl "$@"; return; }
  local end=$((SECONDS + 40))
  until command kubectl "$@"; do [ $SECONDS -lt $end ] || return 1; sleep 1; done
}
"#;

const ADOPT: &str = "topology = adopt";
const BUILD: &str = "topology = build";

/// The guide's configuration as printed. It must select a mode.
fn configuration(section: &str) -> String {
    let text = blocks("guides.md", section, "ini").concat();
    assert!(
        text.contains(ADOPT) || text.contains(BUILD),
        "{section} selects no mode"
    );
    text
}

/// Two nodes; beside OVN-Kubernetes with what it says of them, and a network that it has made.
fn cluster(api: &ApiServer, is_beside: bool) {
    if is_beside {
        nodes(api);
        mk_red(api);
        api.kubectl(&["annotate", "--overwrite", "nodes", "--all", AGENT_REPORT]);
        return;
    }
    for n in 1..=2 {
        api.node(&format!("n{n}"), &format!("172.30.0.{n}"));
    }
}

fn follow(section: &str, configuration: &str, then: impl FnOnce(&ApiServer)) {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    cluster(&api, configuration.contains(ADOPT));
    // The manager runs outside a pod, so it needs a free port and a kubeconfig.
    let text = format!(
        "{configuration}\n[metrics]\nbind-address = 127.0.0.1:0\n[kubernetes]\nkubeconfig = {}\n",
        api.kubeconfig("cluster-manager").display()
    );
    let file = api.path("noverlay.conf");
    std::fs::write(&file, text).unwrap();
    let manager = Manager::follow("a", &file);
    let script = blocks("guides.md", section, "sh").join("\n");
    println!("{section}: {} lines", script.lines().count());
    assert!(!script.is_empty(), "{section} has no commands");
    let said = run(&api, &top(), &format!("{WAIT}{script}"));
    assert_eq!(said, Ok(()), "{section}:\n{script}");
    then(&api);
    manager.stop();
}

const FABRIC: &str = "Use the managed fabric";
const EGRESS_IPS: &str = "Advertise EgressIPs";
const SWITCH_NETWORK: &str = "Switch a user-defined network to no-overlay";
const CREATE_NETWORK: &str = "Create a no-overlay user-defined network";

/// Guides for both modes. They print the configuration for adopt mode.
const DEFAULT: [&str; 4] = [
    FABRIC,
    "Peer with your own routers",
    "Advertise an overlay network",
    EGRESS_IPS,
];
/// Guides for one mode.
const USERS: [&str; 3] = [
    CREATE_NETWORK,
    SWITCH_NETWORK,
    "Isolate a network with VRF-Lite",
];
const RIGHTS: &str = "Delegate permissions";
/// Run by a test of its own.
const OPERATOR: &str = "Disable outbound SNAT";

/// The prefixes that FRRConfigurations announce.
fn announced(api: &ApiServer) -> BTreeSet<String> {
    let all = api.items("frrconfigurations");
    let routers = all
        .iter()
        .filter_map(|object| object["spec"]["bgp"]["routers"].as_array());
    let prefixes = routers
        .flatten()
        .filter_map(|router| router["prefixes"].as_array());
    prefixes
        .flatten()
        .filter_map(|prefix| prefix.as_str().map(str::to_owned))
        .collect()
}

pub(crate) fn announces(api: &ApiServer, wanted: &[&str]) {
    let wanted: BTreeSet<String> = wanted.iter().map(|&prefix| prefix.to_owned()).collect();
    until("what is announced", 20, || {
        let seen = announced(api);
        if seen == wanted {
            Ok(())
        } else {
            Err(format!("{seen:?}"))
        }
    });
}

/// Checks the result of a guide in [`DEFAULT`]. `pods` checks that the pod subnets are advertised.
fn check_default_guide(api: &ApiServer, guide: &str, pods: fn(&ApiServer)) {
    if guide == EGRESS_IPS {
        assert_eq!(announced(api), BTreeSet::new(), "no pods are announced");
        api.apply(
            "{apiVersion: k8s.ovn.org/v1, kind: EgressIP, metadata: {name: out}, spec: {egressIPs: [172.30.0.200], namespaceSelector: {}}, \
             status: {items: [{node: n1, egressIP: 172.30.0.200}]}}",
        );
        announces(api, &["172.30.0.200/32"]);
        return;
    }
    pods(api);
    if guide == FABRIC {
        // Two for each node, and the template. Adopt mode also has the route filter.
        until("there are five FRRConfigurations", 20, || {
            let mut objects = api.items("frrconfigurations");
            objects.retain(|o| {
                o["metadata"]["labels"]["k8s.ovn.org/route-advertisements"] != "RouteFilter"
            });
            match objects.len() {
                5 => Ok(()),
                other => Err(other.to_string()),
            }
        });
    }
}

/// In adopt mode, a node's subnet is advertised once its node-agent reports that it is ready.
fn ready_nodes_are_advertised(api: &ApiServer) {
    for n in 1..=2 {
        let ready = format!(
            r#"noverlay.io/underlay-ready={{"boot":"b","networks":{{"default":["10.128.{n}.0/24"]}}}}"#
        );
        api.kubectl(&["annotate", "node", &format!("n{n}"), &ready]);
    }
    announces(api, &["10.128.1.0/24", "10.128.2.0/24"]);
}

fn allocated_subnets_are_advertised(api: &ApiServer) {
    announces(api, &["10.128.0.0/24", "10.128.1.0/24"]);
}

#[test]
fn guides_to_the_default_network_do_what_they_say() {
    for guide in DEFAULT {
        follow(guide, &configuration(guide), |api| {
            check_default_guide(api, guide, ready_nodes_are_advertised);
        });
    }
}

/// The page asks readers in build mode to keep their `[ovn] topology`.
#[test]
fn default_network_guides_also_work_in_build_mode() {
    for guide in DEFAULT {
        follow(guide, &configuration(guide).replace(ADOPT, BUILD), |api| {
            check_default_guide(api, guide, allocated_subnets_are_advertised);
        });
    }
}

#[test]
fn guides_to_networks_of_users_do_what_they_say() {
    for guide in USERS {
        follow(guide, &configuration(guide), |api| match guide {
            // Nodes are announced when their agents say that they are ready.
            SWITCH_NETWORK => {
                let ready = r#"noverlay.io/underlay-ready={"boot":"b","networks":{"cluster_udn_red":["10.150.1.0/24"]}}"#;
                api.kubectl(&["annotate", "node", "n1", ready]);
                announces(api, &["10.150.1.0/24"]);
            }
            CREATE_NETWORK => announces(api, &["10.150.0.0/24", "10.150.1.0/24"]),
            _ => announces(api, &["10.151.0.0/24", "10.151.1.0/24"]),
        });
    }
}

/// The permissions guide has no configuration of its own. The drain procedure is in docs/operations.md.
#[test]
fn guides_to_rights_and_to_the_way_back_do_what_they_say() {
    follow(RIGHTS, &configuration(FABRIC), |api| {
        let steps = blocks("operations.md", "Drain a node", "sh");
        // A node-agent drains where both hold; that it does is tested in the lab.
        for (command, drains) in [("kubectl cordon", true), ("kubectl uncordon", false)] {
            let step = steps.iter().find(|step| step.contains(command)).unwrap();
            run(api, &top(), &step.replace("NODE", "n1")).unwrap();
            let node = &api.items("nodes")[0];
            let annotation = &node["metadata"]["annotations"][model::node::annotation::DRAIN];
            assert_eq!(annotation.is_string(), drains, "{step}");
            assert_eq!(node["spec"]["unschedulable"] == true, drains, "{step}");
        }
    });
}

#[test]
fn the_operators_object_takes_the_switch_of_the_guide() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    api.install("operator.openshift.io_networks.yaml");
    until("the kind is served", 20, || {
        api.try_kubectl(&["get", "networks.operator.openshift.io"])
    });
    api.apply(
        "{apiVersion: operator.openshift.io/v1, kind: Network, metadata: {name: cluster}, spec: {defaultNetwork: {type: OVNKubernetes, \
         ovnKubernetesConfig: {routeAdvertisements: Enabled, transport: NoOverlay, noOverlayConfig: {outboundSNAT: Enabled, routing: Managed}, \
         bgpManagedConfig: {bgpTopology: FullMesh}}}, additionalRoutingCapabilities: {providers: [FRR]}}}",
    );
    let script = blocks("guides.md", OPERATOR, "sh").join("\n");
    run(&api, &top(), &script).unwrap();
    let said = api.output(&[
        "get",
        "networks.operator.openshift.io",
        "cluster",
        "-o",
        "jsonpath={.spec.defaultNetwork.ovnKubernetesConfig.noOverlayConfig}",
    ]);
    assert!(said.contains(r#""outboundSNAT":"Disabled""#), "{said}");
    assert!(said.contains(r#""routing":"Managed""#), "{said}");
}

/// docs/migration.md: OVN-Kubernetes' own file is read, and what is said of its keys is so.
#[test]
fn ovn_kubernetes_configuration_is_read_as_the_page_says() {
    let text = blocks("migration.md", "Convert the configuration", "ini").concat();
    let bind = "127.0.0.1:0".parse().unwrap();
    let settings = settings::parse("ovnkube.conf", &text, bind).unwrap();
    let [warning] = settings.warnings.as_slice() else {
        unreachable!("one key is not known: {:?}", settings.warnings)
    };
    assert!(warning.contains("encap-port"), "{warning}");
    let theirs = text.replace(
        "enable-route-advertisements = true",
        "enable-route-advertisements = false",
    );
    settings::parse("ovnkube.conf", &theirs, bind).unwrap_err();
    let without = text.replace("frr-namespace = frr-k8s-system\n", "");
    let without = settings::parse("ovnkube.conf", &without, bind).unwrap();
    assert_eq!(
        without, settings,
        "frr-namespace is frr-k8s-system where it is not said"
    );
}

/// OVN-Kubernetes' Helm chart and OpenShift's operator both keep the configuration file in this ConfigMap.
fn ovnkube_config(data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "data": data,
        "metadata": {"name": "ovnkube-config", "namespace": "ovn-kubernetes"}})
}

fn ovnkube_node(args: &[&str], no_overlay: &str) -> Value {
    let labels = json!({"app": "ovnkube-node"});
    let env = json!([{"name": "OVN_EVPN_ENABLE", "value": "false"}, {"name": "OVN_NO_OVERLAY_ENABLE", "value": no_overlay}]);
    json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "ovnkube-node", "namespace": "ovn-kubernetes"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels},
        "spec": {"containers": [{"name": "ovnkube", "image": "none", "args": args, "env": env}]}}}})
}

fn attachment(name: &str, config: &str) -> Value {
    json!({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": name, "namespace": "ovn-kubernetes"}, "spec": {"config": config}})
}

#[test]
fn the_migration_check_passes_only_if_every_network_uses_geneve() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let check = blocks("migration.md", "Migrate", "sh").remove(0);
    let fails_with = |wanted: &str| {
        let output = run(&api, &top(), &check).unwrap_err();
        assert!(output.contains(wanted), "{wanted}: {output}");
        assert!(!output.contains("safe to migrate"), "{output}");
    };
    // The default network's object is the same for every transport.
    let default =
        r#"{"cniVersion": "1.1.0", "name": "ovn-kubernetes", "type": "ovn-k8s-cni-overlay"}"#;
    api.apply(&attachment("default", default).to_string());
    fails_with("not found");
    let file = |text: &str| ovnkube_config(&json!({"ovnkube.conf": text}));
    let geneve = [
        file(""),
        ovnkube_node(&[], "false"),
        attachment("blue", "{}"),
    ];
    let geneve = json!({"apiVersion": "v1", "kind": "List", "items": geneve}).to_string();
    api.apply(&geneve);
    for (object, wanted) in [
        (ovnkube_config(&json!({"another.conf": ""})), "not found"),
        (
            file("[default]\ntransport = no-overlay\n"),
            "transport = no-overlay",
        ),
        (
            file("[default]\nmtu=\"1500\"\ntransport=\"no-overlay\"\n"),
            "no-overlay",
        ),
        (file("[Default]\nTransport\t= no-overlay\n"), "no-overlay"),
        (
            ovnkube_node(&["--transport=no-overlay"], "false"),
            "--transport",
        ),
        (
            ovnkube_node(&["--transport", "no-overlay"], "false"),
            "--transport",
        ),
        (ovnkube_node(&[], "true"), "OVN_NO_OVERLAY_ENABLE"),
        (
            attachment("blue", r#"{"transport":"no-overlay"}"#),
            "no-overlay",
        ),
        (attachment("blue", r#"{"transport": "evpn"}"#), "evpn"),
    ] {
        api.apply(&object.to_string());
        fails_with(wanted);
        api.apply(&geneve);
    }
    run(&api, &top(), &check).unwrap();
    api.apply(
        "{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: theirs}, \
         spec: {namespaceSelector: {matchLabels: {tenant: theirs}}, network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.152.0.0/16, hostSubnet: 24}]}, \
         transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}}}\n",
    );
    fails_with("NoOverlay");
}

/// docs/migration.md: what OVN-Kubernetes left is taken away, and nothing else.
#[test]
fn what_ovn_kubernetes_left_goes_and_nothing_of_others() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let object = |name: &str, labels: &str| {
        format!(
            "{{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRConfiguration, metadata: {{name: {name}, namespace: frr-k8s-system, labels: {{{labels}}}}}, spec: {{}}}}\n---\n"
        )
    };
    let advertisement = |name: &str| {
        format!(
            "{{apiVersion: k8s.ovn.org/v1, kind: RouteAdvertisements, metadata: {{name: {name}}}, spec: {{advertisements: [PodNetwork], nodeSelector: {{}}, \
             frrConfigurationSelector: {{}}, networkSelectors: [{{networkSelectionType: DefaultNetwork}}]}}}}\n---\n"
        )
    };
    let all = [
        object("ovnk-managed-bgp", "k8s.ovn.org/managed-bgp: ''"),
        object("ovnk-generated-theirs", "k8s.ovn.org/route-advertisements: mine"),
        object(
            "ovnk-generated-ours",
            "k8s.ovn.org/route-advertisements: mine, app.kubernetes.io/managed-by: noverlay",
        ),
        object("mine", "network: default"),
        advertisement("ovnk-managed-bgp-default"),
        advertisement("mine"),
        "{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: default, namespace: ovn-kubernetes, \
          annotations: {k8s.ovn.org/route-advertisements: '[\"mine\"]', k8s.ovn.org/network-name: default}}, spec: {config: '{}'}}\n"
            .to_owned(),
    ];
    api.apply(&all.concat());
    let [_, cleanup]: [String; 2] = blocks("migration.md", "Migrate", "sh").try_into().unwrap();
    run(&api, &top(), &cleanup).unwrap();
    let names = |kind: &str| {
        let all = api.items(kind);
        let name = |object: &Value| object["metadata"]["name"].as_str().map(str::to_owned);
        all.iter().filter_map(name).collect::<Vec<_>>()
    };
    assert_eq!(names("frrconfigurations"), ["mine", "ovnk-generated-ours"]);
    assert_eq!(names("routeadvertisements"), ["mine"]);
    let attachments = api.items("network-attachment-definitions");
    let annotations = attachments[0]["metadata"]["annotations"]
        .as_object()
        .unwrap();
    assert!(!annotations.contains_key("k8s.ovn.org/route-advertisements"));
    assert_eq!(annotations["k8s.ovn.org/network-name"], "default");
}

/// A guide that nobody runs would go stale.
#[test]
fn every_guide_with_commands_is_run() {
    let page = std::fs::read_to_string(top().join("docs/guides.md")).unwrap();
    let sections = page.lines().filter_map(|line| line.strip_prefix("## "));
    let has: BTreeSet<&str> = sections
        .filter(|section| !blocks("guides.md", section, "sh").is_empty())
        .collect();
    let run = DEFAULT.into_iter().chain(USERS).chain([RIGHTS]);
    assert_eq!(has, run.chain([OPERATOR]).collect());
}
