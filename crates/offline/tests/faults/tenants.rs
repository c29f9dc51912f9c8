//! What a tenant can and cannot obtain with UserDefinedNetworks.

use offline::kind::{FRR, NAD, NAMESPACE, NODE};
use offline::{Objects, settle};
use serde_json::{Value, json};
use testkit::objects::{namespace, network, node};

const NO_OVERLAY: &str = r#"{"outboundSNAT":"Enabled","routing":"Managed"}"#;

struct Cluster(Objects);

impl Cluster {
    fn new() -> Self {
        let mut objects = Objects::default();
        for object in [node("n1", &["172.30.0.1"]), node("n2", &["172.30.0.2"])]
            .into_iter()
            .chain(["a", "b", "c"].map(|name| namespace(name, name)))
        {
            objects.add(object).unwrap();
        }
        Self(objects)
    }

    /// Returns the reasons of the network's False conditions. The masquerade subnet has IDs for two networks.
    fn settle(&mut self, name: &str) -> Vec<String> {
        let mut settings = crate::cluster::settings("full-mesh");
        settings.gateway.masquerade_subnets = vec!["169.254.0.0/28".parse().unwrap()];
        let plans = settle(&settings, &mut self.0).unwrap();
        plans.conditions[name]
            .iter()
            .filter(|c| !c.status)
            .map(|c| c.reason.clone())
            .collect()
    }

    fn apply(&mut self, key: &str, subnets: &[&str]) -> Vec<String> {
        let (namespace, name) = key.split_once('/').unwrap();
        let metadata =
            json!({"namespace": namespace, "name": name, "annotations": grant("0.0.0.0/0")});
        self.0.add(json!({"apiVersion": "k8s.ovn.org/v1", "kind": "UserDefinedNetwork", "metadata": metadata, "spec": spec(subnets)})).unwrap();
        self.settle(key)
    }

    fn grant(&mut self, subnets: &str) {
        self.0.get_mut(NAMESPACE, "a").unwrap()["metadata"]["annotations"] = grant(subnets);
    }

    fn mentions(&self, kind: &str, text: &str) -> bool {
        self.0
            .all(kind)
            .any(|object| object.to_string().contains(text))
    }
}

fn grant(subnets: &str) -> Value {
    json!({"noverlay.io/advertised-subnets": subnets, "noverlay.io/no-overlay": NO_OVERLAY})
}

fn spec(subnets: &[&str]) -> Value {
    json!({"topology": "Layer3", "layer3": {"role": "Primary", "subnets": Vec::from_iter(subnets.iter().map(|cidr| json!({"cidr": cidr})))}})
}

#[test]
fn a_tenant_gets_no_range_of_the_cluster_and_cannot_grant_itself_routing() {
    let mut cluster = Cluster::new();
    assert_eq!(
        cluster.apply("a/net", &["fd09::/48"]),
        ["NetworkNotSupported"]
    );
    for taken in [
        "172.30.0.0/16",
        "10.128.0.0/16",
        "127.0.0.0/16",
        "100.88.0.0/16",
    ] {
        assert_eq!(
            cluster.apply("a/net", &[taken]),
            ["SubnetsInUse"],
            "{taken}"
        );
    }
    assert_eq!(cluster.apply("a/net", &["10.9.0.0/16"]), [""; 0]);
    assert_eq!(
        cluster
            .apply("a/net", &["10.9.0.0/16", "172.30.0.0/16"])
            .len(),
        1
    );
    assert!(
        cluster.mentions(NODE, "10.9.1.0/24")
            && !cluster.mentions(NAD, "172.30.")
            && !cluster.mentions(FRR, "10.9.")
    );
}

#[test]
fn tenants_leave_ids_to_the_administrator() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.apply("a/net", &["10.9.0.0/16"]), [""; 0]);
    assert_eq!(cluster.apply("a/another", &["10.8.0.0/16"]), ["SyncError"]);
    assert_eq!(
        cluster.apply("b/net", &["10.9.0.0/16"]),
        ["TooManyNetworks"]
    );
    cluster
        .0
        .add(network(
            "c",
            "2026-01-01T00:00:00Z",
            &spec(&["10.9.0.0/16"]),
        ))
        .unwrap();
    assert_eq!(cluster.settle("c"), [""; 0]);
    assert_eq!(
        cluster.0.get(NAD, "c/c").unwrap()["metadata"]["annotations"]["k8s.ovn.org/network-id"],
        "2"
    );
}

#[test]
fn only_granted_subnets_are_advertised() {
    let mut cluster = Cluster::new();
    cluster.grant("10.8.0.0/15");
    assert_eq!(
        cluster.apply("a/net", &["8.8.0.0/16"]),
        ["SubnetsNotGranted"]
    );
    assert_eq!(cluster.apply("a/net", &["10.9.0.0/16"]), [""; 0]);
    assert_eq!(
        cluster.apply("a/net", &["10.9.0.0/16", "8.8.0.0/16"]).len(),
        1
    );
    assert!(cluster.mentions(FRR, "10.9.1.0/24") && !cluster.mentions(FRR, "8.8.0.0"));
    cluster.grant("typo");
    cluster.settle("a/net");
    assert!(!cluster.mentions(NAD, "8.8.0.0"));
    cluster.grant("10.8.0.0/16");
    assert!(
        cluster
            .settle("a/net")
            .contains(&"SubnetsNotGranted".to_owned())
    );
    assert!(cluster.mentions(NAD, "10.9.0.0/16") && !cluster.mentions(FRR, "10.9.1.0/24"));
}

#[test]
fn a_cluster_network_cannot_grow_into_the_nodes_subnet() {
    let mut cluster = Cluster::new();
    for (subnets, problems) in [
        (&["10.9.0.0/16"][..], 0),
        (&["10.9.0.0/16", "172.30.0.0/16", "10.8.0.0/16"], 1),
    ] {
        let spec = json!({"namespaceSelector": {"matchLabels": {"tenant": "a"}}, "network": spec(subnets)});
        cluster.0.add(json!({"apiVersion": "k8s.ovn.org/v1", "kind": "ClusterUserDefinedNetwork", "metadata": {"name": "wide"}, "spec": spec})).unwrap();
        assert_eq!(cluster.settle("wide").len(), problems);
    }
    assert!(cluster.mentions(NAD, "10.8.0.0") && !cluster.mentions(NAD, "172.30."));
}
