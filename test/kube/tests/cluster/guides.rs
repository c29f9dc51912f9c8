//! docs/guides.md: its commands, on a real API server, with a cluster-manager that has the guide's configuration.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

use std::collections::BTreeSet;

use kube_tests::{ApiServer, tools, top, until};
use serde_json::Value;

use crate::faults::annotated::{mk_red, nodes};
use crate::harness::Manager;
use crate::page::{blocks, run};

/// Where the fixture's commands wait: what the manager has not written yet is looked for again.
const WAIT: &str = r#"kubectl() {
  [ "$1" = wait ] || { command kubectl "$@"; return; }
  local end=$((SECONDS + 40))
  until command kubectl "$@"; do [ $SECONDS -lt $end ] || return 1; sleep 1; done
}
"#;

/// The guide's configuration with what it leaves to the reader; without one it is the first guide's.
fn configuration(api: &ApiServer, section: &str) -> String {
    let of = |section: &str| blocks("guides.md", section, "toml").concat();
    let mut text = match of(section) {
        text if text.is_empty() => of("A fabric that the cluster makes"),
        text => text,
    };
    if !text.contains("[ovn]") {
        text.push_str("\n[ovn]\ntopology = \"build\"");
    }
    let subnets = "[default]\ncluster-subnets = \"10.128.0.0/16/24\"\n";
    assert!(text.contains("[default]\n"), "{text}");
    let text = text.replace("[default]\n", subnets);
    let kubeconfig = api.kubeconfig("cluster-manager");
    format!(
        "{text}\n[metrics]\nbind-address = \"127.0.0.1:0\"\n[kubernetes]\nkubeconfig = \"{}\"\n",
        kubeconfig.display()
    )
}

/// Two nodes; beside OVN-Kubernetes with what it says of them, and a network that it has made.
fn cluster(api: &ApiServer, is_beside: bool) {
    if is_beside {
        nodes(api);
        mk_red(api);
        return;
    }
    for n in 1..=2 {
        api.node(&format!("n{n}"), &format!("172.30.0.{n}"));
    }
}

fn follow(section: &str, then: impl FnOnce(&ApiServer)) {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    let configuration = configuration(&api, section);
    cluster(&api, configuration.contains("\"adopt\""));
    let file = api.path("guide.toml");
    std::fs::write(&file, &configuration).unwrap();
    let manager = Manager::follow("a", &file);
    let script = blocks("guides.md", section, "sh").join("\n");
    println!("{section}: {} lines", script.lines().count());
    assert!(!script.is_empty(), "{section} has no commands");
    let said = run(&api, &top(), &format!("{WAIT}{script}"));
    assert_eq!(said, Ok(()), "{section}:\n{script}");
    then(&api);
    manager.stop();
}

/// Guides that [`follow`] runs.
const DEFAULT: [&str; 4] = [
    "A fabric that the cluster makes",
    "Your own routers",
    "Pods that stay in the tunnels, reached from outside",
    "EgressIPs",
];
const USERS: [&str; 3] = [
    "A network of users",
    "A network of users beside OVN-Kubernetes",
    "A VRF of its own",
];
const RIGHTS: [&str; 2] = ["Who may do what", "Back"];
/// Run by a test of its own.
const OPERATOR: &str = "A cluster that is installed with its pods' own addresses";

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

fn announces(api: &ApiServer, wanted: &[&str]) {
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

const PODS: [&str; 2] = ["10.128.0.0/24", "10.128.1.0/24"];

#[test]
fn guides_to_the_default_network_do_what_they_say() {
    for guide in DEFAULT {
        follow(guide, |api| match guide {
            "EgressIPs" => {
                assert_eq!(announced(api), BTreeSet::new(), "no pods are announced");
                api.apply(
                    "{apiVersion: k8s.ovn.org/v1, kind: EgressIP, metadata: {name: out}, spec: {egressIPs: [172.30.0.200], namespaceSelector: {}}, \
                     status: {items: [{node: n1, egressIP: 172.30.0.200}]}}",
                );
                announces(api, &["172.30.0.200/32"]);
            }
            "A fabric that the cluster makes" => {
                announces(api, &PODS);
                // Two for each node, and the template.
                until("there are five FRRConfigurations", 20, || {
                    match api.items("frrconfigurations").len() {
                        5 => Ok(()),
                        other => Err(other.to_string()),
                    }
                });
            }
            _ => announces(api, &PODS),
        });
    }
}

#[test]
fn guides_to_networks_of_users_do_what_they_say() {
    for guide in USERS {
        follow(guide, |api| match guide {
            // Nodes are announced when their agents say that they are ready.
            "A network of users beside OVN-Kubernetes" => {
                let ready = r#"noverlay.io/underlay-ready={"boot":"b","networks":{"cluster_udn_red":["10.150.1.0/24"]}}"#;
                api.kubectl(&["annotate", "node", "n1", ready]);
                announces(api, &["10.150.1.0/24"]);
            }
            "A network of users" => announces(api, &["10.150.0.0/24", "10.150.1.0/24"]),
            _ => announces(api, &["10.151.0.0/24", "10.151.1.0/24"]),
        });
    }
}

#[test]
fn guides_to_rights_and_to_the_way_back_do_what_they_say() {
    let [rights, back] = RIGHTS;
    follow(rights, |api| {
        let steps: [String; 2] = blocks("guides.md", back, "sh").try_into().unwrap();
        // A node-agent drains where both hold; that it does is tested in the lab.
        for (step, drains) in steps.iter().zip([true, false]) {
            run(api, &top(), step).unwrap();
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
    let text = blocks("migration.md", "The configuration file", "ini").concat();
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
    let script = blocks("migration.md", "The way", "sh").join("\n");
    // What would be cut off by it stops it before anything is deleted.
    let theirs = "{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: theirs}, \
         spec: {namespaceSelector: {matchLabels: {tenant: theirs}}, network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.152.0.0/16, hostSubnet: 24}]}, \
         transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}}}\n";
    api.apply(theirs);
    run(&api, &top(), &script).unwrap_err();
    assert_eq!(api.items("frrconfigurations").len(), 4);
    api.kubectl(&["delete", "clusteruserdefinednetwork", "theirs"]);
    run(&api, &top(), &script).unwrap();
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
    let run = DEFAULT.into_iter().chain(USERS).chain(RIGHTS);
    assert_eq!(has, run.chain([OPERATOR]).collect());
}
