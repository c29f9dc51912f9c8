//! What the admission component keeps from agents and tenants, which RBAC cannot, and that it hinders nobody whose work it is.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test stops at the first surprise"
)]

use std::path::PathBuf;

use kube_tests::{ApiServer, tools, top, until};
use model::node::annotation;

use crate::harness::{Manager, condition, served};

mod control_characters;
mod external_access;
mod pods;

const SYSTEM: &str = "noverlay-system";

/// A kustomization that names the component beside an overlay, as the page on installation says.
fn with_admission(api: &ApiServer) -> PathBuf {
    let folder = api.path("with-admission");
    std::fs::create_dir(&folder).unwrap();
    let up = "../".repeat(folder.components().count() - 1);
    let manifests = format!("{up}{}", top().join("manifests").display());
    let manifests = manifests.replace("//", "/");
    let text = format!(
        "resources: [{manifests}/overlays/standalone]\ncomponents: [{manifests}/components/admission, {manifests}/components/pod-network]\n"
    );
    std::fs::write(folder.join("kustomization.yaml"), text).unwrap();
    folder
}

/// Somebody with a token.
struct Account<'a> {
    api: &'a ApiServer,
    token: String,
}

impl Account<'_> {
    fn write(&self, words: &[&str], input: &str) -> Result<String, String> {
        let token = format!("--token={}", self.token);
        // The kubeconfig's own user has a token, too: the last word counts.
        let config = format!("--kubeconfig={}", self.api.path("anybody").display());
        self.api
            .try_kubectl_with(&[words, &[&token, &config]].concat(), input)
    }

    fn may(&self, words: &[&str], input: &str) {
        let said = self.write(words, input);
        assert!(said.is_ok(), "{words:?} {input}: {said:?}");
    }

    fn may_not(&self, words: &[&str], input: &str, reason: &str) {
        let said = self.write(words, input).unwrap_err();
        assert!(said.contains(reason), "{words:?} {input}: {said}");
        println!("{words:?}: {}", said.trim());
    }
}

/// The agent's account, bound to a pod on a node, as the kubelet has it; without a node bound to nothing.
fn agent<'a>(api: &'a ApiServer, account: &str, node: Option<&str>) -> Account<'a> {
    let mut words = vec!["create", "token", account, "-n", SYSTEM];
    let pod = format!("{account}-{}", node.unwrap_or_default());
    if let Some(node) = node {
        api.apply(&format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{name: {pod}, namespace: {SYSTEM}}}\nspec: {{nodeName: {node}, serviceAccountName: {account}, containers: [{{name: c, image: none}}]}}\n"
        ));
        words.extend(["--bound-object-kind=Pod", "--bound-object-name", &pod]);
    }
    let token = api.output(&words).trim().to_owned();
    Account { api, token }
}

/// An account of a tenant, with a Role for FRRConfigurations and a ClusterRole for RouteAdvertisements.
fn tenant<'a>(api: &'a ApiServer, name: &str, more: [&str; 2]) -> Account<'a> {
    let verbs = "get, create, update, patch";
    let [raw, advertise] = more;
    api.apply(&format!(
        "apiVersion: v1\nkind: ServiceAccount\nmetadata: {{name: {name}, namespace: default}}\n---\n\
         apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {{name: {name}}}\nrules:\n\
         - {{apiGroups: [frrk8s.metallb.io], resources: [frrconfigurations], verbs: [{verbs}{raw}]}}\n\
         - {{apiGroups: [k8s.ovn.org], resources: [routeadvertisements], verbs: [{verbs}{advertise}]}}\n---\n\
         apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRoleBinding\nmetadata: {{name: {name}}}\n\
         roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {name}}}\n\
         subjects: [{{kind: ServiceAccount, name: {name}, namespace: default}}]\n"
    ));
    let words = ["create", "token", name, "-n", "default"];
    let token = api.output(&words).trim().to_owned();
    Account { api, token }
}

