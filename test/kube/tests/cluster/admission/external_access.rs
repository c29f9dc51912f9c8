//! Who may set `noverlay.io/external-access` on a ClusterUserDefinedNetwork, or advertise the network of a namespace.

use kube_tests::ApiServer;

use super::{APPLY, tenant};

const EDITORS: &str = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: networks}, rules: \
    [{apiGroups: [k8s.ovn.org, ''], resources: [clusteruserdefinednetworks, namespaces], verbs: [get, create, patch]}]}\n---\n\
    {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: networks}, \
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: networks}, \
    subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: 'system:serviceaccounts:default'}]}\n";

fn network(annotations: &str) -> String {
    format!(
        "{{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {{name: red, annotations: {{{annotations}}}}}, \
         spec: {{namespaceSelector: {{matchLabels: {{network: red}}}}, \
         network: {{topology: Layer3, layer3: {{role: Primary, subnets: [{{cidr: 10.50.0.0/16}}]}}}}}}}}"
    )
}

pub(super) fn opening_needs_the_verb_advertise(api: &ApiServer) {
    api.apply(EDITORS);
    let plain = tenant(api, "editor", ["", ""]);
    let trusted = tenant(api, "advertiser", ["", ", advertise"]);
    let annotate = |pair| {
        [
            "annotate",
            "--overwrite",
            "clusteruserdefinednetwork/red",
            pair,
        ]
    };
    let refused = "may not open networks to external hosts";
    let open = network("noverlay.io/external-access: enabled");
    plain.may_not(&APPLY, &open, refused);
    plain.may(&APPLY, &network(""));
    let enable = annotate("noverlay.io/external-access=enabled");
    plain.may_not(&enable, "", refused);
    let invalid = annotate("noverlay.io/external-access=yes");
    trusted.may_not(&invalid, "", "allowed: enabled, disabled");
    trusted.may(&enable, "");
    plain.may(&annotate("x=1"), "");
    plain.may(&annotate("noverlay.io/external-access=disabled"), "");
    api.kubectl(&["delete", "clusteruserdefinednetwork/red", "--wait=false"]);

    plain.may(&["create", "namespace", "granted"], "");
    for pair in [
        "noverlay.io/advertised-subnets=10.0.0.0/8",
        "noverlay.io/no-overlay=disabled",
    ] {
        let grant = ["annotate", "namespace/granted", pair];
        plain.may_not(&grant, "", "may not change the routing of a namespace");
        trusted.may(&grant, "");
    }
    plain.may(&["annotate", "namespace/granted", "x=1"], "");
    let typo = [
        "annotate",
        "namespace/default",
        "noverlay.io/advertised-subnets=10.0.0/8",
    ];
    trusted.may_not(&typo, "", "comma-separated CIDRs");
}
