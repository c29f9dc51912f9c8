//! Decoding of objects as the API server sends them.

use serde_json::{Value, from_value, json};

use super::*;

fn decoded(spec: Value, ingress: Value) -> Service {
    let status =
        json!({"loadBalancer": {"ingress": ingress}, "conditions": [{"lastTransitionTime": null}]});
    service(&from_value(json!({"spec": spec, "status": status})).unwrap())
}

#[test]
fn headless_and_external_name_services_are_empty() {
    for spec in [
        json!({"clusterIP": "None", "externalIPs": ["192.0.2.1"], "ports": [{"port": 80}]}),
        json!({"type": "ExternalName", "externalName": "example.org"}),
    ] {
        assert_eq!(decoded(spec, json!([])), Service::default());
    }
}

#[test]
fn proxy_mode_and_hostname_ingress_are_skipped() {
    let ingress = json!([{"ip": "192.0.2.1", "ipMode": "Proxy"}, {"hostname": "lb"}, {"ip": "192.0.2.2", "ipMode": "VIP"}]);
    let service = decoded(
        json!({"type": "LoadBalancer", "clusterIP": "10.96.0.5"}),
        ingress.clone(),
    );
    assert_eq!(*service.load_balancer_ips, [IpAddr::from([192, 0, 2, 2])]);
    assert!(service.invalid.is_empty());
    assert!(
        decoded(json!({"clusterIP": "10.96.0.5"}), ingress)
            .load_balancer_ips
            .is_empty()
    );
}

#[test]
fn invalid_values_are_reported_and_the_rest_is_kept() {
    let spec = json!({
        "clusterIP": "10.96.0.5", "externalIPs": ["010.0.0.1", "192.0.2.1"], "sessionAffinity": "ClientIP",
        "ports": [{"port": 80}, {"port": 70000}], "loadBalancerSourceRanges": ["010.0.0.0/8"],
    });
    let service = decoded(spec, json!([]));
    assert_eq!((service.ports.len(), service.external_ips.len()), (1, 1));
    assert_eq!(service.source_ranges, Some([].into()));
    assert_eq!(service.affinity, Some(DEFAULT_AFFINITY));
    let expected = [
        "spec.ports.port: 70000 is ignored because it is not between 1 and 65535",
        r#"spec.externalIPs: "010.0.0.1" is ignored because it is not an IP address"#,
        r#"spec.loadBalancerSourceRanges: "010.0.0.0/8" is ignored because it is not a CIDR"#,
    ];
    assert_eq!(*service.invalid, expected);
}

#[test]
fn slice_keeps_ready_and_serving_terminating_endpoints() {
    let object = json!({"metadata": {"name": "web-1"}, "addressType": "IPv4", "endpoints": [
        {"addresses": ["10.0.0.1"], "nodeName": "n1", "targetRef": {"kind": "Pod", "name": "a"}},
        {"addresses": ["10.0.0.2"], "conditions": {"ready": false, "serving": true, "terminating": true}},
        {"addresses": ["10.0.0.3"], "conditions": {"ready": false, "serving": false, "terminating": true}},
        {"addresses": ["10.0.0.4"], "conditions": {"ready": false}},
        {"addresses": ["10.0.0.05"]},
    ]});
    let slice = slice(&from_value(object).unwrap(), "n1");
    let line = |e: &Endpoint| format!("{} {} {} {:?}", e.ip, e.ready, e.local, e.pod);
    let endpoints: Vec<String> = slice.endpoints.iter().map(line).collect();
    assert_eq!(
        endpoints,
        [
            r#"10.0.0.1 true true Some("a")"#,
            "10.0.0.2 false false None"
        ]
    );
    assert_eq!(
        *slice.invalid,
        [
            r#"EndpointSlice web-1: endpoints.addresses: "10.0.0.05" is ignored because it is not an IP address"#
        ]
    );
}

#[test]
fn pod_has_only_the_user_defined_addresses_of_its_status() {
    let forged = json!({"tenant/red": {"ip_addresses": ["192.0.2.1/24"], "role": "primary"}});
    let metadata = json!({"annotations": {"k8s.ovn.org/pod-networks": forged.to_string()}});
    let ip = IpAddr::from([10, 20, 1, 3]);
    let addresses = |network: Option<&str>| {
        let condition = network.map(|network| attached::condition(&network.into(), &[ip]));
        let pod = json!({"metadata": metadata, "status": {"conditions": condition.as_slice()}});
        pod_addresses(&from_value(pod).unwrap())
    };
    assert_eq!(*addresses(Some("red")), [ip]);
    assert!(addresses(Some("default")).is_empty());
    assert!(addresses(None).is_empty());
}