/// kubectl reads what it changes, which the agents do not.
const READS: &str = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: reads}\nrules:\n\
    - {apiGroups: ['', noverlay.io, frrk8s.metallb.io, coordination.k8s.io], resources: [nodes, leases, pods/status, noderoutes, frrnodestates, bgpsessionstates], verbs: [get]}\n---\n\
    apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRoleBinding\nmetadata: {name: reads}\n\
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: reads}\n\
    subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: 'system:serviceaccounts:noverlay-system'}]\n";

const APPLY: [&str; 4] = ["apply", "--server-side", "-f", "-"];
const STATUS: [&str; 5] = ["apply", "--server-side", "--subresource=status", "-f", "-"];

fn only_agents_publish_keys(api: &ApiServer, own: &Account<'_>) {
    let key = |node, value| ["annotate", "--overwrite", "node", node, value];
    own.may(&key("n1", "noverlay.io/wireguard=1"), "");
    until("only an agent may publish a key", 30, || {
        let said = api.try_kubectl_with(&key("n2", "noverlay.io/wireguard=2"), "");
        api.kubectl(&key("n2", "noverlay.io/wireguard-"));
        match said {
            Err(error) if error.contains("only the node-agent of Node n2 may set") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    // Others can still edit the Node, and remove the key.
    api.kubectl(&key("n1", "noverlay.io/x=2"));
    api.kubectl(&key("n1", "noverlay.io/wireguard-"));
}

fn agents_write_what_is_their_nodes(api: &ApiServer) {
    let own = agent(api, "node-agent", Some("n1"));
    let annotate =
        |node: &'static str| ["annotate", "--overwrite", "node", node, "noverlay.io/x=1"];
    own.may(&annotate("n1"), "");
    let others = "an agent on node n1 may not write nodes n2";
    // The API server takes a moment to take a policy up.
    until("the policy is in force", 30, || {
        let said = own.write(&annotate("n2"), "").map(|_| ());
        said.map_or_else(
            |error| {
                if error.contains(others) {
                    Ok(())
                } else {
                    Err(error)
                }
            },
            |()| Err("another's Node was written".to_owned()),
        )
    });
    only_agents_publish_keys(api, &own);
    let spec = "an agent may not change the spec, labels, finalizers or owners of its Node n1";
    own.may_not(&["label", "node", "n1", "role=master"], "", spec);
    own.may_not(
        &["label", "node", "n1", "kubernetes.io/hostname-"],
        "",
        spec,
    );
    own.may_not(
        &[
            "patch",
            "node",
            "n1",
            "-p",
            r#"{"spec": {"unschedulable": true}}"#,
        ],
        "",
        spec,
    );
    for field in [
        r#""finalizers": ["x/y"]"#,
        r#""ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "n2", "uid": "x"}]"#,
    ] {
        let patch = format!(r#"{{"metadata": {{{field}}}}}"#);
        own.may_not(
            &["patch", "node", "n1", "--type=merge", "-p", &patch],
            "",
            spec,
        );
    }
    let unbound = agent(api, "node-agent", None);
    unbound.may_not(&annotate("n1"), "", "names no node");
}

fn of_annotations_those_that_are_theirs(api: &ApiServer) {
    let own = agent(api, "node-agent", Some("n1"));
    let prefixes = "an agent may not change annotation";
    api.kubectl(&["annotate", "node", "n1", "somebody/else=1"]);
    for annotation in ["x=1", "somebody/else-"] {
        own.may_not(&["annotate", "node", "n1", annotation], "", prefixes);
    }
    own.may_not(
        &["annotate", "--overwrite", "node", "n1", "somebody/else=2"],
        "",
        prefixes,
    );
    own.may(
        &[
            "annotate",
            "node",
            "n1",
            "k8s.ovn.org/host-cidrs=[]",
            "noverlay.io/x-",
        ],
        "",
    );
}

fn agents_leave_allocations_and_administrators_annotations_alone(api: &ApiServer) {
    let own = agent(api, "node-agent", Some("n1"));
    for key in [
        annotation::NODE_ID,
        annotation::NODE_SUBNETS,
        "k8s.ovn.org/zone-name",
        annotation::DRAIN,
        annotation::RELEASE_WITHDRAWALS,
        annotation::TAKEOVER,
        annotation::UNINSTALL,
    ] {
        let reason = format!("may not change annotation {key} of its Node n1");
        let is_denied = |change: String| {
            own.may_not(
                &["annotate", "--overwrite", "node", "n1", &change],
                "",
                &reason,
            );
        };
        is_denied(format!("{key}=1"));
        api.kubectl(&["annotate", "node", "n1", &format!("{key}=1")]);
        is_denied(format!("{key}=2"));
        is_denied(format!("{key}-"));
        api.kubectl(&["annotate", "node", "n1", &format!("{key}-")]);
    }
}

/// Leaves the installation in adopt mode.
fn gateway_annotations_are_allowed_only_in_build_mode(api: &ApiServer) {
    let own = agent(api, "node-agent", Some("n1"));
    let changes = [
        annotation::CHASSIS_ID,
        annotation::ENCAP_IPS,
        annotation::HOST_CIDRS,
        annotation::L3_GATEWAY,
        annotation::PRIMARY_IFADDR,
    ];
    let annotate = |key: &str| {
        let change = format!("{key}=x");
        let words = [
            "annotate",
            "--overwrite",
            "--dry-run=server",
            "node",
            "n1",
            &change,
        ];
        own.write(&words, "")
    };
    for key in changes {
        annotate(key).unwrap();
    }
    let adopt = top().join("manifests/overlays/with-ovn-kubernetes");
    api.kubectl(&["apply", "--server-side", "-k", adopt.to_str().unwrap()]);
    for key in changes {
        // The authorizer takes a moment to see the changed role.
        until(&format!("{key} is denied"), 10, || match annotate(key) {
            Err(error) if error.contains("may not change annotation") => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
    for key in [annotation::HOST_MTU, annotation::UNDERLAY_READY] {
        annotate(key).unwrap();
    }
}

fn and_the_reports_that_are_their_nodes(api: &ApiServer) {
    let own = agent(api, "node-agent", Some("n1"));
    let routes = |node: &str| {
        format!(
            "{{apiVersion: noverlay.io/v1alpha1, kind: NodeRoutes, metadata: {{name: {node}}}, spec: {{}}}}"
        )
    };
    let status = |node: &str| routes(node).replace("spec: {}", "status: {networks: []}");
    own.may(&APPLY, &routes("n1"));
    own.may(&STATUS, &status("n1"));
    own.may_not(&APPLY, &routes("n2"), "may not write noderoutes n2");
    api.apply(&routes("n2"));
    own.may_not(&STATUS, &status("n2"), "may not write noderoutes n2");
}

fn agents_renew_only_their_own_leases(api: &ApiServer) {
    let lease = |name: &str| {
        format!(
            "{{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {{name: {name}, namespace: {SYSTEM}}}, spec: {{leaseDurationSeconds: 9}}}}"
        )
    };
    api.apply(&lease("node-agent-n2"));
    for (account, other) in [("node-agent", "frr-agent"), ("frr-agent", "node-agent")] {
        let own = agent(api, account, Some("n1"));
        let created = lease(&format!("{account}-n1"));
        own.may(&APPLY, &created);
        own.may(&APPLY, &created.replace(": 9", ": 12"));
        let force = [&APPLY[..], &["--force-conflicts"]].concat();
        let others = [format!("{account}-n2"), format!("{other}-n1")];
        for name in others
            .iter()
            .map(String::as_str)
            .chain(["noverlay-cluster-manager"])
        {
            own.may_not(
                &force,
                &lease(name),
                &format!("may not write leases {name}"),
            );
        }
    }
}

fn and_the_states_of_their_nodes_frr(api: &ApiServer) {
    let frr = agent(api, "frr-agent", Some("n1"));
    let state = |node: &str| {
        format!(
            "{{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRNodeState, metadata: {{name: {node}}}}}"
        )
    };
    frr.may(&APPLY, &state("n1"));
    frr.may_not(&APPLY, &state("n2"), "may not write frrnodestates n2");
    api.apply(&state("n2"));
    frr.may_not(
        &["delete", "frrnodestate", "n2"],
        "",
        "may not write frrnodestates n2",
    );
    let session = |name: &str, labels: &str| {
        format!(
            "{{apiVersion: frrk8s.metallb.io/v1beta1, kind: BGPSessionState, metadata: {{name: {name}, namespace: frr-k8s-system, labels: {{{labels}}}}}}}"
        )
    };
    let status = |name: &str, node: &str| {
        session(name, "").replace(", labels: {}", "").replacen(
            "metadata",
            &format!("status: {{node: {node}}}, metadata"),
            1,
        )
    };
    let of = |node: &str| format!("frrk8s.metallb.io/node: {node}");
    let foreign = "may not report sessions of another node";
    frr.may(&APPLY, &session("n1-a", &of("n1")));
    frr.may(&STATUS, &status("n1-a", "n1"));
    frr.may_not(&STATUS, &status("n1-a", "n2"), foreign);
    frr.may_not(&APPLY, &session("n1-b", &of("n2")), foreign);
    frr.may_not(&APPLY, &session("n1-b", ""), foreign);
    // No name of another node's, nor of one whose name begins like its own.
    for name in ["n2-a", "n1-x-a", "a"] {
        frr.may_not(
            &APPLY,
            &session(name, &of("n1")),
            &format!("may not write bgpsessionstates {name}"),
        );
    }
    api.apply(&session("n2-a", &of("n2")));
    let delete = |name: &'static str| ["delete", "bgpsessionstate", name, "-n", "frr-k8s-system"];
    frr.may_not(&delete("n2-a"), "", "may not write bgpsessionstates n2-a");
    // Whoever took its label away, or gave it another: it is put right.
    let force = [&APPLY[..], &["--force-conflicts"]].concat();
    for label in ["frrk8s.metallb.io/node-", "frrk8s.metallb.io/node=n2"] {
        api.kubectl(&[
            "label",
            "--overwrite",
            "bgpsessionstate",
            "n1-a",
            "-n",
            "frr-k8s-system",
            label,
        ]);
        frr.may(&force, &session("n1-a", &of("n1")));
    }
    frr.may(&delete("n1-a"), "");
}

fn tenants_neither_advertise_nor_write_frrs_language(api: &ApiServer) {
    let plain = tenant(api, "tenant", ["", ""]);
    let trusted = tenant(api, "trusted", [", raw", ", advertise"]);
    let frr = |name: &str, more: &str| {
        format!(
            "{{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRConfiguration, metadata: {{name: {name}, namespace: frr-k8s-system}}, spec: {{{more}}}}}"
        )
    };
    let raw = "raw: {priority: 5, rawConfig: \"log syslog\"}";
    let refused = "may not write spec.raw.rawConfig";
    plain.may(&APPLY, &frr("mine", ""));
    plain.may_not(&APPLY, &frr("mine", raw), refused);
    plain.may_not(&APPLY, &frr("new", raw), refused);
    trusted.may(&APPLY, &frr("theirs", raw));
    let metadata = [
        "annotate",
        "frrconfiguration",
        "theirs",
        "-n",
        "frr-k8s-system",
        "x=1",
    ];
    plain.may(&metadata, "");
    let elsewhere =
        r#"{"spec": {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": "n2"}}}}"#;
    let patch = [
        "patch",
        "frrconfiguration",
        "theirs",
        "-n",
        "frr-k8s-system",
        "--type=merge",
        "-p",
    ];
    plain.may_not(&[&patch[..], &[elsewhere]].concat(), "", refused);
    let first = r#"{"spec": {"raw": {"priority": 99}}}"#;
    plain.may_not(&[&patch[..], &[first]].concat(), "", refused);
    let text = r#"{"spec": {"raw": {"rawConfig": "log stdout"}}}"#;
    plain.may_not(&[&patch[..], &[text]].concat(), "", refused);
    trusted.may(&[&patch[..], &[text]].concat(), "");
    // To take it away makes nothing worse.
    plain.may(&[&patch[..], &[r#"{"spec": {"raw": null}}"#]].concat(), "");

    let announce = "{apiVersion: k8s.ovn.org/v1, kind: RouteAdvertisements, metadata: {name: mine}, spec: {targetVRF: default, nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork], networkSelectors: [{networkSelectionType: DefaultNetwork}]}}";
    let refused = "may not advertise networks";
    plain.may_not(&APPLY, announce, refused);
    trusted.may(&APPLY, announce);
    plain.may(&["annotate", "routeadvertisements", "mine", "x=1"], "");
    // This one opens pods to the outside.
    let opens = ["annotate", "ra/mine", "noverlay.io/outbound-snat=enabled"];
    plain.may_not(&opens, "", refused);
    trusted.may(&opens, "");
    plain.may(&["annotate", "routeadvertisements", "mine", "y=1"], "");
    let vrf = [
        "patch",
        "routeadvertisements",
        "mine",
        "--type=merge",
        "-p",
        r#"{"spec": {"targetVRF": "red"}}"#,
    ];
    plain.may_not(&vrf, "", refused);
}

/// The cluster-manager makes what it made without the policies: RouteAdvertisements, and objects with FRR's language in them.
fn the_manager_does_its_work(api: &ApiServer) {
    api.kubectl(&["delete", "routeadvertisements", "--all"]);
    let manager = Manager::start(api, "cm");
    until("the managed fabric is announced", 30, || {
        let accepted = condition(api, "Accepted");
        let nodes = served(api).len();
        let done = accepted
            .as_ref()
            .is_some_and(|(status, ..)| status == "True")
            && nodes == 2;
        done.then_some(())
            .ok_or_else(|| format!("{accepted:?}, {nodes} nodes"))
    });
    manager.stop();
    // `loose` isolation is in FRR's own language.
    let token = "token-cluster-manager".to_owned();
    let text = "{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRConfiguration, metadata: {name: generated, namespace: frr-k8s-system}, spec: {raw: {rawConfig: \"!\"}}}";
    Account { api, token }.may(&APPLY, text);
}

#[test]
fn what_rbac_cannot_keep_apart_admission_does() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start(tools);
    std::fs::write(
        api.path("anybody"),
        std::fs::read_to_string(api.kubeconfig("admin"))
            .unwrap()
            .replace("token: token-admin", "token: none"),
    )
    .unwrap();
    let folder = with_admission(&api);
    api.kubectl(&[
        "apply",
        "--server-side",
        "--validate=strict",
        "-k",
        folder.to_str().unwrap(),
    ]);
    api.apply(READS);
    api.node("n1", "192.0.2.1");
    api.node("n2", "192.0.2.2");
    agents_write_what_is_their_nodes(&api);
    of_annotations_those_that_are_theirs(&api);
    agents_leave_allocations_and_administrators_annotations_alone(&api);
    and_the_reports_that_are_their_nodes(&api);
    and_the_states_of_their_nodes_frr(&api);
    agents_renew_only_their_own_leases(&api);
    pods::agents_annotate_only_their_own_pods(&api);
    pods::egress_ips_need_a_valid_selector(&api);
    pods::the_network_label_warns_if_it_changes(&api);
    tenants_neither_advertise_nor_write_frrs_language(&api);
    the_manager_does_its_work(&api);
    control_characters::need_the_verb_raw(&api);
    external_access::opening_needs_the_verb_advertise(&api);
    gateway_annotations_are_allowed_only_in_build_mode(&api);
}
