//! The component `pod-network` lets a node-agent change one annotation and one condition of the pods on its own node, and nothing else.

use kube_tests::{ApiServer, until};

use super::{Account, agent};

const NETWORKS: &str = r#"{"metadata": {"annotations": {"k8s.ovn.org/pod-networks": "{}"}},
    "status": {"conditions": [{"type": "noverlay.io/Attached", "status": "True"}]}}"#;
const ROLLBACK: &str = r#"{"metadata": {"annotations": {"k8s.ovn.org/pod-networks": null}},
    "status": {"conditions": [{"type": "noverlay.io/Attached", "$patch": "delete"}]}}"#;

fn patch<'a>(pod: &'a str, body: &'a str) -> [&'a str; 7] {
    [
        "patch",
        "pod",
        pod,
        "-ndefault",
        "--subresource=status",
        "-p",
        body,
    ]
}

pub(super) fn agents_annotate_only_their_own_pods(api: &ApiServer) {
    api.apply("{apiVersion: v1, kind: ServiceAccount, metadata: {name: web, namespace: default}}");
    for (pod, node) in [("local", "n1"), ("remote", "n2"), ("pending", "''")] {
        api.apply(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: {pod}, namespace: default, annotations: {{a: b}}}}, \
             spec: {{nodeName: {node}, serviceAccountName: web, containers: [{{name: c, image: none}}]}}}}"
        ));
    }
    let own = agent(api, "node-agent", Some("n1"));
    let dry_run = [&patch("remote", NETWORKS)[..], &["--dry-run=server"]].concat();
    until("the policy is in force", 30, || {
        match own.write(&dry_run, "") {
            Err(error) if error.contains("on node n1 may not change pod default/remote") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    own.may_not(&patch("pending", NETWORKS), "", "pods of its own node");
    changes_only_the_annotation(&own);
    claims_only_its_own_layer2_ports(api, &own);
    // A token that is not bound to a pod has no node, but the other rules apply.
    changes_only_the_annotation(&agent(api, "node-agent", None));
}

fn changes_only_the_annotation(agent: &Account<'_>) {
    agent.may(&patch("local", NETWORKS), "");
    agent.may(&patch("local", ROLLBACK), "");
    let image = ["set", "image", "pod/local", "-ndefault", "c=other"];
    agent.may_not(&image, "", "cannot patch resource \"pods\"");
    for annotations in [r#"{"x": "y"}"#, r#"{"a": "c"}"#, r#"{"a": null}"#] {
        let body = format!(r#"{{"metadata": {{"annotations": {annotations}}}}}"#);
        agent.may_not(&patch("local", &body), "", "may not change annotation");
    }
    for metadata in [r#"{"labels": {"app": "db"}}"#, r#"{"finalizers": ["x/y"]}"#] {
        let body = format!(r#"{{"metadata": {metadata}}}"#);
        agent.may_not(
            &patch("local", &body),
            "",
            "labels or finalizers of pod default/local",
        );
    }
    for status in [
        r#"{"podIP": "10.0.0.1"}"#,
        r#"{"phase": "Failed"}"#,
        r#"{"phase": null}"#,
        r#"{"conditions": [{"type": "Ready", "status": "True"}]}"#,
    ] {
        let body = format!(r#"{{"status": {status}}}"#);
        agent.may_not(&patch("local", &body), "", "may not change the status");
    }
}

fn claims_only_its_own_layer2_ports(api: &ApiServer, agent: &Account<'_>) {
    let port = |node: &str| {
        format!(
            "{{apiVersion: noverlay.io/v1alpha1, kind: Layer2Port, metadata: {{name: {node}}}, \
             spec: {{network: blue, addresses: '', pod: a/b, node: {node}, chassis: c}}}}"
        )
    };
    let (create, reason) = (
        ["create", "--validate=false", "-f", "-"],
        "Layer2Ports of its own node",
    );
    agent.may(&create, &port("n1"));
    agent.may_not(&create, &port("n2"), reason);
    api.apply(&port("n2"));
    agent.may(&["delete", "--wait=false", "layer2port/n1"], "");
    agent.may_not(&["delete", "--wait=false", "layer2port/n2"], "", reason);
}

pub(super) fn the_network_label_warns_if_it_changes(api: &ApiServer) {
    const LABEL: &str = "k8s.ovn.org/primary-user-defined-network";
    let label = |change: &str| {
        api.try_kubectl_with(
            &[
                "label",
                "--warnings-as-errors",
                "namespace",
                "kube-public",
                change,
            ],
            "",
        )
    };
    label("other=value").unwrap();
    // The removal warns only if the addition took effect.
    for change in [format!("{LABEL}="), format!("{LABEL}-")] {
        assert!(label(&change).unwrap_err().contains("only when you create"));
    }
}

pub(super) fn egress_ips_need_a_valid_selector(api: &ApiServer) {
    let create = |requirement: &str| {
        let object = format!(
            "{{apiVersion: k8s.ovn.org/v1, kind: EgressIP, metadata: {{name: out}}, \
             spec: {{egressIPs: [192.0.2.9], namespaceSelector: {{matchExpressions: [{{key: a, {requirement}}}]}}}}}}"
        );
        api.try_kubectl_with(&["create", "--dry-run=server", "-f", "-"], &object)
    };
    create("operator: In, values: [b]").unwrap();
    for invalid in ["operator: In", "operator: Equals, values: [b]"] {
        assert!(create(invalid).unwrap_err().contains("invalid operator"));
    }
}
