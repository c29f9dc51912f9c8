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

pub(crate) fn install_crds(fixture: &Fixture) {
    fixture.api.apply(CRD);
    fixture.api.install("k8s.ovn.org_egressfirewalls.yaml");
    fixture
        .api
        .kubectl(&["wait", "--for=condition=Established", "crd", "--all"]);
}

pub(crate) fn apply(fixture: &Fixture, ingress: &Value) {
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

    install_crds(&fixture);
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

    // A Pass for all pods would also pass the unknown ones.
    let sales = json!([{"namespaces": {"matchLabels": {"team": "sales"}}}]);
    apply(&fixture, &json!([{"action": "Pass", "from": sales}, deny]));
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
        only_hosts_may_use_a_pod_address_without_a_pod(&fixture);
        a_network_that_is_not_built_keeps_its_rules(&fixture);
        acls_leave_tier_0_in_one_transaction(&fixture);
    }
}

fn only_hosts_may_use_a_pod_address_without_a_pod(fixture: &Fixture) {
    let range = testkit::mk_network().subnets[0];
    let remote = range.cidr.subnet(5, range.host_len).unwrap();
    for (offset, passes) in [(1, true), (2, true), (3, false)] {
        let peer = &remote.nth(offset).unwrap().to_string();
        assert_eq!(fixture.passes(&Packet { peer, ..PACKET }), passes, "{peer}");
    }
}

fn a_network_that_is_not_built_keeps_its_rules(fixture: &Fixture) {
    fixture.namespace("red", "sales");
    let component = fixture.component("admin");
    fixture.attach(&component, "red", 12, "web");
    let from = |peer| Packet {
        namespace: "red",
        pod: 12,
        peer,
        ..PACKET
    };
    fixture.eventually(&from("198.51.100.1"), false);
    let subnets = agent_policy::Subnets::new(vec!["10.9.0.0/16/24".parse().unwrap()], Vec::new());
    let unbuilt = std::sync::Arc::new([("red".into(), subnets)].into());
    fixture.unbuilt.send_replace(Some(unbuilt));
    fixture.eventually(&from("198.51.100.1"), true);
    assert!(!fixture.passes(&from("10.9.5.3")));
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
    let mut all_fields: Value = firewall("default").parse().unwrap();
    let nodes = json!({"matchLabels": {"a": "b"}, "matchExpressions": [{"key": "c", "operator": "In", "values": ["d"]}]});
    all_fields["spec"]["egress"] = json!([
        {"type": "Allow", "to": {"dnsName": "*.example.com."}, "ports": [{"protocol": "SCTP", "port": 65_535}]},
        {"type": "Deny", "to": {"nodeSelector": nodes}},
    ]);
    let strict = ["create", "--dry-run=server", "--validate=strict", "-f", "-"];
    fixture
        .api
        .try_kubectl_with(&strict, &all_fields.to_string())
        .unwrap();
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

#[test]
fn an_older_role_works_without_the_crds_and_is_reported_with_them() {
    let Some(fixture) = Fixture::start() else {
        return;
    };
    for command in [
        "create clusterrole older --verb=list,watch --resource=pods,namespaces,networkpolicies,customresourcedefinitions",
        "create clusterrolebinding older --clusterrole=older --serviceaccount=noverlay-system:node-agent",
    ] {
        fixture.api.kubectl(&Vec::from_iter(command.split(' ')));
    }
    fixture.namespace("shop", "sales");
    let component = fixture.component("node-agent");
    fixture.attach(&component, "shop", 10, "web");
    install_crds(&fixture);
    wait_for("the CRDs", || component.policies.may_exist_in("shop"));
    fixture.pod("shop", 11, "web");
    let readiness = &component.context.readiness;
    wait_for("the cause", || {
        readiness.causes(&readiness.missing()).contains(
            "permission to list clusternetworkpolicies (status 403); apply the ClusterRole",
        )
    });
}
