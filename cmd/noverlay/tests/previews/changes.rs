//! The objects that the tests apply. Arguments are further fields, in YAML flow style.

pub(super) fn initial() -> String {
    [
        node(1, ""),
        node(2, ""),
        namespace("shop", "blue"),
        network("blue", 61, "labels: {export: x}", ""),
    ]
    .join("---\n")
}

pub(super) fn node(n: u8, labels: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Node\nmetadata: {{name: n{n}, labels: {{kubernetes.io/hostname: n{n}, {labels}}}}}\n\
         status: {{addresses: [{{type: InternalIP, address: 172.30.0.{n}}}]}}\n"
    )
}

pub(super) fn namespace(name: &str, tenant: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Namespace\n\
         metadata: {{name: {name}, labels: {{tenant: {tenant}, k8s.ovn.org/primary-user-defined-network: ''}}}}\n"
    )
}

pub(super) fn network(name: &str, octet: u8, metadata: &str, network: &str) -> String {
    format!(
        "apiVersion: k8s.ovn.org/v1\nkind: ClusterUserDefinedNetwork\nmetadata: {{name: {name}, {metadata}}}\n\
         spec: {{namespaceSelector: {{matchLabels: {{tenant: {name}}}}}, network: {{topology: Layer3, \
         layer3: {{role: Primary, subnets: [{{cidr: 10.{octet}.0.0/16, hostSubnet: 24}}]}}, {network}}}}}\n"
    )
}

pub(super) fn source(name: &str, metadata: &str, router: &str, spec: &str) -> String {
    format!(
        "apiVersion: frrk8s.metallb.io/v1beta1\nkind: FRRConfiguration\nmetadata: {{name: {name}, namespace: frr-k8s-system, {metadata}}}\n\
         spec: {{bgp: {{routers: [{{asn: 64512, {router}}}]}}, {spec}}}\n"
    )
}

pub(super) fn advertisement(name: &str, metadata: &str, spec: &str) -> String {
    format!(
        "apiVersion: k8s.ovn.org/v1\nkind: RouteAdvertisements\nmetadata: {{name: {name}, {metadata}}}\n\
         spec: {{advertisements: [PodNetwork], nodeSelector: {{}}, frrConfigurationSelector: {{matchLabels: {{use: pods}}}}, \
         networkSelectors: [{{networkSelectionType: ClusterUserDefinedNetworks, \
         clusterUserDefinedNetworkSelector: {{networkSelector: {{matchLabels: {{export: x}}}}}}}}], {spec}}}\n"
    )
}
