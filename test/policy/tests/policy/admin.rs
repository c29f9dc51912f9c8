//! Administrator policies: a late CRD, admission, restarts, and OVN with or without ACL tiers.

use serde_json::{Value, json};

use crate::fixture::{Fixture, PACKET, Packet, Way, wait_for};

const CRD: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusternetworkpolicies.policy.networking.k8s.io
  annotations: {api-approved.kubernetes.io: unapproved}
spec:
  group: policy.networking.k8s.io
  scope: Cluster
  names: {kind: ClusterNetworkPolicy, plural: clusternetworkpolicies}
  versions:
  - {name: v1alpha2, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
";

fn apply(fixture: &Fixture, ingress: &Value) {
    let subject = json!({"namespaces": {"matchLabels": {"team": "sales"}}});
    let object = json!({"apiVersion": "policy.networking.k8s.io/v1alpha2", "kind": "ClusterNetworkPolicy", "metadata": {"name": "guard"},
        "spec": {"tier": "Admin", "priority": 1000, "subject": subject, "ingress": ingress}});
    fixture.api.apply(&object.to_string());
}

#[test]
fn administrator_policies_apply_from_admission_and_fail_closed_without_tiers() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    fixture.namespace("shop", "sales");
    fixture.pod("shop", 20, "client");
    let component = fixture.component("admin");
    fixture.attach(&component, "shop", 10, "web");
    assert!(!component.policies.may_exist_in("shop"));

    fixture.api.apply(CRD);
    fixture.api.install("k8s.ovn.org_egressfirewalls.yaml");
    fixture
        .api
        .kubectl(&["wait", "--for=condition=Established", "crd", "--all"]);
    let deny = json!({"action": "Deny", "from": [{"namespaces": {}}]});
    apply(&fixture, &json!([deny]));
    fixture.eventually(&PACKET, false);
    assert!(component.policies.may_exist_in("shop"));
    fixture.attach(&component, "shop", 11, "web");
    assert!(!fixture.passes(&Packet { pod: 11, ..PACKET }));
    a_firewall_filters_only_external_addresses(&fixture);

    drop(component);
    let component = fixture.component("admin");
    let readiness = &component.context.readiness;
    wait_for("readiness", || readiness.missing().is_empty());
    assert_eq!(component.transactions(), 0);

    apply(
        &fixture,
        &json!([{"action": "Pass", "from": deny["from"]}, deny]),
    );
    if fixture.list("ACL", "tier").is_empty() {
        wait_for("the fault", || {
            readiness
                .causes(&readiness.missing())
                .contains("no ACL tiers")
        });
        assert!(!fixture.passes(&PACKET));
    } else {
        fixture.eventually(&PACKET, true);
        drop(component);
        acls_leave_tier_0_in_one_transaction(&fixture);
    }
}

fn a_firewall_filters_only_external_addresses(fixture: &Fixture) {
    let firewall = |name: &str| {
        json!({"apiVersion": "k8s.ovn.org/v1", "kind": "EgressFirewall", "metadata": {"namespace": "shop", "name": name},
            "spec": {"egress": [{"type": "Deny", "to": {"cidrSelector": "0.0.0.0/0"}}]}}).to_string()
    };
    let rejected = fixture
        .api
        .try_kubectl_with(&["create", "-f", "-"], &firewall("other"));
    assert!(rejected.unwrap_err().contains("must be default"));
    fixture.api.apply(&firewall("default"));
    let subnet = testkit::mk_network().subnets[0].cidr;
    let internal = subnet.nth(9).unwrap().to_string();
    let to = |peer| Packet {
        way: Way::Out,
        peer,
        ..PACKET
    };
    fixture.eventually(&to("198.51.100.1"), false);
    assert!(fixture.passes(&to(&internal)));
}

fn acls_leave_tier_0_in_one_transaction(fixture: &Fixture) {
    fixture.policy("shop", "deny", &json!({"podSelector": {}}));
    let component = fixture.component("admin");
    fixture.eventually(&PACKET, false);
    drop(component);
    let uuids = fixture.list("ACL", "_uuid");
    let commands = uuids
        .split_whitespace()
        .flat_map(|uuid| ["--", "set", "ACL", uuid, "tier=0"]);
    fixture.northd.nbctl(&Vec::from_iter(commands));
    let component = fixture.component("admin");
    wait_for("readiness", || {
        component.context.readiness.missing().is_empty()
    });
    assert_eq!(component.transactions(), 1);
    assert!(!fixture.passes(&PACKET));
}
