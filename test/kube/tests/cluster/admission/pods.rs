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
